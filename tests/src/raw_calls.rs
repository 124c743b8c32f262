//! Tidy rule: services start tasks, use TCP and draw numbers only through the seam (docs/internals/SIMULATION.md).
//!
//! Clippy's `disallowed-methods` would miss the files that are exempt from clippy, and would hit tests and commands.

use std::fs;
use std::path::Path;

use crate::tidy::sources;

/// The code that runs in a simulation.
const SIMULATED: [&str; 10] = [
    "apiserver/src",
    "controllers/src",
    "lib/api/src",
    "lib/client/src",
    "lib/keys/src",
    "lib/process/src",
    "lib/rest/src",
    "nodeagent/src",
    "scheduler/src",
    "store/src",
];

/// What to use, the paths that it replaces, and the files that may have these.
struct Rule {
    instead: &'static str,
    raw: &'static [&'static str],
    /// The seam itself, and code that runs only on a real machine.
    allowed: &'static [&'static str],
}

const RULES: [Rule; 4] = [
    Rule {
        instead: "balsa_process::task",
        raw: &["tokio::spawn", "tokio::task::spawn", "tokio::task::JoinSet", "TokioExecutor", "thread::spawn", "thread::Builder"],
        allowed: &["lib/process/src/task.rs", "store/src/disk/log.rs", "store/src/tools"],
    },
    Rule {
        instead: "balsa_process::net or balsa_process::grpc",
        raw: &["TcpStream::connect", "TcpListener::bind", "HttpConnector", "lookup_host", ".connect_lazy(", "transport::Server"],
        allowed: &["lib/process/src/net.rs", "nodeagent/src/node/proxy_health.rs", "nodeagent/src/probe"],
    },
    Rule {
        instead: "balsa_chance",
        raw: &["rand::rng(", "rand::random", "new_v4()"],
        // The YAML writer's number never reaches its output.
        allowed: &["lib/api/src/decode/yaml_writer.rs", "lib/process/src/ports.rs", "nodeagent/src/files"],
    },
    Rule {
        instead: "std::fs in task::spawn_blocking",
        raw: &["tokio::fs"],
        allowed: &["nodeagent/src/pod", "nodeagent/src/volume"],
    },
];

/// The code without comments and tests, and with `use a::{b, c}` as `a::b a::c`.
fn paths(text: &str) -> String {
    let code = text.split("\nmod tests {").next().unwrap_or_default();
    let lines = code.lines().map(str::trim).filter(|line| !line.starts_with("//"));
    let expanded = lines.map(|line| match line.strip_prefix("use ").and_then(|import| import.split_once('{')) {
        Some((prefix, names)) => Vec::from_iter(names.split(", ").map(|name| format!("{prefix}{name}"))).join(" "),
        None => line.to_owned(),
    });
    Vec::from_iter(expanded).join("\n")
}

fn of_file(path: &Path, text: &str) -> Vec<String> {
    let is_in = |folders: &[&str]| folders.iter().any(|folder| path.starts_with(folder));
    if !is_in(&SIMULATED) || path.to_string_lossy().contains("test") {
        return Vec::new();
    }
    let code = paths(text);
    let mut findings = Vec::new();
    for rule in RULES.iter().filter(|rule| !is_in(rule.allowed)) {
        let found = rule.raw.iter().filter(|raw| code.contains(**raw));
        findings.extend(found.map(|raw| format!("{} has `{raw}`: use {}", path.display(), rule.instead)));
    }
    findings
}

pub fn findings(root: &Path) -> Vec<String> {
    sources(root).iter().flat_map(|path| of_file(path, &fs::read_to_string(root.join(path)).unwrap_or_default())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_and_imports_count_in_services_only() {
        let count = |path: &str, text| of_file(Path::new(path), text).len();
        for raw in
            ["tokio::spawn(work);", "use tokio::task::{Id, JoinSet};", "let id = rand::random();", "use tokio::{fs, time};"]
        {
            assert_eq!(count("scheduler/src/new.rs", raw), 1, "{raw}");
            assert_eq!(count("scheduler/src/tests.rs", raw) + count("cli/src/new.rs", raw), 0, "{raw}");
        }
        assert_eq!(count("store/src/new.rs", "// Like tokio::spawn.\ntask::spawn(work);"), 0);
    }
}
