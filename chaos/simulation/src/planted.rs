//! The set-up of a run with a planted bug: it also switches off what would hide that bug.

use balsa_apiserver::admission::switches::PlugIn;
use balsa_process::planted::Bug;

/// The bugs to switch on for the one with this name.
pub fn bugs(name: Option<&str>) -> Vec<Bug> {
    match name.and_then(Bug::named) {
        // These harm only by the writes of a deposed leader.
        Some(bug @ (Bug::DeposedLeaderWorksOn | Bug::LateBindingMovesPod)) => vec![bug, Bug::LeaderNotFenced],
        bug => Vec::from_iter(bug),
    }
}

/// The API servers' admission plug-ins that would refuse the wrong request.
pub fn plug_ins_to_disable(bugs: &[Bug]) -> Vec<PlugIn> {
    // The pod of the same name is usually on another node.
    if bugs.contains(&Bug::AgentDeletesByName) { vec![PlugIn::NodeRestriction] } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;
    use std::path::Path;

    use super::*;

    fn collect_sites(path: &Path, names: &mut BTreeSet<String>) {
        if path.is_dir() {
            for entry in fs::read_dir(path).unwrap() {
                collect_sites(&entry.unwrap().path(), names);
            }
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            for site in fs::read_to_string(path).unwrap().split("planted!(").skip(1) {
                let is_access_rule = path.iter().any(|part| part == "authz" || part == "authn" || part == "node_restriction.rs");
                assert!(!is_access_rule, "{} is an authorization rule", path.display());
                names.insert(site.trim_start().chars().take_while(char::is_ascii_alphabetic).collect());
            }
        }
    }

    #[test]
    fn each_bug_has_a_site_and_none_is_in_an_access_rule() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let mut sites = BTreeSet::new();
        for folder in ["apiserver", "controllers", "lib/client", "nodeagent", "scheduler", "store/src"] {
            collect_sites(&root.join(folder), &mut sites);
        }
        assert_eq!(sites, Bug::all().map(|bug| format!("{bug:?}")).collect());
    }
}
