//! How long pods take to start, their workers' actions, and the listings of the engine, under the kubelet's names.

use std::time::Duration;

use balsa_process::lock::Mutex;
use balsa_process::metrics::{Durations, Timer, seconds};
use k8s_openapi::api::core::v1::{Pod, PodStatus};
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use tokio::time::Instant;

use super::plan::Action;

/// Of all pods of a node.
pub struct Timings {
    starts: Histogram,
    actions: Durations,
    listings: Histogram,
    listing_intervals: Histogram,
    last_listing: Mutex<Option<Instant>>,
}

impl Default for Timings {
    fn default() -> Self {
        let (starts, listings, listing_intervals) = (seconds(), seconds(), seconds());
        Self { starts, actions: Durations::default(), listings, listing_intervals, last_listing: Mutex::default() }
    }
}

impl Timings {
    /// Shows them in `registry`.
    pub fn register(&self, registry: &mut Registry) {
        for (name, help, histogram) in [
            ("kubelet_pod_start_duration_seconds", "Time from the first sight of a pod until it runs", &self.starts),
            ("kubelet_pleg_relist_duration_seconds", "Duration of a listing of the engine's containers", &self.listings),
            (
                "kubelet_pleg_relist_interval_seconds",
                "Time between two listings of the engine's containers",
                &self.listing_intervals,
            ),
        ] {
            registry.register(name, help, histogram.clone());
        }
        self.actions.register(registry, "kubelet_pod_worker_duration_seconds", "Duration of one action of a pod's worker");
    }

    /// Times a listing until the result is dropped.
    pub fn listing(&self) -> Timer {
        if let Some(last) = self.last_listing.lock().replace(Instant::now()) {
            self.listing_intervals.observe(last.elapsed().as_secs_f64());
        }
        Timer::start(self.listings.clone())
    }

    /// Times an action until the result is dropped.
    pub fn action(&self, action: &Action) -> Timer {
        self.actions.start(match action {
            Action::Admit
            | Action::MountVolumes
            | Action::CreateSandbox { .. }
            | Action::Start { .. }
            | Action::PostStart { .. } => "create",
            Action::Allocate | Action::Resize { .. } => "update",
            Action::Remove { .. } => "sync",
            Action::PreStop { .. } | Action::Stop { .. } | Action::StopSandbox { .. } | Action::Teardown | Action::Delete => {
                "kill"
            }
        })
    }

    /// Counts a pod's start once its status says that it runs.
    pub fn note_start(&self, start: &mut Start, status: &PodStatus) {
        if let Some(took) = start.end(status) {
            self.starts.observe(took.as_secs_f64());
        }
    }
}

/// Since when a pod waits for its first start.
pub struct Start(Option<Instant>);

impl Start {
    /// A pod that ran before this agent started has no start to time.
    pub fn of(pod: &Pod) -> Self {
        let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
        Self(matches!(phase, None | Some("Pending")).then(Instant::now))
    }

    fn end(&mut self, status: &PodStatus) -> Option<Duration> {
        self.0.take_if(|_| status.phase.as_deref() == Some("Running")).map(|since| since.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_start_is_timed_once_and_not_after_a_restart_of_the_agent() {
        let status = |phase: &str| PodStatus { phase: Some(phase.to_owned()), ..PodStatus::default() };
        let start = |phase| Start::of(&Pod { status: Some(status(phase)), ..Pod::default() });
        let (mut new, mut old) = (start("Pending"), start("Running"));
        tokio::time::sleep(Duration::from_secs(3)).await;
        let ends = ["Pending", "Running", "Running"].map(|phase| new.end(&status(phase)));
        assert_eq!(ends, [None, Some(Duration::from_secs(3)), None]);
        assert_eq!(old.end(&status("Running")), None);
    }
}
