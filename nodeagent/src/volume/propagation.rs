//! Makes a directory of the engine's host one whose mounts are shared with containers, as storage drivers need it: what
//! one mounts below it, the engine and other containers see. Also mounts and unmounts there.
//!
//! It is done in the host's mount namespace by a thread of its own, which ends with it: a thread that has another mount
//! namespace than the process can do nothing else.

use std::path::{Path, PathBuf};

use balsa_disk::machine;
use nix::mount::{MntFlags, MsFlags, mount, umount2};

use crate::files::table::moved;
use crate::runtime::host::{machine_process, machine_root, mount_point, mounts_below, on_host};

const NONE: Option<&str> = None;

/// Which mount a path is on, and whether it is shared, from the text of a `mountinfo`. Pure.
pub fn mount_of(mountinfo: &str, path: &Path) -> Option<(PathBuf, bool)> {
    let mounts = mountinfo.lines().filter_map(|line| {
        let mut words = line.split(' ').skip(4);
        let point = mount_point(words.next()?.as_bytes());
        let shared = words.skip(1).take_while(|word| *word != "-").any(|word| word.starts_with("shared:"));
        Some((point, shared))
    });
    // Of two on one point the later covers the earlier.
    mounts.filter(|(point, _)| path.starts_with(point)).max_by_key(|(point, _)| point.components().count())
}

fn mountinfo() -> Vec<u8> {
    std::fs::read(machine_process().join("mountinfo")).unwrap_or_default()
}

/// The host's mount points at or below a path, the last mounted first.
fn mounted_below(path: &Path) -> Vec<PathBuf> {
    mounts_below(&mountinfo(), &moved(&on_host(path), machine_root(), Path::new("/")))
}

/// Whether what is mounted below a path on the host can be seen elsewhere.
pub fn is_shared(path: &Path) -> bool {
    mount_of(&String::from_utf8_lossy(&mountinfo()), path).is_some_and(|(_, shared)| shared)
}

/// Does it, where it is not so already. An `Err` says why it cannot be.
pub fn share(path: &Path) -> Result<(), String> {
    if is_shared(path) {
        return Ok(());
    }
    let shared = machine::enter(|| {
        mount(Some(path), path, NONE, MsFlags::MS_BIND, NONE)?;
        Ok(mount(NONE, path, NONE, MsFlags::MS_SHARED | MsFlags::MS_REC, NONE)?)
    });
    shared.map_err(|error| format!("the directory cannot be shared: {error:#}"))
}

/// Mounts a folder at `point` on the host, unless that has a mount.
pub fn bind(folder: &Path, point: &Path) -> Result<(), String> {
    if !mounted_below(point).is_empty() {
        return Ok(());
    }
    let bound = machine::enter(|| {
        std::fs::create_dir_all(point)?;
        Ok(mount(Some(folder), point, NONE, MsFlags::MS_BIND, NONE)?)
    });
    bound.map_err(|error| format!("cannot mount {}: {error:#}", point.display()))
}

/// Unmounts what the host has below a folder, except the mounts to `keep`.
pub fn unmount_below(folder: &Path, keep: fn(&Path) -> bool) -> Result<(), String> {
    while let Some(point) = mounted_below(folder).iter().find(|point| !keep(&moved(point, Path::new("/"), machine_root()))) {
        let unmounted = machine::enter(|| {
            umount2(point, MntFlags::MNT_DETACH)?;
            // This also detaches the copies in containers that started later, such as this agent's.
            std::fs::remove_dir(point).ok();
            Ok(())
        });
        unmounted.map_err(|error| format!("cannot unmount {}: {error:#}", point.display()))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_mount_counts() {
        let info = "22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n\
                    40 22 0:5 / /srv rw - tmpfs tmpfs rw\n\
                    41 40 0:6 / /srv/a\\040b rw,nosuid shared:9 master:1 - tmpfs tmpfs rw";
        let of = |path: &str| mount_of(info, Path::new(path)).map(|(point, shared)| (point.display().to_string(), shared));
        assert_eq!(of("/var/lib"), Some(("/".to_owned(), true)));
        assert_eq!(of("/srv/x"), Some(("/srv".to_owned(), false)));
        assert_eq!(of("/srv/a b/c"), Some(("/srv/a b".to_owned(), true)));
        assert_eq!(mount_of("", Path::new("/x")), None);
    }
}
