//! `balsa dev`: a cluster in one process, used as its start message says.

use std::fs::{self, File};
use std::process::Command;
use std::time::Duration;

use balsa_tests::{Background, Cluster, program, run, wait_for, wait_success, wait_text, wait_until};

#[balsa_tests::mark(no_cluster)]
#[test]
fn it_runs_fake_pods_records_them_and_cleans_up() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let mut command = program();
    command.args(["dev", "--nodes", "2"]).env("TMPDIR", folder.path()).stderr(File::create(&log).unwrap());
    let mut dev = Background::start(&mut command);
    let message = wait_text("Ctrl-C", Duration::from_secs(60), || fs::read_to_string(&log).unwrap());
    assert!(message.contains("2 of 2 nodes Ready") && message.contains("Pods are fake"), "{message}");

    let flags: Vec<&str> = message.lines().find_map(|line| line.split_once("story node/node1 ")).unwrap().1.split(' ').collect();
    let cluster = Cluster { name: "balsa-dev".to_owned(), state: flags[1].into() };
    wait_success("the pod's creation", Duration::from_secs(60), || cluster.kubectl(&["run", "web", "--image=no.such/image"]));
    let look = || run(program().args(["story", "web"]).args(&flags));
    wait_until("its story", Duration::from_secs(60), look, |said| said.out.starts_with("pod default/web has been ready on node"));

    assert!(run(Command::new("kill").args(["-INT", &dev.0.id().to_string()])).success);
    let status = wait_for("its exit", Duration::from_secs(60), || dev.0.try_wait().unwrap().ok_or_else(|| "running".to_owned()));
    assert!(status.success() && !cluster.state.exists(), "{status}");
}
