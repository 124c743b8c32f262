//! Resolves paths of the host from inside the node agent's container.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The kernel's limit on symlinks in one path.
const MAX_LINKS: usize = 40;

/// The host's root directory: a mount in our container; else the root of PID 1, which AppArmor may forbid; else `/`.
pub fn machine_root() -> &'static Path {
    let readable = |root: &&Path| root.read_dir().is_ok_and(|mut entries| entries.next().is_some());
    let places = ["/host/root", "/proc/1/root"].map(Path::new);
    places.into_iter().find(|root| readable(root)).unwrap_or_else(|| Path::new("/"))
}

/// The machine's path as this process sees it.
pub fn on_host(path: &Path) -> PathBuf {
    within(machine_root(), path)
}

/// Resolves `path` below `root`, following symlinks (such as `/var/run`) as a chroot would. Missing components are kept.
pub fn within(root: &Path, path: &Path) -> PathBuf {
    let parts = |path: &Path| -> Vec<OsString> { path.components().rev().map(|part| part.as_os_str().to_owned()).collect() };
    let mut found = PathBuf::new();
    let mut rest = parts(path);
    let mut links = 0;
    while let Some(part) = rest.pop() {
        match part.as_encoded_bytes() {
            b"/" => found.clear(),
            b"." => {}
            b".." => drop(found.pop()),
            _ => {
                let next = found.join(&part);
                match std::fs::read_link(root.join(&next)) {
                    Ok(target) if links < MAX_LINKS => {
                        links += 1;
                        rest.extend(parts(&target));
                    }
                    _ => found = next,
                }
            }
        }
    }
    root.join(found)
}
