//! The wanted state of pods, nodes and engines.

use super::placement::fits;
use super::{Compared, Look, NODE_GRACE, require};
use crate::record::{Change, Difference, PODS};
use crate::simulated::kinds::Kind;
use crate::simulated::state::{State, count};

const LONGEST_CRASH_BACKOFF_SECONDS: u64 = 300;
/// The longest that a container of the workloads runs by itself, or takes to stop.
const LONGEST_TASK_SECONDS: u64 = 70;

pub fn terminating(state: &State<'_>, pod: &Change) -> Compared {
    marked_with_node(state, pod)?;
    let grace = pod.metadata().deletion_grace_period_seconds.unwrap_or(0).unsigned_abs();
    Err(Difference::new(pod, "is still terminating").at_node(pod.node_name()).after_seconds(grace))
}

fn marked_with_node(state: &State<'_>, pod: &Change) -> Compared {
    require(!pod.is_ready() || state.node_of(pod).is_some_and(Change::is_ready), pod, "is ready on a lost node")
}

pub fn pod(look: &Look<'_>, pod: &Change) -> Compared {
    let state = &look.state;
    if pod.is_finished() {
        return require(pod.metadata().finalizers.iter().all(Vec::is_empty), pod, "has finished and keeps its finalizer");
    }
    let Some(node) = state.node_of(pod) else {
        let Some(node) = state.all(Kind::Node).into_iter().find(|node| fits(state, node, pod)) else { return Ok(()) };
        // A preemptor waits for the node of its victims.
        let awaited = pod.status().nominated_node_name.as_deref();
        let pending = Difference::new(pod, &format!("is Pending, although it fits on {}", node.name()));
        return Err(Difference { needs_scheduler: true, ..pending.at_node(awaited) });
    };
    marked_with_node(state, pod)?;
    if let Some(seconds) = node.taints().iter().filter_map(|taint| pod.tolerates_for(taint)).min() {
        return Err(Difference {
            revision: node.revision,
            ..Difference::new(pod, "stays on a tainted node").after_seconds(seconds)
        });
    }
    running(look, pod).map_err(|difference| difference.at_node(pod.node_name()))
}

fn running(look: &Look<'_>, pod: &Change) -> Compared {
    let status = pod.status();
    let statuses = || status.container_statuses.iter().flatten();
    let all = statuses().chain(status.init_container_statuses.iter().flatten());
    if all.filter_map(|own| own.state.as_ref()?.waiting.as_ref()?.reason.as_deref()).any(|reason| reason == "CrashLoopBackOff") {
        return Err(Difference::new(pod, "is not restarted").after_seconds(LONGEST_CRASH_BACKOFF_SECONDS));
    }
    require(pod.phase() == "Running", pod, "has not started")?;
    let uid = pod.uid();
    for reported in statuses() {
        let mut own = look.running.iter().filter(|found| found.uid == uid && found.name == reported.name);
        let runs = own.any(|found| found.restart_count == reported.restart_count.unsigned_abs());
        require(runs, pod, "is Running, but the engine does not run the container in its status")?;
    }
    if pod.spec().restart_policy.as_deref() != Some("Always") {
        return Err(Difference::new(pod, "has not finished").after_seconds(LONGEST_TASK_SECONDS));
    }
    // Nothing opens a readiness gate.
    if pod.spec().readiness_gates.is_some() {
        return require(!pod.is_ready(), pod, "is ready despite its readiness gate");
    }
    require(pod.is_ready(), pod, "runs and is not ready")
}

/// Containers without a pod that should run.
pub fn strays(look: &Look<'_>) -> Vec<Difference> {
    let mut found = Vec::new();
    for container in look.running {
        let pod = look.state.0.get(format!("{PODS}{}", container.pod).as_str());
        if pod.is_none_or(|pod| pod.uid() != container.uid || pod.is_finished()) {
            let text = format!("container {} of {} outlives its pod", container.id, container.pod);
            let difference = Difference { text, pod: Some(container.pod.clone()), ..Difference::default() };
            found.push(difference.at_node(Some(&container.node)).after_seconds(LONGEST_TASK_SECONDS));
        }
    }
    found
}

pub fn node(look: &Look<'_>, node: &Change) -> Compared {
    let lost = ["node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"];
    let has_taint = |effect| node.taints().iter().any(|taint| taint.effect == effect && lost.contains(&taint.key.as_str()));
    if node.is_ready() {
        let is_heard =
            look.renewals.get(node.name()).and_then(|times| times.last()).is_some_and(|renewed| renewed + NODE_GRACE > look.at);
        require(is_heard, node, "is Ready without renewing its Lease")
            .map_err(|silent| Difference { restarts_with_leader: true, ..silent })?;
        let is_cordoned = node.node().and_then(|node| node.spec.as_ref()?.unschedulable) == Some(true);
        let shows_cordon = node.taints().iter().any(|taint| taint.key == "node.kubernetes.io/unschedulable");
        require(is_cordoned == shows_cordon, node, "has taints that do not match its cordon")?;
        return require(!has_taint("NoSchedule") && !has_taint("NoExecute"), node, "is Ready and keeps the taint of a lost node");
    }
    require(has_taint("NoSchedule"), node, "is lost and still takes pods")?;
    let nodes = look.state.all(Kind::Node);
    let ready = count(&nodes, Change::is_ready);
    if ready == 0 {
        require(!has_taint("NoExecute"), node, "is being evicted, although all nodes are lost")?;
    } else if nodes.len() - ready < 3 {
        // From three lost nodes on, a zone may stop its evictions.
        require(has_taint("NoExecute"), node, "is lost and is not being evicted")?;
    }
    Err(Difference::new(node, "is not Ready").at_node(Some(node.name())))
}
