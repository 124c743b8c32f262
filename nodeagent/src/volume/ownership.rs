//! Gives a volume to a pod's `fsGroup`: everything in it belongs to the group, which may read and write it, and what is
//! made in its directories inherits the group.
//!
//! Containers may write there meanwhile, so nothing is reached through a link: every file is opened below the volume's
//! root, without following, before it is changed.

use std::ffi::OsStr;
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, Dir, FileType, Gid, Mode, OFlags, ResolveFlags};

const READ_ONLY: u32 = 0o440;
const READ_WRITE: u32 = 0o660;
const ENTER: u32 = 0o110;
const SET_GID: u32 = 0o2000;

/// Like the standard library's, but it names an id that the user namespace of an engine without root lacks.
pub fn chown(path: &Path, user: Option<u32>, group: Option<u32>) -> std::io::Result<()> {
    std::os::unix::fs::chown(path, user, group).map_err(|error| match user.max(group) {
        Some(id) if error.kind() == std::io::ErrorKind::InvalidInput => std::io::Error::other(format!(
            "cannot give a file to the id {id}: {error}; without root, runAsUser and fsGroup must fit the size of your range in \
             /etc/subuid and /etc/subgid"
        )),
        _ => error,
    })
}

/// The permissions that a file or directory gets. Pure. After pkg/volume/volume_linux.go of Kubernetes.
pub fn mode(before: u32, directory: bool, read_only: bool) -> u32 {
    let more = if read_only { READ_ONLY } else { READ_WRITE };
    before | more | if directory { SET_GID | ENTER } else { 0 }
}

/// Whether all of the volume may be taken as right because its root is.
fn root_is_right(root: &OwnedFd, group: u32, read_only: bool) -> std::io::Result<bool> {
    let stat = rustix::fs::fstat(root)?;
    let bits = stat.st_mode & 0o7777;
    Ok(stat.st_gid == group && bits == mode(bits, true, read_only))
}

/// Does it. `only_on_mismatch`: nothing where the root is right already (`fsGroupChangePolicy: OnRootMismatch`).
pub fn give(root: &Path, group: u32, read_only: bool, only_on_mismatch: bool) -> std::io::Result<()> {
    let top = rustix::fs::open(root, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
    if only_on_mismatch && root_is_right(&top, group, read_only)? {
        return Ok(());
    }
    let mut left = vec![PathBuf::from(".")];
    while let Some(below) = left.pop() {
        let directory = match open(&top, &below, OFlags::RDONLY | OFlags::DIRECTORY) {
            Err(rustix::io::Errno::NOENT | rustix::io::Errno::NOTDIR | rustix::io::Errno::LOOP) => continue,
            opened => opened?,
        };
        for entry in Dir::read_from(&directory)? {
            let name = entry?.file_name().to_bytes().to_vec();
            if name == b"." || name == b".." {
                continue;
            }
            let path = below.join(OsStr::from_bytes(&name));
            let file = match open(&top, &path, OFlags::PATH) {
                Err(rustix::io::Errno::NOENT) => continue,
                // A link: it is the link that gets the group.
                Err(rustix::io::Errno::LOOP) => {
                    log_refusal(rustix::fs::chownat(&directory, name.as_slice(), None, Some(Gid::from_raw(group)), AtFlags::SYMLINK_NOFOLLOW));
                    continue;
                }
                opened => opened?,
            };
            if change(rustix::fd::AsFd::as_fd(&file), group, read_only)? {
                left.push(path);
            }
        }
    }
    // The root last: a process that is killed before leaves a mismatch.
    change(rustix::fd::AsFd::as_fd(&top), group, read_only).map(|_| ())
}

fn open(top: &OwnedFd, below: &Path, flags: OFlags) -> rustix::io::Result<OwnedFd> {
    let resolve = ResolveFlags::BENEATH | ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_MAGICLINKS;
    rustix::fs::openat2(top, below, flags | OFlags::CLOEXEC | OFlags::NOFOLLOW, Mode::empty(), resolve)
}

/// Whether it is a directory.
fn change(file: BorrowedFd<'_>, group: u32, read_only: bool) -> std::io::Result<bool> {
    let stat = rustix::fs::fstat(file)?;
    let kind = FileType::from_raw_mode(stat.st_mode);
    log_refusal(rustix::fs::chownat(file, "", None, Some(Gid::from_raw(group)), AtFlags::EMPTY_PATH | AtFlags::SYMLINK_NOFOLLOW));
    if kind == FileType::Symlink {
        return Ok(false);
    }
    let wanted = mode(stat.st_mode & 0o7777, kind == FileType::Directory, read_only);
    // What is only opened as a path cannot be changed by its descriptor, but by its name.
    log_refusal(rustix::fs::chmod(format!("/proc/self/fd/{}", file.as_raw_fd()), Mode::from_raw_mode(wanted)));
    Ok(kind == FileType::Directory)
}

/// Some file systems refuse these changes, such as NFS with `root_squash`. The kubelet starts the pod all the same.
fn log_refusal(changed: rustix::io::Result<()>) {
    if let Err(error) = changed {
        tracing::info!(%error, "cannot apply fsGroup to a file");
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn the_group_may_read_and_write() {
        for (before, directory, read_only, after) in
            [(0o600, false, false, 0o660), (0o400, false, true, 0o440), (0o700, true, false, 0o2770), (0o755, true, true, 0o2755)]
        {
            assert_eq!(mode(before, directory, read_only), after, "{before:o}");
        }
    }

    #[test]
    fn links_lead_nowhere() {
        let base = tempfile::tempdir().unwrap();
        let (root, outside) = (base.path().join("volume"), base.path().join("outside"));
        std::fs::create_dir_all(root.join("a/b")).unwrap();
        std::fs::write(root.join("a/b/file"), "x").unwrap();
        std::fs::write(&outside, "x").unwrap();
        let bits = |path: &Path| path.symlink_metadata().unwrap().permissions().mode() & 0o7777;
        let set = |path: &Path, bits| std::fs::set_permissions(path, std::fs::Permissions::from_mode(bits)).unwrap();
        set(&outside, 0o600);
        set(&root.join("a/b/file"), 0o600);
        symlink(&outside, root.join("a/link")).unwrap();
        symlink("/", root.join("a/all")).unwrap();
        // A group that this process may give files to.
        let group = root.metadata().unwrap().gid();
        give(&root, group, false, false).unwrap();
        assert_eq!(bits(&root.join("a/b/file")), 0o660);
        assert_eq!(bits(&root) & 0o2770, 0o2770);
        assert_eq!(bits(&root.join("a/b")) & 0o2770, 0o2770);
        assert_eq!(bits(&outside), 0o600);
        set(&root.join("a/b/file"), 0o600);
        give(&root, group, false, true).unwrap();
        assert_eq!(bits(&root.join("a/b/file")), 0o600, "the root is right, so all is taken as right");
        give(&root, group, false, false).unwrap();
        assert_eq!(bits(&root.join("a/b/file")), 0o660);
    }

    #[test]
    fn a_file_system_that_refuses_the_group_does_not_fail_the_mount() {
        let without_privileges = std::thread::spawn(|| {
            // Acts like NFS with `root_squash`, for this thread only. It changes nothing for a user other than root.
            nix::unistd::setfsuid(65534.into());
            let volume = tempfile::tempdir_in("/tmp").unwrap();
            let file = volume.path().join("file");
            std::fs::write(&file, "x").unwrap();
            std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).unwrap();
            give(volume.path(), 54321, false, false).unwrap();
            file.metadata().unwrap()
        });
        let file = without_privileges.join().unwrap();
        assert_ne!(file.gid(), 54321);
        assert_eq!(file.mode() & 0o777, 0o660);
    }
}
