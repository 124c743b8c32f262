//! How full the volumes of claims are, for `kubelet_volume_stats_*`.
//!
//! A volume is measured when somebody asks, once a minute at most, and by itself: one that hangs holds up no other.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use balsa_process::lock::Mutex;
use balsa_process::task;
use tokio::time::Instant;

use super::disks::{FRESH, PATIENCE};
use crate::disk;
use crate::runtime::{Occupied, Space};
use crate::volume::host::on_host;
use crate::volume::ledger::{Claims, Files};

/// One volume, measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fill {
    /// Of its file system.
    pub space: Space,
    /// By its files.
    pub used: Occupied,
}

#[derive(Default)]
struct Known {
    looked: Option<Instant>,
    looking: bool,
    fill: Option<Fill>,
}

type Slot = Arc<Mutex<Known>>;

/// Measures, and remembers by namespace and name of the claim.
#[derive(Default)]
pub struct Fills(Mutex<BTreeMap<(String, String), Slot>>);

impl Fills {
    /// What is known of these claims; others are forgotten.
    pub async fn of(&self, claims: Claims) -> Vec<((String, String), Fill)> {
        let mut looks = Vec::new();
        self.0.lock().retain(|claim, _| claims.contains_key(claim));
        for (claim, files) in claims {
            let slot = self.0.lock().entry(claim).or_default().clone();
            let mut known = slot.lock();
            if !known.looking && known.looked.is_none_or(|looked| looked.elapsed() >= FRESH) {
                known.looking = true;
                let slot = slot.clone();
                looks.push(task::spawn_blocking(move || {
                    let fill = measure(&files).ok();
                    *slot.lock() = Known { looked: Some(Instant::now()), looking: false, fill };
                }));
            }
        }
        // They go on when nobody waits any more.
        let _ = tokio::time::timeout(PATIENCE, futures::future::join_all(looks)).await;
        self.0.lock().iter().filter_map(|(claim, slot)| Some((claim.clone(), slot.lock().fill?))).collect()
    }
}

/// Blocking.
fn measure(files: &Files) -> io::Result<Fill> {
    match files {
        Files::Directory(path) => Ok(Fill { space: disk::space(path)?, used: disk::occupied(path)? }),
        Files::FileSystem(path) => {
            let path = on_host(path);
            let stat = rustix::fs::statvfs(&path)?;
            let bytes = stat.f_blocks.saturating_sub(stat.f_bfree).saturating_mul(stat.f_frsize);
            Ok(Fill { space: disk::space(&path)?, used: Occupied { bytes, inodes: stat.f_files.saturating_sub(stat.f_ffree) } })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_directory_is_measured_remembered_and_forgotten() {
        let (folder, fills) = (tempfile::tempdir().unwrap(), Fills::default());
        std::fs::write(folder.path().join("file"), vec![1; 50_000]).unwrap();
        let claims: Claims = [(("n".to_owned(), "data".to_owned()), Files::Directory(folder.path().into()))].into();
        let mut found = Vec::new();
        while found.is_empty() {
            found = fills.of(claims.clone()).await;
        }
        let Fill { space, used } = found[0].1;
        assert!((50_000..500_000).contains(&used.bytes) && used.inodes == 2 && space.capacity > used.bytes, "{found:?}");
        std::fs::remove_file(folder.path().join("file")).unwrap();
        assert_eq!(fills.of(claims).await, found, "nobody looks again so soon");
        assert_eq!(fills.of(Claims::new()).await, []);
    }
}
