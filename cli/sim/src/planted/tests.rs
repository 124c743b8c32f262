//! The list of bugs against their sites in the sources.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

fn collect_sites(path: &Path, names: &mut BTreeSet<String>) {
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            collect_sites(&entry.unwrap().path(), names);
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        for call in fs::read_to_string(path).unwrap().split("is_planted(").skip(1) {
            let literal = call.trim_start().strip_prefix('"').and_then(|rest| rest.split_once('"'));
            let Some((name, _)) = literal else { panic!("{}: a bug's name must be a literal", path.display()) };
            names.insert(name.to_owned());
        }
    }
}

#[test]
fn each_bug_has_a_site_and_each_site_is_listed_once() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut sites = BTreeSet::new();
    // The store has a list of its own.
    for folder in ["apiserver", "controllers", "lib/client", "nodeagent", "scheduler"] {
        collect_sites(&root.join(folder), &mut sites);
    }
    let mut listed = Vec::from_iter(super::all().map(|bug| bug.name));
    listed.sort_unstable();
    assert_eq!(Vec::from_iter(sites), listed);
}
