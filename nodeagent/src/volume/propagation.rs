//! Makes a directory of the engine's host one whose mounts are shared with containers, as storage drivers need it: what
//! one mounts below it, the engine and other containers see.
//!
//! It is done in the host's mount namespace by a thread of its own, which ends with it: a thread that has another mount
//! namespace than the process can do nothing else.

use std::fs::File;
use std::path::{Path, PathBuf};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};

use crate::runtime::host::machine_process;

/// Which mount a path is on, and whether it is shared, from the text of a `mountinfo`. Pure.
pub fn mount_of(mountinfo: &str, path: &Path) -> Option<(PathBuf, bool)> {
    let mounts = mountinfo.lines().filter_map(|line| {
        let mut words = line.split(' ').skip(4);
        // Spaces and their like are written in octal.
        let point = PathBuf::from(words.next()?.replace("\\040", " ").replace("\\011", "\t").replace("\\134", "\\"));
        let shared = words.skip(1).take_while(|word| *word != "-").any(|word| word.starts_with("shared:"));
        Some((point, shared))
    });
    // Of two on one point the later covers the earlier.
    mounts.filter(|(point, _)| path.starts_with(point)).max_by_key(|(point, _)| point.components().count())
}

/// Whether what is mounted below a path on the host can be seen elsewhere.
pub fn is_shared(path: &Path) -> bool {
    let info = std::fs::read_to_string(machine_process().join("mountinfo")).unwrap_or_default();
    mount_of(&info, path).is_some_and(|(_, shared)| shared)
}

/// Does it, where it is not so already. An `Err` says why it cannot be.
pub fn share(path: &Path) -> Result<(), String> {
    let info = std::fs::read_to_string(machine_process().join("mountinfo")).map_err(|error| format!("the host's mounts: {error}"))?;
    if mount_of(&info, path).is_some_and(|(_, shared)| shared) {
        return Ok(());
    }
    let host = File::open(machine_process().join("ns/mnt")).map_err(|error| format!("the host's mount namespace: {error}"))?;
    let path = path.to_owned();
    let work = std::thread::spawn(move || -> nix::Result<()> {
        // A thread that shares its working directory with others may not change its mount namespace.
        unshare(CloneFlags::CLONE_FS)?;
        setns(host, CloneFlags::CLONE_NEWNS)?;
        let none: Option<&str> = None;
        mount(Some(&path), &path, none, MsFlags::MS_BIND, none)?;
        mount(none, &path, none, MsFlags::MS_SHARED | MsFlags::MS_REC, none)
    });
    match work.join() {
        Ok(done) => done.map_err(|error| format!("the directory cannot be shared: {error}")),
        Err(_) => Err("the thread that shares the directory ended".to_owned()),
    }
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
