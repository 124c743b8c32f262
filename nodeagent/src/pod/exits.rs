//! Container exits: their reasons, and their counts for `kubelet_terminated_containers_total`.

use std::collections::BTreeMap;

use balsa_process::lock::Mutex;
use k8s_openapi::api::core::v1::Pod;

use crate::view::{self, Role};

/// The reason of a container that exceeded its memory limit.
pub const OOM_KILLED: &str = "OOMKilled";

/// The reason that a container's status and the metric give for an exit.
pub fn reason(exit_code: i32, oom_killed: bool) -> &'static str {
    match exit_code {
        _ if oom_killed => OOM_KILLED,
        0 => "Completed",
        _ => "Error",
    }
}

/// Exits by container type, exit code and reason.
pub type ExitCounts = BTreeMap<(&'static str, i32, &'static str), u64>;

/// The exits since the agent started.
#[derive(Debug, Default)]
pub struct Exits(Mutex<ExitCounts>);

impl Exits {
    /// Counts one exit.
    pub fn record(&self, pod: &Pod, container: &str, exit_code: i32, oom_killed: bool) {
        let container_type = match view::units(pod).iter().find(|unit| unit.name() == container).map(|unit| unit.role) {
            Some(Role::Init | Role::Sidecar) => "init_container",
            Some(Role::Ephemeral) => "ephemeral_container",
            Some(Role::App) | None => "container",
        };
        *self.0.lock().entry((container_type, exit_code, reason(exit_code, oom_killed))).or_default() += 1;
    }

    /// The counts so far.
    pub fn counts(&self) -> ExitCounts {
        self.0.lock().clone()
    }
}
