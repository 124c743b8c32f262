//! README's tour.

use std::process::Command;

use balsa_tests::{Cluster, kubectl_program, program, repository, tour};

#[balsa_tests::mark(quick)]
#[test]
fn every_command_prints_what_readme_shows() {
    let cluster = Cluster::under_test();
    tour::follow(|line| {
        let mut shell = Command::new("bash");
        let functions = r#"balsa() { "$BALSA" "$@"; }; kubectl() { command "$KUBECTL" "$@"; }"#;
        shell.arg("-c").arg(format!("{functions}; {line}")).current_dir(repository());
        shell.env("BALSA", program().get_program()).env("KUBECTL", kubectl_program());
        shell.env("BALSA_CLUSTER", &cluster.name).env("BALSA_STATE_DIR", &cluster.state);
        shell
    });
}
