//! The stage of a pod's life, as the page shows it.

use k8s_openapi::api::core::v1;
use serde::Serialize;

use crate::content::Content;
use crate::upstream;
use crate::words::message;

/// What the scheduler has said of a pod without a node.
pub fn pending_reason(pod: &Content) -> String {
    message(upstream::unschedulable(&pod.condition("PodScheduled").message))
}

/// Whether a container is waiting for its first start, without an error.
pub fn is_being_created(status: &v1::ContainerStatus) -> bool {
    matches!(text!(status.state.waiting.reason), "ContainerCreating" | "PodInitializing")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum PodStage {
    /// It has no node.
    Pending,
    Starting,
    NotReady,
    Ready,
    /// A container cannot start, or has exited with an error; or the pod does not decode.
    Failing,
    Completed,
    Failed,
    Evicted,
    Terminating,
}

impl PodStage {
    pub fn of(pod: &Content) -> Self {
        let fails = |status: &v1::ContainerStatus| {
            !text!(status.state.waiting.reason).is_empty() && !is_being_created(status)
                || number!(status.state.terminated.exit_code) != 0
        };
        match pod.phase() {
            _ if pod.is_terminating() => Self::Terminating,
            _ if pod.error().is_some() => Self::Failing,
            "Succeeded" => Self::Completed,
            "Failed" if text!(pod, Pod.status.reason) == "Evicted" => Self::Evicted,
            "Failed" => Self::Failed,
            _ if pod.node_name().is_empty() => Self::Pending,
            _ if pod.is_ready() => Self::Ready,
            _ if pod.container_statuses().any(fails) => Self::Failing,
            "Running" => Self::NotReady,
            _ => Self::Starting,
        }
    }
}
