//! Which folder a cluster's name means. Pure.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

/// A cluster that exists on this machine.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Known {
    pub name: String,
    pub folder: PathBuf,
    /// Whether the engine has containers of it.
    pub has_containers: bool,
}

/// The folder of the cluster with this name; `None` if there is no such cluster.
///
/// Stopped clusters may share a name. It then means the one that has containers, else the first of the `usual` folders. A
/// command that `deletes` data does not guess.
pub fn locate(name: &str, known: &[Known], usual: &[PathBuf], deletes: bool) -> Result<Option<PathBuf>> {
    let named: Vec<&Known> = known.iter().filter(|cluster| cluster.name == name).collect();
    let started: Vec<&Known> = named.iter().copied().filter(|cluster| cluster.has_containers).collect();
    let is_named = |folder: &&Path| named.iter().any(|cluster| cluster.folder == *folder);
    let found = match (named.as_slice(), started.as_slice()) {
        ([], _) => return Ok(None),
        ([only], _) => Some(only.folder.as_path()),
        _ if deletes => None,
        (_, [only]) => Some(only.folder.as_path()),
        (_, []) => usual.iter().map(PathBuf::as_path).find(is_named),
        _ => None,
    };
    let Some(folder) = found else {
        let folders: Vec<String> = named.iter().map(|cluster| cluster.folder.display().to_string()).collect();
        bail!("{} clusters are called {name:?}, in {}: choose one with --state", folders.len(), folders.join(" and "));
    };
    Ok(Some(folder.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shared_name_means_the_running_cluster_but_deletes_none() {
        let known = |folder: &str, has_containers| Known { name: "me".into(), folder: folder.into(), has_containers };
        let usual = [PathBuf::from("/usual")];
        let find = |all: &[Known], deletes| locate("me", all, &usual, deletes).ok();
        assert_eq!(locate("other", &[known("/usual", true)], &usual, true).unwrap(), None);
        assert_eq!(find(&[known("/a", false)], true), Some(Some("/a".into())));
        assert_eq!(find(&[known("/usual", false), known("/a", true)], false), Some(Some("/a".into())));
        assert_eq!(find(&[known("/a", false), known("/usual", false)], false), Some(Some("/usual".into())));
        assert_eq!(find(&[known("/a", false), known("/b", false)], false), None);
        assert_eq!(find(&[known("/usual", false), known("/a", true)], true), None);
    }
}
