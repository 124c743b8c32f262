//! When data may be removed: every reclaim policy, phase, reference to a claim and order of deletion.

use std::sync::Arc;

use balsa_api::builtin_storage::INITIALIZED;
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use serde_json::json;

use crate::persistent_volume::plan::{Action, VolumeView, plan_volume};
use crate::persistent_volume::{DATA_FINALIZER, PROVISIONED_BY};

/// What a volume's reference leads to.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Claim {
    None,
    Reserved,
    Gone,
    Bound,
    BoundElsewhere,
}

fn view(policy: &str, phase: &str, claim: Claim, is_deleted: bool, has_finalizer: bool) -> VolumeView {
    let reference = match claim {
        Claim::None => json!(null),
        Claim::Reserved => json!({"namespace": "default", "name": "c"}),
        _ => json!({"namespace": "default", "name": "c", "uid": "u"}),
    };
    let volume: PersistentVolume = serde_json::from_value(json!({
        "metadata": {"name": "v", "uid": "v", "annotations": {PROVISIONED_BY: "node-local.balsa.io", INITIALIZED: "true"},
            "deletionTimestamp": is_deleted.then_some("2026-01-01T00:00:00Z"),
            "finalizers": if has_finalizer { json!([DATA_FINALIZER]) } else { json!([]) }},
        "spec": {"persistentVolumeReclaimPolicy": policy, "claimRef": reference,
            "csi": {"driver": "node-local.balsa.io", "volumeHandle": "v"}},
        "status": {"phase": phase}}))
    .unwrap();
    let named = if claim == Claim::Bound { "v" } else { "other" };
    let living: PersistentVolumeClaim = serde_json::from_value(
        json!({"metadata": {"name": "c", "namespace": "default", "uid": "u"}, "spec": {"volumeName": named}}),
    )
    .unwrap();
    VolumeView {
        volume: Arc::new(volume),
        claim: matches!(claim, Claim::Bound | Claim::BoundElsewhere).then(|| Arc::new(living)),
        holders: vec!["n1".to_owned()],
        used_by: Vec::new(),
        reports: Default::default(),
    }
}

#[test]
fn data_goes_only_where_the_policy_says_so_and_no_claim_has_it() {
    let mut removed = 0;
    for policy in ["Retain", "Delete", "Recycle"] {
        for phase in ["Pending", "Available", "Bound", "Released", "Failed"] {
            for claim in [Claim::None, Claim::Reserved, Claim::Gone, Claim::Bound, Claim::BoundElsewhere] {
                for (is_deleted, has_finalizer) in [(false, false), (false, true), (true, false), (true, true)] {
                    let plan = plan_volume(&view(policy, phase, claim, is_deleted, has_finalizer));
                    let removes = plan
                        .actions
                        .iter()
                        .any(|action| matches!(action, Action::AskRemoval { .. } | Action::DeleteVolume { .. }));
                    let may = policy == "Delete" && claim != Claim::Bound;
                    assert!(
                        may || !removes,
                        "{policy} {phase} {claim:?} deleted={is_deleted} finalizer={has_finalizer}: {plan:?}"
                    );
                    removed += usize::from(removes);
                }
            }
        }
    }
    assert!(removed > 0, "a policy of Delete removes data");
}
