//! Containers that were removed from the engine behind the agent's back: by `docker container prune`, `docker rm` or `balsa down`.
//! The pod's status remembers them, and they go on to count as instances that have ended: with their exit code where the API
//! knows it, else with 137 and the reason ContainerStatusUnknown. So the restart policy decides what runs again.
//!
//! Pure.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus as Record, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::observed::{Observed, has_post_start};
use super::status;
use crate::runtime::{ContainerState, ContainerStatus};
use crate::view::{self, Role, Unit};

impl Observed {
    /// Restores the last instance of each container from the pod status, if the engine no longer has it.
    pub(super) fn notice_pruned(&mut self, pod: &Pod, now: Timestamp) {
        let remembered = std::mem::take(&mut self.memory.restored);
        if view::is_terminal(pod) || self.memory.torn_down {
            self.memory.restored = remembered;
            return;
        }
        let is_ended =
            |id: &String| self.containers.iter().any(|one| one.id == *id && matches!(one.state, ContainerState::Exited { .. }));
        self.memory.restored = remembered.clone().into_iter().filter(|(id, _)| is_ended(id)).collect();
        let sandbox = self.sandbox().map(|sandbox| sandbox.id.clone()).unwrap_or_default();
        let mut later_is_current = false;
        for unit in view::units(pod).iter().rev() {
            if let Some((record, id)) = self.missing(pod, unit)
                && let Some(end) = remembered.get(id).cloned().or_else(|| end(unit, record, now))
            {
                let mut instance = instance(pod, unit, (record, id), &end, now);
                // What follows an init container in this sandbox proves that it ended in this one.
                if later_is_current && matches!(unit.role, Role::Init | Role::Sidecar) {
                    instance.sandbox.clone_from(&sandbox);
                }
                self.memory.restored.insert(id.to_owned(), end);
                self.containers.push(instance);
            }
            later_is_current |= self.instances(unit.name()).any(|instance| self.is_current(instance));
        }
    }

    /// The status of a container and the ID in it, if it is about a newer instance than the engine has.
    fn missing<'a>(&self, pod: &'a Pod, unit: &Unit<'_>) -> Option<(&'a Record, &'a str)> {
        let record = view::record(pod, unit.name())?;
        let (_, id) = record.container_id.as_deref()?.split_once("://")?;
        // Another writer may have raised the restart count. The instance would then be there twice, and one would never end.
        if self.containers.iter().any(|instance| instance.id == id) {
            return None;
        }
        // When all containers start over, the agent itself removes instances.
        let removed = self.memory.container(unit.name()).and_then(|memory| memory.removed);
        let mut known = self.instances(unit.name()).map(|instance| instance.attempt).chain(removed);
        known.all(|known| known < attempt(record)).then_some((record, id))
    }

    /// Whether an instance is known only from the pod status.
    pub(super) fn is_restored(&self, instance: &ContainerStatus) -> bool {
        self.memory.restored.contains_key(&instance.id)
    }
}

fn attempt(record: &Record) -> u32 {
    u32::try_from(record.restart_count).unwrap_or(0)
}

/// How the instance in a container's status has ended; `None` if it was never started.
fn end(unit: &Unit<'_>, record: &Record, now: Timestamp) -> Option<ContainerStateTerminated> {
    let state = record.state.as_ref()?;
    // A container that waits for its restart shows its end as the last state.
    let last = record.last_state.as_ref().and_then(|last| last.terminated.as_ref());
    if let Some(known) = state.terminated.as_ref().or_else(|| last.filter(|last| last.container_id == record.container_id)) {
        return Some(known.clone());
    }
    // A container is shown as waiting while its postStart hook runs.
    (state.running.is_some() || has_post_start(unit)).then(|| ContainerStateTerminated {
        container_id: record.container_id.clone(),
        started_at: state.running.as_ref().and_then(|running| running.started_at.clone()),
        finished_at: Some(Time(now)),
        ..status::removed_while_running()
    })
}

/// The instance as the engine would list it.
fn instance(
    pod: &Pod,
    unit: &Unit<'_>,
    (record, id): (&Record, &str),
    end: &ContainerStateTerminated,
    now: Timestamp,
) -> ContainerStatus {
    let finished_at = end.finished_at.as_ref().map_or(now, |time| time.0);
    ContainerStatus {
        id: id.to_owned(),
        pod: view::pod_ref(pod),
        name: unit.name().to_owned(),
        attempt: attempt(record),
        spec_hash: view::spec_hash(&unit.container),
        image: record.image.clone(),
        image_id: record.image_id.clone(),
        state: ContainerState::Exited {
            started_at: end.started_at.as_ref().map_or(finished_at, |time| time.0),
            finished_at,
            exit_code: end.exit_code,
            oom_killed: false,
            error: String::new(),
        },
        pid: None,
        log: None,
        sandbox: String::new(),
        created_at: finished_at,
    }
}
