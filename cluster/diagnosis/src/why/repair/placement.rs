//! Commands for pods that no node takes. A command removes all the obstacles on one node, or there is none.

use std::collections::BTreeSet;

use balsa_api::pod::{effective_requests, matches_node_affinity, tolerates};
use balsa_api::quantity::Quantity;
use k8s_openapi::api::core::v1;
use serde_json::{Value, json};

use super::{admission, names, undo};
use crate::content::Content;
use crate::facts::Facts;
use crate::object::Object;
use crate::why::finding::Finding;
use crate::why::state::Replicas;
use crate::why::{command, pods};
use crate::words::{amount, listed};

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
/// Nodes for which a plan is made: those with the fewest obstacles.
const TRIED: usize = 5;

/// The changes that let a pod run on one node.
struct Plan<'a> {
    facts: &'a Facts,
    workload: &'a Object,
    pod: &'a v1::PodSpec,
    node: &'a Object,
    /// The workload's pod spec, as edited so far.
    spec: Value,
    /// For the node, or for the workload's strategy.
    commands: Vec<String>,
    /// It gives up a constraint, where another node may need only a correction.
    drops_constraint: bool,
}

fn uncordon(node: &Object) -> String {
    format!("kubectl uncordon {}", command::quote(node.name()))
}

pub fn lower_requests(spec: &mut Value, requests: &[(String, Quantity)]) {
    for container in command::containers(spec) {
        for (resource, most) in requests {
            let own = ["requests", "limits"].iter().find_map(|side| admission::written(container, side, resource));
            if own.is_none_or(|own| own > *most) {
                admission::write(container, "requests", resource, *most);
            }
        }
    }
}

fn allow_unavailable(deployment: &Object, count: i64) -> Option<String> {
    let is_rolling = text!(deployment, Deployment.spec.strategy.type_) == "RollingUpdate";
    let strategy = json!({"strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": count}}});
    command::set(deployment, &strategy).filter(|_| is_rolling && Replicas::of(deployment).ready > 1)
}

/// For a rollout in which a new pod needs just the place of an old one.
pub fn without_surge(facts: &Facts, workload: &Object) -> Option<String> {
    let replicas = Replicas::of(workload);
    if replicas.outdated == 0 || replicas.ready < replicas.wanted {
        return None;
    }
    let new = workload.template()?.spec.as_ref()?;
    let old = undo::working_template(facts, workload).map_or(Some(new), |old| old.template()?.spec.as_ref())?;
    let is_alike = old.affinity == new.affinity
        && old.node_selector == new.node_selector
        && old.tolerations == new.tolerations
        && old.containers.iter().map(|one| &one.resources).eq(new.containers.iter().map(|one| &one.resources));
    allow_unavailable(workload, 1).filter(|_| is_alike)
}

impl<'a> Plan<'a> {
    /// `plugins` are those of the scheduler that reject the node.
    fn new(
        facts: &'a Facts,
        workload: &'a Object,
        pod: &'a v1::PodSpec,
        node: &'a Object,
        plugins: &BTreeSet<&str>,
    ) -> Option<Self> {
        let spec = workload.json().pointer(command::pod_spec_pointer(workload))?.clone();
        let mut plan = Self { facts, workload, pod, node, spec, commands: Vec::new(), drops_constraint: false };
        for plugin in plugins {
            match *plugin {
                "NodeUnschedulable" => plan.commands.push(uncordon(node)),
                "TaintToleration" => plan.taints()?,
                "NodeAffinity" => plan.labels(),
                "NodeResourcesFit" | "DefaultPreemption" => plan.requests()?,
                "InterPodAffinity" => plan.neighbours()?,
                "PodTopologySpread" => {
                    plan.drops_constraint = true;
                    for constraint in command::items(&mut plan.spec, "/topologySpreadConstraints") {
                        json_patch::merge(constraint, &json!({"whenUnsatisfiable": "ScheduleAnyway", "minDomains": null}));
                    }
                }
                _ => return None,
            }
        }
        Some(plan)
    }

    /// The last version of the node that passes a test, if the workload existed then.
    fn node_before(&self, test: impl Fn(&Content) -> bool) -> Option<&'a Content> {
        let pair = self.facts.history_of(self.node)?.versions.windows(2).rfind(|pair| test(&pair[0].object))?;
        (pair[1].at_us > self.workload.created_us() + 1_000_000).then_some(&pair[0].object)
    }

    fn taints(&mut self) -> Option<()> {
        for taint in list!(self.node, Node.spec.taints) {
            let is_tolerated = list!(self.pod.tolerations).iter().any(|one| tolerates(one, taint));
            if is_tolerated || taint.effect == "PreferNoSchedule" || taint.key == "node.kubernetes.io/unschedulable" {
                continue;
            }
            // These stand for a condition of the node.
            if taint.key.starts_with("node.kubernetes.io/") {
                return None;
            }
            if self.node_before(|old| list!(old, Node.spec.taints).iter().all(|one| one.key != taint.key)).is_some() {
                self.commands.push(command::kubectl("taint", self.node, &[&format!("{}:{}-", taint.key, taint.effect)]));
            } else {
                command::push(
                    &mut self.spec["tolerations"],
                    json!({"key": taint.key, "value": text!(taint.value), "effect": taint.effect}),
                );
            }
        }
        Some(())
    }

    fn labels(&mut self) {
        let matches = |spec: &v1::PodSpec, node: &Content| get!(node, Node).is_some_and(|node| matches_node_affinity(spec, node));
        let now = self.node.labels();
        if matches(self.pod, self.node) {
            return;
        }
        let old = self.node_before(|old| matches(self.pod, old)).into_iter().flat_map(|old| map!(old, metadata.labels));
        let own = self.pod;
        let terms = list!(own.affinity.node_affinity.required_during_scheduling_ignored_during_execution.node_selector_terms);
        let keys = terms.iter().flat_map(|term| list!(term.match_expressions)).map(|expression| &expression.key);
        let selected = BTreeSet::from_iter(keys.chain(map!(own.node_selector).keys()));
        let old = old.filter(|(key, _)| selected.contains(key));
        let lost =
            Vec::from_iter(old.filter(|(key, value)| now.get(*key) != Some(value)).map(|(key, value)| format!("{key}={value}")));
        if !lost.is_empty() {
            let words = Vec::from_iter(lost.iter().map(String::as_str).chain(["--overwrite"]));
            self.commands.push(command::kubectl("label", self.node, &words));
            return;
        }
        for (key, value) in map!(self.pod.node_selector).iter().filter(|(key, value)| now.get(*key) != Some(value)) {
            let right = now.get(key).and_then(|own| names::meant(value, &[own]));
            let fits_elsewhere = self.facts.list("Node", "").iter().any(|other| other.labels().get(key) == Some(value));
            self.drops_constraint |= right.is_none() || fits_elsewhere;
            json_patch::merge(&mut self.spec["nodeSelector"], &json!({key: right}));
        }
        if !matches(&v1::PodSpec { affinity: self.pod.affinity.clone(), ..Default::default() }, self.node) {
            self.drops_constraint = true;
            command::remove(&mut self.spec, "/affinity/nodeAffinity", REQUIRED);
        }
    }

    fn requests(&mut self) -> Option<()> {
        let others = self.facts.list("Pod", "").iter().filter(|pod| pod.node_name() == self.node.name() && !pod.is_finished());
        let taken = Vec::from_iter(others.filter_map(|pod| get!(pod, Pod.spec)).map(effective_requests));
        let mut lowered = Vec::new();
        for (resource, wanted) in effective_requests(self.pod) {
            let all = Quantity::lenient(amount(get!(self.node, Node.status.allocatable), &resource));
            let free = taken.iter().filter_map(|one| one.get(&resource)).fold(all, |free, one| free.minus(one));
            if wanted > free {
                let request = admission::usual_request(&resource)?.min(admission::share(self.workload, &resource, free));
                let request = admission::allowed(self.facts, self.workload, "requests", &resource, request);
                lowered.push((resource, Some(request).filter(|request| !request.is_zero() && *request <= free)?));
            }
        }
        lowered.first()?;
        lower_requests(&mut self.spec, &lowered);
        Some(())
    }

    /// Turns the pod's required affinities into preferences.
    fn neighbours(&mut self) -> Option<()> {
        let Replicas { wanted, ready, .. } = Replicas::of(self.workload);
        // The running replicas keep new ones away, so one of them has to go first.
        if ready > 0 && get!(self.pod.affinity.pod_anti_affinity).is_some() {
            self.commands.push(allow_unavailable(self.workload, (wanted - ready).max(0) + 1)?);
        }
        self.drops_constraint = true;
        for kind in ["podAffinity", "podAntiAffinity"] {
            let Some(affinity) = self.spec.get_mut("affinity")?.get_mut(kind) else { continue };
            let Some(Value::Array(terms)) = affinity.as_object_mut()?.remove(REQUIRED) else { continue };
            for term in terms {
                command::push(&mut affinity[PREFERRED], json!({"weight": 100, "podAffinityTerm": term}));
            }
        }
        Some(())
    }

    fn edits_pods(&self) -> bool {
        self.workload.json().pointer(command::pod_spec_pointer(self.workload)) != Some(&self.spec)
    }

    /// The command, with a remedy for what it changes in the pod: the scheduler's advice may be about the node instead.
    fn offered(&self, finding: &mut Finding) -> Option<String> {
        let old = self.workload.json().pointer(command::pod_spec_pointer(self.workload))?;
        let changes = [
            ("nodeSelector", "correct or remove the nodeSelector"),
            ("affinity", "relax the required affinity"),
            ("tolerations", "add a toleration"),
            ("topologySpreadConstraints", "set whenUnsatisfiable: ScheduleAnyway"),
            ("containers", "lower the requests"),
        ];
        let made = listed(changes.into_iter().filter(|(field, _)| old[*field] != self.spec[*field]).map(|(_, text)| text));
        if made.is_empty() {
            return self.command();
        }
        finding.offer(format!("{made} in {}, if it can work on {}", self.workload, self.node.name()), self.command())
    }

    fn command(&self) -> Option<String> {
        let mut all = self.commands.clone();
        if self.edits_pods() {
            all.push(command::edit_pods(self.facts, self.workload, |spec| spec.clone_from(&self.spec))?);
        }
        command::all(all)
    }
}

/// The plan that changes the least.
fn best<'a>(plans: impl Iterator<Item = Plan<'a>>) -> Option<Plan<'a>> {
    plans.filter(|plan| plan.command().is_some()).min_by_key(|plan| (plan.drops_constraint, plan.edits_pods()))
}

pub fn repair(facts: &Facts, pod: &Object, finding: &mut Finding) -> Option<String> {
    let workload = facts.workload(pod);
    let spec = get!(pod, Pod.spec)?;
    let verdicts = facts.verdicts(pod).into_iter().flat_map(|answer| &answer.nodes);
    let mut nodes = Vec::from_iter(verdicts.filter_map(|verdict| {
        let plugins = BTreeSet::from_iter(verdict.rejections.iter().map(|one| one.plugin.as_str()));
        Some((facts.get("Node", "", &verdict.node)?, plugins))
    }));
    // The pod may only be waiting for a node that is down.
    let suits = |node: &Object| get!(node, Node).is_some_and(|node| matches_node_affinity(spec, node));
    if nodes.iter().any(|(node, _)| suits(node)) {
        nodes.retain(|(node, _)| suits(node));
    }
    nodes.retain(|(node, _)| node.is_ready());
    nodes.sort_by_key(|(_, plugins)| plugins.len());
    let plan = best(nodes.iter().take(TRIED).filter_map(|(node, plugins)| Plan::new(facts, workload, spec, node, plugins)));
    if let Some(plan) = plan.as_ref().filter(|plan| !plan.edits_pods()) {
        return plan.command();
    }
    let siblings = pods::of(facts, workload);
    let is_held_by_sibling = nodes.iter().any(|(node, plugins)| {
        let is_full = plugins.iter().all(|plugin| matches!(*plugin, "InterPodAffinity" | "NodePorts" | "NodeResourcesFit"));
        is_full && siblings.iter().any(|sibling| sibling.node_name() == node.name())
    });
    finding
        .offer(
            "let an old pod go first: maxSurge 0, maxUnavailable 1",
            without_surge(facts, workload).filter(|_| is_held_by_sibling),
        )
        .or_else(|| finding.offer(format!("undo the change of {workload}"), undo::failed_rollout(facts, workload)))
        .or_else(|| finding.offer(format!("scale {workload} down again"), undo::scale_down(facts, workload)))
        .or_else(|| plan?.offered(finding))
}

/// For a DaemonSet that has no node. One that only leaves some out usually means to.
pub fn of_daemon_set(facts: &Facts, set: &Object, finding: &mut Finding) -> Option<String> {
    let spec = set.template()?.spec.as_ref().filter(|_| Replicas::of(set).wanted == 0)?;
    let plugins = BTreeSet::from(["NodeAffinity", "TaintToleration"]);
    let plans = facts.list("Node", "").iter().take(TRIED).filter_map(|node| Plan::new(facts, set, spec, node, &plugins));
    // A driver for some hardware must not spread to all nodes.
    let is_privileged = spec.containers.iter().any(|container| is_true!(container.security_context.privileged));
    finding
        .offer(format!("undo the change of {set}"), undo::template(facts, set))
        .or_else(|| best(plans).filter(|plan| !(plan.drops_constraint && is_privileged))?.offered(finding))
}
