//! Replacing a stopped cluster's state by one that lies beside it, by renames that can be continued after a kill.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use crate::disk::folder::{RECORD, write};
use crate::disk::snapshot_paths::{DISCARDED, ENTERING, FOLDER, INTERIM, LEAVING, STAGED, UNDO, phase};
use crate::disk::wipe::{self, remove};
use crate::support::files;

/// In the folder of a switch: names its command, until the new state has been started.
const UNFINISHED: &str = "unfinished";
/// Is in the folder of a switch that repeats an unfinished command.
const REPEATS: &str = "repeats";

/// Whether the last switch was made by this command, which then failed or was killed.
pub fn is_unfinished(state: &Path, command: &str) -> bool {
    fs::read_to_string(phase(state, UNDO).join(UNFINISHED)).is_ok_and(|last| last == command)
}

/// Notes that the state has been started, so that the next switch makes it the one to go back to.
pub fn accept(state: &Path) -> Result<()> {
    remove(&phase(state, UNDO).join(UNFINISHED))
}

/// The files and folders that make up a state besides its record, as relative paths. What a repair has set aside stays where it is.
pub fn parts(state: &Path) -> Result<Vec<PathBuf>> {
    let mut parts = wipe::own_entries(state)?;
    parts.retain(|part| part.starts_with("shared") || !part.to_string_lossy().contains(".removed-"));
    Ok(parts)
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    let folder = to.parent().unwrap_or(to);
    let renamed = files::create_folder(folder).and_then(|()| fs::rename(from, to));
    renamed.with_context(|| format!("cannot rename {} to {}", from.display(), to.display()))
}

/// Ends a phase. Its renames reach the disk before its new name does.
fn advance(state: &Path, from: &str, to: &str) -> Result<()> {
    for folder in wipe::SUBFOLDERS.map(|name| state.join(name)).iter().filter(|folder| folder.exists()) {
        File::open(folder)?.sync_all()?;
    }
    rename(&phase(state, from), &phase(state, to))?;
    Ok(File::open(state.join(FOLDER))?.sync_all()?)
}

/// Decides for the staged state, which has to be on the disk. From here on [`finish`] leads to it.
///
/// If it repeats an unfinished `command`, the state to go back to stays the one from before the first attempt.
pub fn commit(state: &Path, command: &str) -> Result<()> {
    let old = phase(state, STAGED).join("old");
    files::create_folder(&old)?;
    // In a folder, `up` accepts the state as a user who need not be root.
    files::own_like_folder(&state.join(FOLDER));
    files::own_like_folder(&phase(state, STAGED));
    let mark = if is_unfinished(state, command) { REPEATS } else { UNFINISHED };
    write(&phase(state, STAGED).join(mark), command)?;
    // The record is replaced and never absent: without it, commands would not take the folder for a cluster's.
    if state.join(RECORD).exists() {
        fs::copy(state.join(RECORD), old.join(RECORD))?;
        File::open(old.join(RECORD))?.sync_all()?;
    }
    advance(state, STAGED, LEAVING)
}

/// Makes the next rename. Returns whether there was one.
fn step(state: &Path) -> Result<bool> {
    let leaving = phase(state, LEAVING);
    let entering = phase(state, ENTERING);
    if leaving.exists() {
        match parts(state)?.first() {
            // After a reboot, the engine may have started a process that has made its folder anew.
            Some(part) if leaving.join("old").join(part).exists() => remove(&state.join(part))?,
            Some(part) => rename(&state.join(part), &leaving.join("old").join(part))?,
            None => advance(state, LEAVING, ENTERING)?,
        }
        return Ok(true);
    }
    if !entering.exists() {
        return Ok(false);
    }
    let new = entering.join("new");
    let last = if entering.join(REPEATS).exists() { INTERIM } else { UNDO };
    if new.join(RECORD).exists() {
        rename(&new.join(RECORD), &state.join(RECORD))?;
    } else if let Some(part) = parts(&new)?.first() {
        remove(&state.join(part))?;
        rename(&new.join(part), &state.join(part))?;
    } else if let Some(earlier) = [INTERIM, last].into_iter().find(|name| phase(state, name).exists()) {
        remove(&phase(state, DISCARDED))?;
        rename(&phase(state, earlier), &phase(state, DISCARDED))?;
    } else {
        advance(state, ENTERING, last)?;
    }
    Ok(true)
}

/// Completes a switch that has been committed, and deletes a staged state that has not.
pub fn finish(state: &Path) -> Result<()> {
    while step(state)? {}
    remove(&phase(state, STAGED))?;
    remove(&phase(state, DISCARDED))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::folder::SHARED_MARK;
    use crate::disk::snapshot_paths::{is_interrupted, previous, staged};

    const FILES: [&str; 6] = [RECORD, "pki/ca.key", "data/store1/MEMBER", "nodes/node1/a", "shared/by-hand/a", SHARED_MARK];
    const NOT_SWITCHED: [&str; 2] = ["data/thesis.tex", "data/store2.removed-1/MEMBER"];

    fn fill(state: &Path, files: &[&str], text: &str) {
        files.iter().for_each(|file| write(&state.join(file), text).unwrap());
    }

    fn has(state: &Path, files: &[&str], text: &str) -> bool {
        files.iter().all(|file| fs::read_to_string(state.join(file)).is_ok_and(|found| found == text))
    }

    #[test]
    fn a_switch_that_is_killed_after_any_rename_ends_in_the_new_state_and_keeps_the_old() {
        for steps in 0.. {
            let folder = tempfile::tempdir().unwrap();
            let state = folder.path();
            fill(&previous(state), &FILES, "older");
            fill(state, &FILES, "old");
            fill(state, &["nodes/node2/a"], "old");
            fill(state, &NOT_SWITCHED, "stays");
            fill(&staged(state), &FILES, "new");
            commit(state, "restore").unwrap();
            let was_killed = (0..steps).all(|_| step(state).unwrap());
            assert!(state.join(RECORD).exists());
            assert!(is_interrupted(state) || has(state, &FILES, "new"));
            fs::create_dir_all(state.join("data/store1/log")).unwrap();

            finish(state).unwrap();
            assert!(has(state, &FILES, "new") && has(state, &NOT_SWITCHED, "stays"), "after {steps} steps");
            assert!(has(&previous(state), &FILES, "old") && !state.join("nodes/node2").exists(), "after {steps} steps");
            assert_eq!(files::names(&state.join(FOLDER)).unwrap(), [UNDO]);
            if !was_killed {
                break;
            }
        }
    }

    #[test]
    fn repeating_an_unfinished_command_keeps_the_state_to_go_back_to() {
        let folder = tempfile::tempdir().unwrap();
        let state = folder.path();
        let restore = |text| {
            fill(&staged(state), &FILES, text);
            commit(state, "restore").and_then(|()| finish(state)).unwrap();
        };
        fill(state, &FILES, "precious");
        ["first", "second", "third"].into_iter().for_each(restore);
        assert!(has(state, &FILES, "third") && has(&previous(state), &FILES, "precious"));
        assert!(has(&phase(state, INTERIM).join("old"), &FILES, "second"));
        accept(state).unwrap();
        restore("fourth");
        assert!(has(&previous(state), &FILES, "third") && !phase(state, INTERIM).exists());
    }

    #[test]
    fn a_state_that_was_only_staged_is_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let state = folder.path();
        fill(state, &FILES, "old");
        fill(&staged(state), &FILES, "new");
        assert!(!is_interrupted(state));
        finish(state).unwrap();
        assert!(has(state, &FILES, "old") && !staged(state).exists());
    }
}
