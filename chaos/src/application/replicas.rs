//! What the status of a group of pods says about their recovery: readiness, restarts, and the time that they need to start. Pure.

use std::collections::BTreeMap;

use balsa_api::pod::{condition, is_ready};
use balsa_checks::record::{Micros, SECOND};
use balsa_rest::drain::full_name;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::recovery::{AFTER_START, Trouble};

/// The exit code after SIGKILL.
const KILLED: i32 = 137;
/// A pod that became ready later than this after its start had probably been ready before.
const LONGEST_START: Micros = 300 * SECOND;
/// A container that ran for longer is not taken to be in a crash loop.
const LONGEST_LOOP: Micros = 120 * SECOND;

/// Ready, and not terminating.
pub fn is_serving(pod: &Pod) -> bool {
    is_ready(pod) && pod.metadata.deletion_timestamp.is_none()
}

/// Those of init containers too.
pub fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.iter().flat_map(|status| [&status.init_container_statuses, &status.container_statuses]).flatten().flatten()
}

pub fn last_exit(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    container.last_state.as_ref()?.terminated.as_ref()
}

pub fn waiting_reason(container: &ContainerStatus) -> Option<&str> {
    container.state.as_ref()?.waiting.as_ref()?.reason.as_deref()
}

fn between(from: Option<&Time>, to: Option<&Time>) -> Option<Micros> {
    Micros::try_from(to?.0.as_microsecond() - from?.0.as_microsecond()).ok()
}

fn start_time(pod: &Pod) -> Option<Micros> {
    let ready = condition(pod, "Ready").filter(|_| is_ready(pod))?.last_transition_time.as_ref();
    let states = || containers(pod).filter_map(|container| container.state.as_ref());
    let running = states().filter_map(|state| between(state.running.as_ref()?.started_at.as_ref(), ready)).min()?;
    let inits = states().filter_map(|state| state.terminated.as_ref());
    let inits: Micros = inits.filter_map(|init| between(init.started_at.as_ref(), init.finished_at.as_ref())).sum();
    Some(inits + running).filter(|time| *time <= LONGEST_START)
}

/// The time to allow for the replacement of one of these pods: 15 s, its grace period (at least 30 s), and twice its start.
pub fn time_to_recover(pods: &[Pod]) -> Micros {
    let mut starts: Vec<Micros> = pods.iter().filter_map(start_time).collect();
    starts.sort_unstable();
    // The median, since a probe that failed once makes a start look long.
    let measured = starts.get(starts.len().saturating_sub(1) / 2).copied().unwrap_or(0);
    let specs = || pods.iter().filter_map(|pod| pod.spec.as_ref());
    let probes = specs().flat_map(|spec| &spec.containers).flat_map(|own| [&own.startup_probe, &own.readiness_probe]).flatten();
    let delay = probes.filter_map(|probe| probe.initial_delay_seconds).max().unwrap_or(0);
    let start = measured.max(Micros::from(delay.unsigned_abs()) * SECOND).min(LONGEST_START);
    let grace = specs().filter_map(|spec| spec.termination_grace_period_seconds).max().unwrap_or(0);
    (15 + grace.clamp(30, 300).unsigned_abs()) * SECOND + 2 * start
}

/// Compares each look at a group of pods with the earlier ones.
#[derive(Default)]
pub struct Replicas {
    /// By the pod's UID and the container's name.
    seen: BTreeMap<(String, String), Seen>,
}

struct Seen {
    restarts: i32,
    /// Whether its present run began after the first look.
    is_new: bool,
    /// How many of such runs in a row ended with an error of their own.
    crashes: usize,
}

impl Replicas {
    /// The trouble if fewer than `wanted` are ready, or a container has started since the last look. `others_are_ready`: no other
    /// pod is down that these might depend on.
    pub fn look(&mut self, at: Micros, pods: &[Pod], wanted: usize, others_are_ready: bool) -> Option<Trouble> {
        let is_first = self.seen.is_empty();
        let mut trouble = Trouble { at, stable_for: AFTER_START, ..Trouble::default() };
        let ready = pods.iter().filter(|pod| is_serving(pod)).count();
        let mut parts = Vec::new();
        if ready < wanted {
            parts.push(format!("{ready} of {wanted} pods were ready"));
            trouble.pods.extend(pods.iter().filter(|pod| !is_serving(pod)).map(full_name));
        }
        for (pod, container) in pods.iter().flat_map(|pod| containers(pod).map(move |container| (pod, container))) {
            let name = pod.metadata.name.as_deref().unwrap_or_default();
            let key = (pod.metadata.uid.clone().unwrap_or_default(), container.name.clone());
            let seen = self.seen.entry(key).or_insert(Seen { restarts: container.restart_count, is_new: !is_first, crashes: 0 });
            let has_restarted = container.restart_count > seen.restarts;
            let exit = last_exit(container);
            // Faults and failed liveness probes end a container with a signal, or let it exit with 0.
            let crash =
                exit.filter(|exit| ![0, KILLED, 143].contains(&exit.exit_code) || exit.reason.as_deref() == Some("OOMKilled"));
            if has_restarted {
                let unforced = crash.or_else(|| exit.filter(|exit| exit.exit_code != KILLED)).filter(|_| seen.is_new);
                let ran = unforced.and_then(|exit| between(exit.started_at.as_ref(), exit.finished_at.as_ref()));
                trouble.crashed_after = trouble.crashed_after.max(ran.filter(|ran| *ran <= LONGEST_LOOP).unwrap_or(0));
                let crashes = if crash.is_some() && seen.is_new { seen.crashes + 1 } else { 0 };
                *seen = Seen { restarts: container.restart_count, is_new: true, crashes };
                trouble.pods.push(full_name(pod));
            }
            let is_down = ready < wanted && waiting_reason(container).is_some();
            let code = exit.map(|exit| format!(" with exit code {}", exit.exit_code)).unwrap_or_default();
            // A container that waits has crashed once more than it has restarted.
            if (has_restarted || is_down) && crash.is_some() && seen.crashes + usize::from(!has_restarted) >= 2 {
                trouble.is_certain = others_are_ready;
                parts.push(format!("{name} kept failing{code}"));
            } else if has_restarted {
                parts.push(format!("{name} had ended{code} and restarted"));
            } else if ready < wanted && !container.ready && parts.len() == 1 {
                parts.push(format!("{name} was not"));
            }
        }
        parts.truncate(3);
        (!parts.is_empty()).then(|| Trouble { text: parts.join("; "), ..trouble })
    }
}

#[cfg(test)]
pub mod tests {
    use serde_json::{from_value, json};

    use super::*;

    /// A ready pod that took a minute to start. Its last run took 30 s.
    pub fn pod(restarts: i32, exit_code: i32) -> Pod {
        let last = json!({"exitCode": exit_code, "startedAt": "2026-01-01T00:00:00Z", "finishedAt": "2026-01-01T00:00:30Z"});
        let container = json!({"name": "c", "image": "", "imageID": "", "ready": true, "restartCount": restarts,
            "state": {"running": {"startedAt": "2026-01-01T00:01:00Z"}}, "lastState": {"terminated": last}});
        let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:02:00Z"});
        let status = json!({"conditions": [ready], "containerStatuses": [container], "podIP": "10.0.0.1"});
        from_value(json!({"metadata": {"namespace": "a", "name": "db-0", "uid": "1"}, "status": status})).unwrap()
    }

    #[test]
    fn a_restart_between_two_looks_is_trouble_and_a_crash_loop_is_certain() {
        let mut replicas = Replicas::default();
        let mut look = |restarts, code, others| replicas.look(0, &[pod(restarts, code)], 1, others);
        assert!(look(3, 1, true).is_none());
        assert_eq!(look(4, KILLED, true).unwrap().crashed_after, 0);
        assert!(look(4, KILLED, true).is_none());
        let crash = look(5, 1, true).unwrap();
        assert_eq!((crash.crashed_after, crash.is_certain), (30 * SECOND, false));
        assert!(look(6, 1, true).unwrap().is_certain);
        assert!(!look(7, 1, false).unwrap().is_certain);
    }

    #[test]
    fn the_limit_grows_with_the_start_time() {
        assert_eq!(time_to_recover(&[]), 45 * SECOND);
        assert_eq!(time_to_recover(&[pod(0, 0)]), 165 * SECOND);
    }
}
