//! Where the time went: each moment belongs to the innermost step that was under way, else to the object's state.

use balsa_proto::steps::Stage;
use serde::{Serialize, Serializer};

use crate::content::{Content, Typed};
use crate::stage::is_being_created;
use crate::timeline::{Timeline, end};
use crate::why::has_converged;

/// What time was spent on: a step, or a state of the pod between steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Activity {
    Step(Stage),
    AwaitingScheduler,
    Unschedulable,
    BackOff,
    NotReady,
    Ready,
    Terminated,
    /// Neither a step nor a state explains it.
    Unknown,
}

impl Activity {
    /// The name in text and on the page.
    pub fn label(self) -> &'static str {
        match self {
            Self::Step(Stage::Request) => "API server",
            Self::Step(Stage::Commit) => "store",
            Self::Step(Stage::Write) => "API call",
            Self::Step(Stage::Schedule) => "scheduling",
            Self::Step(Stage::Admit) => "admission",
            Self::Step(Stage::Sandbox) => "network and sandbox",
            Self::Step(Stage::Create) => "create container",
            Self::Step(Stage::Start) => "start container",
            Self::Step(Stage::Probe) => "waiting for a probe",
            Self::Step(Stage::Run) => "running",
            Self::Step(Stage::Fault) => "injected fault",
            Self::Step(other) => other.name(),
            Self::AwaitingScheduler => "waiting for a scheduler",
            Self::Unschedulable => "unschedulable",
            Self::BackOff => "back-off",
            Self::NotReady => "not ready",
            Self::Ready => "ready",
            Self::Terminated => "terminated",
            Self::Unknown => "unknown",
        }
    }

    /// The name in JSON. Programs match these, so they stay as released when a label changes.
    pub fn json_name(self) -> &'static str {
        match self {
            Self::Step(Stage::Write) => "call to the API",
            Self::Step(Stage::Admit) => "node's admission",
            Self::Step(Stage::Create) => "container's creation",
            Self::Step(Stage::Start) => "container's start",
            Self::Unschedulable => "no node",
            Self::Terminated => "ended",
            other => other.label(),
        }
    }
}

impl Serialize for Activity {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.json_name())
    }
}

/// A stretch of time with one activity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Segment {
    #[serde(rename = "stage")]
    pub activity: Activity,
    /// Empty unless the activity is a step.
    pub process: String,
    /// Microseconds since the object's creation was requested.
    pub from_us: i64,
    pub took_us: i64,
}

fn state(object: &Content) -> Option<Activity> {
    let ready_if = |is_ready| Some(if is_ready { Activity::Ready } else { Activity::NotReady });
    match object.typed() {
        _ if object.error().is_some() => None,
        _ if object.is_finished() => Some(Activity::Terminated),
        Typed::Deployment(_) | Typed::StatefulSet(_) | Typed::DaemonSet(_) | Typed::ReplicaSet(_) => {
            ready_if(has_converged(object))
        }
        Typed::Job(job) => (number!(job.status.active) > 0).then_some(Activity::Step(Stage::Run)),
        Typed::Pod(_) => pod_state(object),
        _ if object.condition("Ready").type_.is_empty() => None,
        _ => ready_if(object.is_ready()),
    }
}

/// Whether the bar says anything: most kinds have no states, so all their time would be unknown.
pub fn is_informative(segments: &[Segment]) -> bool {
    let total = |is_unknown| {
        segments.iter().filter(|one| (one.activity == Activity::Unknown) == is_unknown).map(|one| one.took_us).sum::<i64>()
    };
    total(false) > total(true)
}

fn pod_state(pod: &Content) -> Option<Activity> {
    let waits =
        |reason: &str| list!(pod, Pod.status.container_statuses).iter().any(|one| text!(one.state.waiting.reason) == reason);
    match pod.phase() {
        _ if pod.condition("PodScheduled").status == "False" => Some(Activity::Unschedulable),
        "Pending" if pod.node_name().is_empty() => Some(Activity::AwaitingScheduler),
        _ if waits("CrashLoopBackOff") || waits("ImagePullBackOff") => Some(Activity::BackOff),
        _ if pod.is_ready() => Some(Activity::Ready),
        // An init container runs, or a container cannot be created.
        "Pending" if !pod.container_statuses().all(is_being_created) => Some(Activity::NotReady),
        "Running" => Some(Activity::NotReady),
        _ => None,
    }
}

/// Where the bar ends: when a pod became ready that has stayed so, when the object was deleted or terminated, or else now.
pub fn until(timeline: &Timeline, now_us: i64) -> i64 {
    let is_undisturbed = timeline.deleted_us.is_none() && timeline.steps_of(Stage::Run).all(|run| !run.failed);
    let ready =
        timeline.since(Content::is_ready).filter(|since| is_undisturbed && Some(*since) == timeline.first(Content::is_ready));
    ready
        .or(timeline.deleted_us)
        .or_else(|| timeline.since(|object| state(object) == Some(Activity::Terminated)))
        .unwrap_or(now_us)
}

/// Each activity with its total time, the longest first.
pub fn totals(segments: &[Segment]) -> Vec<(Activity, i64)> {
    let mut totals: Vec<(Activity, i64)> = Vec::new();
    for segment in segments {
        match totals.iter_mut().find(|(activity, _)| *activity == segment.activity) {
            Some((_, total)) => *total += segment.took_us,
            None => totals.push((segment.activity, segment.took_us)),
        }
    }
    totals.sort_by_key(|(_, total)| std::cmp::Reverse(*total));
    totals
}

/// Cuts the time since the creation into segments without gaps.
pub fn segments(timeline: &Timeline, until_us: i64) -> Vec<Segment> {
    struct Span {
        from: i64,
        to: i64,
        is_state: bool,
        activity: Activity,
        process: String,
    }
    let steps = timeline.steps.iter().filter(|step| step.took_us > 0).map(|step| Span {
        from: step.began_us,
        to: end(step),
        is_state: step.stage() == Stage::Run,
        activity: Activity::Step(step.stage()),
        process: step.process.clone(),
    });
    let ends = timeline.versions.iter().skip(1).map(|next| next.at_us).chain([until_us]);
    let states = timeline.versions.iter().zip(ends).filter_map(|(version, to)| {
        let activity = state(&version.object)?;
        Some(Span { from: version.at_us, to, is_state: true, activity, process: String::new() })
    });
    let spans: Vec<Span> = steps.chain(states).collect();
    let mut cuts: Vec<i64> = spans.iter().flat_map(|span| [span.from, span.to]).chain([timeline.began_us, until_us]).collect();
    cuts.retain(|cut| (timeline.began_us..=until_us).contains(cut));
    cuts.sort_unstable();
    cuts.dedup();
    let mut found: Vec<Segment> = Vec::new();
    for pair in cuts.windows(2) {
        let [from, to] = [pair[0], pair[1]];
        let active = spans.iter().filter(|span| span.from <= from && span.to >= to);
        // The innermost: the one that began last.
        let inner = active.max_by_key(|span| (!span.is_state, span.from, -span.to));
        let (activity, process) = inner.map_or((Activity::Unknown, ""), |span| (span.activity, span.process.as_str()));
        match found.last_mut() {
            Some(last) if last.activity == activity && last.process == process => last.took_us += to - from,
            _ => found.push(Segment {
                activity,
                process: process.to_owned(),
                from_us: from - timeline.began_us,
                took_us: to - from,
            }),
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::timeline::Version;
    use balsa_proto::observer::Step;

    #[test]
    fn every_moment_belongs_to_the_innermost_step() {
        let step = |stage, began_us, took_us| Step { began_us, took_us, ..Step::new(stage) };
        let waiting =
            json!({"kind": "Pod", "status": {"containerStatuses": [{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}]}});
        let timeline = Timeline {
            versions: vec![Version { revision: 2, at_us: 160, user: String::new(), object: Content::new("Pod", waiting) }],
            steps: vec![
                step(Stage::Write, 100, 50),
                step(Stage::Request, 110, 30),
                step(Stage::Commit, 120, 10),
                step(Stage::Sandbox, 170, 10),
            ],
            began_us: 100,
            ..Timeline::default()
        };
        let found = segments(&timeline, 200);
        let shown: Vec<(&str, i64)> = found.iter().map(|segment| (segment.activity.label(), segment.took_us)).collect();
        let expected = [
            ("API call", 10),
            ("API server", 10),
            ("store", 10),
            ("API server", 10),
            ("API call", 10),
            ("unknown", 10),
            ("back-off", 10),
            ("network and sandbox", 10),
            ("back-off", 20),
        ];
        assert_eq!(shown, expected);
        assert_eq!(found.iter().map(|segment| segment.took_us).sum::<i64>(), 100);
    }
}
