//! What a drawn round expects of an application, so that it does not fail for what no system could avoid. Pure.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;

use super::groups::Group;
use super::round::{self, Round};
use crate::experiment::check::{Check, Expect, When};
use crate::experiment::{Experiment, MAX_CHECKS};
use crate::values::{MAX_DURATION, Span};

/// How long an outage may go on after a round, for checks without `within`.
const RECOVERY: Duration = Duration::from_secs(120);
/// A round goes on for this long after its last fault: replicas may discard writes only when they meet again.
const TAIL: Duration = Duration::from_secs(8);

/// How long a node may keep a container waiting after this round. The second restart waits 10 s, and each later one twice as
/// long, up to 5 minutes. So the earlier rounds' restarts delay a recovery, whatever the application does.
pub fn back_off(pods: &[Pod], round: &Round) -> Duration {
    let mut containers = pods.iter().flat_map(|pod| &pod.spec).flat_map(|spec| &spec.containers);
    // A liveness probe goes on restarting a container for as long as it is isolated or frozen.
    let by_probes = if containers.any(|container| container.liveness_probe.is_some()) { 3 } else { 0 };
    let by_faults = u32::from(round.faults.iter().any(|fault| fault.kind.can_hold_down()));
    let statuses = pods.iter().flat_map(|pod| &pod.status).flat_map(|status| status.container_statuses.iter().flatten());
    let earlier = statuses.map(|status| status.restart_count.unsigned_abs()).max().unwrap_or(0);
    match (earlier + by_probes + by_faults).checked_sub(2) {
        Some(doublings) => Duration::from_secs((10 << doublings.min(5)).min(300)),
        None => Duration::ZERO,
    }
}

/// Whether a check's limits on failures do not count in a round. The default, that nothing fails, never does: some requests
/// reach a pod before anything can know that it is gone.
pub fn are_lifted(check: &Check, round: &Round) -> bool {
    if check.expect.has_limits() { !round.is_mild } else { check.requests().is_some() || check.when == Some(When::During) }
}

/// The checks and the length of a round.
pub fn apply(base: &Experiment, groups: &[Group], round: &Round, back_off: Duration) -> (Vec<Check>, Duration) {
    // A share of failed requests is of the whole round, so a round in which it counts must not be much shorter than others.
    let least = if round.is_mild && round.faults.iter().all(|fault| fault.is_instant()) { 4 * TAIL } else { TAIL };
    let duration = round::end(&round.faults) + least;
    let mut checks = base.checks.clone();
    for check in &mut checks {
        let recovery = check.expect.within.map_or(RECOVERY, |within| within.0) + back_off;
        if are_lifted(check, round) {
            let longest_outage = Some(Span((duration + recovery).min(MAX_DURATION)));
            check.expect = Expect { success: None, latency: None, longest_outage, ..check.expect };
        }
        if let Some(within) = &mut check.expect.within {
            within.0 = recovery.min(MAX_DURATION);
        }
    }
    // The last reads and the next round need all replicas back.
    for owner in groups.iter().filter(|group| group.is_ready).flat_map(|group| &group.owner) {
        if checks.len() < MAX_CHECKS && base.checks.iter().all(|check| check.ready.as_ref() != Some(owner)) {
            checks.push(Check { ready: Some(owner.clone()), ..Check::default() });
        }
    }
    (checks, duration)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::fault::Kind;

    fn crash(is_mild: bool) -> Round {
        Round { is_mild, ..Round::new(String::new(), vec![round::fault(2, Kind::Kill, "pod:a".parse().unwrap(), 50)]) }
    }

    #[test]
    fn written_limits_hold_only_while_other_replicas_can_serve() {
        let text =
            "checks: [{http: {service: a}, expect: {success: 99%}}, {tcp: {service: a}}, {ready: sts/a, expect: {within: 9s}}]";
        let base = Experiment::parse_for_search("a", text.as_bytes()).unwrap();
        let groups = ["sts/a", "sts/b"].map(|owner| Group { owner: owner.parse().ok(), is_ready: true, ..Group::default() });
        let checks = |is_mild| apply(&base, &groups, &crash(is_mild), Duration::from_secs(20)).0;
        assert_eq!(checks(true)[0].expect.limits().success, Some(990_000));
        for lifted in [&checks(false)[0], &checks(true)[1]].map(|check| check.expect.limits()) {
            assert_eq!((lifted.success, lifted.outage), (None, Some(200_000_000)));
        }
        assert_eq!(checks(true)[2].expect.within, "29s".parse().ok());
        assert_eq!(Vec::from_iter(checks(true)[3..].iter().map(|check| check.ready.clone())), [groups[1].owner.clone()]);
    }

    #[test]
    fn earlier_restarts_extend_the_time_to_recover() {
        let after = |restarts: i32| {
            let pod = from_value(json!({"status": {"containerStatuses": [{"restartCount": restarts}]}})).unwrap();
            back_off(&[pod], &crash(false)).as_secs()
        };
        assert_eq!([0, 1, 3, i32::MAX].map(after), [0, 10, 40, 300]);
    }
}
