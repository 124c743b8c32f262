//! Tidy rule: within a crate of the top floor, imports between top-level modules point one way.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use crate::tidy::sources;

const CRATES: [&str; 4] = ["cli", "cli/cluster", "cli/explain", "xtask"];

/// Module names, each with the modules that it imports.
type Graph = BTreeMap<String, BTreeSet<String>>;

/// The first name of each path that begins with `crate::`, also in a `{…}` list. Tests do not count.
fn imports(text: &str) -> impl Iterator<Item = String> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let paths = code.split("crate::").skip(1).flat_map(|rest| match rest.strip_prefix('{') {
        Some(list) => list.split('}').next().unwrap_or_default().split(',').collect(),
        None => vec![rest],
    });
    paths.map(|path| path.trim_start().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect())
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

/// One finding per crate with a cycle.
pub fn findings(root: &Path) -> Vec<String> {
    let finding = |name: &&str| {
        let folder = root.join(name).join("src");
        let mut graph = Graph::new();
        for path in sources(&folder) {
            let module = path.iter().next()?.to_string_lossy().trim_end_matches(".rs").to_owned();
            graph.entry(module).or_default().extend(imports(&fs::read_to_string(folder.join(&path)).unwrap_or_default()));
        }
        let cyclic = cyclic(graph);
        (!cyclic.is_empty()).then(|| format!("{name}: these modules import each other: {}", cyclic.join(", ")))
    };
    CRATES.iter().filter_map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cycle_is_found_without_the_modules_around_it() {
        let files = [("top", "use crate::a;"), ("a", "use crate::{b, leaf};"), ("b", "crate::a::f(crate::b::X)"), ("leaf", "")];
        let graph =
            |files: &[(&str, &str)]| files.iter().map(|(name, text)| ((*name).to_owned(), imports(text).collect())).collect();
        assert_eq!(cyclic(graph(&files)), ["a", "b"]);
        assert!(cyclic(graph(&files[..2])).is_empty());
    }
}
