//! The KV service.

use std::pin::pin;
use std::time::Duration;

use balsa_proto::etcd::etcdserverpb::kv_server::Kv;
use balsa_process::steps::{Begun, Stage, Step, is_on, is_reported};
use balsa_proto::etcd::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse,
    RangeRequest, RangeResponse, RangeStreamResponse, ResponseHeader, TxnRequest, TxnResponse,
};
use balsa_proto::etcd::etcdserverpb::compare::TargetUnion;
use balsa_proto::steps::TRACED_KEY;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use tonic::{Request, Response, Status};

use super::calls::Method;
use super::{Caller, Service, wrong_outcome};
use crate::command::{Command, Outcome};
use crate::disk::view::DiskView;
use crate::error::Refusal;
use crate::ledger::admit;
use crate::mvcc::cursor::{Chunk, Cursor};
use crate::mvcc::{check, range, txn};
use crate::replica::Replica;
use crate::replica::applied::flag;

/// How long a replica that is behind a client may take to catch up.
const CATCH_UP: Duration = Duration::from_secs(1);
/// A read with at most this limit does not wait behind larger ones.
const PAGE: i64 = 1000;

type Chunks = BoxStream<'static, Result<RangeStreamResponse, Status>>;

/// Reads without blocking the runtime: a key at once, anything larger on a thread for it.
async fn read<T: Send + 'static>(
    replica: &Replica,
    small: bool,
    read: impl FnOnce(&DiskView<'_>) -> Result<T, Refusal> + Send + 'static,
) -> Result<T, Status> {
    if small {
        return Ok(replica.state().read(read)?);
    }
    let state = replica.state().clone();
    let done = crate::rt::blocking(move || state.read(read)).await;
    Ok(done.map_err(Refusal::from)??)
}

/// The step that tells the observer that a revision was replicated and applied.
fn committed(header: Option<&ResponseHeader>) -> Step {
    Step { wrote: header.map_or(0, |header| header.revision), ..Step::new(Stage::Commit) }
}

/// The page plays the commit of such a write.
fn creates_pod(request: &TxnRequest) -> bool {
    let mut absent = request.compare.iter().filter(|compare| compare.target_union == Some(TargetUnion::ModRevision(0)));
    absent.any(|compare| compare.key.starts_with(b"/registry/pods/"))
}

/// The id under which the client wants the deletion of this key traced.
fn traced_id(key: &[u8]) -> Option<u64> {
    str::from_utf8(key.strip_prefix(TRACED_KEY.as_bytes())?).ok()?.parse().ok()
}

impl Service {
    pub(super) async fn get(&self, caller: &Caller, request: RangeRequest) -> Result<RangeResponse, Status> {
        if !request.serializable || request.revision <= 0 {
            return self.get_once(caller, request).await;
        }
        let again = request.clone();
        match self.get_once(caller, request).await {
            Err(status) if self.caught_up(&status).await => self.get_once(caller, again).await,
            done => done,
        }
    }

    /// A revision that a client learned from another replica may be ahead of this one: before a read of it is refused,
    /// this replica catches up, if that can be done soon.
    async fn caught_up(&self, refused: &Status) -> bool {
        refused.message() == Refusal::FutureRevision.to_string()
            && matches!(tokio::time::timeout(CATCH_UP, self.replica.linearize()).await, Ok(Ok(())))
    }

    /// Waits for committed writes unless the read is serializable, then checks its permission as [`Self::permit`] does.
    async fn prepare_range(&self, caller: &Caller, request: &RangeRequest) -> Result<Option<u64>, Status> {
        if !request.serializable {
            self.replica.linearize().await?;
        }
        self.permit(|ledger| admit::admit_range(ledger, request, caller.as_ref()))
    }

    async fn get_once(&self, caller: &Caller, request: RangeRequest) -> Result<RangeResponse, Status> {
        check::range(&request)?;
        let permitted_at = self.prepare_range(caller, &request).await?;
        let small = request.range_end.is_empty();
        let is_large = !small && !(1..=PAGE).contains(&request.limit);
        let turn = if is_large { self.scans.clone().acquire_owned().await.ok() } else { None };
        let scan = move |view: &DiskView<'_>| {
            let _turn = turn;
            range::range(view, &request, view.position()?)
        };
        let mut response = read(&self.replica, small, scan).await?;
        self.still_permitted(permitted_at)?;
        self.fill(&mut response.header);
        Ok(response)
    }

    /// The first chunk is read at once, and each further one when the connection has room for it.
    async fn get_in_chunks(&self, caller: &Caller, request: RangeRequest) -> Result<Chunks, Status> {
        let cursor = Cursor::new(request.clone())?;
        let permitted_at = self.prepare_range(caller, &request).await?;
        let (first, rest) = match self.read_chunk(cursor.clone(), permitted_at).await {
            Err(status) if request.serializable && self.caught_up(&status).await => self.read_chunk(cursor, permitted_at).await,
            done => done,
        }?;
        let rest = stream::try_unfold((self.clone(), rest), move |(service, cursor)| async move {
            let Some(cursor) = cursor else { return Ok::<_, Status>(None) };
            let (response, rest) = service.read_chunk(cursor, permitted_at).await?;
            Ok(Some((response, (service, rest))))
        });
        let responses = stream::iter([Ok(first)]).chain(rest);
        Ok(responses.map_ok(|response| RangeStreamResponse { range_response: Some(response) }).boxed())
    }

    async fn read_chunk(&self, cursor: Cursor, permitted_at: Option<u64>) -> Result<Chunk, Status> {
        let (mut response, rest) = read(&self.replica, false, move |view| cursor.read(view, view.position()?)).await?;
        self.still_permitted(permitted_at)?;
        if rest.is_none() {
            self.fill(&mut response.header);
        }
        Ok((response, rest))
    }

    /// Looks at permissions, while auth is on; says at which auth revision.
    fn permit(&self, look: impl FnOnce(&crate::ledger::Ledger) -> Result<(), Refusal>) -> Result<Option<u64>, Status> {
        if self.replica.applied().flags() & flag::AUTH == 0 {
            return Ok(None);
        }
        let ledger = self.replica.applied().ledger();
        look(&ledger)?;
        Ok(Some(ledger.auth.revision()))
    }

    /// What was read may be newer than what was permitted: then the client asks again.
    fn still_permitted(&self, at: Option<u64>) -> Result<(), Status> {
        match at {
            Some(at) if self.replica.applied().ledger().auth.revision() != at => Err(Refusal::AuthOldRevision.into()),
            _ => Ok(()),
        }
    }

    pub(super) async fn set(&self, caller: &Caller, request: PutRequest) -> Result<PutResponse, Status> {
        check::put(&request)?;
        let begun = Begun::now();
        let Outcome::Put(mut response) = self.write(caller, Command::Put(request)).await? else {
            return Err(wrong_outcome());
        };
        begun.end(|| committed(response.header.as_ref()));
        self.fill(&mut response.header);
        Ok(response)
    }

    pub(super) async fn delete(&self, caller: &Caller, request: DeleteRangeRequest) -> Result<DeleteRangeResponse, Status> {
        check::delete(&request)?;
        let id = traced_id(&request.key);
        let Outcome::Delete(mut response) = self.write_traced(caller, Command::Delete(request), id).await? else {
            return Err(wrong_outcome());
        };
        self.fill(&mut response.header);
        Ok(response)
    }

    pub(super) async fn transact(&self, caller: &Caller, request: TxnRequest) -> Result<TxnResponse, Status> {
        check::txn(&request, self.replica.config().max_txn_ops)?;
        if !check::is_read_only(&request) {
            let begun = Begun::now();
            let is_reported = request.compare.iter().all(|compare| is_reported(&compare.key));
            let is_played = is_on() && creates_pod(&request);
            let leader = if is_played { self.replica.leader_name() } else { None };
            let id = if is_played { self.replica.network().recorder().next_write() } else { None };
            let Outcome::Txn(mut response) = self.write_traced(caller, Command::Txn(request), id).await? else {
                return Err(wrong_outcome());
            };
            if response.succeeded && is_reported {
                let targets = Vec::from_iter(leader.filter(|leader| self.replica.leader_name().as_ref() == Some(leader)));
                begun.end(|| Step { targets, write_id: id.unwrap_or(0), ..committed(response.header.as_ref()) });
            }
            self.fill(&mut response.header);
            return Ok(response);
        }
        if !check::is_serializable(&request) {
            self.replica.linearize().await?;
            return self.look(caller, request).await;
        }
        match self.look(caller, request.clone()).await {
            Err(status) if self.caught_up(&status).await => self.look(caller, request).await,
            done => done,
        }
    }

    /// A transaction that only reads.
    async fn look(&self, caller: &Caller, request: TxnRequest) -> Result<TxnResponse, Status> {
        let (applied, caller) = (self.replica.applied(), caller.clone());
        let ledger = (applied.flags() & flag::AUTH != 0).then(|| applied.ledger());
        let permitted_at = ledger.as_ref().map(|ledger| ledger.auth.revision());
        let mut response = read(&self.replica, false, move |view| {
            if let Some(ledger) = ledger {
                admit::admit_txn(&ledger, view, &request, caller.as_ref())?;
            }
            txn::read_only(view, request, view.position()?)
        })
        .await?;
        self.still_permitted(permitted_at)?;
        self.fill(&mut response.header);
        Ok(response)
    }

    async fn forget(&self, caller: &Caller, request: CompactionRequest) -> Result<CompactionResponse, Status> {
        let CompactionRequest { revision, physical } = request;
        let Outcome::Compact(mut response) = self.write(caller, Command::Compact(request)).await? else {
            return Err(wrong_outcome());
        };
        if physical {
            // Off this replica's disk; the others do the same at their own pace.
            let mut cleaned = self.replica.applied().cleanings();
            // The work grows with the history, so only the client's deadline limits it, as in etcd.
            if !matches!(self.replica.stop().run_until_cancelled(cleaned.wait_for(|upto| *upto >= revision)).await, Some(Ok(_))) {
                return Err(Refusal::Stopped.into());
            }
        }
        self.fill(&mut response.header);
        Ok(response)
    }
}

#[tonic::async_trait]
impl Kv for Service {
    async fn range(&self, request: Request<RangeRequest>) -> Result<Response<RangeResponse>, Status> {
        let work = pin!(async {
            let local = request.get_ref().serializable;
            let caller = if local { self.caller_of_any(&request).await? } else { self.caller(&request).await? };
            self.get(&caller, request.into_inner()).await
        });
        self.call(Method::Range, work).await
    }

    type RangeStreamStream = Chunks;

    async fn range_stream(&self, request: Request<RangeRequest>) -> Result<Response<Chunks>, Status> {
        self.call(Method::RangeStream, async {
            let caller = self.caller(&request).await?;
            self.needs_leader(&request)?;
            self.get_in_chunks(&caller, request.into_inner()).await
        })
        .await
    }

    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        let work = pin!(async {
            let caller = self.caller(&request).await?;
            self.set(&caller, request.into_inner()).await
        });
        self.call(Method::Put, work).await
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Result<Response<DeleteRangeResponse>, Status> {
        self.call(Method::DeleteRange, async {
            let caller = self.caller(&request).await?;
            self.delete(&caller, request.into_inner()).await
        })
        .await
    }

    async fn txn(&self, request: Request<TxnRequest>) -> Result<Response<TxnResponse>, Status> {
        let work = pin!(async {
            let caller = self.caller(&request).await?;
            self.transact(&caller, request.into_inner()).await
        });
        self.call(Method::Txn, work).await
    }

    async fn compact(&self, request: Request<CompactionRequest>) -> Result<Response<CompactionResponse>, Status> {
        self.call(Method::Compact, async {
            let caller = self.caller(&request).await?;
            self.forget(&caller, request.into_inner()).await
        })
        .await
    }
}
