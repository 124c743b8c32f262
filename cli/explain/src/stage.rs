//! The stage of a pod's life, as the page shows it.

use balsa_api::pod::is_ready_json;
use serde::Serialize;
use serde_json::Value;

use crate::object::Fields as _;
use crate::upstream;
use crate::words::message;

/// What the scheduler has said of a pod without a node.
pub fn pending_reason(pod: &Value) -> String {
    message(upstream::unschedulable(pod.condition("PodScheduled").text("message")))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum PodStage {
    /// It has no node.
    Pending,
    Starting,
    NotReady,
    Ready,
    /// A container cannot start, or has exited with an error.
    Failing,
    Completed,
    Failed,
    Evicted,
    Terminating,
}

impl PodStage {
    pub fn of(pod: &Value) -> Self {
        let fails = |status: &Value| {
            !matches!(status.text("state.waiting.reason"), "" | "ContainerCreating" | "PodInitializing")
                || status.number("state.terminated.exitCode") != 0
        };
        match pod.text("status.phase") {
            _ if pod.is_terminating() => Self::Terminating,
            "Succeeded" => Self::Completed,
            "Failed" if pod.text("status.reason") == "Evicted" => Self::Evicted,
            "Failed" => Self::Failed,
            _ if pod.text("spec.nodeName").is_empty() => Self::Pending,
            _ if is_ready_json(pod) => Self::Ready,
            _ if pod.container_statuses().any(fails) => Self::Failing,
            "Running" => Self::NotReady,
            _ => Self::Starting,
        }
    }
}
