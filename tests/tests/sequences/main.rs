//! Random sequences of `up`, `down`, `down --wipe` and Compose on a real engine, some of them killed, beside a user's own things.
//!
//! `cli/cluster/src/sequence_tests.rs` runs many more on a model. `BALSA_TEST_SEEDS=FIRST..END` chooses the sequences. Compose has to
//! be installed.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use balsa_tests::laptop::Laptop;
use balsa_tests::{docker, repository, wait_for};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

const COMMANDS: usize = 4;

/// What `up` may refuse here, each with its cause.
const REFUSALS: [&str; 5] = [
    "has the only copy of",
    "created without --dual-stack",
    "deletion of this cluster was interrupted",
    "is not complete",
    "is not empty",
];

struct Sequence {
    laptop: Laptop,
    rng: StdRng,
    /// The first API server's port; the first store's is 50 higher.
    port: u16,
    /// The ConfigMaps that were acknowledged, and whether a volume has a note.
    objects: Vec<String>,
    has_note: bool,
}

impl Sequence {
    fn say(&self, text: &str) {
        println!("{}: {text}", self.laptop.name);
    }

    /// The clone's file for this cluster's name and ports. Compose runs it with the images that are there.
    fn compose(&self, words: &[&str]) -> Command {
        let name = &self.laptop.name;
        let mut text = fs::read_to_string(repository().join("deploy/compose.yaml")).unwrap();
        text = text.replace("balsa.project: balsa", &format!("balsa.project: {name:?}"));
        for prefix in ["name: ", "--holder=", "--cluster="] {
            text = text.replace(&format!("{prefix}balsa"), &format!("{prefix}{name}"));
        }
        let file = self.laptop.home.join("clone/deploy/compose.yaml");
        fs::create_dir_all(file.parent().unwrap()).and_then(|()| fs::write(&file, text)).unwrap();
        let mut command = Command::new(std::env::var_os("BALSA_TEST_COMPOSE").expect("Compose is not installed"));
        command.env("BALSA_HTTP_PORT", (self.port + 100).to_string()).env("BALSA_HTTPS_PORT", (self.port + 101).to_string());
        for (name, offset) in [
            ("API", 0),
            ("API2", 10_000),
            ("SCHEDULER", 3817),
            ("SCHEDULER2", 13_817),
            ("OBSERVER", 3818),
            ("STORE", 50),
            ("STORE2", 20_050),
            ("STORE3", 30_050),
        ] {
            command.env(format!("BALSA_{name}_PORT"), (self.port + offset).to_string());
        }
        command.env("BALSA_NODE_CIDR", self.subnet());
        command.arg("-f").arg(file).args(["-p", name]).args(words);
        command
    }

    fn subnet(&self) -> String {
        format!("172.16.{}.0/24", self.port - 1080)
    }

    fn flags(&mut self) -> Vec<String> {
        let ports = [format!("--api-port={}", self.port), format!("--store-port={}", self.port + 50)];
        let choices: [(f64, &[&str]); 6] = [
            (0.5, &["--stores=1", "--stores=3", "--stores=5"]),
            (0.4, &["--nodes=1", "--nodes=2", "--nodes=3"]),
            (0.3, &["--apiservers=1", "--apiservers=2"]),
            (0.2, &["--no-observer", "--no-observer=false", "--no-ingress", "--node-memory=2Gi", "--node-memory="]),
            (if self.objects.is_empty() { 0.0 } else { 0.05 }, &["--dual-stack"]),
            (0.05, &["--state=."]),
        ];
        let mut flags: Vec<String> = Vec::new();
        for (chance, values) in choices {
            if self.rng.random_bool(chance) {
                flags.extend(values.choose(&mut self.rng).map(|flag| (*flag).to_owned()));
            }
        }
        flags.extend(ports.into_iter().filter(|_| !self.laptop.state().join("cluster.yaml").exists()));
        flags
    }

    /// Runs a command; some are killed. Returns how it ended, unless it was.
    fn run_or_kill(&mut self, mut command: Command, shown: &str) -> Option<(bool, String)> {
        // After some lines of output, so that every step is hit on a machine of any speed.
        let kill = self.rng.random_bool(0.4).then(|| (self.rng.random_range(0..8), self.rng.random_range(0..1500)));
        self.say(&format!(
            "{shown}{}",
            kill.map(|(lines, delay)| format!(", killed {delay} ms after line {lines}")).unwrap_or_default()
        ));
        let log = self.laptop.home.join("log");
        let mut child = command.stdout(Stdio::null()).stderr(fs::File::create(&log).unwrap()).spawn().expect("the program");
        if let Some((lines, delay)) = kill {
            let lines = if shown.starts_with("down") { 0 } else { lines };
            wait_for(shown, Duration::from_secs(300), || {
                let said = fs::read_to_string(&log).unwrap();
                if said.lines().count() >= lines || child.try_wait().unwrap().is_some() { Ok(()) } else { Err(said) }
            });
            std::thread::sleep(Duration::from_millis(delay));
            child.kill().unwrap();
        }
        let code = child.wait().unwrap().code()?;
        Some((code == 0, fs::read_to_string(log).unwrap()))
    }

    fn command(&mut self) {
        match self.rng.random_range(0..10) {
            0 => {
                let ended = self.run_or_kill(self.laptop.command("down", &["--wipe"]), "down --wipe");
                assert!(ended.as_ref().is_none_or(|(success, _)| *success), "{ended:?}");
                // A wipe that was killed before it began has lost nothing.
                if !self.laptop.in_volume("test -e cluster.yaml") {
                    (self.objects, self.has_note) = (Vec::new(), false);
                }
            }
            1 | 2 => {
                let ended = self.run_or_kill(self.laptop.command("down", &[]), "down");
                assert!(ended.as_ref().is_none_or(|(success, _)| *success), "{ended:?}");
            }
            3 => drop(self.run_or_kill(self.compose(&["down", "--timeout=2"]), "compose down")),
            4 | 5 => {
                let ended = self.run_or_kill(self.compose(&["up", "-d", "--no-build", "--timeout=2"]), "compose up");
                self.say(&format!("  started: {:?}", ended.as_ref().map(|(success, _)| success)));
                if ended.is_some_and(|(success, _)| success) && !self.objects.is_empty() {
                    self.check();
                }
            }
            _ => {
                let flags = self.flags();
                let words: Vec<&str> = flags.iter().map(String::as_str).collect();
                match self.run_or_kill(self.laptop.command("up", &words), &format!("up {}", flags.join(" "))) {
                    Some((true, _)) => self.check(),
                    Some((false, said)) => {
                        assert!(REFUSALS.iter().any(|cause| said.contains(cause)), "{said}");
                        self.say(&format!("  {}", said.lines().last().unwrap_or_default()));
                    }
                    None => {}
                }
            }
        }
    }

    /// One leader, and all that was acknowledged; then it writes more.
    fn check(&mut self) {
        assert_eq!(self.laptop.roles().iter().filter(|role| *role == "leader").count(), 1);
        let listed = self.laptop.until(&["get", "configmaps", "-o", "name"], "");
        assert!(self.objects.iter().all(|name| listed.contains(&format!("configmap/{name}\n"))), "{:?}: {listed}", self.objects);
        if self.has_note {
            self.laptop.read_note("note");
        } else {
            let nodes = self.laptop.until(&["get", "nodes", "-o", "name"], "node1");
            let node =
                nodes.lines().filter_map(|line| line.strip_prefix("node/")).collect::<Vec<_>>().choose(&mut self.rng).copied();
            self.laptop.keep_note("note", node.unwrap());
            self.has_note = true;
        }
        let name = format!("c{}", self.objects.len());
        self.laptop.apply(&serde_json::json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}}));
        self.objects.push(name);
    }

    fn up(&mut self, flags: &[&str]) {
        if self.laptop.state().join(".deleting").exists() {
            self.laptop.ok("down", &["--wipe"]);
        }
        self.say(&format!("up {}", flags.join(" ")));
        self.laptop.ok("up", flags);
        self.check();
    }
}

fn sequence(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let name = format!("{}{seed}", ["balsa-test-seq", "90", "9e"].choose(&mut rng).unwrap());
    let (laptop, port) = (Laptop::new(&name), 1100 + 4 * (seed % 10) as u16);
    let mut sequence = Sequence { laptop, rng, port, objects: Vec::new(), has_note: false };
    // Half of them have the Compose file's shape.
    let shape = if seed.is_multiple_of(2) { "" } else { " --stores=1 --apiservers=1 --nodes=2" };
    let flags = format!("--api-port={port} --store-port={} --node-cidr={}{shape}", port + 50, sequence.subnet());
    sequence.up(&flags.split(' ').collect::<Vec<_>>());
    sequence.laptop.start_database();
    let before = sequence.laptop.belongings();
    for _ in 0..COMMANDS {
        sequence.command();
        assert_eq!(sequence.laptop.belongings(), before);
    }
    sequence.up(&[]);
    sequence.laptop.ok("down", &["--wipe"]);
    assert_eq!(sequence.laptop.belongings(), before);
    let left = docker(&["ps", "--all", "--filter", &format!("name=(^|_){name}-"), "--format", "{{.Names}}"]).out;
    let networks = docker(&["network", "ls", "--quiet", "--filter", &format!("name=^{name}_")]).out;
    assert_eq!((left, networks, sequence.laptop.state().exists()), (format!("{name}-db-1\n"), String::new(), false));
    sequence.say("passed");
}

#[test]
fn no_sequence_of_commands_loses_anything() {
    let seeds = std::env::var("BALSA_TEST_SEEDS").unwrap_or_else(|_| "0..30".to_owned());
    let (first, end) = seeds.split_once("..").expect("FIRST..END");
    let seeds = first.parse::<u64>().unwrap()..end.parse().unwrap();
    let failed: Vec<u64> = seeds.filter(|seed| std::panic::catch_unwind(|| sequence(*seed)).is_err()).collect();
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}
