//! One leader among the copies of a process, by a Lease that it renews.
//!
//! Thin: reads and writes the Lease, keeps the time. [`rules`] decides.

mod health;
mod identity;
pub mod rules;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use balsa_process::planted;
use balsa_proto::api as wire;
use futures::StreamExt as _;
use jiff::Timestamp;
use balsa_process::clock::next_tick;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::health::LeaderHealth;
use self::rules::{Action, Election, Record};
use crate::client::Client;
use crate::error::{Error, Optional as _, Result};
use crate::object::{Cause, WatchEvent, WatchParams, revision_of};
use crate::term::Term;
use crate::watch::WatchStream;

/// Who competes for what, and how fast a dead leader is replaced.
#[derive(Debug, Clone)]
pub struct LeaderConfig {
    /// Of the Lease.
    pub namespace: String,
    /// Of the Lease.
    pub name: String,
    /// Ours; no other running process has it.
    pub identity: String,
    /// The locked file that keeps `identity` for the next run of this container.
    pub identity_file: Option<Arc<File>>,
    /// A leader that has not renewed for this long is replaced.
    pub lease: Duration,
    /// A leader that cannot renew for this long stops. Less than `lease`.
    pub renew: Duration,
    /// Between two tries. After a successful renewal the leader waits two fifths of `renew`, if that is longer.
    pub retry: Duration,
    /// Hears how the lease does.
    pub health: LeaderHealth,
}

impl LeaderConfig {
    /// Answers for `/healthz`: an error while we lead and have not renewed the lease for too long.
    pub fn check(&self) -> impl Fn() -> std::result::Result<(), String> + Send + Sync + 'static {
        let (health, name, lease) = (self.health.clone(), self.name.clone(), self.lease);
        move || health.check(&name, lease)
    }

    /// The usual times (15 s, 10 s, 2 s) on a Lease in `kube-system`. To `process` a random part is added, which a restarted
    /// container keeps.
    pub fn new(name: &str, process: &str) -> Self {
        let path = std::env::temp_dir().join("balsa-leader-identity");
        let (identity, file) = identity::container().and_then(|place| identity::kept(&path, process, &place).ok()).unzip();
        Self {
            namespace: "kube-system".to_owned(),
            name: name.to_owned(),
            identity: identity.unwrap_or_else(|| identity::fresh(process)),
            identity_file: file.map(Arc::new),
            lease: Duration::from_secs(15),
            renew: Duration::from_secs(10),
            retry: Duration::from_secs(2),
            health: LeaderHealth::default(),
        }
    }
}

/// Competes until `stop`; whenever we lead, runs `work` once.
///
/// `work` gets a client that can write only during this term, and a token that is cancelled when leadership is lost or
/// `stop` is: it has to end soon then, and is dropped if it has not ended when the Lease may have gone to somebody else.
/// If it ends by itself, the Lease is released and the competition starts anew.
/// On `stop` the Lease is released, so that another takes over at once.
pub async fn run<F, Fut>(client: Client, config: LeaderConfig, stop: CancellationToken, mut work: F)
where
    F: FnMut(Client, CancellationToken) -> Fut,
    Fut: Future<Output = ()>,
{
    // Half the renew deadline for a request, as in client-go. An apiserver that hangs costs only a tenth.
    let impatient = client.clone().with_deadline(config.renew / 2).with_failover_after(config.renew / 10);
    let mut candidate = Candidate { client: impatient, election: Election::new(config.identity.clone(), config.lease), config, newest: None };
    while !stop.is_cancelled() {
        let Some(acquired) = candidate.acquire(&stop).await else { return };
        candidate.config.health.renewed(acquired);
        let lost = stop.child_token();
        let term = Arc::new(Term::new(candidate.term(), lost.clone()));
        tracing::info!(lease = candidate.config.name, identity = candidate.config.identity, term = term.number(), "leading");
        let held = {
            let work = work(client.clone().in_term(term.clone()), lost.clone());
            tokio::pin!(work);
            let ended = tokio::select! {
                () = &mut work => true,
                () = candidate.keep(&term, acquired, &lost) => false,
            };
            planted!(DeposedLeaderWorksOn if !ended, return work.await);
            lost.cancel();
            if !ended {
                let rest = candidate.config.lease.saturating_sub(candidate.config.renew);
                if tokio::time::timeout(rest, &mut work).await.is_err() {
                    tracing::warn!(lease = candidate.config.name, "leader tasks did not stop in time; aborted");
                }
            }
            ended || stop.is_cancelled()
        };
        tracing::info!(lease = candidate.config.name, "no longer the leader");
        candidate.config.health.leads_no_longer();
        candidate.election.step_down();
        if held {
            candidate.release().await;
        }
        if !stop.is_cancelled() {
            tokio::time::sleep(candidate.config.retry).await;
        }
    }
}

struct Candidate {
    client: Client,
    config: LeaderConfig,
    election: Election,
    /// The Lease as the last attempt wrote it, or as the watch has just reported it.
    newest: Option<Lease>,
}

impl Candidate {
    /// The term of our last write.
    fn term(&self) -> wire::Term {
        let (record, renewed) = self.election.leading().cloned().unwrap_or_default();
        wire::Term {
            namespace: self.config.namespace.clone(),
            lease: self.config.name.clone(),
            acquired_us: record.acquired_us(),
            holder: record.holder,
            number: record.transitions,
            renewed,
        }
    }

    /// Returns since when we lead, `None` on `stop`.
    async fn acquire(&mut self, stop: &CancellationToken) -> Option<Instant> {
        let (mut reported, mut changes) = (String::new(), None);
        loop {
            let mut expires = None;
            match self.attempt().await {
                Ok(Some(sent)) => return Some(sent),
                Ok(None) => {
                    expires = self.election.expires().map(Instant::from_std);
                    let holder = self.election.holder().to_owned();
                    if holder != reported {
                        tracing::info!(lease = self.config.name, %holder, "another replica is the leader");
                        reported = holder;
                    }
                }
                Err(error) => tracing::info!(lease = self.config.name, %error, "cannot compete for the lease yet"),
            }
            changes = stop.run_until_cancelled(self.wait(changes, expires)).await?;
        }
    }

    /// Waits until the Lease changes or expires; without a working watch, for the next retry. Returns the watch if it works.
    async fn wait(&mut self, changes: Option<WatchStream<Lease>>, expires: Option<Instant>) -> Option<WatchStream<Lease>> {
        if let Some(expires) = expires {
            match tokio::time::timeout_at(expires, self.next_change(changes)).await {
                Ok(Some(changes)) => return Some(changes),
                Ok(None) => {}
                Err(_) => return None,
            }
        }
        // No jitter: of two copies that write at once, one wins the conflict.
        let retry = next_tick(self.config.retry);
        tokio::time::sleep_until(expires.map_or(retry, |expires| expires.min(retry))).await;
        None
    }

    async fn next_change(&mut self, changes: Option<WatchStream<Lease>>) -> Option<WatchStream<Lease>> {
        let params = WatchParams { field_selector: format!("metadata.name={}", self.config.name), ..WatchParams::default() };
        let mut changes = match changes {
            Some(changes) => changes,
            None => self.client.watch(&self.config.namespace, params).await.ok()?,
        };
        self.newest = loop {
            match changes.next().await?.ok()? {
                WatchEvent::Added(lease) | WatchEvent::Modified(lease) => break Some(lease),
                WatchEvent::Deleted(_) => break None,
                WatchEvent::Bookmark { .. } => {}
            }
        };
        Some(changes)
    }

    /// Renews; returns when that has failed for too long, the term has ended, or `stop`.
    async fn keep(&mut self, term: &Term, mut renewed: Instant, stop: &CancellationToken) {
        let period = (self.config.renew * 2 / 5).max(self.config.retry);
        let mut next = renewed + period;
        loop {
            let deadline = renewed + self.config.renew;
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep_until(next.min(next_tick(period)).min(deadline)) => {}
            }
            match tokio::time::timeout_at(deadline, self.attempt()).await {
                Ok(Ok(Some(_))) if !term.is(&self.term()) => {
                    tracing::warn!(lease = self.config.name, "the lease was restored, changed or deleted; starting a new term");
                    return;
                }
                Ok(Ok(Some(sent))) => {
                    term.renew(self.term().renewed);
                    (renewed, next) = (sent, sent + period);
                    self.config.health.renewed(sent);
                    continue;
                }
                Ok(Ok(None)) => {
                    tracing::warn!(lease = self.config.name, holder = self.election.holder(), "lost the lease");
                    return;
                }
                Ok(Err(error)) => tracing::info!(lease = self.config.name, %error, "cannot renew the lease yet"),
                Err(_) => {}
            }
            next = Instant::now() + self.config.retry;
            if Instant::now() >= deadline {
                tracing::warn!(lease = self.config.name, "could not renew the lease for {:?}", self.config.renew);
                return;
            }
        }
    }

    /// One try to get or keep the Lease. If we lead, returns when the write was sent: the others may count from then on,
    /// however late the answer comes.
    ///
    /// A stale Lease can only make the write conflict, so the leader starts from its last write and the others from their watch or a cache.
    async fn attempt(&mut self) -> Result<Option<Instant>> {
        let lease = match self.newest.take() {
            Some(lease) => Some(lease),
            None => self.client.get_cached::<Lease>(&self.config.namespace, &self.config.name).await.optional()?,
        };
        let record = lease.as_ref().map(|lease| (record_of(lease), revision_of(&lease.metadata)));
        match self.election.decide(record, balsa_process::clock::now(), Instant::now().into_std()) {
            Action::Wait => Ok(None),
            Action::Write(record) => {
                let cause = Cause::new(format!("leader election: {}", self.config.identity));
                let sent = Instant::now();
                let written = self.write(lease, &record, &cause).await;
                match written {
                    Ok(lease) => {
                        self.election.wrote(record, revision_of(&lease.metadata), Instant::now().into_std());
                        self.newest = Some(lease);
                        Ok(Some(sent))
                    }
                    // Somebody was faster: not an error, look again.
                    Err(error) if error.is_conflict() || error.is_already_exists() => {
                        Err(Error::Unavailable("another copy wrote the lease in between".to_owned()))
                    }
                    Err(error) => Err(error),
                }
            }
        }
    }

    async fn write(&self, lease: Option<Lease>, record: &Record, cause: &Cause) -> Result<Lease> {
        match lease {
            None => {
                let mut lease = Lease {
                    metadata: ObjectMeta {
                        name: Some(self.config.name.clone()),
                        namespace: Some(self.config.namespace.clone()),
                        ..ObjectMeta::default()
                    },
                    spec: None,
                };
                put_record(&mut lease, record);
                self.client.create(&self.config.namespace, &lease, cause).await
            }
            Some(mut lease) => {
                put_record(&mut lease, record);
                self.client.update(&lease, cause).await
            }
        }
    }

    /// Gives the Lease away, so that nobody has to wait for it to expire. Best effort.
    async fn release(&mut self) {
        self.newest = None;
        let release = async {
            let lease = self.client.get::<Lease>(&self.config.namespace, &self.config.name).await?;
            let Some(record) = self.election.release(record_of(&lease), balsa_process::clock::now()) else { return Ok(()) };
            self.write(Some(lease), &record, &Cause::new("leader election: released")).await.map(drop)
        };
        if let Err(error) = release.await {
            tracing::info!(lease = self.config.name, %error, "could not release the lease; it expires by itself");
        }
    }
}

fn record_of(lease: &Lease) -> Record {
    let spec = lease.spec.clone().unwrap_or_default();
    Record {
        holder: spec.holder_identity.unwrap_or_default(),
        lease_seconds: spec.lease_duration_seconds.unwrap_or(0),
        acquired: spec.acquire_time.map(|time| time.0),
        renewed: spec.renew_time.map(|time| time.0),
        transitions: spec.lease_transitions.unwrap_or(0),
    }
}

fn put_record(lease: &mut Lease, record: &Record) {
    let spec = lease.spec.get_or_insert_default();
    spec.holder_identity = Some(record.holder.clone());
    spec.lease_duration_seconds = Some(record.lease_seconds);
    spec.acquire_time = record.acquired.map(micros);
    spec.renew_time = record.renewed.map(micros);
    spec.lease_transitions = Some(record.transitions);
}

/// Kubernetes' MicroTime has no nanoseconds.
fn micros(time: Timestamp) -> MicroTime {
    MicroTime(Timestamp::from_microsecond(time.as_microsecond()).unwrap_or(time))
}
