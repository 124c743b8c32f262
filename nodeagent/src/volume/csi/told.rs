//! What a driver is told about a volume and a pod. Pure. After pkg/volume/csi of Kubernetes.

use std::collections::BTreeMap;

use balsa_proto::csi::VolumeCapability;
use balsa_proto::csi::volume_capability::access_mode::Mode;
use balsa_proto::csi::volume_capability::{AccessMode, AccessType, MountVolume};
use k8s_openapi::api::core::v1::Pod;
use serde_json::json;

use crate::api::Token;
use crate::view;

/// How a volume may be used. `several`: the driver tells pods of one node apart (SINGLE_NODE_MULTI_WRITER).
pub fn mode(access: Option<&str>, several: bool) -> Mode {
    match (access, several) {
        (Some("ReadOnlyMany"), _) => Mode::MultiNodeReaderOnly,
        (Some("ReadWriteMany"), _) => Mode::MultiNodeMultiWriter,
        (Some("ReadWriteOncePod"), true) => Mode::SingleNodeSingleWriter,
        (_, true) => Mode::SingleNodeMultiWriter,
        (_, false) => Mode::SingleNodeWriter,
    }
}

/// A file system for containers. `group`: only for drivers that give volumes to groups themselves.
pub fn capability(mode: Mode, fs_type: &str, flags: &[String], group: Option<u32>) -> VolumeCapability {
    VolumeCapability {
        access_mode: Some(AccessMode { mode: mode.into() }),
        access_type: Some(AccessType::Mount(MountVolume {
            fs_type: fs_type.to_owned(),
            mount_flags: flags.to_vec(),
            volume_mount_group: group.map(|group| group.to_string()).unwrap_or_default(),
        })),
    }
}

/// What a driver that asked for it (`podInfoOnMount`) learns of the pod.
pub fn pod_info(pod: &Pod, ephemeral: bool) -> BTreeMap<String, String> {
    let account = view::spec(pod).service_account_name.clone().unwrap_or_default();
    let pairs = [
        ("csi.storage.k8s.io/pod.name", view::name(pod).to_owned()),
        ("csi.storage.k8s.io/pod.namespace", view::namespace(pod).to_owned()),
        ("csi.storage.k8s.io/pod.uid", view::uid(pod).to_owned()),
        ("csi.storage.k8s.io/serviceAccount.name", account),
        ("csi.storage.k8s.io/ephemeral", ephemeral.to_string()),
    ];
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()
}

/// Where the tokens are that a driver asked for.
pub const TOKENS: &str = "csi.storage.k8s.io/serviceAccount.tokens";

/// Tokens by audience.
pub fn tokens(tokens: &BTreeMap<String, Token>) -> String {
    let one = |token: &Token| json!({"token": token.token, "expirationTimestamp": token.expires_at.to_string()});
    let all: serde_json::Map<_, _> = tokens.iter().map(|(audience, token)| (audience.clone(), one(token))).collect();
    serde_json::Value::Object(all).to_string()
}

/// Whether the pod's group gets the volume: the driver's policy, and for the default one a volume with a file system
/// that one node has.
pub fn group_applies(policy: &str, fs_type: &str, access: &[String]) -> bool {
    match policy {
        "None" => false,
        "File" => true,
        _ => !fs_type.is_empty() && access.iter().any(|mode| mode == "ReadWriteOnce" || mode == "ReadWriteOncePod"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modes_and_groups() {
        let table = [
            (Some("ReadWriteOnce"), false, Mode::SingleNodeWriter),
            (Some("ReadWriteOnce"), true, Mode::SingleNodeMultiWriter),
            (Some("ReadWriteOncePod"), false, Mode::SingleNodeWriter),
            (Some("ReadWriteOncePod"), true, Mode::SingleNodeSingleWriter),
            (Some("ReadOnlyMany"), true, Mode::MultiNodeReaderOnly),
            (Some("ReadWriteMany"), false, Mode::MultiNodeMultiWriter),
            (None, false, Mode::SingleNodeWriter),
        ];
        for (access, several, wanted) in table {
            assert_eq!(mode(access, several), wanted, "{access:?} {several}");
        }
        let once = ["ReadWriteOnce".to_owned()];
        assert!(group_applies("ReadWriteOnceWithFSType", "ext4", &once));
        assert!(!group_applies("ReadWriteOnceWithFSType", "", &once));
        assert!(!group_applies("ReadWriteOnceWithFSType", "ext4", &["ReadWriteMany".to_owned()]));
        assert!(group_applies("File", "", &[]) && !group_applies("None", "ext4", &once));
    }
}
