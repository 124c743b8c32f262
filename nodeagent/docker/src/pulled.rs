//! Records the images that this node pulled, because Docker does not track that.
//!
//! If the file is lost, those images are no longer garbage collected.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

/// Maximum number of recorded IDs.
const LIMIT: usize = 10_000;

/// Identifiers of images, in memory and on disk.
#[derive(Debug, Default)]
pub struct Pulled {
    file: Option<PathBuf>,
    ids: Mutex<BTreeSet<String>>,
}

impl Pulled {
    /// Loads the file; an unreadable one counts as empty.
    pub fn load(file: Option<&Path>) -> Self {
        let text = file.and_then(|file| std::fs::read_to_string(file).ok()).unwrap_or_default();
        let ids = text.lines().map(str::to_owned).filter(|line| line.starts_with("sha256:")).take(LIMIT).collect();
        Self { file: file.map(Path::to_owned), ids: Mutex::new(ids) }
    }

    /// Whether this node has fetched it.
    pub fn has(&self, id: &str) -> bool {
        self.ids.lock().contains(id)
    }

    /// Records a pull.
    pub fn note(&self, id: &str) {
        let mut ids = self.ids.lock();
        if ids.len() < LIMIT && ids.insert(id.to_owned()) {
            self.save(&ids);
        }
    }

    /// Records a removal.
    pub fn forget(&self, id: &str) {
        let mut ids = self.ids.lock();
        if ids.remove(id) {
            self.save(&ids);
        }
    }

    fn save(&self, ids: &BTreeSet<String>) {
        let Some(file) = &self.file else { return };
        let text: String = ids.iter().map(|id| format!("{id}\n")).collect();
        let fresh = file.with_extension("new");
        let saved = std::fs::write(&fresh, text).and_then(|()| std::fs::rename(&fresh, file));
        if let Err(error) = saved {
            tracing::warn!(file = %file.display(), %error, "cannot save the list of pulled images");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_agent_knows_them() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("images");
        let pulled = Pulled::load(Some(&file));
        pulled.note("sha256:a");
        pulled.note("sha256:b");
        pulled.forget("sha256:a");
        let next = Pulled::load(Some(&file));
        assert_eq!((next.has("sha256:a"), next.has("sha256:b")), (false, true));
        assert!(!Pulled::load(Some(dir.path())).has("sha256:b"), "a directory is no such file");
    }
}
