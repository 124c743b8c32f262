//! The stores' roles, terms and lag: now, from their answers to status requests; in the past, from their recorded steps. Pure.

use balsa_explain::health::{self, Outage, State};
use balsa_proto::etcd::etcdserverpb::StatusResponse;
use balsa_proto::observer::Step;
use serde::Serialize;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    Up,
    /// Its container does not run.
    Down,
    Unresponsive,
    #[default]
    Unknown,
}

impl Health {
    /// How a process is drawn.
    pub fn of(known: &health::Health, name: &str) -> Self {
        match known.state(name) {
            State::Down { .. } => Self::Down,
            // The container of a process that is held down runs, and waits.
            _ if known.faults.iter().any(|fault| fault.kills() && fault.stops(name)) => Self::Down,
            _ if known.is_stopped(name) => Self::Unresponsive,
            State::Slow | State::Silent | State::Refusing(_) => Self::Unresponsive,
            State::Serving | State::Leaderless => Self::Up,
            State::Unknown => Self::Unknown,
        }
    }

    pub fn is_silent(self) -> bool {
        matches!(self, Self::Down | Self::Unresponsive)
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    Leader,
    Follower,
    Leaderless,
    /// It claims to lead, but has no quorum, or another one leads in a later term.
    Isolated,
    #[default]
    Unknown,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Store {
    pub name: String,
    pub health: Health,
    pub role: Role,
    pub term: Option<u64>,
    pub lag: Option<u64>,
}

/// A store's latest answers.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Answers {
    latest: Option<StatusResponse>,
    /// Stores answer at different instants. Compared with the others' previous answers, one that keeps up has no lag.
    previous: Option<StatusResponse>,
}

impl Answers {
    /// Whether that changes anything.
    pub fn add(&mut self, answer: Option<StatusResponse>) -> bool {
        let before = self.clone();
        self.previous = std::mem::replace(&mut self.latest, answer);
        *self != before
    }
}

/// Corrects what the stores last said by what is known of them and their links.
fn corrected(mut stores: Vec<Store>, known: &health::Health) -> Vec<Store> {
    let newest = stores.iter().filter(|store| matches!(store.role, Role::Leader | Role::Follower)).map(|store| store.term).max();
    let lacks_quorum = known.outage() == Some(Outage::NoQuorum);
    for store in &mut stores {
        store.health = Health::of(known, &store.name);
        let is_cut_off = lacks_quorum || !known.reaches_majority(&store.name, |_| false);
        store.role = match store.role {
            _ if store.health.is_silent() && !matches!(known.state(&store.name), State::Refusing(_)) => Role::Unknown,
            Role::Leader if is_cut_off || Some(store.term) < newest => Role::Isolated,
            Role::Follower if lacks_quorum => Role::Leaderless,
            role => role,
        };
    }
    stores
}

pub fn present(known: &health::Health, answers: &[Answers]) -> Vec<Store> {
    let newest =
        answers.iter().filter_map(|answers| answers.previous.as_ref()).map(|status| status.raft_index).max().unwrap_or(0);
    let store = |(name, Answers { latest, .. }): (&String, &Answers)| Store {
        name: name.clone(),
        health: Health::Unknown,
        role: match latest {
            None => Role::Unknown,
            Some(status) if status.leader == 0 => Role::Leaderless,
            Some(status) if status.header.as_ref().is_some_and(|header| header.member_id == status.leader) => Role::Leader,
            Some(_) => Role::Follower,
        },
        term: latest.as_ref().map(|status| status.raft_term),
        lag: latest.as_ref().map(|status| newest.saturating_sub(status.raft_index)),
    };
    corrected(known.stores.iter().zip(answers).map(store).collect(), known)
}

/// The newest revision that a store has reported; `None` if none answers.
pub fn revision(answers: &[Answers]) -> Option<i64> {
    answers.iter().filter_map(|answers| answers.latest.as_ref()?.header.as_ref()).map(|header| header.revision).max()
}

/// What each store believed at a time, from the steps about [`balsa_proto::steps::LEADERS`].
pub fn past(known: &health::Health, steps: &[Step]) -> Vec<Store> {
    let store = |name: &String| {
        let report = health::last_report(steps, name, known.at_us);
        let role = report.map_or(Role::Unknown, |step| match step.targets.first() {
            None => Role::Leaderless,
            Some(leader) if leader == name => Role::Leader,
            Some(_) => Role::Follower,
        });
        Store { name: name.clone(), role, term: report.map(|step| step.term), ..Store::default() }
    };
    corrected(known.stores.iter().map(store).collect(), known)
}

#[cfg(test)]
mod tests {
    use balsa_proto::etcd::etcdserverpb::ResponseHeader;

    use super::*;

    /// Three stores, of which a fault has paused some.
    fn known(at_ms: i64, paused: &[&str]) -> health::Health {
        let targets = paused.iter().map(ToString::to_string).collect();
        health::Health {
            at_us: at_ms * 1000,
            stores: ["store1", "store2", "store3"].map(str::to_owned).to_vec(),
            faults: vec![health::Fault { kind: "pause".to_owned(), targets, is_active: true, ..Default::default() }],
            ..Default::default()
        }
    }

    fn answers(member_id: u64, leader: u64, raft_term: u64, indexes: [u64; 2]) -> Answers {
        let (header, mut answers) = (Some(ResponseHeader { member_id, ..ResponseHeader::default() }), Answers::default());
        indexes.into_iter().for_each(|raft_index| {
            answers.add(Some(StatusResponse { header, leader, raft_term, raft_index, ..Default::default() }));
        });
        answers
    }

    #[test]
    fn only_the_newest_term_has_a_leader_and_only_a_store_that_stays_behind_lags() {
        let stores =
            present(&known(0, &[]), &[answers(1, 1, 4, [90, 90]), answers(2, 2, 5, [100, 110]), answers(3, 2, 5, [99, 108])]);
        let shown = Vec::from_iter(stores.iter().map(|store| (store.role, store.lag)));
        assert_eq!(shown, [(Role::Isolated, Some(10)), (Role::Leader, Some(0)), (Role::Follower, Some(0))]);
    }

    #[test]
    fn a_store_that_stops_answering_no_longer_leads() {
        let mut leader = answers(1, 1, 4, [9, 9]);
        leader.add(None);
        assert_eq!(present(&known(0, &[]), &[leader])[0], Store { name: "store1".into(), ..Store::default() });
    }

    #[test]
    fn a_leader_is_isolated_if_its_followers_are_stopped_and_not_if_they_are_slow() {
        let all = [answers(1, 1, 4, [9, 9]), Answers::default(), Answers::default()];
        assert_eq!(present(&known(0, &["store2", "store3"]), &all)[0].role, Role::Isolated);
        assert_eq!(present(&known(0, &[]), &all)[0].role, Role::Leader);
    }

    #[test]
    fn the_past_has_what_each_store_last_reported() {
        let step = |second: i64, process: &str, term, leader: &[&str]| Step {
            began_us: second * 1_000_000,
            process: process.into(),
            term,
            targets: leader.iter().map(ToString::to_string).collect(),
            ..Step::default()
        };
        let steps = [
            step(1, "store1", 1, &["store1"]),
            step(1, "store2", 1, &["store1"]),
            step(5, "store2", 2, &[]),
            step(6, "store2", 2, &["store2"]),
        ];
        let roles = |at_ms| Vec::from_iter(past(&known(at_ms, &[]), &steps).into_iter().map(|store| store.role));
        assert_eq!(roles(2000), [Role::Leader, Role::Follower, Role::Unknown]);
        assert_eq!(roles(5500), [Role::Leader, Role::Leaderless, Role::Unknown]);
        assert_eq!(roles(7000), [Role::Isolated, Role::Leader, Role::Unknown]);
        let lost = past(&known(2000, &["store2", "store3"]), &steps);
        assert_eq!((lost[0].role, lost[1].role, lost[1].health), (Role::Isolated, Role::Unknown, Health::Unresponsive));
    }
}
