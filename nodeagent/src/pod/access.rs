//! Who may use an image that is on the node already: the pods whose credentials could have fetched it.
//!
//! An image that was fetched with somebody's secret is not for everybody: a pod that has neither that secret nor the
//! same credentials asks the registry itself. Images that were there before the agent fetched anything are for all
//! (the kubelet's policy `NeverVerifyPreloadedImages`, gate `KubeletEnsureSecretPulledImages`).
//!
//! The decision is pure; [`Records`] keeps one small file per image under the agent's state directory. The engine's
//! store is shared by all nodes on it: what another node's agent fetched counts as preloaded here.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use balsa_process::lock::Mutex;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::env::registry_auth::Source;

/// Sources that are remembered of one image at most; more only means another question to the registry.
const MOST_SOURCES: usize = 100;

/// What is known of one image of one repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    /// It was fetched without credentials: every pod may use it.
    pub everybody: bool,
    /// It was fetched with these.
    pub sources: BTreeSet<Source>,
}

/// Whether a pod that has `own` credentials may use the image without asking. `None`: the agent did not fetch it.
pub fn may_use(access: Option<&Access>, own: &[Source]) -> bool {
    let Some(access) = access else { return true };
    let same = |one: &Source, other: &Source| {
        let same_secret = (&one.uid, &one.namespace, &one.name) == (&other.uid, &other.namespace, &other.name);
        one.hash == other.hash || same_secret
    };
    access.everybody || own.iter().any(|own| access.sources.iter().any(|known| same(known, own)))
}

/// By image and repository, in files.
#[derive(Debug)]
pub struct Records {
    folder: Option<PathBuf>,
    known: Mutex<BTreeMap<String, Access>>,
}

impl Records {
    /// Below the state directory; `None` keeps them in memory.
    pub fn open(state: Option<&Path>) -> Self {
        let folder = state.map(|state| state.join("images").join("access"));
        let mut known = BTreeMap::new();
        for entry in folder.iter().flat_map(|folder| std::fs::read_dir(folder).into_iter().flatten()).flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            // A file that cannot be read is as if its image had been preloaded by somebody unknown: nobody has fetched
            // it, so it is asked for again.
            let access = std::fs::read(entry.path()).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
            known.insert(name, access.unwrap_or_default());
        }
        Self { folder, known: Mutex::new(known) }
    }

    /// What is known; `None` where the agent did not fetch it.
    pub fn access(&self, image_id: &str, repository: &str) -> Option<Access> {
        self.known.lock().get(&key(image_id, repository)).cloned()
    }

    /// An image was fetched with these credentials, or without any.
    pub fn fetched(&self, image_id: &str, repository: &str, source: Option<&Source>) {
        let name = key(image_id, repository);
        let access = {
            let mut known = self.known.lock();
            let access = known.entry(name.clone()).or_default();
            match source {
                None => access.everybody = true,
                Some(source) => {
                    access.sources.retain(|old| (&old.uid, &old.name) != (&source.uid, &source.name));
                    if access.sources.len() < MOST_SOURCES {
                        access.sources.insert(source.clone());
                    }
                }
            }
            access.clone()
        };
        if let Some(folder) = &self.folder
            && let Err(error) = write(folder, &name, &access)
        {
            tracing::warn!(repository, %error, "cannot save image pull access record");
        }
    }
}

fn key(image_id: &str, repository: &str) -> String {
    let mut hash = Sha256::new();
    hash.update(image_id.as_bytes());
    hash.update([0]);
    hash.update(repository.as_bytes());
    hash.finalize().iter().take(16).map(|byte| format!("{byte:02x}")).collect()
}

fn write(folder: &Path, name: &str, access: &Access) -> std::io::Result<()> {
    std::fs::create_dir_all(folder)?;
    let new = folder.join(format!("{name}.new"));
    std::fs::write(&new, serde_json::to_vec(access).unwrap_or_default())?;
    std::fs::rename(new, folder.join(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn source(name: &str, hash: &str) -> Source {
        Source { uid: format!("uid-{name}"), namespace: "ns".to_owned(), name: name.to_owned(), hash: hash.to_owned() }
    }

    #[test]
    fn an_image_is_for_those_who_could_have_fetched_it() {
        let access = Access { everybody: false, sources: BTreeSet::from([source("a", "1")]) };
        for (own, expected) in [
            (vec![], false),
            (vec![source("a", "1")], true),
            (vec![source("b", "1")], true),
            (vec![source("a", "2")], true),
            (vec![source("b", "2")], false),
        ] {
            assert_eq!(may_use(Some(&access), &own), expected, "{own:?}");
        }
        assert!(may_use(None, &[]), "it was there before");
        assert!(may_use(Some(&Access { everybody: true, ..Access::default() }), &[]));
        assert!(!may_use(Some(&Access::default()), &[]), "a record that cannot be read lets nobody in");
    }

    #[test]
    fn records_outlive_the_agent() {
        let state = tempfile::tempdir().unwrap();
        let records = Records::open(Some(state.path()));
        assert_eq!(records.access("sha256:1", "quay.io/a"), None);
        records.fetched("sha256:1", "quay.io/a", Some(&source("a", "1")));
        records.fetched("sha256:1", "quay.io/a", Some(&source("a", "2")));
        records.fetched("sha256:2", "quay.io/b", None);
        let again = Records::open(Some(state.path()));
        let access = again.access("sha256:1", "quay.io/a").unwrap();
        assert_eq!(access.sources, BTreeSet::from([source("a", "2")]), "the newest word of a secret counts");
        assert_eq!(again.access("sha256:1", "quay.io/b"), None, "another repository is another question");
        assert!(again.access("sha256:2", "quay.io/b").unwrap().everybody);
    }
}
