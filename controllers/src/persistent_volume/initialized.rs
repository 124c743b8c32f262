//! Records on a built-in volume that it has had its directory, so that no agent creates an empty one in its place. Pure.

use balsa_api::builtin_storage::{INITIALIZED, is_builtin};
use k8s_openapi::api::core::v1::PersistentVolume;

use super::annotation;

/// What the nodes report of a volume's directory.
#[derive(Debug, Clone, Copy, Default)]
pub struct Reports {
    /// A node has made it, or is about to.
    pub is_held: bool,
    /// A ready node finds it on disk. The old report of a lost node must not undo a user's wish to start empty.
    pub is_present: bool,
}

/// The handle of a built-in volume that is not marked as initialized.
pub fn unmarked(volume: &PersistentVolume) -> Option<&str> {
    let csi = volume.spec.as_ref()?.csi.as_ref()?;
    if is_builtin(&csi.driver) && annotation(&volume.metadata, INITIALIZED) != Some("true") {
        Some(&csi.volume_handle)
    } else {
        None
    }
}

/// The volume with its next mark, if that has to change.
pub fn marked(volume: &PersistentVolume, reports: Reports) -> Option<PersistentVolume> {
    unmarked(volume)?;
    let is_initialized = match annotation(&volume.metadata, INITIALIZED) {
        _ if reports.is_present => true,
        Some("false") => return None,
        // Of version 0.1, in which agents reported only what they held. Without a mark, its agent warns if it is gone.
        _ if reports.is_held => return None,
        _ => false,
    };
    let mut next = volume.clone();
    next.metadata.annotations.get_or_insert_default().insert(INITIALIZED.to_owned(), is_initialized.to_string());
    Some(next)
}

#[cfg(test)]
mod tests {
    use balsa_api::builtin_storage::SHARED;
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_volume_is_marked_once_its_directory_has_existed() {
        for (case, driver, before, is_held, is_present, expected) in [
            ("being made", SHARED, Some("false"), true, false, None),
            ("made", SHARED, Some("false"), true, true, Some("true")),
            ("lost", SHARED, Some("true"), false, false, None),
            ("used before an upgrade", SHARED, None, true, true, Some("true")),
            ("lost before an upgrade", SHARED, None, true, false, None),
            ("never used", SHARED, None, false, false, Some("false")),
            ("of a CSI driver", "example.com", None, true, true, None),
        ] {
            let annotations = before.map(|value| json!({INITIALIZED: value}));
            let volume =
                json!({"metadata": {"annotations": annotations}, "spec": {"csi": {"driver": driver, "volumeHandle": "h"}}});
            let next = marked(&from_value(volume).unwrap(), Reports { is_held, is_present });
            assert_eq!(next.as_ref().and_then(|next| annotation(&next.metadata, INITIALIZED)), expected, "{case}");
        }
    }
}
