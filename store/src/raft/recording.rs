//! Which events of Raft a member reports for the page's replay, and its state at each. Pure.
//!
//! Reported are elections, and the replication of two kinds of entry: a leader's first, and a traced write. A record has terms,
//! indexes and names, and nothing of an entry's content. `addons/web/page/src/raft/protocol.ts` describes its JSON.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use balsa_proto::steps::{election_of, write_of};
use serde::Serialize;
use serde_json::json;

/// Events between two commits, besides those of entries. This bounds the record of a long partition.
const MAX_EVENTS: usize = 256;
/// Entries that are followed at a time.
const MAX_FOLLOWED: usize = 16;
/// An entry is followed until so many later ones are committed, which leaves time for a slow member's acknowledgement.
const FOLLOWED_FOR: u64 = 256;
/// Terms of the log that a record has.
const MAX_TERMS: usize = 8;

/// What an event belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// The election for this term.
    Election(u64),
    /// The traced write with this id.
    Write(u64),
}

/// What a member did. "The peer" is given beside it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Event {
    /// Its leader, the peer, refuses connections.
    LeaderDown,
    /// Its leader does not answer.
    LeaderSilent,
    /// Its leader says that it no longer leads.
    LeaderResigned,
    /// A quorum finds the leader gone, and the peer is to campaign.
    Nominated,
    /// It hands its leadership to the peer.
    HandedOver,
    /// It asked the peer for a pre-vote.
    PreVoteAsked,
    /// The peer's answer was yes.
    PreVoteWon,
    /// The peer's answer was no.
    PreVoteLost,
    /// It asked the peer for a vote.
    VoteAsked,
    /// It gave the peer its vote.
    VoteGranted,
    /// It refused the peer its vote.
    VoteRefused,
    /// The peer's answer was yes.
    VoteWon,
    /// The peer's answer was no.
    VoteLost,
    /// A request for a vote got no answer.
    Unanswered,
    /// It synced a new term, vote or leader.
    VoteSaved,
    /// A client sent it the write.
    Received,
    /// It passed the write on to its leader.
    Forwarded,
    /// It told the client of success.
    Succeeded,
    /// It told the client of an error.
    Failed,
    /// The entry is in its log, in memory.
    Appended,
    /// The entry is on its disk.
    Synced,
    /// It handed the entry to its connection to the peer.
    Sent,
    /// The peer reported the entry as synced.
    Acknowledged,
    /// It knows that the entry is committed.
    Committed,
}

/// A member's vote.
#[derive(Debug, Clone, Copy, Default)]
pub struct Ballot {
    /// Its term.
    pub term: u64,
    /// The candidate or leader.
    pub member: u64,
    /// Whether that member has won.
    pub elected: bool,
}

struct Followed {
    subject: Subject,
    index: u64,
    reported: BTreeSet<(Event, Option<u64>)>,
}

/// One member's state, and what it has reported.
#[derive(Default)]
pub struct Recording {
    /// By id.
    pub names: BTreeMap<u64, String>,
    /// The members that vote.
    pub voters: Vec<u64>,
    /// The current vote.
    pub vote: Ballot,
    /// To be reported: each step's object and JSON.
    pub records: Vec<(String, String)>,
    previous_vote: Ballot,
    /// The first known index of each term in the log, and that term.
    terms: VecDeque<(u64, u64)>,
    last: u64,
    synced: u64,
    committed: u64,
    followed: Vec<Followed>,
    /// Since the last commit.
    reported: BTreeSet<(Subject, Event, Option<u64>)>,
    count: u64,
}

impl Recording {
    fn name(&self, id: u64) -> String {
        self.names.get(&id).filter(|name| !name.is_empty()).cloned().unwrap_or_else(|| format!("{id:x}"))
    }

    fn record(&mut self, subject: Subject, event: Event, peer: Option<u64>, index: Option<u64>) {
        self.count += 1;
        let vote = |vote: Ballot| json!({"term": vote.term, "member": self.name(vote.member), "elected": vote.elected});
        let record = json!({
            "kind": event, "number": self.count, "peer": peer.map(|id| self.name(id)), "index": index,
            "voters": Vec::from_iter(self.voters.iter().map(|id| self.name(*id))),
            "vote": vote(self.vote), "previousVote": (event == Event::VoteSaved).then(|| vote(self.previous_vote)),
            "log": {"terms": self.terms, "last": self.last, "synced": self.synced, "committed": self.committed},
        });
        let object = match subject {
            Subject::Election(term) => election_of(term),
            Subject::Write(id) => write_of(id),
        };
        self.records.push((object, record.to_string()));
    }

    /// An event that is not about an entry. Repetitions are left out.
    pub fn event(&mut self, subject: Subject, event: Event, peer: Option<u64>) {
        if self.reported.len() < MAX_EVENTS && self.reported.insert((subject, event, peer)) {
            self.record(subject, event, peer, None);
        }
    }

    /// An event of all these entries. It is reported once for each that is followed.
    pub fn entries(&mut self, indexes: &RangeInclusive<u64>, event: Event, peer: Option<u64>) {
        if self.followed.is_empty() {
            return;
        }
        let mut followed = std::mem::take(&mut self.followed);
        for entry in &mut followed {
            if indexes.contains(&entry.index) && entry.reported.insert((event, peer)) {
                self.record(entry.subject, event, peer, Some(entry.index));
            }
        }
        self.followed = followed;
    }

    /// The vote is on disk.
    pub fn vote_saved(&mut self, vote: Ballot) {
        if vote.term != self.vote.term {
            self.followed.clear();
        }
        self.previous_vote = std::mem::replace(&mut self.vote, vote);
        self.event(Subject::Election(vote.term), Event::VoteSaved, vote.elected.then_some(vote.member));
    }

    /// An entry is in the log. With a subject, it is followed from now on.
    pub fn appended(&mut self, index: u64, term: u64, subject: Option<Subject>) {
        self.last = index;
        if self.terms.back().is_none_or(|(_, newest)| *newest != term) {
            self.terms.push_back((index, term));
            self.terms.drain(..self.terms.len().saturating_sub(MAX_TERMS));
        }
        // A member that catches up also gets entries of earlier terms, but had no part in their commit.
        if let Some(subject) = subject.filter(|_| term == self.vote.term) {
            self.followed.push(Followed { subject, index, reported: BTreeSet::new() });
            self.followed.drain(..self.followed.len().saturating_sub(MAX_FOLLOWED));
            self.record(subject, Event::Appended, None, Some(index));
        }
    }

    /// The log now ends with this entry on disk: after a start, a truncation or a snapshot.
    pub fn ends_at(&mut self, index: u64, term: u64) {
        // The terms of the entries in a snapshot are unknown.
        let has_gap = index > self.last;
        self.terms.retain(|(first, _)| !has_gap && *first <= index);
        self.followed.retain(|entry| entry.index <= index);
        self.appended(index, term, None);
        self.synced = index;
    }

    /// The log is on disk up to here.
    pub fn synced(&mut self, index: u64) {
        self.synced = index;
        self.entries(&(0..=index), Event::Synced, None);
    }

    /// The log is committed up to here.
    pub fn committed(&mut self, index: u64) {
        self.committed = index;
        self.reported.clear();
        self.entries(&(0..=index), Event::Committed, None);
        self.followed.retain(|entry| entry.index + FOLLOWED_FOR > index);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn field(recording: &Recording, name: &str) -> Value {
        recording.records.iter().map(|(_, text)| serde_json::from_str::<Value>(text).unwrap()[name].clone()).collect()
    }

    #[test]
    fn only_a_followed_entry_is_reported_and_each_of_its_events_once() {
        let mut recording = Recording { vote: Ballot { term: 2, member: 1, elected: true }, ..Recording::default() };
        for index in 1..1000 {
            recording.appended(index, 2, (index == 5).then_some(Subject::Write(7)));
            recording.entries(&(index..=index), Event::Sent, Some(2));
            recording.synced(index);
            recording.entries(&(0..=index), Event::Acknowledged, Some(2));
            recording.committed(index);
        }
        assert_eq!(field(&recording, "kind"), json!(["appended", "sent", "synced", "acknowledged", "committed"]));
        assert_eq!(field(&recording, "log")[2], json!({"terms": [[1, 2]], "last": 5, "synced": 5, "committed": 4}));
        assert!(recording.followed.is_empty());
    }

    #[test]
    fn a_long_partition_has_a_bounded_record() {
        let mut recording = Recording::default();
        (0..1000).for_each(|_| recording.event(Subject::Election(3), Event::PreVoteAsked, Some(2)));
        assert_eq!(recording.records.len(), 1);
        (3..1000).for_each(|term| recording.vote_saved(Ballot { term, member: 1, elected: false }));
        assert_eq!(recording.records.len(), MAX_EVENTS);
        recording.committed(1);
        recording.event(Subject::Election(1000), Event::PreVoteAsked, Some(2));
        assert_eq!(recording.records.len(), MAX_EVENTS + 1);
    }

    #[test]
    fn terms_of_entries_that_were_cut_off_or_skipped_are_forgotten() {
        let mut recording = Recording::default();
        recording.ends_at(4, 1);
        recording.appended(5, 2, None);
        recording.ends_at(4, 1);
        recording.appended(5, 3, None);
        assert_eq!(recording.terms, [(4, 1), (5, 3)]);
        recording.ends_at(900, 7);
        assert_eq!(recording.terms, [(900, 7)]);
    }
}
