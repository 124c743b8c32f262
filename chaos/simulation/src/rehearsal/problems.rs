//! Which of the user's pods do not run, why, and whether waiting could help. Pure.

use balsa_api::builtin_storage::is_builtin;
use balsa_api::conditions::{Conditions as _, job_end};
use balsa_api::cursor::{find, text};
use balsa_api::pod::{budget_selects, condition, is_ready, is_terminal};
use balsa_checks::counted;
use balsa_controllers::node_lifecycle::eviction::{self, FirstSeen};
use balsa_controllers::node_lifecycle::plan::UNREACHABLE;
use balsa_rest::drain::{Remaining, is_unmanaged};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerState, Pod, Taint};
use serde::{Deserialize, Serialize};

use super::state::{Id, State, is_on, node_of};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Cause {
    EvictionRefused,
    NoController,
    Terminating,
    Unschedulable,
    OnLostNode,
    OnDrainedNode,
    NotReady,
    Missing,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    pub object: Id,
    pub cause: Cause,
    /// Continues a sentence that starts with the object.
    pub message: String,
    /// The budgets or claims that have a part in it.
    pub related: Vec<Id>,
    /// Whether a timer runs that could end it.
    pub may_end: bool,
}

impl Problem {
    fn new(object: &Id, cause: Cause, message: impl Into<String>) -> Self {
        Self { object: object.clone(), cause, message: message.into(), related: Vec::new(), may_end: false }
    }

    fn ending_if(self, may_end: bool) -> Self {
        Self { may_end, ..self }
    }

    fn add(&mut self, related: &Id, remark: &str) {
        self.message = format!("{}. {related} {remark}", self.message.trim_end_matches('.'));
        self.related.push(related.clone());
    }
}

/// What the pods are judged against.
#[derive(Default)]
pub struct Goal {
    pub workloads: Vec<Id>,
    pub lost: Vec<String>,
    /// Once the drain has finished.
    pub drained: Vec<String>,
    /// The node controller evicts no pod then.
    pub is_every_node_lost: bool,
    pub has_fault_begun: bool,
}

/// How many Ready pods a workload should have.
pub fn wanted(state: &State, workload: &Id) -> usize {
    let object = state.get(workload);
    let count = |path| find(object, path).as_u64().unwrap_or(0) as usize;
    match workload.kind.as_str() {
        "Pod" => {
            let phase = state.pods.get(workload).and_then(|pod| pod.status.as_ref()?.phase.as_deref());
            usize::from(phase != Some("Succeeded"))
        }
        // A Job that is gone was deleted after its time to live.
        "Job" if object.is_null() || job_end(object) == Some("Complete") || object["spec"]["suspend"] == true => 0,
        "Job" => count("status.active").max(1),
        "DaemonSet" if count("status.observedGeneration") == 0 => 1,
        "DaemonSet" => count("status.desiredNumberScheduled"),
        _ => count("spec.replicas"),
    }
}

#[derive(Default)]
pub struct Census {
    /// The node of each pod that works.
    pub working: Vec<(Id, String)>,
    pub problems: Vec<Problem>,
}

pub fn census(state: &State, goal: &Goal) -> Census {
    let mut census = Census::default();
    let mut by_workload = state.pods_by_workload();
    for workload in &goal.workloads {
        let mut pods = by_workload.remove(workload).unwrap_or_default();
        pods.retain(|(_, pod)| !is_terminal(pod));
        let mut wanted = wanted(state, workload);
        // A lost node needs no daemon. It may or may not count as desired, so each of the other pods has to work too.
        if workload.kind == "DaemonSet" && !goal.is_every_node_lost {
            let all = pods.len();
            pods.retain(|(_, pod)| !is_on(pod, &goal.lost));
            wanted = wanted.saturating_sub(all - pods.len()).max(pods.len());
            if all > 0 && wanted == 0 {
                census.problems.push(Problem::new(workload, Cause::Missing, "has pods on lost nodes only"));
            }
        }
        for (id, pod) in pods.iter().filter(|(_, pod)| workload.kind != "DaemonSet" && is_on(pod, &goal.drained)) {
            let message = format!("has come to the drained {}: it tolerates the cordon, or names the node", node_of(pod));
            census.problems.push(Problem::new(id, Cause::OnDrainedNode, message));
        }
        let works = |pod: &Pod| is_ready(pod) && pod.metadata.deletion_timestamp.is_none() && !is_on(pod, &goal.lost);
        let (working, others): (Vec<_>, Vec<_>) = pods.into_iter().partition(|(_, pod)| works(pod));
        census.working.extend(working.iter().map(|(id, pod)| ((*id).clone(), node_of(pod).to_owned())));
        if working.len() < wanted {
            let mut problems = Vec::from_iter(others.iter().filter_map(|(id, pod)| of_pod(state, goal, workload, id, pod)));
            if problems.is_empty() {
                problems.push(of_workload(state, goal, workload, wanted - working.len()));
            }
            census.problems.extend(problems);
        }
    }
    census
}

/// What a rollout waits for.
pub fn of_rollout(state: &State, goal: &Goal, workload: &Id) -> Problem {
    let mut pods = state.pods_by_workload().remove(workload).unwrap_or_default();
    pods.retain(|(_, pod)| !is_terminal(pod) && (!is_ready(pod) || pod.metadata.deletion_timestamp.is_some()));
    let problems = pods.iter().filter_map(|(id, pod)| of_pod(state, goal, workload, id, pod));
    match problems.max_by_key(|problem| problem.may_end) {
        Some(problem) => Problem { message: format!("a new pod {}", problem.message), ..problem },
        None => {
            Problem::new(workload, Cause::Missing, state.warnings.get(workload).map_or("no new pod is created", String::as_str))
        }
    }
}

/// For missing pods that have no object.
fn of_workload(state: &State, goal: &Goal, workload: &Id, missing: usize) -> Problem {
    let warning = state.warnings.get(workload);
    let reason = warning.map(|message| format!(": {message}")).unwrap_or_default();
    if workload.kind == "Pod" {
        Problem::new(workload, Cause::NoController, format!("has ended, and has no controller to replace it{reason}"))
    } else if state.get(workload)["spec"]["paused"] == true && warning.is_none() {
        Problem::new(workload, Cause::Missing, format!("lacks {}, and is paused", counted(missing, "pod"))).ending_if(true)
    } else if job_end(state.get(workload)).is_some() || state.get(workload).statuses("FailureTarget").next().is_some() {
        Problem::new(workload, Cause::Missing, format!("has failed{reason}"))
    } else {
        // A controller that could create its pods before the fault may do so again, as when their quota is released.
        let may_end = warning.is_none() || goal.has_fault_begun;
        Problem::new(workload, Cause::Missing, format!("lacks {}{reason}", counted(missing, "pod"))).ending_if(may_end)
    }
}

/// For a pod that does not work. `None` if its replacement tells more.
fn of_pod(state: &State, goal: &Goal, workload: &Id, id: &Id, pod: &Pod) -> Option<Problem> {
    let mut problem = if is_on(pod, &goal.lost) {
        on_lost_node(state, goal, workload, id, pod)?
    } else if pod.metadata.deletion_timestamp.is_some() {
        return Some(terminating(id));
    } else if node_of(pod).is_empty() {
        let scheduler = pod.spec.as_ref().and_then(|spec| spec.scheduler_name.as_deref()).unwrap_or_default();
        let reason = condition(pod, "PodScheduled").and_then(|condition| condition.message.clone());
        let reason = reason.unwrap_or_else(|| format!("the scheduler {scheduler} has not taken it"));
        // It waits for the pods that it has preempted.
        let is_nominated = pod.status.as_ref().is_some_and(|status| status.nominated_node_name.is_some());
        Problem::new(id, Cause::Unschedulable, format!("is not scheduled: {reason}")).ending_if(is_nominated)
    } else {
        return Some(not_ready(state, id, pod));
    };
    for volume in pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten()) {
        let Some(source) = &volume.persistent_volume_claim else { continue };
        let claim = Id::new("PersistentVolumeClaim", &id.namespace, &source.claim_name);
        if let Some(remark) = unprovisioned(state, &claim).or_else(|| pinned(state, &claim)) {
            problem.add(&claim, &remark);
        }
    }
    Some(problem)
}

fn terminating(pod: &Id) -> Problem {
    Problem::new(pod, Cause::Terminating, "is still terminating").ending_if(true)
}

fn on_lost_node(state: &State, goal: &Goal, workload: &Id, id: &Id, pod: &Pod) -> Option<Problem> {
    let stays = |reason: &str| Problem::new(id, Cause::OnLostNode, format!("stays on the lost {}: {reason}", node_of(pod)));
    if workload.kind == "Pod" {
        return Some(Problem::new(id, Cause::NoController, "is lost with its node, and has no controller to replace it"));
    }
    if pod.metadata.deletion_timestamp.is_some() {
        let waits = workload.kind == "StatefulSet" || text(state.get(workload), "spec.podReplacementPolicy") == "Failed";
        let reason = format!("it is Terminating, and its {} replaces it only when the node confirms its end", workload.kind);
        return waits.then(|| stays(&reason));
    }
    if goal.is_every_node_lost {
        return Some(stays("no node is left"));
    }
    let taint = Taint { key: UNREACHABLE.to_owned(), effect: "NoExecute".to_owned(), ..Taint::default() };
    Some(match eviction::verdict(pod, &[taint], &FirstSeen::new(), Timestamp::UNIX_EPOCH) {
        eviction::Verdict::Stay => stays(&format!("it tolerates {UNREACHABLE} without tolerationSeconds")),
        eviction::Verdict::LeaveAt(_) => stays("it has not been evicted yet").ending_if(true),
    })
}

fn not_ready(state: &State, id: &Id, pod: &Pod) -> Problem {
    let statuses = pod.status.iter().flat_map(|status| [&status.init_container_statuses, &status.container_statuses]);
    let unready: Vec<&ContainerState> =
        statuses.flatten().flatten().filter(|one| !one.ready).filter_map(|one| one.state.as_ref()).collect();
    let warning = state.warnings.get(id);
    let waiting = unready.iter().find_map(|one| one.waiting.as_ref()?.message.as_ref());
    let reason = waiting.or(warning).or_else(|| condition(pod, "Ready")?.message.as_ref());
    // With all containers ready, it waits for a readiness gate, which only an operator would set.
    let is_starting = unready.iter().any(|one| one.running.is_some() || warning.is_none());
    let message = format!("is not Ready: {}", reason.map_or("it has not started", String::as_str));
    Problem::new(id, Cause::NotReady, message).ending_if(is_starting)
}

/// Why a claim will get no volume.
pub fn unprovisioned(state: &State, id: &Id) -> Option<String> {
    let claim = state.get(id);
    if text(claim, "status.phase") != "Pending" {
        return None;
    }
    let class = text(claim, "spec.storageClassName");
    match text(state.get(&Id::new("StorageClass", "", class)), "provisioner") {
        _ if class.is_empty() => Some("has no storage class, and matches no volume".to_owned()),
        "" => Some(format!("needs the storage class {class}, which does not exist")),
        other if !is_builtin(other) => Some(format!("needs the provisioner {other} of the class {class}, which does not run")),
        _ => state.warnings.get(id).map(|message| format!("gets no volume: {message}")),
    }
}

/// Where a claim's volume is, if not every node can use it.
fn pinned(state: &State, claim: &Id) -> Option<String> {
    let volume = state.get(&Id::new("PersistentVolume", "", text(state.get(claim), "spec.volumeName")));
    let places = volume.pointer("/spec/nodeAffinity/required/nodeSelectorTerms/0/matchExpressions/0")?;
    let names = Vec::from_iter(places["values"].as_array()?.iter().filter_map(|name| name.as_str()));
    (places["operator"] == "In").then(|| format!("has its volume on {}", names.join(", ")))
}

/// What keeps a drain of these nodes from finishing, after a round of evictions.
pub fn blockers(state: &State, nodes: &[String], remaining: &Remaining) -> Vec<Problem> {
    let mut all = Vec::new();
    for (id, pod) in state.pods.iter().filter(|(_, pod)| is_on(pod, nodes)) {
        let place = id.place();
        let finalizers = pod.metadata.finalizers.as_deref().unwrap_or_default();
        if is_unmanaged(pod) {
            all.push(Problem::new(id, Cause::NoController, "has no controller, so `kubectl drain` needs --force to delete it"));
        } else if let Some((_, message)) = remaining.refused.iter().find(|(name, _)| *name == place) {
            all.push(refused(state, id, pod, message));
        } else if pod.metadata.deletion_timestamp.is_some() && !finalizers.is_empty() {
            let message = format!("waits for the finalizers {}", finalizers.join(", "));
            // An operator would remove them, so the simulation cannot tell that the drain fails.
            all.push(Problem::new(id, Cause::Terminating, message).ending_if(true));
        } else if remaining.terminating.contains(&place) {
            all.push(terminating(id));
        }
    }
    all
}

pub fn guards_a_pod(state: &State, id: &Id) -> bool {
    let Some(budget) = state.budgets.get(id) else { return false };
    let mut running = state.pods.iter().filter(|(name, pod)| name.namespace == id.namespace && !is_terminal(pod));
    running.any(|(_, pod)| budget_selects(budget, pod.metadata.labels.as_ref()))
}

fn refused(state: &State, id: &Id, pod: &Pod, message: &str) -> Problem {
    let mut problem = Problem::new(id, Cause::EvictionRefused, format!("blocks the drain: {message}"));
    for (name, budget) in &state.budgets {
        if name.namespace == id.namespace && budget_selects(budget, pod.metadata.labels.as_ref()) {
            let status = budget.status.clone().unwrap_or_default();
            if status.expected_pods.unwrap_or(0) == 0 {
                problem.add(name, "expects no pods, so it allows no eviction");
                continue;
            }
            let needed = counted(status.desired_healthy.unwrap_or(0), "healthy pod");
            problem.add(name, &format!("needs {needed} and has {}", status.current_healthy.unwrap_or(0)));
        }
    }
    problem
}
