//! The first sentence of the page, with the problems below it. It says "healthy" only of what was checked. Pure.

use balsa_chaos::menu;
use balsa_explain::object::Reference;
use balsa_explain::why::{Finding, Survey};
use balsa_explain::words::{counted, listed};
use serde::Serialize;

use crate::messages::Control;
use crate::objects::Counts;
use crate::stores::{Health, Role, lack_quorum};

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Problem {
    object: Reference,
    pod: Option<String>,
    sentence: String,
    remedies: Vec<String>,
}

impl Problem {
    fn of(finding: &Finding) -> Self {
        let pod = [&finding.object, &finding.origin].into_iter().find(|object| object.kind == "pod");
        let pod = pod.map(|pod| format!("{}/{}", pod.namespace, pod.name));
        Self { object: finding.origin.clone(), pod, sentence: finding.sentence(), remedies: finding.remedies.clone() }
    }
}

/// The result of a diagnosis of the whole cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Checked {
    #[default]
    NotYet,
    Failed(String),
    Done(Findings),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Findings {
    problems: Vec<Problem>,
    not_checked: Vec<String>,
}

impl From<anyhow::Result<Survey>> for Checked {
    fn from(survey: anyhow::Result<Survey>) -> Self {
        match survey {
            Ok(survey) => {
                Self::Done(Findings { problems: survey.problems().map(Problem::of).collect(), not_checked: survey.not_checked })
            }
            Err(error) => Self::Failed(error.to_string()),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Tone {
    Good,
    Busy,
    Bad,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Summary {
    headline: String,
    tone: Tone,
    #[serde(flatten)]
    findings: Findings,
}

/// What stops every request.
fn outage(Control { stores, processes, .. }: &Control) -> Option<&'static str> {
    let is_leaderless = stores.iter().all(|store| store.role != Role::Leader && (store.role, store.health) != Default::default());
    let mut apiservers = processes.iter().filter(|process| process.role == menu::Role::Apiserver).peekable();
    if lack_quorum(stores) {
        return Some("The stores have no quorum, so nothing can be written");
    }
    if is_leaderless && !stores.is_empty() {
        return Some("The stores have no leader, so nothing can be written");
    }
    (apiservers.peek().is_some() && apiservers.all(|process| process.health.is_silent())).then_some("No API server is ready")
}

/// The processes that are not well, or else the active faults.
fn disturbance(Control { stores, processes, faults, .. }: &Control) -> Option<String> {
    let health = |name: &str, health| match health {
        Health::Down => Some(format!("{name} is down")),
        Health::Unresponsive => Some(format!("{name} does not answer")),
        Health::Up | Health::Unknown => None,
    };
    let of_stores = stores.iter().filter_map(|store| match store.role {
        Role::Leaderless | Role::Isolated => Some(format!("{} has lost contact with the leader", store.name)),
        _ => health(&store.name, store.health),
    });
    let unwell: Vec<String> =
        of_stores.chain(processes.iter().filter_map(|process| health(&process.name, process.health))).collect();
    match &faults[..] {
        _ if !unwell.is_empty() => Some(listed(unwell)),
        [] => None,
        [only] => Some(format!("A fault is active: {}", only.label)),
        _ => Some(format!("{} faults are active", faults.len())),
    }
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

pub fn summary(counts: Counts, control: &Control, checked: &Checked) -> Summary {
    let findings = match checked {
        Checked::Done(findings) => findings.clone(),
        Checked::Failed(cause) => Findings { problems: Vec::new(), not_checked: vec![format!("everything ({cause})")] },
        Checked::NotYet => Findings::default(),
    };
    let problems = (!findings.problems.is_empty()).then(|| counted(findings.problems.len(), "problem"));
    let is_complete = counts.nodes > 0 && counts.ready_nodes == counts.nodes && counts.healthy_pods == counts.pods;
    let (tone, headline) = match (outage(control), disturbance(control), problems) {
        (Some(outage), ..) => (Tone::Bad, outage.to_owned()),
        (None, Some(disturbance), Some(problems)) => (Tone::Bad, format!("{disturbance}; {problems}")),
        (None, None, Some(problems)) => (Tone::Bad, problems),
        (None, Some(disturbance), None) => (Tone::Busy, disturbance),
        (None, None, None) if is_complete && matches!(checked, Checked::Done(_)) => (Tone::Good, census(counts, "healthy")),
        (None, None, None) => (Tone::Busy, census(counts, "ready")),
    };
    Summary { headline, tone, findings }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::Process;
    use crate::stores::Store;

    const ALL: Counts = Counts { nodes: 3, ready_nodes: 3, pods: 42, healthy_pods: 42 };

    fn control(stores: &[(Health, Role)], apiserver: Health) -> Control {
        let store = |(number, &(health, role))| Store { name: format!("store{number}"), health, role, ..Store::default() };
        Control {
            stores: (1..).zip(stores).map(store).collect(),
            processes: vec![Process::new("apiserver1", apiserver).expect("a role")],
            ..Control::default()
        }
    }

    #[test]
    fn healthy_needs_a_diagnosis_and_everything_ready() {
        let (calm, done) = (control(&[(Health::Up, Role::Leader)], Health::Up), Checked::Done(Findings::default()));
        let two = Checked::Done(Findings { problems: vec![Problem::of(&Finding::default()); 2], not_checked: Vec::new() });
        for (counts, checked, expected) in [
            (ALL, &done, "3 nodes and 42 pods are healthy"),
            (ALL, &Checked::NotYet, "3 nodes and 42 pods are ready"),
            (ALL, &Checked::Failed("no observer".into()), "3 nodes and 42 pods are ready"),
            (Counts { healthy_pods: 41, ..ALL }, &done, "3 nodes and 41 of 42 pods are ready"),
            (Counts { nodes: 1, ready_nodes: 1, pods: 0, healthy_pods: 0 }, &done, "1 node is healthy, and there are no pods"),
            (ALL, &two, "2 problems"),
        ] {
            assert_eq!(summary(counts, &calm, checked).headline, expected);
        }
    }

    #[test]
    fn the_control_plane_comes_first() {
        use Health::{Down, Unknown, Unresponsive, Up};
        for (stores, apiserver, expected) in [
            ([(Down, Role::Unknown), (Up, Role::Follower)], Up, "The stores have no leader, so nothing can be written"),
            ([(Down, Role::Unknown), (Up, Role::Leader)], Up, "store1 is down"),
            ([(Up, Role::Isolated), (Up, Role::Leader)], Up, "store1 has lost contact with the leader"),
            ([(Up, Role::Follower), (Up, Role::Leader)], Unresponsive, "No API server is ready"),
            // Not asked yet, or not recorded.
            ([(Unknown, Role::Unknown), (Up, Role::Follower)], Unknown, "3 nodes and 42 pods are ready"),
        ] {
            assert_eq!(summary(ALL, &control(&stores, apiserver), &Checked::NotYet).headline, expected);
        }
    }
}
