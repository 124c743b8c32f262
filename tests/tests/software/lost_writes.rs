//! `balsa chaos` finds the known losses of real databases, with the examples of docs/chaos.
//!
//! `BALSA_TEST_ROUNDS` sets the number of power cuts and searches, and `BALSA_TEST_SEEDS`, as in `1,2`, chooses the seeds of the searches.

use std::fs;
use std::path::{Path, PathBuf};

use balsa_tests::Cluster;
use balsa_tests::chaos::{Bench, example};
use balsa_tests::image::{Image, PYTHON, Postgres};

const LOST: &str = " lost: ";

/// An example, with this machine's programs in place of its Dockerfile.
pub struct System {
    name: &'static str,
    manifest: String,
    _image: Image,
}

/// The folder into which a program on PATH was installed.
fn prefix_of(program: &str) -> String {
    let folders: Vec<PathBuf> = std::env::split_paths(&std::env::var_os("PATH").unwrap()).collect();
    let bin = folders.iter().find(|folder| folder.join(program).is_file()).unwrap();
    bin.parent().unwrap().display().to_string()
}

/// Patroni and the clients' libraries. `None` if the test has to be skipped.
fn python_packages() -> Option<String> {
    if !crate::has_programs(&["patroni"]) {
        return None;
    }
    let folder = prefix_of("patroni");
    if !Path::new(&folder).join("pymongo").is_dir() {
        balsa_skip::skip(format!("the Patroni in {folder} was not installed as tests/needs installs it"));
        return None;
    }
    Some(folder)
}

impl System {
    /// The manifest is `FOLDER/NAME.yaml`, and has the StatefulSet `name`.
    fn new(folder: &str, name: &'static str, content: &[&str], instructions: &str) -> Self {
        // Tests on other clusters may run at the same time.
        let tag = format!("{}-{name}:1", Cluster::under_test().name);
        let examples = format!("{}:/examples", example("").display());
        let image = Image::build(&tag, &[content, &[PYTHON, &examples]].concat(), instructions);
        let manifest = fs::read_to_string(example(&format!("{folder}/{name}.yaml"))).unwrap();
        Self { name, manifest: manifest.replace(&format!("chaos-{folder}:1"), &tag), _image: image }
    }

    /// `None` if the test has to be skipped.
    pub fn postgres(name: &'static str) -> Option<Self> {
        let postgres = Postgres::find()?;
        let packages = python_packages()?;
        let content: Vec<&str> = postgres.files.iter().chain([&packages]).map(String::as_str).collect();
        Some(Self::new("postgres", name, &content, &format!("ENV PATH={} PYTHONPATH={packages}", postgres.path)))
    }

    /// With new data.
    pub fn start(&self, suffix: &str) -> Bench {
        let bench = Bench::new(&format!("{}-{suffix}", self.name));
        bench.deploy(&self.manifest, &format!("statefulset/{}", self.name));
        bench.kubectl("wait --for=condition=Ready pod/client --timeout=180s");
        bench
    }

    fn cut_power(&self, variant: &str, code: i32, texts: &[&str]) {
        let rounds = balsa_tests::rounds(10);
        for round in 1..=rounds {
            let bench = self.start(&format!("{variant}-{round}"));
            bench.run(&format!("{}/experiment.yaml", self.name)).expect(code, texts);
            println!("{}: exit code {code} in round {round} of {rounds}", bench.namespace.name);
        }
    }

    /// Four of five seeds must find the loss in a search of ten minutes, and each find must shrink to at most three faults.
    fn search(&self, file: &str) {
        let seeds = match std::env::var("BALSA_TEST_SEEDS") {
            Ok(list) => list.split(',').map(str::to_owned).collect(),
            Err(_) => Vec::from_iter((1..=balsa_tests::rounds(5)).map(|seed| seed.to_string())),
        };
        let mut missed = Vec::new();
        for seed in &seeds {
            let bench = self.start(&format!("seed-{seed}"));
            let run = bench.chaos(&["run", example(file).to_str().unwrap(), "--search", "--for=10m", "--shrink", "--seed", seed]);
            // Otherwise it would be in the clones of the next seed.
            bench.kubectl(&format!("delete namespace {} --timeout=180s", bench.namespace.name));
            if run.said.code != 1 || !run.said.out.contains(LOST) {
                missed.push(seed);
                continue;
            }
            let mut rounds = run.folder.parent().unwrap().read_dir().unwrap().flatten();
            let shortest = rounds.find_map(|round| fs::read_to_string(round.path().join("shortest.yaml")).ok()).unwrap();
            assert!((1..=3).contains(&shortest.matches("fault: ").count()), "{shortest}");
            assert!(
                shortest.contains("It failed in ") && !shortest.contains("It failed in 1 of"),
                "no replay failed: {shortest}"
            );
            println!("{}: seed {seed} found the loss", self.name);
        }
        assert!(missed.len() * 5 <= seeds.len(), "the seeds {missed:?} did not find the loss");
    }
}

#[balsa_tests::mark(repeats)]
#[test]
fn postgres_with_fsync_survives_a_power_loss() {
    let Some(system) = System::postgres("postgres") else { return };
    system.cut_power("on", 0, &[]);
}

#[balsa_tests::mark(repeats)]
#[test]
fn postgres_without_fsync_loses_rows_in_a_power_loss() {
    let Some(mut system) = System::postgres("postgres") else { return };
    system.manifest = system.manifest.replace("fsync=on", "fsync=off");
    system.cut_power("off", 1, &[LOST]);
}

#[balsa_tests::mark(repeats)]
#[test]
fn jetstream_loses_messages_in_a_power_loss() {
    if !crate::has_programs(&["nats-server"]) {
        return;
    }
    System::new("nats", "nats", &["nats-server"], "").cut_power("defaults", 1, &[LOST]);
}

#[balsa_tests::mark(repeats)]
#[test]
fn a_search_finds_the_rollback_of_mongodb() {
    if !crate::has_programs(&["mongod"]) {
        return;
    }
    let bin = format!("{}/bin", prefix_of("mongod"));
    let Some(packages) = python_packages() else { return };
    // It finds its libraries by its own path.
    let content = [&format!("{bin}/mongod"), packages.as_str()];
    let instructions = format!("ENV PATH={bin}:/usr/local/bin:/bin PYTHONPATH={packages}");
    System::new("mongodb", "mongodb", &content, &instructions).search("mongodb/search.yaml");
}

#[balsa_tests::mark(repeats)]
#[test]
fn a_search_finds_the_loss_in_a_failover_of_patroni() {
    let Some(system) = System::postgres("patroni") else { return };
    system.search("postgres/patroni-search.yaml");
}
