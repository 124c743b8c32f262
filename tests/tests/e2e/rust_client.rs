//! A program on the Rust client (kube) against the cluster. It has a workspace and a lock file of its own; it is built
//! when the test runs, under target/, with the crates' registry at hand.

use std::path::PathBuf;
use std::process::Command;

use balsa_tests::{Cluster, repository, run};

/// Where its crates are built: kept from run to run, beside our own.
fn target() -> PathBuf {
    let ours = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| repository().join("target"), PathBuf::from);
    ours.join("kubernetes-client-rust")
}

#[balsa_tests::mark(all)]
#[test]
fn kubernetes_rust_client_works_with_a_derived_resource_and_its_controller() {
    let cluster = Cluster::under_test();
    let namespace = cluster.namespace("ac-kube-rs");
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let said = run(
        Command::new(cargo)
            .args(["run", "--quiet", "--locked", "--"])
            .arg(cluster.state.join("kubeconfig"))
            .arg(&namespace.name)
            .current_dir(repository().join("tests/kubernetes-client-rust"))
            .env("CARGO_TARGET_DIR", target()),
    );
    assert!(said.success && said.out.ends_with("all good\n"), "{}\n{}", said.out, said.err);
}
