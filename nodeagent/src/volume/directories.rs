//! The directories of built-in volumes on this node's disk: where they are, made, removed.
//!
//! A directory that is to go is first moved aside, so that a killed agent leaves either all of it or none under its name;
//! what lies aside is removed with the next step.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use balsa_api::builtin_storage::{NODE_LOCAL, SHARED, is_handle};
use rustix::fs::{CWD, RenameFlags, renameat_with};

/// Where what is being removed lies.
const ASIDE: &str = ".removing";

/// The folders of the node's own and of the shared volumes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directories {
    local: PathBuf,
    shared: Option<PathBuf>,
}

fn at(path: &Path) -> impl Fn(std::io::Error) -> String {
    let shown = path.display().to_string();
    move |error| format!("{shown}: {error}")
}

/// A plain rename would replace an empty directory, which a pod on another node may have mounted already.
fn rename_if_free(from: &Path, to: &Path) -> std::io::Result<()> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        // Some file systems, such as NFS, do not have the flag.
        Err(rustix::io::Errno::INVAL) if !to.exists() => std::fs::rename(from, to),
        renamed => Ok(renamed?),
    }
}

fn handles_in(root: &Path) -> impl Iterator<Item = String> {
    let entries = std::fs::read_dir(root).into_iter().flatten().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).filter(|name| is_handle(name))
}

impl Directories {
    /// Own volumes below `state`, shared ones in `shared`, which all nodes see.
    pub fn new(state: &Path, shared: Option<&Path>) -> Self {
        Self { local: state.join("local-volumes"), shared: shared.map(Path::to_owned) }
    }

    /// Drivers that work here.
    pub fn drivers(&self) -> Vec<&'static str> {
        let shared = self.shared.as_ref().map(|_| SHARED);
        [NODE_LOCAL].into_iter().chain(shared).collect()
    }

    /// Whether a path is in one of the folders.
    pub fn owns(&self, path: &Path) -> bool {
        self.roots().iter().any(|root| path.starts_with(root))
    }

    fn roots(&self) -> Vec<&Path> {
        [Some(self.local.as_path()), self.shared.as_deref()].into_iter().flatten().collect()
    }

    /// Where a volume is. An `Err` is for a person.
    pub fn path(&self, driver: &str, handle: &str) -> Result<PathBuf, String> {
        if !is_handle(handle) {
            return Err(format!("{handle:?} is no volume handle of {driver}"));
        }
        let root = match driver {
            NODE_LOCAL => Some(&self.local),
            SHARED => self.shared.as_ref(),
            _ => return Err(format!("{driver} is not built in")),
        };
        let root = root.ok_or("this node has no directory that all nodes share: its agent was started without --shared-dir")?;
        Ok(root.join(handle))
    }

    /// Makes a volume's directory, which everybody may write to, if it is missing.
    pub fn make(path: &Path) -> Result<(), String> {
        if path.is_dir() {
            return Ok(());
        }
        let root = path.parent().unwrap_or(path);
        std::fs::create_dir_all(root).map_err(at(root))?;
        // Whoever is killed in between leaves nothing under the name.
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let fresh = root.join(format!(".{name}.{}", std::process::id()));
        let _ = std::fs::remove_dir(&fresh);
        std::fs::create_dir(&fresh).map_err(at(&fresh))?;
        std::fs::set_permissions(&fresh, std::fs::Permissions::from_mode(0o777)).map_err(at(&fresh))?;
        match rename_if_free(&fresh, path) {
            // Another node has made it meanwhile, and may have written to it.
            Err(_) if path.is_dir() => std::fs::remove_dir(&fresh).map_err(at(&fresh)),
            made => made.map_err(at(path)),
        }
    }

    /// The node's own volumes that have data.
    pub fn local_handles(&self) -> BTreeSet<String> {
        handles_in(&self.local).collect()
    }

    /// The local and shared volumes that have a directory.
    pub fn present(&self) -> BTreeSet<String> {
        self.roots().into_iter().flat_map(|root| handles_in(root).filter(move |handle| root.join(handle).is_dir())).collect()
    }

    /// Removes a volume's data. What is not there is removed.
    pub fn remove(&self, handle: &str) -> Result<(), String> {
        if !is_handle(handle) {
            return Err(format!("{handle:?} is no volume handle"));
        }
        if let Some(state) = self.local.parent() {
            balsa_disk::Disk::of_volume(state, handle).remove().map_err(|error| format!("{error:#}"))?;
        }
        for root in self.roots() {
            let (path, aside) = (root.join(handle), root.join(ASIDE));
            std::fs::create_dir_all(&aside).map_err(at(&aside))?;
            let target = (0..1000).map(|number| aside.join(format!("{handle}.{number}"))).find(|path| !path.exists());
            let target = target.ok_or_else(|| format!("{}: too much lies there", aside.display()))?;
            match std::fs::rename(&path, &target) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                moved => moved.map_err(at(&path))?,
            }
        }
        self.sweep()
    }

    /// Removes what lies aside.
    pub fn sweep(&self) -> Result<(), String> {
        for root in self.roots() {
            let aside = root.join(ASIDE);
            match std::fs::remove_dir_all(&aside) {
                // Another node may be sweeping the shared folder.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                swept => swept.map_err(at(&aside))?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_come_and_go() {
        let base = tempfile::tempdir().unwrap();
        let all = Directories::new(base.path(), Some(&base.path().join("everywhere")));
        let own = all.path(NODE_LOCAL, "pvc-1").unwrap();
        Directories::make(&own).unwrap();
        std::fs::write(own.join("data"), "x").unwrap();
        Directories::make(&own).unwrap();
        assert!(own.join("data").exists(), "made once");
        assert_eq!(own.metadata().unwrap().permissions().mode() & 0o7777, 0o777);
        let shared = all.path(SHARED, "pvc-2").unwrap();
        Directories::make(&shared).unwrap();
        assert!(all.owns(&own) && all.owns(&shared) && !all.owns(Path::new("/etc")));
        assert_eq!(all.local_handles().into_iter().collect::<Vec<_>>(), ["pvc-1"]);
        all.remove("pvc-1").unwrap();
        all.remove("pvc-2").unwrap();
        all.remove("pvc-3").unwrap();
        assert!(!own.exists() && !shared.exists() && all.local_handles().is_empty());
        assert!(all.remove("../pvc").is_err() && all.path(NODE_LOCAL, "..").is_err());
        assert!(Directories::new(base.path(), None).path(SHARED, "pvc-2").unwrap_err().contains("--shared-dir"));
    }

    #[test]
    fn the_empty_directory_of_a_faster_node_is_not_replaced() {
        let ours = tempfile::tempdir().unwrap();
        let theirs = tempfile::tempdir().unwrap();
        assert!(rename_if_free(ours.path(), theirs.path()).is_err());
    }
}
