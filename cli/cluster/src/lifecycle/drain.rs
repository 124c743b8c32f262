//! `leave`, and `up` with fewer nodes: draining those that go, as `kubectl drain --ignore-daemonsets --delete-emptydir-data` does.

use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use balsa_api::pod::{controller_of, is_terminal, node_term};
use balsa_process::https::{Answer, Api};
use http::Method;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::{List, ListableResource};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::containers::pods;
use crate::lifecycle::context::Run;
use crate::plan;
use crate::state::Request;

/// On a node from the start of its drain; the value is what `spec.unschedulable` was before.
const DRAINING: &str = "balsa.dev/draining";

fn name(meta: &ObjectMeta) -> &str {
    meta.name.as_deref().unwrap_or_default()
}

fn annotation<'m>(meta: &'m ObjectMeta, key: &str) -> Option<&'m str> {
    meta.annotations.as_ref()?.get(key).map(String::as_str)
}

fn full_name(pod: &Pod) -> String {
    format!("{}/{}", pod.metadata.namespace.as_deref().unwrap_or_default(), name(&pod.metadata))
}

/// The pods on these nodes, but for those that belong to their node.
fn to_evict<'p>(pods: &'p [Pod], leaving: &[String]) -> Vec<&'p Pod> {
    let is_there =
        |pod: &&Pod| pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref()).is_some_and(|node| leaving.contains(node));
    let is_of_node = |pod: &Pod| {
        controller_of(&pod.metadata).is_some_and(|owner| owner.kind == "DaemonSet")
            || annotation(&pod.metadata, "kubernetes.io/config.mirror").is_some()
    };
    pods.iter().filter(is_there).filter(|pod| !is_of_node(pod)).collect()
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
    let is_bare =
        |pod: &&Pod| controller_of(&pod.metadata).is_none() && !is_terminal(pod) && pod.metadata.deletion_timestamp.is_none();
    let bare: Vec<String> = to_evict(pods, leaving).into_iter().filter(is_bare).map(full_name).collect();
    (!bare.is_empty())
        .then(|| format!("no controller would recreate these pods: {}. Delete them first, or keep their nodes", bare.join(", ")))
}

struct Client<'a> {
    run: &'a Run<'a>,
    api: Api,
}

impl<'a> Client<'a> {
    fn new(run: &'a Run<'a>) -> Result<Self> {
        Ok(Self { run, api: run.access()?.api(run.layout.api_port) })
    }

    fn list<T: ListableResource + DeserializeOwned>(&self) -> Result<Vec<T>> {
        let list = self.run.runtime.block_on(self.api.get(&format!("/api/v1/{}", T::URL_PATH_SEGMENT)))?;
        Ok(serde_json::from_value::<List<T>>(list)?.items)
    }

    fn send(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Answer> {
        self.run.runtime.block_on(self.api.send(method, path, body, Duration::from_secs(30)))
    }

    fn change_node(&self, node: &Node, method: Method, body: Option<&Value>) -> Result<()> {
        let answer = self.send(method, &format!("/api/v1/nodes/{}", name(&node.metadata)), body)?;
        ensure!(answer.code < 300 || answer.code == 404, "{}: {}", name(&node.metadata), answer.body);
        Ok(())
    }

    fn mark(&self, node: &Node, draining: Option<String>, unschedulable: bool) -> Result<()> {
        let patch = json!({"metadata": {"annotations": {DRAINING: draining}}, "spec": {"unschedulable": unschedulable}});
        self.change_node(node, Method::PATCH, Some(&patch))
    }

    fn check(&self, numbers: Option<&RangeInclusive<u8>>, leaving: &[String]) -> Result<()> {
        numbers.map(|numbers| plan::check_volumes(&self.run.state.call(Request::Volumes)?, numbers)).transpose()?;
        obstacle(leaving, &self.list()?, &self.list()?, &self.list()?).map_or(Ok(()), |obstacle| bail!("{obstacle}"))
    }

    /// Asks for the eviction of each pod that is left, and names one of them.
    fn evict(&self, leaving: &[String]) -> Result<Option<String>> {
        let (all, mut left) = (self.list()?, None);
        for pod in to_evict(&all, leaving) {
            left.get_or_insert_with(|| format!("the pod {} to terminate", full_name(pod)));
            if pod.metadata.deletion_timestamp.is_some() {
                continue;
            }
            let ObjectMeta { namespace, uid, .. } = &pod.metadata;
            let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction",
                "metadata": {"name": name(&pod.metadata), "namespace": namespace}, "deleteOptions": {"preconditions": {"uid": uid}}});
            let path = format!("/api/v1/namespaces/{}/eviction", full_name(pod).replace('/', "/pods/"));
            let answer = self.send(Method::POST, &path, Some(&eviction))?;
            if answer.code >= 300 {
                let status: Value = serde_json::from_str(&answer.body).unwrap_or_default();
                left = Some(format!("the eviction of {} ({})", full_name(pod), status["message"].as_str().unwrap_or("refused")));
            }
        }
        Ok(left)
    }

    fn drain(&self, numbers: Option<&RangeInclusive<u8>>, leaving: &[String], say: &dyn Fn(&str)) -> Result<()> {
        self.check(numbers, leaving)?;
        for node in self.list::<Node>()?.iter().filter(|node| leaving.iter().any(|own| own == name(&node.metadata))) {
            let was = node.spec.as_ref().and_then(|spec| spec.unschedulable).unwrap_or_default();
            self.mark(node, Some(annotation(&node.metadata, DRAINING).map_or_else(|| was.to_string(), str::to_owned)), true)?;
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
        for node in self.list::<Node>()? {
            let Some(was) = annotation(&node.metadata, DRAINING) else { continue };
            if is_gone(name(&node.metadata)) {
                pods::remove_all(self.run.engine, self.run.layout, Some(name(&node.metadata)), pods::GRACE)?;
                self.change_node(&node, Method::DELETE, None)?;
            } else {
                self.mark(&node, None, was == "true")?;
            }
        }
        Ok(())
    }
}

/// Drains the nodes with these numbers. If that fails, they are uncordoned and stay.
pub fn drain(run: &Run<'_>, numbers: &RangeInclusive<u8>, say: &dyn Fn(&str)) -> Result<String> {
    let client = Client::new(run)?;
    let leaving: Vec<String> = numbers.clone().map(|number| format!("node{number}")).collect();
    if let Err(error) = client.drain(Some(numbers), &leaving, say) {
        // The next `up` uncordons them otherwise.
        client.finish(|_| false).ok();
        bail!("{error:#}. The cluster keeps its {} nodes", numbers.end());
    }
    Ok(leaving.join(", "))
}

/// The same for the node of a machine that leaves. Unless its agent `runs`, it has no pods to evict, and is only checked.
pub fn machine(run: &Run<'_>, api: Api, node: &str, runs: bool, say: &dyn Fn(&str)) -> Result<()> {
    let (client, leaving) = (Client { run, api }, [node.to_owned()]);
    let drained = if runs { client.drain(None, &leaving, say) } else { client.check(None, &leaving) };
    let Err(error) = drained else { return Ok(()) };
    for own in client.list::<Node>().iter().flatten().filter(|own| name(&own.metadata) == node) {
        annotation(&own.metadata, DRAINING).map(|was| client.mark(own, None, was == "true")).transpose().ok();
    }
    bail!("{error:#}. This machine stays in the cluster")
}

/// See [`plan::Step::FinishDrain`].
pub fn finish(run: &Run<'_>) -> Result<()> {
    Client::new(run)?.finish(|node| !run.layout.node_names().iter().any(|kept| kept == node))
}

#[cfg(test)]
mod tests {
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
        assert_eq!(to_evict(&harmless, &leaving).len(), 2);
        assert!(obstacle(&leaving, &nodes, &[pod("node2", "Running", None)], &[]).unwrap().contains("n/p"));
        assert!(obstacle(&leaving, &nodes, &[], &[volume(&["node2"])]).unwrap().starts_with("node2 has the only copy"));
    }
}
