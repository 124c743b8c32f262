//! What state an object is in, before any cause: `has been Pending for 14 s`, `has 2 of 3 replicas ready`.

use std::collections::BTreeSet;

use balsa_api::schedule::Schedule;
use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::content::{Condition, Content, Typed};
use crate::facts::Facts;
use crate::object::Object;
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
pub fn bad_conditions(object: &Content) -> impl Iterator<Item = &Condition> {
    object.conditions().iter().filter(|one| match one.type_.as_str() {
        kind if BAD_CONDITIONS.iter().any(|word| kind.ends_with(word)) && !kind.starts_with("No") => one.status == "True",
        kind => GOOD_CONDITIONS.contains(&kind) && one.status != "True",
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
    pub fn of(workload: &Content) -> Self {
        if let Some(status) = get!(workload, DaemonSet.status) {
            let updated = number!(status.updated_number_scheduled);
            let outdated = i64::from(status.current_number_scheduled) - updated;
            return Self { wanted: status.desired_number_scheduled.into(), ready: status.number_ready.into(), updated, outdated };
        }
        let ready = number!(workload, [Deployment, StatefulSet, ReplicaSet, ReplicationController].status.ready_replicas);
        let all = number!(workload, [Deployment, StatefulSet, ReplicaSet, ReplicationController].status.replicas);
        let has_rollouts = matches!(workload.typed(), Typed::Deployment(_) | Typed::StatefulSet(_));
        let updated = if has_rollouts { number!(workload, [Deployment, StatefulSet].status.updated_replicas) } else { all };
        Self { wanted: workload.replicas().unwrap_or(0), ready, updated, outdated: all - updated }
    }
}

/// Whether the spec holds back the update of old pods.
pub fn holds_update(workload: &Content) -> bool {
    let is_partitioned = number!(workload, StatefulSet.spec.update_strategy.rolling_update.partition) > 0;
    is_partitioned
        || is_true!(workload, Deployment.spec.paused)
        || text!(workload, [StatefulSet, DaemonSet].spec.update_strategy.type_) == "OnDelete"
}

/// When the object was last written, apart from its status.
pub fn last_write(object: &Object) -> i64 {
    let writes = list!(object, metadata.managed_fields).iter().filter(|entry| entry.subresource.is_none());
    writes.filter_map(|entry| time!(entry.time)).max().unwrap_or_else(|| object.created_us())
}

pub fn is_observed(object: &Content) -> bool {
    let observed =
        number!(object, [Deployment, StatefulSet, DaemonSet, ReplicaSet, ReplicationController].status.observed_generation);
    observed >= number!(object, metadata.generation)
}

/// Whether all replicas are ready, and updated as far as the spec allows.
pub fn has_converged(workload: &Content) -> bool {
    let Replicas { wanted, ready, outdated, .. } = Replicas::of(workload);
    is_observed(workload) && ready >= wanted && (outdated <= 0 || holds_update(workload))
}

pub fn slices<'f>(facts: &'f Facts, service: &Object) -> Vec<&'f Object> {
    facts.labelled("EndpointSlice", service.namespace(), &[("kubernetes.io/service-name".into(), service.name().into())].into())
}

/// The ready endpoints of a Service.
pub fn ready<'f>(facts: &'f Facts, service: &Object) -> impl Iterator<Item = &'f k8s_openapi::api::discovery::v1::Endpoint> {
    let endpoints = slices(facts, service).into_iter().flat_map(|slice| list!(slice, EndpointSlice.endpoints));
    endpoints.filter(|endpoint| get!(endpoint.conditions.ready) != Some(&false))
}

/// How many endpoints of a Service are ready. A pod with two IP families counts once.
pub fn ready_endpoints(facts: &Facts, service: &Object) -> usize {
    let names = ready(facts, service).map(|endpoint| get!(endpoint.target_ref.name).or_else(|| endpoint.addresses.first()));
    names.collect::<BTreeSet<_>>().len()
}

/// Whether this is the Service of the cluster DNS, which node agents answer without endpoints.
pub fn is_built_in_dns(service: &Object) -> bool {
    (service.namespace(), service.name()) == ("kube-system", "kube-dns") && get!(service, Service.spec.selector).is_none()
}

/// The first time after another at which a CronJob is due. The outer `None`: its schedule or time zone cannot be read.
pub fn due_after(cron: &Object, after_us: i64) -> Option<Option<i64>> {
    let zone = get!(cron, CronJob.spec.time_zone).map_or(Ok(TimeZone::UTC), |name| TimeZone::get(name)).ok()?;
    let next = Schedule::parse(text!(cron, CronJob.spec.schedule)).ok()?.next(Timestamp::from_microsecond(after_us).ok()?, &zone);
    Some(next.map(Timestamp::as_microsecond))
}

/// When the first run that a CronJob has not started was due, if that was more than a moment ago.
pub fn overdue(facts: &Facts, cron: &Object) -> Option<i64> {
    let due = due_after(cron, time!(cron, CronJob.status.last_schedule_time).unwrap_or_else(|| cron.created_us()))??;
    (facts.seconds_since(due) >= 2 && !is_true!(cron, CronJob.spec.suspend)).then_some(due)
}

/// When an object's deletion was requested.
pub fn deletion_us(object: &Content) -> Option<i64> {
    Some(time!(object, metadata.deletion_timestamp)? - number!(object, metadata.deletion_grace_period_seconds) * 1_000_000)
}

pub fn of(facts: &Facts, object: &Object) -> State {
    if let Some(since) = deletion_us(object) {
        return State::new(false, format!("has been Terminating for {}", facts.age(since)));
    }
    let (phase, since_creation) = (object.phase(), facts.age(object.created_us()));
    let is_new = facts.seconds_since(object.created_us()) < USUAL;
    let since = |condition: &Condition| facts.age(condition.changed_us.unwrap_or_else(|| object.created_us()));
    match object.kind() {
        _ if object.error().is_some() => State::plain(false, "cannot be decoded"),
        "Pod" => pod(facts, object),
        "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet" | "ReplicationController" => replicas(object),
        "Job" if object.has_condition("Complete") => {
            State::new(true, format!("completed {} ago", since(object.condition("Complete"))))
        }
        "Job" if object.has_condition("Failed") => State::new(false, format!("failed {} ago", since(object.condition("Failed")))),
        "Job" => match (time!(object, Job.status.start_time), number!(object, Job.status.active)) {
            (Some(start), 1..) => State::new(true, format!("has been running for {}", facts.age(start))),
            _ => State::plain(is_new || number!(object, Job.status.failed) > 0, "has no active pods and has not completed"),
        },
        "CronJob" if let Some(due) = overdue(facts, object).filter(|due| facts.seconds_since(*due) > USUAL) => {
            State::plain(false, format!("has not started the job that was due {} ago", facts.age(due)))
        }
        "CronJob" => match time!(object, CronJob.status.last_schedule_time) {
            Some(last) => State::plain(true, format!("last started a job {} ago{}", facts.age(last), next_run(facts, object))),
            None => State::plain(true, format!("has not started a job yet{}", next_run(facts, object))),
        },
        "Service" if is_built_in_dns(object) => State::new(true, "is served by the node agents"),
        "Service" if text!(object, Service.spec.type_) == "ExternalName" => {
            State::new(true, format!("is an alias for {}", text!(object, Service.spec.external_name)))
        }
        "Service" => match ready_endpoints(facts, object) {
            0 => State::new(false, "has no ready endpoints"),
            ready => State::new(true, format!("has {}", counted(ready, "ready endpoint"))),
        },
        "Ingress" => match list!(object, Ingress.status.load_balancer.ingress) {
            [] => State::new(false, "has no address"),
            all => State::new(
                true,
                format!("has the address {}", listed(all.iter().map(|one| text!(one.ip).to_owned() + text!(one.hostname)))),
            ),
        },
        "PersistentVolumeClaim" if phase == "Bound" => {
            State::new(true, format!("is bound to volume {}", text!(object, PersistentVolumeClaim.spec.volume_name)))
        }
        "PersistentVolumeClaim" if phase == "Pending" => State::new(false, format!("has been Pending for {since_creation}")),
        "PersistentVolumeClaim" | "PersistentVolume" | "Namespace" => {
            State::new(!matches!(phase, "Lost" | "Failed"), format!("is {phase}"))
        }
        "Node" if object.is_ready() => State::new(true, format!("has been Ready for {}", since(object.condition("Ready")))),
        "Node" => State::new(false, format!("has been NotReady for {}", since(object.condition("Ready")))),
        "HorizontalPodAutoscaler"
            if ["ScalingActive", "AbleToScale"].iter().any(|kind| object.condition(kind).status == "False") =>
        {
            State::new(object.condition("ScalingActive").reason == "ScalingDisabled", "is not scaling")
        }
        "HorizontalPodAutoscaler" if object.conditions().is_empty() => State::plain(is_new, "has no status yet"),
        "HorizontalPodAutoscaler" => State::new(
            true,
            format!("asks for {}", counted(number!(object, HorizontalPodAutoscaler.status.desired_replicas), "replica")),
        ),
        "PodDisruptionBudget" => {
            State::plain(true, format!("covers {}", counted(number!(object, PodDisruptionBudget.status.expected_pods), "pod")))
        }
        _ => match (bad_conditions(object).next(), GOOD_CONDITIONS.iter().find(|kind| object.has_condition(kind))) {
            (Some(bad), _) if bad.status == "True" => {
                State::new(false, format!("has had the condition {} for {}", bad.type_, since(bad)))
            }
            (Some(bad), _) if bad.type_ == "ResolvedRefs" => {
                State::new(false, format!("has had a reference that does not resolve for {}", since(bad)))
            }
            (Some(bad), _) => State::new(false, format!("has not been {} for {}", bad.type_, since(bad))),
            (None, Some(good)) => State::new(true, format!("has been {good} for {}", since(object.condition(good)))),
            (None, None) => State::plain(true, format!("was created {since_creation} ago")),
        },
    }
}

fn next_run(facts: &Facts, cron: &Object) -> String {
    let zone = get!(cron, CronJob.spec.time_zone).map_or("UTC, as it has no timeZone", String::as_str);
    let next = due_after(cron, facts.now_us()).flatten().map(|due| age(due - facts.now_us()));
    next.map(|next| format!("; the next is due in {next} (\"{}\" in {zone})", text!(cron, CronJob.spec.schedule)))
        .unwrap_or_default()
}

fn replicas(workload: &Object) -> State {
    let Replicas { wanted, ready, updated, outdated } = Replicas::of(workload);
    let all = format!("{wanted} {}", if workload.kind() == "DaemonSet" { "pods" } else { "replicas" });
    let text = match wanted {
        0 if workload.kind() == "DaemonSet" => "has no pods".to_owned(),
        0 => "is scaled to zero".to_owned(),
        _ if outdated > 0 && !holds_update(workload) => {
            format!("has an unfinished rollout ({updated} of {all} updated, {outdated} old)")
        }
        _ => format!("has {ready} of {all} ready"),
    };
    State::new(has_converged(workload), text)
}

fn pod(facts: &Facts, pod: &Object) -> State {
    let (node, created) = (pod.node_name(), pod.created_us());
    let changed = pod.condition("Ready").changed_us.unwrap_or(created);
    if pod.is_finished() {
        let finished = pod.container_statuses().filter_map(|status| time!(status.state.terminated.finished_at)).max();
        let (is_good, ago) = (pod.phase() == "Succeeded", facts.age(finished.unwrap_or(changed)));
        return State::new(is_good, format!("{} on {node} {ago} ago", if is_good { "completed" } else { "failed" }));
    }
    if let Some(status) = pod.container_statuses().find(|status| text!(status.state.waiting.reason) == "CrashLoopBackOff") {
        let delay =
            upstream::back_off(text!(status.state.waiting.message)).and_then(|delay| i64::try_from(delay.as_micros()).ok());
        let left =
            time!(status.last_state.terminated.finished_at).zip(delay).map(|(exited, delay)| exited + delay - facts.now_us());
        let next = left.filter(|left| *left > 0).map(|left| format!(", next in {}", age(left))).unwrap_or_default();
        return State::new(
            false,
            format!("is in CrashLoopBackOff on {node} ({}{next})", counted(status.restart_count, "restart")),
        );
    }
    match pod.phase() {
        _ if node.is_empty() => State::new(false, format!("has been Pending for {}", facts.age(created))),
        "Pending" => State::new(false, format!("has been Pending on {node} for {}", facts.age(created))),
        _ if pod.is_ready() => State::new(true, format!("has been ready on {node} for {}", facts.age(changed))),
        _ => State::new(false, format!("on {node} has not been ready for {}", facts.age(changed))),
    }
}
