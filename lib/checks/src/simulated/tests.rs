//! Each checker accepts a correct record, rejects a small change of it, and finds no case in an empty one.

use std::collections::BTreeMap;

use serde_json::{Value, from_value, json};

use super::state::State;
use super::*;
use crate::history::{Answer, Call, Event, Op, Outcome};
use crate::record::*;
use crate::tests::{fails, passes};
use crate::{Operation, Problem, Verdict};

/// A write every 10 s, each as `Kind name path=value …`, or `Kind name gone`. An object's UID is its name.
fn run(script: &str) -> Record {
    let simulated = Simulated { apiservers: vec!["a1".into(), "a2".into()], ..Simulated::default() };
    let mut record = Record { has_pods: true, simulated: Some(simulated), ..Record::default() };
    let mut objects = BTreeMap::new();
    for (revision, line) in (1..).zip(script.split(';')) {
        let [kind, name, fields @ ..] = &Vec::from_iter(line.split_whitespace())[..] else { panic!("{line}") };
        let key = format!("/registry/{}s/{name}", kind.to_lowercase());
        let body = objects.entry(key.clone()).or_insert_with(|| json!({"metadata": {"uid": name}, "spec": {"containers": []}}));
        for field in fields {
            set(body, field);
        }
        let body = body.clone();
        let object = match *kind {
            _ if fields == ["gone"] => Object::Deleted,
            "Pod" => Object::Pod(from_value(body).unwrap()),
            "Node" => Object::Node(from_value(body).unwrap()),
            "Lease" => Object::Lease(from_value(body).unwrap()),
            "Budget" => Object::Budget(from_value(body).unwrap()),
            _ => Object::Other(kinds::Other::decode(kind, body.to_string().as_bytes()).unwrap().unwrap()),
        };
        record.changes.push(Change { revision, at: revision as u64 * 10 * SECOND, key, object });
    }
    let simulated = record.simulated.as_mut().unwrap();
    simulated.terms = leaders::terms(&record.changes);
    simulated.answered = record.changes.iter().map(|write| write.revision).collect();
    record
}

fn set(object: &mut Value, field: &str) {
    let (path, text) = field.split_once('=').unwrap_or((field, ""));
    let value = serde_json::from_str(text).unwrap_or_else(|_| json!(text));
    let (path, value) = match path {
        "on" => ("spec.nodeName", value),
        "phase" => ("status.phase", value),
        "for" => ("metadata.annotations", json!({"deployment.kubernetes.io/desired-replicas": text})),
        "leads" => ("endpoints", json!([{"conditions": {"ready": true}, "targetRef": {"name": text, "uid": text}}])),
        "used" => ("status", json!({"hard": {"pods": "1"}, "used": {"pods": text}})),
        "replicas" => ("spec.replicas", value),
        "deleting" => ("metadata.deletionTimestamp", json!("2026-01-01T00:00:00Z")),
        "of" => ("metadata.ownerReferences", json!([{"uid": text, "controller": true}])),
        "is" => ("status.conditions", json!([{"type": text, "status": "True"}])),
        "marked" => ("status.conditions", json!([{"type": "DisruptionTarget", "status": "True", "reason": text}])),
        "tracked" => ("metadata.finalizers", json!([object::JOB_TRACKING])),
        "untracked" => ("metadata.finalizers", json!([])),
        "tainted" => ("spec.taints", json!([{"key": "k", "effect": "NoExecute"}])),
        "tolerates" => ("spec.tolerations", json!([{"operator": "Exists", "tolerationSeconds": value}])),
        "cpu" => ("spec.containers", json!([{"resources": {"requests": {"cpu": text}}}])),
        "port" => ("spec.containers", json!([{"ports": [{"hostPort": value}]}])),
        "claim" => ("spec.volumes", json!([{"persistentVolumeClaim": {"claimName": text}}])),
        _ => (path, value),
    };
    *path.split('.').fold(object, |parent, name| &mut parent[name]) = value;
}

/// The script has one choice, `<right|wrong>`.
fn variants(script: &str) -> [Record; 2] {
    let [start, right, wrong, end] = Vec::from_iter(script.split(['<', '|', '>']))[..] else { panic!("{script}") };
    [right, wrong].map(|choice| run(&format!("{start}{choice}{end}")))
}

#[track_caller]
fn tells_apart(checker: Checker, reason: &str, script: &str) {
    let [right, wrong] = variants(script);
    passes(checker, &right);
    fails(checker, &wrong, reason);
}

fn disturb(record: &mut Record, process: &str, part: Part, from: u64, to: u64) {
    let fault = Disturbance {
        process: process.into(),
        part,
        from: from * SECOND,
        to: to * SECOND,
        is_total: true,
        is_cut: false,
        is_mild: false,
        spares_caches: false,
        is_skew: false,
    };
    record.simulated.as_mut().unwrap().disturbances.push(fault);
}

fn lose_answer(record: &mut Record, revision: i64) {
    record.simulated.as_mut().unwrap().answered.remove(&revision);
}

#[test]
fn an_empty_record_has_no_case_and_a_real_run_has_none_of_these_checks() {
    let record = Record { has_pods: true, simulated: Some(Simulated::default()), ..Record::default() };
    assert_eq!(checks(&record).count(), CHECKS.len() + POD_CHECKS.len());
    for (_, name, checker) in checks(&record) {
        let mut cases = 0;
        assert_eq!((checker(&record, &mut cases), cases), (Ok(()), 0), "{name}");
    }
    assert_eq!(checks(&Record { simulated: None, ..record }).count(), 0);
}

#[test]
fn a_check_without_a_case_is_set_aside_only_if_its_promise_has_other_evidence() {
    let mut record = run("ReplicaSet s replicas=1; Pod p of=s");
    let mut findings = crate::judge(&record, &[3, 5].into());
    let simulated = record.simulated.take();
    assert!(crate::take_unchecked(&record, &mut findings).is_empty());
    record.simulated = simulated;
    assert!(crate::take_unchecked(&record, &mut findings).contains(&"that a finished pod stays finished".to_owned()));
    findings.retain(|finding| finding.verdict() == Verdict::Unknown);
    assert_eq!(findings[0].check, crate::PLACED);
    assert_eq!(findings[1].promise, Some(5));
}

#[test]
fn a_deletion_needs_a_cause() {
    let check = |script| tells_apart(deletions::have_causes, "is deleted", script);
    check("ReplicaSet s replicas=<0|1>; Pod p of=s; Pod p deleting");
    check("Pod p of=none spec.terminationGracePeriodSeconds=5 <|on=n>; Pod p gone");
    check("StatefulSet s replicas=<1|2>; Pod s-1 of=s; Pod s-1 gone");
    check("Job j spec.completions=1 spec.parallelism=1 <spec.suspend=true|>; Pod p of=j; Pod p gone");
    check(
        r#"Job j spec.completions=1 spec.parallelism=1; Pod p of=j status.containerStatuses=[{"restartCount":<1|0>}]; Pod p gone"#,
    );
    check("Node n; DaemonSet d; Pod p of=d on=n <phase=Failed|>; Pod p gone");
    check(r#"Deployment d deleting <|metadata.finalizers=["orphan"]>; ReplicaSet s of=d replicas=1; ReplicaSet s gone"#);
    check("Node n tainted; Pod p on=n tolerates=<20|30> marked=DeletionByTaintManager; Pod p deleting");
    check("Pod high spec.priority=<1|0>; Pod p on=n spec.priority=0 marked=PreemptionByScheduler; Pod p gone");
    check("PersistentVolumeClaim c; PersistentVolume v spec.claimRef.uid=<old|c>; PersistentVolume v gone");
    check("Service <t|s>; Endpoints s; Endpoints s gone");
    let complete = r#"status.conditions=[{"type":"Complete","status":"True","lastTransitionTime":"2025-12-31T23:59:55Z"}]"#;
    tells_apart(
        deletions::have_causes,
        "is deleted",
        &format!("Job j {complete} spec.ttlSecondsAfterFinished=<5|6>; Job j deleting"),
    );
    check("CronJob c spec.successfulJobsHistoryLimit=<0|1>; Job j of=c is=Complete; Job j gone");
}

#[test]
fn deletions_are_counted_also_while_caches_lag() {
    let mut record = run("ReplicaSet s replicas=1; Pod p of=s; Pod q of=s; Pod p deleting; Pod q deleting");
    disturb(&mut record, "a1", Part::Apiserver, 0, 50);
    fails(deletions::have_causes, &record, "Pod q is deleted");
    lose_answer(&mut record, 4);
    passes(deletions::have_causes, &record);
}

#[test]
fn an_endpoint_goes_only_with_its_pod_or_its_service() {
    let start = "Service s spec.selector={}; Pod p is=Ready; EndpointSlice e of=s leads=p";
    let check = |script| tells_apart(endpoints::stay, "no longer leads to p", &format!("{start}; {script}"));
    check("Pod p <deleting|>; EndpointSlice e endpoints=[]");
    check("Service s <gone|>; EndpointSlice e gone");
    let [twin, alone] = variants(&format!("{start}; EndpointSlice f of=s leads=<p|q>; EndpointSlice e gone"));
    assert_eq!(endpoints::stay(&twin, &mut 0), Ok(()));
    fails(endpoints::stay, &alone, "no longer leads to p");
}

#[test]
fn a_burst_of_rejected_pods_fails() {
    let reject = |name| format!("Pod {name} of=s phase=Pending; Pod {name} phase=Failed status.reason=OutOfcpu");
    let mut record = run(&["a", "b", "c", "d", "e"].map(reject).join("; "));
    passes(objects::few_rejections, &record);
    record.changes.iter_mut().for_each(|write| write.at /= 10);
    fails(objects::few_rejections, &record, "Pod e is rejected with OutOfcpu");
}

#[test]
fn a_new_leader_knows_what_was_stored_before_its_term() {
    let start = "Node n tainted; Lease kube-controller-manager spec.holderIdentity=c1_x; Node n spec.taints=null";
    let end = "Pod p on=n marked=DeletionByTaintManager; Pod p gone";
    let [mut same, mut new] = variants(&format!("{start}; Lease kube-controller-manager spec.leaseTransitions=<null|1>; {end}"));
    for record in [&mut same, &mut new] {
        disturb(record, "a1", Part::Apiserver, 25, 60);
    }
    passes(deletions::have_causes, &same);
    fails(deletions::have_causes, &new, "is deleted");
}

#[test]
fn a_write_that_is_applied_together_with_a_new_term_is_of_the_old_term() {
    let mut record = run("Node n tainted; Lease kube-controller-manager spec.holderIdentity=c1_x; Node n spec.taints=null; \
        Pod p on=n marked=DeletionByTaintManager; Pod p gone; Lease kube-controller-manager spec.leaseTransitions=1");
    disturb(&mut record, "a1", Part::Apiserver, 25, 60);
    record.changes[5].at = record.changes[4].at;
    record.simulated.as_mut().unwrap().terms = leaders::terms(&record.changes);
    passes(deletions::have_causes, &record);
    // If the term begins a microsecond earlier, the write is its own.
    record.simulated.as_mut().unwrap().terms[1].from -= 1;
    fails(deletions::have_causes, &record, "is deleted");
}

#[test]
fn only_a_fault_excuses_a_decision_on_an_old_state() {
    let mut record = run("Node n tainted; Node n spec.taints=null; Pod p on=n marked=DeletionByTaintManager; Pod p gone");
    disturb(&mut record, "s1", Part::Scheduler, 15, 39);
    disturb(&mut record, "a1", Part::Apiserver, 30, 39);
    fails(deletions::have_causes, &record, "is deleted");
    disturb(&mut record, "c1", Part::Controllers, 5, 6);
    passes(deletions::have_causes, &record);
}

#[test]
fn a_removal_waits_for_dependents() {
    let check = |script| tells_apart(deletions::wait_for_dependents, "is gone before Pod p", script);
    check("PersistentVolumeClaim c; Pod p on=n is=Ready claim=<other|c>; PersistentVolumeClaim c gone");
    check("Namespace a; Pod p metadata.namespace=<b|a>; Namespace a gone");
    check(r#"Job j metadata.finalizers=["foregroundDeletion"]; Pod p of=j; Pod p <gone|deleting>; Job j gone"#);
}

#[test]
fn controllers_create_what_is_needed_and_in_order() {
    let surplus = |script| tells_apart(replicas::no_surplus, "needs no further pod", script);
    surplus("ReplicaSet s replicas=1; Pod p of=s <deleting|>; Pod q of=s");
    surplus("DaemonSet d; Pod p of=d on=n; Pod q of=d on=<m|n>");
    surplus(
        "Job j spec.completions=1 spec.parallelism=1; Pod p of=j tracked; Pod p phase=<Failed|Succeeded>; Pod p gone; Pod q of=j",
    );
    surplus(
        "Job j spec.completions=1 spec.parallelism=1 spec.suspend=true; Job j spec.suspend=<true|false>; \
        Pod p of=j tracked; Pod p phase=Succeeded; Pod p untracked; Job j spec.suspend=false; Pod q of=j",
    );
    surplus(
        "Job j spec.completions=1 spec.parallelism=1 spec.suspend=<true|false>; \
        Pod p of=j tracked; Pod p untracked; Pod p phase=Succeeded; Job j spec.suspend=false; Pod q of=j",
    );
    let ordered = "StatefulSet s spec.podManagementPolicy=OrderedReady; Pod s-0 of=s <is=Ready|>; Pod s-1 of=s";
    tells_apart(replicas::started_in_order, "before s-0", ordered);
    let forbidden = "CronJob c spec.concurrencyPolicy=Forbid; Job a of=c <is=Complete|>; Job b of=c";
    tells_apart(replicas::no_concurrent_jobs, "an earlier Job", forbidden);
}

#[test]
fn a_job_counts_no_more_and_no_less_than_its_pods() {
    let start = "Job j spec.completions=2; Pod p of=j phase=Succeeded; Job j status.succeeded=";
    tells_apart(replicas::jobs_count, "counts 2 pods as succeeded", &format!("{start}<1|2>"));
    tells_apart(replicas::jobs_count, "complete with 1 of 2", &format!("{start}1 <|is=Complete>"));
    tells_apart(
        replicas::jobs_count,
        "within its backoffLimit",
        "Job j spec.backoffLimit=<0|1>; Pod p of=j phase=Failed; Job j is=Failed",
    );
}

#[test]
fn a_rollout_keeps_its_bounds_also_during_faults() {
    let start =
        "Deployment d replicas=1 spec.strategy.rollingUpdate.maxSurge=1; ReplicaSet a of=d replicas=1 for=1; Pod p of=a is=Ready";
    let check = |script| tells_apart(rollouts::bounded, "against the strategy", &format!("{start}; {script}"));
    check("ReplicaSet b of=d for=1 replicas=<1|2>");
    check("ReplicaSet b of=d for=1 replicas=1; Pod q of=b <is=Ready|>; ReplicaSet a replicas=0");
    check("ReplicaSet b of=d for=1 replicas=1; ReplicaSet a replicas=0 spec.minReadySeconds=<30|5>");
    check("Deployment d spec.strategy.type=Recreate; Pod p <gone|deleting>; ReplicaSet b of=d for=1 replicas=1");

    let mut record = run(&format!("{start}; ReplicaSet b of=d for=1 replicas=2"));
    disturb(&mut record, "a1", Part::Apiserver, 0, 40);
    fails(rollouts::bounded, &record, "against the strategy");
    lose_answer(&mut record, 2);
    assert_eq!(rollouts::bounded(&record, &mut 0), Ok(()));
    record.end.healed = 40 * SECOND;
    let finding = crate::Finding { promise: Some(6), check: ROLLOUTS_BOUNDED.to_owned(), cases: 1, problem: None };
    assert!((0.45..0.55).contains(&judged_shares(&record, &[finding])[ROLLOUTS_BOUNDED]), "excused from the lost answer on");
}

#[test]
fn a_quota_is_exceeded_only_after_a_recount_that_missed_a_charge() {
    let start = "ResourceQuota q used=0; Node n; Node n; Node n; Node n; Node n; ResourceQuota q used=1; Pod a";
    let [mut missed, mut exceeded] = variants(&format!("{start}; ResourceQuota q used=<0|1>; ResourceQuota q used=1; Pod b"));
    for record in [&mut missed, &mut exceeded] {
        disturb(record, "c1", Part::Controllers, 65, 110);
    }
    passes(objects::within_quota, &missed);
    fails(objects::within_quota, &exceeded, "beyond the quota");
}

#[test]
fn single_writes_keep_their_rules() {
    tells_apart(objects::bound_suitably, "taints or labels", "Node n <|tainted>; Pod p; Pod p on=n");
    tells_apart(objects::bound_suitably, "cannot share", "Node n; Pod q on=n port=1; Pod p port=<2|1>; Pod p on=n");
    tells_apart(objects::stays_finished, "after it was Failed", "Pod p phase=Failed; Pod p phase=<Failed|Running>");
    let unready = "Node n <|is=Ready>; Pod p on=n spec.restartPolicy=Always; Pod p is=Ready; Pod p is=Initialized";
    tells_apart(objects::stays_ready, "no longer ready", unready);
    tells_apart(objects::within_quota, "beyond the quota", r#"ResourceQuota q used=0 status.hard.pods="<2|1>"; Pod a; Pod b"#);
    tells_apart(objects::given_once, "which Service a has", "Service a spec.clusterIP=x; Service b spec.clusterIP=<y|x>");
}

#[test]
fn a_node_may_be_lost_only_without_any_api_server() {
    let mut record = run("Node m; Node m; Node m; Node n is=Ready; Node n is=Lost");
    disturb(&mut record, "m", Part::Node, 0, 50);
    disturb(&mut record, "a1", Part::Apiserver, 0, 50);
    fails(progress::nodes_kept, &record, "could reach a2");
    disturb(&mut record, "a2", Part::Apiserver, 0, 40);
    passes(progress::nodes_kept, &record);

    // The controllers have seen this heartbeat, whatever happened later.
    let mut record = run("Node m; Node m; Node m; Node n is=Ready; Node n is=Lost");
    disturb(&mut record, "n", Part::Node, 5, 50);
    passes(progress::nodes_kept, &record);
    record.simulated.as_mut().unwrap().heartbeats.insert("n".to_owned(), vec![4 * SECOND]);
    fails(progress::nodes_kept, &record, "46.0 s after a heartbeat");
}

#[test]
fn a_healthy_leader_marks_the_pods_of_a_lost_node() {
    let renewal = "Lease kube-controller-manager spec.holderIdentity=c1_x";
    let [right, mut wrong] = variants(&format!("Node n; Pod p on=n <|is=Ready>; {renewal}; {renewal}; {renewal}"));
    passes(progress::lost_pods_marked, &right);
    disturb(&mut wrong, "c2", Part::Controllers, 0, 50);
    fails(progress::lost_pods_marked, &wrong, "still ready");
    disturb(&mut wrong, "c1", Part::Controllers, 0, 40);
    assert_eq!(progress::lost_pods_marked(&wrong, &mut 0), Ok(()));
}

#[test]
fn a_surplus_pod_is_excused_only_by_an_answer_that_may_be_lost() {
    let mut record = run("ReplicaSet s replicas=1; Pod p of=s; Pod q of=s");
    disturb(&mut record, "a1", Part::Apiserver, 20, 21);
    fails(replicas::no_surplus, &record, "no further pod");
    lose_answer(&mut record, 2);
    assert_eq!(replicas::no_surplus(&record, &mut 0), Ok(()));
}

#[test]
fn a_pod_may_be_replaced_if_its_controller_saw_it_without_its_label() {
    let mut record = run("ReplicaSet s replicas=1; Pod p of=s; Pod p metadata.labels.app=a; Pod q of=s");
    fails(replicas::no_surplus, &record, "no further pod");
    disturb(&mut record, "c1", Part::Controllers, 25, 39);
    passes(replicas::no_surplus, &record);
}

#[test]
fn no_fault_excuses_a_late_status_binding_or_job() {
    let disturbed = |script: &str| {
        let mut record = run(script);
        for (process, part) in [("n", Part::Node), ("a1", Part::Apiserver), ("s1", Part::Scheduler), ("c1", Part::Controllers)] {
            disturb(&mut record, process, part, 25, 100);
        }
        record
    };
    let status = "Node n is=Ready; Pod p on=n spec.restartPolicy=Always; Pod p is=Ready; Pod p is=Initialized";
    fails(objects::stays_ready, &disturbed(status), "no longer ready");

    let full = r#"Node n status.allocatable={"cpu":"1","pods":"9"}; Pod p cpu=1; Pod q cpu=1; Pod p on=n; Pod q on=n"#;
    fails(crate::pods::within_allocatable, &disturbed(full), "request 2 cpu");

    let claim = "Node n; PersistentVolumeClaim c spec.volumeName=v; Pod p claim=c; PersistentVolumeClaim c deleting; Pod p on=n";
    fails(objects::bound_suitably, &disturbed(claim), "after its claim c was deleted");

    let of = |uid| json!([{"kind": "Job", "name": "cron-1", "uid": uid, "controller": true}]);
    let pod = |name, uid| format!("Pod {name} metadata.namespace=ns metadata.ownerReferences={}", of(uid));
    let twice =
        Record { namespace: "ns".to_owned(), ..disturbed(&format!("Job a; {}; Job b; {}", pod("p", "a"), pod("q", "b"))) };
    fails(crate::controllers::one_job_per_time, &twice, "twice");
}

#[test]
fn a_write_is_durable_only_if_the_stores_still_have_it_at_the_end() {
    let judged = |kept: Option<&[i64]>| {
        let call = Call::one(Op::Put { key: "k".into(), value: "a".into(), lease: 0 });
        let outcome = Outcome::Done { revision: 5, succeeded: true, answers: vec![Answer::Put] };
        let kept = kept.map(|revisions| revisions.iter().map(|revision| ("k".to_owned(), *revision)).collect());
        let record = Record {
            history: vec![Event { client: 0, called: 1, returned: 3, call, outcome }],
            changes: vec![Change { revision: 5, at: 2, key: "k".into(), object: Object::Value("a".into()) }],
            simulated: Some(Simulated { kept, ..Simulated::default() }),
            ..Record::default()
        };
        crate::registers::durable(&record, &mut 0)
    };
    assert_eq!(judged(Some(&[5])), Ok(()));
    assert_eq!(judged(Some(&[6])), Ok(()));
    assert!(matches!(judged(Some(&[4])), Err(Problem::Violated { .. })));
    assert!(matches!(judged(Some(&[])), Err(Problem::Violated { .. })));
    assert!(matches!(judged(None), Err(Problem::Undecided(_))));
}

#[test]
fn crashes_relapses_and_standstills_fail() {
    let difference = Difference { text: "stuck".into(), node: Some("n".into()), ..Difference::default() };
    let lapses = vec![Lapse { difference, from: 0, to: 150 * SECOND }];
    let broken = vec![Operation::at(0, "a1", "broken")];
    let simulated = Simulated { lapses, crashes: broken.clone(), relapses: broken, ..Simulated::default() };
    let mut record = Record { simulated: Some(simulated), ..Record::default() };
    fails(progress::no_crash, &record, "a1: broken");
    fails(progress::stays, &record, "broken");
    disturb(&mut record, "m", Part::Node, 0, 150);
    disturb(&mut record, "s1", Part::Store, 10, 20);
    fails(progress::no_standstill, &record, "130.0 s");
    disturb(&mut record, "n", Part::Node, 80, 80);
    passes(progress::no_standstill, &record);

    let simulated = record.simulated.as_mut().unwrap();
    simulated.disturbances.clear();
    simulated.lapses[0].to = 30 * SECOND;
    fails(progress::no_standstill, &record, "30.0 s");
}

#[test]
fn a_leader_that_is_down_excuses_a_standstill_only_without_a_standby() {
    let lapses = vec![Lapse { difference: Difference::default(), from: 0, to: 150 * SECOND }];
    let terms = vec![crate::record::Term { part: Part::Controllers, process: "c1".into(), from: 0 }];
    let simulated = Simulated { lapses, terms, controllers: 1, ..Simulated::default() };
    let mut record = Record { simulated: Some(simulated), ..Record::default() };
    disturb(&mut record, "c1", Part::Controllers, 0, 150);
    passes(progress::no_standstill, &record);
    record.simulated.as_mut().unwrap().controllers = 2;
    fails(progress::no_standstill, &record, "150.0 s");
    record.simulated.as_mut().unwrap().lapses[0].difference.restarts_with_leader = true;
    passes(progress::no_standstill, &record);
    record.simulated.as_mut().unwrap().disturbances[0].to = 10 * SECOND;
    fails(progress::no_standstill, &record, "140.0 s");
    record.simulated.as_mut().unwrap().disturbances[0].to = 150 * SECOND;
    record.simulated.as_mut().unwrap().lapses[0].difference.restarts_with_leader = false;
    disturb(&mut record, "c2", Part::Controllers, 0, 150);
    passes(progress::no_standstill, &record);
}

#[test]
fn each_kind_has_its_wanted_state() {
    let cases = [
        ("fits on n", "Pod q on=n cpu=1; Pod p cpu=<2|1>"),
        ("fits on n", "Pod q on=n cpu=2 spec.priority=1; Pod p cpu=1 spec.priority=<1|2>"),
        ("runs and is not ready", "Pod p on=n phase=Running spec.restartPolicy=Always <is=Ready|>"),
        ("ready on a lost node", "Node m; Pod p on=<n|m> is=Ready"),
        ("stays on a tainted node", "Node n tainted; Pod p on=n tolerates=<null|5>"),
        ("without renewing", "Node <n|m> is=Ready"),
        ("outlives its pod", "Pod <p|q>"),
        ("outlives its owner", "Job j; Pod p of=<j|k>"),
        ("outlives its claim", "PersistentVolumeClaim c; PersistentVolume v spec.claimRef.uid=<c|d>"),
        ("still being deleted", "Job j deleting; Pod p <of=j|>"),
        ("lacks a pod", "ReplicaSet s replicas=1; Pod p of=s <|deleting>"),
        ("lacks a pod", "StatefulSet s replicas=1; Pod s-<0|1> of=s"),
        ("lacks a pod", "DaemonSet d; Pod p of=d on=<n|m>"),
        ("not finished its rollout", "Deployment d replicas=<0|1>; ReplicaSet s of=d"),
        ("neither ends", "Job j <is=Complete|>"),
        ("that is due", "CronJob c status.lastScheduleTime=1970-01-01T00:0<1|0>:00Z"),
        ("lacks p", "Service s spec.selector={}; Pod p <|is=Ready>"),
        (
            "stale endpoint",
            r#"Service s spec.selector={}; EndpointSlice e of=s endpoints=[{"conditions":{"ready":<false|true>}}]"#,
        ),
        ("spare pods", "Budget b spec.minAvailable=1 status.disruptionsAllowed=<0|1>"),
        ("miscounts", r#"ResourceQuota q status.used.pods="<0|1>""#),
    ];
    let running = &[Container { pod: "p".into(), uid: "p".into(), ..Container::default() }];
    let renewals = &[("n".to_owned(), vec![0])].into();
    for (text, script) in cases {
        let found =
            variants(&format!(r#"Node n is=Ready status.allocatable={{"cpu":"2","pods":"9"}}; {script}"#)).map(|record| {
                let state = State(record.changes.iter().map(|change| (change.key.as_str(), change)).collect());
                let look = wanted::Look { state, running, renewals, at: 0, unix_seconds: 70 };
                wanted::differences(&look).iter().any(|difference| difference.text.contains(text))
            });
        assert_eq!(found, [false, true], "{script}");
    }
}
