//! Reports a member's [`Recording`] to the observer, and marks the writes that all members trace.
//!
//! Without an observer, it takes no lock, reads no clock and marks nothing.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use balsa_process::steps::{self, Begun, Stage, Step};
use bytes::Bytes;
use openraft::EntryPayload;
use parking_lot::Mutex;

use super::recording::{Ballot, Event, Recording, Subject};
use super::{Entry, Members, Vote};

/// Ends a traced command, before the eight bytes of its id. Together they are protobuf's field 2047, which every version skips.
const MARK: &[u8] = b"\xfa\x7f\x10\0traced\0";
/// A member chooses to trace one write in this time on average, and at most [`BURST`] at once.
const INTERVAL_US: u64 = 1_000_000;
const BURST: u64 = 10;

/// The command with the mark of a traced write.
pub fn marked(command: &[u8], id: u64) -> Bytes {
    [command, MARK, &id.to_be_bytes()].concat().into()
}

fn traced(command: &[u8]) -> Option<Subject> {
    let (rest, id) = command.split_last_chunk()?;
    rest.ends_with(MARK).then(|| Subject::Write(u64::from_be_bytes(*id)))
}

pub(super) fn ballot(vote: &Vote) -> Ballot {
    Ballot { term: vote.leader_id.term, member: vote.leader_id.voted_for, elected: vote.committed }
}

/// Takes one write from a budget that is spent up to a time. Pure.
fn spend(spent_until_us: &mut u64, now_us: u64) -> bool {
    // The upper bound matters after the clock was set back.
    *spent_until_us = (*spent_until_us).clamp(now_us.saturating_sub(BURST * INTERVAL_US), now_us);
    let has_room = *spent_until_us + INTERVAL_US <= now_us;
    if has_room {
        *spent_until_us += INTERVAL_US;
    }
    has_room
}

struct Shared {
    recording: Mutex<Recording>,
    spent_until_us: Mutex<u64>,
}

/// Cheap to clone. The default one records nothing.
#[derive(Clone, Default)]
pub struct Recorder(Option<Arc<Shared>>);

impl Recorder {
    /// Records if this process reports steps.
    pub fn new(members: &Members) -> Self {
        let mut recording = Recording::default();
        recording.names = members.iter().map(|(id, peer)| (*id, peer.name.clone())).collect();
        recording.voters = members.keys().copied().collect();
        Self(steps::is_on().then(|| Arc::new(Shared { recording: Mutex::new(recording), spent_until_us: Mutex::new(0) })))
    }

    /// Changes the recording, and reports what results.
    pub fn with(&self, change: impl FnOnce(&mut Recording)) {
        let Some(shared) = &self.0 else { return };
        let mut recording = shared.recording.lock();
        change(&mut recording);
        if recording.records.is_empty() {
            return;
        }
        for (object, raft) in recording.records.drain(..) {
            Begun::now().end(|| Step { object, raft, ..Step::new(Stage::Raft) });
        }
    }

    /// The id for a write that is worth tracing, unless there were too many lately.
    pub fn next_write(&self) -> Option<u64> {
        let shared = self.0.as_ref()?;
        let now_us = u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH).ok()?.as_micros()).ok()?;
        spend(&mut shared.spent_until_us.lock(), now_us).then_some(now_us)
    }

    /// An event of the election for a term.
    pub fn election(&self, term: u64, event: Event, peer: u64) {
        self.with(|recording| recording.event(Subject::Election(term), event, Some(peer)));
    }

    /// An event of a write, if that is traced.
    pub fn write(&self, command: &[u8], event: Event, peer: Option<u64>) {
        if let Some(subject) = traced(command) {
            self.with(|recording| recording.event(subject, event, peer));
        }
    }

    pub(super) fn appended(&self, entry: &Entry) {
        self.with(|recording| {
            let term = entry.log_id.leader_id.term;
            let subject = match &entry.payload {
                EntryPayload::Blank => Some(Subject::Election(term)),
                EntryPayload::Normal(command) => traced(&command.0),
                EntryPayload::Membership(_) => None,
            };
            recording.appended(entry.log_id.index(), term, subject);
        });
    }
}

#[cfg(test)]
mod tests {
    use balsa_proto::etcd::etcdserverpb::{DeleteRangeRequest, TxnRequest};

    use super::*;
    use crate::command::Command;

    #[test]
    fn the_mark_does_not_change_a_command() {
        let delete = DeleteRangeRequest { key: "a key that is longer than the mark".into(), ..Default::default() };
        for command in [Command::Delete(delete), Command::Txn(TxnRequest::default())] {
            let with_mark = marked(&command.encode(), 7);
            assert_eq!(traced(&command.encode()), None);
            assert_eq!(traced(&with_mark), Some(Subject::Write(7)));
            assert_eq!(Command::decode(with_mark).unwrap(), command);
        }
    }

    #[test]
    fn few_of_many_writes_are_traced() {
        let mut spent_until_us = 0;
        let traced_at = |second| (0..100).filter(|_| spend(&mut spent_until_us, second * INTERVAL_US)).count();
        assert_eq!([100, 102, 50, 51].map(traced_at), [10, 2, 0, 1]);
    }
}
