//! Where the time went: each moment belongs to the innermost step that was under way, else to the object's state. Pure.

use balsa_proto::observer::Step;
use serde_json::Value;

use super::life::{Life, condition, end};
use crate::why::text;

/// Time that no step and no state explains.
pub const UNKNOWN: &str = "unknown";

/// A part of the time.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Segment {
    /// What it went into.
    pub stage: String,
    /// Who did it; empty for states and the unknown.
    pub process: String,
    /// From when: microseconds since the beginning.
    pub from_us: i64,
    /// How long.
    pub took_us: i64,
}

/// What a person calls a step's stage.
pub fn name(step: &Step) -> String {
    let word = match step.stage.as_str() {
        "request" => "API server",
        "commit" => "store",
        "write" => "call to the API",
        "schedule" => "scheduling",
        "admit" => "node's admission",
        "sandbox" => "network and sandbox",
        "create" => "container's creation",
        "start" => "container's start",
        "probe" => "waiting for a probe",
        "run" => "running",
        other => other,
    };
    word.to_owned()
}

/// What a pod waits for or does, where no step says more.
fn state(pod: &Value) -> Option<&'static str> {
    let statuses = pod.pointer("/status/containerStatuses").and_then(Value::as_array);
    let waits = |reason: &str| statuses.into_iter().flatten().any(|one| text(one, "/state/waiting/reason") == reason);
    match text(pod, "/status/phase") {
        phase if balsa_api::pod::is_terminal_phase(phase) => Some("ended"),
        _ if condition(pod, "PodScheduled") == "False" => Some("no node"),
        "Pending" if text(pod, "/spec/nodeName").is_empty() => Some("waiting for a scheduler"),
        _ if waits("CrashLoopBackOff") || waits("ImagePullBackOff") => Some("back-off"),
        _ if condition(pod, "Ready") == "True" => Some("ready"),
        "Running" => Some("not ready"),
        _ => None,
    }
}

/// The stretch of a life that the bar shows: until a pod that is well was ready first; else until now, or its end.
pub fn until(life: &Life, now_us: i64) -> i64 {
    let is_ready = |object: &Value| condition(object, "Ready") == "True";
    let ready = life.first(is_ready).filter(|_| is_ready(life.object()) && life.gone_us.is_none());
    let ended = life.since(balsa_api::pod::is_terminal_json);
    ready.or(life.gone_us).or(ended).unwrap_or(now_us)
}

/// Cuts the time of a life into parts that follow each other without a gap.
pub fn segments(life: &Life, until_us: i64) -> Vec<Segment> {
    struct Span {
        from: i64,
        to: i64,
        is_state: bool,
        stage: String,
        process: String,
    }
    let steps = life.steps.iter().filter(|step| step.took_us > 0).map(|step| Span {
        from: step.began_us,
        to: end(step),
        is_state: step.stage == "run",
        stage: name(step),
        process: step.process.clone(),
    });
    let ends = life.versions.iter().skip(1).map(|next| next.at_us).chain([until_us]);
    let states = life.versions.iter().zip(ends).filter_map(|(version, to)| {
        let stage = state(&version.object)?.to_owned();
        Some(Span { from: version.at_us, to, is_state: true, stage, process: String::new() })
    });
    let spans: Vec<Span> = steps.chain(states).collect();
    let mut cuts: Vec<i64> = spans.iter().flat_map(|span| [span.from, span.to]).chain([life.began_us, until_us]).collect();
    cuts.retain(|cut| (life.began_us..=until_us).contains(cut));
    cuts.sort_unstable();
    cuts.dedup();
    let mut found: Vec<Segment> = Vec::new();
    for pair in cuts.windows(2) {
        let [from, to] = [pair[0], pair[1]];
        let active = spans.iter().filter(|span| span.from <= from && span.to >= to);
        // The innermost: the one that began last.
        let inner = active.max_by_key(|span| (!span.is_state, span.from, -span.to));
        let (stage, process) = inner.map_or((UNKNOWN, ""), |span| (span.stage.as_str(), span.process.as_str()));
        match found.last_mut() {
            Some(last) if last.stage == stage && last.process == process => last.took_us += to - from,
            _ => found.push(Segment {
                stage: stage.to_owned(),
                process: process.to_owned(),
                from_us: from - life.began_us,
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
    use crate::story::life::Seen;

    #[test]
    fn every_moment_belongs_to_the_innermost_step() {
        let step = |stage: &str, began_us, took_us| Step { stage: stage.to_owned(), began_us, took_us, ..Step::default() };
        let waiting = json!({"status": {"containerStatuses": [{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}]}});
        let life = Life {
            versions: vec![Seen { revision: 2, at_us: 160, object: waiting }],
            steps: vec![step("write", 100, 50), step("request", 110, 30), step("commit", 120, 10), step("sandbox", 170, 10)],
            began_us: 100,
            ..Life::default()
        };
        let found = segments(&life, 200);
        let shown: Vec<(&str, i64)> = found.iter().map(|segment| (segment.stage.as_str(), segment.took_us)).collect();
        let expected = [
            ("call to the API", 10),
            ("API server", 10),
            ("store", 10),
            ("API server", 10),
            ("call to the API", 10),
            (UNKNOWN, 10),
            ("back-off", 10),
            ("network and sandbox", 10),
            ("back-off", 20),
        ];
        assert_eq!(shown, expected);
        assert_eq!(found.iter().map(|segment| segment.took_us).sum::<i64>(), 100);
    }
}
