//! The first line of a story: the object's state, its cause, and what comes next.

use std::fmt;

use balsa_api::cursor::{find, text};
use balsa_api::pod::{is_ready_json, is_terminal_json};
use balsa_proto::observer::{Step, Verb};
use balsa_proto::steps::Stage;
use jiff::{Timestamp, Zoned};
use serde::{Serialize, Serializer};
use serde_json::Value;

use super::timeline::{Timeline, end};
use crate::json::{condition, conditions, container_statuses, is_terminating};
use crate::kubelet;
use crate::time::{clock, span};
use crate::why::pod::{Event, Evidence, cause};

/// After this many microseconds without a scheduling attempt, no scheduler is responsible for the pod or none runs.
const UNSCHEDULED: i64 = 5_000_000;

/// Displayed as `state: detail; detail.`
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sentence {
    pub state: String,
    /// The cause first.
    pub details: Vec<String>,
    /// Whether the object is in a state that needs attention.
    pub is_problem: bool,
}

impl Sentence {
    fn fine(state: String, details: impl IntoIterator<Item = String>) -> Self {
        let details =
            details.into_iter().map(|detail| detail.trim_end_matches('.').to_owned()).filter(|detail| !detail.is_empty());
        Self { state, details: details.collect(), is_problem: false }
    }

    fn problem(state: String, details: impl IntoIterator<Item = String>) -> Self {
        Self { is_problem: true, ..Self::fine(state, details) }
    }
}

impl fmt::Display for Sentence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.details.is_empty() {
            write!(f, "{}.", self.state)
        } else {
            write!(f, "{}: {}.", self.state, self.details.join("; "))
        }
    }
}

impl Serialize for Sentence {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

/// `name` is `pod default/web`; `node` is the newest state of the pod's node, or null.
pub fn sentence(name: &str, timeline: &Timeline, node: &Value, now: &Zoned) -> Sentence {
    let subject = Subject { name, timeline, now };
    let object = timeline.object();
    if object.is_null() {
        let refusal = timeline.steps.iter().rev().find(|step| step.failed);
        let cause = refusal.map(|step| format!("at {}, {}", clock(step.began_us, now.time_zone()), step.text));
        return Sentence::problem(format!("{name} does not exist"), cause);
    }
    if let Some(deleted) = timeline.deleted_us {
        return Sentence::fine(format!("{name} was deleted {}", subject.at(deleted)), subject.deletion());
    }
    if let Some(since) = timeline.since(is_terminating) {
        let details = subject.deletion().into_iter().chain(subject.cause());
        return Sentence::fine(format!("{name} has been Terminating for {}", subject.age(since)), details);
    }
    match (text(object, "kind"), text(object, "spec.nodeName")) {
        ("Pod", "") => subject.unscheduled_pod(),
        ("Pod", _) => subject.scheduled_pod(node),
        _ => subject.other(),
    }
}

struct Subject<'a> {
    name: &'a str,
    timeline: &'a Timeline,
    now: &'a Zoned,
}

impl Subject<'_> {
    fn now_us(&self) -> i64 {
        self.now.timestamp().as_microsecond()
    }

    fn age(&self, since_us: i64) -> String {
        span(self.now_us() - since_us)
    }

    fn at(&self, us: i64) -> String {
        format!("at {} ({} ago)", clock(us, self.now.time_zone()), self.age(us))
    }

    /// What `why` would find first.
    fn cause(&self) -> Option<String> {
        let event = |step: &Step| Event { is_warning: step.failed, reason: step.reason.clone(), message: step.message.clone() };
        let events = self.timeline.steps_of(Stage::Event).map(event).collect();
        cause(self.timeline.object(), &Evidence { events, ..Evidence::default() })
    }

    /// The cause of a deletion, if it is recorded.
    fn deletion(&self) -> Option<String> {
        let request = self.timeline.steps.iter().find(|step| step.is_request(Verb::MarkDeleted) || step.is_request(Verb::Delete));
        let requester = request.map(Step::requester);
        let disruption = condition(self.timeline.object(), "DisruptionTarget");
        if disruption["status"] != "True" {
            return requester.map(|requester| format!("requested by {requester}"));
        }
        let message = text(disruption, "message");
        Some(match text(disruption, "reason") {
            "PreemptionByScheduler" => {
                let event = self.timeline.steps_of(Stage::Event).rfind(|step| step.reason == "Preempted");
                event.map_or_else(|| "preempted by a pod of higher priority".to_owned(), |event| event.message.clone())
            }
            "EvictionByEvictionAPI" => {
                let by = requester.map(|requester| format!(" by {requester}")).unwrap_or_default();
                format!("evicted{by} through the Eviction API, as `kubectl drain` does")
            }
            "DeletionByTaintManager" => format!("its node was lost or tainted ({message})"),
            "TerminationByKubelet" => format!("terminated by the node agent ({message})"),
            reason => format!("{reason} ({message})"),
        })
    }

    fn unscheduled_pod(&self) -> Sentence {
        let Self { name, timeline, .. } = *self;
        let (pod, age) = (timeline.object(), self.age(timeline.began_us));
        let pending = format!("{name} has been Pending for {age}");
        let attempts = timeline.steps_of(Stage::Schedule).count();
        let scheduled = condition(pod, "PodScheduled");
        if scheduled["reason"] == "SchedulingGated" {
            Sentence::problem(pending, ["its scheduling gates block it".to_owned()])
        } else if !scheduled.is_null() {
            let tried = (attempts > 1).then(|| format!("tried {attempts} times"));
            let details =
                [Some(text(scheduled, "message").to_owned()), tried, Some("retried when the cluster changes".to_owned())];
            Sentence::problem(pending, details.into_iter().flatten())
        } else if attempts == 0 && self.now_us() - timeline.began_us > UNSCHEDULED {
            let scheduler = text(pod, "spec.schedulerName");
            Sentence::problem(pending, [format!("no scheduling attempt is recorded (its schedulerName is {scheduler:?})")])
        } else {
            Sentence::fine(format!("{name} was created {age} ago and is waiting for the scheduler"), None)
        }
    }

    fn scheduled_pod(&self, node: &Value) -> Sentence {
        let Self { name, timeline, .. } = *self;
        let pod = timeline.object();
        let node_name = text(pod, "spec.nodeName");
        if let Some(since) = timeline.since(is_terminal_json) {
            return match text(pod, "status.phase") {
                "Failed" => Sentence::problem(format!("{name} failed {}", self.at(since)), self.cause()),
                _ => Sentence::fine(format!("{name} completed {}", self.at(since)), self.cause()),
            };
        }
        if !node.is_null() && !is_ready_json(node) {
            let ready = condition(node, "Ready");
            let state = match text(ready, "lastTransitionTime").parse::<Timestamp>() {
                Ok(since) => format!("has not been ready for {}", self.age(since.as_microsecond())),
                Err(_) => "is not ready".to_owned(),
            };
            let details = [text(ready, "message"), "the pod's status may be stale"].map(str::to_owned);
            return Sentence::problem(format!("{name} is on {node_name}, which {state}"), details);
        }
        if let Some(since) = timeline.since(is_ready_json) {
            let took = span(timeline.first(is_ready_json).unwrap_or(since) - timeline.began_us);
            let state = format!("{name} has been ready on {node_name} for {}", self.age(since));
            return Sentence::fine(state, [format!("it first became ready {took} after its creation")]);
        }
        let since = timeline.since(|pod| !is_ready_json(pod)).unwrap_or(timeline.began_us);
        let details = self.cause().into_iter().chain(self.next_restart());
        Sentence::problem(format!("{name} on {node_name} has not been ready for {}", self.age(since)), details)
    }

    /// Of a container in CrashLoopBackOff.
    fn next_restart(&self) -> Option<String> {
        let status =
            container_statuses(self.timeline.object()).find(|one| text(one, "state.waiting.reason") == "CrashLoopBackOff")?;
        let exited: Timestamp = text(status, "lastState.terminated.finishedAt").parse().ok()?;
        let due = exited.checked_add(kubelet::back_off(text(status, "state.waiting.message"))?).ok()?;
        let left = due.as_microsecond() - self.now_us();
        Some(if left > 0 { format!("next restart in {}", span(left)) } else { "its restart is due".to_owned() })
    }

    /// For any other kind: replicas, bad conditions, and the newest warning.
    fn other(&self) -> Sentence {
        let Self { name, timeline, .. } = *self;
        let object = timeline.object();
        let number = |path: &str| find(object, path).as_i64();
        let replicas = number("spec.replicas").map(|wanted| (number("status.readyReplicas").unwrap_or(0), wanted));
        let is_bad = |one: &&Value| match text(one, "type") {
            "Ready" | "Available" | "Progressing" | "Established" => one["status"] != "True",
            kind => one["status"] == "True" && ["Fail", "Pressure", "Unavailable"].iter().any(|word| kind.contains(word)),
        };
        let describe = |one: &Value| format!("{} is {}: {}", text(one, "type"), text(one, "status"), text(one, "message"));
        let bad: Vec<String> = conditions(object).iter().filter(is_bad).map(describe).collect();
        let is_problem = !bad.is_empty() || replicas.is_some_and(|(ready, wanted)| ready < wanted);
        let warning = timeline.steps_of(Stage::Event).rfind(|step| step.failed);
        let details = (replicas.map(|(ready, wanted)| format!("{ready} of {wanted} replicas are ready")).into_iter())
            .chain(bad)
            .chain(warning.map(|step| format!("last warning, {} ago: {}", self.age(end(step)), step.text)));
        Sentence { is_problem, ..Sentence::fine(format!("{name} was created {}", self.at(timeline.began_us)), details) }
    }
}
