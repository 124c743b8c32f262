//! Whether a member without data may start, given what its peers have answered so far. Pure.
//!
//! It must not found a second cluster beside an existing one, and it must not take the place of a member that has run: that
//! member's votes and acknowledged entries are lost, so it could elect a leader that lacks committed writes.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::config::ClusterState;
use crate::member::{self, Identity};
use crate::raft::Description;
use crate::replica::reconfigure::majority;

/// How long every peer is waited for. After it a majority is enough.
pub const GRACE: Duration = Duration::from_secs(30);
/// How long a joining member waits to find itself among the members.
const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

const ADD: &str = "add it (etcdctl member add) and start it with --initial-cluster-state existing";

/// A member without data, as its flags describe it.
pub struct Newcomer {
    pub name: String,
    pub peer_url: String,
    pub state: ClusterState,
    /// Its identity in a new cluster.
    pub flags: Identity,
}

impl Newcomer {
    /// The IDs and URLs of the other members in `--initial-cluster`.
    pub fn peers(&self) -> impl Iterator<Item = (u64, &str)> {
        self.flags.members.iter().filter(|(id, _)| **id != self.flags.id).map(|(id, peer)| (*id, peer.peer_url.as_str()))
    }
}

/// What a peer has answered.
#[derive(Debug, Clone)]
pub enum Answer {
    /// It has no data either.
    Empty,
    /// It is a member of this cluster.
    Member(Description),
    /// It holds data and lists the newcomer as a founder, but its version does not tell which members have run.
    Unclear,
}

/// The latest answer of each peer, by URL.
pub type Answers<'a> = BTreeMap<&'a str, Answer>;

#[derive(Debug, PartialEq, Eq)]
pub enum Decision {
    Wait,
    Start(Identity),
    /// With cause and remedy.
    Refuse(String),
}

/// Decides after the peers have been asked for the time `waited`.
pub fn decide(own: &Newcomer, answers: &Answers<'_>, waited: Duration) -> Decision {
    if let Some((url, _)) = answers.iter().find(|(_, answer)| matches!(answer, Answer::Unclear)) {
        let cause =
            format!("member {} may have been bootstrapped before, which the older version at {url} cannot tell", own.name);
        return replace(&cause, own.flags.id);
    }
    match own.state {
        ClusterState::New => found(own, answers, waited),
        ClusterState::Existing => join(own, answers, waited),
    }
}

fn found(own: &Newcomer, answers: &Answers<'_>, waited: Duration) -> Decision {
    let Newcomer { name, flags, .. } = own;
    if let Some((url, other)) = running(answers).find(|(_, described)| described.cluster_id != flags.cluster_id) {
        return Decision::Refuse(format!(
            "cluster ID mismatch: {url} is a member of cluster {:x}, but the flags of {name} describe a new cluster {:x}; \
             to make {name} a member of the existing one, {ADD}",
            other.cluster_id, flags.cluster_id
        ));
    }
    let id = match newest(answers).filter(|newest| !newest.members.contains_key(&flags.id)) {
        Some(newest) => member::found(newest.clone(), &own.peer_url).ok().map(|added| added.id),
        None => Some(flags.id),
    };
    match id {
        Some(id) if has_started(answers, id) => bootstrapped(own, id),
        Some(id) if id == flags.id => {
            let is_majority = answers.len() + 1 >= majority(flags.members.len());
            let may_start = have_enough_answered(own, answers) || (waited >= GRACE && is_majority);
            if may_start { Decision::Start(flags.clone()) } else { Decision::Wait }
        }
        Some(_) => {
            Decision::Refuse(format!("{name} was added to a running cluster: start it with --initial-cluster-state existing"))
        }
        None => Decision::Refuse(format!("{name} was removed from the cluster: {ADD}")),
    }
}

fn join(own: &Newcomer, answers: &Answers<'_>, waited: Duration) -> Decision {
    let mut peers = running(answers);
    if let Some((first, one)) = peers.next()
        && let Some((second, _)) = peers.find(|(_, other)| other.cluster_id != one.cluster_id)
    {
        return Decision::Refuse(format!(
            "cluster ID mismatch: {first} and {second} belong to different clusters; name the members of one in --initial-cluster"
        ));
    }
    match newest(answers).map(|newest| member::found(newest.clone(), &own.peer_url)) {
        // A peer that lags may still list the member that had this URL before.
        Some(Ok(_)) if waited < GRACE && !have_enough_answered(own, answers) => Decision::Wait,
        Some(Ok(identity)) if has_started(answers, identity.id) => bootstrapped(own, identity.id),
        Some(Ok(identity)) => Decision::Start(identity),
        _ if waited < JOIN_TIMEOUT => Decision::Wait,
        Some(Err(_)) => Decision::Refuse(format!(
            "the members in --initial-cluster know no member at {}; add it first (etcdctl member add)",
            own.peer_url
        )),
        None => Decision::Refuse(format!("no member in --initial-cluster has answered in {JOIN_TIMEOUT:?}; start them first")),
    }
}

fn bootstrapped(own: &Newcomer, id: u64) -> Decision {
    replace(&format!("member {} has already been bootstrapped, but its data directory is empty", own.name), id)
}

fn replace(cause: &str, id: u64) -> Decision {
    Decision::Refuse(format!("{cause}: restore its data directory, or remove it (etcdctl member remove {id:x}), then {ADD}"))
}

fn running<'a>(answers: &'a Answers<'_>) -> impl Iterator<Item = (&'a str, &'a Description)> {
    answers.iter().filter_map(|(url, answer)| if let Answer::Member(described) = answer { Some((*url, described)) } else { None })
}

fn newest<'a>(answers: &'a Answers<'_>) -> Option<&'a Description> {
    running(answers).map(|(_, described)| described).max_by_key(|described| described.agreed)
}

fn has_started(answers: &Answers<'_>, id: u64) -> bool {
    running(answers).any(|(_, described)| described.started.as_ref().is_some_and(|started| started.contains(&id)))
}

/// Whether all named members have answered, or so many running ones that every majority includes one of them.
fn have_enough_answered(own: &Newcomer, answers: &Answers<'_>) -> bool {
    let members = newest(answers).map_or(&own.flags.members, |newest| &newest.members);
    let is_member = |(id, url): &(u64, &str)| members.contains_key(id) || members.values().any(|peer| peer.peer_url == *url);
    own.peers().filter(is_member).all(|(_, url)| answers.contains_key(url))
        || running(answers).count() + majority(members.len()) > members.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Members, Peer};

    const URLS: [&str; 6] = ["", "http://1", "http://2", "http://3", "http://4", "http://5"];
    const NOW: Duration = Duration::ZERO;

    /// A member's ID modulo 10 is the number of its URL.
    fn members(ids: &[u64]) -> Members {
        ids.iter().map(|id| (*id, Peer { peer_url: URLS[*id as usize % 10].to_owned(), ..Peer::default() })).collect()
    }

    fn member(cluster_id: u64, agreed: u64, ids: &[u64], started: &[u64]) -> Answer {
        Answer::Member(Description {
            cluster_id,
            members: members(ids),
            agreed,
            started: Some(started.iter().copied().collect()),
        })
    }

    /// What member 1 of `size` decides; its flags describe cluster 7.
    fn decided(state: ClusterState, size: u64, answers: &[(usize, Answer)], waited: Duration) -> String {
        let flags = Identity { id: 1, cluster_id: 7, members: members(&Vec::from_iter(1..=size)), begins: true };
        let own = Newcomer { name: "one".to_owned(), peer_url: URLS[1].to_owned(), state, flags };
        match decide(&own, &answers.iter().map(|(peer, answer)| (URLS[*peer], answer.clone())).collect(), waited) {
            Decision::Wait => "wait".to_owned(),
            Decision::Start(identity) => format!("start as {}", identity.id),
            Decision::Refuse(why) => why,
        }
    }

    #[test]
    fn a_founder_waits_for_all_peers_and_later_for_a_majority() {
        let fresh = |ids: &[u64]| member(7, 0, ids, &[2]);
        let five = || fresh(&[1, 2, 3, 4, 5]);
        for (size, answers, waited, expected) in [
            (1, vec![], NOW, "start as 1"),
            (3, vec![(2, Answer::Empty), (3, Answer::Empty)], NOW, "start as 1"),
            (3, vec![(2, Answer::Empty)], GRACE / 2, "wait"),
            (3, vec![(2, fresh(&[1, 2, 3]))], GRACE / 2, "wait"),
            (3, vec![(2, Answer::Empty)], GRACE, "start as 1"),
            (3, vec![], GRACE * 100, "wait"),
            (5, vec![(2, five()), (3, five()), (4, five())], NOW, "start as 1"),
            (5, vec![(2, five()), (3, five()), (4, Answer::Empty)], NOW, "wait"),
            (3, vec![(2, Answer::Empty), (3, member(8, 0, &[3], &[3]))], GRACE, "cluster ID mismatch: http://3"),
            (3, vec![(2, fresh(&[1, 2, 3])), (3, member(7, 0, &[1, 2, 3], &[1]))], NOW, "already been bootstrapped"),
            (3, vec![(2, member(7, 9, &[2, 3], &[2, 3]))], NOW, "was removed"),
            (3, vec![(2, member(7, 9, &[11, 2, 3], &[2, 3]))], NOW, "was added"),
            (3, vec![(2, Answer::Unclear)], NOW, "older version at http://2"),
        ] {
            let decision = decided(ClusterState::New, size, &answers, waited);
            assert!(decision.contains(expected), "{answers:?} after {waited:?}: {decision}");
        }
    }

    #[test]
    fn a_joining_member_goes_by_the_newest_membership() {
        let (lagging, current) = (member(8, 0, &[1, 2, 3], &[1, 2, 3]), member(8, 9, &[11, 2, 3], &[2, 3]));
        for (answers, waited, expected) in [
            (vec![(2, member(8, 4, &[11, 2], &[2]))], NOW, "start as 11"),
            (vec![(2, lagging.clone())], NOW, "wait"),
            (vec![(2, lagging.clone()), (3, current.clone())], NOW, "start as 11"),
            (vec![(3, current.clone())], GRACE, "start as 11"),
            (vec![(2, lagging.clone()), (3, lagging)], NOW, "member remove 1)"),
            (vec![(2, member(9, 0, &[2], &[2])), (3, current)], NOW, "cluster ID mismatch"),
            (vec![(2, member(8, 0, &[2], &[2]))], GRACE, "wait"),
            (vec![(2, member(8, 0, &[2], &[2]))], JOIN_TIMEOUT, "add it first"),
            (vec![(2, Answer::Empty), (3, Answer::Empty)], JOIN_TIMEOUT, "start them first"),
        ] {
            let decision = decided(ClusterState::Existing, 3, &answers, waited);
            assert!(decision.contains(expected), "{answers:?} after {waited:?}: {decision}");
        }
    }
}
