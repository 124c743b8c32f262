//! Decides which claims a pod lacks.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::common::owners::Owner;
use crate::common::{claims, pods};

/// One claim.
#[derive(Debug, Clone, PartialEq)]
pub enum Action {
    /// Make it, for this volume.
    Create {
        /// Name of the volume.
        volume: String,
        /// The claim.
        claim: Box<PersistentVolumeClaim>,
    },
    /// Its name belongs to another claim: text for a person.
    Taken(String),
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Create { claim, .. } => write!(f, "create {}", claim.metadata.name.as_deref().unwrap_or_default()),
            Self::Taken(text) => f.write_str(text),
        }
    }
}

/// `present`: claims of the pod's namespace by name. Nothing more is made after a name that is taken.
pub fn plan(pod: &Pod, present: &BTreeMap<String, Arc<PersistentVolumeClaim>>) -> Vec<Action> {
    let mut actions = Vec::new();
    if pods::is_terminating(pod) {
        return actions;
    }
    for volume in pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten()) {
        let Some(source) = &volume.ephemeral else { continue };
        let name = claims::of_ephemeral(pod, &volume.name);
        match present.get(&name) {
            Some(claim) if claims::is_for_pod(pod, claim) => {}
            Some(_) => {
                let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
                let owner = format!("{namespace}/{}", pods::name(pod));
                let problem = format!("PVC {namespace}/{name} was not created for pod {owner} (pod is not owner)");
                actions.push(Action::Taken(format!("ephemeral volume {}: {problem}", volume.name)));
                return actions;
            }
            None => {
                let template = source.volume_claim_template.clone().unwrap_or_default();
                let meta = template.metadata.unwrap_or_default();
                let owner = Owner::of(pod).controller_reference();
                let metadata = ObjectMeta {
                    name: Some(name),
                    namespace: pod.metadata.namespace.clone(),
                    annotations: meta.annotations,
                    labels: meta.labels,
                    owner_references: Some(vec![owner]),
                    ..ObjectMeta::default()
                };
                let claim = PersistentVolumeClaim { metadata, spec: Some(template.spec), status: None };
                actions.push(Action::Create { volume: volume.name.clone(), claim: Box::new(claim) });
            }
        }
    }
    actions
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cluster_tests::typed;

    #[test]
    fn one_claim_per_ephemeral_volume() {
        let volume = |name: &str| json!({"name": name, "ephemeral": {"volumeClaimTemplate": {"metadata": {"labels": {"a": "b"}},
            "spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "s"}}}});
        let pod: Pod = typed(json!({"metadata": {"name": "p", "namespace": "n", "uid": "u"},
            "spec": {"containers": [], "volumes": [volume("x"), {"name": "e", "emptyDir": {}}, volume("y")]}}));
        let shown = |present: &BTreeMap<_, _>| plan(&pod, present).iter().map(ToString::to_string).collect::<Vec<_>>();
        let mut present = BTreeMap::new();
        assert_eq!(shown(&present), ["create p-x", "create p-y"]);
        let Action::Create { claim, volume } = &plan(&pod, &present)[0] else { panic!() };
        assert_eq!((volume.as_str(), claim.metadata.labels.as_ref().unwrap()["a"].as_str()), ("x", "b"));
        present.insert("p-x".to_owned(), Arc::new(PersistentVolumeClaim::clone(claim)));
        assert_eq!(shown(&present), ["create p-y"]);
        let mut other = PersistentVolumeClaim::clone(claim);
        other.metadata.owner_references = None;
        present.insert("p-x".to_owned(), Arc::new(other));
        assert_eq!(shown(&present), ["ephemeral volume x: PVC n/p-x was not created for pod n/p (pod is not owner)"]);
    }
}
