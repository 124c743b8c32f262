//! Each checker accepts a correct record and rejects the smallest change that breaks its promise.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, from_value, json};

use super::history::{Answer, Call, Compare, Event, Op, Outcome, check, model::State};
use super::record::*;
use super::*;

#[track_caller]
pub(crate) fn passes(checker: Checker, record: &Record) {
    let mut cases = 0;
    assert_eq!(checker(record, &mut cases), Ok(()));
    assert!(cases > 0);
}

#[track_caller]
pub(crate) fn fails(checker: Checker, record: &Record, reason: &str) {
    let Err(Problem::Violated(example)) = checker(record, &mut 0) else { panic!("no violation, expected: {reason}") };
    assert!(example.reason.contains(reason) && (1..=MAX_OPERATIONS).contains(&example.operations.len()), "{example:?}");
}

pub(crate) fn write(record: &mut Record, key: &str, object: Object) {
    let count = record.changes.len();
    record.changes.push(Change { revision: count as i64 + 2, at: count as u64 * SECOND, key: key.to_owned(), object });
}

/// Overlapping calls that the model has answered; `unknown` is the share that gets no response.
fn correct_history(rng: &mut StdRng, length: u64, unknown: f64) -> Record {
    let (mut record, mut state) = (Record::default(), State::default());
    for number in 1..=length {
        let (put, read) =
            (Op::Put { key: "k".into(), value: format!("v{number}"), lease: 0 }, Op::Range { from: "k".into(), to: "l".into() });
        let compare = vec![Compare::Modified("k".into(), state.revision - rng.random_range(0..2))];
        let call = match rng.random_range(0..3) {
            0 => Call::one(put),
            1 => Call::one(read),
            _ => Call::Txn { compare, then: vec![put], otherwise: vec![read] },
        };
        let outcome = state.step(&call);
        if matches!(&outcome, Outcome::Done { answers, .. } if answers == &[Answer::Put]) {
            write(&mut record, "k", Object::Value(format!("v{number}")));
        }
        let (called, returned) = (100 + number * 10 - rng.random_range(1..30), 100 + number * 10 + rng.random_range(1..30));
        let (returned, outcome) = if rng.random_bool(unknown) { (u64::MAX, Outcome::Unknown) } else { (returned, outcome) };
        record.history.push(Event { client: 0, call, called, returned, outcome });
    }
    record
}

#[test]
fn the_register_checker_agrees_with_the_exhaustive_search() {
    let mut rejected = 0;
    for seed in 0..2000 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut record = correct_history(&mut rng, 12, 0.0);
        let moved = &mut record.history[rng.random_range(0..12)];
        moved.called = rng.random_range(80..240);
        moved.returned = moved.called + 5;
        let is_accepted = registers::linearizable(&record, &mut 0).is_ok();
        assert_eq!(is_accepted, check::linearizable(&record.history).is_ok(), "seed {seed}");
        rejected += usize::from(!is_accepted);
    }
    assert!((200..1800).contains(&rejected), "{rejected}");
}

#[test]
fn fifty_thousand_operations_with_timeouts_are_judged() {
    let mut record = correct_history(&mut StdRng::seed_from_u64(1), 50_000, 0.1);
    passes(registers::linearizable, &record);
    passes(registers::durable, &record);
    let is_read = |event: &&Event| matches!(&event.outcome, Outcome::Done { answers, .. } if answers != &[Answer::Put]);
    let old = record.history[40_000..].iter().find(is_read).unwrap().clone();
    record.history.push(Event { called: 600_000, returned: 600_001, ..old });
    fails(registers::linearizable, &record, "stale read");
}

#[test]
fn lost_repeated_and_unconditional_writes_are_found() {
    let mut record = correct_history(&mut StdRng::seed_from_u64(2), 50, 0.0);
    let third = record.changes[3].clone();
    write(&mut record, "k", third.object);
    fails(registers::durable, &record, "applied twice");
    record.changes.remove(3);
    fails(registers::durable, &record, "was lost");
    for event in &mut record.history[20..] {
        if let Call::Txn { compare, .. } = &mut event.call {
            compare.fill(Compare::Modified("k".into(), 2));
        }
    }
    fails(registers::linearizable, &record, "was applied over");
}

#[test]
fn a_watch_is_compared_with_the_archive() {
    let watched = |revisions: &[i64]| {
        let events = revisions.iter().map(|&revision| WatchEvent { at: 0, revision, key: "k".into(), placement: None }).collect();
        let mut record =
            Record { watches: vec![Watch { prefix: "k".into(), after: 2, events, ..Watch::default() }], ..Record::default() };
        ["k", "k", "other", "k", "k"].into_iter().for_each(|key| write(&mut record, key, Object::Deleted));
        record
    };
    passes(watches::complete, &watched(&[3, 5, 6]));
    fails(watches::complete, &watched(&[3, 6]), "5 was never delivered");
    fails(watches::complete, &watched(&[3, 5, 5]), "5 was delivered twice");
    fails(watches::complete, &watched(&[3, 6, 5]), "5 was delivered after");
    fails(watches::complete, &watched(&[3, 4]), "not to the observer's");
}

/// Writes a ready pod on node1 that requests one CPU, with a change.
fn pod(record: &mut Record, name: &str, change: impl FnOnce(&mut Value)) {
    let owner = json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "s", "uid": "s", "controller": true});
    let mut pod = json!({"metadata": {"uid": name, "namespace": "ns", "ownerReferences": [owner]},
        "spec": {"nodeName": "node1", "containers": [{"name": "c", "resources": {"requests": {"cpu": "1"}}}]},
        "status": {"phase": "Running", "podIP": name, "conditions": [{"type": "Ready", "status": "True"}]}});
    change(&mut pod);
    "ns".clone_into(&mut record.namespace);
    write(record, &format!("{PODS}ns/{name}"), Object::Pod(from_value(pod).unwrap()));
}

fn evict(pod: &mut Value) {
    pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
    pod["metadata"]["deletionGracePeriodSeconds"] = json!(1);
    pod["status"]["conditions"] = json!([{"type": "DisruptionTarget", "status": "True", "reason": "EvictionByEvictionAPI"}]);
}

#[test]
fn placements_and_addresses_are_checked_with_their_exceptions() {
    let mut record = Record::default();
    let node = from_value(json!({"status": {"allocatable": {"cpu": "1500m", "pods": "9"}}})).unwrap();
    write(&mut record, "/registry/nodes/node1", Object::Node(node));
    let bind = |record: &mut Record, name| {
        pod(record, name, |pod| pod["spec"]["nodeName"] = Value::Null);
        pod(record, name, |_| {});
    };
    pod(&mut record, "finished", |pod| pod["status"] = json!({"phase": "Succeeded", "podIP": "a"}));
    bind(&mut record, "a");
    pod(&mut record, "host", |pod| (pod["spec"], pod["status"]["podIP"]) = (json!({"hostNetwork": true}), json!("a")));
    for checker in [pods::one_node, pods::within_allocatable, pods::distinct_addresses] {
        passes(checker, &record);
    }
    bind(&mut record, "b");
    fails(pods::within_allocatable, &record, "request 2 cpu, but it has 1500m");
    pod(&mut record, "b", |pod| (pod["spec"]["nodeName"], pod["status"]["podIP"]) = (json!("node2"), json!("a")));
    fails(pods::one_node, &record, "on node1 and on node2");
    fails(pods::distinct_addresses, &record, "the address a");
}

#[test]
fn the_second_eviction_breaks_a_budget_of_one() {
    let mut record = Record::default();
    let budget = from_value(json!({"metadata": {"namespace": "ns"}, "spec": {"minAvailable": 1, "selector": {}}})).unwrap();
    write(&mut record, "budget", Object::Budget(budget));
    ["a", "b"].into_iter().for_each(|name| pod(&mut record, name, |_| {}));
    pod(&mut record, "a", evict);
    passes(pods::budgets_kept, &record);
    pod(&mut record, "b", evict);
    fails(pods::budgets_kept, &record, "left 0 pods");
}

#[test]
fn containers_are_compared_with_their_pods() {
    let first = Container { id: "1".into(), pod: "ns/a".into(), uid: "a".into(), is_running: true, ..Container::default() };
    let mut record = Record { samples: vec![Sample { at: 0, containers: vec![first.clone()] }], ..Record::default() };
    pod(&mut record, "a", evict);
    write(&mut record, &format!("{PODS}ns/a"), Object::Deleted);
    pod(&mut record, "a", |pod| pod["metadata"]["uid"] = json!("successor"));
    let wrong: [(Checker, Container, &str); 4] = [
        (containers::started_once, Container { id: "2".into(), ..first.clone() }, "started twice"),
        (containers::not_restarted, Container { restart_count: 1, ..first.clone() }, "was restarted"),
        (containers::one_per_ordinal, Container { uid: "successor".into(), ..first.clone() }, "two pods run as ns/a"),
        (containers::stopped_with_pod, first.clone(), "outlived its pod"),
    ];
    for (checker, second, reason) in wrong {
        passes(checker, &record);
        record.samples.push(Sample { at: 9 * SECOND, containers: vec![first.clone(), second] });
        fails(checker, &record, reason);
        record.samples.pop();
    }
}

#[test]
fn leases_last_for_their_time() {
    let taken_over = |second: u64, skew_millis| {
        let life = LeaseLife { ttl: 15 * SECOND, renewed: [0, 9], gone: Some([0, second * SECOND]) };
        let mut record = Record { skew_millis, leases: vec![life], ..Record::default() };
        for (holder, second) in [("a", 0), ("b", second)] {
            let time = format!("2026-01-01T00:00:{second:02}.000000Z");
            let spec = json!({"holderIdentity": holder, "leaseDurationSeconds": 15, "renewTime": time, "acquireTime": time});
            write(&mut record, "lease", Object::Lease(from_value(json!({"spec": spec})).unwrap()));
        }
        record
    };
    for checker in [leases::one_holder, leases::last_their_ttl] {
        passes(checker, &taken_over(15, 0));
        fails(checker, &taken_over(14, 0), "1000 ms");
    }
    passes(leases::one_holder, &taken_over(14, 5000));
}

#[test]
fn convergence_does_not_pass_beyond_its_limit() {
    let record =
        |latest| Record { end: End { healed: 5, limit: 10, settled: [12, latest], ..End::default() }, ..Record::default() };
    passes(converged, &record(15));
    assert!(matches!(converged(&record(16), &mut 0), Err(Problem::Undecided(_))));
}

#[test]
fn final_reads_are_checked() {
    let end = End {
        unsettled: vec!["node2 is not ready".into()],
        leftovers: vec!["volume v".into()],
        logs: [("ns/a".into(), "1\n2\n4\n".into())].into(),
        ready_backends: vec!["a".into()],
        service_answers: vec!["a".into(), "b".into()],
        ..End::default()
    };
    let record = Record { end, ..Record::default() };
    fails(converged, &record, "node2 is not ready");
    fails(containers::nothing_left, &record, "volume v");
    fails(containers::logs_complete, &record, "lacks line 3");
    fails(pods::ready_backends, &record, "did not reach a ready pod");
}

#[test]
fn a_check_without_cases_is_unknown() {
    let findings = judge(&Record { has_pods: true, ..Record::default() }, &(1..=6).collect());
    assert!(findings.len() == 16 && findings.iter().all(|finding| finding.verdict() == Verdict::Unknown));
}

#[test]
fn a_term_has_one_leader() {
    let claimed = |claims: [(&str, u64); 3]| Record {
        claims: Some(claims.map(|(store, term)| Claim { at: 0, store: store.into(), term }).into()),
        ..Record::default()
    };
    passes(stores::one_leader, &claimed([("a", 1), ("b", 2), ("a", 1)]));
    fails(stores::one_leader, &claimed([("a", 1), ("b", 2), ("c", 1)]), "term 1 has two leaders");
}

#[test]
fn only_hashes_of_the_same_revisions_are_compared() {
    let digest = |(store, compacted, hash): (&str, i64, u32)| Digest { at: 0, store: store.into(), compacted, revision: 9, hash };
    let hashed = |digests: [_; 3]| Record { digests: Some(digests.map(digest).into()), ..Record::default() };
    passes(stores::same_data, &hashed([("a", 0, 7), ("b", 5, 8), ("c", 0, 7)]));
    fails(stores::same_data, &hashed([("a", 0, 7), ("b", 5, 8), ("c", 0, 8)]), "a and c hold different data");
}

#[test]
fn a_kill_explains_one_restart() {
    let restarted = |count| Record {
        restarts: Some(Restarts { counts: vec![("a".into(), count)], kills: vec![Operation::at(0, "chaos", "kill a"); 20] }),
        ..Record::default()
    };
    passes(stores::no_crash, &restarted(20));
    fails(stores::no_crash, &restarted(21), "a exited by itself");
}

#[test]
fn a_listed_address_is_not_undone() {
    let listing = |(called, is_linearizable, address)| Listing {
        store: "a".into(),
        called,
        returned: called + 5,
        is_linearizable,
        address,
    };
    let listed = |last| {
        let listings = [(0, true, 0), (10, false, 2), last].map(listing).into();
        Record { member: Some(AbsentMember { acknowledged: [0].into(), listings }), ..Record::default() }
    };
    // A concurrent list, a local one, and an update that was applied late.
    for last in [(12, true, 0), (20, false, 0), (20, true, 1)] {
        passes(stores::members_committed, &listed(last));
    }
    fails(stores::members_committed, &listed((20, true, 0)), "undone");
}

#[test]
fn optional_checks_run_only_if_their_evidence_was_collected() {
    let count = |claims| judge(&Record { claims, ..Record::default() }, &promises(false)).len();
    assert_eq!([count(None), count(Some(Vec::new()))], [CHECKS.len(), CHECKS.len() + 1]);
}
