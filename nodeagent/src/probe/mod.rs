//! Probes: does a container start, live, serve?
//!
//! [`schedule`] says when to ask and [`threshold`] decides from single answers (both pure); [`check`] makes single
//! attempts; [`prober`] is the loop that waits and asks. What follows from a result is the pod planner's matter.

pub mod check;
pub mod counts;
mod freeze;
pub mod http;
pub mod prober;
pub mod schedule;
mod target;
pub mod threshold;
mod tls;

use std::fmt;

use k8s_openapi::api::core::v1::{Container, Probe};

/// Which probe of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// `startupProbe`
    Startup,
    /// `livenessProbe`
    Liveness,
    /// `readinessProbe`
    Readiness,
}

impl Kind {
    /// The probe in a container's spec.
    pub fn of(self, container: &Container) -> Option<&Probe> {
        match self {
            Self::Startup => container.startup_probe.as_ref(),
            Self::Liveness => container.liveness_probe.as_ref(),
            Self::Readiness => container.readiness_probe.as_ref(),
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Startup => "Startup",
            Self::Liveness => "Liveness",
            Self::Readiness => "Readiness",
        })
    }
}

/// A probe that shall run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProbeKey {
    /// Container name.
    pub container: String,
    /// Instance.
    pub id: String,
    /// Which of its probes.
    pub kind: Kind,
}

/// What one attempt gave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Answer {
    /// Well.
    Success,
    /// Well, with a remark (a redirect to another host).
    Warning(String),
    /// Not well.
    Failure(String),
    /// The attempt itself went wrong; counts as nothing.
    Unknown(String),
    /// The body of a response broke off or stalled; counts as nothing.
    Incomplete(String),
}

impl Answer {
    /// As `/metrics/probes` has it.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Success | Self::Warning(_) => "successful",
            Self::Failure(_) => "failed",
            Self::Unknown(_) | Self::Incomplete(_) => "unknown",
        }
    }

    /// Whether the container is well; `None` if the answer does not say.
    pub fn is_well(&self) -> Option<bool> {
        match self {
            Self::Success | Self::Warning(_) => Some(true),
            Self::Failure(_) => Some(false),
            Self::Unknown(_) | Self::Incomplete(_) => None,
        }
    }

    /// Reason and message of the warning that it gives.
    pub fn event(&self, kind: Kind) -> Option<(&'static str, String)> {
        Some(match self {
            Self::Success => return None,
            Self::Warning(text) => ("ProbeWarning", format!("{kind} probe warning: {text}")),
            Self::Failure(text) => ("Unhealthy", format!("{kind} probe failed: {text}")),
            Self::Unknown(text) => ("Unhealthy", format!("{kind} probe errored and resulted in unknown state: {text}")),
            Self::Incomplete(text) => ("Unhealthy", format!("{kind} probe errored and resulted in failure state: {text}")),
        })
    }
}
