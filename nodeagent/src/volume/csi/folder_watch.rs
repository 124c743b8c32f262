//! Waits for entries of a directory to come or go, by inotify.

use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use tokio::io::unix::AsyncFd;

/// A watch on one directory.
pub struct FolderWatch(AsyncFd<OwnedFd>);

impl FolderWatch {
    /// Fails if the directory is missing or the user has no inotify instance left.
    pub fn new(folder: &Path) -> io::Result<Self> {
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        inotify::add_watch(&events, folder, WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE)?;
        // SAFETY: an `OwnedFd` stays open and the same until it is dropped.
        Ok(Self(unsafe { AsyncFd::register(events) }?))
    }

    /// Returns on changes that no earlier call returned for.
    pub async fn changed(&self) -> io::Result<()> {
        let mut events = [0; 4096];
        let read = |events_file: &OwnedFd| Ok(rustix::io::read(events_file, &mut events[..])?);
        self.0.async_io(tokio::io::Interest::READABLE, read).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_new_and_a_removed_file_each_end_one_wait() {
        let folder = tempfile::tempdir().unwrap();
        let (watch, file) = (FolderWatch::new(folder.path()).unwrap(), folder.path().join("driver.sock"));
        for change in [|file| std::fs::write(file, ""), std::fs::remove_file] {
            assert!(watch.changed().now_or_never().is_none());
            change(&file).unwrap();
            tokio::time::timeout(Duration::from_secs(30), watch.changed()).await.unwrap().unwrap();
        }
        assert!(FolderWatch::new(&file).is_err());
    }
}
