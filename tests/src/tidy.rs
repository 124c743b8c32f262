//! House rules as functions over the tree: what `tests/tidy.rs` asserts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Which of our own crates each crate may use. An arrow that is not here is a mistake or a decision for
/// ARCHITECTURE.md. `features` has no code and is used by all.
pub const ARROWS: [(&str, &[&str]); 50] = [
    ("proto", &[]),
    ("lib/duration", &[]),
    ("lib/units", &["duration"]),
    ("lib/yaml", &[]),
    ("lib/api", &["cel", "chance", "units", "yaml"]),
    ("lib/cel", &["units"]),
    ("lib/process", &["chance", "proto"]),
    ("lib/chance", &[]),
    ("lib/simulator", &["chance", "process"]),
    ("lib/client", &["api", "process", "proto"]),
    ("lib/client/fake", &["api", "client", "process", "proto"]),
    ("lib/databases", &["proto"]),
    ("lib/disk", &["engine", "host"]),
    ("lib/engine", &["host", "units"]),
    ("lib/keys", &["api", "chance", "proto"]),
    ("lib/outcomes", &[]),
    ("lib/routes", &[]),
    ("lib/rest", &["api", "process"]),
    ("lib/traces", &["proto"]),
    ("store", &["chance", "process", "proto", "store-backup", "units"]),
    ("store/backup", &["process", "proto"]),
    ("store/sim", &[]),
    ("apiserver", &["api", "cel", "chance", "keys", "process", "proto"]),
    ("scheduler", &["api", "chance", "client", "process", "proto"]),
    ("controllers", &["api", "chance", "client", "outcomes", "process", "routes"]),
    ("nodeagent", &["api", "chance", "client", "disk", "engine", "nodeagent-dns", "nodeagent-docker", "nodeagent-network", "nodeagent-runtime", "outcomes", "process", "proto"]),
    ("nodeagent/runtime", &["host"]),
    ("nodeagent/network", &["api", "nodeagent-runtime", "outcomes", "process"]),
    ("nodeagent/dns", &["api", "nodeagent-network", "outcomes"]),
    ("nodeagent/docker", &["engine", "nodeagent-network", "nodeagent-runtime", "process"]),
    ("addons/ingress", &["outcomes", "process", "rest", "routes"]),
    ("addons/door", &["api", "client", "engine", "host", "ingress", "nodeagent-network", "process", "routes"]),
    ("cluster/observer", &["process", "proto", "store", "traces"]),
    ("lib/checks", &["api", "checks-list", "proto"]),
    ("lib/checks/list", &[]),
    ("cluster", &["api", "disk", "engine", "host", "process", "proto", "rest", "terminal"]),
    ("chaos", &["api", "checks", "cluster", "databases", "disk", "engine", "host", "keys", "process", "proto", "rest", "terminal"]),
    ("cluster/diagnosis", &["api", "outcomes", "proto", "terminal"]),
    ("cluster/diagnosis/gather", &["cluster", "explain", "keys", "proto", "rest"]),
    ("chaos/simulation", &["api", "apiserver", "chance", "chaos", "checks", "cluster", "controllers", "explain-gather", "keys", "nodeagent", "observer", "process", "proto", "rest", "scheduler", "simulator", "store", "terminal"]),
    ("cluster/snapshot", &["api", "cluster", "disk", "explain", "host", "keys", "process", "rest", "store", "terminal"]),
    ("addons/web", &["api", "chaos", "cluster", "explain", "explain-gather", "host", "keys", "process", "proto", "rest"]),
    ("cli", &["api", "apiserver", "chaos", "client", "cluster", "controllers", "disk", "door", "engine", "explain", "explain-gather", "host", "ingress", "keys", "labs", "nodeagent", "observer", "process", "proto", "rest", "scheduler", "sim", "snapshot", "store", "store-backup", "terminal", "traces", "web"]),
    ("xtask", &["api", "cluster", "host", "process", "proto", "rest", "skip", "start", "terminal", "tests"]),
    ("lib/mark", &[]),
    ("lib/skip", &[]),
    ("xtask/start", &["host"]),
    ("lib/host", &[]),
    ("lib/terminal", &[]),
    ("labs", &["checks-list", "duration", "terminal", "yaml"]),
];

/// The top folders with crates, from the bottom up. A crate and its tests may use only its own folder and those of earlier rows.
pub const FLOORS: [&[&str]; 10] = [
    &["proto"],
    &["lib"],
    &["store", "labs"],
    &["apiserver", "scheduler", "controllers", "nodeagent"],
    &["cluster"],
    &["chaos"],
    &["addons"],
    &["cli"],
    &["tests"],
    &["xtask"],
];

/// Files longer than 600 lines that were so when the rule came; the list may only shrink.
pub const LONG: [&str; 0] = [];

/// Every `.rs` file of the workspace, relative to its root.
pub fn sources(root: &Path) -> Vec<PathBuf> {
    files(root).into_iter().filter(|path| path.extension().is_some_and(|end| end == "rs")).collect()
}

/// Every file outside hidden folders and build output, relative to the root.
pub fn files(root: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(&folder).into_iter().flatten().flatten() {
            let (path, name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
            if path.is_dir() && !name.starts_with("target") && !name.starts_with('.') && name != "node_modules" {
                folders.push(path);
            } else if path.is_file() {
                found.push(path.strip_prefix(root).unwrap_or(&path).to_owned());
            }
        }
    }
    found.sort();
    found
}

/// Arrows between our crates that are not allowed.
pub fn forbidden_arrows(root: &Path) -> Vec<String> {
    let allowed: BTreeMap<&str, &[&str]> = ARROWS.into_iter().collect();
    let manifests = sources(root).into_iter().filter(|path| path.ends_with("src/lib.rs") || path.ends_with("src/main.rs"));
    let crates = manifests.filter_map(|path| Some(path.parent()?.parent()?.to_str()?.to_owned()));
    let is_outside = |name: &str| ["tests", "lib/features"].iter().any(|start| name.starts_with(start));
    let unlisted = crates.filter(|name| root.join(name).join("Cargo.toml").exists() && !is_outside(name) && !allowed.contains_key(name.as_str()));
    let mut findings: Vec<String> = unlisted.map(|name| format!("{name} is missing in ARROWS")).collect();
    for (member, may) in allowed {
        let manifest = fs::read_to_string(root.join(member).join("Cargo.toml")).unwrap_or_default();
        // Dev-dependencies may point anywhere below.
        let own = manifest.split("[dev-dependencies]").next().unwrap_or_default();
        for line in own.lines().filter_map(|line| line.strip_prefix("balsa-")) {
            let used = line.split(['.', ' ', '=']).next().unwrap_or_default();
            if used != "features" && !may.contains(&used) {
                findings.push(format!("{member} uses {used}"));
            }
        }
    }
    findings
}

/// Our crates that others can use, each with its folder, from lines such as `balsa-api = { path = "lib/api" }`.
fn packages(root: &Path) -> BTreeMap<String, String> {
    let manifest = fs::read_to_string(root.join("Cargo.toml")).unwrap_or_default();
    let entries = manifest.lines().filter_map(|line| line.split_once(" = { path = \""));
    entries.filter_map(|(name, rest)| Some((name.to_owned(), rest.split('"').next()?.to_owned()))).collect()
}

/// Arrows between top folders that do not point down in [`FLOORS`]. A folder that is not there may use no other.
pub fn folders_out_of_order(root: &Path) -> Vec<String> {
    let packages = packages(root);
    let top = |path: &str| path.split('/').next().unwrap_or_default().to_owned();
    let floor = |folder: &str| FLOORS.iter().position(|row| row.contains(&folder));
    let mut findings = Vec::new();
    for path in files(root).iter().filter_map(|path| path.to_str()).filter(|path| path.ends_with("/Cargo.toml")) {
        let own = top(path);
        let manifest = fs::read_to_string(root.join(path)).unwrap_or_default();
        let used = manifest.lines().filter_map(|line| packages.get(line.split(['.', ' ']).next()?));
        let upward = used.filter(|used| top(used) != own && floor(&top(used)) >= floor(&own));
        findings.extend(upward.map(|used| format!("{path} uses {used}, which is not below it in FLOORS")));
    }
    findings
}

/// Dependencies that one of our crates, built by itself, would have with other features than the whole workspace has: cargo would
/// compile them, and all that use them, once more.
pub fn uneven_features(root: &Path) -> Vec<String> {
    let features = |selection: &[&str]| -> BTreeSet<String> {
        let mut tree = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        tree.current_dir(root).args(["tree", "--offline", "--edges", "normal,build,dev", "--prefix", "none", "--format", "{p} features: {f}"]);
        let output = tree.args(selection).output().expect("cargo tree");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        // Our own crates are followed by their path.
        text.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).filter(|line| !line.contains(" (/")).collect()
    };
    let whole = features(&["--workspace"]);
    let members = ARROWS.iter().filter(|(member, _)| !["xtask/start", "lib/mark", "lib/skip", "lib/host", "lib/terminal", "lib/checks/list", "lib/duration", "lib/yaml", "labs", "proto"].contains(member)).map(|(member, _)| {
        let manifest = fs::read_to_string(root.join(member).join("Cargo.toml")).unwrap_or_default();
        manifest.split("name = \"").nth(1).and_then(|rest| rest.split('"').next()).unwrap_or_default().to_owned()
    });
    let uneven = members.flat_map(|member| {
        let own = features(&["--package", &member]);
        let other: Vec<String> = own.difference(&whole).map(|line| format!("{member} alone has {line}")).collect();
        other
    });
    uneven.map(|finding| format!("{finding}: run `cargo hakari generate`")).collect()
}

/// Files whose head does not say what they are about.
pub fn headless(root: &Path) -> Vec<String> {
    let has_head = |text: &str| text.lines().find(|line| !line.is_empty()).is_some_and(|line| line.starts_with("//!"));
    each(root, |text| (!has_head(text)).then(|| "starts without a `//!` head".to_owned()))
}

/// Files that nobody reads in one sitting.
pub fn too_long(root: &Path) -> Vec<String> {
    each(root, |text| {
        let lines = text.lines().count();
        (lines > 600).then(|| format!("has {lines} lines; more than 600 want splitting by topic"))
    })
    .into_iter()
    .filter(|finding| !LONG.iter().any(|long| finding.starts_with(long)))
    .collect()
}

/// Pure files (`plan.rs`) that name a clock, randomness, IO or an unordered map.
pub fn impure_plans(root: &Path) -> Vec<String> {
    const BANNED: [&str; 8] =
        ["tokio", "::now(", "rand::", "HashMap", "HashSet", "balsa_client", "std::fs", "std::net::Tcp"];
    sources(root)
        .into_iter()
        .filter(|path| path.file_name().is_some_and(|name| name == "plan.rs"))
        .flat_map(|path| {
            let text = fs::read_to_string(root.join(&path)).unwrap_or_default();
            let code = text.split("#[cfg(test)]").next().unwrap_or_default().to_owned();
            let bad: Vec<String> = BANNED
                .iter()
                .filter(|word| code.lines().any(|line| !line.trim_start().starts_with("//") && line.contains(**word)))
                .map(|word| format!("{} is a pure file and names {word}", path.display()))
                .collect();
            bad
        })
        .collect()
}

/// Work that was left for later without saying where.
pub fn leftovers(root: &Path) -> Vec<String> {
    let words = [concat!("TO", "DO"), concat!("FIX", "ME"), concat!("XX", "X")];
    each(root, |text| words.iter().find(|word| text.contains(**word)).map(|word| format!("holds a {word}")))
}

fn each(root: &Path, check: impl Fn(&str) -> Option<String>) -> Vec<String> {
    sources(root)
        .into_iter()
        .filter_map(|path| {
            let text = fs::read_to_string(root.join(&path)).unwrap_or_default();
            check(&text).map(|finding| format!("{} {finding}", path.display()))
        })
        .collect()
}
