//! What the cross-process tests share: the cluster under test, the real kubectl, and waiting for conditions.
//!
//! The cluster is brought up by `cargo balsa test`, which says where it is in the environment; a test that is run
//! without one says so and fails, it is never skipped.

use std::io::{BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

pub use balsa_mark::mark;
pub use said::{Said, run, run_with_input};
use serde_json::Value;
pub use wait::{wait_for, wait_output, wait_success, wait_text, wait_until};

pub mod chaos;
pub mod doc_references;
pub mod http;
pub mod image;
pub mod laptop;
pub mod module_cycles;
pub mod other_user;
pub mod page;
pub mod raw_calls;
pub mod rules_once;
mod said;
pub mod snapshot;
pub mod tidy;
pub mod tour;
pub mod transcript;
mod wait;

/// The cluster under test.
#[derive(Debug, Clone)]
pub struct Cluster {
    /// Its name, the prefix of its containers.
    pub name: String,
    /// Its certificates, data and kubeconfig.
    pub state: PathBuf,
}

/// Where the repository is. Asked when a test runs: what was built in a shared target folder may come from another checkout.
pub fn repository() -> PathBuf {
    balsa_host::repository().expect("the current folder is inside a checkout of Balsa")
}

/// Fills a state folder with the saved sample of a released version.
pub fn unpack_released(version: &str, state: &Path) -> std::io::Result<()> {
    let file = std::fs::File::open(repository().join("tests/released").join(version).join("state.tar.gz"))?;
    tar::Archive::new(flate2::read::GzDecoder::new(file)).unpack(state)
}

/// The `balsa` program under test, as `balsa`: `cargo balsa` would put its own name into messages.
pub fn program() -> Command {
    let mut command = Command::new(std::env::var_os("BALSA_TEST_PROGRAM").expect("`cargo balsa test` sets BALSA_TEST_PROGRAM"));
    command.env_remove("BALSA_COMMAND").stdin(Stdio::null());
    command
}

/// A process that is killed when this is dropped.
#[derive(Debug)]
pub struct Background(pub std::process::Child);

impl Background {
    /// Starts it.
    pub fn start(command: &mut Command) -> Self {
        Self(command.spawn().unwrap_or_else(|error| panic!("cannot run {command:?}: {error}")))
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// The first lines that a program prints. Then it is killed.
pub fn first_lines(command: &mut Command, count: usize) -> Vec<String> {
    let mut process = Background::start(command.stdout(Stdio::piped()));
    let out = BufReader::new(process.0.stdout.take().expect("piped"));
    out.lines().take(count).map(|line| line.expect("text")).collect()
}

/// Sets a flag when it is dropped, so that a test's threads end also when it fails.
pub struct Stop<'a>(pub &'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// The kubectl to test with: the newest that is at hand.
pub fn kubectl_program() -> PathBuf {
    let built = repository().join("target/peers/kubectl");
    if let Some(named) = std::env::var_os("BALSA_TEST_KUBECTL") {
        return named.into();
    }
    if built.exists() { built } else { "kubectl".into() }
}

/// The second number of its version.
pub fn kubectl_minor() -> u32 {
    let said = run(Command::new(kubectl_program()).args(["version", "--client", "-o", "json"]));
    let version: Value = serde_json::from_str(&said.out).unwrap_or_default();
    let minor = version["clientVersion"]["minor"].as_str().unwrap_or_default().trim_end_matches('+').to_owned();
    minor.parse().unwrap_or_else(|_| panic!("kubectl does not say its version: {}{}", said.out, said.err))
}

/// The number in this environment variable, or `default` if it is not set.
pub fn setting<T: std::str::FromStr>(variable: &str, default: T) -> T {
    let Ok(text) = std::env::var(variable) else { return default };
    text.parse().unwrap_or_else(|_| panic!("{variable} is {text:?}, but must be a number"))
}

/// By how much `BALSA_TEST_PATIENCE` multiplies the time limits and pauses of tests on a cluster, for an emulated machine.
pub fn patience() -> u32 {
    setting("BALSA_TEST_PATIENCE", 1)
}

/// The variable that replaces the count of [`rounds`].
pub const ROUNDS: &str = "BALSA_TEST_ROUNDS";

/// How many rounds or seeds a test with the mark `repeats` runs: `full`, unless it is shortened.
pub fn rounds(full: u32) -> u32 {
    let Ok(rounds) = std::env::var(ROUNDS) else { return full };
    rounds.parse::<std::num::NonZero<u32>>().expect("BALSA_TEST_ROUNDS is a number above 0").get()
}

/// The port of the cluster under test that this variable has.
pub fn port(variable: &str) -> u16 {
    let port = std::env::var(variable).ok().and_then(|port| port.parse().ok());
    port.unwrap_or_else(|| panic!("`cargo balsa test` sets {variable}"))
}

/// A word for kubectl, with [`patience`] if it is a time limit.
fn patient(word: &str) -> String {
    let seconds = word.strip_prefix("--timeout=").and_then(|rest| rest.strip_suffix('s')?.parse::<u32>().ok());
    seconds.map_or_else(|| word.to_owned(), |seconds| format!("--timeout={}s", seconds * patience()))
}

impl Cluster {
    /// The one that `cargo balsa test` has brought up.
    pub fn under_test() -> Self {
        let state = std::env::var_os("BALSA_TEST_STATE");
        let state = state.expect("no cluster to test: run `cargo balsa test e2e` (or chaos), which brings one up");
        let name = std::env::var("BALSA_TEST_CLUSTER").unwrap_or_else(|_| "balsa-test".to_owned());
        Self { name, state: state.into() }
    }

    /// Where the stores' client ports are: `localhost:PORT`.
    pub fn store_endpoints(&self) -> [String; 3] {
        let port = port("BALSA_TEST_STORE_PORT");
        [port, port + 20_000, port + 30_000].map(|port| format!("localhost:{port}"))
    }

    /// Where the observer shows the past: `localhost:PORT`.
    pub fn observer_endpoint(&self) -> String {
        format!("localhost:{}", port("BALSA_TEST_API_PORT") + 3818)
    }

    /// The container of a process.
    pub fn container(&self, process: &str) -> String {
        format!("{}-{process}", self.name)
    }

    /// Runs `balsa VERB …` for this cluster.
    pub fn balsa(&self, verb: &str, words: &[&str]) -> Said {
        run(&mut self.balsa_command(verb, words))
    }

    /// `balsa VERB …` for this cluster.
    pub fn balsa_command(&self, verb: &str, words: &[&str]) -> Command {
        let named = |name: &str| std::env::var_os(name).unwrap_or_else(|| panic!("`cargo balsa test` sets {name}"));
        let mut command = Command::new(named("BALSA_TEST_PROGRAM"));
        command.args([verb, "--cluster", &self.name, "--state"]).arg(&self.state);
        if verb == "up" {
            command.arg("--api-port").arg(named("BALSA_TEST_API_PORT"));
        }
        command.args(words).stdin(Stdio::null());
        command
    }

    /// Waits until the first line of a pod's story has all these words.
    pub fn wait_story(&self, namespace: &str, pod: &str, words: &[&str]) {
        wait_for(&format!("the story of {pod}"), Duration::from_secs(90), || {
            let said = self.balsa("story", &[pod, "-n", namespace]);
            let first = said.out.lines().next().unwrap_or(&said.err).to_owned();
            if words.iter().all(|word| first.contains(word)) { Ok(()) } else { Err(format!("{words:?} are not in: {first}")) }
        });
    }

    /// kubectl, with nothing but this cluster's kubeconfig.
    pub fn kubectl_command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(kubectl_program());
        command.env("KUBECONFIG", self.state.join("kubeconfig")).args(words.iter().map(|word| patient(word))).stdin(Stdio::null());
        command
    }

    /// Runs kubectl.
    pub fn kubectl(&self, words: &[&str]) -> Said {
        run(&mut self.kubectl_command(words))
    }

    /// Runs kubectl and expects success; gives its output.
    pub fn kubectl_ok(&self, words: &[&str]) -> String {
        self.kubectl(words).expect_success().out
    }

    /// Feeds a manifest to `kubectl WORDS -f -`.
    pub fn kubectl_with_input(&self, words: &[&str], input: &str) -> Said {
        // The comment keeps older kubectls from taking a manifest in flow style for JSON.
        run_with_input(self.kubectl_command(words).args(["-f", "-"]), &format!("# a manifest\n{input}"))
    }

    /// `kubectl apply -f -`, expecting success.
    pub fn apply(&self, manifest: &str) -> String {
        self.kubectl_with_input(&["apply"], manifest).expect_success().out
    }

    /// The same in a namespace.
    pub fn apply_in(&self, namespace: &str, manifest: &str) -> String {
        self.kubectl_with_input(&["apply", "-n", namespace], manifest).expect_success().out
    }

    /// An object as JSON.
    pub fn get(&self, words: &[&str]) -> Result<Value, String> {
        let said = self.kubectl(&[&["get", "-o", "json"], words].concat());
        if !said.success {
            return Err(said.err);
        }
        serde_json::from_str(&said.out).map_err(|error| error.to_string())
    }

    /// Repeats [`Self::get`] until `holds` accepts the object, and returns it.
    pub fn wait_object(&self, what: &str, limit: Duration, words: &[&str], holds: impl Fn(&Value) -> bool) -> Value {
        wait_for(what, limit, || {
            let object = self.get(words)?;
            if holds(&object) { Ok(object) } else { Err(object.to_string()) }
        })
    }

    /// Waits until a pod is in a phase.
    pub fn wait_phase(&self, namespace: &str, pod: &str, phase: &str) -> Value {
        wait_for(&format!("pod {namespace}/{pod} {phase}"), Duration::from_secs(90), || {
            let object = self.get(&["pod", pod, "-n", namespace])?;
            if object["status"]["phase"] == phase { Ok(object) } else { Err(object["status"].to_string()) }
        })
    }

    /// A namespace of the test's own, with its default service account there; gone when dropped.
    pub fn namespace(&self, name: &str) -> Namespace {
        self.kubectl(&["create", "namespace", name]).expect_success();
        wait_for("the namespace's service account", Duration::from_secs(60), || {
            self.get(&["serviceaccount", "default", "-n", name])
        });
        Namespace { cluster: self.clone(), name: name.to_owned() }
    }

    /// Runs a shell line as root in a container, for what the tests' user may not see or do. It has the processes of the engine's
    /// machine, its cgroups in /cgroup, and the cluster's state as its current folder.
    pub fn as_root(&self, line: &str) -> Said {
        let state = format!("--volume={}:/state", self.state.display());
        // AppArmor's default profile allows no signal to a process with another one.
        let rights = ["--pid=host", "--network=none", "--security-opt=apparmor=unconfined"];
        let folders = ["--volume=/sys/fs/cgroup:/cgroup:ro", &state, "--workdir=/state"];
        docker(&[&["run", "--rm"], &rights[..], &folders, &["balsa/busybox:1", "sh", "-c", line]].concat())
    }

    /// Names of containers that the node agents of this cluster have made, by label; dead ones too.
    pub fn pod_containers(&self, filter: &str) -> Vec<String> {
        let label = format!("label=balsa.cluster={}", self.name);
        let said = docker(&["ps", "--all", "--filter", &label, "--format", "{{.Names}}"]);
        said.out.lines().filter(|name| name.contains(filter)).map(str::to_owned).collect()
    }
}

/// Runs docker.
pub fn docker(words: &[&str]) -> Said {
    let program = if Path::new("/usr/bin/docker").exists() { "/usr/bin/docker" } else { "docker" };
    run(Command::new(program).args(words))
}

/// See [`Cluster::namespace`].
#[derive(Debug)]
pub struct Namespace {
    cluster: Cluster,
    /// Its name.
    pub name: String,
}

impl Drop for Namespace {
    fn drop(&mut self) {
        self.cluster.kubectl(&["delete", "namespace", &self.name, "--wait=false"]);
    }
}
