//! The stores' roles, terms and lag: now, from their answers to status requests; in the past, from their recorded steps. Pure.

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
    pub health: Health,
    latest: Option<StatusResponse>,
    /// Stores answer at different instants. Compared with the others' previous answers, one that keeps up has no lag.
    previous: Option<StatusResponse>,
}

impl Answers {
    /// Whether that changes anything.
    pub fn add(&mut self, answer: Result<StatusResponse, Health>) -> bool {
        let before = self.clone();
        self.health = answer.as_ref().map_or_else(|health| *health, |_| Health::Up);
        self.previous = std::mem::replace(&mut self.latest, answer.ok());
        *self != before
    }
}

/// Whether a majority of the stores is down or does not answer.
pub fn lack_quorum(stores: &[Store]) -> bool {
    stores.iter().filter(|store| store.health.is_silent()).count() > stores.len() / 2
}

fn mark_isolated(mut stores: Vec<Store>) -> Vec<Store> {
    let lack_quorum = lack_quorum(&stores);
    let newest = stores.iter().filter(|store| matches!(store.role, Role::Leader | Role::Follower)).map(|store| store.term).max();
    stores
        .iter_mut()
        .filter(|store| store.role == Role::Leader && (lack_quorum || Some(store.term) < newest))
        .for_each(|store| store.role = Role::Isolated);
    stores
}

pub fn present(names: &[String], answers: &[Answers]) -> Vec<Store> {
    let newest =
        answers.iter().filter_map(|answers| answers.previous.as_ref()).map(|status| status.raft_index).max().unwrap_or(0);
    let store = |(name, Answers { health, latest, .. }): (&String, &Answers)| Store {
        name: name.clone(),
        health: *health,
        role: match latest {
            None => Role::Unknown,
            Some(status) if status.leader == 0 => Role::Leaderless,
            Some(status) if status.header.as_ref().is_some_and(|header| header.member_id == status.leader) => Role::Leader,
            Some(_) => Role::Follower,
        },
        term: latest.as_ref().map(|status| status.raft_term),
        lag: latest.as_ref().map(|status| newest.saturating_sub(status.raft_index)),
    };
    mark_isolated(names.iter().zip(answers).map(store).collect())
}

/// The newest revision that a store has reported; `None` if none answers.
pub fn revision(answers: &[Answers]) -> Option<i64> {
    answers.iter().filter_map(|answers| answers.latest.as_ref()?.header.as_ref()).map(|header| header.revision).max()
}

/// What each store believed at a time, from the steps about [`balsa_proto::steps::LEADERS`].
pub fn past(names: &[String], steps: &[Step], at_ms: i64) -> Vec<Store> {
    let store = |name: &String| {
        let known = steps.iter().rfind(|step| step.process == *name && step.began_us / 1000 <= at_ms);
        let role = known.map_or(Role::Unknown, |step| match step.targets.first() {
            None => Role::Leaderless,
            Some(leader) if leader == name => Role::Leader,
            Some(_) => Role::Follower,
        });
        Store { name: name.clone(), role, term: known.map(|step| step.term), ..Store::default() }
    };
    mark_isolated(names.iter().map(store).collect())
}

#[cfg(test)]
mod tests {
    use balsa_proto::etcd::etcdserverpb::ResponseHeader;

    use super::*;

    fn names() -> Vec<String> {
        ["store1", "store2", "store3"].map(str::to_owned).to_vec()
    }

    fn answers(member_id: u64, leader: u64, raft_term: u64, indexes: [u64; 2]) -> Answers {
        let (header, mut answers) = (Some(ResponseHeader { member_id, ..ResponseHeader::default() }), Answers::default());
        indexes.into_iter().for_each(|raft_index| {
            answers.add(Ok(StatusResponse { header, leader, raft_term, raft_index, ..Default::default() }));
        });
        answers
    }

    #[test]
    fn only_the_newest_term_has_a_leader_and_only_a_store_that_stays_behind_lags() {
        let stores = present(&names(), &[answers(1, 1, 4, [90, 90]), answers(2, 2, 5, [100, 110]), answers(3, 2, 5, [99, 108])]);
        let shown = Vec::from_iter(stores.iter().map(|store| (store.role, store.lag)));
        assert_eq!(shown, [(Role::Isolated, Some(10)), (Role::Leader, Some(0)), (Role::Follower, Some(0))]);
    }

    #[test]
    fn a_store_that_stops_answering_no_longer_leads() {
        let mut leader = answers(1, 1, 4, [9, 9]);
        leader.add(Err(Health::Down));
        assert_eq!(present(&names(), &[leader])[0], Store { name: "store1".into(), health: Health::Down, ..Store::default() });
    }

    #[test]
    fn a_leader_with_silent_followers_is_isolated() {
        let silent = Answers { health: Health::Unresponsive, ..Answers::default() };
        assert_eq!(present(&names(), &[answers(1, 1, 4, [9, 9]), silent.clone(), silent])[0].role, Role::Isolated);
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
        let roles = |at_ms| Vec::from_iter(past(&names(), &steps, at_ms).into_iter().map(|store| store.role));
        assert_eq!(roles(2000), [Role::Leader, Role::Follower, Role::Unknown]);
        assert_eq!(roles(5500), [Role::Leader, Role::Leaderless, Role::Unknown]);
        assert_eq!(roles(7000), [Role::Isolated, Role::Leader, Role::Unknown]);
    }
}
