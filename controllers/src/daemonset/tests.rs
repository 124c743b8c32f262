//! The DaemonSet planner in scripts, and against any interleaving of stale caches, failing pods and changing nodes.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use k8s_openapi::api::apps::v1::{ControllerRevision, DaemonSet};
use k8s_openapi::api::core::v1::Node;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::fit::{self, HASH};
use super::plan::{Action, Observed, plan};
use crate::common::{hash, pods, time};
use crate::testing::model::{Pods, RevisionNames, fail, ready, store};
use crate::testing::{Args, Said, Told, at, gone, in_flight, pod, run_scripts, told, with};

fn set(parts: &Value, image: &str) -> DaemonSet {
    let spec = json!({
        "revisionHistoryLimit": 2,
        "selector": {"matchLabels": {"app": "log"}},
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 1, "maxSurge": 0}},
        "template": {
            "metadata": {"labels": {"app": "log"}},
            "spec": {"containers": [{"name": "main", "image": image}]},
        },
    });
    serde_json::from_value(json!({
        "metadata": {"name": "log", "namespace": "default", "uid": "uid-log", "generation": 1}, "spec": with(spec, parts),
    }))
    .unwrap()
}

fn node(name: &str, taint: Option<(&str, &str)>) -> Arc<Node> {
    let taints: Vec<Value> = taint.into_iter().map(|(key, effect)| json!({"key": key, "effect": effect})).collect();
    Arc::new(serde_json::from_value(json!({"metadata": {"name": name}, "spec": {"taints": taints}})).unwrap())
}

struct Story {
    set: DaemonSet,
    observed: Observed,
    names: RevisionNames,
}

impl Told for Story {
    fn tell(&mut self, command: &str, args: &mut Args<'_>) -> Said {
        match command {
            // set '{"minReadySeconds": 5}' [image=v2]
            "set" => {
                let status = self.set.status.take();
                self.set = set(&serde_json::from_str(args.next().unwrap_or("{}"))?, args.text("image").unwrap_or("v1"));
                self.set.status = status;
            }
            // node NAME [taint=key effect=NoSchedule]
            "node" => {
                let name = args.next().ok_or("a node needs a name")?;
                self.observed.nodes.retain(|node| node.metadata.name.as_deref() != Some(name));
                let taint = args.text("taint").zip(args.text("effect"));
                self.observed.nodes.push(node(name, taint));
            }
            "no-node" => {
                let name = args.next().ok_or("which?")?;
                self.observed.nodes.retain(|node| node.metadata.name.as_deref() != Some(name));
            }
            // pod NAME on=NODE [image=v1] [ready=SECOND] [phase=P] [going=true] [created=SECOND]
            "pod" => {
                let name = args.next().ok_or("a pod needs a name")?.to_owned();
                self.observed.pods.retain(|pod| pods::name(pod) != name);
                let template = set(&json!({}), args.text("image").unwrap_or("v1")).spec.template;
                let mut built = pod(&name).label("app", "log").label(HASH, &hash::of(&template, None)).owned_by("uid-log");
                built = built.on("n1").created(args.get("created")?.unwrap_or(0));
                built = built.told(args)?;
                self.observed.pods.push(built.arc());
            }
            "gone" => {
                gone(&mut self.observed.pods, args, str::to_owned);
            }
            "in-flight" => {
                (self.observed.creates_in_flight, self.observed.deletes_in_flight) = in_flight(args, str::to_owned)?;
            }
            "plan" => {
                let decision = plan(&self.set, &self.observed, at(args.get("at")?.unwrap_or(100)));
                let mut text = String::new();
                for action in &decision.plan.actions {
                    if let Action::Revision(write) = action {
                        self.names.store(&mut self.observed.revisions, write);
                    }
                    writeln!(text, "{action}")?;
                }
                self.observed.retries = decision.retries;
                if let Some(status) = decision.plan.status {
                    let count = |number: Option<i32>| number.unwrap_or(0);
                    write!(text, "status desired={} current={}", status.desired_number_scheduled, status.current_number_scheduled)?;
                    write!(text, " misplaced={} ready={}", status.number_misscheduled, status.number_ready)?;
                    write!(text, " updated={} available={}", count(status.updated_number_scheduled), count(status.number_available))?;
                    writeln!(text, " unavailable={}", count(status.number_unavailable))?;
                    self.set.status = Some(status);
                }
                return Ok(told(self.names.readable(text), decision.plan.requeue_after));
            }
            other => return Err(format!("no command {other}").into()),
        }
        Ok(String::new())
    }
}

#[test]
fn stories() {
    run_scripts("daemonset", || Story { set: set(&json!({}), "v1"), observed: Observed::default(), names: RevisionNames::default() });
}

#[test]
fn a_changed_set_does_not_wait_to_replace_a_failed_pod() {
    let mut set = set(&json!({"updateStrategy": {"type": "OnDelete"}}), "v1");
    let failed = pod("a").label("app", "log").owned_by("uid-log").on("n1").phase("Failed").arc();
    let mut observed = Observed { nodes: vec![node("n1", None)], pods: vec![failed], ..Observed::default() };
    let first = plan(&set, &observed, at(0));
    set.status = first.plan.status;
    observed.retries = first.retries;
    let deletes = |set: &DaemonSet| {
        let actions = plan(set, &observed, at(0)).plan.actions;
        actions.iter().any(|action| matches!(action, Action::Delete { .. }))
    };
    assert!(!deletes(&set));
    set.metadata.generation = Some(2);
    assert!(deletes(&set));
}

/// Nodes and pods as they are, and pods as the cache shows them.
struct Model {
    set: DaemonSet,
    nodes: BTreeMap<String, Arc<Node>>,
    pods: Pods,
    revisions: Vec<Arc<ControllerRevision>>,
    retries: BTreeMap<String, super::plan::Retry>,
}

#[derive(Debug, Clone)]
enum Op {
    Plan { failing_after: usize },
    Sync,
    SyncOne(prop::sample::Index),
    Ready(prop::sample::Index),
    Fail(prop::sample::Index),
    Vanish(prop::sample::Index),
    Image(bool),
    Node(u8, bool, bool),
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let index = any::<prop::sample::Index>;
    let op = prop_oneof![
        8 => (0..5usize).prop_map(|failing_after| Op::Plan { failing_after }),
        3 => Just(Op::Sync),
        3 => index().prop_map(Op::SyncOne),
        6 => index().prop_map(Op::Ready),
        1 => index().prop_map(Op::Fail),
        3 => index().prop_map(Op::Vanish),
        1 => any::<bool>().prop_map(Op::Image),
        2 => (0..4u8, any::<bool>(), any::<bool>()).prop_map(|(number, there, tainted)| Op::Node(number, there, tainted)),
    ];
    prop::collection::vec(op, 1..80)
}

impl Model {
    /// Running pods per node.
    fn crowd(&self) -> BTreeMap<String, usize> {
        let mut crowd = BTreeMap::new();
        for pod in self.pods.live.values().filter(|pod| pods::is_active(pod)) {
            *crowd.entry(fit::node_of(pod).unwrap_or_default().to_owned()).or_default() += 1;
        }
        crowd
    }

    fn serving(&self) -> usize {
        self.pods.live.values().filter(|pod| pods::is_active(pod) && pods::is_ready(pod)).count()
    }

    fn reconcile(&mut self, now: i64, mut budget: usize, most: usize) -> bool {
        let pods = self.pods.observe();
        let observed = Observed {
            nodes: self.nodes.values().cloned().collect(),
            pods,
            revisions: self.revisions.clone(),
            creates_in_flight: self.pods.flight.creates().len(),
            deletes_in_flight: self.pods.flight.deletes(),
            retries: self.retries.clone(),
        };
        let decision = plan(&self.set, &observed, at(now));
        let quiet = decision.plan.is_quiet();
        let before = self.crowd();
        for action in decision.plan.actions {
            if budget == 0 {
                break;
            }
            budget -= 1;
            match action {
                Action::Revision(write) => store(&mut self.revisions, &write),
                Action::Create(new) => {
                    for mut new in new {
                        new.metadata.creation_timestamp = time::api(at(self.pods.made as i64 + 1));
                        new.status = pod("x").arc().status.clone();
                        self.pods.create("log", new);
                    }
                }
                Action::Delete { pod, uid } => self.pods.delete(&pod, &uid),
                _ => {}
            }
        }
        self.retries = decision.retries;
        for (node, count) in self.crowd() {
            let allowed = before.get(&node).copied().unwrap_or(0).max(most);
            assert!(count <= allowed, "{count} pods for {node}, {allowed} allowed");
        }
        if decision.plan.status.is_some() {
            self.set.status = decision.plan.status;
        }
        quiet
    }

    fn sync(&mut self) {
        self.pods.confirm_gone(self.pods.flight.creates().into_iter().chain(self.pods.flight.deletes()).collect());
        self.pods.cache = self.pods.live.clone();
    }

    fn step(&mut self, op: Op, most: usize) {
        match op {
            Op::Plan { failing_after } => drop(self.reconcile(100, failing_after, most)),
            Op::Sync => self.sync(),
            Op::SyncOne(index) => self.pods.sync_one(index),
            Op::Ready(index) => self.pods.change_any(index, ready),
            Op::Fail(index) => self.pods.change_any(index, fail),
            Op::Vanish(index) => self.pods.vanish(index, pods::is_terminating),
            Op::Image(second) => {
                let container = &mut self.set.spec.template.spec.as_mut().unwrap().containers[0];
                container.image = Some(if second { "v2" } else { "v1" }.to_owned());
            }
            Op::Node(number, there, tainted) => {
                let name = format!("n{number}");
                if there {
                    self.nodes.insert(name.clone(), node(&name, tainted.then_some(("dedicated", "NoSchedule"))));
                } else {
                    self.nodes.remove(&name);
                    // The pods of a node that is gone are collected.
                    self.pods.live.retain(|_, pod| pods::node(pod) != name);
                }
            }
        }
    }
}

fn one_per_node(rolling: Value, most: usize, ops: Vec<Op>) {
    let set = set(&json!({"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": rolling}}), "v1");
    let nodes = ["n0", "n1", "n2"].map(|name| (name.to_owned(), node(name, None))).into();
    let mut model = Model { set, nodes, pods: Pods::default(), revisions: Vec::new(), retries: BTreeMap::new() };
    for op in ops {
        model.step(op, most);
    }
    for round in 0.. {
        assert!(round < 100, "never ends: {:?}", model.set.status);
        model.pods.run_all();
        model.sync();
        let serving = model.serving();
        let quiet = model.reconcile(1000 + 1000 * round, usize::MAX, most);
        let lost = serving.saturating_sub(model.serving());
        let misplaced = model.set.status.as_ref().map_or(0, |status| status.number_misscheduled as usize);
        // Twins and misplaced pods go at once; after that one at a time.
        assert!(round < 3 || lost <= 1 + misplaced, "{lost} pods that serve were taken down at once");
        if quiet {
            break;
        }
    }
    let status = model.set.status.clone().unwrap();
    let desired = status.desired_number_scheduled;
    assert_eq!((status.current_number_scheduled, status.number_ready, status.updated_number_scheduled), (desired, desired, Some(desired)));
    assert!(model.crowd().values().all(|count| *count == 1));
}

proptest! {
    #[test]
    fn never_two_pods_on_a_node(ops in ops()) {
        one_per_node(json!({"maxUnavailable": 1, "maxSurge": 0}), 1, ops);
    }

    #[test]
    fn two_while_surging(ops in ops()) {
        one_per_node(json!({"maxUnavailable": 0, "maxSurge": 1}), 2, ops);
    }
}
