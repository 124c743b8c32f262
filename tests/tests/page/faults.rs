//! `why` and the page name every kind of fault: while it lasts, and at that time afterwards.

use std::collections::BTreeSet;

use balsa_tests::page::Page;
use balsa_tests::{Background, Cluster, wait_for, wait_success};
use serde_json::{Value, json};

use crate::{LIMIT, open, wait_message};

const NAMESPACE: &str = "named-faults";
const ENGINE_RESTART: &str = "engine-restart";

/// Each begins with its label. Those with `--for` are healed as soon as they have been seen.
const FAULTS: &[&str] = &[
    "pause pod:db-0 --for=9m",
    "pause observer --for=9m",
    "partition store1 --for=9m",
    "partition-one-way pod:db-0 --for=9m",
    "delay store2 --for=9m",
    "loss pod:db-0 --for=9m",
    "disk-full pod:db-0 --for=9m",
    "slow-disk store3 --for=9m",
    "clock-skew scheduler1 --for=9m",
    "dns-error pod:db-0 --for=9m",
    "stress pod:db-0 --cpu=10m --for=9m",
    "api-error serviceaccount/db --for=9m",
    "api-delay serviceaccount/without-pods --for=9m",
    "lost-answer serviceaccount/db --for=9m",
    "stale-watch serviceaccount/db --for=9m",
    "broken-watch serviceaccount/db --for=9m",
    "kill-after-write serviceaccount/db --for=9m",
    "exec pod:db-0 --command=true --undo=true --for=9m",
    "damage-file pod:db-0 --path=file",
    "truncate-file pod:db-0 --path=file --bytes=1",
    "io-error pod:db-0 --for=9m",
    "power-loss pod:db-0",
    "delete pod:db-0",
    "kill observer",
    "kill scheduler2 --for=9m",
    "hunt-leader --times=1",
    "node-lost node1 --for=9m",
    "drain node1 --for=9m",
    "kill-all",
];

const APPLICATION: &str = include_str!("application.yaml");

fn start(cluster: &Cluster, line: &str) -> Background {
    let mut words = Vec::from_iter(line.split(' '));
    if line.contains([':', '/']) {
        words.extend(["-n", NAMESPACE]);
    }
    Background::start(&mut cluster.balsa_command("fault", &words))
}

fn heal(cluster: &Cluster, faults: impl IntoIterator<Item = Background>) {
    cluster.balsa("fault", &["heal"]).expect_success();
    for mut fault in faults {
        fault.0.wait().expect("an exit");
    }
}

/// Waits until `why` and the page have these words, now or at a Unix time in milliseconds.
fn assert_named(cluster: &Cluster, page: &Page, words: &str, is_problem: bool, at: Option<i64>) {
    let time = at.map(|at| format!("--at={}", jiff::Timestamp::from_millisecond(at).expect("a time")));
    let flags = Vec::from_iter(["-o", "json"].into_iter().chain(time.as_deref()));
    wait_for(&format!("`why {flags:?}` to name {words}"), LIMIT, || {
        let said = cluster.balsa("why", &flags);
        let answer: Value = serde_json::from_str(&said.out).map_err(|_| said.err.clone())?;
        let names_it = |finding: &Value| finding["severity"] == "problem" && finding["cause"].to_string().contains(words);
        let is_named = if is_problem {
            answer["verdict"] == "problem" && !said.success && answer["findings"].as_array().into_iter().flatten().any(names_it)
        } else {
            answer["sentence"].to_string().contains(words)
        };
        if is_named { Ok(()) } else { Err(said.out) }
    });
    wait_message(page, &format!("the page to name {words} at {at:?}"), &json!({"at": at}), |message| {
        let is_named = message["headline"].as_str()?.contains(words) && (!is_problem || message["verdict"] == "problem");
        if is_named { Some(()) } else { None }
    });
}

/// The start of a fault's mark on the slider, which is not before `since`.
fn mark(page: &Page, label: &str, since: i64) -> i64 {
    wait_message(page, &format!("the mark of {label}"), &json!({}), |message| {
        let is_own = |mark: &&Value| mark["kind"] == "fault" && mark["text"].as_str().is_some_and(|text| text.starts_with(label));
        message["marks"].as_array()?.iter().rfind(is_own)?["from"].as_i64().filter(|from| *from >= since)
    })
}

fn now() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

fn check(cluster: &Cluster, page: &Page, line: &str) {
    let label = line.split(" --").next().unwrap_or(line);
    let lasts = line.contains("--for");
    let began = now();
    let mut fault = start(cluster, line);
    if !lasts {
        assert!(fault.0.wait().expect("an exit").success(), "{line}");
    }
    assert_named(cluster, page, label, lasts, None);
    // A fault that is healed before it is in place leaves no mark. One on the observer gets its mark only afterwards.
    let early_mark = if label.ends_with("observer") { None } else { Some(mark(page, label, began)) };
    if lasts {
        heal(cluster, [fault]);
    }
    let from = early_mark.unwrap_or_else(|| mark(page, label, began));
    assert_named(cluster, page, label, lasts || label == ENGINE_RESTART, Some(from + 1));
}

#[test]
fn the_table_has_every_kind() {
    let said = Cluster::under_test().balsa("fault", &["no-such-kind"]);
    let listed = said.err.split_once("possible values:").and_then(|(_, rest)| rest.split_once(']'));
    let kinds = BTreeSet::from_iter(listed.unwrap_or_else(|| panic!("{}", said.err)).0.split(',').map(str::trim));
    assert_eq!(kinds, FAULTS.iter().filter_map(|line| line.split(' ').next()).chain([ENGINE_RESTART]).collect());
}

/// `BALSA_TEST_FAULTS=kill,drain` selects kinds.
#[test]
fn each_kind_is_named_while_it_lasts_and_afterwards() {
    let (cluster, page) = open();
    let _namespace = cluster.namespace(NAMESPACE);
    cluster.apply_in(NAMESPACE, APPLICATION);
    let wanted = std::env::var("BALSA_TEST_FAULTS").unwrap_or_default();
    let lines = Vec::from_iter(FAULTS.iter().filter(|line| wanted.split(',').any(|kind| line.starts_with(kind))));
    assert!(!lines.is_empty(), "BALSA_TEST_FAULTS names no kind");
    for line in lines {
        cluster.kubectl_ok(&["rollout", "status", "statefulset/db", "-n", NAMESPACE, "--timeout=180s"]);
        check(&cluster, &page, line);
    }
}

#[test]
fn a_lost_quorum_is_told_as_such_also_afterwards() {
    let (cluster, page) = open();
    let began = now();
    let labels = ["pause store1", "pause store2"];
    let faults = labels.map(|label| start(&cluster, &format!("{label} --for=9m")));
    let at = mark(&page, labels[0], began).max(mark(&page, labels[1], began)) + 1;
    assert_named(&cluster, &page, "no quorum", true, None);
    for (verb, words) in [("why", &[][..]), ("why", &["node/node1"]), ("status", &[])] {
        let said = cluster.balsa(verb, words);
        let has_all = ["no quorum", "fault heal"].iter().chain(&labels).all(|part| said.out.contains(part));
        assert!(has_all && said.code == 1, "{said:?}");
    }
    heal(&cluster, faults);
    assert_named(&cluster, &page, "no quorum", true, Some(at));
    let stores = wait_message(&page, "the past stores", &json!({"at": at}), |message| message["stores"].as_array().cloned());
    assert!(stores.iter().all(|store| store["role"] != "leader" && store["role"] != "follower"), "{stores:?}");
    wait_success("a working cluster", LIMIT, || cluster.balsa("status", &[]));
}

/// It needs an engine that runs nothing else.
#[balsa_tests::mark(alone)]
#[test]
fn restart_of_the_engine_is_named_afterwards() {
    let (cluster, page) = open();
    let Some(of_tests) = std::env::var_os("BALSA_TEST_ENGINE") else {
        return balsa_skip::skip("the tests restart no engine that they did not start");
    };
    // The fault looks for the engine's process id in the cluster's folder, and writes the new one there.
    let of_cluster = cluster.state.join("dockerd.pid");
    std::fs::copy(&of_tests, &of_cluster).expect("the old id");
    let checked = std::panic::catch_unwind(|| check(&cluster, &page, ENGINE_RESTART));
    std::fs::rename(of_cluster, of_tests).expect("the new id");
    assert!(checked.is_ok());
}
