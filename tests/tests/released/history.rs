//! `story`, `why` and `diff` on the record that 561612f wrote, against `tests/released/561612f/history.txt`.
//!
//! Only an observer runs, with a retention that never expires the sample. `UPDATE_GOLDENFILES=1` rewrites the output of the
//! file's commands.

use std::fs;
use std::process::Stdio;
use std::time::Duration;

use balsa_tests::{Background, program, repository, run, unpack_released, wait_success};

/// From the API port to the observer's.
const OBSERVER_OFFSET: u16 = 3818;

#[test]
fn the_record_of_561612f_gives_the_golden_output() {
    let folder = tempfile::tempdir().unwrap();
    let (sample, state) = (folder.path().join("sample"), folder.path().join("state"));
    unpack_released("561612f", &sample).unwrap();
    // Not any free port: those of a cluster reach 10,000 above the observer's, and the kernel picks up to 60999.
    let port = (29_000..30_000).find(|port| balsa_process::ports::reserve(*port).is_ok()).expect("no free port");
    let mut certificates = program();
    certificates.args(["certificates", "--api-port", &(port - OBSERVER_OFFSET).to_string(), "--state"]).arg(&state);
    run(certificates.arg("--kubeconfig").arg(state.join("kubeconfig"))).expect_success();

    let mut observer = program();
    observer.args(["observer", "--keep-hours=1000000", "--listen=127.0.0.1:0", &format!("--listen-grpc=127.0.0.1:{port}")]);
    // It answers without a store, and nothing listens on this port.
    observer.arg("--store-endpoints=https://127.0.0.1:1").arg("--data-dir").arg(sample.join("data/observer"));
    observer
        .args(["--tls-ca=ca.crt", "--tls-cert=observer/tls.crt", "--tls-key=observer/tls.key"])
        .current_dir(state.join("pki"));
    let _observer = Background::start(observer.env("RUST_LOG", "error").stdout(Stdio::null()));
    let balsa = |line: &str| run(program().args(line.split(' ')).env("BALSA_STATE_DIR", &state).env("TZ", "UTC"));
    wait_success("the observer", Duration::from_secs(60), || balsa("story node/node1"));

    let path = repository().join("tests/released/561612f/history.txt");
    let expected = fs::read_to_string(&path).unwrap().replace("\r\n", "\n");
    let commands: Vec<&str> = expected.lines().filter_map(|line| line.strip_prefix("$ balsa ")).collect();
    assert!(["story ", "why ", "diff "].iter().all(|verb| commands.iter().any(|command| command.starts_with(verb))));
    let transcript = |command: &&str| {
        let said = balsa(command);
        format!("$ balsa {command}\n{}{}", said.err, said.out)
    };
    let printed = commands.iter().map(transcript).collect::<Vec<_>>().join("\n");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        return fs::write(path, printed).unwrap();
    }
    let difference = printed.lines().zip(expected.lines()).find(|(now, before)| now != before);
    assert!(printed == expected, "first difference (now, expected): {difference:#?}\n{printed}");
}
