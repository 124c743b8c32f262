//! Who gets in: each port with each identity, the files of a cluster as another user and from inside its services, and what one
//! namespace can do to the shared proxy. SECURITY.md says what these tests check.
//!
//! Each test starts its own cluster.

mod engines;
mod files;
mod ports;
mod proxy;
mod upgrade;

use balsa_tests::docker;
use balsa_tests::laptop::Laptop;

/// A container of the cluster.
struct Process {
    /// `store1`, `node1-net`
    service: String,
    pid: u32,
}

impl Process {
    /// `store`, `node`
    fn role(&self) -> &str {
        self.service.trim_end_matches("-net").trim_end_matches(|last: char| last.is_ascii_digit())
    }
}

fn processes(laptop: &Laptop) -> Vec<Process> {
    let ids = docker(&["ps", "--quiet", "--filter", &format!("label=com.docker.compose.project={}", laptop.name)]).out;
    let format = r#"{{index .Config.Labels "com.docker.compose.service"}} {{.State.Pid}}"#;
    let lines = docker(&[vec!["inspect", "--format", format], ids.lines().collect()].concat()).out;
    let process = |(service, pid): (&str, &str)| Process { service: service.to_owned(), pid: pid.parse().expect("a number") };
    let all = Vec::from_iter(lines.lines().filter_map(|line| line.split_once(' ')).map(process));
    assert!(!all.is_empty(), "the cluster has no containers");
    all
}

/// `None` where the test is skipped.
fn as_root(name: &str) -> Option<Laptop> {
    if !balsa_host::needs::is_root() {
        balsa_skip::skip("acting as another user, or in a container's namespaces, needs root");
        return None;
    }
    Some(Laptop::new(name))
}
