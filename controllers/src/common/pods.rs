//! Pure facts about a pod: active, ready, available, and when it will be.

pub use balsa_api::pod::{condition, is_ready, is_terminal as is_finished};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::jiff::Timestamp;

use super::time;

/// Its phase; `Pending` where none is told yet.
pub fn phase(pod: &Pod) -> &str {
    pod.status.as_ref().and_then(|status| status.phase.as_deref()).unwrap_or("Pending")
}

/// Whether somebody asked for its deletion.
pub fn is_terminating(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

/// Neither finished nor terminating: it counts as a replica.
pub fn is_active(pod: &Pod) -> bool {
    !is_finished(pod) && !is_terminating(pod)
}

/// Since when it is ready.
pub fn ready_since(pod: &Pod) -> Option<Timestamp> {
    let condition = condition(pod, "Ready").filter(|condition| condition.status == "True")?;
    condition.last_transition_time.as_ref().map(|time| time.0)
}

/// When it counts as available, given that it stays ready; `None` while it is not ready.
pub fn available_at(pod: &Pod, min_ready_seconds: i32) -> Option<Timestamp> {
    if !is_ready(pod) {
        return None;
    }
    if min_ready_seconds <= 0 {
        return Some(Timestamp::MIN);
    }
    Some(time::after_seconds(ready_since(pod)?, i64::from(min_ready_seconds)))
}

/// Ready for at least `min_ready_seconds`.
pub fn is_available(pod: &Pod, min_ready_seconds: i32, now: Timestamp) -> bool {
    available_at(pod, min_ready_seconds).is_some_and(|at| at <= now)
}

/// The node it is assigned to; empty before.
pub fn node(pod: &Pod) -> &str {
    pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or_default()
}

/// A count of pods as a status holds it.
pub fn number(count: usize) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}

/// Its name.
pub fn name(pod: &Pod) -> &str {
    pod.metadata.name.as_deref().unwrap_or_default()
}

/// Its UID.
pub fn uid(pod: &Pod) -> &str {
    pod.metadata.uid.as_deref().unwrap_or_default()
}

/// The statuses of its sidecars.
pub fn sidecar_statuses(pod: &Pod) -> Vec<&ContainerStatus> {
    let containers = pod.spec.as_ref().and_then(|spec| spec.init_containers.as_deref()).unwrap_or_default();
    let statuses = pod.status.as_ref().and_then(|status| status.init_container_statuses.as_deref()).unwrap_or_default();
    let is_sidecar = |name: &str| containers.iter().any(|one| one.name == name && balsa_api::pod::is_sidecar(one));
    statuses.iter().filter(|status| is_sidecar(&status.name)).collect()
}

/// The most restarts of any of its app containers, and of any of its sidecars.
pub fn max_restarts(pod: &Pod) -> (i32, i32) {
    let statuses = pod.status.as_ref().and_then(|status| status.container_statuses.as_ref());
    let of_apps = statuses.into_iter().flatten().map(|status| status.restart_count).max();
    let of_sidecars = sidecar_statuses(pod).into_iter().map(|status| status.restart_count).max();
    (of_apps.unwrap_or(0), of_sidecars.unwrap_or(0))
}

/// When it was created; the beginning of time where it is not known.
pub fn created(pod: &Pod) -> Timestamp {
    pod.metadata.creation_timestamp.as_ref().map_or(Timestamp::UNIX_EPOCH, |time| time.0)
}
