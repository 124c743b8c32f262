//! Keeps a killed process or pod from starting again while a fault lasts (docs/reference/FAULTS.md).
//!
//! A hold is a file in the root of the process, or of the pod's node agent, with one name on each line. Its injector keeps rewriting
//! it. The injector cannot reach the root of a process that has exited, so a hold's age counts from when the waiting process sees it.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

/// Below the root of a process. Only root can create it.
pub const FOLDER: &str = "balsa-fault-holds";
/// The name of the process itself. That of a pod is `namespace/name`.
pub const SELF: &str = "self";
/// A hold that is not rewritten for this long is removed.
pub const LEASE: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(50);

/// For each hold: when it was written, and when that was first seen.
#[derive(Default)]
struct Seen(HashMap<PathBuf, (SystemTime, Instant)>);

impl Seen {
    fn is_held(&mut self, root: &Path, name: &str, now: Instant) -> bool {
        let mut is_held = false;
        for file in fs::read_dir(root.join(FOLDER)).into_iter().flatten().flatten().map(|entry| entry.path()) {
            let Ok(written) = fs::metadata(&file).and_then(|metadata| metadata.modified()) else { continue };
            let seen = self.0.entry(file.clone()).or_insert((written, now));
            if seen.0 != written {
                *seen = (written, now);
            }
            if now.duration_since(seen.1) >= LEASE {
                fs::remove_file(file).ok();
            } else {
                is_held |= fs::read_to_string(file).is_ok_and(|names| names.lines().any(|line| line == name));
            }
        }
        is_held
    }
}

/// Returns when no fault holds this process down.
pub fn wait_for_self() {
    let mut seen = Seen::default();
    while seen.is_held(Path::new("/"), SELF, Instant::now()) {
        std::thread::sleep(POLL);
    }
}

/// Returns when no fault holds this pod down.
pub async fn wait_for_pod(namespace: &str, name: &str) {
    if crate::simulation::current().is_some() {
        return;
    }
    let pod = format!("{namespace}/{name}");
    let mut seen = Seen::default();
    while seen.is_held(Path::new("/"), &pod, Instant::now()) {
        tokio::time::sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_lasts_while_it_is_rewritten_and_only_for_its_names() {
        let root = tempfile::tempdir().unwrap();
        let file = root.path().join(FOLDER).join("a");
        let start = Instant::now();
        let mut seen = Seen::default();
        assert!(!seen.is_held(root.path(), "shop/db-1", start));
        fs::create_dir(root.path().join(FOLDER)).unwrap();
        fs::write(&file, "shop/db-1\nshop/db-20").unwrap();
        assert!(seen.is_held(root.path(), "shop/db-1", start));
        assert!(!seen.is_held(root.path(), "shop/db-2", start));
        fs::File::open(&file).unwrap().set_modified(SystemTime::now() + LEASE).unwrap();
        assert!(seen.is_held(root.path(), "shop/db-1", start + LEASE));
        assert!(!seen.is_held(root.path(), "shop/db-1", start + LEASE * 2));
        assert!(!file.exists());
    }
}
