//! HorizontalPodAutoscaler: as many replicas of a target as its metrics ask for.
//!
//! Every 15 s per autoscaler `observe` reads the target's scale and the metrics API, `plan` decides (`replicas.rs`: what
//! one metric asks for; `behavior.rs`: how fast that is followed), `execute` writes the scale and the status. What was
//! recommended lately is kept in memory alone, as in Kubernetes: a new leader begins anew.
//!
//! Metrics of the types Pods, Object and External are read in `adapter.rs` and applied in `custom.rs`.

mod adapter;
pub mod behavior;
pub mod custom;
pub mod execute;
pub mod observe;
pub mod plan;
pub mod replicas;

pub use execute::Autoscaling;

use std::time::Duration;

use balsa_api::duration::parse_or_seconds;
use clap::Args;

use self::replicas::Youth;

/// The flags of kube-controller-manager that are about autoscaling. A duration without a unit is in seconds.
#[derive(Debug, Clone, Copy, Args)]
pub struct Settings {
    /// How often each autoscaler is reconciled.
    #[arg(long, env = "BALSA_HORIZONTAL_POD_AUTOSCALER_SYNC_PERIOD", default_value = "15s", value_parser = parse_or_seconds)]
    pub horizontal_pod_autoscaler_sync_period: Duration,
    /// Stabilization window for scaling down.
    #[arg(long, env = "BALSA_HORIZONTAL_POD_AUTOSCALER_DOWNSCALE_STABILIZATION", default_value = "5m", value_parser = parse_or_seconds)]
    pub horizontal_pod_autoscaler_downscale_stabilization: Duration,
    /// Minimum relative deviation from the target that triggers scaling.
    #[arg(long, env = "BALSA_HORIZONTAL_POD_AUTOSCALER_TOLERANCE", default_value_t = 0.1)]
    pub horizontal_pod_autoscaler_tolerance: f64,
    /// Period after a pod's start in which its CPU samples may be skipped.
    #[arg(long, env = "BALSA_HORIZONTAL_POD_AUTOSCALER_CPU_INITIALIZATION_PERIOD", default_value = "5m", value_parser = parse_or_seconds)]
    pub horizontal_pod_autoscaler_cpu_initialization_period: Duration,
    /// Period after a pod's start in which readiness changes count as initial readiness.
    #[arg(long, env = "BALSA_HORIZONTAL_POD_AUTOSCALER_INITIAL_READINESS_DELAY", default_value = "30s", value_parser = parse_or_seconds)]
    pub horizontal_pod_autoscaler_initial_readiness_delay: Duration,
}

impl Settings {
    /// How often each autoscaler is looked at.
    pub fn period(&self) -> Duration {
        self.horizontal_pod_autoscaler_sync_period.max(Duration::from_secs(1))
    }

    /// How long low recommendations wait.
    pub fn window(&self) -> Duration {
        self.horizontal_pod_autoscaler_downscale_stabilization
    }

    /// When young pods count.
    pub fn youth(&self) -> Youth {
        Youth {
            initialization: self.horizontal_pod_autoscaler_cpu_initialization_period,
            readiness_delay: self.horizontal_pod_autoscaler_initial_readiness_delay,
        }
    }
}

#[cfg(test)]
mod tests;
