//! `up` as root on a machine where no engine runs. The machine is a mount namespace with an empty /run, and its dockerd only leaves a mark.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use balsa_tests::{Background, wait_for};

/// Whether `up` starts dockerd, and what it prints. With an answer it runs at a terminal.
fn up(answer: Option<&str>) -> (bool, String) {
    let home = tempfile::tempdir().unwrap();
    let [dockerd, mark, log] = ["dockerd", "started", "log"].map(|name| home.path().join(name));
    fs::write(&dockerd, "#!/bin/sh\ntouch \"$HOME/started\"\n").unwrap();
    fs::set_permissions(&dockerd, fs::Permissions::from_mode(0o755)).unwrap();
    let line = if answer.is_some() { "script -qefc '\"$BALSA\" up' /dev/null" } else { "\"$BALSA\" up" };
    let mut command = Command::new("unshare");
    // In a process namespace, so that everything ends with this command.
    command.args(["--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-c"]);
    command.arg(format!("mount -t tmpfs none /run && exec {line} 2>&1")).current_dir(home.path()).env_clear();
    command.env("HOME", home.path()).env("PATH", format!("{}:/usr/bin:/usr/sbin", home.path().display()));
    command.env("BALSA", std::env::var_os("BALSA_TEST_PROGRAM").expect("run `cargo balsa test elsewhere`"));
    let mut running = Background::start(command.stdin(Stdio::piped()).stdout(File::create(&log).unwrap()));
    running.0.stdin.as_mut().unwrap().write_all(answer.unwrap_or_default().as_bytes()).unwrap();
    wait_for("dockerd, or the end of `up`", Duration::from_secs(60), || {
        let has_ended = running.0.try_wait().unwrap().is_some();
        let printed = fs::read_to_string(&log).unwrap();
        if has_ended || (mark.exists() && printed.contains("Docker is")) { Ok((mark.exists(), printed)) } else { Err(printed) }
    })
}

#[test]
fn docker_is_started_only_with_consent_or_without_a_terminal() {
    let Some(()) = crate::bed::isolate() else { return };
    for (answer, expected, text) in [
        (Some("n\n"), false, "nothing was changed"),
        (Some("\n"), false, "nothing was changed"),
        (Some("y\n"), true, "May Balsa start it? [y/N]"),
        (None, true, "Docker is not running: going to start it"),
    ] {
        let (has_started, printed) = up(answer);
        assert!(has_started == expected && printed.contains(text), "{answer:?}: {printed}");
    }
}
