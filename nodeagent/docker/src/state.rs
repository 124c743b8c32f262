//! Converts Docker's responses to the runtime interface's types. Pure.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use balsa_nodeagent_runtime::{ContainerState, ContainerStatus, ImageInfo, RuntimeError, RuntimeResult, SandboxStatus, Traffic};
use bollard::models::{
    ContainerInspectResponse, ContainerState as EngineState, ContainerStateStatusEnum as Phase, ImageInspect, ImageSummary,
};
use jiff::Timestamp;

use super::names::{self, Identity};

/// How long after an OOM event an exit is attributed to it. A process that lives longer only lost a child.
const OOM_KILLS_WITHIN: Duration = Duration::from_secs(10);

/// What the container's own cgroup said when the engine reported an out-of-memory event. The engine reports one for
/// every container below a limited parent, bystanders too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OomVerdict {
    /// The kernel killed a process of this container.
    pub victim: bool,
    pub at: Timestamp,
}

/// The cause of a container's exit with 137, according to Docker's events.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KillCause {
    /// A stop or kill through Docker.
    Signal,
    /// An OOM event that arrived when the container's cgroup was already gone.
    Oom,
}

/// How long after an exit with 137 the OOM event is waited for.
const OOM_EVENT_TIMEOUT: Duration = Duration::from_secs(1);

/// Applies `cause` to an exit with 137. `None` while the cause is unknown and an OOM event may still arrive.
pub fn with_kill_cause(mut state: ContainerState, cause: Option<KillCause>, now: Timestamp) -> Option<ContainerState> {
    if let ContainerState::Exited { exit_code: 137, oom_killed: oom_killed @ false, finished_at, .. } = &mut state {
        if cause.is_none() && now.duration_since(*finished_at).unsigned_abs() < OOM_EVENT_TIMEOUT {
            return None;
        }
        *oom_killed = cause == Some(KillCause::Oom);
    }
    Some(state)
}

/// Parses a Docker timestamp; `None` if it is zero or invalid.
pub fn time(text: Option<&str>) -> Option<Timestamp> {
    let parsed: Timestamp = text?.parse().ok()?;
    // The zero time is in the year 1.
    (parsed.as_second() > 0).then_some(parsed)
}

/// When a container was made; the epoch where the engine does not say.
fn created_at(found: &ContainerInspectResponse) -> Timestamp {
    // bollard's type for this field changes with its features, and another package of a workspace may switch them on.
    // What goes over the wire is the same text with all of them.
    #[allow(clippy::clone_on_copy, reason = "the type is not Copy with other features")]
    let only = ContainerInspectResponse { created: found.created.clone(), ..ContainerInspectResponse::default() };
    let wire = serde_json::to_value(only).unwrap_or_default();
    time(wire["Created"].as_str()).unwrap_or(Timestamp::UNIX_EPOCH)
}

/// A container, from `inspect`. `image_id` is the digest reference where one is known.
pub fn container(
    found: &ContainerInspectResponse,
    image_id: Option<String>,
    oom: Option<OomVerdict>,
) -> RuntimeResult<ContainerStatus> {
    let identity = identity(found)?;
    let created_at = created_at(found);
    let state = found.state.clone().unwrap_or_default();
    Ok(ContainerStatus {
        id: found.id.clone().unwrap_or_default(),
        pod: identity.pod,
        name: identity.container,
        attempt: identity.attempt,
        spec_hash: identity.spec_hash,
        image: found.config.as_ref().and_then(|config| config.image.clone()).unwrap_or_default(),
        image_id: image_id.or_else(|| found.image.clone()).unwrap_or_default(),
        state: container_state(&state, created_at, oom),
        pid: pid(found),
        log: found.log_path.as_ref().filter(|path| !path.is_empty()).map(PathBuf::from),
        sandbox: label_of(found, names::SANDBOX).unwrap_or_default().to_owned(),
        created_at,
    })
}

/// The container's owner, or an error that names the container.
pub fn identity(found: &ContainerInspectResponse) -> RuntimeResult<Identity> {
    let labels = found.config.as_ref().and_then(|config| config.labels.as_ref());
    labels.and_then(names::identify).ok_or_else(|| {
        let name = found.name.as_deref().unwrap_or("?");
        RuntimeError::Other(format!("container {name} was not made by a node agent"))
    })
}

fn container_state(state: &EngineState, created_at: Timestamp, oom: Option<OomVerdict>) -> ContainerState {
    let exit_code = state.exit_code.and_then(|code| i32::try_from(code).ok()).unwrap_or(0);
    let error = state.error.clone().unwrap_or_default();
    let started_at = time(state.started_at.as_deref());
    // For a state that has no word of Docker's.
    let implied = match (state.running, time(state.finished_at.as_deref())) {
        (Some(true), _) => Phase::RUNNING,
        (_, Some(_)) => Phase::EXITED,
        _ if started_at.is_some() => Phase::RUNNING,
        _ => Phase::EMPTY,
    };
    match state.status.unwrap_or(implied) {
        Phase::RUNNING | Phase::PAUSED | Phase::RESTARTING => {
            ContainerState::Running { started_at: started_at.unwrap_or(created_at) }
        }
        Phase::CREATED | Phase::EMPTY if exit_code == 0 && error.is_empty() => ContainerState::Created,
        // A start that failed leaves it `created`, with the reason.
        Phase::CREATED | Phase::EMPTY => {
            // Podman leaves the exit code at 0.
            let exit_code = if exit_code == 0 { super::error::start_exit_code(&error) } else { exit_code };
            ContainerState::Exited { started_at: created_at, finished_at: created_at, exit_code, oom_killed: false, error }
        }
        Phase::EXITED | Phase::DEAD | Phase::REMOVING | Phase::STOPPING | Phase::STOPPED => {
            let started_at = started_at.unwrap_or(created_at);
            let finished_at = time(state.finished_at.as_deref()).unwrap_or(started_at);
            let oom_killed = was_oom_killed(exit_code, state.oom_killed.unwrap_or(false), finished_at, oom);
            ContainerState::Exited { started_at, finished_at, exit_code, oom_killed, error }
        }
    }
}

fn was_oom_killed(exit_code: i32, engine_says: bool, finished_at: Timestamp, oom: Option<OomVerdict>) -> bool {
    if exit_code != 137 {
        return false;
    }
    match oom {
        Some(verdict) => {
            let after = finished_at.duration_since(verdict.at);
            verdict.victim && after.unsigned_abs() <= OOM_KILLS_WITHIN
        }
        None => engine_says,
    }
}

/// A pause container, from `inspect`.
#[derive(Debug, Clone)]
pub struct Pause {
    /// The status without network information.
    sandbox: SandboxStatus,
    on_host_network: bool,
    /// It runs, and others can join it.
    is_whole: bool,
}

/// What `inspect` says of a pause.
pub fn pause(found: &ContainerInspectResponse) -> RuntimeResult<Pause> {
    let identity = identity(found)?;
    let running = is_running(found);
    Ok(Pause {
        sandbox: SandboxStatus {
            id: found.id.clone().unwrap_or_default(),
            pod: identity.pod,
            attempt: identity.attempt,
            running,
            ready: false,
            ips: Vec::new(),
            created_at: created_at(found),
        },
        on_host_network: is_labelled(found, names::HOST_NETWORK),
        is_whole: running && !is_half_known(found),
    })
}

impl Pause {
    /// The sandbox. It is ready when its pause runs, others can join it, and its network (if it has one) is known.
    pub fn with_addresses(self, ips: Option<Vec<IpAddr>>) -> SandboxStatus {
        let ready = self.is_whole && (ips.is_some() || self.on_host_network);
        SandboxStatus { ready, ips: ips.unwrap_or_default(), ..self.sandbox }
    }
}

/// Whether its first process lives.
pub fn is_running(found: &ContainerInspectResponse) -> bool {
    found.state.as_ref().and_then(|state| state.running).unwrap_or(false)
}

/// Whether Docker has recorded a start.
pub fn has_started(found: &ContainerInspectResponse) -> bool {
    time(found.state.as_ref().and_then(|state| state.started_at.as_deref())).is_some()
}

/// Whether the container runs without a recorded start. This happens when Docker is killed during the start; no other container
/// can then join its namespaces ("non-shareable IPC").
pub fn is_half_known(found: &ContainerInspectResponse) -> bool {
    is_running(found) && !has_started(found)
}

/// The host's process id of its first process; `None` when it does not run.
pub fn pid(found: &ContainerInspectResponse) -> Option<i32> {
    let pid = found.state.as_ref().and_then(|state| state.pid)?;
    i32::try_from(pid).ok().filter(|pid| *pid > 0)
}

/// Whether a label says `true`.
pub fn is_labelled(found: &ContainerInspectResponse, label: &str) -> bool {
    label_of(found, label) == Some("true")
}

/// A label's value.
pub fn label_of<'a>(found: &'a ContainerInspectResponse, label: &str) -> Option<&'a str> {
    found.config.as_ref()?.labels.as_ref()?.get(label).map(String::as_str)
}

/// A pod's interface counters from `/proc/PID/net/dev`, without loopback.
pub fn traffic(text: &str) -> Vec<Traffic> {
    let lines = text.lines().filter_map(|line| line.split_once(':'));
    let read = |(name, counters): (&str, &str)| {
        let numbers: Vec<u64> = counters.split_whitespace().map_while(|number| number.parse().ok()).collect();
        let four =
            |from: usize| Some([*numbers.get(from)?, *numbers.get(from + 1)?, *numbers.get(from + 2)?, *numbers.get(from + 3)?]);
        Some(Traffic { interface: name.trim().to_owned(), received: four(0)?, sent: four(8)? })
    };
    lines.filter_map(read).filter(|traffic| traffic.interface != "lo").collect()
}

/// An image, from `inspect`.
pub fn image(found: &ImageInspect) -> ImageInfo {
    let id = found.id.clone().unwrap_or_default();
    ImageInfo {
        digest: found.repo_digests.iter().flatten().next().cloned().unwrap_or_else(|| id.clone()),
        id,
        tags: found.repo_tags.clone().unwrap_or_default(),
        size: found.size.and_then(|size| u64::try_from(size).ok()).unwrap_or(0),
        user: found.config.as_ref().and_then(|config| config.user.clone()).unwrap_or_default(),
    }
}

/// An image, from a list; the list does not know users.
pub fn image_summary(found: &ImageSummary) -> ImageInfo {
    let named = |name: &&String| !name.starts_with("<none>");
    ImageInfo {
        id: found.id.clone(),
        digest: found.repo_digests.iter().find(named).cloned().unwrap_or_else(|| found.id.clone()),
        tags: found.repo_tags.iter().filter(named).cloned().collect(),
        size: u64::try_from(found.size).unwrap_or(0),
        user: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().expect("a time")
    }

    fn exited(code: i64, oom_killed: bool) -> EngineState {
        EngineState {
            status: Some(Phase::EXITED),
            exit_code: Some(code),
            oom_killed: Some(oom_killed),
            started_at: Some("2026-01-01T00:00:00.5Z".into()),
            finished_at: Some("2026-01-01T00:01:00.25Z".into()),
            ..EngineState::default()
        }
    }

    fn killed(state: &EngineState, oom: Option<OomVerdict>) -> bool {
        match container_state(state, at("2026-01-01T00:00:00Z"), oom) {
            ContainerState::Exited { oom_killed, .. } => oom_killed,
            other => panic!("{other:?} has not exited"),
        }
    }

    #[test]
    fn interfaces_are_counted_but_loopback() {
        let text = "Inter-|   Receive    |  Transmit\n face |bytes packets errs drop fifo frame compressed multicast|bytes\n\
            \x20   lo:  9 9 0 0 0 0 0 0 9 9 0 0 0 0 0 0\n  eth0: 100 2 3 4 0 0 0 0 500 6 7 8 0 0 0 0\n";
        let expected = Traffic { interface: "eth0".into(), received: [100, 2, 3, 4], sent: [500, 6, 7, 8] };
        assert_eq!(traffic(text), [expected]);
        assert!(traffic("eth0: 1 2 3").is_empty());
    }

    #[test]
    fn neither_a_failed_start_nor_an_unknown_state_is_a_success() {
        let of = |state: EngineState| container_state(&state, Timestamp::UNIX_EPOCH, None);
        let error = Some("crun: executable file `x` not found in $PATH: No such file or directory".to_owned());
        let failed = of(EngineState { status: Some(Phase::CREATED), exit_code: Some(0), error, ..EngineState::default() });
        assert!(matches!(failed, ContainerState::Exited { exit_code: 127, .. }), "{failed:?}");
        assert!(matches!(
            of(EngineState { status: None, finished_at: None, ..exited(0, false) }),
            ContainerState::Running { .. }
        ));
        assert!(matches!(of(EngineState { status: None, ..exited(3, false) }), ContainerState::Exited { exit_code: 3, .. }));
    }

    #[test]
    fn the_zero_time_is_never() {
        assert_eq!(time(Some("0001-01-01T00:00:00Z")), None);
        assert_eq!(time(Some("soon")), None);
        assert_eq!(time(Some("2026-01-01T00:00:00.25Z")), Some(at("2026-01-01T00:00:00.25Z")));
    }

    #[test]
    fn the_time_of_creation_is_read_whatever_its_type_is_here() {
        let wire = serde_json::json!({"Created": "2026-01-01T00:00:00.25Z"});
        let found: ContainerInspectResponse = serde_json::from_value(wire).expect("an answer");
        assert_eq!(created_at(&found), at("2026-01-01T00:00:00.25Z"));
        assert_eq!(created_at(&ContainerInspectResponse::default()), Timestamp::UNIX_EPOCH);
    }

    #[test]
    fn a_sandbox_that_the_engine_did_not_start_is_not_ready() {
        let pod = balsa_nodeagent_runtime::PodRef { namespace: "ns".into(), name: "p".into(), uid: "u".into() };
        let mut labels = names::pod_labels("c", "n", &pod);
        labels.extend(
            [(names::CONTAINER, names::PAUSE), (names::ATTEMPT, "0")].map(|(key, value)| (key.to_owned(), value.to_owned())),
        );
        let ready = |started_at: &str| {
            let wire = serde_json::json!({"Config": {"Labels": labels}, "State": {"Running": true, "StartedAt": started_at}});
            let found: ContainerInspectResponse = serde_json::from_value(wire).expect("an answer");
            pause(&found).expect("a pause").with_addresses(Some(vec![])).ready
        };
        assert!(ready("2026-01-01T00:00:00.5Z"));
        assert!(!ready("0001-01-01T00:00:00Z"));
    }

    #[test]
    fn a_failed_start_is_an_exit_with_the_engines_words() {
        let created = at("2026-01-01T00:00:00Z");
        let mut state = EngineState { status: Some(Phase::CREATED), exit_code: Some(0), ..EngineState::default() };
        assert_eq!(container_state(&state, created, None), ContainerState::Created);
        state.exit_code = Some(127);
        state.error = Some("not found".into());
        let ContainerState::Exited { exit_code: 127, error, .. } = container_state(&state, created, None) else {
            panic!("a failed start has exited");
        };
        assert_eq!(error, "not found");
    }

    #[test]
    fn only_a_recent_kill_of_unknown_cause_waits_for_an_oom_event() {
        let exit = |code, oom_killed| container_state(&exited(code, oom_killed), Timestamp::UNIX_EPOCH, None);
        let now = time(exited(137, false).finished_at.as_deref()).expect("an exit time");
        assert_eq!(with_kill_cause(exit(137, false), None, now), None);
        assert_eq!(with_kill_cause(exit(137, false), Some(KillCause::Oom), now), Some(exit(137, true)));
        for (state, cause, now) in [
            (exit(137, false), Some(KillCause::Signal), now),
            (exit(137, false), None, now + OOM_EVENT_TIMEOUT),
            (exit(137, false), None, now - OOM_EVENT_TIMEOUT),
            (exit(137, true), None, now),
            (exit(1, false), None, now),
            (exit(1, false), Some(KillCause::Oom), now),
        ] {
            assert_eq!(with_kill_cause(state.clone(), cause, now), Some(state));
        }
    }

    #[test]
    fn out_of_memory_is_what_the_containers_own_cgroup_says() {
        let near = OomVerdict { victim: true, at: at("2026-01-01T00:00:59Z") };
        let far = OomVerdict { victim: true, at: at("2026-01-01T00:00:10Z") };
        let bystander = OomVerdict { victim: false, ..near };
        assert!(killed(&exited(137, true), Some(near)));
        assert!(!killed(&exited(137, true), Some(far)), "a child was killed long before");
        assert!(!killed(&exited(137, true), Some(bystander)));
        assert!(!killed(&exited(5, true), None), "a bystander that exited by itself");
        assert!(killed(&exited(137, true), None), "all we know after a restart of the agent");
        assert!(!killed(&exited(137, false), None));
    }
}
