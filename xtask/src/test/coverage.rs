//! Finds tests that `cargo balsa test all slow`, or the workflow that calls it, would not run.
//!
//! A unit test, a doctest and an `#[ignore]`d test need no entry: the groups `unit`, `doc` and `ignored` take them from cargo, and
//! suites run their ignored tests too. What cargo does not run by itself has to be in the catalog.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use balsa_tests::tidy::files;

use super::catalog::{Cluster, GROUPS, SUITES, Source, WITH_SLOW_TESTS};
use super::marks::Level;

const WORKFLOW: &str = ".github/workflows/all.yml";

/// Scripts that no line of the catalog names, each with the file that uses it.
const HELPERS: &[(&str, &str)] = &[
    ("deploy/busybox.sh", "lib/host/src/busybox.rs"),
    ("deploy/compile.sh", "deploy/Dockerfile"),
    ("deploy/formula.sh", "xtask/src/package/client.rs"),
    ("deploy/unpack.sh", "deploy/Dockerfile"),
    ("labs/tests/nodes/multi_paxos.py", "labs/tests/command/project.rs"),
    ("labs/tests/nodes/ticker.py", "labs/tests/command/project.rs"),
    ("tests/builds/cross.sh", "tests/builds/macos"),
    ("tests/builds/released", "tests/needs"),
    ("tests/machines/checks", "tests/machines/run"),
    ("tests/machines/elsewhere", "tests/tests/elsewhere/bed.rs"),
    ("tests/machines/podman", "tests/tests/engines/machine.rs"),
    ("tests/needs", "xtask/src/test/needs.rs"),
    ("tests/peers/api_differential.py", "tests/peers/run"),
    ("tests/peers/api_requests.py", "tests/peers/api_differential.py"),
    ("tests/peers/build", "tests/peers/run"),
    ("tests/peers/certificate_differential.py", "tests/peers/run"),
    ("tests/peers/conformance", "tests/peers/run"),
    ("tests/peers/dns_differential.py", "tests/peers/README.md"),
    ("tests/peers/envtest.py", "tests/peers/run"),
    ("tests/peers/follow", "tests/peers/README.md"),
    ("tests/peers/images", "tests/peers/run"),
    ("tests/peers/ip_families_differential.py", "tests/peers/run"),
    ("tests/peers/kubernetes_on_store.py", "tests/peers/run"),
    ("tests/rustc-wrapper", "xtask/src/test/builds.rs"),
    ("tests/scenarios/start-kubelet", "tests/scenarios/harness/reference.py"),
    ("tests/situations/works", "tests/situations/README.md"),
    ("tests/src/image.sh", "tests/src/image.rs"),
    ("tests/tests/software/entrypoint.sh", "tests/tests/software/spark-image.sh"),
];

/// One line for each test that is left out.
fn findings(root: &Path) -> Vec<String> {
    let mut findings = Vec::new();
    for path in files(root) {
        let name = path.to_string_lossy();
        if name.ends_with("Cargo.toml") {
            findings.extend(unlisted_targets(&read(root, &path)));
        } else if name.ends_with(".test.ts") && !is_run_by_npm(root, &path) {
            findings.push(format!("no script of addons/web/page/package.json runs {name}"));
        } else if name.ends_with("/state.tar.gz") && !is_opened(&name) {
            findings.push(format!("no suite of xtask/src/test/catalog.rs starts on {name}"));
        } else if name.starts_with("tests/scenarios/") && name.ends_with(".yaml") && !is_compared(&path) {
            findings.push(format!("no script of xtask/src/test/catalog.rs runs the folder of {name}"));
        } else if is_script(root, &path) && !is_used(root, &path) {
            findings.push(format!("no test runs {name}: add it to xtask/src/test/catalog.rs, or to HELPERS in coverage.rs"));
        }
    }
    let unknown = SUITES.iter().filter(|suite| GROUPS.iter().all(|(name, _)| *name != suite.group));
    findings.extend(unknown.map(|suite| format!("{} is missing in GROUPS", suite.group)));
    findings.extend(unscheduled(&read(root, Path::new(WORKFLOW))));
    findings
}

/// The entries that the workflow's matrix lacks. An entry may be divided into shards.
fn unscheduled(workflow: &str) -> BTreeSet<String> {
    let entries: Vec<&str> =
        workflow.lines().filter_map(|line| line.trim().strip_prefix("- ")?.split(" --shard").next()).collect();
    let of_suites = SUITES.iter().filter(|suite| !suite.is_on_request).map(|suite| (suite.level == Level::Slow, suite.group));
    let of_marks = WITH_SLOW_TESTS.iter().map(|group| (true, *group));
    let wanted =
        of_suites.chain(of_marks).map(|(is_slow, group)| format!("{} --part {group}", if is_slow { "slow" } else { "all" }));
    let missing = wanted.filter(|entry| !entries.contains(&entry.as_str()));
    missing.map(|entry| format!("`{entry}` is missing in the matrix of {WORKFLOW}")).collect()
}

fn read(root: &Path, path: &Path) -> String {
    fs::read_to_string(root.join(path)).unwrap_or_default()
}

/// Test targets that a manifest switches off, and of which the suites do not run every test.
fn unlisted_targets(manifest: &str) -> Vec<String> {
    let tables = manifest.split("\n[").filter(|table| table.starts_with("[test]]") && table.contains("test = false"));
    let names = tables.filter_map(|table| table.split("name = \"").nth(1)?.split('"').next());
    let is_whole = |target: &str| {
        SUITES.iter().any(|suite| suite.module.is_empty() && matches!(suite.source, Source::Target(own) if own == target))
    };
    names
        .filter(|name| !is_whole(name))
        .map(|name| format!("xtask/src/test/catalog.rs does not run all tests of {name}"))
        .collect()
}

fn is_run_by_npm(root: &Path, test: &Path) -> bool {
    let folder = test.parent().and_then(|folder| folder.strip_prefix("addons/web/page").ok()).unwrap_or(test);
    read(root, Path::new("addons/web/page/package.json")).contains(&format!(" {}/*.test.ts", folder.display()))
}

fn is_opened(sample: &str) -> bool {
    SUITES.iter().any(|suite| matches!(suite.cluster, Cluster::Released(version) if sample.contains(version)))
}

/// A file with `#!`, or a shell or Python file among tests. The labs' designs and their nodes in folders are inputs of the
/// grader's tests, and the scenarios' harness is a package.
fn is_script(root: &Path, path: &Path) -> bool {
    let is_lab_input = path.starts_with("labs/tests/designs") || path.ancestors().nth(2) == Some(Path::new("labs/tests/nodes"));
    let is_part_of_a_whole = is_lab_input || path.starts_with("tests/scenarios/harness");
    let is_among_tests = path.iter().any(|part| part == "tests") && !is_part_of_a_whole;
    is_among_tests && path.extension().is_some_and(|end| end == "py" || end == "sh") || read(root, path).starts_with("#!/")
}

/// The words of the catalog's shell lines.
fn shell_words() -> Vec<&'static str> {
    let mut lines = Vec::new();
    for suite in SUITES {
        lines.extend(suite.preparation.iter().copied());
        if let Source::Scripts(scripts) = suite.source {
            lines.extend(scripts.iter().map(|(_, line)| *line));
        }
    }
    lines.into_iter().flat_map(str::split_whitespace).collect()
}

fn is_compared(scenario: &Path) -> bool {
    let folder = scenario.iter().nth(2).unwrap_or_default().to_string_lossy();
    shell_words().contains(&format!("{folder}/").as_str())
}

fn is_used(root: &Path, script: &Path) -> bool {
    let helper = HELPERS.iter().find(|(path, _)| script == Path::new(path));
    // Python imports a file without its extension.
    let name = if helper.is_some() { script.file_stem() } else { script.file_name() }.unwrap_or_default().to_string_lossy();
    // A suite's own scripts lie beside its sources.
    let beside = script.parent().filter(|folder| folder.starts_with("tests/tests")).map(|folder| root.join(folder));
    let sources = beside.into_iter().flat_map(fs::read_dir).flatten().flatten().map(|entry| entry.path());
    let sources = sources.filter(|path| path.extension().is_some_and(|end| end == "rs"));
    let mut users = helper.map(|(_, user)| PathBuf::from(user)).into_iter().chain(sources);
    shell_words().iter().any(|word| script == Path::new(word)) || users.any(|user| read(root, &user).contains(&*name))
}

#[test]
fn no_test_is_outside_the_catalog_and_the_workflow() {
    let findings = findings(&balsa_tests::repository());
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn a_new_suite_script_or_sample_is_found() -> std::io::Result<()> {
    let root = tempfile::tempdir()?;
    let tables = ["e2e", "new"].map(|name| format!("\n[[test]]\nname = \"{name}\"\ntest = false\n"));
    for (path, text) in [
        ("tests/Cargo.toml", tables.concat().as_str()),
        ("chaos/check", "#!/bin/sh\n"),
        ("chaos/planted.sh", "#!/bin/sh\n"),
        ("tests/released/1234567/state.tar.gz", ""),
        ("tests/scenarios/new/a.yaml", ""),
        ("tests/tests/new/main.rs", "run(\"used.py\")"),
        ("tests/tests/new/unused.py", ""),
        ("tests/tests/new/used.py", ""),
        ("addons/web/page/tests/new/a.test.ts", ""),
    ] {
        let path = root.path().join(path);
        fs::create_dir_all(path.with_file_name(""))?;
        fs::write(path, text)?;
    }
    let (unscheduled, found): (Vec<_>, Vec<_>) = findings(root.path()).into_iter().partition(|line| line.contains(WORKFLOW));
    let expected = ["a.test.ts", "chaos/check", "tests of new", "1234567", "new/a.yaml", "unused.py"];
    assert!(found.len() == expected.len() && found.iter().zip(expected).all(|(line, part)| line.contains(part)), "{found:#?}");
    assert!(unscheduled.iter().any(|line| line.contains("`slow --part software`")), "{unscheduled:#?}");
    Ok(())
}
