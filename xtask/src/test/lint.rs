//! `test lint`: clippy and rustfmt on all Rust files but those in `xtask/lint-exempt.txt`, which are older than these checks;
//! ruff, mypy, gofmt, go vet and javac on the examples and the labs; tsc and Biome on `addons/web/page`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_cluster::state::select;
use balsa_host::run;
use balsa_skip::skip;
use serde_json::Value;

use crate::{build, front_end};

/// One path per line; `#` starts a comment.
const EXEMPT: &str = "xtask/lint-exempt.txt";

/// Files and folders of Python that is typed. mypy reads each by itself, because their modules have the same names.
const PYTHON: &[&str] = &[
    "docs/chaos/backups",
    "docs/chaos/etcd",
    "docs/chaos/mongodb",
    "docs/chaos/nats",
    "docs/chaos/operator",
    "docs/chaos/postgres",
    "docs/chaos/redis",
    "docs/course/autograder.py",
    "labs/kit/backup",
    "labs/kit/broadcast",
    "labs/kit/crdt",
    "labs/kit/finale",
    "labs/kit/node",
    "labs/kit/raft",
    "labs/kit/rpc",
    "labs/kit/subject",
    "labs/kit/transactions",
    "labs/solutions/backup",
    "labs/solutions/broadcast/lab.py",
    "labs/solutions/crdt/lab.py",
    "labs/solutions/raft",
    "labs/solutions/rpc",
    "labs/solutions/transactions",
    "labs/tests/mutants",
    "tests/peers/certificate_differential.py",
    "tests/peers/dns_differential.py",
    "tests/peers/envtest.py",
    "tests/scenarios/harness",
    "tests/tests/operators",
    "xtask/site",
];

/// Fails where a new file has a finding, which it prints.
pub fn lint() -> Result<()> {
    let root = select::repository()?;
    python(&root)?;
    go(&root)?;
    java(&root)?;
    site(&root)?;
    match front_end::ensure_npm() {
        Ok(()) => run::inherit(&mut front_end::npm("check")?)?,
        Err(error) => skip(format!("lint of the page: {error}")),
    }
    let new = new_files(&root)?;
    let mut findings = unformatted(&root, &new)?;
    findings.extend(warnings(&["clippy", "--all-targets"], &new)?);
    // That leaves out the suites, and beside it cargo ignores `--test`.
    findings.extend(warnings(&["clippy", "--test", "*"], &new)?);
    findings.extend(warnings(&["doc", "--no-deps"], &balsa_tests::tidy::sources(&root))?);
    // A library is looked at by itself and with its tests.
    findings.sort();
    findings.dedup();
    if findings.is_empty() {
        eprintln!("  ✓ {} new files pass clippy and rustfmt, and all pass rustdoc", new.len());
        return Ok(());
    }
    bail!("{} findings:\n{}", findings.len(), findings.join("\n"))
}

fn python(root: &Path) -> Result<()> {
    let tools = root.join("target/python-lint");
    let tool = |name: &str| {
        let mut command = Command::new(tools.join("bin").join(name));
        command.current_dir(root).env("MYPYPATH", "labs/kit/node");
        command
    };
    if !tools.join("bin/pip").exists() && run::output(Command::new("python3").args(["-m", "venv"]).arg(&tools)).is_err() {
        skip("lint of the Python files: it needs Python with venv");
        return Ok(());
    }
    let packages = ["ruff==0.17.8", "mypy==2.5.0", "--requirement=tests/scenarios/requirements.txt"];
    run::output(tool("pip").args(["install", "--quiet"]).args(packages))?;
    let untyped = ["docs/course/example", "labs/tests/nodes", "labs/solutions/broadcast/designs", "labs/solutions/crdt/designs"];
    run::inherit(tool("ruff").args(["check", "--no-cache", "--quiet"]).args(untyped).args(PYTHON))?;
    run::inherit(tool("ruff").args(["format", "--no-cache", "--quiet", "--diff", "--line-length=130"]).args(PYTHON))?;
    for &folder in PYTHON {
        run::output(tool("mypy").args(["--strict", folder, "--cache-dir"]).arg(tools.join("cache")).stdout(std::io::stderr()))?;
    }
    Ok(())
}

fn go(root: &Path) -> Result<()> {
    if !run::exists("go") {
        skip("lint of the Go files: Go is not installed");
        return Ok(());
    }
    let create_pods = "tests/peers/kubernetes/create-pods";
    let folders = ["tests/porcupine", "labs/kit/node", "labs/kit", "labs/solutions", "labs/tests/etcd", create_pods];
    let diff = run::output(Command::new("gofmt").arg("-d").args(folders).current_dir(root))?;
    ensure!(diff.is_empty(), "not formatted:\n{diff}");
    run::inherit(Command::new("go").args(["vet", "./..."]).current_dir(root.join(folders[0])))?;
    // With these flags it shares compiled packages with the tests' clients.
    run::inherit(Command::new("go").arg("vet").env("GOFLAGS", super::builds::go_flags()).current_dir(root.join(create_pods)))?;
    Ok(run::inherit(Command::new("go").args(["vet", "main.go", "lab.go"]).current_dir(root.join(folders[1])))?)
}

/// Each `Lab.java` is compiled by itself, because the classes have the same names.
fn java(root: &Path) -> Result<()> {
    if !run::exists("javac") {
        skip("lint of the Java files: no JDK is installed");
        return Ok(());
    }
    let mut programs = vec![
        vec![PathBuf::from("labs/kit/reads/Lab.java"), "labs/kit/Main.java".into()],
        vec!["labs/kit/node/Lab.java".into(), "labs/kit/node/Main.java".into()],
    ];
    for entry in root.join("labs/kit").read_dir()?.chain(root.join("labs/solutions").read_dir()?) {
        let file = entry?.path().join("Lab.java");
        if file.exists() && programs.iter().all(|files| !file.ends_with(&files[0])) {
            programs.push(vec![file]);
        }
    }
    for files in programs {
        let mut javac = Command::new("javac");
        javac.args(["-J-XX:TieredStopAtLevel=1", "--release=17", "-Xlint:all", "-Werror", "-d", "target/java-lint"]);
        javac.arg(format!("--source-path={}:labs/kit/node:labs/kit", files[0].with_file_name("").display()));
        run::inherit(javac.args(files).current_dir(root))?;
    }
    Ok(())
}

fn site(root: &Path) -> Result<()> {
    if !run::exists("mdbook") {
        skip("the build of the site: mdbook is not installed");
        return Ok(());
    }
    Ok(run::inherit(Command::new("python3").arg("xtask/site/build.py").current_dir(root))?)
}

/// The Rust files that are not exempt, relative to the root.
fn new_files(root: &Path) -> Result<Vec<PathBuf>> {
    let list = std::fs::read_to_string(root.join(EXEMPT)).context(EXEMPT)?;
    let exempt: BTreeSet<&Path> = list.lines().filter(|line| !line.starts_with('#')).map(Path::new).collect();
    if let Some(gone) = exempt.iter().find(|path| !root.join(path).exists()) {
        bail!("{} was moved or deleted: correct or remove its line in {EXEMPT}", gone.display());
    }
    Ok(balsa_tests::tidy::sources(root).into_iter().filter(|path| !exempt.contains(path.as_path())).collect())
}

fn unformatted(root: &Path, new: &[PathBuf]) -> Result<Vec<String>> {
    let mut rustfmt = Command::new("rustfmt");
    rustfmt.current_dir(root).args(["--edition", "2024", "--check", "--files-with-diff"]).args(new);
    let output = rustfmt.stdin(Stdio::null()).output().context("cannot run rustfmt")?;
    let listed = String::from_utf8_lossy(&output.stdout).into_owned();
    // It looks at the modules that a file declares too.
    let own = listed
        .lines()
        .filter_map(|path| Path::new(path).strip_prefix(root).ok())
        .filter(|path| new.iter().any(|new| new == path));
    Ok(own.map(|path| format!("{}: not formatted (rustfmt --edition 2024 {})", path.display(), path.display())).collect())
}

/// What this cargo command says about these files.
fn warnings(command: &[&str], files: &[PathBuf]) -> Result<Vec<String>> {
    let mut cargo = build::cargo();
    cargo.args(command).args(["--workspace", "--message-format", "json"]);
    let output = cargo.stderr(Stdio::inherit()).output().context("cannot run cargo")?;
    if !output.status.success() {
        bail!("cargo {} failed ({})", command[0], output.status);
    }
    let text = String::from_utf8_lossy(&output.stdout);
    Ok(text.lines().filter_map(|line| finding(&serde_json::from_str(line).ok()?, files)).collect())
}

/// A compiler's message about one of these files, as text.
fn finding(message: &Value, new: &[PathBuf]) -> Option<String> {
    let spans = message.pointer("/message/spans")?.as_array()?;
    let primary = spans.iter().find(|span| span["is_primary"] == true)?;
    let file = Path::new(primary["file_name"].as_str()?);
    // `allow-unwrap-in-tests` does not cover the helpers of a suite.
    if file.starts_with("tests/tests") && message["message"]["code"]["code"] == "clippy::unwrap_used" {
        return None;
    }
    new.iter()
        .any(|new| new == file)
        .then(|| message.pointer("/message/rendered").and_then(Value::as_str).unwrap_or_default().to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_messages_about_new_files_count() {
        let message =
            |file: &str| json!({"message": {"rendered": "warning: x", "spans": [{"is_primary": true, "file_name": file}]}});
        let new = [PathBuf::from("xtask/src/lint.rs")];
        assert_eq!(finding(&message("xtask/src/lint.rs"), &new).as_deref(), Some("warning: x"));
        assert_eq!(finding(&message("cli/src/up.rs"), &new), None);
        assert_eq!(finding(&json!({"reason": "build-finished"}), &new), None);
    }
}
