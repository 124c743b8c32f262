//! The image of docs/chaos/Dockerfile without a registry: this machine's programs on top of busybox.

use std::process::Command;

use balsa_tests::{image, repository, run};

const PROGRAMS: [&str; 4] = ["redis-server", "redis-cli", "etcd", image::PYTHON];

/// `None` if the test has to be skipped.
pub fn ensure() -> Option<()> {
    if let Some(missing) = PROGRAMS.iter().find(|name| !run(Command::new("sh").args(["-c", r#"command -v "$0""#, name])).success)
    {
        balsa_skip::skip(format!("{missing} is not installed"));
        return None;
    }
    let examples = format!("{}:/examples", repository().join("docs/chaos").display());
    image::build("chaos-examples:1", &[&PROGRAMS[..], &[&examples]].concat(), "");
    Some(())
}
