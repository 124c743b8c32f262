//! The first line of a story: state, cause, since when, and what comes next. Pure.

use balsa_proto::observer::Step;
use k8s_openapi::jiff::{SignedDuration, Timestamp, Unit, tz::TimeZone};
use serde_json::{Value, json};

use super::life::{Life, condition, conditions, end};
use crate::why::state::{self, Around};
use crate::why::text;

/// A pod that no scheduler has looked at for longer waits for one, microseconds.
const UNSCHEDULED: i64 = 5_000_000;

/// What a sentence is about.
pub struct About<'a> {
    /// `pod default/web`
    pub name: &'a str,
    /// What is recorded.
    pub life: &'a Life,
    /// The node that it is on, as it is now; null where there is none.
    pub node: &'a Value,
    /// Unix time in microseconds.
    pub now_us: i64,
}

/// A time span for a person.
pub fn span(us: i64) -> String {
    let span = SignedDuration::from_micros(us.max(0));
    match us {
        ..1000 => format!("{us} µs"),
        1000..1_000_000 => format!("{} ms", us / 1000),
        1_000_000..10_000_000 => format!("{:.2} s", us as f64 / 1e6),
        10_000_000..120_000_000 => format!("{} s", us / 1_000_000),
        _ => {
            let smallest = if us < 36_000_000_000 { Unit::Second } else { Unit::Minute };
            format!("{:#}", span.round(smallest).unwrap_or(span))
        }
    }
}

/// The time of day for a person.
pub fn clock(us: i64) -> String {
    let time = Timestamp::from_microsecond(us).unwrap_or_default().to_zoned(TimeZone::system());
    time.strftime("%H:%M:%S").to_string()
}

/// Events as the API has them.
fn around(life: &Life) -> Around {
    let event = |step: &Step| {
        let (reason, message) = step.text.split_once(": ").unwrap_or((&step.text, ""));
        json!({"type": if step.failed { "Warning" } else { "Normal" }, "reason": reason, "message": message})
    };
    let events = life.steps.iter().filter(|step| step.stage == "event").map(event).collect();
    Around { events, ..Around::default() }
}

/// The newest event with one of these reasons: its message.
fn event<'l>(life: &'l Life, reasons: &[&str]) -> Option<&'l str> {
    let events = life.steps.iter().rev().filter(|step| step.stage == "event");
    events.filter_map(|step| step.text.split_once(": ")).find(|(reason, _)| reasons.contains(reason)).map(|(_, message)| message)
}

/// Why it goes, or went.
fn end_of(life: &Life) -> String {
    let object = life.object();
    let disruption = conditions(object).find(|one| one["type"] == "DisruptionTarget" && one["status"] == "True");
    let asked = life.steps.iter().find(|step| step.stage == "request" && step.text.contains("deleted by "));
    let by = asked.and_then(|step| step.text.split_once("deleted by ")).map_or("", |(_, by)| by);
    let message = disruption.map_or("", |one| text(one, "/message"));
    match disruption.map_or("", |one| text(one, "/reason")) {
        "PreemptionByScheduler" => {
            format!("it was preempted: {}", event(life, &["Preempted"]).unwrap_or("a pod of higher priority took its place"))
        }
        "EvictionByEvictionAPI" => format!("it was evicted through the API, as `kubectl drain` does, by {by}"),
        "DeletionByTaintManager" => format!("its node was lost or tainted: {message}"),
        "TerminationByKubelet" => format!("its node ended it: {message}"),
        "" if by.is_empty() => "it was deleted".to_owned(),
        "" => format!("it was deleted by {by}"),
        reason => format!("{reason}: {message}"),
    }
}

/// When a container that crashes is started again.
fn next_start(pod: &Value, now_us: i64) -> Option<String> {
    let statuses = pod.pointer("/status/containerStatuses").and_then(Value::as_array);
    let initial = pod.pointer("/status/initContainerStatuses").and_then(Value::as_array);
    let status =
        initial.into_iter().chain(statuses).flatten().find(|one| text(one, "/state/waiting/reason") == "CrashLoopBackOff")?;
    let wait = text(status, "/state/waiting/message").strip_prefix("back-off ")?.split(' ').next()?;
    let wait: SignedDuration = wait.parse().ok()?;
    let ended: Timestamp = text(status, "/lastState/terminated/finishedAt").parse().ok()?;
    let left = ended.checked_add(wait).ok()?.as_microsecond() - now_us;
    Some(if left > 0 { format!("next start in {}", span(left)) } else { "it is started again now".to_owned() })
}

impl About<'_> {
    fn since(&self, at_us: i64) -> String {
        format!("since {} ({})", clock(at_us), span(self.now_us - at_us))
    }

    /// The sentence.
    pub fn sentence(&self) -> String {
        let (name, life) = (self.name, self.life);
        let object = life.object();
        if object.is_null() {
            let refusal = life.steps.iter().rev().find(|step| step.failed);
            let why = refusal.map_or("nothing more is recorded", |step| step.text.as_str());
            return format!("{name} does not exist. {}: {why}.", clock(life.began_us));
        }
        if let Some(gone) = life.gone_us {
            return format!("{name} is gone {}: {}.", self.since(gone), end_of(life));
        }
        if !text(object, "/metadata/deletionTimestamp").is_empty() {
            let asked = life.since(|object| !text(object, "/metadata/deletionTimestamp").is_empty()).unwrap_or(self.now_us);
            let left = state::cause(object, &around(life)).unwrap_or_default();
            return format!("{name} is ending {}: {}; {left}.", self.since(asked), end_of(life));
        }
        match text(object, "/kind") {
            "Pod" => self.pod(object),
            _ => self.other(object),
        }
    }

    fn pod(&self, pod: &Value) -> String {
        let (name, life) = (self.name, self.life);
        let node = text(pod, "/spec/nodeName");
        let phase = text(pod, "/status/phase");
        let in_phase = life.since(|object| text(object, "/status/phase") == phase).unwrap_or(life.began_us);
        if node.is_empty() {
            return self.unscheduled(pod);
        }
        if balsa_api::pod::is_terminal_phase(phase) {
            let how = state::cause(pod, &around(life));
            let how = how.unwrap_or_else(|| "it has done its work".to_owned());
            return format!(
                "{name} {} {}: {how}.",
                if phase == "Failed" { "has failed" } else { "has succeeded" },
                self.since(in_phase)
            );
        }
        let lost = Some(self.node).filter(|node| !node.is_null() && condition(node, "Ready") != "True");
        if let Some(lost) = lost {
            let ready = conditions(lost).find(|one| one["type"] == "Ready");
            let at: Option<Timestamp> = ready.and_then(|one| text(one, "/lastTransitionTime").parse().ok());
            let since = at.map(|at| self.since(at.as_microsecond())).unwrap_or_default();
            return format!(
                "{name} is on {node}, which is not ready {since}: {}; what is known of the pod is older.",
                ready.map_or("", |one| text(one, "/message"))
            );
        }
        if condition(pod, "Ready") == "True" {
            let ready = life.since(|object| condition(object, "Ready") == "True").unwrap_or(in_phase);
            let first = life.first(|object| condition(object, "Ready") == "True").unwrap_or(ready);
            let took = span(first - life.began_us);
            return format!(
                "{name} runs on {node} and is ready {}; it became ready {took} after its creation.",
                self.since(ready)
            );
        }
        let since = life.since(|object| condition(object, "Ready") != "True").unwrap_or(life.began_us);
        let next = next_start(pod, self.now_us).map(|next| format!("; {next}")).unwrap_or_default();
        match state::cause(pod, &around(life)) {
            Some(cause) => format!("{name} on {node} is not ready {}: {cause}{next}.", self.since(since)),
            None => format!("{name} on {node} is not ready {}{next}.", self.since(since)),
        }
    }

    fn unscheduled(&self, pod: &Value) -> String {
        let (name, life) = (self.name, self.life);
        let since = self.since(life.began_us);
        let tried = life.steps.iter().filter(|step| step.stage == "schedule").count();
        let condition = conditions(pod).find(|one| one["type"] == "PodScheduled");
        match condition.map(|one| (text(one, "/reason"), text(one, "/message"))) {
            Some(("SchedulingGated", _)) => format!("{name} has no node {since}: its scheduling gates hold it back."),
            Some((_, message)) => {
                let times = if tried > 1 { format!(" (tried {tried} times)") } else { String::new() };
                format!(
                    "{name} has no node {since}: {}{times}; it is tried again when that changes.",
                    message.trim_end_matches('.')
                )
            }
            None if self.now_us - life.began_us > UNSCHEDULED && tried == 0 => {
                let scheduler = text(pod, "/spec/schedulerName");
                format!("{name} has no node {since}: no scheduler has looked at it (it names {scheduler:?}).")
            }
            None => format!("{name} was created {} ago and is about to get a node.", span(self.now_us - life.began_us)),
        }
    }

    /// Objects that are no pods: their conditions, replicas, and the newest warning.
    fn other(&self, object: &Value) -> String {
        let (name, life) = (self.name, self.life);
        let mut said = vec![format!("{name} exists {}", self.since(life.began_us))];
        let number = |pointer: &str| object.pointer(pointer).and_then(Value::as_i64);
        if let Some(wanted) = number("/spec/replicas") {
            said.push(format!("{} of {wanted} replicas are ready", number("/status/readyReplicas").unwrap_or(0)));
        }
        let is_bad = |one: &&Value| match text(one, "/type") {
            "Ready" | "Available" | "Progressing" | "Established" => one["status"] != "True",
            kind => {
                one["status"] == "True" && (kind.contains("Fail") || kind.contains("Pressure") || kind.contains("Unavailable"))
            }
        };
        said.extend(conditions(object).filter(is_bad).map(|one| {
            format!("{} is {}: {}", text(one, "/type"), text(one, "/status"), text(one, "/message").trim_end_matches('.'))
        }));
        let warning = life.steps.iter().rev().find(|step| step.failed && step.stage == "event");
        said.extend(warning.map(|step| format!("last warning, {} ago: {}", span(self.now_us - end(step)), step.text)));
        format!("{}.", said.join("; "))
    }
}
