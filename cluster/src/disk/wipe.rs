//! Deleting a cluster's files, and only those: version 0.1 put clusters into folders that hold a user's files too.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use crate::definition::components::FILES;
use crate::definition::layout::number_of;
use crate::definition::machine::{AGENT, STORE_CLIENT};
use crate::disk::folder::{CHAOS_RUNS, COMPOSE_HEAD, COPY_MARK, DELETING, RECORD, SHARED_MARK, write};
use crate::support::files::names;

/// The folders of a state.
pub const SUBFOLDERS: [&str; 4] = ["data", "nodes", "shared", "pki"];

/// Whether a file is a Compose file or an `.env` that `up` wrote.
pub fn is_generated(path: &Path) -> bool {
    let is_environment = |text: &str| {
        matches!(text.lines().collect::<Vec<_>>()[..], [state, project]
            if state.starts_with("BALSA_STATE=") && project.starts_with("COMPOSE_PROJECT_NAME="))
    };
    fs::read_to_string(path).is_ok_and(|text| text.starts_with(COMPOSE_HEAD) || is_environment(&text))
}

/// Whether Balsa makes an entry with this name in this subfolder.
fn is_ours(subfolder: &str, name: &str) -> bool {
    let name = name.strip_suffix(".partial").unwrap_or(name);
    let name = name.strip_suffix(".recovered").unwrap_or(name);
    let name = name.split_once(".removed-").map_or(name, |(name, _)| name);
    let is_process = |roles: &[&str]| roles.iter().any(|role| number_of(name, role).is_some());
    match subfolder {
        "data" => is_process(&["store", "apiserver"]) || ["observer", "voters", "dual-stack"].contains(&name),
        "nodes" => is_process(&["node"]),
        "shared" => name.starts_with("pvc-"),
        "pki" => {
            is_process(&["store", "apiserver", "scheduler", "controllers", "node"])
                || [
                    "observer",
                    "balancer",
                    "door",
                    "page",
                    AGENT,
                    STORE_CLIENT,
                    FILES,
                    "ca.crt",
                    "ca.key",
                    "admin.crt",
                    "admin.key",
                    "sa.key",
                    "admin.next.key",
                    "sa.next.key",
                ]
                .contains(&name)
        }
        _ => false,
    }
}

/// Deletes a file or a folder, if it is there.
pub fn remove(path: &Path) -> Result<()> {
    let removed = if path.is_dir() && !path.is_symlink() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match removed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other.with_context(|| format!("cannot delete {}", path.display())),
    }
}

/// What Balsa has made in the [`SUBFOLDERS`], as paths relative to the state.
pub fn own_entries(state: &Path) -> Result<Vec<PathBuf>> {
    let owns_shared = state.join(SHARED_MARK).exists();
    let mut own = Vec::new();
    for subfolder in SUBFOLDERS {
        // In reverse, so that the mark goes after the volumes.
        for entry in names(&state.join(subfolder))?.iter().rev() {
            if is_ours(subfolder, entry) || (owns_shared && subfolder == "shared") {
                own.push(Path::new(subfolder).join(entry));
            }
        }
    }
    Ok(own)
}

/// Deletes the files of the cluster `name`, and its folder if nothing else is in it. If interrupted, it can be repeated.
pub fn wipe(state: &Path, name: &str) -> Result<()> {
    if !state.exists() {
        return Ok(());
    }
    write(&state.join(DELETING), name)?;
    remove(&state.join(crate::disk::snapshot_paths::FOLDER))?;
    for entry in own_entries(state)? {
        remove(&state.join(entry))?;
    }
    for subfolder in SUBFOLDERS {
        fs::remove_dir(state.join(subfolder)).ok();
    }
    for entry in names(state)?.iter().filter(|entry| entry.starts_with("pki.removed-")) {
        remove(&state.join(entry))?;
    }
    let generated = ["compose.yaml", ".env"].into_iter().filter(|name| is_generated(&state.join(name)));
    let has_own_kubeconfig = crate::disk::kubeconfig::is_generated(&state.join("kubeconfig"), name);
    for name in generated.chain(has_own_kubeconfig.then_some("kubeconfig")).chain([CHAOS_RUNS, RECORD]) {
        remove(&state.join(name))?;
    }
    for name in ["compose.yaml", ".env", "kubeconfig", RECORD] {
        remove(&state.join(format!("{name}.partial")))?;
    }
    remove(&state.join(DELETING))?;
    remove(&state.join(COPY_MARK))?;
    fs::remove_dir(state).ok();
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::layout::Layout;
    use crate::disk::folder::write_record;

    #[test]
    fn a_users_files_beside_and_inside_ours_stay() {
        let above = tempfile::tempdir().unwrap();
        let layout = Layout { state: above.path().join("project"), ..Layout::default() };
        let users =
            ["data/notes", "shared/lib.py", "nodes/list.txt", "pki/own.key", ".env", "compose.yaml", "kubeconfig", "mine"];
        let ours = ["data/store1/MEMBER", "data/store2.removed-1/MEMBER", "shared/pvc-1/f", "nodes/node1/f", "pki/ca.key"];
        users.iter().chain(&ours).for_each(|path| write(&layout.state.join(path), "x").unwrap());
        write_record(&layout).unwrap();
        wipe(&layout.state, "balsa").unwrap();
        assert!(users.iter().all(|path| fs::read_to_string(layout.state.join(path)).is_ok_and(|text| text == "x")));
        assert!(ours.iter().chain(&[RECORD, DELETING]).all(|path| !layout.state.join(path).exists()));
    }

    #[test]
    fn a_folder_of_our_own_goes_whole() {
        let above = tempfile::tempdir().unwrap();
        let layout = Layout { state: above.path().join("new"), ..Layout::default() };
        write_record(&layout).unwrap();
        write(&layout.state.join("shared/named-by-hand/f"), "x").unwrap();
        wipe(&layout.state, "balsa").unwrap();
        assert!(!layout.state.exists());
    }
}
