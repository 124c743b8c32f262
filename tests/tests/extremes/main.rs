//! No value ends a process. `PROPTEST_RNG_SEED` chooses the cases that are drawn, and their combinations.

mod cases;
mod client;
mod life;
mod planted;

use std::collections::{BTreeMap, BTreeSet};

use balsa_api::schema::{Type, schema};
use balsa_tests::{Cluster, docker, repository};
use http::Method;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use crate::cases::Case;
use crate::client::{Client, Dev};
use crate::life::{Life, Tally};

/// What keeps the samples of the comparison with Kubernetes from running, and what could make a server dial out.
const REMOVED: [&str; 6] = [
    "/spec/paused",
    "/spec/suspend",
    "/spec/template/spec/nodeSelector",
    "/spec/schedulerName",
    "/spec/schedulingGates",
    "/status/addresses",
];

fn generator() -> StdRng {
    let seed = balsa_tests::setting("PROPTEST_RNG_SEED", 1);
    println!("seed {seed}");
    StdRng::seed_from_u64(seed)
}

fn running_pod() -> Value {
    serde_json::from_str(include_str!("pod.json")).unwrap()
}

/// Where the cases of a sample are created.
fn namespace_of(sample: &str) -> String {
    sample.to_lowercase().replace('/', "-")
}

/// At least one for each kind that is stored, by name.
fn samples() -> BTreeMap<String, Value> {
    let text = std::fs::read_to_string(repository().join("tests/peers/api_objects.json")).unwrap();
    let mut samples: BTreeMap<String, Value> = serde_json::from_str(&text).unwrap();
    // These pods have no field that "Pod" and "Pod/rich" lack.
    samples.retain(|name, _| !["Pod/hostNetwork", "Pod/resources"].contains(&name.as_str()));
    samples.insert("Pod".to_owned(), running_pod());
    for (name, sample) in &mut samples {
        if let Some(namespace) = sample.pointer_mut("/involvedObject/namespace") {
            *namespace = json!(namespace_of(name));
        }
        for (parent, name) in REMOVED.iter().filter_map(|path| path.rsplit_once('/')) {
            sample.pointer_mut(parent).and_then(Value::as_object_mut).map(|members| members.remove(name));
        }
        if let Some(rules) = sample.pointer_mut("/webhooks/0/rules") {
            *rules = json!([]);
        }
        if let Some(schedule) = sample.pointer_mut("/spec/schedule") {
            *schedule = json!("@every 1s");
        }
    }
    samples
}

/// Each place in the code where the log shows a panic, with its message. A contained panic is a fault too.
fn panics_in(log: &str) -> BTreeSet<String> {
    let lines: Vec<&str> = log.lines().collect();
    lines.windows(2).filter_map(|pair| Some(format!("{} {}", pair[0].split_once("panicked at ")?.1, pair[1]))).collect()
}

fn assert_no_failure(tally: &Tally, log: &str) {
    println!("{} values tried, {} accepted, {} pods ran", tally.tried, tally.accepted, tally.running);
    let mut failures = Vec::from_iter(panics_in(log));
    failures.extend(tally.failures.iter().take(20).cloned());
    failures.extend(log.lines().filter(|line| line.contains("cannot decode an object")).take(20).map(str::to_owned));
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Takes the cases that are `wanted` of these samples through their life on `balsa dev`.
fn try_in_one_process(samples: &BTreeMap<String, Value>, wanted: fn(&Case) -> bool) -> Tally {
    let mut dev = Dev::start(&[]);
    let mut random = generator();
    let mut tally = Tally::default();
    let mut namespaces = Vec::new();
    for (name, sample) in samples {
        let mut cases = life::cases_of(sample);
        cases.retain(|case| wanted(case) && case.is_drawn(sample["kind"].as_str().unwrap(), &mut random));
        if cases.is_empty() {
            continue;
        }
        println!("{name}: {} cases", cases.len());
        let namespace = namespace_of(name);
        Life::new(&dev.client, sample, &namespace, &mut tally).run(&cases, &mut random);
        namespaces.push(namespace);
    }
    for namespace in namespaces {
        dev.client.wait_until_gone(&format!("/api/v1/namespaces/{namespace}"));
    }
    dev.stop();
    assert_no_failure(&tally, &dev.log());
    tally
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn in_one_process_every_field_of_the_workloads_takes_its_largest_value() {
    let mut samples = samples();
    samples.retain(|name, _| ["Pod", "Deployment", "StatefulSet", "Job", "CronJob"].contains(&name.as_str()));
    let tally = try_in_one_process(&samples, |case| case.is_largest);
    assert!(tally.accepted > 100 && tally.running > 20, "too little was exercised: {tally:?}");
}

#[balsa_tests::mark(all, no_cluster)]
#[test]
fn long_in_one_process_every_field_of_every_kind_takes_every_extreme() {
    let samples = samples();
    let kinds: BTreeSet<&str> = samples.values().map(|sample| life::kind_of(sample).names().kind).collect();
    for kind in balsa_api::kinds::all().iter().filter(|kind| kind.verbs().contains(&"watch")) {
        assert!(kinds.contains(kind.names().kind), "{} has no sample", kind.names().kind);
    }
    let tally = try_in_one_process(&samples, |_| true);
    assert!(tally.accepted > 1000 && tally.running > 100, "too little was exercised: {tally:?}");
}

/// `NAME=VALUE` for each extreme in each field of a type of options.
fn parameters(options: &str) -> Vec<String> {
    let mut parameters = Vec::new();
    let fields = schema().named(options).unwrap().json.iter().map(|(name, field)| (*name, &field.r#type));
    // In the table these are text, or missing.
    let others = [("resourceVersion", &Type::Int { bits: 64, unsigned: true }), ("timeout", &Type::Duration)];
    for (name, r#type) in fields.chain(others) {
        for value in cases::extremes(r#type) {
            parameters.push(format!("{name}={}", value.as_str().map_or_else(|| value.to_string(), str::to_owned)));
        }
    }
    parameters.sort();
    parameters
}

#[balsa_tests::mark(no_cluster)]
#[test]
fn in_one_process_every_parameter_and_subresource_takes_extremes() {
    let mut dev = Dev::start(&[]);
    let client = &dev.client;
    let mut tally = Tally::default();
    let mut note = |what: String, code: u16| {
        tally.tried += 1;
        tally.accepted += usize::from(code < 300);
        // 504 is the answer to a revision that the store has not reached.
        if code >= 500 && !(code == 504 && what.contains("resourceVersion")) {
            tally.failures.push(format!("{what}: {code}"));
        }
    };
    let pods = "/api/v1/namespaces/default/pods";
    life::assert_cluster_works(client);
    let start_pod = |name: &str| {
        let mut pod = running_pod();
        pod["metadata"]["name"] = json!(name);
        client.create(pods, &pod);
        client.wait_until(&format!("{pods}/{name}"), "/status/phase", &json!("Running"));
        format!("{pods}/{name}")
    };
    let pod = start_pod("read");
    for parameter in parameters("meta/v1.ListOptions") {
        for path in [format!("{pods}?{parameter}"), format!("{pods}?watch=1&allowWatchBookmarks=1&{parameter}")] {
            note(path.clone(), client.open(&path));
        }
    }
    for parameter in parameters("core/v1.PodLogOptions") {
        note(parameter.clone(), client.open(&format!("{pod}/log?{parameter}")));
    }
    for (index, parameter) in parameters("meta/v1.DeleteOptions").iter().enumerate() {
        let pod = start_pod(&format!("deleted-{index}"));
        note(parameter.clone(), client.send(Method::DELETE, &format!("{pod}?{parameter}"), None).code);
    }
    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    client.create(deployments, &life::deployment("scaled"));
    let subresources = [
        (Method::POST, format!("{pod}/eviction"), "policy/v1.Eviction", "read"),
        (
            Method::POST,
            "/api/v1/namespaces/default/serviceaccounts/default/token".to_owned(),
            "authentication/v1.TokenRequest",
            "default",
        ),
        (Method::PUT, format!("{deployments}/scaled/scale"), "autoscaling/v1.Scale", "scaled"),
    ];
    for (method, path, message, name) in subresources {
        let sample = json!({"metadata": {"name": name}});
        // The largest first, so that the last scale is a small one.
        for case in
            cases::of(&sample, schema().named(message).unwrap()).iter().rev().filter(|case| !case.path.starts_with("/metadata"))
        {
            let mut body = sample.clone();
            case.put_into(&mut body);
            note(format!("{path} with {body}"), client.send(method.clone(), &path, Some(&body)).code);
        }
    }
    client.send(Method::DELETE, &format!("{deployments}/scaled"), None);
    life::assert_cluster_works(client);
    dev.stop();
    assert_no_failure(&tally, &dev.log());
    assert!(tally.accepted > 50, "too little was exercised: {tally:?}");
}

/// The fake runtime leaves out Docker, cgroups, volumes, the network and real probes.
#[test]
fn on_real_nodes_every_field_that_a_node_reads_takes_its_largest_value() {
    let client = Client::new(Cluster::under_test());
    // Either replica may be the leader.
    let names = ["apiserver1", "scheduler1", "scheduler2", "controllers1", "controllers2", "node1"];
    let processes = names.map(|name| client.cluster.container(name));
    // A process that has ended keeps its start time until it is restarted.
    let format = "{{.State.Status}} {{.State.StartedAt}}";
    let starts = || processes.each_ref().map(|name| docker(&["inspect", "--format", format, name]).out);
    let before = starts();
    assert!(before.iter().all(|start| start.starts_with("running ")), "{processes:?}: {before:?}");
    let samples = samples();
    let mut tally = Tally::default();
    for name in ["Pod", "Service", "NetworkPolicy", "EndpointSlice"] {
        let mut cases = life::cases_of(&samples[name]);
        cases.retain(|case| case.is_largest);
        let namespace = format!("extremes-{}", name.to_lowercase());
        Life::new(&client, &samples[name], &namespace, &mut tally).run(&cases, &mut generator());
        client.wait_until_gone(&format!("/api/v1/namespaces/{namespace}"));
    }
    assert_eq!(starts(), before, "a process has ended");
    let logs = processes.each_ref().map(|name| docker(&["logs", name]));
    assert!(logs.iter().all(|log| log.success), "a log cannot be read");
    assert_no_failure(&tally, &logs.map(|log| log.err).concat());
    assert!(tally.running > 10, "too little was exercised: {tally:?}");
}
