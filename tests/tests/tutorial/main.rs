//! The tutorial as its reader follows it: in an empty folder, from `balsa up` to `balsa down`.

use std::fs;

use balsa_tests::laptop::Laptop;
use balsa_tests::{kubectl_program, transcript};
use regex::Regex;

/// `kubectl rollout status` would wait for ten minutes.
const FUNCTIONS: &str = r#"balsa() { "$BALSA" "$@"; }; kubectl() { timeout 180 "$KUBECTL" "$@"; }"#;

/// The test's cluster runs beside the user's, which may have port 8080.
fn with_own_port(laptop: &Laptop, line: &str) -> String {
    if !line.contains(":8080") {
        return line.to_owned();
    }
    let record = fs::read_to_string(laptop.state().join("cluster.yaml")).unwrap();
    let port = record.lines().find_map(|line| line.strip_prefix("http-port: ")).unwrap();
    line.replace(":8080", &format!(":{port}"))
}

#[test]
fn every_command_prints_what_the_tutorial_shows() {
    let laptop = Laptop::new("balsa-tutorial");
    let folder = tempfile::tempdir().unwrap();
    let page = transcript::page("docs/tutorial.md");
    for file in Regex::new(r"(?s)Save \w+ as `([\w.]+)`:\n\n```\w+\n(.*?)```").unwrap().captures_iter(&page) {
        fs::write(folder.path().join(&file[1]), &file[2]).unwrap();
    }

    let balsa = laptop.program(&[]);
    let commands = transcript::follow(&page, |line| {
        let mut shell = laptop.start("bash");
        shell.arg("-c").arg(format!("{FUNCTIONS}; {} 2>&1", with_own_port(&laptop, line))).current_dir(folder.path());
        shell.env("BALSA", balsa.get_program()).env("KUBECTL", kubectl_program());
        shell.env("BALSA_CLUSTER", &laptop.name).env("no_proxy", "*");
        shell
    });
    assert!(commands > 15, "the tutorial has lost its commands");
}
