//! kind's commands between the others. They name a cluster of their own, an imitation of one of kind itself, and the cluster of `up`.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use balsa_tests::laptop::Laptop;
use balsa_tests::{docker, kubectl_program, run};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::Sequence;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Absent,
    Running,
    /// After a kill.
    Unknown,
}

pub struct Kind {
    /// Apart from the sequence's, so that a seed's other commands do not depend on these.
    rng: StdRng,
    own: String,
    state: State,
    /// The name of the imitation, and of the network that it has made and that all share.
    real: String,
    kubeconfig: PathBuf,
    /// The imitation as it was at the start.
    before: String,
    /// It deletes the stand-in's cluster after a failure.
    cleanup: Command,
}

fn command(laptop: &Laptop, network: &str, line: &str) -> Command {
    let mut command = laptop.program(&["kind"]);
    command.args(line.split(' ')).env("KIND_EXPERIMENTAL_DOCKER_NETWORK", network).env("KUBECONFIG", laptop.home.join("kinds"));
    command
}

fn docker_ok(line: &str) -> String {
    docker(&Vec::from_iter(line.split(' '))).expect_success().out
}

/// The containers, volumes and networks of a cluster of Balsa.
fn parts(cluster: &str) -> String {
    let lists = ["ps --all --no-trunc", "volume ls", "network ls"];
    lists.map(|list| docker_ok(&format!("{list} --quiet --filter label=balsa.project={cluster}"))).concat()
}

impl Kind {
    pub fn new(laptop: &Laptop, seed: u64) -> Self {
        let own = format!("test.own{seed}");
        let real = format!("test-real{seed}");
        let cleanup = command(laptop, &real, &format!("delete cluster --name {own}"));
        let kubeconfig = laptop.home.join("kinds");
        let mut kind = Self {
            rng: StdRng::seed_from_u64(seed),
            own,
            state: State::Absent,
            real,
            kubeconfig,
            before: String::new(),
            cleanup,
        };
        kind.clean();
        let real = &kind.real;
        docker_ok(&format!("network create {real}"));
        docker_ok(&format!(
            "run -d --name {real}-control-plane --network {real} --label io.x-k8s.kind.cluster={real} \
             --label io.x-k8s.kind.role=control-plane --pull never balsa/busybox:1 sleep 99999"
        ));
        let context = format!("kind-{real}");
        let entries = format!(
            "{{clusters: [{{name: {context}, cluster: {{server: 'https://127.0.0.1:1'}}}}], current-context: {context}, \
             contexts: [{{name: {context}, context: {{cluster: {context}}}}}]}}"
        );
        fs::write(&kind.kubeconfig, entries).unwrap();
        kind.before = kind.imitation();
        kind
    }

    fn clean(&mut self) {
        run(&mut self.cleanup);
        docker(&["rm", "--force", &format!("{}-control-plane", self.real)]);
        docker(&["network", "rm", &self.real]);
    }

    fn kubectl(&self, line: &str) -> String {
        run(Command::new(kubectl_program()).env("KUBECONFIG", &self.kubeconfig).args(line.split(' '))).expect_success().out
    }

    fn imitation(&self) -> String {
        let real = &self.real;
        let node = docker_ok(&format!("inspect --format {{{{.Id}}}}{{{{.State}}}} {real}-control-plane"));
        let network = docker_ok(&format!("network inspect --format {{{{.Id}}}} {real}"));
        node + &network + &self.kubectl(&format!("config view --minify --context kind-{real}"))
    }

    /// One command on its own cluster, and one on each of the others.
    pub fn commands(&mut self, sequence: &mut Sequence) {
        let of_up = parts(&sequence.laptop.name);
        // The kills draw from this too.
        std::mem::swap(&mut sequence.rng, &mut self.rng);
        self.on_own(sequence);
        std::mem::swap(&mut sequence.rng, &mut self.rng);
        self.on_other(sequence, &self.real.clone(), true, "kind itself");
        if let Some(name) = sequence.laptop.name.strip_prefix("kind-") {
            self.on_other(sequence, name, sequence.is_checked, "of `balsa up`");
        }
        assert_eq!(self.imitation(), self.before);
        // The engine may still be carrying out the calls of a command that was killed.
        assert!(!sequence.is_checked || parts(&sequence.laptop.name) == of_up, "the cluster of `up` has changed");
    }

    fn on_own(&mut self, sequence: &mut Sequence) {
        let creates = self.state == State::Absent || sequence.rng.random_bool(0.4);
        let line = format!("{} cluster --name {}", if creates { "create" } else { "delete" }, self.own);
        let ended = sequence.run_or_kill(command(&sequence.laptop, &self.real, &line), &format!("kind {line}"));
        self.state = match ended {
            None if creates && self.state == State::Running => State::Running,
            None => State::Unknown,
            Some((true, said)) if creates => {
                assert!(self.state != State::Running, "{said}");
                State::Running
            }
            Some((true, _)) => State::Absent,
            Some((false, said)) => {
                assert!(creates && self.state != State::Absent && said.contains("already exist"), "{said}");
                self.state
            }
        };
        let listed = self.clusters(&sequence.laptop).contains(&self.own);
        match self.state {
            State::Absent => self.assert_is_gone(&sequence.laptop),
            State::Running => {
                assert!(listed && self.kubectl("get nodes -o name") == format!("node/{}-control-plane\n", self.own))
            }
            State::Unknown => {}
        }
    }

    fn clusters(&self, laptop: &Laptop) -> Vec<String> {
        run(&mut command(laptop, &self.real, "get clusters")).expect_success().out.lines().map(str::to_owned).collect()
    }

    /// `holder` is how a refusal has to call the cluster, if it is known to exist.
    fn on_other(&mut self, sequence: &Sequence, name: &str, exists: bool, holder: &str) {
        let mut lines = vec![
            ("delete cluster --name", true),
            ("delete clusters", true),
            ("get nodes --name", true),
            ("get kubeconfig --name", false),
            ("export kubeconfig --name", false),
            ("export logs --name", false),
            ("load docker-image balsa/busybox:1 --name", false),
        ];
        lines.extend(exists.then_some(("create cluster --name", false)));
        for (line, succeeds) in lines.sample(&mut self.rng, 3) {
            sequence.say(&format!("kind {line} {name}"));
            let said = run(&mut command(&sequence.laptop, &self.real, &format!("{line} {name}")));
            assert_eq!((said.success, said.out.as_str()), (*succeeds, ""), "{}", said.err);
            assert!(!line.starts_with("create") || said.err.contains(holder), "{}", said.err);
        }
        assert!(!self.clusters(&sequence.laptop).iter().any(|listed| listed == name));
    }

    fn assert_is_gone(&self, laptop: &Laptop) {
        assert!(!self.clusters(laptop).contains(&self.own));
        assert_eq!(parts(&format!("kind-{}", self.own.replace('.', "-"))), "");
        assert_eq!(self.kubectl("config get-contexts -o name"), format!("kind-{}\n", self.real));
    }

    pub fn finish(mut self, sequence: &Sequence) {
        assert!(run(&mut self.cleanup).success);
        self.assert_is_gone(&sequence.laptop);
        assert_eq!(self.imitation(), self.before);
    }
}

impl Drop for Kind {
    fn drop(&mut self) {
        self.clean();
    }
}
