//! The finale of the labs' project, by the commands that `balsa lab finale` prints.

use std::fs;
use std::process::Command;

use balsa_tests::chaos::Run;
use balsa_tests::{repository, run};

use crate::{Bench, image};

/// Runs it with the solution in Python, in which one text is replaced by another.
fn finale(name: &str, old: &str, new: &str) -> Option<Run> {
    image::ensure()?;
    let (bench, desk) = (Bench::new(name), tempfile::tempdir().expect("a folder"));
    let work = desk.path().join("raft");
    let lab = |words: &[&str]| run(balsa_tests::program().arg("lab").args(words).arg("--dir").arg(&work)).expect_success().out;
    lab(&["start", "11"]);
    let solution = fs::read_to_string(repository().join("labs/solutions/raft/lab.py")).expect("the solution");
    assert!(solution.contains(old), "{old}");
    fs::write(work.join("lab.py"), solution.replace(old, new)).expect("the node");
    let printed = lab(&["finale"]);
    for line in printed.lines().map(str::trim).filter(|line| line.starts_with("docker ") || line.starts_with("kubectl ")) {
        // There may be no registry.
        let line = line.replace("docker build", "docker build --build-arg PYTHON=chaos-examples:1");
        let mut shell = Command::new("sh");
        shell.args(["-c", &line.replacen("kubectl", "\"$0\"", 1)]).arg(bench.cluster.kubectl_command(&[]).get_program());
        run(shell.current_dir(&work).env("KUBECONFIG", bench.cluster.state.join("kubeconfig"))).expect_success();
    }
    let result = Run::of_file(&bench.cluster, &work.join("finale/experiment.yaml"), &[]);
    bench.cluster.kubectl_ok(&["delete", "namespace", "raft-finale"]);
    Some(result)
}

#[test]
fn the_solution_passes() {
    finale("solution", "", "")
        .inspect(|run| _ = run.expect(0, &["the clients' history is linearizable", "disks cut and mounted again"]));
}

#[test]
fn a_node_that_does_not_sync_its_log_fails() {
    let write = "self.env.write(\"log\", self.log)";
    finale("unsynced", &format!("{write}\n        self.env.sync()"), write)
        .inspect(|run| _ = run.expect(1, &["which was acknowledged before"]));
}
