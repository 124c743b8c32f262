//! StorageObjectInUseProtection: new claims, volumes and VolumeAttributesClasses get the finalizer that keeps them while
//! they are in use. The controllers take it away. Pure.

use serde_json::Value;

use crate::request::{Operation, Review};
use crate::value;

/// Adds the finalizer.
pub fn admit(review: &Review<'_>, object: &mut Value) {
    if review.operation != Operation::Create {
        return;
    }
    let names = review.target.kind.names();
    let finalizer = if review.is("persistentvolumeclaims") {
        balsa_api::volume_matching::CLAIM_PROTECTION
    } else if review.is("persistentvolumes") {
        "kubernetes.io/pv-protection"
    } else if (names.group, names.plural) == ("storage.k8s.io", "volumeattributesclasses") {
        "kubernetes.io/vac-protection"
    } else {
        return;
    };
    add(object, finalizer);
}

fn add(object: &mut Value, finalizer: &str) {
    let mut finalizers = value::finalizers(object);
    if !finalizers.iter().any(|one| one == finalizer) {
        finalizers.push(finalizer.to_owned());
        value::set_finalizers(object, &finalizers);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn once_and_last() {
        let mut object = json!({"metadata": {"name": "c", "finalizers": ["a/b"]}});
        add(&mut object, "x");
        add(&mut object, "x");
        assert_eq!(object["metadata"]["finalizers"], json!(["a/b", "x"]));
    }
}
