//! What `cargo balsa test` can run, and which command runs what.
//!
//! There are three levels: `quick` is README's command, `extended` is what `.ci/run` adds to it, and `all` is every group.
//! [`crate::coverage`] checks that no test is left out.

pub const QUICK: &str = "quick";
pub const EXTENDED: &str = "extended";
pub const ALL: &str = "all";

/// The names for the command line, with their help. `all` runs every other one but `extended`, which has no test of its own.
pub const GROUPS: &[(&str, &str)] = &[
    (QUICK, "The default: unit tests, then one cluster with the tour, the core of e2e and a killed leader"),
    (EXTENDED, "What CI runs after `quick` and beside `lint`: the other unit tests, and the shorter tests of most suites"),
    (ALL, "Every group. It takes many hours, and a skipped test fails it"),
    ("lint", "clippy and rustfmt; ruff, mypy and go vet; the front end's types, style, bundle and unit tests"),
    ("unit", "Tests that need no cluster"),
    ("ignored", "The unit tests that are marked #[ignore]; takes hours"),
    ("doc", "Examples in doc comments"),
    ("e2e", "kubectl, other clients and Balsa's own commands on a cluster"),
    ("java", "A program on fabric8's client; a JDK and Maven have to be on PATH"),
    ("chaos", "Fault injection"),
    ("extremes", "Extreme values in every field and parameter, and planted panics: no process ends"),
    ("page", "The web page, in a headless Chromium"),
    ("pressure", "Eviction on a node with little memory"),
    ("dual-stack", "IPv6 beside IPv4"),
    ("etcd", "e2e on real etcd members"),
    ("released", "Data written by released versions"),
    ("lifecycle", "up and down with changing flags, beside a user's own things"),
    ("repair", "Damaged and lost data: the diagnosis, the repairs of up, and backups"),
    ("shapes", "Clusters from a config file, Balsa's or kind's: nodes' shapes and files, zones, and components' settings"),
    ("sim", "`balsa sim`: seeds repeat, every fault has an effect, and a planted bug is found and shrunk"),
    ("sim-long", "`balsa sim`: 100 seeds twice, all planted bugs, and 10,000 seeds; takes hours"),
    ("rehearsal", "`balsa sim -f`, and five of its answers compared with the same faults on a real cluster"),
    ("snapshots", "Save, restore, clone, export and import, with bad files and kills; pytest and Go have to be on PATH"),
    ("elsewhere", "up, the verbs and Compose on an engine that shares nothing with the command; a cluster of three such engines"),
    ("applications", "`balsa chaos` on the examples of docs/chaos; redis-server and etcd have to be on PATH"),
    ("verdicts", "`balsa chaos` fails broken systems and passes sound ones"),
    ("situations", "`why` and `story` on broken and on healthy applications"),
    ("tutorial", "The commands of docs/tutorial.md, in an empty folder"),
    ("recipes", "The recipes for Tilt and ko, which have to be on PATH"),
    ("software", "Spark, Argo CD, and databases across snapshots and under faults; CONTRIBUTING.md lists what it needs"),
    ("sequences", "30 random sequences of up, down, Compose and the snapshot commands, with kills"),
    ("scenarios", "A pod's way from admission to eviction, compared with the outcomes that were recorded on Kubernetes"),
    ("conformance", "Kubernetes' conformance suite"),
    ("gateway", "The Gateway API's conformance suite"),
    ("peers", "Comparisons with Kubernetes' API server; controller-runtime's suites; Kubernetes on the store"),
    ("planted", "`balsa chaos` finds the bugs that are planted in the store"),
    ("mutants", "The labs' grader finds mechanical changes of the solutions"),
    ("ports", "The labs' grader for Windows and macOS, and as a wheel"),
    ("macos", "The command for macOS compiles and links, for both processors"),
    ("client", "`elsewhere` with the command as it is built for macOS, but for Linux, and the program that its package carries"),
    ("compose-build", "Compose with its build, on base images that are made here"),
    ("install", "`cargo install --git`, with and without --locked; then the tour and the tutorial with that program"),
    ("small-memory", "The first build with eight jobs wanted, under limits of 3, 2 and 1 GiB"),
    ("machine", "The packages on emulated machines; takes hours"),
    ("machines-long", "A cluster of several machines: lost machines, conformance, an emulated machine that reboots"),
    ("podman", "A short suite on Podman, as root and without"),
    ("podman-conformance", "Conformance tiers T1 and T5 on Podman, as root and without"),
    ("rootless", "The short suite and a reboot on rootless Podman and Docker, on an emulated machine with systemd and cgroup v2"),
    ("plain-user", "`quick` as a user without root, on an emulated machine with systemd and cgroup v2"),
    ("arm64", "A build for arm64, and `balsa dev` under emulation"),
];

/// Unit tests that are in `extended` instead of `quick`: the package, and the start of their names.
const EXTENDED_UNIT_TESTS: &[(&str, &str)] = &[
    // They need Python or Go.
    ("balsa-labs", ""),
    ("balsa-api", "protobuf::encode::tests::byte_for_byte"),
    ("balsa-store", "beside_etcd::"),
    // They need root, and the images that a cluster leaves.
    ("balsa-nodeagent-docker", "engine_tests::"),
    // They need root.
    ("balsa-disk", ""),
    ("balsa-snapshot", "worker::file::tests::a_saved_file"),
    // It keeps the cores busy for long.
    ("balsa-store-sim", ""),
];

/// The cluster that a suite runs on. Each suite gets a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cluster {
    /// The suite starts what it needs itself.
    None,
    /// As plain `balsa up` makes it.
    Usual,
    /// One node, store and API server.
    Small,
    /// The second of two nodes has little memory.
    LittleMemory,
    DualStack,
    Etcd,
    /// Started on the sample of this version in `tests/released`.
    Released(&'static str),
}

/// Tests that run together on one cluster, or without one.
#[derive(Clone, Copy, Debug)]
pub struct Suite {
    pub group: &'static str,
    pub cluster: Cluster,
    /// Shell lines, run first, at the repository's root.
    pub scripts: &'static [&'static str],
    /// Targets of `tests/Cargo.toml`, in order. Each has the starts of the names of the tests that are run; `""` for all.
    pub targets: &'static [(&'static str, &'static [&'static str])],
    /// Starts of names that are left out.
    pub except: &'static [&'static str],
    /// Variables for the tests, each a path in the repository.
    pub paths: &'static [(&'static str, &'static str)],
    /// The least `BALSA_TEST_PATIENCE`. Above 1, its tests run one at a time.
    pub patience: u32,
    /// `Some` if it is in `extended`, with the starts of the names that are not.
    pub extended_but: Option<&'static [&'static str]>,
}

const EVERY: &[&str] = &[""];

const fn suite(group: &'static str, cluster: Cluster, targets: &'static [(&str, &[&str])]) -> Suite {
    Suite { group, cluster, scripts: &[], targets, except: &[], paths: &[], patience: 1, extended_but: None }
}

const fn script(group: &'static str, cluster: Cluster, scripts: &'static [&str]) -> Suite {
    Suite { scripts, ..suite(group, cluster, &[]) }
}

impl Suite {
    const fn extended_but(self, long: &'static [&str]) -> Self {
        Self { extended_but: Some(long), ..self }
    }

    const fn extended(self) -> Self {
        self.extended_but(&[])
    }
}

/// They need nothing but Docker and any kubectl, and no root.
const CORE_OF_E2E: &[&str] = &[
    "tour::",
    "pods::",
    "deployment::",
    "services::",
    "bad_input::wrong_manifests",
    "commands::inside::exec_attach",
    "ingress::a_default_backend",
    "volumes::a_claim_is_provisioned",
];

const LONG_IN_CHAOS: &[&str] = &[
    "controllers::the_pods_of_a_dead_node",
    "experiments::each_lie",
    "experiments::every_process_is_killed",
    "experiments::faults_end_when",
    "experiments::three_more_ready",
    "many::",
    "past::",
    "pods::a_kill_waits_for",
];

const LONG_IN_SNAPSHOTS: &[&str] = &["clones::", "files::", "full_disk::", "kills::", "recipe::", "restore::"];

const SHORT_IN_VERDICTS: &[&str] = &["disks::a_pod_that", "histories::old_rows"];

const LONG_ON_MACHINES: &str = "machines::long";

const README: Suite = suite(QUICK, Cluster::Usual, &[("e2e", CORE_OF_E2E), ("chaos", &["leader::"])]);

/// In the order of a run. e2e comes late, when its clients have been compiled, and situations uses its Helm.
pub const SUITES: &[Suite] = &[
    README,
    suite("chaos", Cluster::Usual, &[("chaos", EVERY)]).extended_but(LONG_IN_CHAOS),
    Suite { except: &["on_real_nodes"], ..suite("extremes", Cluster::None, &[("extremes", EVERY)]) }.extended_but(&["long_"]),
    suite("extremes", Cluster::Small, &[("extremes", &["on_real_nodes"])]),
    suite("pressure", Cluster::LittleMemory, &[("pressure", EVERY)]).extended(),
    suite("dual-stack", Cluster::DualStack, &[("dual_stack", EVERY)]).extended(),
    suite("java", Cluster::Small, &[("java", EVERY)]).extended(),
    suite("released", Cluster::Released("40bd97f"), &[("released", EVERY)]).extended(),
    suite("released", Cluster::Released("561612f"), &[("released", WITHOUT_SPECIFICATIONS)]).extended(),
    suite("released", Cluster::Released("a0d7239"), &[("released", WITHOUT_SPECIFICATIONS)]).extended(),
    suite("released", Cluster::None, &[("released_history", EVERY)]).extended(),
    suite("lifecycle", Cluster::None, &[("lifecycle", EVERY)]).extended(),
    suite("repair", Cluster::None, &[("repair", EVERY)]).extended_but(&[
        "backup::",
        "claims::",
        "damage::every",
        "damage::other",
        "diagnosis::a_re",
        "diagnosis::no_",
        "faults::",
        "recovery::",
        "users::",
        "vanished::",
    ]),
    suite("snapshots", Cluster::None, &[("snapshots", EVERY)]).extended_but(LONG_IN_SNAPSHOTS),
    Suite { except: &[LONG_ON_MACHINES], ..suite("elsewhere", Cluster::None, &[("elsewhere", EVERY)]) }
        .extended_but(&["machines::", "snapshots::"]),
    suite("page", Cluster::Usual, &[("page", EVERY)]).extended_but(&["faults::", "in_a_browser", "long_in_a_browser"]),
    suite("e2e", Cluster::Usual, &[("e2e", EVERY)]).extended_but(&["rust_client::"]),
    Suite {
        // These start their own stores.
        except: &["store_alone::", "etcdctl::commands::", "go_client::", "dev::", "envtest::"],
        ..suite("etcd", Cluster::Etcd, &[("e2e", EVERY)])
    },
    suite("applications", Cluster::Usual, &[("applications", EVERY)]),
    suite("verdicts", Cluster::Small, &[("verdicts", SHORT_IN_VERDICTS)]).extended(),
    Suite { except: SHORT_IN_VERDICTS, ..suite("verdicts", Cluster::Small, &[("verdicts", EVERY)]) },
    suite("situations", Cluster::Usual, &[("situations", EVERY)]),
    suite("shapes", Cluster::None, &[("shapes", EVERY)]),
    Suite { except: &["long::"], ..suite("sim", Cluster::None, &[("sim", EVERY)]) }.extended(),
    suite("sim-long", Cluster::None, &[("sim", &["long::"])]),
    suite("rehearsal", Cluster::None, &[("rehearsal", EVERY)]).extended_but(&["real::", "long::"]),
    suite("tutorial", Cluster::None, &[("tutorial", EVERY)]),
    suite("recipes", Cluster::Small, &[("recipes", EVERY)]),
    suite("software", Cluster::Small, &[("software", EVERY)]),
    suite("sequences", Cluster::None, &[("sequences", EVERY)]),
    script("scenarios", Cluster::Small, &["tests/scenarios/run compare \"$KUBECONFIG\" /case- admission/"]).extended(),
    script("scenarios", Cluster::Small, &["tests/scenarios/run compare \"$KUBECONFIG\""]),
    script("conformance", Cluster::Usual, &["tests/peers/run conformance"]),
    script("gateway", Cluster::Small, &["tests/peers/gateway target/peers"]),
    script("peers", Cluster::None, &["tests/peers/run comparisons"]),
    script("planted", Cluster::None, &[PLANTED]),
    script("mutants", Cluster::None, &[MUTANTS]),
    script("ports", Cluster::None, &["labs/ports"]),
    script("macos", Cluster::None, &["tests/builds/macos"]),
    Suite {
        scripts: &["tests/builds/client"],
        paths: &[("BALSA_TEST_PROGRAM", "target/client/balsa")],
        except: &[LONG_ON_MACHINES],
        ..suite("client", Cluster::None, &[("elsewhere", EVERY)])
    },
    Suite {
        scripts: &["mkdir -p target && tests/machines/base-images target/base-images.tar"],
        paths: &[("BALSA_TEST_BASE_IMAGES", "target/base-images.tar")],
        ..suite("compose-build", Cluster::None, &[("elsewhere", &["compose::"])])
    },
    script("install", Cluster::None, &["tests/builds/install --locked", "tests/builds/install"]),
    script("small-memory", Cluster::None, &["tests/builds/small-memory"]),
    script("machine", Cluster::None, &[PACKAGE, "tests/machines/run"]),
    Suite {
        scripts: &[PACKAGE, "tests/peers/run images", "tests/machines/machine have docker28"],
        ..suite("machines-long", Cluster::None, &[("elsewhere", &[LONG_ON_MACHINES])])
    },
    Suite { except: &["conformance::", "emulated::"], patience: 2, ..suite("podman", Cluster::None, &[("engines", EVERY)]) },
    Suite {
        scripts: &["tests/peers/run images"],
        patience: 2,
        ..suite("podman-conformance", Cluster::None, &[("engines", &["conformance::"])])
    },
    Suite { patience: 10, ..suite("rootless", Cluster::None, &[("engines", &["emulated::"])]) },
    script("plain-user", Cluster::None, &["tests/machines/plain-user"]),
];

/// Only the first sample has a `saved.json`.
const WITHOUT_SPECIFICATIONS: &[&str] = &["every_object_is_there", "pods_run_again"];

const PACKAGE: &str = "cargo balsa package";

/// In a target folder of its own: the program with the bugs must not replace the one under test.
const PLANTED: &str = "cargo build --features planted-bugs --target-dir target/planted && \
    cli/chaos/planted.sh \"$PWD\"/target/planted/*/debug/balsa target/planted/reports";

const MUTANTS: &str = "cargo build --package balsa-labs && python3 labs/tests/mutants/run.py \"$BALSA_TEST_PROGRAM-lab\"";

fn starts_with_any(name: &str, starts: &[&str]) -> bool {
    starts.iter().any(|start| name.starts_with(start))
}

/// Packages of which `quick` runs no test, and so compiles none.
pub fn packages_outside_quick() -> impl Iterator<Item = &'static str> {
    EXTENDED_UNIT_TESTS.iter().filter(|(_, start)| start.is_empty()).map(|(package, _)| *package)
}

/// Whether `quick` runs this unit test; else `extended` does.
pub fn is_quick_unit_test(package: &str, name: &str) -> bool {
    !EXTENDED_UNIT_TESTS.iter().any(|(own, start)| *own == package && name.starts_with(start))
}

/// The groups that `all` stands for.
pub fn parts_of_all() -> impl Iterator<Item = &'static str> {
    GROUPS.iter().map(|(name, _)| *name).filter(|name| ![EXTENDED, ALL].contains(name))
}

/// What the command line asks for.
#[derive(Debug)]
pub struct Selection {
    groups: Vec<String>,
    /// Only tests with this text in their name.
    pub only: Option<String>,
}

impl Selection {
    pub fn new(groups: &[String], only: Option<String>) -> Self {
        let groups: Vec<&str> = match groups {
            [] if only.is_some() => vec![QUICK, EXTENDED],
            [] => vec![QUICK],
            _ if groups.iter().any(|group| group == ALL) => parts_of_all().collect(),
            _ => groups.iter().map(String::as_str).collect(),
        };
        Self { groups: groups.into_iter().map(str::to_owned).collect(), only }
    }

    pub fn has(&self, group: &str) -> bool {
        self.groups.iter().any(|own| own == group)
    }

    /// Whether this is README's command and no more.
    pub fn is_only_quick(&self) -> bool {
        self.groups == [QUICK]
    }

    pub fn suites(&self) -> Vec<&'static Suite> {
        SUITES.iter().filter(|suite| self.has(suite.group) || self.has(EXTENDED) && suite.extended_but.is_some()).collect()
    }

    /// Whether `--only` lets a test through.
    pub fn allows(&self, name: &str) -> bool {
        self.only.as_ref().is_none_or(|only| name.contains(only))
    }

    /// Whether a unit test runs after the suites. Those of `quick` run before them.
    pub fn has_late_unit_test(&self, package: &str, name: &str) -> bool {
        let is_wanted = match is_quick_unit_test(package, name) {
            true => self.has("unit") && !self.has(QUICK),
            false => self.has("unit") || self.has(EXTENDED),
        };
        is_wanted && self.allows(name)
    }

    /// Whether one of the [`Self::suites`] runs this test of one of its targets.
    pub fn has_test(&self, suite: &Suite, target: &str, name: &str) -> bool {
        // `elsewhere --only machines::long…` runs one of these without the long preparation of their own group.
        let is_asked_for =
            self.only.as_ref().is_some_and(|only| only.starts_with(LONG_ON_MACHINES)) && !self.has("machines-long");
        if !suite.has_test(target, name) || !self.allows(name) || starts_with_any(name, suite.except) && !is_asked_for {
            return false;
        }
        let is_repeated = suite.group != QUICK && suite.cluster == README.cluster && README.has_test(target, name);
        if self.has(suite.group) {
            return !(is_repeated && self.has(QUICK));
        }
        !is_repeated && suite.extended_but.is_some_and(|long| !starts_with_any(name, long))
    }
}

impl Suite {
    fn has_test(&self, target: &str, name: &str) -> bool {
        self.targets.iter().any(|(own, starts)| *own == target && starts_with_any(name, starts))
    }

    /// A start of a name in this suite that none of the tests of its targets has: a test was renamed.
    pub fn stale_name(&self, tests: &[&str]) -> Option<&'static str> {
        let starts = self.targets.iter().flat_map(|(_, starts)| *starts);
        let mut starts = starts.chain(self.except).chain(self.extended_but.unwrap_or_default());
        starts.find(|start| !tests.iter().any(|name| name.starts_with(**start))).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The groups of the suites that run a test.
    fn runs(line: &str, only: Option<&str>, target: &str, name: &str) -> Vec<&'static str> {
        let groups: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        let selection = Selection::new(&groups, only.map(str::to_owned));
        selection.suites().into_iter().filter(|suite| selection.has_test(suite, target, name)).map(|suite| suite.group).collect()
    }

    #[test]
    fn a_test_of_readmes_command_is_not_repeated() {
        let tour = |line| runs(line, None, "e2e", "tour::every_command");
        assert_eq!(tour(""), [QUICK]);
        assert_eq!(tour("lint extended"), [""; 0]);
        assert_eq!(tour("e2e"), ["e2e"]);
        assert_eq!(tour("all"), [QUICK, "etcd"]);
    }

    #[test]
    fn long_tests_run_with_their_group_and_in_all() {
        let many = |line| runs(line, None, "chaos", "many::agents");
        assert_eq!([many(""), many("extended")], [[""; 0]; 2]);
        assert_eq!([many("chaos"), many("all")], [["chaos"]; 2]);
        let figures = |line, only| runs(line, only, "elsewhere", "machines::long::figures");
        assert_eq!(figures("elsewhere", None), [""; 0]);
        assert_eq!(figures("elsewhere", Some("machines::long::fig")), ["elsewhere"]);
        assert_eq!(figures("all", None), ["machines-long"]);
    }

    #[test]
    fn a_name_without_a_group_is_looked_for_in_the_tests_of_ci() {
        assert_eq!(runs("", Some("helm"), "e2e", "helm::a_chart"), ["e2e"]);
        assert_eq!(runs("", Some("helm"), "e2e", "python::creates"), [""; 0]);
    }

    #[test]
    fn each_unit_test_runs_once() {
        let late = |group: &str| {
            let selection = Selection::new(&[group.to_owned()], None);
            ["mvcc::put", "beside_etcd::same"].map(|name| selection.has_late_unit_test("balsa-store", name))
        };
        assert!(is_quick_unit_test("balsa-store", "mvcc::put"));
        assert_eq!([QUICK, EXTENDED, ALL, "unit"].map(late), [[false, false], [false, true], [false, true], [true, true]]);
    }

    #[test]
    fn a_renamed_test_is_noticed() {
        let suite = suite("x", Cluster::None, &[("x", EVERY)]).extended_but(&["slow::"]);
        assert_eq!(suite.stale_name(&["slow::a", "b"]), None);
        assert_eq!(suite.stale_name(&["long::a", "b"]), Some("slow::"));
    }
}
