//! What is reported to the observer of a pod's actions.

use std::time::Duration;

use balsa_process::steps::{self, Begun, Stage, Step};
use balsa_process::task;
use k8s_openapi::api::core::v1::Pod;

use super::observed::Outcome;
use super::plan::Action;
use super::shared::Shared;
use crate::clock;
use crate::runtime::{ContainerState, ContainerStatus, LogOptions, Output, Runtime};
use crate::verdict::Admission;
use crate::view;

/// How much is recorded of the log of a container that failed: enough for an error that a stack trace follows.
const OUTPUT_LINES: u64 = 100;
const OUTPUT_BYTES: usize = 8192;

/// A step about a pod, or about one of its containers.
pub fn step(pod: &Pod, stage: Stage, container: &str) -> Step {
    Step {
        object: format!("pods/{}/{}", view::namespace(pod), pod.metadata.name.as_deref().unwrap_or_default()),
        uid: view::uid(pod).to_owned(),
        part: container.to_owned(),
        ..Step::new(stage)
    }
}

/// Stage and container of an action; `None` where its parts are reported by themselves.
fn stage(action: &Action) -> Option<(Stage, &str)> {
    Some(match action {
        Action::Admit => (Stage::Admit, ""),
        Action::MountVolumes => (Stage::Volumes, ""),
        Action::CreateSandbox { .. } => (Stage::Sandbox, ""),
        Action::Start { .. } | Action::Delete => return None,
        Action::PostStart { container, .. } => (Stage::PostStart, container),
        Action::PreStop { container, .. } => (Stage::PreStop, container),
        Action::Stop { container, .. } => (Stage::Stop, container),
        Action::Remove { container, .. } => (Stage::Remove, container),
        Action::StopSandbox { .. } => (Stage::StopSandbox, ""),
        Action::Allocate | Action::Resize { .. } => (Stage::Resize, ""),
        Action::Teardown => (Stage::Teardown, ""),
    })
}

/// The end of a container's log: at most so many lines, and at most so many bytes. Empty if the engine does not answer within 2 s.
pub async fn log_tail(runtime: &dyn Runtime, id: &str, lines: u64, max_bytes: usize) -> Vec<u8> {
    let read = async {
        let options = LogOptions { tail_lines: Some(lines), stdout: true, stderr: true, ..LogOptions::default() };
        let Ok(mut log) = runtime.logs(id, &options).await else { return Vec::new() };
        let mut text = Vec::new();
        while let Some(Ok(Output::Stdout(bytes) | Output::Stderr(bytes))) = log.recv().await {
            text.extend_from_slice(&bytes);
            text.drain(..text.len().saturating_sub(max_bytes));
        }
        text
    };
    tokio::time::timeout(Duration::from_secs(2), read).await.unwrap_or_default()
}

/// Reports and counts that a container has ended, if so. The step of a failure keeps its last output, which outlives the pod.
pub fn exited(shared: &Shared, pod: &Pod, now: &ContainerStatus) {
    let ContainerState::Exited { started_at, finished_at, exit_code, oom_killed, .. } = &now.state else { return };
    shared.exits.record(pod, &now.name, *exit_code, *oom_killed);
    if !steps::is_on() {
        return;
    }
    let took = Duration::try_from(finished_at.duration_since(*started_at)).unwrap_or_default();
    let ago = Duration::try_from(clock::now().duration_since(*finished_at)).unwrap_or_default();
    let mut run = Step {
        failed: *exit_code != 0,
        reason: if *oom_killed { "OOMKilled" } else { "" }.to_owned(),
        message: format!("exit code {exit_code}"),
        exit_code: Some(*exit_code),
        ..step(pod, Stage::Run, &now.name)
    };
    let (begun, runtime, id) = (Begun::ago(took + ago), shared.runtime.clone(), now.id.clone());
    task::spawn(async move {
        if run.failed {
            run.output = String::from_utf8_lossy(&log_tail(runtime.as_ref(), &id, OUTPUT_LINES, OUTPUT_BYTES).await).into_owned();
        }
        begun.end_after(took, || run);
    });
}

/// Reports that a container has ended if it was known to run.
pub fn noticed(shared: &Shared, pod: &Pod, known: &[ContainerStatus], now: &ContainerStatus) {
    let before = known.iter().find(|known| known.id == now.id);
    if before.is_some_and(|before| matches!(before.state, ContainerState::Running { .. })) {
        exited(shared, pod, now);
    }
}

/// How an action ended, for a person; an error where it failed.
fn result(outcome: &Outcome) -> Result<String, String> {
    match outcome {
        Outcome::Failed(problem) => Err(problem.clone()),
        Outcome::Admitted(Admission::Rejected { message, .. }) => Err(message.clone()),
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
        let message = if what.is_empty() || text.is_empty() { what + &text } else { format!("{what}: {text}") };
        let reason = match outcome {
            Outcome::Admitted(Admission::Rejected { reason, .. }) => reason.clone(),
            _ => String::new(),
        };
        Step { failed, reason, message, ..step(pod, stage, container) }
    });
}
