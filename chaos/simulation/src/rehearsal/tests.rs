//! The pure parts of a rehearsal. Whole runs are tested in `tests/tests/rehearsal`.

use balsa_api::cursor::text;
use balsa_api::meta::split_api_version;
use balsa_checks::Verdict;
use serde_json::{Value, json};

use super::findings::Unchecked;
use super::outage::{Health, Outage, health};
use super::plan::Plan;
use super::problems::{Cause, Goal, census};
use super::run::is_decided;
use super::scenario::{Effect, Outcome};
use super::state::{Id, State};
use super::*;
use crate::journal::Write;

const MAP: &str = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}";

fn planned(documents: &[&str]) -> Result<Plan> {
    plan::plan(manifests::parse("f", documents.join("\n---\n").as_bytes())?)
}

#[test]
fn documents_are_read_however_they_were_saved() {
    let content = "---\n# Source: empty.yaml\n--- # next\napiVersion: v1\nkind: Secret\nmetadata: {name: a}\nnote: |\n  ---\n\
        --- {apiVersion: v1, kind: PodList, items: [{metadata: {name: b}}]}\n---\n";
    let utf16 = format!("\u{feff}{content}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [content.into(), format!("\u{feff}{}", content.replace('\n', "\r\n")).into_bytes(), utf16] {
        let read = manifests::parse("f", &bytes).expect("objects");
        assert_eq!(Vec::from_iter(read.iter().map(ToString::to_string)), ["f:4: Secret a", "f:9: Pod b"]);
    }
    let stream = r#"{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "a"}} "#.repeat(2);
    assert_eq!(manifests::parse("f", stream.as_bytes()).expect("objects").len(), 2);
}

#[test]
fn errors_name_the_file_and_the_line() {
    for (document, cause) in [
        ("a: b: c", "line 3"),
        ("replicas: 3", "f:3: not a Kubernetes object"),
        ("{apiVersion: v1, kind: List, items: [7]}", "f:3: not a Kubernetes object"),
        ("{apiVersion: v1, kind: Pod, metadata: 7}", "f:3: the Pod needs a string as `metadata.name`"),
        ("{apiVersion: v1, kind: Pod, metadata: {name: a, namespace: 7}}", "`metadata.namespace`"),
        ("{apiVersion: extensions/v1beta1, kind: Ingress, metadata: {name: a}}", "f:3: Ingress a: the API has no kind"),
        ("{apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {replicas: 1000000}}", "more than 5000 pods"),
    ] {
        let error = format!("{:#}", planned(&[MAP, document]).expect_err(document));
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn objects_come_after_what_they_need() {
    let plan = planned(&[
        "{apiVersion: apps/v1, kind: Deployment, metadata: {name: a, namespace: shop, uid: x}, spec: {}}",
        "{apiVersion: apps/v1, kind: ReplicaSet, metadata: {name: a, ownerReferences: [{kind: Deployment, uid: x}]}}",
        "{apiVersion: v1, kind: Pod, metadata: {name: a, annotations: {helm.sh/hook: test}}}",
        "{apiVersion: a.io/v1, kind: Goose, metadata: {name: a}}",
        "{apiVersion: b.io/v1, kind: Goose, metadata: {name: a}}",
        MAP,
        MAP,
        "{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: a, namespace: shop}, \
         spec: {scaleTargetRef: {kind: Deployment, name: a}, minReplicas: 3, maxReplicas: 9}}",
        "{apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: {name: a, namespace: ignored}}",
        "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: geese.a.io}, \
         spec: {group: a.io, names: {kind: Goose, plural: geese}}}",
    ]);
    let plan = plan.expect("a plan");
    let order = Vec::from_iter(plan.objects.iter().filter_map(|one| one.collection.rsplit('/').next())).join(" ");
    assert_eq!(
        order,
        "customresourcedefinitions namespaces priorityclasses geese configmaps horizontalpodautoscalers deployments"
    );
    assert_eq!(plan.objects[6].manifest.object["spec"]["replicas"], 3);
    assert_eq!(plan.not_checked.len(), 2, "{:?}", plan.not_checked);
}

fn state(objects: &[Value]) -> State {
    let mut state = State::default();
    for object in objects {
        let id = Id::of(object);
        let (group, version) = split_api_version(text(object, "apiVersion"));
        let value = Some(balsa_keys::envelope::encode(group, version, &id.kind, "", &id.name, object));
        assert!(state.apply(&Write { at: 0, revision: 1, key: id.to_string(), value }).expect("an object"));
    }
    state
}

/// A Ready pod that has the name of its node.
fn pod(node: &str) -> Value {
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "", "controller": true});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": node, "ownerReferences": [owner]},
        "spec": {"nodeName": node, "containers": []}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}})
}

#[test]
fn an_endpoint_on_a_lost_node_does_not_work() {
    let check = |is_ready: [bool; 2], lost: &[String]| {
        let endpoint =
            |name, ready| json!({"targetRef": {"kind": "Pod", "name": name}, "conditions": {"ready": ready, "serving": true}});
        let slice = json!({"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice",
            "metadata": {"name": "db-1", "labels": {"kubernetes.io/service-name": "db"}},
            "endpoints": [endpoint("a", is_ready[0]), endpoint("b", is_ready[1])]});
        health(&state(&[pod("a"), pod("b"), slice]), &Id::new("Service", "", "db"), lost)
    };
    assert_eq!(check([true, true], &[]), Health::Up);
    assert_eq!(check([false, false], &[]), Health::Up);
    assert_eq!(check([true, true], &["a".to_owned()]), Health::Degraded);
    assert_eq!(check([true, false], &["a".to_owned()]), Health::Down);
}

#[test]
fn a_pod_on_a_lost_node_is_awaited_only_until_its_eviction() {
    let set = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {"replicas": 1}});
    let goal = Goal { workloads: vec![Id::of(&set)], lost: vec!["a".to_owned()], ..Goal::default() };
    let is_stuck = |part: &str, field: &str, value: Value| {
        let mut pod = pod("a");
        pod[part][field] = value;
        let problems = census(&state(&[set.clone(), pod]), &goal).problems;
        assert_eq!(problems[0].cause, Cause::OnLostNode);
        assert!(!is_decided(&problems, 0));
        is_decided(&problems, u64::MAX)
    };
    assert!(!is_stuck("spec", "tolerations", json!([{"operator": "Exists", "tolerationSeconds": 6000}])));
    assert!(is_stuck("spec", "tolerations", json!([{"operator": "Exists"}])));
    assert!(is_stuck("metadata", "deletionTimestamp", json!("2030-01-01T00:00:00Z")));
}

#[test]
fn a_pass_needs_a_decided_recovery_without_an_outage_or_a_gap() {
    let verdict = |effects: &[Effect], not_checked: &[String]| {
        let mut outcome = Outcome::default();
        let fault = |number: usize| Fault { kind: Kind::Drain, nodes: vec![number.to_string()] };
        outcome.faults = (0..).map(fault).zip(effects.iter().cloned()).collect();
        outcome.review.not_checked = not_checked.iter().map(|text| Unchecked::new(&Id::new("", "", ""), text.clone())).collect();
        let targets = Vec::from_iter(outcome.faults.iter().map(|(fault, _)| (String::new(), fault.clone())));
        let report = Report::new(1, &targets, outcome, None);
        assert!(report.text().to_string().contains("None of your code ran"));
        report.verdict
    };
    let good = || Effect { decided: true, ready_after: Some(1), ..Effect::default() };
    let mut outage = Outage::new(Id::new("Service", "", "db"), 10);
    for (at, health) in [(11, Health::Down), (13, Health::Degraded), (20, Health::Down), (21, Health::Up), (99, Health::Up)] {
        outage.see(at, health);
    }
    assert_eq!([outage.down, outage.degraded], [3, 7]);
    assert_eq!(verdict(&[good()], &[]), Verdict::Pass);
    assert_eq!(verdict(&[], &[]), Verdict::Unknown);
    assert_eq!(verdict(&[good()], &["a webhook".to_owned()]), Verdict::Unknown);
    assert_eq!(verdict(&[good(), Effect { decided: false, ..good() }], &[]), Verdict::Unknown);
    assert_eq!(verdict(&[Effect { ready_after: None, ..good() }], &[]), Verdict::Fail);
    assert_eq!(verdict(&[Effect { services: vec![outage], ..good() }], &[]), Verdict::Fail);
}
