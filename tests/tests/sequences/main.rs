//! Random sequences of `up`, `down`, `down --wipe`, Compose, the snapshot commands and kind's on a real engine, some of them
//! killed, beside a user's own things.
//!
//! `cluster/src/sequence_tests.rs` runs many more on a model. `BALSA_TEST_SEEDS=FIRST..END` chooses the sequences. Compose has to
//! be installed.

mod snapshots;
mod stand_in;

use std::collections::BTreeSet;
use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use balsa_tests::laptop::Laptop;
use balsa_tests::snapshot::Snapshot;
use balsa_tests::{docker, repository, run, wait_for};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

const COMMANDS: usize = 4;

/// What `up` may refuse here, each with its cause.
const REFUSALS: [&str; 5] = [
    "has the only copy of",
    "created without --dual-stack",
    "deletion of this cluster was interrupted",
    "is not complete",
    "is not empty",
];

/// What the service `certificates` may refuse here, which ends `compose up`.
const COMPOSE_REFUSALS: [&str; 4] = [
    "unlike this Compose file",
    "a change of --stores was interrupted",
    "restore of a snapshot was interrupted",
    "deletion of this cluster was interrupted",
];

/// The states that a cluster or a snapshot may be in; there are several only after a kill. Each is given by its mark, which lists
/// the ConfigMaps that were acknowledged. That of a new cluster is empty.
type States = BTreeSet<String>;

struct Sequence {
    laptop: Laptop,
    rng: StdRng,
    /// The first API server's port; the first store's is 50 higher.
    port: u16,
    current: States,
    /// What `snapshot undo` may bring back.
    previous: States,
    /// The last command that concerned `previous` was a restore of a sound cluster, and ran to its end.
    can_undo: bool,
    /// The cluster runs, and has been checked since the last command.
    is_checked: bool,
    snapshots: Vec<(Snapshot, States)>,
    /// Counts the names of objects and snapshots, so that none is used twice.
    names: u32,
}

/// Checks that a cluster has one leader, and is whole in one of these states. Returns that one.
fn state_of(laptop: &Laptop, possible: &States) -> String {
    assert_eq!(laptop.roles().iter().filter(|role| *role == "leader").count(), 1);
    let mark = laptop.mark();
    assert!(possible.contains(&mark), "the state is {mark:?}, and should be one of {possible:?}");
    let objects = laptop.until(&["get", "configmaps", "--selector=written", "-o", "jsonpath={.items[*].metadata.name}"], "");
    assert_eq!(objects, mark);
    mark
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
        text = text.replace("=balsa-apiserver1,balsa-apiserver2", &format!("={name}-apiserver1,{name}-apiserver2"));
        let file = self.laptop.home.join("clone/deploy/compose.yaml");
        fs::create_dir_all(file.parent().unwrap()).and_then(|()| fs::write(&file, text)).unwrap();
        let mut command = Command::new(std::env::var_os("BALSA_TEST_COMPOSE").expect("Compose is not installed"));
        command.env("BALSA_HTTP_PORT", (self.port + 100).to_string()).env("BALSA_HTTPS_PORT", (self.port + 101).to_string());
        for (name, offset) in [
            ("API", 0),
            ("API2", 10_000),
            ("API_BALANCER", 103),
            ("SCHEDULER", 3817),
            ("SCHEDULER2", 13_817),
            ("OBSERVER", 3818),
            ("PAGE", 102),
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
            (if self.may_be_empty() { 0.0 } else { 0.05 }, &["--dual-stack"]),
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
        let starts_cluster = shown.split(' ').any(|word| ["compose", "up", "restore", "undo", "create"].contains(&word));
        let most_lines = if starts_cluster { 7 } else { 0 };
        let kill = self.rng.random_bool(0.4).then(|| (self.rng.random_range(0..=most_lines), self.rng.random_range(0..1500)));
        self.say(&format!(
            "{shown}{}",
            kill.map(|(lines, delay)| format!(", killed {delay} ms after line {lines}")).unwrap_or_default()
        ));
        let log = self.laptop.home.join("log");
        let mut child = command.stdout(Stdio::null()).stderr(fs::File::create(&log).unwrap()).spawn().expect("the program");
        if let Some((lines, delay)) = kill {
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

    /// Runs a command that has to succeed unless it is killed. Returns whether it ran to its end.
    fn finishes(&mut self, command: Command, shown: &str) -> bool {
        let ended = self.run_or_kill(command, shown);
        assert!(ended.as_ref().is_none_or(|(success, _)| *success), "{shown}: {ended:?}");
        ended.is_some()
    }

    fn may_be_empty(&self) -> bool {
        self.current.contains("")
    }

    fn new_name(&mut self) -> String {
        self.names += 1;
        format!("n{:03}", self.names)
    }

    fn command(&mut self) {
        match self.rng.random_range(0..20) {
            0..2 => self.save(),
            2..5 => self.restore(),
            5..7 => self.undo(),
            7 => self.start_clone(),
            8 => self.delete(),
            9 => self.export_and_import(),
            10 => self.damage_store(),
            _ => self.start_or_stop(),
        }
    }

    fn start_or_stop(&mut self) {
        self.is_checked = false;
        match self.rng.random_range(0..10) {
            0 => self.wipe(),
            1 | 2 => drop(self.finishes(self.laptop.command("down", &[]), "down")),
            3 => drop(self.finishes(self.compose(&["down", "--timeout=2"]), "compose down")),
            4 | 5 => self.compose_up(),
            _ => {
                let flags = self.flags();
                let words: Vec<&str> = flags.iter().map(String::as_str).collect();
                match self.run_or_kill(self.laptop.command("up", &words), &format!("up {}", flags.join(" "))) {
                    Some((true, _)) => self.check(),
                    Some((false, said)) => self.refused(&said, REFUSALS.iter().any(|cause| said.contains(cause))),
                    None => {}
                }
            }
        }
    }

    fn compose_up(&mut self) {
        let command = self.compose(&["up", "-d", "--no-build", "--timeout=2"]);
        let Some((success, said)) = self.run_or_kill(command, "compose up") else { return };
        if !success {
            assert!(said.contains(r#"service "certificates" didn't complete successfully"#), "{said}");
            let log = run(&mut self.compose(&["logs", "--tail=3", "certificates"]));
            let log = log.out + &log.err;
            self.refused(&log, COMPOSE_REFUSALS.iter().any(|cause| log.contains(cause)));
        } else if !self.may_be_empty() {
            self.check();
        }
    }

    fn refused(&self, said: &str, is_expected: bool) {
        assert!(is_expected, "{said}");
        self.say(&format!("  {}", said.lines().last().unwrap_or_default()));
    }

    fn is_half_wiped(&self) -> bool {
        self.laptop.state().join(".deleting").exists()
    }

    fn wipe(&mut self) {
        if self.finishes(self.laptop.command("down", &["--wipe"]), "down --wipe") {
            self.current.clear();
            self.previous.clear();
        } else if !self.is_half_wiped() && self.laptop.in_volume("test -e cluster.yaml") {
            // It was killed before it began, and has lost nothing.
            return;
        }
        self.current.insert(String::new());
        self.can_undo = false;
    }

    /// Overwrites the start of each file of one store, which `up` has to rebuild from the others.
    fn damage_store(&mut self) {
        if !self.is_checked || self.laptop.roles().len() < 3 {
            self.up(&["--stores=3"]);
        }
        let store = format!("store{}", self.rng.random_range(1..=3));
        self.say(&format!("down, and damage to {store}"));
        self.laptop.ok("down", &[]);
        let overwrite = "dd if=/bin/busybox of={} bs=64 count=1 conv=notrunc";
        assert!(self.laptop.in_volume(&format!("find data/{store} -type f -size +63c -exec {overwrite} ';'")));
        if self.finishes(self.laptop.command("up", &[]), "up") {
            self.check();
        } else {
            self.up(&[]);
        }
    }

    /// Finds out which state the cluster is in, and writes a new one.
    fn check(&mut self) {
        let mark = state_of(&self.laptop, &self.current);
        if mark.is_empty() {
            let nodes = self.laptop.until(&["get", "nodes", "-o", "jsonpath={.items[*].metadata.name}"], "node1");
            let nodes: Vec<&str> = nodes.split(' ').collect();
            self.laptop.install_mark(nodes.choose(&mut self.rng).unwrap());
        }
        let name = self.new_name();
        let metadata = json!({"name": name, "labels": {"written": "yes"}});
        self.laptop.apply(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}));
        let mark = format!("{mark} {name}").trim_start().to_owned();
        self.laptop.set_mark(&mark);
        self.current = States::from([mark]);
        self.is_checked = true;
    }

    fn up(&mut self, flags: &[&str]) {
        if self.is_half_wiped() {
            self.laptop.ok("down", &["--wipe"]);
        }
        self.say(&format!("up {}", flags.join(" ")));
        self.laptop.ok("up", flags);
        self.check();
    }
}

fn sequence(seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let start = ["balsa-test-seq", "90", "9e"].choose(&mut rng).unwrap();
    // `kind create cluster` would give a cluster such a name.
    let name = format!("{}{start}{seed}", if seed.is_multiple_of(2) { "kind-" } else { "" });
    let (laptop, port) = (Laptop::new(&name), 1100 + 4 * (seed % 10) as u16);
    let mut sequence = Sequence {
        laptop,
        rng,
        port,
        current: States::from([String::new()]),
        previous: States::new(),
        can_undo: false,
        is_checked: false,
        snapshots: Vec::new(),
        names: 0,
    };
    // Half of them have the Compose file's shape.
    let shape = if seed.is_multiple_of(2) { "" } else { " --stores=1 --apiservers=1 --nodes=2" };
    let flags = format!("--api-port={port} --store-port={} --node-cidr={}{shape}", port + 50, sequence.subnet());
    sequence.up(&flags.split(' ').collect::<Vec<_>>());
    sequence.save_whole();
    sequence.laptop.start_database();
    let before = sequence.laptop.belongings();
    let mut kind = stand_in::Kind::new(&sequence.laptop, seed);
    for _ in 0..COMMANDS {
        sequence.command();
        kind.commands(&mut sequence);
        assert_eq!(sequence.laptop.belongings(), before);
    }
    kind.finish(&sequence);
    if !sequence.is_checked {
        sequence.up(&[]);
    }
    sequence.laptop.ok("down", &["--wipe"]);
    assert_eq!(sequence.laptop.belongings(), before);
    let left = docker(&["ps", "--all", "--filter", &format!("name=(^|_){name}-"), "--format", "{{.Names}}"]).out;
    let networks = docker(&["network", "ls", "--quiet", "--filter", &format!("name=^{name}_")]).out;
    assert_eq!((left, networks, sequence.laptop.state().exists()), (format!("{name}-db-1\n"), String::new(), false));
    for (snapshot, _) in &sequence.snapshots {
        assert!(sequence.laptop.listed(&snapshot.name).is_some(), "{} is gone", snapshot.name);
    }
    sequence.say("passed");
}

#[balsa_tests::mark(repeats)]
#[test]
fn no_sequence_of_commands_loses_anything() {
    if std::env::var_os("BALSA_TEST_COMPOSE").is_none() {
        return balsa_skip::skip("Compose is not installed");
    }
    let seeds = std::env::var("BALSA_TEST_SEEDS").unwrap_or_else(|_| format!("0..{}", balsa_tests::rounds(30)));
    let (first, end) = seeds.split_once("..").expect("FIRST..END");
    let seeds = first.parse::<u64>().unwrap()..end.parse().unwrap();
    assert!(!seeds.is_empty(), "BALSA_TEST_SEEDS has no seed");
    let failed: Vec<u64> = seeds.filter(|seed| std::panic::catch_unwind(|| sequence(*seed)).is_err()).collect();
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}
