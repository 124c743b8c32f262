//! The Deployments, StatefulSets and DaemonSets of a namespace, as far as experiments and advice need them.

use std::collections::BTreeMap;

use anyhow::Result;
use k8s_openapi::api::core::v1::{Container, PodTemplateSpec};
use serde_json::Value;

use crate::cluster::{Cluster, collection};
use crate::pods::{Name, Owner};

#[derive(Debug, Clone)]
pub struct Workload {
    pub owner: Owner,
    /// `None` for a DaemonSet.
    pub replicas: Option<u64>,
    pub template: PodTemplateSpec,
}

impl Workload {
    pub fn labels(&self) -> Option<&BTreeMap<String, String>> {
        self.template.metadata.as_ref()?.labels.as_ref()
    }

    pub fn containers(&self) -> &[Container] {
        self.template.spec.as_ref().map_or(&[], |spec| &spec.containers)
    }
}

pub async fn list(cluster: &Cluster, namespace: &str) -> Result<Vec<Workload>> {
    let mut all = Vec::new();
    for kind in ["deployment", "statefulset", "daemonset"] {
        let list: Value = cluster.get(&collection("apps/v1", namespace, &format!("{kind}s"))).await?;
        for item in list["items"].as_array().into_iter().flatten() {
            let (name, spec) = (Name(item["metadata"]["name"].as_str().unwrap_or_default().to_owned()), &item["spec"]);
            let template = serde_json::from_value(spec["template"].clone())?;
            all.push(Workload { owner: Owner { kind, name }, replicas: spec["replicas"].as_u64(), template });
        }
    }
    Ok(all)
}
