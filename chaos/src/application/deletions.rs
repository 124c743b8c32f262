//! When deleted pods have exited. Until then they may go on serving, so the effect of their deletion is still to come. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use balsa_api::pod::is_terminal;
use balsa_checks::record::Micros;
use balsa_rest::drain::full_name;
use k8s_openapi::api::core::v1::Pod;

use super::recovery::WITHIN;
use super::replicas::time_to_recover;

#[derive(Default)]
pub struct Deletions {
    /// By UID, without those that were terminating from the start.
    pods: BTreeMap<String, Seen>,
    /// How long after the last fault an exit is awaited.
    limit: Micros,
}

struct Seen {
    name: String,
    /// The start of the last look at which it was not deleted.
    present_at: Micros,
    state: State,
}

enum State {
    Present,
    Terminating,
    /// The end of the first look that showed it.
    Exited(Micros),
}

impl Deletions {
    /// From the pods before the run: the first fault may come before the first look.
    pub fn new(pods: &[Pod]) -> Self {
        let mut deletions = Self { pods: BTreeMap::new(), limit: 2 * time_to_recover(pods).max(WITHIN) };
        deletions.look(0..0, pods);
        deletions
    }

    /// Notes a list of all pods, whose request took this time.
    pub fn look(&mut self, time: Range<Micros>, pods: &[Pod]) {
        let mut remaining = BTreeSet::new();
        for pod in pods {
            let uid = pod.metadata.uid.as_deref().unwrap_or_default();
            if pod.metadata.deletion_timestamp.is_none() {
                self.pods.insert(uid.to_owned(), Seen { name: full_name(pod), present_at: time.start, state: State::Present });
                remaining.insert(uid);
            } else if let Some(seen) = self.pods.get_mut(uid)
                && !is_terminal(pod)
            {
                seen.state = State::Terminating;
                remaining.insert(uid);
            }
        }
        for (uid, seen) in &mut self.pods {
            if !remaining.contains(uid.as_str()) && !matches!(seen.state, State::Exited(_)) {
                seen.state = State::Exited(time.end);
            }
        }
    }

    /// Leaves out what was deleted after the last fault, as by an autoscaler: that may never end.
    fn until(&self, healed: Micros) -> impl Iterator<Item = &Seen> {
        self.pods.values().filter(move |seen| seen.present_at <= healed)
    }

    /// The latest exit of a pod that was deleted before `healed`, or 0. While one is still awaited, it is `now`.
    pub fn last_exit(&self, healed: Micros, now: Micros) -> Micros {
        let exit = |seen: &Seen| match seen.state {
            State::Present => 0,
            State::Terminating => now,
            State::Exited(at) => at,
        };
        let last = self.until(healed).map(exit).max().unwrap_or(0);
        last.min(healed + self.limit)
    }

    /// A pod that was deleted before `healed`, and has not exited, or did so too late to be awaited.
    pub fn terminating(&self, healed: Micros) -> Option<&str> {
        let is_terminating = |seen: &&Seen| match seen.state {
            State::Present => false,
            State::Terminating => true,
            State::Exited(at) => at > healed + self.limit,
        };
        self.until(healed).find(is_terminating).map(|seen| seen.name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    /// A look every 10 µs, each taking 1. A pod is its name, with `-` if it is deleted, and `!` if it has also finished.
    /// Returns the terminating pod and the last exit, for faults that end at 5 µs and a limit of 25.
    fn after(looks: &[&str]) -> (Option<String>, Micros) {
        let pod = |word: &str| {
            let name = word.trim_end_matches(['-', '!']);
            let deleted = (name != word).then_some("2026-01-01T00:00:00Z");
            let phase = if word.ends_with('!') { "Failed" } else { "Running" };
            let metadata = json!({"namespace": "n", "name": name, "uid": name, "deletionTimestamp": deleted});
            from_value::<Pod>(json!({"metadata": metadata, "status": {"phase": phase}})).unwrap()
        };
        let mut deletions = Deletions { limit: 25, ..Deletions::default() };
        let mut now = 0;
        for (start, look) in (0..).step_by(10).zip(looks) {
            now = start + 1;
            deletions.look(start..now, &Vec::from_iter(look.split_whitespace().map(pod)));
        }
        (deletions.terminating(5).map(str::to_owned), deletions.last_exit(5, now))
    }

    #[test]
    fn a_deleted_pod_terminates_until_it_has_finished_or_is_gone() {
        assert_eq!(after(&["a b", "a- b"]), (Some("n/a".to_owned()), 11));
        assert_eq!(after(&["a b", "a- b", "b", "b"]), (None, 21));
        assert_eq!(after(&["a b", "a- b", "a! b", "b"]), (None, 21));
        assert_eq!(after(&["a b", "b", "b"]), (None, 11));
    }

    #[test]
    fn an_exit_is_awaited_only_up_to_the_limit() {
        let late = (Some("n/a".to_owned()), 30);
        assert_eq!(after(&["a", "a-", "a-", "a-"]), late);
        assert_eq!(after(&["a", "a-", "a-", ""]), late);
    }

    #[test]
    fn pods_deleted_before_the_run_or_after_the_last_fault_do_not_count() {
        assert_eq!(after(&["a- b c", "a- b c", "a- b-"]), (None, 0));
    }
}
