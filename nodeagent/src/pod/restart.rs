//! Whether a container that ended is started again, and how long it waits first.
//!
//! Pure. The first restart is immediate; then the wait doubles from 10 s to 5 min, counted from the moment the last
//! instance ended; a container that did well for 10 minutes starts over. Image pulls wait by the same rule, counted
//! from the failure. A node may have a smaller longest wait; a pod may say its own first and longest wait of restarts
//! by the annotations `balsa.dev/restart-backoff-initial` and `balsa.dev/restart-backoff-max` (Kubernetes has no such
//! thing): `500ms`, `10s`, `1m30s`, from 100 ms to an hour.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, Pod};

use super::set_back;
use crate::view::{self, RestartPolicy, Role, after, since};

/// The first wait, where nobody says otherwise.
pub const INITIAL: Duration = Duration::from_secs(10);
/// The longest wait, where nobody says otherwise.
pub const MAX: Duration = Duration::from_secs(300);
/// What did well for so long has no past.
const FORGOTTEN: Duration = Duration::from_secs(600);
/// A pod's own first wait.
const INITIAL_ANNOTATION: &str = "balsa.dev/restart-backoff-initial";
/// A pod's own longest wait.
const MAX_ANNOTATION: &str = "balsa.dev/restart-backoff-max";
/// What a pod may choose.
const CHOICE: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(3600));

/// The first wait and the longest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// After the second end.
    pub initial: Duration,
    /// After many.
    pub max: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self { initial: INITIAL, max: MAX }
    }
}

impl Limits {
    /// Those of a node with its own longest wait.
    pub fn with_max(max: Duration) -> Self {
        Self { initial: INITIAL.min(max), max }
    }

    /// Those that count for a pod on a node with these. What is no duration is as if it were not there.
    #[must_use]
    pub fn of(self, pod: &Pod) -> Self {
        let annotation = |name: &str| {
            let text = pod.metadata.annotations.as_ref()?.get(name)?;
            duration(text).map(|given| given.clamp(CHOICE.0, CHOICE.1))
        };
        let (initial, max) = (annotation(INITIAL_ANNOTATION), annotation(MAX_ANNOTATION));
        let max = max.unwrap_or(self.max).max(initial.unwrap_or_default());
        Self { initial: initial.unwrap_or(self.initial).min(max), max }
    }
}

/// A duration above zero.
fn duration(text: &str) -> Option<Duration> {
    balsa_api::duration::parse(text.trim()).ok().filter(|duration| !duration.is_zero())
}

/// How long something that fails again and again has to wait.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backoff {
    /// The wait in force.
    pub delay: Duration,
    /// When it was last raised.
    pub updated_at: Timestamp,
    /// For which container spec; another spec starts over.
    pub spec_hash: String,
}

impl Backoff {
    fn expired(&self, at: Timestamp) -> bool {
        since(self.updated_at, at) > FORGOTTEN.max(self.delay * 2)
    }
}

/// If the thing that last failed at `failed_at` must still wait at `now`: (the whole wait, until when).
pub fn waits(
    backoff: Option<&Backoff>,
    spec_hash: &str,
    failed_at: Timestamp,
    now: Timestamp,
) -> Option<(Duration, Timestamp)> {
    if set_back::is_ahead(failed_at, now) {
        return None;
    }
    let backoff = backoff.filter(|backoff| backoff.spec_hash == spec_hash && !backoff.expired(failed_at))?;
    let until = after(failed_at, backoff.delay);
    (now < until).then_some((backoff.delay, until))
}

/// The back-off after one more attempt, made at `now` for a failure at `failed_at`.
pub fn raised(
    backoff: Option<&Backoff>,
    spec_hash: &str,
    failed_at: Timestamp,
    now: Timestamp,
    limits: Limits,
) -> Backoff {
    let delay = match backoff {
        Some(old) if old.spec_hash == spec_hash && !old.expired(failed_at) => (old.delay * 2).min(limits.max),
        _ => limits.initial,
    };
    Backoff { delay, updated_at: now, spec_hash: spec_hash.to_owned() }
}

/// What an agent that has just started assumes of a container that has been restarted `restarts` times, the last time
/// at `started_at`: never a shorter wait than the one that was in force.
pub fn rebuilt(restarts: u32, started_at: Timestamp, spec_hash: &str, limits: Limits) -> Option<Backoff> {
    let doublings = restarts.checked_sub(1)?;
    let delay = limits.initial.saturating_mul(1 << doublings.min(16)).min(limits.max);
    Some(Backoff { delay, updated_at: started_at, spec_hash: spec_hash.to_owned() })
}

/// `10s`, `2m40s`, `5m0s`, `500ms`: as messages write a wait.
pub fn display(wait: Duration) -> String {
    let seconds = wait.as_secs();
    if seconds == 0 && !wait.is_zero() {
        return format!("{}ms", wait.as_millis());
    }
    match seconds / 60 {
        0 => format!("{seconds}s"),
        minutes => format!("{minutes}m{}s", seconds % 60),
    }
}

/// Whether a container that ended with `exit_code` is to be started again.
pub fn wanted(pod: &Pod, role: Role, container: &Container, exit_code: i32) -> bool {
    match role {
        Role::Sidecar => true,
        Role::Ephemeral => false,
        Role::Init if !has_own_policy(container) => {
            exit_code != 0 && view::restart_policy(pod) != RestartPolicy::Never
        }
        Role::Init => exit_code != 0 && own_policy(pod, container, exit_code),
        Role::App => own_policy(pod, container, exit_code),
    }
}

/// Whether a container's policy, or else its pod's, restarts it when it has failed.
pub fn after_failure(pod: &Pod, container: &Container) -> bool {
    match &container.restart_policy {
        Some(own) => own != "Never",
        None => view::restart_policy(pod) != RestartPolicy::Never,
    }
}

fn has_own_policy(container: &Container) -> bool {
    container.restart_policy.is_some()
}

/// What a container's own rules say of its end; the first that fits counts. Rules go with a policy of the container's
/// own.
pub fn rule(container: &Container, exit_code: i32) -> Option<&str> {
    container.restart_policy.as_ref()?;
    let mut rules = container.restart_policy_rules.iter().flatten();
    let fits = rules.find(|rule| {
        rule.exit_codes.as_ref().is_some_and(|codes| {
            let named = codes.values.iter().flatten().any(|value| *value == exit_code);
            if codes.operator == "NotIn" { !named } else { named }
        })
    });
    fits.map(|rule| rule.action.as_str())
}

/// Whether a container's rules, its policy or its pod's restart it, whatever its role. The API server asks the same before it lets
/// a terminated container run again.
pub fn own_policy(pod: &Pod, container: &Container, exit_code: i32) -> bool {
    let ruled = matches!(rule(container, exit_code), Some("Restart" | "RestartAllContainers"));
    let policy = match &container.restart_policy {
        Some(own) => RestartPolicy::parse(Some(own)),
        None => view::restart_policy(pod),
    };
    ruled
        || match policy {
            RestartPolicy::Always => true,
            RestartPolicy::OnFailure => exit_code != 0,
            RestartPolicy::Never => false,
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + seconds).unwrap()
    }

    #[test]
    fn waits_double_from_ten_seconds_to_five_minutes() {
        let mut backoff = None;
        let mut now = at(0);
        let mut delays = Vec::new();
        for _ in 0..8 {
            let exited = now;
            if let Some((_, until)) = waits(backoff.as_ref(), "h", exited, now) {
                now = until;
            }
            delays.push(since(exited, now).as_secs());
            backoff = Some(raised(backoff.as_ref(), "h", exited, now, Limits::default()));
            now = after(now, Duration::from_secs(1));
        }
        assert_eq!(delays, [0, 10, 20, 40, 80, 160, 300, 300]);
    }

    #[test]
    fn a_clock_that_was_set_back_makes_no_wait_longer() {
        let backoff = raised(None, "h", at(3600), at(3600), Limits::default());
        assert!(waits(Some(&backoff), "h", at(3600), at(3601)).is_some());
        assert_eq!(waits(Some(&backoff), "h", at(3600), at(0)), None, "an hour is not waited for ten seconds");
    }

    #[test]
    fn ten_good_minutes_and_a_new_image_start_over() {
        let old = Backoff { delay: MAX, updated_at: at(0), spec_hash: "h".to_owned() };
        assert!(waits(Some(&old), "h", at(30), at(31)).is_some());
        assert_eq!(waits(Some(&old), "h", at(601), at(602)), None, "ran for more than ten minutes");
        assert_eq!(raised(Some(&old), "h", at(601), at(602), Limits::default()).delay, INITIAL);
        assert_eq!(waits(Some(&old), "other", at(30), at(31)), None, "another image");
        assert_eq!(raised(Some(&old), "other", at(30), at(31), Limits::default()).delay, INITIAL);
    }

    #[test]
    fn a_restarted_agent_never_shortens_the_wait() {
        let rebuilt = |restarts| rebuilt(restarts, at(0), "h", Limits::default()).map(|backoff| backoff.delay);
        assert_eq!(rebuilt(0), None);
        assert_eq!(rebuilt(1), Some(INITIAL));
        assert_eq!(rebuilt(4), Some(Duration::from_secs(80)));
        assert_eq!(rebuilt(400), Some(MAX));
    }

    #[test]
    fn a_pod_and_a_node_may_choose() {
        let pod = |initial: &str, max: &str| -> Pod {
            let annotations = serde_json::json!({ INITIAL_ANNOTATION: initial, MAX_ANNOTATION: max });
            serde_json::from_value(serde_json::json!({ "metadata": { "annotations": annotations } })).unwrap()
        };
        let of = |node: Limits, initial: &str, max: &str| {
            let limits = node.of(&pod(initial, max));
            format!("{} {}", display(limits.initial), display(limits.max))
        };
        assert_eq!(of(Limits::default(), "", "soon"), "10s 5m0s");
        assert_eq!(of(Limits::default(), "1s", "20s"), "1s 20s");
        assert_eq!(of(Limits::default(), "", "5s"), "5s 5s");
        assert_eq!(of(Limits::default(), "10m", ""), "10m0s 10m0s");
        assert_eq!(of(Limits::default(), "1ms", "99h"), "100ms 60m0s");
        assert_eq!(of(Limits::with_max(Duration::from_secs(4)), "", ""), "4s 4s");
        assert_eq!(duration("1h2m3.5s"), Some(Duration::from_millis(3_723_500)));
        for bad in ["5", "s", "-1s", "1d", "1..5s", "0s", ""] {
            assert_eq!(duration(bad), None, "{bad}");
        }
    }

    #[test]
    fn a_containers_own_rules_come_before_its_policy() {
        let container: Container = serde_json::from_value(serde_json::json!({ "name": "c", "restartPolicy": "Never",
            "restartPolicyRules": [
                { "action": "RestartAllContainers", "exitCodes": { "operator": "In", "values": [88] } },
                { "action": "Restart", "exitCodes": { "operator": "NotIn", "values": [0, 1] } }] }))
        .unwrap();
        assert_eq!(rule(&container, 88), Some("RestartAllContainers"));
        assert_eq!(rule(&container, 42), Some("Restart"));
        assert_eq!(rule(&container, 1), None);
        assert!(own_policy(&Pod::default(), &container, 42) && !own_policy(&Pod::default(), &container, 1));
        let ruleless = Container { restart_policy: None, ..container };
        assert_eq!(rule(&ruleless, 42), None, "rules without a policy are nobody's");
    }

    #[test]
    fn durations_as_messages_write_them() {
        for (seconds, text) in [(10, "10s"), (40, "40s"), (80, "1m20s"), (160, "2m40s"), (300, "5m0s")] {
            assert_eq!(display(Duration::from_secs(seconds)), text);
        }
    }
}
