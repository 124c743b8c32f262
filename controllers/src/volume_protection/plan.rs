//! Decides what becomes of the finalizers.

use std::fmt;

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

/// Finalizer of claims.
pub const CLAIM: &str = balsa_api::volume_matching::CLAIM_PROTECTION;
/// Finalizer of volumes.
pub const VOLUME: &str = "kubernetes.io/pv-protection";
/// Finalizer of VolumeAttributesClasses.
pub const CLASS: &str = "kubernetes.io/vac-protection";

/// The VolumeAttributesClasses that a claim wants, has or is changing to.
pub fn classes_of_claim(claim: &PersistentVolumeClaim) -> Vec<&str> {
    let status = claim.status.as_ref();
    let wanted = claim.spec.as_ref().and_then(|spec| spec.volume_attributes_class_name.as_deref());
    let current = status.and_then(|status| status.current_volume_attributes_class_name.as_deref());
    let target = status.and_then(|status| status.modify_volume_status.as_ref()?.target_volume_attributes_class_name.as_deref());
    [wanted, current, target].into_iter().flatten().collect()
}

/// The VolumeAttributesClass of a volume.
pub fn class_of_volume(volume: &PersistentVolume) -> Option<&str> {
    volume.spec.as_ref()?.volume_attributes_class_name.as_deref()
}

/// Whether one of the claims or volumes names the VolumeAttributesClass.
pub fn names_class<'a>(
    claims: impl Iterator<Item = &'a PersistentVolumeClaim>,
    volumes: impl Iterator<Item = &'a PersistentVolume>,
    name: &str,
) -> bool {
    claims.flat_map(classes_of_claim).chain(volumes.filter_map(class_of_volume)).any(|one| one == name)
}

/// What to do with the finalizers of one object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Nothing.
    Keep,
    /// Write this list. Taking ours away needs the certainty that nobody uses the object.
    Write {
        /// The whole list.
        finalizers: Vec<String>,
        /// Ours is taken away.
        lets_go: bool,
    },
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Keep => f.write_str("keep"),
            Self::Write { finalizers, .. } => write!(f, "finalizers [{}]", finalizers.join(", ")),
        }
    }
}

/// `used`: as far as the caches know.
pub fn plan(meta: &ObjectMeta, own: &str, used: bool) -> Step {
    let mut finalizers = meta.finalizers.clone().unwrap_or_default();
    let has = finalizers.iter().any(|one| one == own);
    match (meta.deletion_timestamp.is_some(), has) {
        (true, true) if !used => {
            finalizers.retain(|one| one != own);
            Step::Write { finalizers, lets_go: true }
        }
        (false, false) => {
            finalizers.push(own.to_owned());
            Step::Write { finalizers, lets_go: false }
        }
        _ => Step::Keep,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::time;
    use crate::testing::at;

    #[test]
    fn what_is_used_stays() {
        let meta = |going: bool, finalizers: &[&str]| ObjectMeta {
            deletion_timestamp: if going { time::api(at(0)) } else { None },
            finalizers: Some(finalizers.iter().map(|one| (*one).to_owned()).collect()),
            ..ObjectMeta::default()
        };
        let table = [
            (meta(false, &[]), false, "finalizers [kubernetes.io/pvc-protection]"),
            (meta(false, &["a"]), true, "finalizers [a, kubernetes.io/pvc-protection]"),
            (meta(false, &[CLAIM]), false, "keep"),
            (meta(true, &[CLAIM]), true, "keep"),
            (meta(true, &["a", CLAIM, "b"]), false, "finalizers [a, b]"),
            (meta(true, &["a"]), false, "keep"),
        ];
        for (meta, used, wanted) in table {
            assert_eq!(plan(&meta, CLAIM, used).to_string(), wanted, "{meta:?}, used: {used}");
        }
    }
}
