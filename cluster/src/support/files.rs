//! Small file operations that the cluster's folder, the index and the kubeconfig share.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{ErrorKind, Result, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, lchown};
use std::path::{Component, Path, PathBuf};

use anyhow::Context as _;
use balsa_process::pki::replace_file;
use tempfile::TempDir;

/// An absolute path without links, `.` and `..`. Its end need not exist.
pub fn resolve(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir {
            resolved.pop();
        } else {
            resolved.push(part);
            resolved = fs::canonicalize(&resolved).unwrap_or(resolved);
        }
    }
    resolved
}

/// The names in a folder, sorted; none if it does not exist.
pub fn names(folder: &Path) -> Result<Vec<String>> {
    let entries = match fs::read_dir(folder) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return Ok(Vec::new()),
        other => other?,
    };
    let mut names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect::<Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}

/// Gives a new file to the owner of its folder, so that `sudo -E` leaves nothing of root's in a user's home. Only root can.
pub fn own_like_folder(path: &Path) {
    if let Some(folder) = std::path::absolute(path).ok().and_then(|path| fs::metadata(path.parent()?).ok()) {
        lchown(path, Some(folder.uid()), Some(folder.gid())).ok();
    }
}

/// [`own_like_folder`] for all that root has written at or below a path. It must hold no files of pods.
pub fn own_tree_like_folder(path: &Path) {
    let Ok(found) = fs::symlink_metadata(path) else { return };
    // A file with a second name may be one of root's own.
    if found.uid() == 0 && (found.is_dir() || (found.is_file() && found.nlink() == 1)) {
        own_like_folder(path);
    }
    if found.is_dir() {
        names(path).unwrap_or_default().iter().for_each(|name| own_tree_like_folder(&path.join(name)));
    }
}

/// Writes a file whole or not at all. It and any new folders above it are owned like the folder that holds them.
pub fn replace(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    let folder = path.parent().unwrap_or(path);
    create_folder(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    replace_file(path, text, mode)?;
    own_like_folder(path);
    Ok(())
}

/// Makes a folder and those above it, each for its owner alone, and owned like the one that holds it.
pub fn create_folder(folder: &Path) -> Result<()> {
    create_folder_with(folder, 0o700)
}

/// The same with other permissions.
pub fn create_folder_with(folder: &Path, mode: u32) -> Result<()> {
    let missing: Vec<&Path> = folder.ancestors().take_while(|above| !above.exists()).collect();
    DirBuilder::new().recursive(true).mode(mode).create(folder)?;
    for made in missing.into_iter().rev() {
        // The umask may have taken rights that pods need. Some file systems have no permissions.
        fs::set_permissions(made, Permissions::from_mode(mode)).ok();
        own_like_folder(made);
    }
    Ok(())
}

/// Creates or empties a file. A new one is for its owner alone.
pub fn create_private(path: &Path) -> Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path)
}

/// [`create_private`] with its content.
pub fn write_private(path: &Path, content: impl AsRef<[u8]>) -> Result<()> {
    create_private(path)?.write_all(content.as_ref())
}

/// A folder in `parent` for its owner alone, which is deleted when it is dropped. The library's default follows the umask.
pub fn temporary_folder(parent: &Path, prefix: &str) -> Result<TempDir> {
    tempfile::Builder::new().prefix(prefix).permissions(Permissions::from_mode(0o700)).tempdir_in(parent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_has_one_path_however_it_is_spelled() {
        let temporary = tempfile::tempdir().unwrap();
        let root = fs::canonicalize(temporary.path()).unwrap();
        fs::create_dir(root.join("real")).unwrap();
        std::os::unix::fs::symlink("real", root.join("link")).unwrap();
        for spelling in ["real/new", "link/new/", "./real/../link/new", "absent/../link/new"] {
            assert_eq!(resolve(&root.join(spelling)), root.join("real/new"), "{spelling}");
        }
    }
}
