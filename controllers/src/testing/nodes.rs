//! The story of nodes, for [`super::world`]: they come, go and come back under their names, are well or not, are cordoned and
//! tainted by people, and have pods.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};

use balsa_client_fake::{FakeApi, Written};
use balsa_process::lock::Mutex;
use k8s_openapi::api::core::v1::{Node, NodeSpec, Pod, Taint};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::world::{State, Story, is_going, list, stories, text};
use crate::cluster_tests::{node, typed};
use crate::common::pods;
use crate::node_lifecycle::plan::{NOT_READY, UNSCHEDULABLE};

/// A taint that people put on nodes.
const THEIRS: &str = "example.com/theirs";
/// One that drives pods out.
const OUT: &str = "example.com/out";

#[derive(Default)]
struct Nodes {
    /// Nodes from which pods were to go at some time.
    driven: Mutex<BTreeSet<String>>,
    /// UIDs of pods that somebody else removed.
    removed: Mutex<BTreeSet<String>>,
    /// Writes of people.
    count: AtomicU32,
}

fn set_ready(api: &FakeApi, name: &str, ready: bool) {
    let now = Timestamp::now().to_string();
    let condition = json!([{"type": "Ready", "status": if ready { "True" } else { "False" }, "lastHeartbeatTime": now, "lastTransitionTime": now}]);
    api.change::<Node>("", name, |node| node.status.get_or_insert_default().conditions = typed(condition));
}

/// Puts a taint of a person there, or takes it off.
fn toggle(spec: &mut NodeSpec, key: &str, effect: &str) {
    let taints = spec.taints.get_or_insert_default();
    let known = taints.len();
    taints.retain(|taint| taint.key != key);
    if taints.len() == known {
        taints.push(Taint { key: key.to_owned(), effect: effect.to_owned(), ..Taint::default() });
    }
}

fn has_taint(node: &Value, key: &str, effect: &str) -> bool {
    list(node, "/spec/taints").iter().any(|taint| taint["key"] == key && taint["effect"] == effect)
}

fn is_ready(node: &Value) -> bool {
    list(node, "/status/conditions").iter().any(|one| one["type"] == "Ready" && one["status"] == "True")
}

impl Nodes {
    fn of_node(&self, before: &State, change: &Written) -> Option<String> {
        let new = change.new.as_ref()?;
        let (name, range) = (text(new, "/metadata/name"), text(new, "/spec/podCIDR"));
        if list(new, "/spec/taints").iter().any(|taint| taint["effect"] == "NoExecute") {
            self.driven.lock().insert(name.to_owned());
        }
        let other = |other: &&Value| text(other, "/metadata/name") != name && text(other, "/spec/podCIDR") == range;
        if let Some(other) = before.all("nodes").find(other).filter(|_| !range.is_empty()) {
            return Some(format!("{name} gets {range}, which {} has", text(other, "/metadata/name")));
        }
        let old = change.old.as_ref().filter(|old| text(old, "/metadata/uid") == text(new, "/metadata/uid"))?;
        let before = text(old, "/spec/podCIDR");
        if !before.is_empty() && before != range {
            return Some(format!("the range of {name} changes from {before} to {range}"));
        }
        // People take only one of theirs off, and never while they put another thing right.
        let lost = |key: &str, effect: &str| has_taint(old, key, effect) && !has_taint(new, key, effect);
        let count = |node: &Value| node.pointer("/metadata/annotations/count").cloned();
        let ours = count(old) == count(new);
        let taken = [(THEIRS, "NoSchedule"), (OUT, "NoExecute")].into_iter().find(|(key, effect)| lost(key, effect));
        taken.filter(|_| ours).map(|(key, _)| format!("{name} loses {key}, which somebody put there"))
    }

    fn of_pod(&self, before: &State, change: &Written) -> Option<String> {
        let old = change.old.as_ref()?;
        let (name, node) = (text(old, "/metadata/name"), text(old, "/spec/nodeName"));
        let ends = !is_going(old) && change.new.as_ref().is_none_or(is_going);
        let lost = before.get("nodes", &format!("/{node}")).is_none();
        if !ends || lost || self.removed.lock().contains(text(old, "/metadata/uid")) {
            return None;
        }
        let stays = name.starts_with("stays");
        (stays || !self.driven.lock().contains(node)).then(|| format!("{name} is removed, and may stay on {node}"))
    }
}

impl Story for Nodes {
    const LATE: &'static [&'static str] = &["nodes", "pods"];

    fn begin(&self, api: &FakeApi) {
        for name in ["n2", "n3"] {
            api.put(&node(name));
        }
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let (number, name) = ((choice >> 4) % 5, format!("n{}", (choice >> 4) % 5));
        let change = |change: &dyn Fn(&mut NodeSpec)| {
            api.change::<Node>("", &name, |node| {
                let count = self.count.fetch_add(1, Ordering::Relaxed).to_string();
                node.metadata.annotations.get_or_insert_default().insert("count".to_owned(), count);
                change(node.spec.get_or_insert_default());
            });
        };
        match choice % 9 {
            0..=2 if api.get::<Node>("", &name).is_none() => drop(api.put(&node(&name))),
            1 => api.remove::<Node>("", &name),
            3 => set_ready(api, &name, choice >> 8 & 1 == 0),
            4 => change(&|spec| spec.unschedulable = if spec.unschedulable == Some(true) { None } else { Some(true) }),
            5 => change(&|spec| toggle(spec, THEIRS, "NoSchedule")),
            6 => change(&|spec| toggle(spec, OUT, "NoExecute")),
            _ => {
                let (kind, tolerations) = match choice >> 8 & 1 {
                    0 => ("stays", json!([{"operator": "Exists"}])),
                    _ => ("goes", json!([])),
                };
                let pod = format!("{kind}-{number}");
                if api.get::<Pod>("default", &pod).is_none() {
                    api.put::<Pod>(&typed(json!({"metadata": {"name": pod, "namespace": "default"},
                        "spec": {"nodeName": name, "containers": [], "tolerations": tolerations},
                        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}]}})));
                }
            }
        }
    }

    /// Node agents end what is to end.
    fn nodes(&self, api: &FakeApi) {
        for pod in api.list::<Pod>().iter().filter(|pod| pods::is_terminating(pod)) {
            self.removed.lock().insert(pods::uid(pod).to_owned());
            api.remove::<Pod>("default", pods::name(pod));
        }
    }

    fn end(&self, api: &FakeApi) {
        for node in api.list::<Node>() {
            set_ready(api, node.metadata.name.as_deref().unwrap_or_default(), true);
        }
    }

    fn forbidden(&self, before: &State, change: &Written, _: usize) -> Option<String> {
        match change.resource.resource.as_str() {
            "nodes" => self.of_node(before, change),
            "pods" => self.of_pod(before, change),
            _ => None,
        }
    }

    fn missing(&self, state: &State) -> Option<String> {
        for node in state.all("nodes") {
            let name = text(node, "/metadata/name");
            if !text(node, "/spec/podCIDR").starts_with("10.244.") || list(node, "/spec/podCIDRs").len() != 1 {
                return Some(format!("a range of {name}"));
            }
            let cordoned = node.pointer("/spec/unschedulable") == Some(&json!(true));
            let unwell = ["NoSchedule", "NoExecute"].into_iter().any(|effect| has_taint(node, NOT_READY, effect));
            if !is_ready(node) || unwell || cordoned != has_taint(node, UNSCHEDULABLE, "NoSchedule") {
                return Some(format!("the right taints of {name}: {}", node["spec"]));
            }
            let out = has_taint(node, OUT, "NoExecute");
            let stays = |pod: &&Value| text(pod, "/spec/nodeName") == name && text(pod, "/metadata/name").starts_with("goes");
            if let Some(pod) = state.all("pods").find(stays).filter(|_| out) {
                return Some(format!("the end of {} on {name}", text(pod, "/metadata/name")));
            }
        }
        None
    }
}

stories! {
    nodes_come_and_go: Nodes::default(),
}
