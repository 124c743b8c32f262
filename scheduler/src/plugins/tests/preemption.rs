//! Making room, through the whole cycle.

use std::sync::Arc;

use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use serde_json::{Value, json};

use crate::cycle::{self, Outcome, Turn};
use crate::framework::{ClusterChange, Preemption};
use crate::model::{PodInfo, Snapshot};
use crate::testing::{both, node, pod, profile, requests, result, snapshot};

fn important(name: &str, priority: i32, cpu: &str) -> Arc<PodInfo> {
    pod(name, both(requests(json!({"cpu": cpu})), json!({"spec": {"priority": priority}, "metadata": {"labels": {"name": name}}})))
}

/// Who makes room, or what is said.
fn room(pod: &Arc<PodInfo>, snapshot: &mut Snapshot) -> Result<Preemption, String> {
    let profile = profile("");
    let Outcome::Unschedulable(mut diagnosis) = cycle::schedule(pod, snapshot, &profile, Turn::default()) else {
        panic!("it fits as it is")
    };
    cycle::make_room(pod, &mut diagnosis, snapshot, &profile).map_err(|_| diagnosis.message())
}

fn budget(snapshot: &mut Snapshot, app: &str, allowed: i32) {
    let budget: PodDisruptionBudget = serde_json::from_value(json!({"spec": {"selector": {"matchLabels": {"name": app}}},
        "status": {"disruptionsAllowed": allowed}})).expect("a budget");
    snapshot.budgets.set(("default".into(), app.into()), Some(&budget));
}

#[test]
fn the_node_where_least_is_lost() {
    let nodes = [node("a", json!({})), node("b", json!({})), node("c", json!({}))];
    let (low, middle, high) = (important("low", 1, "4"), important("middle", 5, "4"), important("high", 9, "4"));
    let mut cluster = snapshot(&nodes, &[("a", &middle), ("b", &low), ("c", &high)]);
    let found = room(&important("p", 8, "1"), &mut cluster).expect("room");
    assert_eq!((&*found.node, found.victims.len()), ("b", 1));
    budget(&mut cluster, "low", 0);
    let found = room(&important("p", 8, "1"), &mut cluster).expect("room");
    assert_eq!((&*found.node, found.violations), ("a", 0), "a budget is spared where it can be");
    let none = room(&important("p", 1, "1"), &mut cluster).expect_err("nobody is less important");
    assert_eq!(
        none,
        "0/3 nodes are available: 3 Insufficient cpu. preemption: 0/3 nodes are available: 3 No preemption victims found for incoming pod."
    );
    assert_eq!(cluster.pods().count(), 3, "everybody is where they were");
}

#[test]
fn the_message_names_the_node_where_room_is_made() {
    let low = important("low", 1, "4");
    let mut cluster = snapshot(&[node("a", json!({}))], &[("a", &low)]);
    let high = important("p", 8, "1");
    let profile = profile("");
    let Outcome::Unschedulable(mut diagnosis) = cycle::schedule(&high, &mut cluster, &profile, Turn::default()) else {
        panic!("it fits as it is")
    };
    cycle::make_room(&high, &mut diagnosis, &mut cluster, &profile).expect("room");
    assert_eq!(
        diagnosis.message(),
        "0/1 nodes are available: 1 Insufficient cpu. \
         preemption: found a potential placement for pod on node a, preempting 1 victims"
    );
}

// Found by comparing with kube-scheduler, which starts anywhere: else the first hundred nodes bear it all.
#[test]
fn among_equal_nodes_not_always_the_same_is_emptied() {
    let nodes: Vec<Value> = (0..20).map(|at| node(&format!("n{at:02}"), json!({}))).collect();
    let pods: Vec<(String, Arc<PodInfo>)> =
        (0..20).map(|at| (format!("n{at:02}"), important(&format!("low{at}"), 1, "4"))).collect();
    let there: Vec<(&str, &Arc<PodInfo>)> = pods.iter().map(|(node, pod)| (node.as_str(), pod)).collect();
    let mut cluster = snapshot(&nodes, &there);
    let chosen = (0..10).map(|at| room(&important(&format!("p{at}"), 9, "1"), &mut cluster).expect("room").node);
    assert!(chosen.collect::<std::collections::BTreeSet<_>>().len() > 3);
}

#[test]
fn a_pod_is_tried_again_when_preemption_could_free_the_rest() {
    let low = important("low", 1, "2");
    let cluster = snapshot(&[node("a", json!({}))], &[("a", &low)]);
    let gone = important("high", 9, "2");
    let freed = ClusterChange::PodFreed(&gone, cluster.node("a"));
    let helps = |priority: i32, cpu: &str| profile("").may_help(&important("p", priority, cpu), "NodeResourcesFit", &freed, &cluster);
    assert_eq!([helps(5, "4"), helps(1, "4"), helps(5, "5")], [true, false, false]);
}

#[test]
fn what_room_cannot_help() {
    let tainted = node("t", json!({"spec": {"taints": [{"key": "k", "effect": "NoSchedule"}]}}));
    let low = important("low", 1, "4");
    let mut cluster = snapshot(&[node("a", json!({})), tainted], &[("a", &low)]);
    let text = room(&important("p", 8, "5"), &mut cluster).expect_err("too large");
    assert_eq!(
        text,
        "0/2 nodes are available: 1 Insufficient cpu, 1 node(s) had untolerated taint(s). \
         preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling."
    );
    let never = pod("p", both(requests(json!({"cpu": "1"})), json!({"spec": {"priority": 8, "preemptionPolicy": "Never"}})));
    assert!(room(&never, &mut cluster).expect_err("it may not").ends_with("preemption: not eligible due to preemptionPolicy=Never."));
}

#[test]
fn a_promised_node_is_kept_free_of_lesser_pods_and_used_first() {
    let nodes = [node("a", json!({})), node("b", json!({}))];
    let full = important("full", 0, "4");
    let mut cluster = snapshot(&nodes, &[("b", &full)]);
    let promised = important("promised", 9, "3");
    cluster.promises.promise(promised.clone(), "a");
    assert!(result(&important("lesser", 5, "2"), &mut cluster).contains("2 Insufficient cpu"));
    assert_eq!(result(&important("small", 5, "1"), &mut cluster), "a", "beside it there is room for one CPU");
    assert_eq!(result(&important("greater", 10, "2"), &mut cluster), "a", "who is more important need not care");
    assert_eq!(result(&promised, &mut cluster), "a");
    assert!(cluster.assigned("uid-promised").is_none());
    let mut apart = snapshot(&nodes, &[]);
    let term = json!([{"labelSelector": {"matchLabels": {"name": "shy"}}, "topologyKey": "kubernetes.io/hostname"}]);
    let rule = json!({"spec": {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": term}}}});
    apart.promises.promise(pod("first", both(rule, json!({"spec": {"priority": 9}}))), "a");
    assert_eq!(result(&important("shy", 5, "1"), &mut apart), "b", "it is avoided as if it were there");
}

#[test]
fn while_victims_end_nobody_else_has_to_go() {
    let ending = |name: &str| {
        let state = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "status": {"conditions": [
            {"type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler"}]}});
        pod(name, both(requests(json!({"cpu": "4"})), both(state, json!({"spec": {"priority": 1}}))))
    };
    let other = important("other", 1, "4");
    let mut cluster = snapshot(&[node("a", json!({})), node("b", json!({}))], &[("a", &ending("victim")), ("b", &other)]);
    let waits = important("p", 9, "4");
    cluster.promises.promise(waits.clone(), "a");
    let text = room(&waits, &mut cluster).expect_err("it waits");
    assert!(text.ends_with("preemption: not eligible due to a terminating pod on the nominated node."), "{text}");
    let tainted = node("a", json!({"spec": {"taints": [{"key": "k", "effect": "NoSchedule"}]}}));
    cluster.set_node(Arc::new(serde_json::from_value(tainted).expect("a node")));
    assert_eq!(&*room(&waits, &mut cluster).expect("elsewhere").node, "b", "the promise is worth nothing any more");
}

#[test]
fn anti_affinity_and_ports_are_reasons_to_make_room_too() {
    let port = |name: &str, priority: i32| -> Arc<PodInfo> {
        let ports: Value = json!([{"containerPort": 80, "hostPort": 80}]);
        pod(name, json!({"spec": {"priority": priority, "containers": [{"name": "c", "ports": ports}]}}))
    };
    let (holder, bystander) = (port("holder", 1), important("bystander", 0, "1"));
    let mut cluster = snapshot(&[node("a", json!({}))], &[("a", &holder), ("a", &bystander)]);
    let found = room(&port("p", 9), &mut cluster).expect("room");
    assert_eq!(found.victims, ["uid-holder".into()], "the bystander may stay, though it is less important");
}
