//! Keeps the other users of a machine out of a cluster's state.
//!
//! The folders at its top are closed, not the files in them: those of pods need their own modes, and the engine mounts them from
//! below. The state's own folder may be the user's, and stays as it is.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use crate::disk::folder::{CHAOS_RUNS, FILES, RECORD};
use crate::disk::snapshot_paths;
use crate::disk::wipe::{SUBFOLDERS, is_generated, own_entries};
use crate::support::files::{names, own_like_folder};

/// What Balsa has made at the top of a state. Of a subfolder that has a user's files too, only the cluster's own parts.
fn tops(state: &Path) -> Result<Vec<PathBuf>> {
    let own = own_entries(state)?;
    let mut tops = Vec::from([RECORD, FILES, CHAOS_RUNS, snapshot_paths::FOLDER].map(PathBuf::from));
    tops.extend(["compose.yaml", ".env"].map(PathBuf::from).into_iter().filter(|name| is_generated(&state.join(name))));
    tops.extend(names(state)?.into_iter().filter(|name| name.starts_with("pki.removed-")).map(PathBuf::from));
    for subfolder in SUBFOLDERS {
        let parts = Vec::from_iter(own.iter().filter(|part| part.starts_with(subfolder)).cloned());
        let folder = state.join(subfolder);
        if folder.is_dir() && !folder.is_symlink() && parts.len() == names(&folder)?.len() {
            tops.push(subfolder.into());
        } else if subfolder != "shared" {
            // The parts of `shared` are the volumes themselves, which every user of a pod may write to.
            tops.extend(parts);
        }
    }
    Ok(tops)
}

/// Takes all rights from the group and from others. A link is not followed: what it leads to is the user's.
pub fn close_path(path: &Path) -> Result<()> {
    let Ok(found) = path.symlink_metadata() else { return Ok(()) };
    let mode = found.permissions().mode();
    if found.is_symlink() || mode & 0o077 == 0 {
        return Ok(());
    }
    if found.is_dir() && found.uid() == 0 {
        // A container has made it, and the commands of the state's owner still have to get in.
        own_like_folder(path);
    }
    let closed = fs::set_permissions(path, Permissions::from_mode(mode & !0o077));
    closed.with_context(|| format!("cannot close {} to other users", path.display()))
}

/// Closes a state that an earlier release, or the engine, has left open.
pub fn close(state: &Path) -> Result<()> {
    tops(state)?.iter().try_for_each(|top| close_path(&state.join(top)))
}

/// Whether every user can replace what is in a folder.
pub fn is_open_to_all(folder: &Path) -> bool {
    const OTHERS_WRITE: u32 = 0o002;
    const STICKY: u32 = 0o1000;
    folder.metadata().is_ok_and(|found| found.permissions().mode() & (OTHERS_WRITE | STICKY) == OTHERS_WRITE)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Makes the files with folders that are open to all, closes the state, and returns what is closed.
    fn closed(files: &[&str]) -> Result<Vec<String>> {
        let above = tempfile::tempdir()?;
        let state = above.path().join("state");
        let mut all = std::collections::BTreeSet::new();
        for file in files {
            crate::disk::folder::write(&state.join(file), "")?;
            all.extend(Path::new(file).ancestors());
        }
        for path in &all {
            fs::set_permissions(state.join(path), Permissions::from_mode(0o777))?;
        }
        assert!(is_open_to_all(&state));
        close(&state)?;
        all.retain(|path| state.join(path).metadata().is_ok_and(|found| found.permissions().mode() & 0o777 != 0o777));
        Ok(all.iter().map(|path| path.display().to_string()).collect())
    }

    #[test]
    fn the_top_of_a_released_state_is_closed_and_the_files_of_pods_stay() -> Result<()> {
        let files = [RECORD, "data/store1/log", "nodes/node1/pods/f", "shared/pvc-1/f", "pki/ca.key", "chaos-runs/1/report.html"];
        assert_eq!(closed(&files)?, ["chaos-runs", RECORD, "data", "nodes", "pki", "shared"]);
        Ok(())
    }

    #[test]
    fn an_empty_folder_is_closed_before_it_gets_volumes() -> Result<()> {
        let state = tempfile::tempdir()?;
        let shared = state.path().join("shared");
        crate::support::files::create_folder_with(&shared, 0o755)?;
        close(state.path())?;
        assert_eq!(shared.metadata()?.permissions().mode() & 0o777, 0o700);
        Ok(())
    }

    #[test]
    fn a_users_files_and_folders_stay_open() -> Result<()> {
        let files = ["data/store1/log", "data/thesis.tex", "shared/pvc-1/f", "shared/lib.py", "compose.yaml", "notes/a"];
        assert_eq!(closed(&files)?, ["data/store1"]);
        Ok(())
    }
}
