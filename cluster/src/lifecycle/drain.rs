//! `leave`, and `up` with fewer nodes: checks that nothing is lost with the nodes that go, and waits for their drain.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Result, bail};
use balsa_api::pod::node_term;
use balsa_rest::drain::{Drain, full_name, is_unmanaged};
use balsa_rest::{Client, Tolerate as _};
use k8s_openapi::ListableResource;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::de::DeserializeOwned;

use crate::containers::pods;
use crate::lifecycle::context::Run;
use crate::plan;
use crate::state::Request;

fn name(meta: &ObjectMeta) -> &str {
    meta.name.as_deref().unwrap_or_default()
}

/// What would be lost with these nodes. Pure.
fn obstacle(leaving: &[String], nodes: &[Node], pods: &[Pod], volumes: &[PersistentVolume]) -> Option<String> {
    let is_reachable = |volume: &PersistentVolume, node: &Node| {
        let required = volume.spec.as_ref().and_then(|spec| spec.node_affinity.as_ref()?.required.as_ref());
        let labels = node.metadata.labels.clone().unwrap_or_default();
        required.is_none_or(|required| {
            required.node_selector_terms.iter().filter_map(node_term).any(|term| term.matches(&labels, name(&node.metadata)))
        })
    };
    let (going, staying): (Vec<&Node>, Vec<&Node>) =
        nodes.iter().partition(|node| leaving.iter().any(|own| own == name(&node.metadata)));
    for volume in volumes.iter().filter(|volume| !staying.iter().any(|node| is_reachable(volume, node))) {
        if let Some(node) = going.iter().find(|node| is_reachable(volume, node)) {
            let (node, volume) = (name(&node.metadata), name(&volume.metadata));
            return Some(format!(
                "{node} has the only copy of the volume {volume}: delete it and its claim first, or keep the node"
            ));
        }
    }
    let is_there =
        |pod: &Pod| pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref()).is_some_and(|node| leaving.contains(node));
    let bare: Vec<String> = pods.iter().filter(|pod| is_there(pod) && is_unmanaged(pod)).map(full_name).collect();
    (!bare.is_empty())
        .then(|| format!("no controller would recreate these pods: {}. Delete them first, or keep their nodes", bare.join(", ")))
}

struct Removal<'a> {
    run: &'a Run<'a>,
    api: Client,
}

impl<'a> Removal<'a> {
    fn new(run: &'a Run<'a>, api: Client) -> Self {
        // An eviction may wait for webhooks.
        Self { run, api: api.with_limit(Duration::from_secs(30)) }
    }

    fn list<T: ListableResource + DeserializeOwned>(&self) -> Result<Vec<T>> {
        Ok(self.run.runtime.block_on(self.api.list(""))?)
    }

    fn check(&self, numbers: Option<&RangeInclusive<u8>>, leaving: &[String]) -> Result<()> {
        numbers.map(|numbers| plan::check_volumes(&self.run.state.call(Request::Volumes)?, numbers)).transpose()?;
        obstacle(leaving, &self.list()?, &self.list()?, &self.list()?).map_or(Ok(()), |obstacle| bail!("{obstacle}"))
    }

    /// Asks for the eviction of each pod that is left, and names one of them.
    fn evict(&self, leaving: &[String]) -> Result<Option<String>> {
        let left = self.run.runtime.block_on(Drain::Removal.evict(&self.api, leaving, &mut BTreeSet::new()))?;
        let refused = left.refused.last().map(|(pod, message)| format!("the eviction of {pod} ({message})"));
        Ok(refused.or_else(|| left.terminating.first().map(|pod| format!("the pod {pod} to terminate"))))
    }

    fn drain(&self, numbers: Option<&RangeInclusive<u8>>, leaving: &[String], say: &dyn Fn(&str)) -> Result<()> {
        self.check(numbers, leaving)?;
        for node in leaving {
            self.run.runtime.block_on(Drain::Removal.cordon(&self.api, node)).tolerate(&[404])?;
        }
        // A pod or a volume may have come before the cordon.
        self.check(numbers, leaving)?;
        self.run.wait(say, || {
            std::thread::sleep(Duration::from_millis(400));
            self.evict(leaving)
        })?;
        self.check(numbers, leaving)
    }

    /// Deletes the drained nodes that are `gone`, and uncordons the others.
    fn finish(&self, is_gone: impl Fn(&str) -> bool) -> Result<()> {
        for node in self.list()?.iter().filter(|node| Drain::Removal.mark(node).is_some()) {
            if is_gone(name(&node.metadata)) {
                pods::remove_all(self.run.engine, self.run.layout, Some(name(&node.metadata)), pods::USUAL)?;
                self.run.runtime.block_on(self.api.delete::<Node>("", name(&node.metadata), None)).tolerate(&[404])?;
            } else {
                self.run.runtime.block_on(Drain::Removal.uncordon(&self.api, node))?;
            }
        }
        Ok(())
    }
}

/// Drains the nodes with these numbers and names. If that fails, they are uncordoned and stay.
pub fn drain(run: &Run<'_>, numbers: &RangeInclusive<u8>, leaving: &[String], say: &dyn Fn(&str)) -> Result<String> {
    let removal = Removal::new(run, run.access()?.client(run.layout));
    if let Err(error) = removal.drain(Some(numbers), leaving, say) {
        // The next `up` uncordons them otherwise.
        removal.finish(|_| false).ok();
        bail!("{error:#}. The cluster keeps its {} nodes", numbers.end());
    }
    Ok(leaving.join(", "))
}

/// The same for the node of a machine that leaves. Unless its agent `runs`, it has no pods to evict, and is only checked.
pub fn machine(run: &Run<'_>, api: Client, node: &str, runs: bool, say: &dyn Fn(&str)) -> Result<()> {
    let removal = Removal::new(run, api);
    let leaving = [node.to_owned()];
    let drained = if runs { removal.drain(None, &leaving, say) } else { removal.check(None, &leaving) };
    let Err(error) = drained else { return Ok(()) };
    for own in removal.list::<Node>().iter().flatten().filter(|own| name(&own.metadata) == node) {
        run.runtime.block_on(Drain::Removal.uncordon(&removal.api, own)).ok();
    }
    bail!("{error:#}. This machine stays in the cluster")
}

/// See [`plan::Step::FinishDrain`].
pub fn finish(run: &Run<'_>) -> Result<()> {
    let kept = run.layout.node_objects(run.layout.nodes);
    Removal::new(run, run.access()?.client(run.layout)).finish(|node| !kept.iter().any(|own| own == node))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse<T: DeserializeOwned>(value: Value) -> T {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn bare_pods_and_volumes_on_one_node_stop_a_drain() {
        let nodes = ["node1", "node2"].map(|name| parse(json!({"metadata": {"name": name, "labels": {"host": name}}})));
        let pod = |node: &str, phase: &str, owner: Option<&str>| -> Pod {
            let owners =
                owner.map(|kind| json!([{"apiVersion": "v1", "kind": kind, "name": "o", "uid": "u", "controller": true}]));
            parse(json!({"metadata": {"name": "p", "namespace": "n", "ownerReferences": owners},
                "spec": {"nodeName": node, "containers": []}, "status": {"phase": phase}}))
        };
        let volume = |hosts: &[&str]| -> PersistentVolume {
            let term = json!({"matchExpressions": [{"key": "host", "operator": "In", "values": hosts}]});
            parse(json!({"metadata": {"name": "v"}, "spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}}))
        };
        let leaving = ["node2".to_owned()];
        let harmless = [
            pod("node1", "Running", None),
            pod("node2", "Failed", None),
            pod("node2", "Running", Some("ReplicaSet")),
            pod("node2", "Running", Some("DaemonSet")),
        ];
        assert_eq!(obstacle(&leaving, &nodes, &harmless, &[volume(&["node1", "node2"]), PersistentVolume::default()]), None);
        assert!(obstacle(&leaving, &nodes, &[pod("node2", "Running", None)], &[]).unwrap().contains("n/p"));
        assert!(obstacle(&leaving, &nodes, &[], &[volume(&["node2"])]).unwrap().starts_with("node2 has the only copy"));
    }
}
