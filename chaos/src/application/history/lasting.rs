//! Whether the recovery of a history lasts, by the rule of all checks (`../recovery.rs`): its pods stay ready without restarts, and
//! its operations succeed about as often as before the faults. Pure.

use std::collections::BTreeSet;

use balsa_checks::application::{History, rate};
use balsa_checks::record::{Micros, SECOND};
use balsa_rest::drain::full_name;
use k8s_openapi::api::core::v1::Pod;

use crate::application::recovery::{AFTER_FAILURES, Recovery, Trouble};
use crate::application::replicas::{Replicas, is_serving};

/// A timeout that a busy machine causes does not come sooner than this.
const QUICK: Micros = SECOND / 2;

/// One look at the application.
pub struct Look<'a> {
    pub at: Micros,
    pub pods: &'a [Pod],
    /// Those in which clients run, as `namespace/name`.
    pub own: BTreeSet<String>,
    /// No more of the other pods are down than at the start.
    pub others_are_ready: bool,
    /// The status of one of its own pods is outdated.
    pub is_stale: bool,
}

pub struct Lasting {
    pub recovery: Recovery,
    first_fault: Micros,
    own: Replicas,
    others: Replicas,
    ready_before: Option<usize>,
    last_shortfall: Option<Micros>,
}

impl Lasting {
    pub fn new(recovery: Recovery, first_fault: Micros) -> Self {
        Self {
            recovery,
            first_fault,
            own: Replicas::default(),
            others: Replicas::default(),
            ready_before: None,
            last_shortfall: None,
        }
    }

    pub fn note(&mut self, history: &History, look: &Look<'_>) {
        let Look { at, others_are_ready, .. } = *look;
        let (own, others): (Vec<Pod>, Vec<Pod>) = look.pods.iter().cloned().partition(|pod| look.own.contains(&full_name(pod)));
        let ready = own.iter().filter(|pod| is_serving(pod)).count();
        // A standby need not be ready, and nothing replaces a pod without a controller.
        let wanted = (*self.ready_before.get_or_insert(ready)).min(own.len());
        if let Some(shortfall) = rate::shortfall(history, self.first_fault, at) {
            self.last_shortfall = Some(shortfall.at);
            // On a busy machine transactions overlap for longer, so more of them conflict.
            let may_be_load = shortfall.slowest >= QUICK || shortfall.may_be_conflicts;
            let is_certain = !may_be_load && others_are_ready && ready >= wanted;
            self.recovery.failed(Trouble {
                at: shortfall.at,
                text: shortfall.text,
                stable_for: AFTER_FAILURES,
                is_certain,
                ..Trouble::default()
            });
        }
        // The database may run in other pods than its clients. A restart there counts if operations have failed with it.
        let has_just_failed = self.last_shortfall.is_some_and(|last| at <= last + AFTER_FAILURES);
        let restart = self.others.look(at, &others, 0, false).filter(|_| has_just_failed);
        for trouble in restart.into_iter().chain(self.own.look(at, &own, wanted, others_are_ready)) {
            self.recovery.failed(trouble);
        }
        if let Some(success) = history.successes().next_back().filter(|_| !look.is_stale) {
            self.recovery.succeeded(history.in_run(success.called).min(at));
        }
    }
}

#[cfg(test)]
mod tests {
    use balsa_checks::Problem;
    use balsa_checks::application::{Access, Completion, Function};

    use super::*;
    use crate::application::load::Load;
    use crate::application::load::tests::constant;
    use crate::application::recovery::Moment;
    use crate::application::replicas::tests::pod;
    use crate::experiment::check::Expect;

    /// The pod `a/db-0` is killed at 5 s. For each tenth of a second, `state` tells whether a write succeeds and how often that pod
    /// has restarted. Returns the second of the verdict, and its problem.
    fn verdict(client: &str, state: fn(u64) -> (bool, i32)) -> (u64, Option<Problem>) {
        verdict_under(&Load::default(), Function::Add, client, state)
    }

    fn verdict_under(load: &Load, function: Function, client: &str, state: fn(u64) -> (bool, i32)) -> (u64, Option<Problem>) {
        let mut lasting = Lasting::new(Recovery::new(&Expect::default(), 0).allowing_relapses(), 5 * SECOND);
        let mut history = History { clients: vec![client.to_owned()], ..History::default() };
        for tenth in 1.. {
            let now = tenth * SECOND / 10;
            let (succeeds, restarts) = state(tenth);
            let completion = if succeeds { Completion::Ok } else { Completion::Fail };
            history.accesses.push(Access { completion, returned: now, ..Access::new(0, function, tenth.into(), now - 1) });
            let pods = [pod(restarts, if restarts > 1 { 1 } else { 137 })];
            lasting.note(
                &history,
                &Look { at: now, pods: &pods, own: [client.to_owned()].into(), others_are_ready: true, is_stale: false },
            );
            let moment = Moment { now, healed: 5 * SECOND, back_off: 0, last_exit: 0, is_between_faults: false, load };
            let judgement = lasting.recovery.judge(moment, "");
            if judgement.is_final {
                return (now / SECOND, judgement.result.err());
            }
        }
        unreachable!("the loop has no end")
    }

    #[test]
    fn a_recovery_has_to_last_wherever_the_client_runs() {
        let sound = |tenth| (!(50..70).contains(&tenth), i32::from(tenth >= 70));
        let dies_after_15_s = |tenth: u64| (tenth < 50 || (tenth - 50) % 170 >= 20, (tenth as i32 + 100) / 170);
        let read_only_after_12_s = |tenth| (!(50..70).contains(&tenth) && tenth < 190, i32::from(tenth >= 70));
        let refuses_nine_in_ten = |tenth| (tenth < 50 || tenth % 10 == 0, i32::from(tenth >= 70));
        for client in ["a/db-0", "a/client"] {
            assert_eq!(verdict(client, sound), (27, None));
            for broken in [dies_after_15_s, read_only_after_12_s, refuses_nine_in_ten] {
                assert!(matches!(verdict(client, broken).1, Some(Problem::Violated(_))), "{client}");
            }
        }
    }

    #[test]
    fn a_busy_machine_explains_more_aborted_transactions_but_no_other_quick_failures() {
        let half = |tenth| (tenth < 50 || tenth % 2 == 0, 0);
        let problem = |demand, function, state| verdict_under(&constant(demand), function, "a/db-0", state).1;
        assert!(matches!(problem(4.0, Function::Txn, half), Some(Problem::Undecided(_))));
        assert!(matches!(problem(1.0, Function::Txn, half), Some(Problem::Violated(_))));
        assert!(matches!(problem(4.0, Function::Add, half), Some(Problem::Violated(_))));
        let (_, outage) = verdict_under(&constant(4.0), Function::Txn, "a/db-0", |tenth| (tenth < 50, 0));
        assert!(matches!(outage, Some(Problem::Violated(_))));
    }

    #[test]
    fn the_restarts_of_a_bystander_do_not_count() {
        assert_eq!(verdict("a/client", |tenth| (true, tenth as i32 / 30)), (10, None));
    }
}
