//! What clients do in a run, and the notes that they take of it.

use std::sync::Arc;
use std::time::Duration;

use balsa_checks::history::etcd::{Wanted, outcome, revision, seen, transaction, wanted};
use balsa_checks::history::{Answer, Call, Compare, Event, Op, Outcome, Seen};
use balsa_proto::etcd::etcdserverpb::{
    CompactionRequest, LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, RangeRequest, kv_client::KvClient,
    lease_client::LeaseClient,
};
use balsa_store::error::Refusal;
use parking_lot::Mutex;
use tokio::time::sleep;
use tonic::transport::Channel;
use tonic::{Code, Status};

use crate::calls::{self, Failure};
use crate::cluster;
use crate::watchers::Heard;
use crate::world;

/// Longest that a client waits for an answer.
const PATIENCE: Duration = Duration::from_secs(4);

/// A lease as its client knows it; times in the world's milliseconds.
#[derive(Debug, Clone)]
pub struct Leased {
    pub id: i64,
    pub ttl: i64,
    /// When grants and renewals that were confirmed had been asked for.
    pub renewed: Vec<u64>,
    /// The client asked to revoke it.
    pub given_up: bool,
}

/// Everybody's notes.
#[derive(Default)]
pub struct Notes {
    order: u64,
    pub events: Vec<Event>,
    /// Reads of one replica's own state, or of an old revision: the revision they were given, and what they saw.
    pub snapshots: Vec<(i64, Vec<(String, Seen)>)>,
    pub leases: Vec<Leased>,
    pub heard: Vec<Heard>,
    /// Values whose write was refused for certain.
    pub refused: Vec<String>,
    /// Calls that a fault has started. They are in `events` only when they have ended.
    pub open_calls: Vec<tokio::task::JoinHandle<Option<Outcome>>>,
}

/// The notes of a run.
pub type Shared = Arc<Mutex<Notes>>;

impl Notes {
    fn tick(&mut self) -> u64 {
        self.order += 1;
        self.order
    }
}

fn key(number: u64) -> String {
    format!("k{number}")
}

fn range(from: &str, to: &str, serializable: bool, at: i64) -> RangeRequest {
    let (key, range_end) = (from.to_owned().into(), to.to_owned().into());
    RangeRequest { key, range_end, serializable, revision: at, ..Default::default() }
}

fn done(revision: i64, answers: Vec<Answer>) -> Outcome {
    Outcome::Done { revision, succeeded: true, answers }
}

/// Does a call at a replica.
async fn perform(channel: Channel, call: Call, ttl: i64) -> Result<Outcome, Status> {
    let mut kv = KvClient::new(channel.clone());
    let mut leases = LeaseClient::new(channel);
    match call {
        Call::Grant(id) => {
            let response = leases.lease_grant(LeaseGrantRequest { ttl, id }).await?.into_inner();
            Ok(done(revision(response.header), Vec::new()))
        }
        Call::Revoke(id) | Call::Expire(id) => {
            let response = leases.lease_revoke(LeaseRevokeRequest { id }).await?.into_inner();
            Ok(done(revision(response.header), Vec::new()))
        }
        Call::Txn { compare, then, otherwise } if compare.is_empty() && then.len() == 1 && otherwise.is_empty() => {
            match wanted(&then[0]) {
                Wanted::RequestPut(request) => {
                    let response = kv.put(request).await?.into_inner();
                    Ok(done(revision(response.header), vec![Answer::Put]))
                }
                Wanted::RequestDeleteRange(request) => {
                    let response = kv.delete_range(request).await?.into_inner();
                    Ok(done(revision(response.header), vec![Answer::Deleted(response.deleted)]))
                }
                Wanted::RequestRange(request) => {
                    let response = kv.range(request).await?.into_inner();
                    let answer = Answer::Range(response.kvs.into_iter().map(seen).collect());
                    Ok(done(revision(response.header), vec![answer]))
                }
                Wanted::RequestTxn(_) => Err(Status::internal("no such call")),
            }
        }
        Call::Txn { compare, then, otherwise } => {
            let response = kv.txn(transaction(&compare, &then, &otherwise)).await?;
            Ok(outcome(response.into_inner()))
        }
    }
}

fn values(call: &Call) -> Vec<String> {
    let Call::Txn { then, otherwise, .. } = call else { return Vec::new() };
    let puts = then.iter().chain(otherwise).filter_map(|op| match op {
        Op::Put { value, .. } => Some(value.clone()),
        Op::Delete { .. } | Op::Range { .. } => None,
    });
    puts.collect()
}

/// A client.
pub struct Client {
    number: usize,
    /// The replica that it talks to.
    at: usize,
    notes: Shared,
    written: u64,
    /// What it last saw, for its comparisons.
    seen: Vec<(String, Seen)>,
}

impl Client {
    pub fn new(number: usize, notes: Shared) -> Self {
        Self { number, at: number % cluster::size(), notes, written: 0, seen: Vec::new() }
    }

    /// One that begins at this replica.
    pub fn at(number: usize, at: usize, notes: Shared) -> Self {
        Self { at, ..Self::new(number, notes) }
    }

    fn value(&mut self) -> String {
        self.written += 1;
        format!("c{}-{}", self.number, self.written)
    }

    fn move_on(&mut self) {
        self.at = cluster::any_replica();
    }

    /// Calls its replica and notes what comes of it.
    pub async fn ask(&mut self, call: Call, ttl: i64) -> Option<Outcome> {
        let called = self.notes.lock().tick();
        world::note(format_args!("c{} {called} asks store{} {call:?}", self.number, self.at + 1));
        let outcome = match calls::call(self.at, PATIENCE, |channel| perform(channel, call.clone(), ttl)).await {
            Ok(outcome) => Some(outcome),
            Err(Failure::Answered(status)) => self.refusal(&status),
            Err(Failure::NotSent) => None,
            Err(Failure::Lost) => Some(Outcome::Unknown),
        };
        world::note(format_args!("c{} {called} is told {outcome:?}", self.number));
        let mut notes = self.notes.lock();
        match &outcome {
            None => notes.refused.extend(values(&call)),
            Some(outcome) => {
                let returned = if *outcome == Outcome::Unknown { u64::MAX } else { notes.tick() };
                notes.events.push(Event { client: self.number, call, called, returned, outcome: outcome.clone() });
            }
        }
        drop(notes);
        if !matches!(outcome, Some(Outcome::Done { .. })) {
            self.move_on();
        }
        outcome
    }

    fn refusal(&self, status: &Status) -> Option<Outcome> {
        let is = |refusal: Refusal| status.message() == refusal.to_string();
        if is(Refusal::LeaseNotFound) || is(Refusal::LeaseExists) {
            Some(Outcome::Refused)
        } else if is(Refusal::NoLeader) || is(Refusal::TooManyRequests) || is(Refusal::NotForLearner) {
            None
        } else if status.code() == Code::Unavailable {
            Some(Outcome::Unknown)
        } else {
            world::violation(format!("c{} is told {status:?}", self.number));
            Some(Outcome::Unknown)
        }
    }

    /// A read that promises less: of the replica's own state, or of an old revision.
    async fn snapshot(&mut self, at: i64) {
        let read = |channel| async move { KvClient::new(channel).range(range("k", "l", true, at)).await };
        if let Ok(response) = calls::call(self.at, PATIENCE, read).await {
            let response = response.into_inner();
            let at = if at > 0 { at } else { revision(response.header) };
            let read = (at, Vec::from_iter(response.kvs.into_iter().map(seen)));
            world::note(format_args!("c{} reads of store{} at {}: {:?}", self.number, self.at + 1, read.0, read.1));
            self.notes.lock().snapshots.push(read);
        }
    }

    async fn compact(&mut self) {
        let newest = self
            .notes
            .lock()
            .events
            .iter()
            .filter_map(|event| match event.outcome {
                Outcome::Done { revision, .. } => Some(revision),
                _ => None,
            })
            .max();
        let Some(revision) = newest.map(|newest| newest - world::below(15) as i64).filter(|revision| *revision > 1) else {
            return;
        };
        let compact =
            |channel| async move { KvClient::new(channel).compact(CompactionRequest { revision, physical: false }).await };
        let compacted = calls::call(self.at, PATIENCE, compact).await.is_ok();
        world::note(format_args!("c{} compacts {revision}: {compacted:?}", self.number));
    }

    async fn read(&mut self, call: Call) {
        if let Some(Outcome::Done { answers, .. }) = self.ask(call, 0).await {
            for answer in answers {
                if let Answer::Range(keys) = answer {
                    self.seen = keys;
                }
            }
        }
    }

    async fn something(&mut self) {
        let (one, two) = (world::below(5), world::below(5));
        match world::below(100) {
            0..30 => {
                let put = Op::Put { key: key(one), value: self.value(), lease: 0 };
                self.ask(Call::one(put), 0).await;
            }
            30..45 => self.read(Call::one(Op::Range { from: key(one), to: format!("{}\0", key(one)) })).await,
            45..58 => self.read(Call::one(Op::Range { from: "k".to_owned(), to: "l".to_owned() })).await,
            58..64 => drop(self.ask(Call::one(Op::Delete { from: key(one), to: key(one + 1 + two % 2) }), 0).await),
            64..82 => {
                // The pattern of every Kubernetes write: only if nobody else wrote meanwhile.
                let known = self.seen.iter().find(|(name, _)| *name == key(one));
                let compare = match known {
                    Some((_, seen)) if two < 2 => Compare::Value(key(one), seen.value.clone()),
                    known => Compare::Modified(key(one), known.map_or(0, |(_, seen)| seen.modified)),
                };
                let then = vec![Op::Put { key: key(one), value: self.value(), lease: 0 }];
                let otherwise = vec![Op::Range { from: "k".to_owned(), to: "l".to_owned() }];
                self.read(Call::Txn { compare: vec![compare], then, otherwise }).await;
            }
            82..88 => {
                let then = vec![
                    Op::Range { from: "k".to_owned(), to: "l".to_owned() },
                    Op::Put { key: key(one), value: self.value(), lease: 0 },
                    Op::Put { key: key((one + 1) % 5), value: self.value(), lease: 0 },
                ];
                self.read(Call::Txn { compare: Vec::new(), then, otherwise: Vec::new() }).await;
            }
            88..95 => self.snapshot(0).await,
            95..98 => {
                let old = self.seen.iter().map(|(_, seen)| seen.modified).max().unwrap_or(1);
                self.snapshot(old).await;
            }
            _ => self.compact().await,
        }
        if world::chance(100) {
            self.move_on();
        }
    }

    /// Does `count` things, one after the other.
    pub async fn work(mut self, count: usize) {
        for _ in 0..count {
            self.something().await;
            sleep(Duration::from_millis(world::below(250))).await;
        }
    }

    /// Has leases, keeps them alive for a while, gives up some and forgets others.
    pub async fn lease(mut self, count: usize) {
        for turn in 0..count {
            let (id, ttl) = (1 + (self.number * 1_000 + turn) as i64, 2 + world::below(3) as i64);
            let asked = world::now();
            self.notes.lock().leases.push(Leased { id, ttl, renewed: Vec::new(), given_up: false });
            if !matches!(self.ask(Call::Grant(id), ttl).await, Some(Outcome::Done { .. })) {
                continue;
            }
            self.renewed(id, asked);
            let put = Op::Put { key: format!("l{id}"), value: self.value(), lease: id };
            self.ask(Call::one(put), 0).await;
            for _ in 0..world::below(8) {
                sleep(Duration::from_millis(300 + world::below(ttl as u64 * 700))).await;
                let asked = world::now();
                if self.keep_alive(id).await == Some(true) {
                    self.renewed(id, asked);
                }
            }
            if world::chance(300) {
                self.give_up(id);
                self.ask(Call::Revoke(id), 0).await;
            } else if world::chance(500) {
                sleep(Duration::from_secs(ttl as u64)).await;
            }
        }
    }

    fn renewed(&self, id: i64, asked: u64) {
        let mut notes = self.notes.lock();
        notes.leases.iter_mut().filter(|lease| lease.id == id).for_each(|lease| lease.renewed.push(asked));
    }

    fn give_up(&self, id: i64) {
        let mut notes = self.notes.lock();
        notes.leases.iter_mut().filter(|lease| lease.id == id).for_each(|lease| lease.given_up = true);
    }

    async fn keep_alive(&mut self, id: i64) -> Option<bool> {
        let renew = |channel| async move {
            let requests = tokio_stream::once(LeaseKeepAliveRequest { id });
            LeaseClient::new(channel).lease_keep_alive(requests).await?.into_inner().message().await
        };
        let ttl = calls::call(self.at, PATIENCE, renew).await.ok().flatten().map(|answer| answer.ttl);
        world::note(format_args!("c{} renews {id}: {ttl:?}", self.number));
        if ttl.is_none() {
            self.move_on();
        }
        ttl.map(|ttl| ttl > 0)
    }
}
