//! Waits for the wanted state, and watches that it stays.

use std::collections::BTreeSet;
use std::time::Duration;

use balsa_chaos::cluster::{Role, short_name};
use balsa_chaos::settle::{lagging_watchers, not_serving};
use balsa_chaos::values::micros;
use balsa_chaos::workload::Clients;
use balsa_checks::Operation;
use balsa_checks::record::{End, Lapse, Micros, SECOND};
use balsa_checks::simulated::kinds::Kind;
use balsa_simulator::retransmissions;
use tokio::time::sleep;

use super::recorder::Recorder;
use super::user::User;
use crate::journal::now;

const INTERVAL: Duration = Duration::from_secs(1);
const WATCH_EVERY_SECONDS: usize = 5;
/// The time for pods to start or stop in a healthy cluster.
const HEALTHY_LIMIT: Micros = 60 * SECOND;
/// Grace periods and back-offs that follow each other for longer than this do not end.
const LONGEST_WAIT: Micros = 1800 * SECOND;
/// The time from the arrival of a request to its write, in a healthy cluster.
const STORED_WITHIN: Micros = SECOND / 2;

pub struct Settling<'a> {
    pub clients: &'a Clients<'a>,
    pub recorder: &'a Recorder<'a>,
    pub user: &'a User<'a>,
    pub skew: Micros,
}

impl Settling<'_> {
    /// If it is not reached, that is left to the checks.
    pub async fn await_wanted_state(&self) {
        let deadline = now() + HEALTHY_LIMIT;
        while !self.recorder.look().is_empty() && now() < deadline {
            sleep(INTERVAL).await;
        }
    }

    /// The faults have just ended. A cluster that has settled must also be able to fill its nodes, and to empty them.
    pub async fn settle(&self, limit: Micros) -> End {
        let healed = now();
        let first = self.wait(healed, limit).await;
        let mut last = first.clone();
        for fills in [true, false] {
            if !last.unsettled.is_empty() || !last.leftovers.is_empty() {
                break;
            }
            let asked = if fills { self.user.fill_nodes().await } else { self.user.empty_nodes().await };
            last = self.wait(healed, HEALTHY_LIMIT).await;
            last.unsettled.extend(asked.err().map(|error| format!("{error:#}")));
        }
        End { limit: first.limit, settled: first.settled, ..last }
    }

    /// The limit does not count the time in which Kubernetes waits on purpose.
    async fn wait(&self, healed: Micros, limit: Micros) -> End {
        let start = now();
        let mut waited = 0;
        let mut previous = start;
        loop {
            let mut unsettled = Vec::from_iter(self.user.finish().await.err().map(|error| format!("a request fails: {error:#}")));
            unsettled.extend(self.lagging(healed));
            let mut lapses = self.recorder.look();
            if unsettled.is_empty() && lapses.is_empty() {
                unsettled = not_serving(self.clients.stores, self.clients.apiservers).await;
            }
            let leftovers = self.recorder.leftovers().await;
            let at = now();
            if lapses.iter().any(|lapse| at < lapse.from.max(healed) + lapse.difference.longest_wait(self.skew)) {
                waited = (waited + at - previous).min(LONGEST_WAIT + self.skew);
            }
            if (unsettled.is_empty() && lapses.is_empty() && leftovers.is_empty()) || at > start + limit + waited {
                // The oldest is the likeliest cause of the others.
                lapses.sort_by_key(|lapse| lapse.from);
                let unsettled_pods =
                    lapses.iter().filter_map(|lapse| Some(short_name(lapse.difference.pod.as_ref()?).to_owned())).collect();
                unsettled.extend(lapses.into_iter().map(|lapse| lapse.difference.text));
                let limit = limit + waited;
                return End {
                    healed,
                    limit,
                    settled: [previous, at],
                    at,
                    unsettled,
                    unsettled_pods,
                    leftovers,
                    ..End::default()
                };
            }
            previous = at;
            sleep(INTERVAL * if at > start + HEALTHY_LIMIT { 5 } else { 1 }).await;
        }
    }

    /// The leaders and nodes that have not renewed their Leases since the faults, and the watchers that have not caught up.
    fn lagging(&self, healed: Micros) -> Vec<String> {
        let nodes = self.recorder.select(&|object| object.is(Kind::Node));
        let mut leases = Vec::from_iter([Role::Scheduler, Role::Controllers].into_iter().filter_map(Role::lease));
        leases.extend(nodes.iter().map(|node| node.name()));
        leases.retain(|lease| self.recorder.renewed(lease) < healed);
        let mut found = Vec::from_iter(leases.iter().map(|lease| format!("Lease {lease} is not renewed")));
        found.extend(lagging_watchers(&self.clients.record.lock(), &|prefix| self.recorder.last_revision(prefix, healed)));
        found
    }

    /// Returns for how many seconds it has watched, and what went wrong then.
    pub async fn watch(&self, seconds: usize) -> (usize, Vec<Operation>) {
        loop {
            let (watched, relapses) = self.watch_until_relapse(seconds).await;
            let last_look = now().saturating_sub(WATCH_EVERY_SECONDS as Micros * SECOND);
            if relapses.is_empty() || !is_late_request(self.recorder.first_change_since(last_look), &retransmissions()) {
                return (watched, relapses);
            }
            self.await_wanted_state().await;
        }
    }

    async fn watch_until_relapse(&self, seconds: usize) -> (usize, Vec<Operation>) {
        let pods =
            || self.recorder.select(&|object| object.pod().is_some()).into_iter().map(|pod| (pod.title(), pod.uid().to_owned()));
        let settled = BTreeSet::from_iter(pods());
        for watched in (WATCH_EVERY_SECONDS..=seconds).step_by(WATCH_EVERY_SECONDS) {
            sleep(Duration::from_secs(WATCH_EVERY_SECONDS as u64)).await;
            let mut found = Vec::from_iter(self.recorder.look().into_iter().map(|Lapse { difference, .. }| difference.text));
            found.extend(settled.symmetric_difference(&pods().collect()).map(|(pod, _)| format!("{pod} has come or gone")));
            if !found.is_empty() {
                return (watched, found.into_iter().map(|text| Operation::at(now(), "cluster", text)).collect());
            }
        }
        (seconds, Vec::new())
    }
}

/// Whether a change may come from a request that a fault has held up. That can arrive even after its process is gone.
fn is_late_request(changed: Option<Micros>, retransmissions: &[Duration]) -> bool {
    let Some(changed) = changed else { return false };
    retransmissions.iter().map(|arrived| micros(*arrived)).any(|arrived| (arrived..=arrived + STORED_WITHIN).contains(&changed))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_just_after_a_retransmission_is_a_late_request() {
        let arrivals = [10, 20].map(Duration::from_secs);
        assert!(is_late_request(Some(10 * SECOND + 5000), &arrivals));
        for changed in [None, Some(10 * SECOND - 1), Some(11 * SECOND)] {
            assert!(!is_late_request(changed, &arrivals), "{changed:?}");
        }
    }
}
