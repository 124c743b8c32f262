//! Whether a cluster's folder can hold a cluster.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use rustix::fs::statvfs;

/// Free space that a new cluster needs, bytes.
pub const ROOM: u64 = 1 << 30;

/// Makes the folder and refuses one that would fail later, with the reason.
pub fn check(folder: &Path) -> Result<()> {
    let shown = folder.display();
    crate::support::files::create_folder(folder)
        .with_context(|| format!("cannot create {shown}: choose another folder with --state"))?;
    let probe = folder.join(format!(".probe-{}", std::process::id()));
    let mode = write_private(&probe);
    fs::remove_file(&probe).ok();
    match mode.with_context(|| format!("cannot write to {shown}: choose another folder with --state"))? {
        0o600 => {}
        _ => bail!("the file system of {shown} lacks file permissions, which keys need: choose another folder with --state"),
    }
    check_room(folder).map_err(|error| anyhow!("{error:#} at {shown}: free space, or choose another folder with --state"))
}

/// The free space of a folder's file system.
pub fn free_bytes(folder: &Path) -> Result<u64> {
    let space = statvfs(folder)?;
    Ok(space.f_bavail.saturating_mul(space.f_frsize))
}

/// Refuses a file system that is too full.
pub fn check_room(folder: &Path) -> Result<()> {
    let free = free_bytes(folder)?;
    ensure!(free >= ROOM, "a cluster needs {} MB, and only {} are free", ROOM >> 20, free >> 20);
    Ok(())
}

/// Writes a file that its owner alone may read; the permissions that it then has.
fn write_private(path: &Path) -> std::io::Result<u32> {
    fs::write(path, "probe")?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
    Ok(fs::metadata(path)?.mode() & 0o777)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ordinary_folder_is_made_and_left_empty() {
        let above = tempfile::tempdir().expect("temp dir");
        let folder = above.path().join("new/one");
        check(&folder).expect("good");
        assert_eq!(fs::read_dir(&folder).expect("the folder").count(), 0);
    }

    #[test]
    fn a_folder_that_cannot_be_written_to_is_named() {
        let error = check(Path::new("/proc/balsa")).expect_err("no folder can be made there");
        assert!(format!("{error:#}").contains("/proc/balsa: choose another folder with --state"), "{error:#}");
    }
}
