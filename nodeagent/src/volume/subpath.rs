//! A path inside a volume, resolved so that no link in it leads out.
//!
//! Containers write into volumes, so every link there is an outsider's word: the kernel resolves it without
//! leaving the volume, and what comes back is the real path of what was opened.

use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, ResolveFlags};

use crate::runtime::host::within;

/// The real path of `below` in `volume`, a path of the machine with its root at `machine`. Missing directories are made, with the
/// permissions of `volume`. A link that leads out of the volume is an error.
pub fn resolve(machine: &Path, volume: &Path, below: &str) -> std::io::Result<PathBuf> {
    let root = within(machine, volume);
    match beneath(&root, Path::new(below)) {
        // The kernel refuses every absolute link, but one in a hostPath volume may well lead back into it.
        Err(error) if error.kind() == std::io::ErrorKind::CrossesDevices => {
            let target = within(machine, &volume.join(below));
            beneath(&root, target.strip_prefix(&root).map_err(|_| std::io::Error::other("a link leads out of the volume"))?)
        }
        found => found,
    }
}

fn beneath(root: &Path, below: &Path) -> std::io::Result<PathBuf> {
    let top = rustix::fs::open(root, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
    let inside = |path: &Path| -> rustix::io::Result<OwnedFd> {
        let flags = OFlags::PATH | OFlags::CLOEXEC;
        rustix::fs::openat2(top.as_fd(), path, flags, Mode::empty(), ResolveFlags::BENEATH | ResolveFlags::NO_MAGICLINKS)
    };
    let mode = Mode::from_raw_mode(rustix::fs::fstat(&top)?.st_mode & 0o7777);
    let mut done = PathBuf::new();
    let mut last: Option<OwnedFd> = None;
    for part in below.components() {
        if !matches!(part, std::path::Component::Normal(_)) {
            let text = format!("unacceptable path {}: it has to be relative and without '..'", below.display());
            return Err(std::io::Error::new(std::io::ErrorKind::InvalidInput, text));
        }
        done.push(part);
        last = Some(match inside(&done) {
            Ok(found) => found,
            Err(rustix::io::Errno::NOENT) => {
                let parent = last.as_ref().map_or(top.as_fd(), |parent| parent.as_fd());
                rustix::fs::mkdirat(parent, part.as_os_str(), mode)?;
                let made = inside(&done)?;
                // The process's mask may have taken bits away.
                let own = format!("/proc/self/fd/{}", made.as_raw_fd());
                rustix::fs::chmod(own.as_str(), mode)?;
                made
            }
            Err(error) => return Err(error.into()),
        });
    }
    let found = last.as_ref().map_or(top.as_fd(), |found| found.as_fd());
    std::fs::read_link(format!("/proc/self/fd/{}", found.as_raw_fd()))
}

/// The text of a file in `root`; `None` where there is none. What is no ordinary file or has more than `most` bytes is an error.
pub fn read(root: &Path, below: &str, most: u64) -> std::io::Result<Option<String>> {
    use std::io::Read as _;
    let top = rustix::fs::open(root, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
    // A pipe must not hold up who opens it.
    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let found = match rustix::fs::openat2(top, below, flags, Mode::empty(), ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS) {
        Ok(found) => std::fs::File::from(found),
        Err(rustix::io::Errno::NOENT) => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let wrong = |what: &str| std::io::Error::new(std::io::ErrorKind::InvalidData, what.to_owned());
    let meta = found.metadata()?;
    if !meta.is_file() || meta.len() > most {
        return Err(wrong("not an ordinary file of bearable size"));
    }
    let mut bytes = Vec::new();
    found.take(most).read_to_end(&mut bytes)?;
    String::from_utf8(bytes).map(Some).map_err(|_| wrong("not a text"))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn links_do_not_lead_out() {
        let directory = tempfile::tempdir().unwrap();
        let machine = directory.path().canonicalize().unwrap();
        let root = machine.join("volume");
        std::fs::create_dir_all(root.join("real")).unwrap();
        std::fs::create_dir_all(machine.join("real")).unwrap();
        for (target, name) in [("real", "in"), ("/volume/real", "back"), ("/real", "out"), ("../real", "up")] {
            symlink(target, root.join(name)).unwrap();
        }
        let find = |below: &str| resolve(&machine, Path::new("/volume"), below).ok();
        assert_eq!(find(""), Some(root.clone()));
        assert_eq!(find("in/new"), Some(root.join("real/new")));
        assert_eq!(find("back/other"), Some(root.join("real/other")));
        assert!(root.join("real/new").is_dir() && root.join("real/other").is_dir());
        for below in ["../x", "out", "out/new", "up", "up/new"] {
            assert_eq!(find(below), None, "{below}");
        }
        assert!(!machine.join("real/new").exists());
    }

    #[test]
    fn only_small_ordinary_files_inside_are_read() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path().canonicalize().unwrap().join("volume");
        std::fs::create_dir_all(root.join("folder")).unwrap();
        std::fs::write(directory.path().join("secret"), "outside").unwrap();
        std::fs::write(root.join("file"), "inside").unwrap();
        symlink("../secret", root.join("out")).unwrap();
        symlink("file", root.join("in")).unwrap();
        assert_eq!(read(&root, "in", 100).unwrap().as_deref(), Some("inside"));
        assert_eq!(read(&root, "none", 100).unwrap(), None);
        assert_eq!(read(&root, "out", 100).unwrap(), None, "the link is followed below the volume");
        assert!(read(&root, "file", 3).is_err() && read(&root, "folder", 100).is_err());
    }
}
