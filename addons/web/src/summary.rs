//! The first sentence of the page, with the problems below it. It only presents the verdict of `balsa why`. Pure.

use balsa_explain::health::{Health, State};
use balsa_explain::object::Reference;
use balsa_explain::why::{self, Finding, Survey, Verdict};
use balsa_explain::words::{capitalized, counted, listed};
use serde::Serialize;

use crate::objects::Counts;

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Problem {
    rule: &'static str,
    object: Reference,
    workload: Reference,
    pod: Option<String>,
    sentence: String,
    remedies: Vec<String>,
    command: Option<String>,
}

impl Problem {
    fn of(finding: &Finding) -> Self {
        let pod = [&finding.object, &finding.origin].into_iter().find(|object| object.kind == "pod");
        Self {
            rule: finding.rule,
            object: finding.origin.clone(),
            workload: finding.workload.clone(),
            pod: pod.map(|pod| format!("{}/{}", pod.namespace, pod.name)),
            sentence: finding.sentence(),
            remedies: finding.remedies.clone(),
            command: finding.command.clone(),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Tone {
    Good,
    Busy,
    Bad,
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    verdict: Verdict,
    headline: String,
    tone: Tone,
    problems: Vec<Problem>,
    not_checked: Vec<String>,
}

/// The diagnosis of all objects, also if it failed.
pub fn checked(survey: anyhow::Result<Survey>) -> Survey {
    survey.unwrap_or_else(|error| Survey::failed("", &error.to_string()))
}

/// The active faults, the processes that are not well, and the number of the other problems.
fn troubles(survey: &Survey, health: &Health) -> Vec<String> {
    let mut parts = match Vec::from_iter(health.faults.iter().filter(|fault| fault.is_active)).as_slice() {
        [] => Vec::new(),
        [only] => vec![format!("A fault is active: {}", only.label)],
        several => vec![format!("{} faults are active", several.len())],
    };
    let failing = why::failing_processes(health);
    let slow = health.slow().map(|name| format!("{name} does not answer"));
    let unwell = listed(failing.iter().map(|finding| finding.cause.clone()).chain(slow));
    if !unwell.is_empty() {
        parts.push(unwell);
    }
    let others = survey.problems().filter(|finding| finding.rule != why::ACTIVE_FAULT && !failing.contains(finding)).count();
    if others > 0 {
        parts.push(counted(others, "problem"));
    }
    parts
}

/// `3 nodes and 42 pods are healthy`, `2 of 3 nodes and 42 pods are ready`
fn census(Counts { nodes, ready_nodes, pods, healthy_pods }: Counts, adjective: &str) -> String {
    let share = |part: usize, all: usize, noun| {
        if part == all { counted(all, noun) } else { format!("{part} of {}", counted(all, noun)) }
    };
    match (share(ready_nodes, nodes, "node"), pods) {
        (counted, 0) => format!("{counted} {} {adjective}, and there are no pods", if nodes == 1 { "is" } else { "are" }),
        (counted, _) => format!("{counted} and {} are {adjective}", share(healthy_pods, pods, "pod")),
    }
}

/// `counts` and `checked` are `None` until the objects have been read and diagnosed.
pub fn summary(counts: Option<Counts>, health: &Health, checked: Option<&Survey>) -> Summary {
    let survey = checked.cloned().unwrap_or_else(|| Survey::failed("", "still checking")).with_health(health);
    let is_checking = checked.is_none() || counts.is_none() || health.processes.values().any(|one| one.state == State::Unknown);
    let is_all_ready = counts.is_some_and(|all| all.nodes > 0 && all.ready_nodes == all.nodes && all.healthy_pods == all.pods);
    let is_accepted = survey.findings.iter().any(|finding| finding.accepted);
    let tone = match survey.verdict {
        _ if survey.problems().next().is_some() => Tone::Bad,
        _ if is_checking => Tone::Busy,
        Verdict::Unknown => Tone::Unknown,
        // The pods that are shown can be newer than the diagnosis.
        Verdict::NoProblemFound if is_all_ready || is_accepted => Tone::Good,
        _ => Tone::Busy,
    };
    let mut parts = troubles(&survey, health);
    if parts.is_empty() {
        let is_healthy = tone == Tone::Good && is_all_ready && !health.is_simulated;
        parts.extend(counts.map(|counts| census(counts, if is_healthy { "healthy" } else { "ready" })));
        if tone == Tone::Unknown {
            parts.push("not everything could be checked".to_owned());
        }
    }
    if let Some(fault) = survey.findings.iter().find(|finding| finding.rule == why::RECENT_FAULT) {
        parts.push(format!("last fault: {}", fault.object.name));
    }
    if is_checking {
        parts.push(if parts.is_empty() { "Still checking" } else { "still checking" }.to_owned());
    }
    let headline = survey.outage.map_or_else(|| parts.join("; "), |outage| capitalized(outage.text()));
    let problems = survey.problems().map(Problem::of).collect();
    Summary { verdict: survey.verdict, headline, tone, problems, not_checked: survey.not_checked }
}

#[cfg(test)]
mod tests {
    use balsa_explain::health::{Fault, Process};

    use super::*;

    const ALL: Counts = Counts { nodes: 3, ready_nodes: 3, pods: 42, healthy_pods: 42 };

    #[test]
    fn healthy_needs_a_diagnosis_and_everything_ready() {
        let done = Survey::empty("");
        let mut two = done.clone();
        two.findings = vec![Finding::default(); 2];
        let failed = Survey::failed("", "no observer");
        let empty = Counts { nodes: 1, ready_nodes: 1, pods: 0, healthy_pods: 0 };
        for (counts, checked, expected) in [
            (ALL, Some(&done), "3 nodes and 42 pods are healthy"),
            (ALL, None, "3 nodes and 42 pods are ready; still checking"),
            (ALL, Some(&failed), "3 nodes and 42 pods are ready; not everything could be checked"),
            (Counts { healthy_pods: 41, ..ALL }, Some(&done), "3 nodes and 41 of 42 pods are ready"),
            (empty, Some(&done), "1 node is healthy, and there are no pods"),
            (ALL, Some(&two), "2 problems"),
        ] {
            assert_eq!(summary(Some(counts), &Health::default(), checked).headline, expected);
        }
    }

    #[test]
    fn the_control_plane_comes_first() {
        let down = State::Down { summary: "store1 is down".to_owned(), last_error: String::new() };
        for (names, state, expected) in [
            (&["store1"][..], down.clone(), "store1 is down"),
            (&["store1", "store2"], down, "The stores have no quorum, so nothing can be written"),
            (&["store1"], State::Leaderless, "store1 has lost contact with the leader"),
            (&["store1", "store2"], State::Leaderless, "The stores have no leader, so nothing can be written"),
            (&["store1", "store2"], State::Slow, "store1 does not answer and store2 does not answer"),
            (&["apiserver1"], State::Refusing(String::new()), "No API server is ready"),
            (&["store1"], State::Unknown, "3 nodes and 42 pods are ready; still checking"),
        ] {
            let process = Process { state, ..Process::default() };
            let health = Health {
                stores: ["store1", "store2", "store3"].map(str::to_owned).to_vec(),
                apiservers: vec!["apiserver1".to_owned()],
                processes: names.iter().map(|name| (name.to_string(), process.clone())).collect(),
                ..Health::default()
            };
            assert_eq!(summary(Some(ALL), &health, Some(&Survey::empty(""))).headline, expected);
        }
    }

    #[test]
    fn a_fault_is_named_without_the_observer() {
        let faults = vec![Fault { label: "pause observer".to_owned(), is_active: true, ..Fault::default() }];
        let shown = summary(None, &Health { faults, ..Health::default() }, None);
        assert_eq!((shown.verdict, &*shown.headline), (Verdict::Problem, "A fault is active: pause observer; still checking"));
    }
}
