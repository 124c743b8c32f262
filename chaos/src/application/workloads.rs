//! The Deployments, StatefulSets and DaemonSets of a namespace, as far as experiments and advice need them.

use std::collections::BTreeMap;

use anyhow::Result;
use balsa_checks::record::Micros;
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::api::core::v1::{Container, PersistentVolumeClaim, Pod, PodSpec, PodTemplateSpec};
use serde_json::Value;

use super::replicas::{containers, is_serving, time_to_recover};
use super::storage::Storage;
use crate::cluster::{Cluster, collection};
use crate::pods::{Name, Owner};

#[derive(Debug, Clone)]
pub struct Workload {
    pub owner: Owner,
    /// `None` for a DaemonSet.
    pub replicas: Option<u64>,
    pub template: PodTemplateSpec,
    /// Whether a rollout starts a new pod before the old one has ended.
    pub overlaps_in_rollout: bool,
    pub storage: Storage,
    /// Whether its template or one of its pods has a grace period of 0.
    pub has_no_grace: bool,
    pub autoscaler: Option<HorizontalPodAutoscaler>,
    /// The time to allow for the replacement of one of its pods.
    pub time_to_recover: Micros,
    /// How many of its pods are ready, if the others seem to be standbys.
    pub active: Option<u16>,
}

impl Workload {
    /// `pods` are its own, and `claims` and `autoscalers` those of its namespace. Pure.
    pub fn new(
        kind: &'static str,
        object: &Value,
        pods: &[Pod],
        claims: &[PersistentVolumeClaim],
        autoscalers: &[HorizontalPodAutoscaler],
    ) -> Result<Self> {
        let name = object["metadata"]["name"].as_str().unwrap_or_default();
        let spec = &object["spec"];
        let template: PodTemplateSpec = serde_json::from_value(spec["template"].clone())?;
        let claim_templates: Option<Vec<PersistentVolumeClaim>> = serde_json::from_value(spec["volumeClaimTemplates"].clone())?;
        let claim_templates = claim_templates.unwrap_or_default();
        // Its pods differ from the template during a rollout, also a paused one, and if a webhook changes them.
        let specs: Vec<&PodSpec> = template.spec.iter().chain(pods.iter().filter_map(|pod| pod.spec.as_ref())).collect();
        let storage = specs.iter().map(|pod| Storage::of(pod, &claim_templates, claims)).reduce(Storage::join);
        let has_no_grace = specs.iter().any(|pod| pod.termination_grace_period_seconds == Some(0));
        let autoscaler = autoscalers.iter().find(|autoscaler| {
            let target = &autoscaler.spec.scale_target_ref;
            target.kind.eq_ignore_ascii_case(kind) && target.name == name
        });
        Ok(Self {
            owner: Owner { kind, name: Name(name.to_owned()) },
            replicas: spec["replicas"].as_u64(),
            template,
            overlaps_in_rollout: overlaps_in_rollout(kind, spec),
            storage: storage.unwrap_or_default(),
            has_no_grace,
            autoscaler: autoscaler.cloned(),
            time_to_recover: time_to_recover(pods),
            active: active(pods),
        })
    }

    pub fn labels(&self) -> Option<&BTreeMap<String, String>> {
        self.template.metadata.as_ref()?.labels.as_ref()
    }

    pub fn containers(&self) -> &[Container] {
        self.template.spec.as_ref().map_or(&[], |spec| &spec.containers)
    }

    /// `kubectl -n NAMESPACE VERB KIND/NAME REST`
    pub fn kubectl(&self, namespace: &str, verb: &str, rest: &str) -> String {
        format!("kubectl -n {namespace} {verb} {} {rest}", self.owner)
    }
}

/// A standby is not ready, although its containers run and have passed their startup probes.
fn active(pods: &[Pod]) -> Option<u16> {
    let has_started = |pod: &Pod| {
        let mut own =
            containers(pod).filter(|status| status.state.as_ref().is_none_or(|state| state.terminated.is_none())).peekable();
        pod.metadata.deletion_timestamp.is_none() && own.peek().is_some() && own.all(|status| status.started == Some(true))
    };
    let ready = pods.iter().filter(|pod| is_serving(pod)).count();
    let has_standbys = (1..pods.len()).contains(&ready) && pods.iter().all(has_started);
    u16::try_from(ready).ok().filter(|_| has_standbys)
}

fn overlaps_in_rollout(kind: &str, spec: &Value) -> bool {
    match kind {
        // Also with `maxSurge: 0`, which does not count pods that are terminating.
        "deployment" => spec["strategy"]["type"] != "Recreate",
        "daemonset" => {
            let strategy = &spec["updateStrategy"];
            let surge = &strategy["rollingUpdate"]["maxSurge"];
            let is_zero = surge.is_null() || *surge == 0 || *surge == "0%";
            strategy["type"] != "OnDelete" && !is_zero
        }
        _ => false,
    }
}

pub async fn list(cluster: &Cluster, namespace: &str) -> Result<Vec<Workload>> {
    let claims = cluster.list(namespace).await?;
    let autoscalers = cluster.list(namespace).await?;
    let mut pods = cluster.list::<Pod>(namespace).await?;
    pods.retain(|pod| !balsa_api::pod::is_terminal(pod));
    let mut all = Vec::new();
    for kind in ["deployment", "statefulset", "daemonset"] {
        let list: Value = cluster.api.read(&collection("apps/v1", namespace, &format!("{kind}s"))).await?;
        for item in list["items"].as_array().into_iter().flatten() {
            let owner = Owner { kind, name: Name(item["metadata"]["name"].as_str().unwrap_or_default().to_owned()) };
            let own = owner.pods_among(cluster, namespace, &pods).await?;
            all.push(Workload::new(kind, item, &own, &claims, &autoscalers)?);
        }
    }
    Ok(all)
}

/// Workloads for tests.
#[cfg(test)]
pub mod samples {
    use serde_json::{from_value, json};

    use super::*;

    /// `KIND/db` with one replica, which mounts this volume. `patch` is merged into its `spec`.
    ///
    /// The namespace has a claim for each access mode, with the mode as its name.
    pub fn with_volume(kind: &'static str, mut volume: Value, patch: Value) -> Workload {
        volume["name"] = json!("data");
        let container = json!({"name": "a", "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
        let mut spec = json!({"template": {"spec": {"containers": [container], "volumes": [volume]}}});
        if kind != "daemonset" {
            spec["replicas"] = json!(1);
        }
        merge(&mut spec, patch);
        let claim = |mode| from_value(json!({"metadata": {"name": mode}, "spec": {"accessModes": [mode]}})).unwrap();
        let claims = ["ReadWriteOnce", "ReadWriteOncePod", "ReadWriteMany", "ReadOnlyMany"].map(claim);
        Workload::new(kind, &json!({"metadata": {"name": "db"}, "spec": spec}), &[], &claims, &[]).unwrap()
    }

    pub fn claim(name: &str) -> Value {
        json!({"persistentVolumeClaim": {"claimName": name}})
    }

    /// A patch for the pod's `spec`.
    pub fn pod(spec: Value) -> Value {
        json!({"template": {"spec": spec}})
    }

    pub fn autoscaler(kind: &str, name: &str, max: i32) -> HorizontalPodAutoscaler {
        let spec = json!({"scaleTargetRef": {"kind": kind, "name": name}, "maxReplicas": max});
        from_value(json!({"metadata": {"name": "auto"}, "spec": spec})).unwrap()
    }

    fn merge(target: &mut Value, patch: Value) {
        match patch {
            Value::Object(fields) => fields.into_iter().for_each(|(key, value)| merge(&mut target[key], value)),
            value => *target = value,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::samples::autoscaler;
    use super::*;

    #[test]
    fn an_autoscaler_belongs_to_the_workload_of_its_kind_and_name() {
        let object = json!({"metadata": {"name": "web"}, "spec": {"template": {}}});
        let has = |kind, name| {
            Workload::new("deployment", &object, &[], &[], &[autoscaler(kind, name, 2)]).unwrap().autoscaler.is_some()
        };
        assert!(has("Deployment", "web"));
        assert!(!has("StatefulSet", "web"));
        assert!(!has("Deployment", "db"));
    }

    #[test]
    fn the_volumes_of_its_pods_count_beside_those_of_the_template() {
        let spec = |volume: Value| {
            let container = json!({"name": "a", "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
            json!({"containers": [container], "volumes": [volume]})
        };
        let template = spec(json!({"name": "data", "emptyDir": {}}));
        let object = json!({"metadata": {"name": "db"}, "spec": {"replicas": 1, "template": {"spec": template}}});
        let old = spec(json!({"name": "data", "persistentVolumeClaim": {"claimName": "db"}}));
        let old: Pod = serde_json::from_value(json!({"spec": old})).unwrap();
        assert_eq!(Workload::new("deployment", &object, &[], &[], &[]).unwrap().unsafe_deletion(), None);
        let workload = Workload::new("deployment", &object, &[old.clone(), old], &[], &[]).unwrap();
        assert_eq!(workload.kept_data().as_deref(), Some("claim db"));
        assert!(workload.unsafe_deletion().is_some());
    }
}
