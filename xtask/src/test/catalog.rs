//! The groups of `cargo balsa test`, and the suites in them. `tests/needs` has the programs that each group needs.
//!
//! A test has the level of its suite, unless it has a [mark](super::marks). `coverage.rs` checks that no test is left out.

use super::marks::Level;

pub const QUICK: &str = "quick";
pub const CORE: &str = "core";
pub const EXTENDED: &str = "extended";
pub const ALL: &str = "all";
pub const SLOW: &str = "slow";

/// The number of parts of CI's rotation.
pub const ROTATION: usize = 10;

/// The groups of earlier levels that have tests with the mark `slow` or `repeats`. The workflow runs them in both levels.
pub const WITH_SLOW_TESTS: [&str; 4] = ["ignored", "sequences", "sim-long", "software"];

/// The names for the command line, with their help: the levels, then the groups.
pub const GROUPS: &[(&str, &str)] = &[
    (QUICK, "The default: unit tests, and one cluster with the tour, the core of e2e and a killed leader"),
    (CORE, "What CI always adds to `quick` and `lint`: more unit tests, the released data, and a few tests on clusters"),
    (EXTENDED, "`core`, and one part of the other tests of the suites"),
    (ALL, "Every test of behaviour, with one round of those that repeat. It goes on where the last call stopped"),
    (
        SLOW,
        "Cold builds, packages, emulated machines, and all rounds and seeds. It takes more than a day, and goes on like `all`",
    ),
    ("lint", "clippy, rustfmt and rustdoc; ruff, mypy and go vet; the front end's checks; the site and its links"),
    ("unit", "Tests that need no cluster"),
    ("ignored", "The unit tests that are marked #[ignore]"),
    ("doc", "Examples in doc comments"),
    ("e2e", "kubectl, other clients and Balsa's own commands on a cluster"),
    ("java", "A program on fabric8's client"),
    ("chaos", "Fault injection"),
    ("extremes", "Extreme values in every field and parameter, and planted panics: no process ends"),
    ("page", "The web page, in a headless Chromium"),
    ("pressure", "Eviction on a node with little memory"),
    ("dual-stack", "IPv6 beside IPv4"),
    ("etcd", "e2e on real etcd members"),
    ("released", "Data written by released versions"),
    ("lifecycle", "up and down with changing flags, beside a user's own things"),
    ("repair", "Damaged and lost data: the diagnosis, the repairs of up, and backups"),
    ("access", "Ports with each identity, files as another user, and floods of the Ingress proxy"),
    ("upgrade", "Running clusters of the previous release: in a folder, by Compose, and on three machines"),
    ("shapes", "Clusters from a config file, Balsa's or kind's: nodes' shapes and files, zones, settings; `balsa kind`"),
    ("sim", "`balsa sim`: seeds repeat, every fault has an effect, and a planted bug is found and shrunk"),
    ("sim-long", "`balsa sim`: 100 seeds twice, all planted bugs, and 10,000 seeds"),
    ("rehearsal", "`balsa sim -f`, and five of its answers compared with the same faults on a real cluster"),
    ("snapshots", "Save, restore, clone, export and import, with bad files and kills"),
    ("elsewhere", "up, the verbs and Compose on an engine that shares nothing with the command; a cluster of three such engines"),
    ("applications", "`balsa chaos` on the examples of docs/chaos"),
    ("verdicts", "`balsa chaos` fails broken systems and passes sound ones"),
    ("operators", "`balsa chaos operator` finds planted bugs, passes a sound operator, and survives bad steps and kills"),
    ("situations", "`why` and `story` on broken and on healthy applications"),
    ("tutorial", "The commands of docs/tutorial.md, in an empty folder"),
    ("recipes", "The recipes for Tilt and ko"),
    ("software", "Spark, Argo CD, and databases across snapshots and under faults"),
    ("sequences", "30 random sequences of up, down, Compose, the snapshot commands and kind's, with kills"),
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
    ("machine", "The packages on emulated machines"),
    ("machines-long", "A cluster of several machines: lost machines, conformance, an emulated machine that reboots"),
    ("podman", "A short suite on Podman, as root and without"),
    ("podman-conformance", "Conformance tiers T1 and T5 on Podman, as root and without"),
    ("rootless", "The short suite and a reboot on rootless Podman and Docker, on an emulated machine with systemd and cgroup v2"),
    ("plain-user", "`quick` as a user without root, on an emulated machine with systemd and cgroup v2"),
    ("arm64", "A build for arm64, and `balsa dev` under emulation"),
];

/// The cluster that a suite's tests run on, one after the other. A suite that runs several tests at once has one for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cluster {
    /// The tests start what they need themselves.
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

/// What a suite's tests spend their time on, which decides how many run at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Load {
    /// They need no Docker Engine.
    Computes,
    Waits,
    /// Nothing else runs beside one of them.
    Alone,
}

/// Where a suite's tests come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The tests of a package that need no cluster; without a name, of every package.
    Unit(Option<&'static str>),
    /// Those of every package that are marked `#[ignore]`.
    Ignored,
    /// A test target of `tests/Cargo.toml`.
    Target(&'static str),
    /// Shell lines that run at the repository's root, each with a name.
    Scripts(&'static [(&'static str, &'static str)]),
}

/// Tests that run in the same way. A test belongs to the suites that name its package and module most exactly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suite {
    pub group: &'static str,
    pub level: Level,
    pub load: Load,
    pub cluster: Cluster,
    pub source: Source,
    /// With its submodules; empty for all.
    pub module: &'static str,
    /// It runs another suite's tests again in another setting, so their marks cannot lower its level.
    pub is_rerun: bool,
    /// It runs only if `--only` names its module.
    pub is_on_request: bool,
    /// Shell lines that run before its first test.
    pub preparation: &'static [&'static str],
    /// Variables for the tests, each a path in the repository.
    pub paths: &'static [(&'static str, &'static str)],
    /// The least `BALSA_TEST_PATIENCE`.
    pub patience: u32,
}

const fn suite(group: &'static str, level: Level, source: Source) -> Suite {
    Suite {
        group,
        level,
        source,
        load: Load::Waits,
        cluster: Cluster::None,
        module: "",
        is_rerun: false,
        is_on_request: false,
        preparation: &[],
        paths: &[],
        patience: 1,
    }
}

const fn target(group: &'static str, level: Level, target: &'static str) -> Suite {
    suite(group, level, Source::Target(target))
}

const fn scripts(group: &'static str, level: Level, scripts: &'static [(&str, &str)]) -> Suite {
    suite(group, level, Source::Scripts(scripts))
}

/// A suite of the last level that has the machine to itself.
const fn slow(group: &'static str, lines: &'static [(&str, &str)]) -> Suite {
    scripts(group, Level::Slow, lines).alone()
}

const fn released(version: &'static str) -> Suite {
    target("released", Level::Core, "released").on(Cluster::Released(version))
}

const fn unit(package: &'static str) -> Suite {
    suite("unit", Level::Core, Source::Unit(Some(package))).computes()
}

impl Suite {
    const fn on(self, cluster: Cluster) -> Self {
        Self { cluster, ..self }
    }

    const fn module(self, module: &'static str) -> Self {
        Self { module, ..self }
    }

    const fn computes(self) -> Self {
        Self { load: Load::Computes, ..self }
    }

    const fn alone(self) -> Self {
        Self { load: Load::Alone, ..self }
    }

    const fn rerun(self) -> Self {
        Self { is_rerun: true, ..self }
    }

    const fn after(self, preparation: &'static [&str]) -> Self {
        Self { preparation, ..self }
    }
}

/// In the order in which they start: the long ones first, so that the end of a run does not wait for one of them.
pub const SUITES: &[Suite] = &[
    scripts("lint", Level::Core, &[("lint", "\"$BALSA_TEST_BUILD/balsa-xtask\" check lint")]).computes(),
    target("sim-long", Level::All, "sim").module("long").computes(),
    suite("ignored", Level::All, Source::Ignored).computes(),
    // It keeps the cores busy for long.
    unit("balsa-store-sim"),
    Suite { level: Level::Rotating, ..unit("balsa-store-sim").module("mutations") },
    // They need Python, Go or a JDK.
    unit("balsa-labs"),
    Suite { level: Level::Rotating, ..unit("balsa-labs").module("harm") },
    unit("balsa-store").module("beside_etcd"),
    // They need root.
    unit("balsa-disk"),
    Suite { load: Load::Waits, ..unit("balsa-nodeagent-docker").module("engine_tests") },
    suite("unit", Level::Quick, Source::Unit(None)).computes(),
    target("sim", Level::Rotating, "sim").computes(),
    target("rehearsal", Level::Rotating, "rehearsal").computes(),
    scripts("doc", Level::All, &[("examples", DOC)]).computes(),
    target("software", Level::All, "software").on(Cluster::Small),
    scripts("peers", Level::All, &[("comparisons", "tests/peers/run comparisons")]),
    scripts("gateway", Level::All, &[("conformance", "tests/peers/gateway target/peers")]).on(Cluster::Small),
    target("page", Level::Rotating, "page").on(Cluster::Usual),
    target("verdicts", Level::Rotating, "verdicts").on(Cluster::Small),
    target("operators", Level::Rotating, "operators").on(Cluster::Small),
    target("applications", Level::Rotating, "applications").on(Cluster::Usual),
    target("chaos", Level::Rotating, "chaos").on(Cluster::Usual),
    target("elsewhere", Level::Rotating, "elsewhere"),
    target("situations", Level::Rotating, "situations").on(Cluster::Usual),
    target("e2e", Level::Rotating, "e2e").on(Cluster::Usual),
    target("etcd", Level::Rotating, "e2e").on(Cluster::Etcd).rerun(),
    scripts("scenarios", Level::Core, &[("core", "tests/scenarios/run compare \"$KUBECONFIG\" /case- admission/")])
        .on(Cluster::Small),
    scripts("scenarios", Level::Rotating, SCENARIOS).on(Cluster::Small),
    target("extremes", Level::Rotating, "extremes").on(Cluster::Small),
    target("rehearsal", Level::Rotating, "rehearsal").module("real"),
    target("tutorial", Level::Core, "tutorial"),
    target("sequences", Level::Rotating, "sequences"),
    target("repair", Level::Rotating, "repair"),
    target("access", Level::Rotating, "access"),
    target("upgrade", Level::All, "access").module("upgrade"),
    target("upgrade", Level::All, "elsewhere").module("upgrade"),
    target("snapshots", Level::Rotating, "snapshots"),
    target("shapes", Level::Rotating, "shapes"),
    target("lifecycle", Level::Rotating, "lifecycle"),
    target("recipes", Level::All, "recipes").on(Cluster::Small),
    target("java", Level::Rotating, "java").on(Cluster::Small),
    target("pressure", Level::Core, "pressure").on(Cluster::LittleMemory),
    target("dual-stack", Level::Core, "dual_stack").on(Cluster::DualStack),
    released("40bd97f"),
    released("40bd97f").module("specifications"),
    released("561612f"),
    // The records of these name a subnet, which the cluster of another test may have.
    released("a0d7239").alone(),
    released("7948638").alone(),
    target("released", Level::Core, "released").module("history"),
    target("released", Level::Core, "released").module("snapshot"),
    scripts("conformance", Level::All, &[("kubernetes", "tests/peers/run conformance")]).on(Cluster::Usual).alone(),
    Suite { patience: 2, ..target("podman", Level::All, "engines").alone() },
    slow("planted", &[("store", PLANTED)]),
    slow("mutants", &[("labs", MUTANTS)]),
    slow("ports", &[("labs", "labs/ports")]),
    slow("macos", &[("link", "tests/builds/macos")]),
    Suite {
        paths: &[("BALSA_TEST_PROGRAM", "target/client/balsa")],
        ..target("client", Level::Slow, "elsewhere").rerun().after(&["tests/builds/client"]).alone()
    },
    Suite {
        paths: &[("BALSA_TEST_BASE_IMAGES", "target/base-images.tar")],
        ..target("compose-build", Level::Slow, "elsewhere").module("compose").rerun().after(&[BASE_IMAGES]).alone()
    },
    slow("install", &[("locked", "tests/builds/install --locked"), ("unlocked", "tests/builds/install")]),
    slow("small-memory", &[("build", "tests/builds/small-memory")]),
    slow("machine", MACHINES).after(&[PACKAGE]),
    target("machines-long", Level::Slow, "elsewhere").module("machines::long").after(FOR_MACHINES_LONG).alone(),
    // Without the long preparation, which most of these tests do not need.
    Suite { is_on_request: true, ..target("elsewhere", Level::Slow, "elsewhere").module("machines::long").alone() },
    Suite {
        patience: 2,
        ..target("podman-conformance", Level::Slow, "engines").module("conformance").after(&["tests/peers/run images"]).alone()
    },
    Suite { patience: 10, ..target("rootless", Level::Slow, "engines").module("emulated").alone() },
    slow("plain-user", &[("quick", "tests/machines/plain-user")]),
    slow("arm64", &[("dev", "\"$BALSA_TEST_BUILD/balsa-xtask\" check arm64")]),
];

/// One test for each folder. That of `admission` is in the core.
const SCENARIOS: &[(&str, &str)] = &[
    ("workloads", "tests/scenarios/run compare \"$KUBECONFIG\" workloads/"),
    ("reports", "tests/scenarios/run compare \"$KUBECONFIG\" reports/"),
    ("container-creating", "tests/scenarios/run compare \"$KUBECONFIG\" container-creating/"),
    ("pending", "tests/scenarios/run compare \"$KUBECONFIG\" pending/"),
    ("running", "tests/scenarios/run compare \"$KUBECONFIG\" running/"),
    ("evicted", "tests/scenarios/run compare \"$KUBECONFIG\" evicted/"),
    ("failed", "tests/scenarios/run compare \"$KUBECONFIG\" failed/"),
    ("terminating", "tests/scenarios/run compare \"$KUBECONFIG\" terminating/"),
    ("succeeded", "tests/scenarios/run compare \"$KUBECONFIG\" succeeded/"),
    ("crash-loop-back-off", "tests/scenarios/run compare \"$KUBECONFIG\" crash-loop-back-off/"),
];

const MACHINES: &[(&str, &str)] = &[
    ("docker26", "tests/machines/run docker26"),
    ("docker28", "tests/machines/run docker28"),
    ("bare", "tests/machines/run bare"),
];

const PACKAGE: &str = "cargo balsa package";

const FOR_MACHINES_LONG: &[&str] = &[PACKAGE, "tests/peers/run images", "tests/machines/machine have docker28"];

const BASE_IMAGES: &str = "mkdir -p target && tests/machines/base-images target/base-images.tar";

/// cargo also succeeds if there is no example.
const DOC: &str = "cargo test --workspace --doc --no-fail-fast | tee -a /dev/stderr | grep -c 'test result: ok. [1-9]'";

/// In a target folder of its own: the program with the bugs must not replace the one under test.
const PLANTED: &str = "cargo build --features planted-bugs --target-dir target/planted && \
    chaos/planted.sh \"$PWD\"/target/planted/*/debug/balsa target/planted/reports";

const MUTANTS: &str = "cargo build --package balsa-labs && python3 labs/tests/mutants/run.py \"$BALSA_TEST_BUILD/balsa-lab\"";

/// The names that `--part` takes.
pub fn parts() -> impl Iterator<Item = &'static str> {
    GROUPS.iter().map(|(name, _)| *name).filter(|name| ![CORE, EXTENDED, ALL, SLOW].contains(name))
}
