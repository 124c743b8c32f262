//! Two loops: one keeps conditions and taints of nodes, the other removes pods from tainted nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use balsa_client::{Cause, DeleteOptions, Error, Optional as _, Patch};
use balsa_process::lock::Mutex;
use balsa_process::planted;
use futures::{StreamExt as _, stream};
use k8s_openapi::api::core::v1::{Node, Pod, Taint};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use serde_json::json;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::disruption::Limiter;
use super::eviction::{self, FirstSeen, Verdict, taint_name};
use super::{Settings, observe};
use super::plan::{self, Action, Grace, Health, Observed, readiness};
use crate::common::{Key, Note, pods, time};
use crate::runtime::context::cause;
use crate::runtime::{Context, Reconciler, Workers, synced};

/// How often all nodes are looked at.
const PERIOD: Duration = Duration::from_secs(5);
/// Nodes that are written at the same time: when many come or fall silent at once, none waits for all others.
const AT_ONCE: usize = 16;

/// Keeps conditions and taints of nodes.
pub struct NodeLifecycle {
    context: Context,
    settings: Settings,
    grace: Grace,
    started: Timestamp,
    memory: Mutex<Memory>,
}

#[derive(Default)]
struct Memory {
    health: BTreeMap<String, Health>,
    ready: BTreeMap<String, bool>,
    limiter: Limiter,
    /// The wall time and the monotonic time of the last look.
    looked: Option<(Timestamp, Instant)>,
}

impl NodeLifecycle {
    /// Runs until `stop`. `grace`: how long a node that has been heard of may be silent.
    pub async fn run(context: Context, settings: Settings, stop: CancellationToken) {
        if !synced!(context, stop, [nodes, pods, node_leases]).await {
            return;
        }
        let grace = Grace { running: settings.node_monitor_grace_period, starting: settings.node_startup_grace_period };
        let started = context.now();
        let controller = Arc::new(Self { context: context.clone(), settings, grace, started, memory: Mutex::default() });
        let mut workers = Workers::default();
        // One key for all: who may lose its pods depends on everybody. Lease renewals are seen at the period.
        workers.tick("nodes".to_owned(), PERIOD.min(grace.running / 4));
        workers.feed(&context.nodes, |change| {
            let same = |old: &Node, new: &Node| {
                old.spec == new.spec && readiness(old) == readiness(new) && conditions(old) == conditions(new)
            };
            if change.is_same(same) { Vec::new() } else { vec!["nodes".to_owned()] }
        });
        workers.run(controller, 1, &context.metrics, &stop).await;
    }

    /// What is remembered now, and for each node what has to be decided.
    fn look(&self, nodes: &[Arc<Node>], now: Timestamp) -> Vec<Observed> {
        let mut memory = self.memory.lock();
        let memory = &mut *memory;
        if let Some((then, instant)) = memory.looked.replace((now, Instant::now())) {
            // A step of the wall clock, as after a suspend, must not count as silence.
            let step = now.duration_since(time::after(then, instant.elapsed()));
            for health in memory.health.values_mut() {
                health.heard_at = health.heard_at.saturating_add(step).unwrap_or(now);
            }
        }
        let names: BTreeSet<String> = nodes.iter().filter_map(|node| node.metadata.name.clone()).collect();
        for gone in memory.health.keys().filter(|name| !names.contains(*name)) {
            let about = node_reference(gone, None);
            let text = format!("Node {gone} event: Removing Node {gone} from Controller");
            self.context.note_reference(&about, &Note::normal("RemovingNode", text));
        }
        memory.health.retain(|name, _| names.contains(name));
        memory.ready.retain(|name, _| names.contains(name));
        let references: Vec<&Node> = nodes.iter().map(|node| &**node).collect();
        let evicting = memory.limiter.round(self.settings.rates, &references, observe::is_evicting, now);
        let mut all = Vec::with_capacity(nodes.len());
        for node in nodes {
            let name = node.metadata.name.clone().unwrap_or_default();
            let before = memory.health.get(&name);
            if before.is_none() {
                let text = format!("Node {name} event: Registered Node {name} in Controller");
                self.context.note_reference(&node_reference(&name, node.metadata.uid.clone()), &Note::normal("RegisteredNode", text));
            }
            let health = plan::hear(before, node, observe::lease(&self.context, &name).as_deref(), now);
            memory.health.insert(name.clone(), health.clone());
            let was_ready = memory.ready.insert(name.clone(), readiness(node) == "True");
            let pods = observe::pods(&self.context, &name);
            all.push(Observed { node: node.clone(), health, pods, may_evict: evicting.contains(&name), was_ready });
        }
        all
    }

    /// Does for one node what there is to do; the last error, if there were any.
    async fn keep(&self, observed: Observed, now: Timestamp) -> Result<(), Error> {
        let plan = plan::plan(self.grace, &observed, now);
        let why = cause(Self::NAME, &plan.cause(), &observed.node.metadata);
        let mut result = Ok(());
        for action in plan.actions {
            tracing::debug!(controller = Self::NAME, node = observed.node.metadata.name, %action);
            let marks_node = matches!(action, Action::SetConditions(_));
            match self.act(&observed.node, action, &why).await {
                Err(error) if error.is_not_found() => {}
                // The other actions are for a node that is marked as lost.
                Err(error) if marks_node => return Err(error),
                Err(error) => result = Err(error),
                Ok(()) => {}
            }
        }
        result
    }

    async fn act(&self, node: &Node, action: Action, why: &Cause) -> Result<(), Error> {
        let client = &self.context.client;
        let name = node.metadata.name.as_deref().unwrap_or_default();
        match action {
            Action::SetConditions(conditions) => {
                let patch = json!({"metadata": balsa_client::preconditions(&node.metadata), "status": {"conditions": conditions}});
                client.patch::<Node>("", name, "status", Patch::Strategic(patch), why).await?;
            }
            Action::SetTaints(taints) => self.set_taints(node, &taints, why).await?,
            Action::MarkNotReady { namespace, pod, uid, version } => {
                planted!(RestartLeavesPodsReady if was_lost_before(node, self.started), return Ok(()));
                let patch = json!({"metadata": {"uid": uid, "resourceVersion": version}, "status": {"conditions": [{
                    "type": "Ready", "status": "False", "lastTransitionTime": time::api(self.context.now()),
                }]}});
                if let Some(pod) = client.patch::<Pod>(&namespace, &pod, "status", Patch::Strategic(patch), why).await.optional()? {
                    self.context.note(&pod, &Note::warning("NodeNotReady", "Node is not ready"));
                }
            }
            Action::Note(note) => self.context.note_reference(&node_reference(name, node.metadata.uid.clone()), &note),
        }
        Ok(())
    }

    /// A list without merge key: replaced as a whole, under the version on which it was decided.
    async fn set_taints(&self, node: &Node, taints: &[Taint], why: &Cause) -> Result<(), Error> {
        let name = node.metadata.name.as_deref().unwrap_or_default();
        let live: Node = self.context.client.get("", name).await?;
        let list = |node: &Node| node.spec.as_ref().and_then(|spec| spec.taints.clone()).unwrap_or_default();
        if live.metadata.uid != node.metadata.uid || list(&live) != list(node) {
            // Somebody else was faster; the informer will tell.
            return Ok(());
        }
        let patch = json!({
            "metadata": {"uid": live.metadata.uid, "resourceVersion": live.metadata.resource_version},
            "spec": {"taints": taints},
        });
        self.context.client.patch::<Node>("", name, "", Patch::Merge(patch), why).await.map(|_| ())
    }
}

fn was_lost_before(node: &Node, time: Timestamp) -> bool {
    let lost = plan::condition(node, "Ready").filter(|ready| ready.status != "True");
    lost.and_then(|ready| ready.last_transition_time.as_ref()).is_some_and(|since| since.0 < time)
}

/// What of the conditions matters here.
fn conditions(node: &Node) -> Vec<(String, String)> {
    let conditions = node.status.as_ref().and_then(|status| status.conditions.as_ref());
    conditions.into_iter().flatten().map(|condition| (condition.type_.clone(), condition.status.clone())).collect()
}

/// As node agents and controllers name a node in events: its name is its UID there.
fn node_reference(name: &str, uid: Option<String>) -> k8s_openapi::api::core::v1::ObjectReference {
    k8s_openapi::api::core::v1::ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("Node".to_owned()),
        name: Some(name.to_owned()),
        uid,
        ..Default::default()
    }
}

impl Reconciler for NodeLifecycle {
    type Key = String;
    const NAME: &'static str = "node-lifecycle";

    fn objects_scanned(&self) -> usize {
        self.context.nodes.cache().len()
    }

    async fn reconcile(&self, _: &String) -> Result<Option<Duration>, Error> {
        let mut nodes = self.context.nodes.cache().list();
        nodes.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
        let now = self.context.now();
        let kept = stream::iter(self.look(&nodes, now)).map(|observed| self.keep(observed, now)).buffer_unordered(AT_ONCE);
        let failed = kept.fold(None, |failed, result| std::future::ready(result.err().or(failed))).await;
        failed.map_or(Ok(None), Err)
    }
}

/// Removes pods from nodes with NoExecute taints, each when its tolerations run out.
pub struct TaintEviction {
    context: Context,
    memory: Mutex<EvictionMemory>,
}

#[derive(Default)]
struct EvictionMemory {
    /// Since when taints are seen, by node.
    first_seen: BTreeMap<String, FirstSeen>,
    /// Pods (UID) that are waiting, with the time of their eviction.
    waiting: BTreeMap<String, Timestamp>,
}

impl TaintEviction {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [nodes, pods]).await {
            return;
        }
        let controller = Arc::new(Self { context: context.clone(), memory: Mutex::default() });
        let mut workers = Workers::default();
        let no_execute = |node: &Node| {
            let taints = node.spec.as_ref().and_then(|spec| spec.taints.clone()).unwrap_or_default();
            taints.into_iter().filter(|taint| taint.effect == "NoExecute").collect::<Vec<_>>()
        };
        let cache = context.pods.cache();
        workers.feed(&context.nodes, move |change| {
            let list = |node: &Option<Arc<Node>>| node.as_ref().map(|node| no_execute(node)).unwrap_or_default();
            if !change.merged && list(&change.old) == list(&change.new) {
                return Vec::new();
            }
            let name = change.object().and_then(|node| node.metadata.name.clone()).unwrap_or_default();
            let pods = cache.by_index(&crate::runtime::context::on_node(&name));
            pods.iter().map(|pod| Key::of(&pod.metadata)).collect()
        });
        workers.feed(&context.pods, |change| change.object().map(|pod| Key::of(&pod.metadata)).into_iter().collect());
        workers.run(controller, 4, &context.metrics, &stop).await;
    }

    fn taints(&self, node: &str) -> (Vec<Taint>, FirstSeen) {
        let taints = self.context.nodes.cache().get("", node).and_then(|node| node.spec.clone()?.taints).unwrap_or_default();
        let taints: Vec<Taint> = taints.into_iter().filter(|taint| taint.effect == "NoExecute").collect();
        let now = self.context.now();
        let mut memory = self.memory.lock();
        if taints.is_empty() {
            memory.first_seen.remove(node);
            return (taints, FirstSeen::new());
        }
        let seen = memory.first_seen.entry(node.to_owned()).or_default();
        seen.retain(|name, _| taints.iter().any(|taint| taint_name(taint) == *name));
        for taint in &taints {
            seen.entry(taint_name(taint)).or_insert(now);
        }
        (taints.clone(), seen.clone())
    }

    async fn evict(&self, pod: &Pod) -> Result<(), Error> {
        let key = Key::of(&pod.metadata);
        self.context.note(pod, &Note::normal("TaintManagerEviction", format!("Marking for deletion Pod {key}")));
        let why = cause("taint-eviction", "NoExecute taint not tolerated, or tolerationSeconds expired", &pod.metadata);
        let uid = pod.metadata.uid.clone();
        planted!(ControllerDeletesByName, let uid = None);
        let precondition = ObjectMeta { uid, ..ObjectMeta::default() };
        let patch = json!({"metadata": precondition, "status": {"conditions": [{
            "type": "DisruptionTarget",
            "status": "True",
            "reason": "DeletionByTaintManager",
            "message": "Taint manager: deleting due to NoExecute taint",
            "lastTransitionTime": time::api(self.context.now()),
            "observedGeneration": pod.metadata.generation,
        }]}});
        let client = &self.context.client;
        match client.patch::<Pod>(&key.namespace, &key.name, "status", Patch::Strategic(patch), &why).await {
            Err(error) if error.is_not_found() || error.is_conflict() => return Ok(()),
            Err(error) => return Err(error),
            Ok(_) => {}
        }
        let options = DeleteOptions { uid: precondition.uid, ..DeleteOptions::default() };
        match client.delete::<Pod>(&key.namespace, &key.name, options, &why).await {
            Err(error) if !error.is_not_found() && !error.is_conflict() => Err(error),
            _ => Ok(()),
        }
    }
}

impl Reconciler for TaintEviction {
    type Key = Key;
    const NAME: &'static str = "taint-eviction";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Error> {
        let Some(pod) = self.context.pods.cache().get(&key.namespace, &key.name) else { return Ok(None) };
        let uid = pods::uid(&pod).to_owned();
        if pods::node(&pod).is_empty() || pods::is_terminating(&pod) {
            self.memory.lock().waiting.remove(&uid);
            return Ok(None);
        }
        let (taints, first_seen) = self.taints(pods::node(&pod));
        let now = self.context.now();
        let verdict = eviction::verdict(&pod, &taints, &first_seen, now);
        planted!(EvictionOutlivesTaint if verdict == Verdict::Stay && !taints.is_empty(),
            let verdict = self.memory.lock().waiting.get(&uid).copied().map_or(Verdict::Stay, Verdict::LeaveAt));
        match verdict {
            Verdict::Stay => {
                if self.memory.lock().waiting.remove(&uid).is_some() {
                    let text = format!("Cancelling deletion of Pod {key}");
                    self.context.note(&*pod, &Note::normal("TaintManagerEviction", text));
                }
                Ok(None)
            }
            Verdict::LeaveAt(at) if at > now => {
                self.memory.lock().waiting.insert(uid, at);
                Ok(Some(time::since(now, at)))
            }
            Verdict::LeaveAt(_) => {
                self.evict(&pod).await?;
                self.memory.lock().waiting.remove(&uid);
                Ok(None)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches as _};

    use super::*;
    use crate::cluster_tests::two_nodes;

    #[tokio::test]
    async fn the_pause_after_a_scan_counts_all_nodes() {
        let (_api, context, _stop) = two_nodes().await;
        let no_flags = Settings::augment_args(clap::Command::new("test")).get_matches_from(["test"]);
        let settings = Settings::from_arg_matches(&no_flags).unwrap();
        let grace = Grace { running: PERIOD, starting: PERIOD };
        let controller = NodeLifecycle { context, settings, grace, started: Timestamp::UNIX_EPOCH, memory: Mutex::default() };
        assert_eq!(controller.objects_scanned(), 2);
    }
}
