//! What the API should say about a pod: container statuses, phase, addresses.
//!
//! Pure. Conditions are in [`super::conditions`]; why a container waits is the planner's word.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{
    Container, ContainerState, ContainerStateRunning, ContainerStateTerminated, ContainerStateWaiting,
    ContainerStatus, ContainerUser, HostIP, Pod, PodIP, PodStatus, ResourceRequirements, VolumeMountStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::conditions;
use super::observed::{Observed, Standing};
use super::{granted, reset, restart, user};
use crate::runtime;
use crate::verdict::Admission;
use crate::view::{self, Role, Unit};

/// Termination messages of all containers of a pod have this much room together, bytes.
const MESSAGES_LIMIT: usize = 12 << 10;

/// Reasons and messages of waiting containers, by name.
pub type Waiting = BTreeMap<String, (String, String)>;

/// The whole status, as it should be now.
pub fn build(pod: &Pod, seen: &Observed, waiting: &Waiting, now: Timestamp) -> PodStatus {
    let old = view::status(pod);
    let mut status = PodStatus {
        start_time: Some(Time(seen.memory.start_time)),
        qos_class: Some(view::qos(pod).as_str().to_owned()),
        observed_generation: seen.observed_generation(pod),
        ..PodStatus::default()
    };
    if let Admission::Rejected { reason, message } = &seen.memory.admission {
        status.phase = Some("Failed".to_owned());
        (status.reason, status.message) = (Some(reason.clone()), Some(message.clone()));
        return status;
    }
    status.host_ip = seen.node.host_ips.first().map(ToString::to_string);
    status.host_ips = some(seen.node.host_ips.iter().map(|ip| HostIP { ip: ip.to_string() }).collect());
    let ips = pod_ips(pod, seen);
    status.pod_ip = ips.first().cloned();
    status.pod_ips = some(ips.into_iter().map(|ip| PodIP { ip }).collect());
    let mut lists: BTreeMap<Role, Vec<ContainerStatus>> = BTreeMap::new();
    for unit in view::units(pod) {
        let list = if unit.role == Role::Sidecar { Role::Init } else { unit.role };
        lists.entry(list).or_default().push(container(pod, seen, &unit, waiting));
    }
    for list in [Role::App, Role::Ephemeral] {
        lists.entry(list).or_default().sort_by(|a, b| a.name.cmp(&b.name));
    }
    status.container_statuses = lists.remove(&Role::App).and_then(some);
    status.init_container_statuses = lists.remove(&Role::Init).and_then(some);
    status.ephemeral_container_statuses = lists.remove(&Role::Ephemeral).and_then(some);
    status.phase = Some(phase(pod, seen, &status).to_owned());
    // A final phase may not show beside a running container, so its reason comes with it.
    match &seen.memory.kill {
        Some(kill) if is_final(seen) => {
            (status.reason, status.message) = (Some(kill.reason.clone()), Some(kill.message.clone()));
        }
        _ => (status.reason, status.message) = (old.reason.clone(), old.message.clone()),
    }
    let given = seen.allocated_pod(pod);
    status.allocated_resources = granted::requests(&given);
    status.resources = Some(seen.pod_resources(&given));
    let mut conditions = conditions::build(pod, seen, &status, now);
    conditions.extend(seen.resize_conditions(pod, now));
    status.conditions = Some(conditions);
    status
}

fn some<T>(list: Vec<T>) -> Option<Vec<T>> {
    (!list.is_empty()).then_some(list)
}

fn pod_ips(pod: &Pod, seen: &Observed) -> Vec<String> {
    if view::host_network(pod) {
        return seen.node.host_ips.iter().map(ToString::to_string).collect();
    }
    match seen.sandbox() {
        Some(sandbox) if !sandbox.ips.is_empty() => sandbox.ips.iter().map(ToString::to_string).collect(),
        // Kept after the end: watchers of a finished pod still want to know where it was.
        _ => view::status(pod).pod_ips.iter().flatten().map(|ip| ip.ip.clone()).collect(),
    }
}

/// Whether the pod is being stopped and nothing of it runs any more.
pub fn is_final(seen: &Observed) -> bool {
    seen.memory.stopping.is_some() && !seen.anything_alive() && !seen.memory.starting()
}

/// One container's status.
fn container(pod: &Pod, seen: &Observed, unit: &Unit<'_>, waiting: &Waiting) -> ContainerStatus {
    let name = unit.name();
    let newest = seen.newest(name);
    if newest.is_none()
        && let Some(record) = record(pod, seen, unit)
    {
        return record;
    }
    let standing = newest.map(|newest| seen.standing(newest));
    let state = state(pod, seen, unit, newest.zip(standing.as_ref()), waiting);
    let state = final_state(pod, unit).filter(|_| state.terminated.is_none()).unwrap_or(state);
    let is_waiting = state.waiting.is_some();
    // What ended last is the last state, unless it is the state.
    let ended = |instance: &runtime::ContainerStatus| match seen.standing(instance) {
        standing @ Standing::Dead { .. } => Some(terminated(pod, seen, instance, &standing)),
        Standing::Created | Standing::Running(_) => None,
    };
    let skip = usize::from(!is_waiting);
    let last = seen.instances(name).skip(skip).find_map(ended).or_else(|| seen.taken_away(name));
    let container_id = newest.map(|newest| format!("{}://{}", seen.node.runtime, newest.id));
    let last = last.or_else(|| lost(pod, name, container_id.as_ref()));
    let running = matches!(standing, Some(Standing::Running(_)));
    let started = seen.is_started(unit) && state.terminated.is_none();
    ContainerStatus {
        name: name.to_owned(),
        ready: match (unit.role, &standing) {
            (Role::Init, Some(Standing::Dead { exit_code: 0, .. })) => true,
            (Role::Init | Role::Ephemeral, _) => false,
            (Role::App | Role::Sidecar, _) => started && probed_ready(seen, unit),
        },
        restart_count: i32::try_from(newest.map_or_else(|| seen.next_attempt(pod, name), |newest| newest.attempt)).unwrap_or(i32::MAX),
        image: newest.map_or_else(|| unit.container.image.clone().unwrap_or_default(), |newest| newest.image.clone()),
        image_id: newest.map_or_else(String::new, |newest| newest.image_id.clone()),
        container_id,
        started: (unit.role != Role::Ephemeral).then_some(started),
        last_state: Some(ContainerState { terminated: last, ..ContainerState::default() }),
        state: Some(state),
        allocated_resources: newest.and_then(|_| allocated(seen, unit)).and_then(|given| given.requests),
        resources: resources(seen, unit, newest, running),
        volume_mounts: mounts(&unit.container),
        user: newest.and_then(|newest| runs_as(pod, seen, newest)),
        stop_signal: unit.container.lifecycle.as_ref().and_then(|lifecycle| lifecycle.stop_signal.clone()).filter(|_| running),
        ..ContainerStatus::default()
    }
}

/// The reported end of an init container, if the API server would refuse every status in which it runs again, as it does in a
/// new sandbox.
fn final_state(pod: &Pod, unit: &Unit<'_>) -> Option<ContainerState> {
    let state = view::record(pod, unit.name()).filter(|_| unit.role == Role::Init)?.state.as_ref()?;
    let may_run = restart::own_policy(pod, &unit.container, state.terminated.as_ref()?.exit_code) || reset::may_happen(pod);
    (!may_run).then(|| state.clone())
}

/// What the API remembers of a container whose instances the engine no longer has, where it is the better source: the
/// pod is over, so nothing new will come.
fn record(pod: &Pod, seen: &Observed, unit: &Unit<'_>) -> Option<ContainerStatus> {
    if !is_final(seen) && !view::is_terminal(pod) {
        return None;
    }
    let old = view::record(pod, unit.name())?.clone();
    let ended = old.state.as_ref().and_then(|state| state.terminated.clone());
    let state = match &ended {
        None if is_final(seen) && was_due(pod, seen, unit) => {
            Some(ContainerState { terminated: Some(vanished()), ..ContainerState::default() })
        }
        _ => old.state.clone(),
    };
    let ready = unit.role == Role::Init && ended.is_some_and(|ended| ended.exit_code == 0);
    Some(ContainerStatus { state, ready, started: old.started.map(|_| false), ..old })
}

/// Whether the turn of a container had come when its pod ended: one that never ran then counts as lost. The others go on
/// waiting for the init containers before them.
fn was_due(pod: &Pod, seen: &Observed, unit: &Unit<'_>) -> bool {
    let units = view::units(pod);
    let has_run = |unit: &Unit<'_>| {
        let record = view::record(pod, unit.name());
        seen.newest(unit.name()).is_some() || record.is_some_and(|record| record.container_id.is_some())
    };
    let inits: Vec<_> = units.iter().filter(|unit| matches!(unit.role, Role::Init | Role::Sidecar)).collect();
    match unit.role {
        Role::Ephemeral => false,
        Role::App => {
            let well = |last: &Unit<'_>| match seen.newest(last.name()).map(|newest| seen.standing(newest)) {
                _ if last.role == Role::Sidecar => conditions::was_initialized(pod),
                Some(Standing::Dead { exit_code, .. }) => exit_code == 0,
                Some(Standing::Running(_)) => false,
                Some(Standing::Created) | None => view::record(pod, last.name()).is_some_and(|record| record.ready),
            };
            inits.last().is_none_or(|last| well(last)) || units.iter().any(|unit| unit.role == Role::App && has_run(unit))
        }
        Role::Init | Role::Sidecar => {
            let reached = inits.iter().rposition(|init| has_run(init)).unwrap_or(0);
            inits.iter().position(|init| init.name() == unit.name()).is_some_and(|at| at <= reached)
        }
    }
}

/// How the instance before the one with the ID `newest` ended, where only the API remembers it.
fn lost(pod: &Pod, name: &str, newest: Option<&String>) -> Option<ContainerStateTerminated> {
    let record = view::record(pod, name)?;
    let is_newest = |id: &Option<String>| newest.is_some() && id.as_ref() == newest;
    let state = record.state.clone().filter(|_| !is_newest(&record.container_id)).unwrap_or_default();
    if state.running.is_some() {
        return Some(removed_while_running());
    }
    state.terminated.or_else(|| record.last_state.clone()?.terminated).filter(|last| !is_newest(&last.container_id))
}

/// The end of a container that was running when it was last seen, in the kubelet's words.
pub(super) fn removed_while_running() -> ContainerStateTerminated {
    let message = "The container could not be located when the pod was deleted.  The container used to be Running";
    ContainerStateTerminated { message: Some(message.to_owned()), ..vanished() }
}

fn runs_as(pod: &Pod, seen: &Observed, newest: &runtime::ContainerStatus) -> Option<ContainerUser> {
    let started = seen.memory.container(&newest.name).and_then(|memory| memory.user.as_ref());
    let known = started.filter(|(id, _)| *id == newest.id).map(|(_, user)| user.to_api());
    known.or_else(|| user::reported(pod, &newest.name, &newest.id))
}

fn probed_ready(seen: &Observed, unit: &Unit<'_>) -> bool {
    unit.container.readiness_probe.is_none()
        || seen.memory.container(unit.name()).is_some_and(|memory| memory.probes.readiness == Some(true))
}

fn allocated(seen: &Observed, unit: &Unit<'_>) -> Option<ResourceRequirements> {
    let given = seen.memory.resize.kept.allocated.as_ref().and_then(|given| given.containers.get(unit.name()));
    match given {
        Some(given) => Some(given.to_api()),
        None => unit.container.resources.clone().map(|own| ResourceRequirements { claims: None, ..own }),
    }
}

/// What a running instance has; of one that ended, what it was given.
fn resources(
    seen: &Observed,
    unit: &Unit<'_>,
    newest: Option<&runtime::ContainerStatus>,
    running: bool,
) -> Option<ResourceRequirements> {
    let newest = newest.filter(|_| unit.role != Role::Ephemeral)?;
    let actuated = seen.memory.resize.kept.actuated.get(unit.name()).filter(|has| running && has.id == newest.id);
    Some(actuated.map_or_else(|| allocated(seen, unit).unwrap_or_default(), |has| has.resources.to_api()))
}

fn mounts(container: &Container) -> Option<Vec<VolumeMountStatus>> {
    let mounts = container.volume_mounts.iter().flatten().map(|mount| VolumeMountStatus {
        mount_path: mount.mount_path.clone(),
        name: mount.name.clone(),
        read_only: mount.read_only.filter(|read_only| *read_only),
        recursive_read_only: mount.read_only.filter(|read_only| *read_only).map(|_| "Disabled".to_owned()),
        volume_status: None,
    });
    some(mounts.collect())
}

fn state(
    pod: &Pod,
    seen: &Observed,
    unit: &Unit<'_>,
    newest: Option<(&runtime::ContainerStatus, &Standing)>,
    waiting: &Waiting,
) -> ContainerState {
    let final_now = is_final(seen);
    match newest {
        // While the postStart hook runs the container is not shown as running.
        Some((instance, Standing::Running(started_at))) => {
            if !seen.is_past_post_start(unit, instance) && seen.memory.stopping.is_none() {
                return default_waiting(pod, seen, unit);
            }
            let running = ContainerStateRunning { started_at: Some(Time(*started_at)) };
            ContainerState { running: Some(running), ..ContainerState::default() }
        }
        // Once it was reported as terminated, the API server would refuse every status in which it runs again.
        Some((instance, Standing::Dead { exit_code, .. }))
            if !final_now && !waiting.contains_key(unit.name()) && seen.restarts_despite_policy(pod, unit, instance, *exit_code) =>
        {
            default_waiting(pod, seen, unit)
        }
        Some((instance, standing @ Standing::Dead { .. })) if final_now || !waiting.contains_key(unit.name()) => {
            let terminated = terminated(pod, seen, instance, standing);
            ContainerState { terminated: Some(terminated), ..ContainerState::default() }
        }
        _ if final_now && was_due(pod, seen, unit) => {
            ContainerState { terminated: Some(vanished()), ..ContainerState::default() }
        }
        _ if final_now => default_waiting(pod, seen, unit),
        None if seen.memory.reset == Some(true) && unit.role != Role::Ephemeral => waits(reset::REASON, reset::MESSAGE),
        _ => match waiting.get(unit.name()) {
            Some((reason, message)) => waits(reason, message),
            None => default_waiting(pod, seen, unit),
        },
    }
}

/// A container that never ran although its pod is over.
fn vanished() -> ContainerStateTerminated {
    ContainerStateTerminated {
        exit_code: 137,
        reason: Some("ContainerStatusUnknown".to_owned()),
        message: Some("The container could not be located when the pod was terminated".to_owned()),
        ..ContainerStateTerminated::default()
    }
}

fn waits(reason: &str, message: &str) -> ContainerState {
    let waiting = ContainerStateWaiting {
        reason: Some(reason.to_owned()),
        message: (!message.is_empty()).then(|| message.to_owned()),
    };
    ContainerState { waiting: Some(waiting), ..ContainerState::default() }
}

fn default_waiting(pod: &Pod, seen: &Observed, unit: &Unit<'_>) -> ContainerState {
    let has_init = view::units(pod).iter().any(|unit| matches!(unit.role, Role::Init | Role::Sidecar));
    let progress = seen.memory.container(unit.name()).map_or("", |memory| memory.progress.as_str());
    // Too short a time to be worth a write.
    let progress = if progress == super::worker::CREATING { "" } else { progress };
    let failure = seen.memory.container(unit.name()).and_then(|memory| memory.failure.as_ref());
    match failure.filter(|failure| failure.id.is_none()) {
        // The next try is under way: the reason of the last one stays until there is a better one.
        Some(failure) => waits(&failure.reason, &failure.message),
        None => waits(if has_init { "PodInitializing" } else { "ContainerCreating" }, progress),
    }
}

/// What the engine says of an end and what the container said itself, as much as its part of the pod's room holds.
fn last_words(pod: &Pod, engine: &str, own: &str) -> Option<String> {
    let parts: Vec<&str> = [engine, own].into_iter().filter(|part| !part.is_empty()).collect();
    let text = parts.join(": ");
    let room = MESSAGES_LIMIT / view::units(pod).len().max(1);
    let end = (0..=room.min(text.len())).rev().find(|end| text.is_char_boundary(*end)).unwrap_or(0);
    (end > 0).then(|| text[..end].to_owned())
}

fn terminated(pod: &Pod, seen: &Observed, instance: &runtime::ContainerStatus, standing: &Standing) -> ContainerStateTerminated {
    if let Some(restored) = seen.memory.restored.get(&instance.id) {
        return restored.clone();
    }
    let Standing::Dead { started_at, finished_at, exit_code, reason, message } = standing else { return vanished() };
    let noted = seen.memory.messages.get(&instance.id).map_or("", String::as_str);
    ContainerStateTerminated {
        container_id: Some(format!("{}://{}", seen.node.runtime, instance.id)),
        exit_code: *exit_code,
        reason: Some((*reason).to_owned()),
        message: last_words(pod, message, noted),
        started_at: Some(Time(started_at.unwrap_or(Timestamp::UNIX_EPOCH))),
        finished_at: Some(Time(*finished_at)),
        signal: None,
    }
}

/// The pod's phase. A final one never changes.
fn phase(pod: &Pod, seen: &Observed, status: &PodStatus) -> &'static str {
    match view::status(pod).phase.as_deref() {
        Some("Succeeded") => return "Succeeded",
        Some("Failed") => return "Failed",
        _ => {}
    }
    if is_final(seen) {
        let all_well = status.container_statuses.iter().flatten().all(|container| exit_code(container) == Some(0));
        let killed = seen.memory.kill.is_some();
        return if all_well && !killed { "Succeeded" } else { "Failed" };
    }
    let (mut pending_init, mut failed_init) = (false, false);
    let apps: Vec<_> = status.container_statuses.iter().flatten().collect();
    let app_has_run = apps.iter().any(|app| app.state.as_ref().is_some_and(|state| state.waiting.is_none()));
    let units = view::units(pod);
    let is_initialized = app_has_run || units.iter().any(|unit| unit.role == Role::App && seen.has_run(unit));
    for unit in units.iter().filter(|unit| matches!(unit.role, Role::Init | Role::Sidecar)) {
        let newest = seen.newest(unit.name()).map(|newest| seen.standing(newest));
        match (unit.role, newest) {
            (Role::Sidecar, _) => pending_init |= !is_initialized && !seen.is_started(unit),
            (_, Some(Standing::Dead { exit_code: 0, .. })) => {}
            (_, Some(Standing::Dead { exit_code, .. }))
                if !restart::wanted(pod, unit.role, &unit.container, exit_code) =>
            {
                failed_init = true;
            }
            (_, _) => pending_init |= !app_has_run,
        }
    }
    if failed_init {
        return if seen.anything_alive() || seen.memory.reset == Some(true) { "Pending" } else { "Failed" };
    }
    if pending_init {
        return "Pending";
    }
    app_phase(pod, seen, &units, &apps)
}

fn app_phase(pod: &Pod, seen: &Observed, units: &[Unit<'_>], apps: &[&ContainerStatus]) -> &'static str {
    let waits = |app: &&&ContainerStatus| {
        let waiting = app.state.as_ref().is_some_and(|state| state.waiting.is_some());
        waiting && app.last_state.as_ref().is_none_or(|last| last.terminated.is_none())
    };
    let hooked = |app: &&&ContainerStatus| {
        seen.newest(&app.name).is_some_and(|newest| matches!(seen.standing(newest), Standing::Running(_)))
    };
    if apps.is_empty() || apps.iter().any(|app| waits(&app)) {
        return "Pending";
    }
    if apps.iter().any(|app| hooked(&app)) {
        return "Running";
    }
    let comes_back = |app: &&&ContainerStatus| {
        let unit = units.iter().find(|unit| unit.role == Role::App && unit.name() == app.name);
        // Whatever became of the last one, there will be another.
        let Some(newest) = seen.newest(&app.name) else { return true };
        seen.memory.reset == Some(true) || unit.zip(exit_code(app)).is_some_and(|(unit, code)| seen.restarts(pod, unit, newest, code))
    };
    if apps.iter().any(|app| comes_back(&app)) || seen.anything_alive() {
        // The last one holds while sidecars are still being stopped.
        return "Running";
    }
    if apps.iter().all(|app| exit_code(app) == Some(0)) { "Succeeded" } else { "Failed" }
}

fn exit_code(container: &ContainerStatus) -> Option<i32> {
    let of = |state: &Option<ContainerState>| state.as_ref()?.terminated.as_ref().map(|ended| ended.exit_code);
    of(&container.state).or_else(|| of(&container.last_state))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn containers_share_the_room_for_their_last_words() {
        let pod = |count: usize| -> Pod {
            let containers: Vec<_> = (0..count).map(|number| serde_json::json!({ "name": number.to_string() })).collect();
            serde_json::from_value(serde_json::json!({ "spec": { "containers": containers } })).unwrap()
        };
        assert_eq!(last_words(&pod(1), "", ""), None);
        assert_eq!(last_words(&pod(1), "no such file", "").as_deref(), Some("no such file"));
        assert_eq!(last_words(&pod(1), "no such file", "bye").as_deref(), Some("no such file: bye"));
        let long = "ü".repeat(2048);
        assert_eq!(last_words(&pod(3), "", &long).map(|text| text.len()), Some(4096));
        assert_eq!(last_words(&pod(7), "", &long).map(|text| text.len()), Some(1754), "no letter is cut in two");
    }

    #[test]
    fn a_pod_on_the_hosts_network_has_its_address_before_its_sandbox() {
        let mut world = crate::pod::scripts::World::new();
        world.line("pod a").unwrap();
        world.pod.spec.as_mut().unwrap().host_network = Some(true);
        let out = world.line("status").unwrap();
        assert_eq!(view::status(&world.pod).pod_ip.as_deref(), Some("192.168.0.1"));
        assert!(out.contains("no pod sandbox exists"), "{out}");
    }
}
