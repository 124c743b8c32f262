//! Keeps an API server with one store: pins its cluster id, verifies new connections, and notices when it was replaced.
//!
//! The decisions are in [`super::identity`].

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use balsa_process::errors::error_chain;
use balsa_process::lock::{Mutex, RwLock};
use balsa_proto::etcd::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use balsa_proto::etcd::mvccpb::KeyValue;
use futures::future::join_all;
use tokio::sync::Notify;
use tonic::{Code, Status};

use super::connection::{Address, Connection};
use super::etcd::{kv_client, revision_of, revision_request};
use super::identity::{self, Fingerprint, Mismatch, Position, Unusable, Verdict};
use super::newest::Newest;

/// The least time between two checks of all endpoints.
const CHECK_PAUSE: Duration = Duration::from_millis(500);
/// How often all endpoints are checked while one of them is not usable: it may come up as a member of another cluster.
const RECHECK: Duration = Duration::from_secs(30);

/// What was seen of the store.
#[derive(Clone)]
struct Known {
    position: Position,
    newest_write: Option<Fingerprint>,
}

/// See the module.
pub struct Pin {
    /// Each with whether its refusal is logged.
    addresses: Vec<(Address, AtomicBool)>,
    timeout: Duration,
    known: Mutex<Option<Known>>,
    choosing: Newest<Result<Known, String>>,
    refusal: RwLock<Option<String>>,
    /// A call has met an endpoint of another store.
    mismatch: Notify,
}

fn position_of(header: Option<&ResponseHeader>) -> Position {
    Position { cluster: header.map_or(0, |header| header.cluster_id), revision: revision_of(header) }
}

fn silent(status: &Status) -> Unusable {
    let cause = balsa_process::errors::causes(status).nth(1).map(error_chain);
    Unusable::Silent(cause.unwrap_or_else(|| status.message().to_owned()))
}

impl Pin {
    /// `timeout`: for one read.
    pub fn new(addresses: Vec<Address>, timeout: Duration) -> Self {
        let addresses = addresses.into_iter().map(|address| (address, AtomicBool::new(false))).collect();
        Self {
            addresses,
            timeout,
            known: Mutex::default(),
            choosing: Newest::default(),
            refusal: RwLock::default(),
            mismatch: Notify::new(),
        }
    }

    /// An endpoint's.
    pub fn url(&self, index: usize) -> &str {
        &self.addresses[index].0.url
    }

    /// The pinned cluster and the newest revision seen; `None` until an endpoint has answered.
    pub fn position(&self) -> Option<Position> {
        self.known.lock().as_ref().map(|known| known.position)
    }

    /// See [`super::Store::refusal`].
    pub fn refusal(&self) -> Option<String> {
        self.refusal.read().clone()
    }

    /// True: there was none before.
    fn refuse(&self, cause: &str) -> bool {
        let is_new = self.refusal.write().replace(cause.to_owned()).is_none();
        if is_new {
            tracing::error!(cause, "no store endpoint is usable, refusing requests");
        }
        is_new
    }

    fn end_refusal(&self) {
        if self.refusal.write().take().is_some() {
            tracing::info!("no longer refusing requests");
        }
    }

    /// Checks an answer against what was `known` before its request, and notes its revision and its newest write.
    pub fn accept(
        &self,
        known: Position,
        header: Option<&ResponseHeader>,
        is_linearizable: bool,
        newest: Option<&KeyValue>,
    ) -> Result<(), Mismatch> {
        let Some(answer) = header.map(|header| position_of(Some(header))) else { return Ok(()) };
        identity::compare(known, answer, is_linearizable).inspect_err(|_| self.mismatch.notify_one())?;
        if let Some(known) = &mut *self.known.lock() {
            known.position.revision = known.position.revision.max(answer.revision);
            let noted = known.newest_write.as_ref().map_or(0, |write| write.revision);
            if let Some(newer) = newest.filter(|write| write.mod_revision > noted) {
                known.newest_write = Some(Fingerprint::of(newer));
            }
        }
        Ok(())
    }

    async fn read(&self, connection: &Connection, request: RangeRequest) -> Result<RangeResponse, Status> {
        let mut client = kv_client(connection.channel.clone());
        let answer = tokio::time::timeout(self.timeout, client.range(request)).await;
        Ok(answer.map_err(|_| Status::deadline_exceeded("request timed out"))??.into_inner())
    }

    /// What was seen of the store. The first call asks all endpoints, and pins their cluster if they agree.
    async fn known(&self) -> Result<Known, String> {
        let choose = || async {
            let known = self.known.lock().clone();
            match known {
                Some(known) => Ok(known),
                None => self.choose().await,
            }
        };
        self.choosing.ask(choose).await
    }

    async fn choose(&self) -> Result<Known, String> {
        // Serializable, so that learners and members without a quorum count too.
        let ask = async |address: &Address| {
            self.read(&address.connection(), RangeRequest { serializable: true, ..revision_request() }).await
        };
        let asked: Vec<_> = self.addresses.iter().map(|(address, _)| ask(address)).collect();
        let (mut answers, mut failures) = (Vec::new(), Vec::new());
        for (index, answer) in join_all(asked).await.into_iter().enumerate() {
            match answer {
                Ok(answer) => answers.push((self.url(index), position_of(answer.header.as_ref()))),
                Err(status) => failures.push(format!("{} {}", self.url(index), silent(&status))),
            }
        }
        let chosen = identity::choose(&answers).inspect_err(|cause| _ = self.refuse(cause))?;
        self.end_refusal();
        let known = Known { position: chosen.ok_or_else(|| failures.join("; "))?, newest_write: None };
        let cluster = format!("{:x}", known.position.cluster);
        tracing::info!(cluster, answered = answers.len(), endpoints = self.addresses.len(), "store cluster id pinned");
        *self.known.lock() = Some(known.clone());
        Ok(known)
    }

    /// A new connection to an endpoint, verified.
    pub async fn connect(&self, index: usize) -> Result<Connection, String> {
        self.verify(index, &self.known().await?).await.map_err(|unusable| {
            if matches!(unusable, Unusable::Refused(_)) {
                self.mismatch.notify_one();
            }
            format!("{} {unusable}", self.url(index))
        })
    }

    async fn verify(&self, index: usize, known: &Known) -> Result<Connection, Unusable> {
        let (address, is_logged) = &self.addresses[index];
        let connection = address.connection();
        let compared = self.compare(&connection, known).await;
        match &compared {
            Ok(()) => is_logged.store(false, Ordering::Relaxed),
            Err(Unusable::Refused(cause)) if !is_logged.swap(true, Ordering::Relaxed) => {
                tracing::error!(endpoint = address.url, %cause, "refusing a store endpoint");
            }
            Err(_) => {}
        }
        compared.map(|()| connection)
    }

    async fn compare(&self, connection: &Connection, known: &Known) -> Result<(), Unusable> {
        let now = self.read(connection, revision_request()).await.map_err(|status| silent(&status))?;
        identity::compare(known.position, position_of(now.header.as_ref()), true)?;
        let Some(write) = &known.newest_write else { return Ok(()) };
        let then =
            RangeRequest { key: write.key.clone(), revision: write.revision, serializable: true, ..RangeRequest::default() };
        match self.read(connection, then).await {
            Ok(then) if then.kvs.first().map(Fingerprint::of).as_ref() == Some(write) => Ok(()),
            Ok(_) => Err(Mismatch::History(write.revision).into()),
            // Compacted. The watch cannot resume either, so the caches are loaded again.
            Err(status) if status.code() == Code::OutOfRange => Ok(()),
            Err(status) => Err(silent(&status)),
        }
    }

    /// Checks all endpoints whenever one is refused. Returns the cause once the store was replaced. `suspended` is called when the
    /// caches can no longer be trusted, also before the return.
    pub async fn until_replaced(&self, suspended: impl Fn()) -> String {
        loop {
            let Ok(known) = self.known().await else {
                tokio::time::sleep(CHECK_PAUSE).await;
                continue;
            };
            let checks: Vec<_> = (0..self.addresses.len()).map(|index| self.verify(index, &known)).collect();
            let checked: Vec<Result<(), Unusable>> =
                join_all(checks).await.into_iter().map(|verified| verified.map(drop)).collect();
            let causes = checked
                .iter()
                .enumerate()
                .filter_map(|(index, checked)| Some(format!("{} {}", self.url(index), checked.as_ref().err()?)));
            let (causes, verdict) = (causes.collect::<Vec<_>>().join("; "), identity::judge(&checked));
            if verdict == Verdict::Continue {
                self.end_refusal();
            } else if self
                .refuse(&format!("{causes}. Start the right store members, or restart the API server if the store was restored"))
            {
                suspended();
            }
            if verdict == Verdict::Exit {
                return causes;
            }
            tokio::time::sleep(CHECK_PAUSE).await;
            if checked.iter().all(Result::is_ok) {
                self.mismatch.notified().await;
            } else if verdict == Verdict::Continue {
                tokio::time::timeout(RECHECK, self.mismatch.notified()).await.ok();
            }
        }
    }
}
