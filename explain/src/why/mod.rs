//! `why`: what keeps an object from doing its job, and the smallest change that would help.
//!
//! A pod without a node is explained by the scheduler's verdicts ([`scheduling`]), a pod with a node by its status and events
//! ([`pod`]), and a workload or Service by its worst pod ([`workload`]).

pub mod pod;
pub mod scheduling;
pub mod workload;

use balsa_api::cursor::{list, text};
use balsa_api::pod::is_ready_json;
use serde_json::Value;

use pod::{Event, Evidence};

/// The Events of a list from the API, the oldest first.
pub fn events(listed: &Value) -> Vec<Event> {
    let mut events: Vec<&Value> = list(listed, "items").iter().collect();
    let times = ["series.lastObservedTime", "lastTimestamp", "eventTime", "metadata.creationTimestamp"];
    events.sort_by_key(|event| times.iter().map(|time| text(event, time)).find(|time| !time.is_empty()));
    let event = |event: &Value| Event {
        is_warning: event["type"] == "Warning",
        reason: text(event, "reason").to_owned(),
        message: text(event, "message").to_owned(),
    };
    events.into_iter().map(event).collect()
}

/// The answer for a pod that is scheduled or terminating. `node` is null if unknown; `command` is the name of this program.
///
/// `None` if the pod runs without problems: then the question is why it got that node.
pub fn scheduled_pod(pod: &Value, node: &Value, evidence: &Evidence, command: &str) -> Option<String> {
    let findings = pod::findings(pod, evidence);
    let mut out = format!("{}\n", scheduling::headline(pod));
    if !node.is_null() && !is_ready_json(node) {
        out += &format!("Its node is not ready, so this status may be stale: `{command} status`, `{command} up`.\n");
    } else if findings.is_empty() {
        return (text(pod, "status.phase") != "Running").then(|| out + "No problems found.\n");
    }
    out.extend(findings.iter().map(|finding| format!("\n{}", finding.render())));
    Some(out)
}
