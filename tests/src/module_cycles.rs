//! Tidy rule: imports between the top-level modules of a crate point one way.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::tidy::sources;

/// A module, and one that it imports.
type Import = (&'static str, &'static str);

/// The crates that are checked, each with the imports that still run back. Those lists may only shrink.
const CRATES: [(&str, &[Import]); 11] = [
    ("cli", &[]),
    ("chaos", &[]),
    ("chaos/simulation", &[]),
    ("cluster/snapshot", &[]),
    ("cluster", &[]),
    ("cluster/diagnosis", &[]),
    ("labs", &[]),
    ("xtask", &[]),
    ("apiserver", &[("aggregation", "rest"), ("proxy", "rest"), ("resource_metrics", "rest"), ("watch_cache", "apiextensions")]),
    ("nodeagent", &[("container", "config"), ("hollow", "run")]),
    (
        "store",
        &[
            ("config", "compaction"),
            ("config", "raft"),
            ("corruption", "replica"),
            ("lease", "replica"),
            ("ledger", "command"),
            ("metrics", "grpc"),
            ("mvcc", "ledger"),
            ("watch", "replica"),
        ],
    ),
];

/// In this crate the rule also holds inside each folder.
const FOLDERS_TOO: &str = "cluster";

/// Module names, each with the modules that it imports.
type Graph = BTreeMap<String, BTreeSet<String>>;

/// The first name of a path, or of each path in a `{…}` list.
fn first_names(path: &str) -> Vec<String> {
    let name = |text: &str| text.trim_start().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    if !path.starts_with('{') {
        return vec![name(path)];
    }
    let mut names = Vec::new();
    let mut depth = 0;
    for (index, letter) in path.char_indices() {
        match letter {
            '{' => depth += 1,
            '}' if depth == 1 => break,
            '}' => depth -= 1,
            _ => {}
        }
        if depth == 1 && matches!(letter, '{' | ',') {
            names.push(name(&path[index + 1..]));
        }
    }
    names
}

/// The top-level modules that a file names; `depth` is 1 for a top-level module's own file. Tests and comments do not count.
fn imports(text: &str, depth: usize) -> Vec<String> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines: Vec<&str> = code.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
    let code = lines.join("\n").replace(&"super::".repeat(depth), "crate::");
    code.split("crate::").skip(1).flat_map(first_names).collect()
}

/// `a/b` for `a/b.rs` and for `a/b/mod.rs`; empty for the crate's root.
fn module_path(file: &Path) -> PathBuf {
    if file.ends_with("mod.rs") || file == "lib.rs" || file == "main.rs" {
        return file.parent().unwrap_or(file).to_owned();
    }
    file.with_extension("")
}

/// The child modules that a file declares only for tests.
fn test_modules(text: &str) -> impl Iterator<Item = &str> {
    let items = text.split("#[cfg(test)]\n").skip(1);
    items.filter_map(|item| item.lines().next()?.split_once("mod ")?.1.strip_suffix(';'))
}

/// The imports of a crate, from the module path and the text of each file.
fn graph(files: &[(PathBuf, String)]) -> Graph {
    let tests: Vec<PathBuf> = files.iter().flat_map(|(module, text)| test_modules(text).map(|name| module.join(name))).collect();
    let mut graph = Graph::new();
    for (module, text) in files {
        let Some(top) = module.iter().next() else { continue };
        if !tests.iter().any(|test| module.starts_with(test)) {
            graph.entry(top.to_string_lossy().into_owned()).or_default().extend(imports(text, module.iter().count()));
        }
    }
    graph
}

/// The modules that are on a cycle: those that remain when modules without imports or importers are removed, again and again.
fn cyclic(mut graph: Graph) -> Vec<String> {
    loop {
        let before = graph.clone();
        graph.retain(|name, used| {
            used.iter().any(|other| other != name && before.contains_key(other))
                && before.iter().any(|(other, used)| other != name && used.contains(name))
        });
        if graph.len() == before.len() {
            return graph.into_keys().collect();
        }
    }
}

/// The imports between the modules inside one folder, as if that were a crate.
fn graph_inside(folder: &str, files: &[(PathBuf, String)]) -> Graph {
    let inside = |(module, text): &(PathBuf, String)| {
        let text = text.replace("crate::", "outside::").replace(&format!("outside::{folder}::"), "crate::");
        Some((module.strip_prefix(folder).ok()?.to_owned(), text))
    };
    graph(&files.iter().filter_map(inside).collect::<Vec<_>>())
}

/// One finding per crate with a cycle, and one per listed import that is gone.
pub fn findings(root: &Path) -> Vec<String> {
    let mut findings = Vec::new();
    for (name, back_imports) in CRATES {
        let folder = root.join(name).join("src");
        let read = |file: &PathBuf| (module_path(file), fs::read_to_string(folder.join(file)).unwrap_or_default());
        let files: Vec<_> = sources(&folder).iter().map(read).collect();
        let mut graph = graph(&files);
        if graph.is_empty() {
            findings.push(format!("{name} has no modules: correct its path in {}", file!()));
        }
        for (module, imported) in back_imports {
            if !graph.get_mut(*module).is_some_and(|imports| imports.remove(*imported)) {
                findings.push(format!("{name}: {module} no longer imports {imported}: remove that from {}", file!()));
            }
        }
        let mut graphs = Vec::new();
        if name == FOLDERS_TOO {
            graphs.extend(graph.keys().map(|folder| graph_inside(folder, &files)));
        }
        graphs.push(graph);
        let cyclic: Vec<String> = graphs.into_iter().flat_map(cyclic).collect();
        if !cyclic.is_empty() {
            findings.push(format!("{name}: these modules import each other: {}", cyclic.join(", ")));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cycle(files: &[(&str, &str)]) -> Vec<String> {
        let files: Vec<_> = files.iter().map(|(name, text)| (module_path(Path::new(name)), (*text).to_owned())).collect();
        cyclic(graph(&files))
    }

    #[test]
    fn a_cycle_is_found_without_the_modules_around_it() {
        let files = [("top", "use crate::a;"), ("a", "use crate::{b, leaf};"), ("b", "crate::a::f(crate::b::X)"), ("leaf", "")];
        assert_eq!(cycle(&files), ["a", "b"]);
        assert!(cycle(&files[..2]).is_empty());
    }

    #[test]
    fn an_import_counts_in_every_spelling() {
        for back in [("b.rs", "use super::a;"), ("b/c.rs", "use super::super::a;"), ("b/mod.rs", "use crate::{x::{y, z}, a};")] {
            assert_eq!(cycle(&[("a.rs", "use crate::b;"), back]), ["a", "b"], "{back:?}");
        }
    }

    #[test]
    fn a_cycle_inside_a_folder_is_found() {
        let files = [("f/a", "use crate::f::b; use crate::c;"), ("f/b", "use super::a;"), ("f/c", "use super::a;")];
        let files = files.map(|(module, text)| (PathBuf::from(module), text.to_owned()));
        assert_eq!(cyclic(graph_inside("f", &files)), ["a", "b"]);
    }

    #[test]
    fn comments_and_tests_import_nothing() {
        let parent = ("b/mod.rs", "//! See [`crate::a`].\n#[cfg(test)]\nmod scripts;\n");
        assert!(cycle(&[("a.rs", "use crate::b;"), parent, ("b/scripts.rs", "use crate::a;")]).is_empty());
    }

    #[test]
    fn a_crate_that_has_moved_does_not_pass() {
        assert!(findings(Path::new("/nonexistent")).iter().any(|finding| finding.starts_with("labs has no modules")));
    }
}
