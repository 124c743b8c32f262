//! The proxy between the workload and the cluster. With `--lie` it falsifies one message, to show that the checkers notice.

use anyhow::Result;
use balsa_checks::history::{Answer, Call, Op, Outcome};
use balsa_checks::record::{SECOND, WatchEvent};
use balsa_proto::etcd::etcdserverpb::{LeaseKeepAliveRequest, LeaseRevokeRequest, lease_client::LeaseClient};
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use tonic::transport::Channel;

use super::store;
use crate::clock::Clock;

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Lie {
    StaleRead,
    LostWrite,
    DoubleWrite,
    MissingEvent,
    RepeatedEvent,
    SwappedEvents,
    EarlyLeaseEnd,
    PodOnTwoNodes,
}

pub struct Proxy {
    clock: Clock,
    /// The lie until it is told.
    lie: Mutex<Option<Lie>>,
    /// The first read that found a value.
    old_read: Mutex<Option<(Call, Outcome)>>,
    /// An event that is held back, and its watch.
    held: Mutex<Option<(usize, WatchEvent)>>,
}

impl Proxy {
    pub fn new(clock: Clock, lie: Option<Lie>) -> Self {
        Self { clock, lie: Mutex::new(lie), old_read: Mutex::default(), held: Mutex::default() }
    }

    /// True once for the chosen lie, after the history has begun.
    fn tells(&self, lie: Lie) -> bool {
        self.lie.lock().take_if(|chosen| *chosen == lie && self.clock.now() > 2 * SECOND).is_some()
    }

    pub async fn send(&self, store: &Channel, call: &Call) -> Result<Outcome> {
        let single = if let Call::Txn { compare, then, .. } = call { then.first().filter(|_| compare.is_empty()) } else { None };
        let is_put = matches!(single, Some(Op::Put { .. }));
        if is_put && *self.lie.lock() == Some(Lie::LostWrite) {
            let revision = store::revision(store).await? + 1;
            if self.tells(Lie::LostWrite) {
                return Ok(Outcome::Done { revision, succeeded: true, answers: vec![Answer::Put] });
            }
        }
        let outcome = store::send(store, call).await?;
        if is_put && self.tells(Lie::DoubleWrite) {
            return store::send(store, call).await;
        }
        if matches!(single, Some(Op::Range { .. })) && store::key_revision(&outcome) > Some(0) {
            let mut old_read = self.old_read.lock();
            let (old_call, old) = old_read.get_or_insert_with(|| (call.clone(), outcome.clone()));
            if old_call == call && store::key_revision(old) < store::key_revision(&outcome) && self.tells(Lie::StaleRead) {
                return Ok(old.clone());
            }
        }
        Ok(outcome)
    }

    /// Renews a lease; false if it has expired.
    pub async fn renew(&self, store: &Channel, id: i64) -> Result<bool> {
        let mut client = LeaseClient::new(store.clone());
        let requests = stream::iter([LeaseKeepAliveRequest { id }]).chain(stream::pending());
        let response = client.lease_keep_alive(requests).await?.into_inner().message().await?;
        let is_renewed = response.is_some_and(|response| response.ttl > 0);
        if is_renewed && self.tells(Lie::EarlyLeaseEnd) {
            client.lease_revoke(LeaseRevokeRequest { id }).await?;
        }
        Ok(is_renewed)
    }

    /// What a watcher gets for one event of the cluster.
    pub fn deliver(&self, watch: usize, mut event: WatchEvent) -> Vec<WatchEvent> {
        if let Some((_, node)) = event.placement.as_mut().filter(|_| self.tells(Lie::PodOnTwoNodes)) {
            *node = if node == "node1" { "node2" } else { "node1" }.to_owned();
        }
        let mut held = self.held.lock();
        if let Some((_, earlier)) = held.take_if(|(owner, _)| *owner == watch) {
            let late = WatchEvent { at: self.clock.now(), ..earlier };
            vec![event, late]
        } else if event.key.starts_with(super::KEYS) && self.tells(Lie::SwappedEvents) {
            *held = Some((watch, event));
            Vec::new()
        } else if event.key.starts_with(super::KEYS) && self.tells(Lie::MissingEvent) {
            Vec::new()
        } else {
            vec![event; if self.tells(Lie::RepeatedEvent) { 2 } else { 1 }]
        }
    }
}
