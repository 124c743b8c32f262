//! Stories for [`super::world`] of EndpointSlices that repeat what people wrote, and of Jobs that are over.

use std::collections::BTreeSet;

use balsa_client_fake::{FakeApi, Written};
use balsa_process::lock::Mutex;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{EndpointSubset, Endpoints, Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::stories::run_pods;
use super::world::{State, Story, is_active, is_going, list, number, stories, text};
use crate::cluster_tests::{node, typed};
use crate::common::endpoints::{MANAGED_BY, SERVICE_NAME};
use crate::endpointslice_mirroring::plan::{MANAGER, SKIP};

/// Endpoints that people write for a Service without a selector.
struct Mirrored;

fn service() -> Service {
    typed(json!({"metadata": {"name": "web", "namespace": "default"}, "spec": {"type": "ClusterIP", "clusterIP": "10.96.0.7",
        "clusterIPs": ["10.96.0.7"], "ipFamilies": ["IPv4"], "ports": [{"name": "http", "port": 80, "protocol": "TCP"}]}}))
}

/// One or two ports, with some of seven addresses behind them.
fn subsets(choice: u32) -> Option<Vec<EndpointSubset>> {
    let chosen = |bits: u32, first: u32, count: u32| -> Vec<Value> {
        let own = (0..count).filter(|number| bits >> number & 1 == 1);
        own.map(|number| json!({"ip": format!("10.1.0.{}", first + number)})).collect()
    };
    let port = |name: &str, port: u32| json!([{"name": name, "port": port, "protocol": "TCP"}]);
    let mut all = vec![json!({"addresses": chosen(choice, 1, 3), "notReadyAddresses": chosen(choice >> 3, 4, 2), "ports": port("http", 80)})];
    if choice >> 5 & 1 == 1 {
        all.push(json!({"addresses": chosen(choice >> 6, 6, 2), "ports": port("more", 81)}));
    }
    typed(Value::Array(all))
}

fn manager(slice: &Value) -> &str {
    slice.pointer("/metadata/labels").and_then(|labels| labels.get(MANAGED_BY)).and_then(Value::as_str).unwrap_or_default()
}

impl Story for Mirrored {
    const LATE: &'static [&'static str] = &["services", "endpoints", "endpointslices"];

    fn begin(&self, api: &FakeApi) {
        api.put(&service());
        api.put::<Endpoints>(&typed(json!({"metadata": {"name": "web", "namespace": "default"}, "subsets": subsets(0b101_011)})));
        api.put::<EndpointSlice>(&typed(json!({"metadata": {"name": "mine", "namespace": "default", "labels": {SERVICE_NAME: "web", MANAGED_BY: "me"}},
            "addressType": "IPv4", "endpoints": [{"addresses": ["10.1.0.9"]}]})));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        match choice % 8 {
            0..=4 => {
                let there = api.change::<Endpoints>("default", "web", |endpoints| endpoints.subsets = subsets(choice >> 4));
                if !there {
                    api.put::<Endpoints>(&typed(json!({"metadata": {"name": "web", "namespace": "default"}, "subsets": subsets(choice >> 4)})));
                }
            }
            5 => api.remove::<Endpoints>("default", "web"),
            6 if choice >> 4 & 3 == 0 => api.remove::<Service>("default", "web"),
            6 => drop(api.put(&service())),
            _ => drop(api.change::<Endpoints>("default", "web", |endpoints| {
                let labels = endpoints.metadata.labels.get_or_insert_default();
                if labels.remove(SKIP).is_none() {
                    labels.insert(SKIP.to_owned(), "true".to_owned());
                }
            })),
        }
    }

    fn forbidden(&self, before: &State, change: &Written, lost: usize) -> Option<String> {
        let value = change.new.as_ref().or(change.old.as_ref()).filter(|_| change.resource.resource == "endpointslices")?;
        let name = text(value, "/metadata/name");
        if change.old.as_ref().is_some_and(|old| manager(old) != MANAGER) {
            return Some(format!("slice {name} is somebody else's"));
        }
        // Two ports, and as many once more while the view is late.
        let many = before.all("endpointslices").filter(|slice| manager(slice) == MANAGER).count();
        (change.old.is_none() && many >= 4 + lost).then(|| format!("slice {name} is one more after {many}"))
    }

    fn missing(&self, state: &State) -> Option<String> {
        let endpoints = state.get("endpoints", "default/web").filter(|_| state.get("services", "default/web").is_some());
        let endpoints = endpoints.filter(|endpoints| endpoints.pointer("/metadata/labels").is_none_or(|labels| labels.get(SKIP).is_none()));
        let mut wanted = BTreeSet::new();
        for subset in endpoints.map_or(&[][..], |endpoints| list(endpoints, "/subsets")) {
            let port = number(subset, "/ports/0/port");
            wanted.extend(list(subset, "/addresses").iter().map(|one| (text(one, "/ip"), port, true)));
            wanted.extend(list(subset, "/notReadyAddresses").iter().map(|one| (text(one, "/ip"), port, false)));
        }
        let own = || state.all("endpointslices").filter(|slice| manager(slice) == MANAGER);
        let each = own().flat_map(|slice| {
            let of = |endpoint| (text(endpoint, "/addresses/0"), number(slice, "/ports/0/port"), endpoint["conditions"]["ready"] == true);
            list(slice, "/endpoints").iter().map(of)
        });
        let each: Vec<(&str, i64, bool)> = each.collect();
        let right = each.len() == wanted.len() && each.iter().copied().collect::<BTreeSet<_>>() == wanted;
        let uid = endpoints.map_or("", |endpoints| text(endpoints, "/metadata/uid"));
        let owned = own().all(|slice| text(slice, "/metadata/ownerReferences/0/uid") == uid);
        (!right || !owned).then(|| format!("{wanted:?}: the slices say {each:?}, of the right owner: {owned}"))
    }
}

/// Jobs that are over, with and without a time to live, one that runs, and pods that they leave behind.
#[derive(Default)]
struct Over {
    /// UIDs of Jobs that people removed.
    removed: Mutex<BTreeSet<String>>,
}

const TRACKED: &str = "batch.kubernetes.io/job-tracking";

fn is_finished(job: &Value) -> bool {
    list(job, "/status/conditions").iter().any(|one| one["type"] == "Complete" && one["status"] == "True")
}

/// Whether the Job's time to live is over now.
fn is_over(job: &Value) -> bool {
    let end = list(job, "/status/conditions").iter().find(|one| one["type"] == "Complete").map(|one| text(one, "/lastTransitionTime"));
    let end: Option<Timestamp> = end.and_then(|end| end.parse().ok());
    let ttl = job.pointer("/spec/ttlSecondsAfterFinished").and_then(Value::as_i64);
    end.zip(ttl).is_some_and(|(end, ttl)| Timestamp::now().as_second() >= end.as_second() + ttl)
}

fn is_tracked(pod: &Value) -> bool {
    list(pod, "/metadata/finalizers").iter().any(|one| one == TRACKED)
}

fn put_job(api: &FakeApi, name: &str, ttl: Option<u32>) {
    let now = Timestamp::from_second(Timestamp::now().as_second()).unwrap().to_string();
    api.put::<Job>(&typed(json!({"metadata": {"name": name, "namespace": "default"},
        "spec": {"parallelism": 1, "completions": 1, "backoffLimit": 6, "completionMode": "NonIndexed", "suspend": false,
            "ttlSecondsAfterFinished": ttl, "selector": {"matchLabels": {"job": name}},
            "template": {"metadata": {"labels": {"job": name}}, "spec": {"restartPolicy": "Never", "containers": [{"name": "main", "image": "v1"}]}}},
        "status": {"succeeded": 1, "startTime": now, "completionTime": now,
            "conditions": [{"type": "Complete", "status": "True", "lastTransitionTime": now}]}})));
}

impl Story for Over {
    const LATE: &'static [&'static str] = &["jobs", "pods"];

    fn begin(&self, api: &FakeApi) {
        api.put(&node("n1"));
        put_job(api, "runs", Some(0));
        api.change::<Job>("default", "runs", |job| job.status = None);
        put_job(api, "j0", None);
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let name = format!("j{}", (choice >> 4) % 3);
        let there = api.get::<Job>("default", &name);
        match (choice % 6, there) {
            (0 | 1, None) => put_job(api, &name, [Some(0), Some(1), None, None][(choice >> 8 & 3) as usize]),
            (1 | 2, Some(_)) => drop(api.change::<Job>("default", &name, |job| {
                let ttl = &mut job.spec.get_or_insert_default().ttl_seconds_after_finished;
                *ttl = if ttl.is_some() { None } else { Some(1) };
            })),
            (3, Some(job)) => {
                self.removed.lock().insert(job.metadata.uid.unwrap_or_default());
                api.remove::<Job>("default", &name);
            }
            (_, Some(job)) => {
                let owner = json!([{"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": job.metadata.uid, "controller": true}]);
                api.put::<Pod>(&typed(json!({"metadata": {"name": format!("{name}-{}", choice >> 8 & 1), "namespace": "default", "labels": {"job": name},
                    "finalizers": [TRACKED], "ownerReferences": owner}, "spec": {"nodeName": "n1", "containers": []}, "status": {"phase": "Running"}})));
            }
            (_, None) => {}
        }
    }

    fn nodes(&self, api: &FakeApi) {
        run_pods(api);
    }

    fn forbidden(&self, before: &State, change: &Written, _: usize) -> Option<String> {
        let old = change.old.as_ref()?;
        let (name, uid) = (text(old, "/metadata/name"), text(old, "/metadata/uid"));
        let ends = !is_going(old) && change.new.as_ref().is_none_or(is_going);
        match change.resource.resource.as_str() {
            "jobs" if ends && !self.removed.lock().contains(uid) && !(is_finished(old) && is_over(old)) => {
                Some(format!("job {name} is removed before its time"))
            }
            "pods" if is_tracked(old) && is_active(old) && change.new.as_ref().is_some_and(|new| !is_tracked(new)) => {
                let owner = text(old, "/metadata/ownerReferences/0/uid");
                let job = before.all("jobs").find(|job| text(job, "/metadata/uid") == owner && !is_finished(job) && !is_going(job))?;
                // One too many, made twice because the answer to its creation was lost, is let go and then deleted.
                let counts = |pod: &&Value| is_tracked(pod) && is_active(pod) && text(pod, "/metadata/ownerReferences/0/uid") == owner;
                let counted = before.all("pods").filter(counts).count();
                (counted < 2).then(|| format!("pod {name} is let go, and job {} counts it", text(job, "/metadata/name")))
            }
            _ => None,
        }
    }

    fn missing(&self, state: &State) -> Option<String> {
        let ended = |job: &Value| is_finished(job) && job.pointer("/spec/ttlSecondsAfterFinished").is_some_and(Value::is_number);
        if let Some(job) = state.all("jobs").find(|job| ended(job) || is_going(job)) {
            return Some(format!("the end of job {}", text(job, "/metadata/name")));
        }
        for pod in state.all("pods") {
            let owner = text(pod, "/metadata/ownerReferences/0/uid");
            match state.all("jobs").find(|job| text(job, "/metadata/uid") == owner) {
                None => return Some(format!("the end of pod {}", text(pod, "/metadata/name"))),
                Some(job) if is_finished(job) && is_tracked(pod) => return Some(format!("that pod {} is let go", text(pod, "/metadata/name"))),
                Some(_) => {}
            }
        }
        let runs = state.all("pods").filter(|pod| text(pod, "/metadata/labels/job") == "runs" && is_active(pod)).count();
        (runs != 1).then(|| format!("one pod of the job that runs, not {runs}"))
    }
}

stories! {
    slices_repeat_endpoints: Mirrored,
    jobs_that_are_over: Over::default(),
}
