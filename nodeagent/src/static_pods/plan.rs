//! Which mirrors are made and removed.
//!
//! Pure. One action per name and round: a mirror that is wrong goes first, the right one comes with the next look.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;

use super::manifest::MIRROR;
use super::statics::mirrors;
use crate::view;

/// One write.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Make a mirror.
    Create(Box<Pod>),
    /// Remove one, at once.
    Delete(Arc<Pod>),
}

/// Decides. `statics` are wanted or still being stopped, `shown` what the API has on this node, `node` the Node's name
/// and UID (a mirror belongs to its node).
pub fn plan(statics: &[Arc<Pod>], shown: &[Arc<Pod>], node: (&str, &str)) -> Vec<Action> {
    let same_name = |a: &Pod, b: &Pod| view::name(a) == view::name(b) && view::namespace(a) == view::namespace(b);
    let own = shown.iter().filter(|pod| view::is_mirror(pod));
    let wrong = own.filter(|mirror| {
        let right = statics.iter().any(|pod| same_name(pod, mirror) && mirrors(mirror, pod));
        !right || view::is_deleted(mirror)
    });
    let mut actions: Vec<Action> = wrong.map(|mirror| Action::Delete(mirror.clone())).collect();
    let missing = statics.iter().filter(|pod| !view::is_deleted(pod) && !shown.iter().any(|other| same_name(pod, other)));
    actions.extend(missing.map(|pod| Action::Create(Box::new(mirror(pod, node)))));
    actions
}

/// The pod as the API shows it. Its UID there is the API server's.
fn mirror(pod: &Pod, (name, uid): (&str, &str)) -> Pod {
    let mut mirror = pod.clone();
    let hash = mirror.metadata.uid.take().unwrap_or_default();
    mirror.metadata.annotations.get_or_insert_default().insert(MIRROR.to_owned(), hash);
    mirror.metadata.owner_references = Some(vec![OwnerReference {
        api_version: "v1".to_owned(),
        kind: "Node".to_owned(),
        name: name.to_owned(),
        uid: uid.to_owned(),
        controller: Some(true),
        block_owner_deletion: None,
    }]);
    mirror.status = None;
    mirror
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, hash: &str, mirror: bool, deleted: bool) -> Arc<Pod> {
        let mut annotations = serde_json::json!({ "kubernetes.io/config.source": "file" });
        if mirror {
            annotations[MIRROR] = serde_json::json!(hash);
        }
        let time = deleted.then_some("2026-01-01T00:00:00Z");
        let uid = if mirror { "api" } else { hash };
        let value = serde_json::json!({ "metadata": { "name": name, "namespace": "ns", "uid": uid,
            "annotations": annotations, "deletionTimestamp": time }, "spec": { "containers": [] } });
        Arc::new(serde_json::from_value(value).unwrap())
    }

    fn shown(statics: &[Arc<Pod>], api: &[Arc<Pod>]) -> String {
        let actions = plan(statics, api, ("n1", "node-uid"));
        let one = |action: &Action| match action {
            Action::Create(pod) => {
                let hash = pod.metadata.annotations.as_ref().and_then(|notes| notes.get(MIRROR)).cloned().unwrap_or_default();
                assert_eq!((pod.metadata.uid.as_deref(), pod.metadata.owner_references.as_ref().map(Vec::len)), (None, Some(1)));
                format!("create {} {hash}", view::name(pod))
            }
            Action::Delete(pod) => format!("delete {}", view::name(pod)),
        };
        actions.iter().map(one).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn mirrors_follow_their_pods() {
        let own = |hash: &str| pod("a", hash, false, false);
        let api = |hash: &str| pod("a", hash, true, false);
        assert_eq!(shown(&[own("1")], &[]), "create a 1");
        assert_eq!(shown(&[own("1")], &[api("1")]), "");
        assert_eq!(shown(&[own("2")], &[api("1")]), "delete a", "its file has changed");
        assert_eq!(shown(&[own("1")], &[pod("a", "1", true, true)]), "delete a", "somebody deletes it: it comes back");
        assert_eq!(shown(&[], &[api("1")]), "delete a");
        assert_eq!(shown(&[pod("a", "1", false, true)], &[]), "", "it ends: no new mirror");
        assert_eq!(shown(&[pod("a", "1", false, true)], &[api("1")]), "", "it still has something to say");
        let stranger = Arc::new(Pod { metadata: own("9").metadata.clone(), ..Pod::default() });
        assert_eq!(shown(&[own("1")], &[stranger]), "", "the name is taken");
    }
}
