//! Why a container has to end although its pod goes on, and since when. Pure.

use std::fmt;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;

use super::observed::{Observed, Standing};
use super::restart;
use crate::runtime::ContainerStatus;
use crate::view::{self, Role, Unit};

/// Why a container is stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Why {
    /// The pod ends.
    PodStops,
    /// Its liveness probe failed.
    Liveness,
    /// Its startup probe failed.
    Startup,
    /// Its image was changed.
    Changed,
    /// Its postStart hook failed.
    PostStart,
    /// Its sandbox died.
    Sandbox,
    /// Its resources were changed, and that needs a restart.
    Resize,
    /// All containers of the pod start over.
    StartOver,
}

impl Why {
    /// Whether the container counts as failed, even if it answers the stop signal with exit code 0.
    pub fn is_fault(self) -> bool {
        matches!(self, Self::Liveness | Self::Startup | Self::Sandbox)
    }
}

impl Observed {
    /// Whether another writer has given the pod a final phase while it runs. The phase of a mirror pod has no such effect.
    pub(super) fn is_declared_ended(&self, pod: &Pod) -> bool {
        view::is_terminal(pod) && self.anything_alive() && !view::is_static(pod)
    }

    /// Whether an instance that ended with `exit_code` gets a successor, by the reason of its end and the restart policy.
    pub fn restarts(&self, pod: &Pod, unit: &Unit<'_>, instance: &ContainerStatus, exit_code: i32) -> bool {
        let interrupted = self.memory.container(unit.name()).and_then(|memory| memory.interrupted.as_ref());
        self.ended_for_resize(instance)
            || (interrupted == Some(&instance.id) && restart::after_failure(pod, &unit.container))
            || restart::wanted(pod, unit.role, &unit.container, exit_code)
    }

    /// Whether an app container is restarted although its exit code alone would have been its end.
    pub fn restarts_despite_policy(&self, pod: &Pod, unit: &Unit<'_>, instance: &ContainerStatus, exit_code: i32) -> bool {
        unit.role == Role::App
            && self.restarts(pod, unit, instance, exit_code)
            && !restart::wanted(pod, unit.role, &unit.container, exit_code)
    }

    /// From when the back-off counts after an instance ended at `finished_at`; `None` if there is none.
    ///
    /// The kubelet replaces a container in the step that stops it, and then knows only the end of the instance before.
    /// Only if that back-off is not over yet does a later step count from the new end.
    pub fn backoff_start(&self, instance: &ContainerStatus, finished_at: Timestamp) -> Option<Timestamp> {
        if self.ended_for_resize(instance) {
            return None;
        }
        let memory = self.memory.container(&instance.name);
        let Some(memory) = memory.filter(|memory| memory.interrupted.as_ref() == Some(&instance.id)) else {
            return Some(finished_at);
        };
        let previous = self.instances(&instance.name).nth(1)?;
        let Standing::Dead { finished_at: before, .. } = self.standing(previous) else { return None };
        let is_over = restart::waits(memory.crash.as_ref(), &instance.spec_hash, before, finished_at).is_none();
        Some(if is_over { before } else { finished_at })
    }
}

/// A container that has to end, whatever the pod does.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Doom {
    /// Which instance.
    pub id: String,
    /// From when the grace counts.
    pub since: Timestamp,
    /// Seconds.
    pub grace_seconds: i64,
    /// Why.
    pub why: Why,
}

impl fmt::Display for Why {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PodStops => "pod stops",
            Self::Liveness => "liveness probe failed",
            Self::Startup => "startup probe failed",
            Self::Changed => "definition changed",
            Self::PostStart => "postStart hook failed",
            Self::Sandbox => "sandbox changed",
            Self::Resize => "resize",
            Self::StartOver => "all containers start over",
        })
    }
}
