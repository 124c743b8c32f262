//! `store backup` finds a cluster's stores by itself, and still reaches a store that the user names or has started.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use balsa_tests::laptop::Laptop;
use balsa_tests::{docker, run};

use crate::damage::{cluster, container};

/// Runs `store backup`, checks the file, and returns the warnings.
fn back_up(laptop: &Laptop, adjust: impl FnOnce(&mut Command) -> &mut Command) -> String {
    let said = run(adjust(&mut laptop.program(&["store", "backup", "backup"]))).expect_success();
    let file = laptop.project().join("backup");
    assert_eq!(fs::metadata(&file).expect("a backup").permissions().mode() & 0o777, 0o600);
    let dumped = run(&mut laptop.program(&["store", "dump", "backup", "--prefix=/registry/configmaps/default/"]));
    assert!(dumped.out.contains("precious"), "{}", dumped.err);
    fs::remove_file(file).expect("a backup");
    said.err
}

#[test]
fn a_backup_needs_no_address_and_no_particular_member() {
    let laptop = cluster("store-backup");
    let by_name = ["--cluster", &laptop.name];
    back_up(&laptop, |command| command.args(by_name));
    back_up(&laptop, |command| command.arg("--state").arg(laptop.state()));
    let address = docker(&["port", "store-backup-store1", "2379"]).out;
    back_up(&laptop, |command| {
        for (variable, file) in [("BALSA_TLS_CA", "ca.crt"), ("BALSA_TLS_CERT", "admin.crt"), ("BALSA_TLS_KEY", "admin.key")] {
            command.env(variable, laptop.state().join("pki").join(file));
        }
        command.env("BALSA_ENDPOINT", format!("https://{}", address.trim())).env("BALSA_CLUSTER", "store-absent")
    });

    container(&laptop, "pause", "store1");
    assert_eq!(back_up(&laptop, |command| command.args(by_name)), "");
    container(&laptop, "unpause", "store1");
    container(&laptop, "kill", "store1");
    container(&laptop, "kill", "store3");
    assert!(back_up(&laptop, |command| command.args(by_name)).contains("may lack the last writes"));
    container(&laptop, "kill", "store2");
    let said = run(laptop.program(&["store", "backup", "backup"]).args(by_name));
    assert!(said.code == 1 && said.err.contains("no store of the cluster"), "{}", said.err);

    // In a container, where the default port is free and there is no cluster.
    let image = docker(&["inspect", "-f", "{{.Image}}", "store-backup-node1"]).out;
    let script = "/balsa store --data-dir /tmp/data & for i in $(seq 60); do /balsa store backup /tmp/b && exit; sleep 1; done";
    let said = docker(&["run", "--rm", "--network=none", "--entrypoint=sh", image.trim(), "-c", script]);
    assert!(said.out.contains("saved"), "{}", said.err);
}
