//! Pods beside and away from each other, and spread.

use std::sync::Arc;

use k8s_openapi::api::apps::v1::ReplicaSet;
use serde_json::{Value, json};

use crate::model::Snapshot;
use crate::testing::{app, both, node, pod, profile, result, result_by, snapshot, zone};

fn pod_rule(kind: &str, key: &str) -> Value {
    let term = json!([{"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": key}]);
    json!({"spec": {"affinity": {kind: {"requiredDuringSchedulingIgnoredDuringExecution": term}}}})
}

#[test]
fn pods_beside_and_away_from_each_other() {
    let nodes = [zone("a1", "a"), zone("b1", "b")];
    let there = app("there", json!({}));
    let mut with_one = snapshot(&nodes, &[("a1", &there)]);
    assert_eq!(result(&pod("p", pod_rule("podAffinity", "zone")), &mut with_one), "a1");
    assert_eq!(result(&pod("p", pod_rule("podAntiAffinity", "zone")), &mut with_one), "b1");
    let mut empty = snapshot(&nodes, &[]);
    assert_eq!(
        result(&pod("p", pod_rule("podAffinity", "zone")), &mut empty),
        "0/2 nodes are available: 2 node(s) didn't match pod affinity rules."
    );
    assert!(!result(&app("first", pod_rule("podAffinity", "zone")), &mut empty).starts_with("0/2"), "the first of a group");
    let (x, y) = (app("x", json!({})), app("y", json!({})));
    let mut both = snapshot(&nodes, &[("a1", &x), ("b1", &y)]);
    assert_eq!(
        result(&pod("p", pod_rule("podAntiAffinity", "zone")), &mut both),
        "0/2 nodes are available: 2 node(s) didn't match pod anti-affinity rules."
    );
    let hermit = app("hermit", pod_rule("podAntiAffinity", "zone"));
    let mut guarded = snapshot(&nodes[..1], &[("a1", &hermit)]);
    assert_eq!(
        result(&app("p", json!({})), &mut guarded),
        "0/1 nodes are available: 1 node(s) didn't satisfy existing pods anti-affinity rules."
    );
}

#[test]
fn pods_are_spread_over_zones() {
    let spread = |max_skew: i32| {
        json!({"spec": {"topologySpreadConstraints": [{
            "maxSkew": max_skew, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": {"matchLabels": {"app": "web"}},
        }]}})
    };
    let nodes = [zone("a1", "a"), zone("b1", "b"), node("nowhere", json!({}))];
    let there = app("there", json!({}));
    assert_eq!(result(&app("p", spread(1)), &mut snapshot(&nodes, &[("a1", &there)])), "b1");
    let full = node("b1", json!({"metadata": {"labels": {"zone": "b"}}, "status": {"allocatable": {"pods": "0"}}}));
    let nodes = [zone("a1", "a"), full, node("nowhere", json!({}))];
    assert_eq!(
        result(&app("p", spread(1)), &mut snapshot(&nodes, &[("a1", &there)])),
        "0/3 nodes are available: 1 Too many pods, 1 node(s) didn't match pod topology spread constraints, \
         1 node(s) didn't match pod topology spread constraints (missing required label)."
    );
    assert_eq!(result(&app("p", spread(2)), &mut snapshot(&nodes, &[("a1", &there)])), "a1");
}

fn labelled(name: &str, labels: Value, change: Value) -> Arc<crate::model::PodInfo> {
    pod(name, both(json!({"metadata": {"labels": labels}}), change))
}

#[test]
fn label_keys_keep_the_values_of_the_pods_creation() {
    // As the API server stores it for a pod of version 1.
    let selector = json!({"matchExpressions": [{"key": "version", "operator": "In", "values": ["1"]}]});
    let term = json!([{"labelSelector": selector, "topologyKey": "zone", "matchLabelKeys": ["version"]}]);
    let rule = json!({"spec": {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": term}}}});
    let relabelled = labelled("relabelled", json!({"version": "2"}), rule);
    let mut there = snapshot(&[zone("a1", "a")], &[("a1", &relabelled)]);
    let of_version = |version: &str| labelled("new", json!({"version": version}), json!({}));
    assert!(result(&of_version("1"), &mut there).contains("anti-affinity"));
    assert_eq!(result(&of_version("2"), &mut there), "a1");
}

#[test]
fn rules_reach_as_far_as_their_namespaces() {
    let rule = |scope: Value| {
        let term = both(json!({"labelSelector": {"matchLabels": {"app": "web"}}, "topologyKey": "zone"}), scope);
        json!({"spec": {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}})
    };
    let there = app("there", json!({"metadata": {"namespace": "team"}}));
    let mut cluster = snapshot(&[zone("a1", "a"), zone("b1", "b")], &[("b1", &there)]);
    cluster.set_namespace("team", [("tier".to_owned(), "gold".to_owned())].into());
    cluster.set_namespace("default", [].into());
    let nowhere = "0/2 nodes are available: 2 node(s) didn't match pod affinity rules.";
    for (name, scope, expected) in [
        ("its own", json!({}), nowhere),
        ("by name", json!({"namespaces": ["team"]}), "b1"),
        ("by label", json!({"namespaceSelector": {"matchLabels": {"tier": "gold"}}}), "b1"),
        ("by another label", json!({"namespaceSelector": {"matchLabels": {"tier": "tin"}}}), nowhere),
        ("all", json!({"namespaceSelector": {}}), "b1"),
    ] {
        assert_eq!(result(&pod("p", rule(scope)), &mut cluster), expected, "{name}");
    }
}

fn constraint(change: Value) -> Value {
    let all = json!({"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "web"}}});
    json!({"spec": {"topologySpreadConstraints": [both(all, change)]}})
}

#[test]
fn what_counts_for_spreading() {
    let tainted = json!({"metadata": {"labels": {"zone": "c"}}, "spec": {"taints": [{"key": "k", "effect": "NoSchedule"}]}});
    let nodes = [zone("a1", "a"), zone("b1", "b"), node("c1", tainted)];
    let (x, y) = (app("x", json!({})), app("y", json!({})));
    let going = app("going", json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}));
    let mut one_each = snapshot(&nodes, &[("a1", &x), ("b1", &y)]);
    let refused = "2 node(s) didn't match pod topology spread constraints";
    let plain = result(&app("p", constraint(json!({}))), &mut one_each);
    assert!(plain.contains(refused), "the tainted zone counts as an empty one: {plain}");
    let honor = app("p", constraint(json!({"nodeTaintsPolicy": "Honor"})));
    assert!(["a1", "b1"].contains(&&*result(&honor, &mut one_each)), "where taints are honoured it does not");
    let few = app("p", constraint(json!({"nodeTaintsPolicy": "Honor", "minDomains": 3})));
    assert!(result(&few, &mut one_each).contains(refused), "two domains of three: the third counts as empty");
    let mut leaving = snapshot(&nodes[..2], &[("a1", &going)]);
    assert!(["a1", "b1"].contains(&&*result(&app("p", constraint(json!({}))), &mut leaving)), "who goes does not count");
    let picky = |policy: &str| {
        let chosen = json!({"spec": {"nodeSelector": {"zone": "a"}}});
        app("p", both(constraint(json!({"nodeAffinityPolicy": policy})), chosen))
    };
    let mut full = snapshot(&nodes[..2], &[("a1", &x)]);
    assert_eq!(result(&picky("Honor"), &mut full), "a1", "zones that the pod excludes do not count");
    assert!(result(&picky("Ignore"), &mut full).contains("topology spread"), "unless they are to");
    let other = labelled("p", json!({"app": "web", "version": "2"}), constraint(json!({"matchLabelKeys": ["version"]})));
    assert!(["a1", "b1"].contains(&&*result(&other, &mut full)), "pods of another version do not count");
}

// Found by comparing with kube-scheduler: pods on a node without the rack's label were counted for their zone.
#[test]
fn wishes_count_only_nodes_that_have_every_label() {
    let wish = |key: &str| json!({"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": {"app": "web"}}});
    let racked = |name: &str, zone: &str, rack: &str| node(name, json!({"metadata": {"labels": {"zone": zone, "rack": rack}}}));
    let nodes = [racked("a1", "a", "1"), zone("a2", "a"), racked("b1", "b", "2")];
    let pods = ["w", "x", "y", "z"].map(|name| app(name, json!({})));
    let there = [("a2", &pods[0]), ("a2", &pods[1]), ("a2", &pods[2]), ("b1", &pods[3])];
    let p = app("p", json!({"spec": {"topologySpreadConstraints": [wish("zone"), wish("rack")]}}));
    assert_eq!(result(&p, &mut snapshot(&nodes, &there)), "a1");
}

#[test]
fn counts_follow_pods_and_labels() {
    let nodes = [zone("a1", "a"), zone("a2", "a"), zone("b1", "b")];
    let (x, y) = (app("x", json!({})), app("y", json!({})));
    let mut cluster = snapshot(&nodes, &[("a1", &x)]);
    let spread = app("p", constraint(json!({})));
    assert_eq!(result(&spread, &mut cluster), "b1");
    cluster.assign("b1", y.clone());
    assert!(!result(&spread, &mut cluster).starts_with("0/"));
    cluster.unassign(&x.uid);
    assert!(result(&spread, &mut cluster).starts_with('a'));
    // The node moves to the other zone, and its pod with it.
    cluster.set_node(Arc::new(serde_json::from_value(zone("b1", "a")).expect("a node")));
    cluster.set_node(Arc::new(serde_json::from_value(zone("a2", "b")).expect("a node")));
    assert_eq!(result(&spread, &mut cluster), "a2");
    cluster.remove_node("a2");
    assert_ne!(result(&spread, &mut cluster), "a2", "one zone is left");
    assert!(!result(&spread, &mut cluster).starts_with("0/"));
}

fn with_replica_set(snapshot: &mut Snapshot) {
    let set: ReplicaSet = serde_json::from_value(json!({"metadata": {"name": "web", "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"app": "web"}}}})).expect("a replica set");
    snapshot.owners.set_controller("ReplicaSet", ("default".into(), "web".into()), Some(&set.spec.selector));
}

#[test]
fn pods_of_one_owner_are_spread_though_they_do_not_say_so() {
    let owned = json!({"metadata": {"ownerReferences": [
        {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web", "uid": "u", "controller": true}]}});
    let there = app("there", owned.clone());
    let mut cluster = snapshot(&[node("a", json!({})), node("b", json!({}))], &[("a", &there)]);
    with_replica_set(&mut cluster);
    assert_eq!(result(&app("p", owned.clone()), &mut cluster), "b");
    let hard = profile(
        "{pluginConfig: [{name: PodTopologySpread, args: {defaultingType: List, defaultConstraints: \
         [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]}}]}",
    );
    let mut zones = snapshot(&[zone("a1", "a"), zone("b1", "b")], &[("a1", &there)]);
    with_replica_set(&mut zones);
    zones.assign("a1", app("second", owned.clone()));
    assert_eq!(result_by(&app("p", owned.clone()), &mut zones, &hard), "b1");
    zones.assign("b1", pod("stranger", json!({})));
    assert_eq!(result_by(&app("p", owned), &mut zones, &hard), "b1", "strangers do not count");
}
