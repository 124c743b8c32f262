//! A snapshot as one file: a gzipped tar archive with the manifest first and a checksum last.
//!
//! A file may come from a stranger, so it holds only what [`allowed`] lists: no keys, and none of a node's configuration.

mod read;
#[cfg(test)]
mod tests;
mod write;

use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use balsa_api::builtin_storage::is_handle;
use balsa_cluster::definition::layout::number_of;

use crate::manifest::{BACKUP, STATE};
pub use read::read;
pub use write::write;

/// The last entry: the hexadecimal SHA-256 of the archive up to the end of that entry's header.
const CHECKSUM: &str = "SHA256";
/// The pax record with an entry's exact attributes, as JSON. Other programs ignore a record of this name.
const ATTRIBUTES: &str = "comment";

/// What a path in a file may be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Allowed {
    Nothing,
    Folder,
    /// Balsa's processes open these, and would follow a link.
    FileOrFolder,
    /// Inside a volume: links and pipes too.
    Anything,
}

fn allowed(path: &Path) -> Allowed {
    let text = String::from_utf8_lossy(path.as_os_str().as_bytes());
    let parts = Vec::from_iter(text.strip_suffix('/').unwrap_or(&text).split('/'));
    if parts.iter().any(|part| ["", ".", ".."].contains(part)) {
        return Allowed::Nothing;
    }
    match parts[..] {
        [BACKUP] | [STATE, "data", "observer", _, ..] => Allowed::FileOrFolder,
        [STATE] | [STATE, "data" | "nodes"] | [STATE, "data", "observer"] => Allowed::Folder,
        [STATE, "shared", ref rest @ ..] => among_volumes(rest),
        [STATE, "nodes", node, ref rest @ ..] if number_of(node, "node").is_some() => on_node(rest),
        _ => Allowed::Nothing,
    }
}

fn on_node(parts: &[&str]) -> Allowed {
    match parts {
        [] | ["pods"] | ["pods", _] => Allowed::Folder,
        // With private files, emptyDirs are where a kubelet has them.
        ["kubelet"] | ["kubelet", "pods"] | ["kubelet", "pods", _] | ["kubelet", "pods", _, "volumes"] => Allowed::Folder,
        ["kubelet", "pods", uid, "volumes", "kubernetes.io~empty-dir", rest @ ..] => {
            on_node(&[&["pods", *uid, "volumes"], rest].concat())
        }
        // In projected volumes, the agent follows links with such names.
        ["pods", _, "volumes", _, name, ..] if name.starts_with("..") => Allowed::Nothing,
        ["pods", _, "volumes", rest @ ..] | ["local-volumes", rest @ ..] => among_volumes(rest),
        _ => Allowed::Nothing,
    }
}

/// In a folder that has a folder for each volume.
fn among_volumes(parts: &[&str]) -> Allowed {
    match parts {
        [name, ..] if !is_handle(name) => Allowed::Nothing,
        [] | [_] => Allowed::Folder,
        _ => Allowed::Anything,
    }
}
