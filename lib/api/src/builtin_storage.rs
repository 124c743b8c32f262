//! The storage that every cluster has: names on which the controllers, the node agents and the first objects agree.
//!
//! A built-in volume is a PersistentVolume with a CSI source of one of these drivers. The node's agent keeps the data in
//! a directory that has the volume's handle as its name; what it has on its disk it says in an annotation of its CSINode
//! before it makes the directory, and until it has removed it. What is to go the controllers say in another one.

use std::collections::BTreeSet;

/// Driver and provisioner of directories on one node's disk.
pub const NODE_LOCAL: &str = "node-local.balsa.io";

/// Driver and provisioner of directories that all nodes share.
pub const SHARED: &str = "shared.balsa.io";

/// Volume attribute: the node that has a node-local volume.
pub const NODE_ATTRIBUTE: &str = "balsa.io/node";

/// Parameter of a node-local class, and attribute of its volumes: with `true`, each has a disk that faults can act on.
pub const CHAOS_DISK: &str = "balsa.io/chaos-disk";

/// The built-in class with that parameter.
pub const CHAOS_CLASS: &str = "chaos";

/// Annotation of a CSINode, written by its agent: handles of volumes that have data there, with commas between.
pub const HELD: &str = "volumes.balsa.io/held";

/// Annotation of a CSINode, written by the controllers: handles of volumes whose data is to be removed there.
pub const REMOVE: &str = "volumes.balsa.io/remove";

/// Annotation of a CSINode, written by its agent: handles of the local and shared directories that it last found on disk.
pub const PRESENT: &str = "volumes.balsa.io/present";

/// Annotation of a PersistentVolume, written by the controllers: `true` once its directory has existed, `false` before.
/// While it is `true`, no agent creates the directory. A user sets it to `false` to start again with an empty one.
pub const INITIALIZED: &str = "volumes.balsa.io/initialized";

/// What a user can do when the directory of the PersistentVolume `volume` is missing.
pub fn missing_data_remedy(volume: &str) -> String {
    format!(
        "restore a snapshot (`balsa snapshot list`), put the directory back, or start empty with \
         `kubectl annotate pv {volume} {INITIALIZED}=false --overwrite`"
    )
}

/// Whether a driver or provisioner is built in.
pub fn is_builtin(driver: &str) -> bool {
    driver == NODE_LOCAL || driver == SHARED
}

/// Whether a directory may be called so: lower-case letters, digits, `-` and `.`, beginning with a letter or digit, at
/// most 253 bytes.
pub fn is_handle(text: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    text.len() <= 253 && text.bytes().next().is_some_and(plain) && text.bytes().all(|byte| plain(byte) || byte == b'-' || byte == b'.')
}

/// The handles in an annotation's value. What is no handle is left out.
pub fn handles(value: &str) -> BTreeSet<String> {
    value.split(',').map(str::trim).filter(|handle| is_handle(handle)).map(str::to_owned).collect()
}

/// An annotation's value of these handles.
pub fn text(handles: &BTreeSet<String>) -> String {
    handles.iter().map(String::as_str).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handle_cannot_lead_out_of_its_folder() {
        for good in ["pvc-1b2c", "a", "a.b"] {
            assert!(is_handle(good), "{good}");
        }
        for bad in ["", ".", "..", "../a", "a/b", "A", "-a", "a,b", "a b"] {
            assert!(!is_handle(bad), "{bad}");
        }
        let some = handles("b, a,,../x,a");
        assert_eq!(text(&some), "a,b");
        assert_eq!(handles(&text(&some)), some);
        assert!(handles("").is_empty());
    }
}
