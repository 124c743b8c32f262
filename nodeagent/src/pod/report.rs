//! What is reported to the observer of a pod's actions.

use std::time::Duration;

use balsa_process::steps::{Begun, Step};
use k8s_openapi::api::core::v1::Pod;

use super::exits::Exits;
use super::observed::{Admission, Outcome};
use super::plan::Action;
use super::view;
use crate::clock;
use crate::runtime::{ContainerState, ContainerStatus};

/// A step about a pod, or about one of its containers.
pub fn step(pod: &Pod, stage: &str, container: &str) -> Step {
    Step {
        object: format!("pods/{}/{}", view::namespace(pod), pod.metadata.name.as_deref().unwrap_or_default()),
        uid: view::uid(pod).to_owned(),
        stage: stage.to_owned(),
        part: container.to_owned(),
        ..Step::default()
    }
}

/// Stage and container of an action; `None` where its parts are reported by themselves.
fn stage(action: &Action) -> Option<(&'static str, &str)> {
    Some(match action {
        Action::Admit => ("admit", ""),
        Action::MountVolumes => ("volumes", ""),
        Action::CreateSandbox { .. } => ("sandbox", ""),
        Action::Start { .. } | Action::Delete => return None,
        Action::PostStart { container, .. } => ("post-start", container),
        Action::PreStop { container, .. } => ("pre-stop", container),
        Action::Stop { container, .. } => ("stop", container),
        Action::Remove { container, .. } => ("remove", container),
        Action::StopSandbox { .. } => ("stop-sandbox", ""),
        Action::Allocate | Action::Resize { .. } => ("resize", ""),
        Action::Teardown => ("teardown", ""),
    })
}

/// Reports and counts that a container has ended, if so.
pub fn exited(exits: &Exits, pod: &Pod, now: &ContainerStatus) {
    let ContainerState::Exited { started_at, finished_at, exit_code, oom_killed, .. } = &now.state else { return };
    exits.record(pod, &now.name, *exit_code, *oom_killed);
    let took = Duration::try_from(finished_at.duration_since(*started_at)).unwrap_or_default();
    let ago = Duration::try_from(clock::now().duration_since(*finished_at)).unwrap_or_default();
    Begun::ago(took + ago).end_after(took, || Step {
        failed: *exit_code != 0,
        text: format!("exit code {exit_code}{}", if *oom_killed { ", killed for its memory" } else { "" }),
        ..step(pod, "run", &now.name)
    });
}

/// Reports that a container has ended if it was known to run.
pub fn noticed(exits: &Exits, pod: &Pod, known: &[ContainerStatus], now: &ContainerStatus) {
    let before = known.iter().find(|known| known.id == now.id);
    if before.is_some_and(|before| matches!(before.state, ContainerState::Running { .. })) {
        exited(exits, pod, now);
    }
}

/// How an action ended, for a person; an error where it failed.
fn result(outcome: &Outcome) -> Result<String, String> {
    match outcome {
        Outcome::Failed(problem) => Err(problem.clone()),
        Outcome::Admitted(Admission::Rejected { reason, message }) => Err(format!("{reason}: {message}")),
        Outcome::PostStart(_, Err(problem)) => Err(problem.clone()),
        Outcome::Sandbox(sandbox) => {
            let addresses: Vec<String> = sandbox.ips.iter().map(ToString::to_string).collect();
            Ok(addresses.join(", "))
        }
        _ => Ok(String::new()),
    }
}

/// Reports that an action is over.
pub fn ended(begun: Begun, pod: &Pod, action: &Action, outcome: &Outcome) {
    let Some((stage, container)) = stage(action) else { return };
    begun.end(|| {
        let result = result(outcome);
        let failed = result.is_err();
        let what = match action {
            Action::Stop { .. } | Action::PreStop { .. } => action.to_string(),
            _ => String::new(),
        };
        let text = result.unwrap_or_else(|problem| problem);
        let text = if what.is_empty() || text.is_empty() { what + &text } else { format!("{what}: {text}") };
        Step { failed, text, ..step(pod, stage, container) }
    });
}
