//! What state an object is in, before any cause: `has been Pending for 14 s`, `has 2 of 3 replicas ready`.

use std::collections::BTreeSet;

use balsa_api::pod::{is_ready_json, is_terminal_json};
use balsa_api::schedule::Schedule;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use crate::facts::Facts;
use crate::object::{Fields as _, Object};
use crate::time::age;
use crate::upstream;
use crate::words::{counted, listed};

/// Conditions that are true when all is well.
const GOOD_CONDITIONS: [&str; 10] = [
    "Ready",
    "Available",
    "Established",
    "NamesAccepted",
    "Accepted",
    "Programmed",
    "Synced",
    "Reconciled",
    "Healthy",
    "ResolvedRefs",
];
/// Endings of the types of conditions that are true when something is wrong.
const BAD_CONDITIONS: [&str; 8] = ["Failed", "Failure", "Failing", "Degraded", "Stalled", "Error", "Denied", "Invalid"];
/// Seconds within which a controller acts on a new object.
const USUAL: i64 = 60;

pub struct State {
    /// What follows the object's name.
    pub text: String,
    /// Whether the object's status is as its spec asks.
    pub is_good: bool,
    /// The text says too little to stand before a cause.
    pub is_plain: bool,
}

impl State {
    pub fn new(is_good: bool, text: impl Into<String>) -> Self {
        Self { text: text.into(), is_good, is_plain: false }
    }

    fn plain(is_good: bool, text: impl Into<String>) -> Self {
        Self { text: text.into(), is_good, is_plain: true }
    }
}

/// The conditions that say that something is wrong, by the conventions for their types.
pub fn bad_conditions(object: &Value) -> impl Iterator<Item = &Value> {
    object.list("status.conditions").iter().filter(|one| match one.text("type") {
        kind if BAD_CONDITIONS.iter().any(|word| kind.ends_with(word)) && !kind.starts_with("No") => one["status"] == "True",
        kind => GOOD_CONDITIONS.contains(&kind) && one["status"] != "True",
    })
}

/// The pods of a workload with replicas.
pub struct Replicas {
    pub wanted: i64,
    pub ready: i64,
    /// With the current template.
    pub updated: i64,
    /// With an older template.
    pub outdated: i64,
}

impl Replicas {
    pub fn of(kind: &str, workload: &Value) -> Self {
        let [wanted, ready, updated, all] = match kind {
            "DaemonSet" => [
                "status.desiredNumberScheduled",
                "status.numberReady",
                "status.updatedNumberScheduled",
                "status.currentNumberScheduled",
            ],
            "Deployment" | "StatefulSet" => {
                ["spec.replicas", "status.readyReplicas", "status.updatedReplicas", "status.replicas"]
            }
            _ => ["spec.replicas", "status.readyReplicas", "status.replicas", "status.replicas"],
        }
        .map(|path| workload.number(path));
        Self { wanted, ready, updated, outdated: all - updated }
    }
}

/// Whether the spec holds back the update of old pods.
pub fn holds_update(workload: &Value) -> bool {
    let is_partitioned = workload.number("spec.updateStrategy.rollingUpdate.partition") > 0;
    is_partitioned || workload.at("spec.paused") == true || workload.text("spec.updateStrategy.type") == "OnDelete"
}

/// When the object was last written, apart from its status.
pub fn last_write(object: &Object) -> i64 {
    let writes = object.list("metadata.managedFields").iter().filter(|entry| entry["subresource"].is_null());
    writes.filter_map(|entry| entry.time("time")).max().unwrap_or_else(|| object.created_us())
}

pub fn is_observed(object: &Value) -> bool {
    object.number("status.observedGeneration") >= object.number("metadata.generation")
}

/// Whether all replicas are ready, and updated as far as the spec allows.
pub fn has_converged(kind: &str, workload: &Value) -> bool {
    let Replicas { wanted, ready, outdated, .. } = Replicas::of(kind, workload);
    is_observed(workload) && ready >= wanted && (outdated <= 0 || holds_update(workload))
}

pub fn slices<'f>(facts: &'f Facts, service: &Object) -> Vec<&'f Object> {
    facts.labelled("EndpointSlice", service.namespace(), &json!({"kubernetes.io/service-name": service.name()}))
}

/// How many endpoints of a Service are ready. A pod with two IP families counts once.
pub fn ready_endpoints(facts: &Facts, service: &Object) -> usize {
    let endpoints = slices(facts, service).into_iter().flat_map(|slice| slice.list("endpoints"));
    let ready = endpoints.filter(|endpoint| endpoint.at("conditions.ready") != false);
    let names = ready.map(|endpoint| endpoint.at("targetRef.name").as_str().or_else(|| endpoint["addresses"][0].as_str()));
    names.collect::<BTreeSet<_>>().len()
}

/// Whether this is the Service of the cluster DNS, which node agents answer without endpoints.
pub fn is_built_in_dns(service: &Object) -> bool {
    (service.namespace(), service.name()) == ("kube-system", "kube-dns") && service.at("spec.selector").is_null()
}

/// The first time after another at which a CronJob is due. The outer `None`: its schedule or time zone cannot be read.
pub fn due_after(cron: &Object, after_us: i64) -> Option<Option<i64>> {
    let zone = cron.at("spec.timeZone").as_str().map_or(Ok(TimeZone::UTC), TimeZone::get).ok()?;
    let next = Schedule::parse(cron.text("spec.schedule")).ok()?.next(Timestamp::from_microsecond(after_us).ok()?, &zone);
    Some(next.map(Timestamp::as_microsecond))
}

/// When the first run that a CronJob has not started was due, if that was more than a moment ago.
pub fn overdue(facts: &Facts, cron: &Object) -> Option<i64> {
    let due = due_after(cron, cron.time("status.lastScheduleTime").unwrap_or_else(|| cron.created_us()))??;
    (facts.seconds_since(due) >= 2 && cron.at("spec.suspend") != true).then_some(due)
}

/// When an object's deletion was requested.
pub fn deletion_us(object: &Value) -> Option<i64> {
    Some(object.time("metadata.deletionTimestamp")? - object.number("metadata.deletionGracePeriodSeconds") * 1_000_000)
}

pub fn of(facts: &Facts, object: &Object) -> State {
    if let Some(since) = deletion_us(object) {
        return State::new(false, format!("has been Terminating for {}", facts.age(since)));
    }
    let (phase, since_creation) = (object.text("status.phase"), facts.age(object.created_us()));
    let is_new = facts.seconds_since(object.created_us()) < USUAL;
    let since = |condition: &Value| facts.age(condition.time("lastTransitionTime").unwrap_or_else(|| object.created_us()));
    match object.kind() {
        "Pod" => pod(facts, object),
        "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet" | "ReplicationController" => replicas(object),
        "Job" if object.has_condition("Complete") => {
            State::new(true, format!("completed {} ago", since(object.condition("Complete"))))
        }
        "Job" if object.has_condition("Failed") => State::new(false, format!("failed {} ago", since(object.condition("Failed")))),
        "Job" => match (object.time("status.startTime"), object.number("status.active")) {
            (Some(start), 1..) => State::new(true, format!("has been running for {}", facts.age(start))),
            _ => State::plain(is_new || object.number("status.failed") > 0, "has no active pods and has not completed"),
        },
        "CronJob" => {
            match (overdue(facts, object).filter(|due| facts.seconds_since(*due) > USUAL), object.time("status.lastScheduleTime"))
            {
                (Some(due), _) => State::plain(false, format!("has not started the job that was due {} ago", facts.age(due))),
                (None, Some(last)) => {
                    State::plain(true, format!("last started a job {} ago{}", facts.age(last), next_run(facts, object)))
                }
                (None, None) => State::plain(true, format!("has not started a job yet{}", next_run(facts, object))),
            }
        }
        "Service" if is_built_in_dns(object) => State::new(true, "is served by the node agents"),
        "Service" if object.text("spec.type") == "ExternalName" => {
            State::new(true, format!("is an alias for {}", object.text("spec.externalName")))
        }
        "Service" => match ready_endpoints(facts, object) {
            0 => State::new(false, "has no ready endpoints"),
            ready => State::new(true, format!("has {}", counted(ready, "ready endpoint"))),
        },
        "Ingress" => match object.list("status.loadBalancer.ingress") {
            [] => State::new(false, "has no address"),
            all => State::new(
                true,
                format!("has the address {}", listed(all.iter().map(|one| one.scalar("ip") + one.text("hostname")))),
            ),
        },
        "PersistentVolumeClaim" if phase == "Bound" => {
            State::new(true, format!("is bound to volume {}", object.text("spec.volumeName")))
        }
        "PersistentVolumeClaim" if phase == "Pending" => State::new(false, format!("has been Pending for {since_creation}")),
        "PersistentVolumeClaim" | "PersistentVolume" | "Namespace" => {
            State::new(!matches!(phase, "Lost" | "Failed"), format!("is {phase}"))
        }
        "Node" if is_ready_json(object) => State::new(true, format!("has been Ready for {}", since(object.condition("Ready")))),
        "Node" => State::new(false, format!("has been NotReady for {}", since(object.condition("Ready")))),
        "HorizontalPodAutoscaler"
            if ["ScalingActive", "AbleToScale"].iter().any(|kind| object.condition(kind)["status"] == "False") =>
        {
            State::new(object.condition("ScalingActive")["reason"] == "ScalingDisabled", "is not scaling")
        }
        "HorizontalPodAutoscaler" if object.list("status.conditions").is_empty() => State::plain(is_new, "has no status yet"),
        "HorizontalPodAutoscaler" => {
            State::new(true, format!("asks for {}", counted(object.number("status.desiredReplicas"), "replica")))
        }
        "PodDisruptionBudget" => State::plain(true, format!("covers {}", counted(object.number("status.expectedPods"), "pod"))),
        _ => match (bad_conditions(object).next(), GOOD_CONDITIONS.iter().find(|kind| object.has_condition(kind))) {
            (Some(bad), _) if bad["status"] == "True" => {
                State::new(false, format!("has had the condition {} for {}", bad.text("type"), since(bad)))
            }
            (Some(bad), _) => State::new(false, format!("has not been {} for {}", bad.text("type"), since(bad))),
            (None, Some(good)) => State::new(true, format!("has been {good} for {}", since(object.condition(good)))),
            (None, None) => State::plain(true, format!("was created {since_creation} ago")),
        },
    }
}

fn next_run(facts: &Facts, cron: &Object) -> String {
    let zone = cron.at("spec.timeZone").as_str().unwrap_or("UTC, as it has no timeZone");
    let next = due_after(cron, facts.now_us()).flatten().map(|due| age(due - facts.now_us()));
    next.map(|next| format!("; the next is due in {next} (\"{}\" in {zone})", cron.text("spec.schedule"))).unwrap_or_default()
}

fn replicas(workload: &Object) -> State {
    let Replicas { wanted, ready, updated, outdated } = Replicas::of(workload.kind(), workload);
    let all = format!("{wanted} {}", if workload.kind() == "DaemonSet" { "pods" } else { "replicas" });
    let text = match wanted {
        0 if workload.kind() == "DaemonSet" => "has no pods".to_owned(),
        0 => "is scaled to zero".to_owned(),
        _ if outdated > 0 && !holds_update(workload) => {
            format!("has an unfinished rollout ({updated} of {all} updated, {outdated} old)")
        }
        _ => format!("has {ready} of {all} ready"),
    };
    State::new(has_converged(workload.kind(), workload), text)
}

fn pod(facts: &Facts, pod: &Object) -> State {
    let (node, created) = (pod.text("spec.nodeName"), pod.created_us());
    let changed = pod.condition("Ready").time("lastTransitionTime").unwrap_or(created);
    if is_terminal_json(pod) {
        let finished = pod.container_statuses().filter_map(|status| status.time("state.terminated.finishedAt")).max();
        let (is_good, ago) = (pod.text("status.phase") == "Succeeded", facts.age(finished.unwrap_or(changed)));
        return State::new(is_good, format!("{} on {node} {ago} ago", if is_good { "completed" } else { "failed" }));
    }
    if let Some(status) = pod.container_statuses().find(|status| status.text("state.waiting.reason") == "CrashLoopBackOff") {
        let delay =
            upstream::back_off(status.text("state.waiting.message")).and_then(|delay| i64::try_from(delay.as_micros()).ok());
        let left =
            status.time("lastState.terminated.finishedAt").zip(delay).map(|(exited, delay)| exited + delay - facts.now_us());
        let next = left.filter(|left| *left > 0).map(|left| format!(", next in {}", age(left))).unwrap_or_default();
        return State::new(
            false,
            format!("is in CrashLoopBackOff on {node} ({}{next})", counted(status.number("restartCount"), "restart")),
        );
    }
    match pod.text("status.phase") {
        _ if node.is_empty() => State::new(false, format!("has been Pending for {}", facts.age(created))),
        "Pending" => State::new(false, format!("has been Pending on {node} for {}", facts.age(created))),
        _ if is_ready_json(pod) => State::new(true, format!("has been ready on {node} for {}", facts.age(changed))),
        _ => State::new(false, format!("on {node} has not been ready for {}", facts.age(changed))),
    }
}
