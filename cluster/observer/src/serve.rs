//! The past as etcd's own read calls, where in it a time is, an object's history, and where steps are taken in.

use std::convert::Infallible;
use std::sync::Arc;

use balsa_process::identity::{self, Actor, names};
use balsa_proto::etcd::etcdserverpb::kv_server::{Kv, KvServer};
use balsa_proto::etcd::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest,
    RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use balsa_proto::observer::observer_server::{Observer, ObserverServer};
use balsa_proto::observer::{
    ChangesRequest, ChangesResponse, FindRequest, FindResponse, HistoryRequest, HistoryResponse, Moment, ReportRequest,
    ReportResponse, Version, find_request::Wanted,
};
use balsa_traces::Traces;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use crate::archive::Archive;
use crate::follow::now_us;
use crate::steps::{Clock, Steps};
use crate::{redact, times};

/// Where objects are in the store.
const REGISTRY: &str = "/registry/";

/// Answers from the archive.
#[derive(Clone)]
pub struct Past {
    archive: Arc<Archive>,
    steps: Arc<Steps>,
    traces: Option<Traces>,
    keep_secrets: bool,
    /// Ends the streams of processes that report.
    stop: CancellationToken,
}

impl Past {
    /// Of this archive, until `stop`.
    pub fn new(
        archive: Arc<Archive>,
        steps: Arc<Steps>,
        traces: Option<Traces>,
        keep_secrets: bool,
        stop: CancellationToken,
    ) -> Self {
        Self { archive, steps, traces, keep_secrets, stop }
    }

    /// Its gRPC services. With `is_secure` they check each caller's certificate.
    pub fn routes(self, is_secure: bool) -> Routes {
        Routes::default()
            .add_service(KvServer::with_interceptor(self.clone(), move |request| {
                identify(request, is_secure).and_then(privileged)
            }))
            .add_service(ObserverServer::with_interceptor(self, move |request| identify(request, is_secure)))
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> Result<T, Status> + Send + 'static,
    ) -> Result<T, Status> {
        let own = self.clone();
        let done = tokio::task::spawn_blocking(move || work(&own)).await;
        done.map_err(|error| Status::internal(error.to_string()))?
    }
}

/// Adds the caller's identity to a request; `None` on a loopback address without TLS.
fn identify(mut request: Request<()>, is_secure: bool) -> Result<Request<()>, Status> {
    let actor = is_secure.then(|| identity::caller(request.peer_certs().as_deref().map(Vec::as_slice))).transpose()?;
    request.extensions_mut().insert(actor);
    Ok(request)
}

/// Refuses callers other than API servers, administrators and the page.
fn privileged<T>(request: Request<T>) -> Result<Request<T>, Status> {
    match request.extensions().get::<Option<Actor>>() {
        Some(None) => Ok(request),
        Some(Some(actor)) if actor.is_privileged() || actor.user == names::PAGE => Ok(request),
        caller => {
            let user = caller.and_then(Option::as_ref).map(|actor| actor.user.as_str()).unwrap_or_default();
            Err(Status::permission_denied(format!("{user:?} may not read the history; only {} may", names::MASTERS)))
        }
    }
}

/// Whether an actor may report steps: the cluster's own processes may.
fn may_report(actor: &Actor) -> bool {
    let is_control_plane = matches!(actor.user.as_str(), names::SCHEDULER | names::CONTROLLERS | names::PAGE);
    is_control_plane || actor.is_privileged() || actor.is_in(names::STORES) || actor.is_in(names::NODES)
}

fn read_only<T>() -> Result<Response<T>, Status> {
    Err(Status::failed_precondition("the past cannot be changed"))
}

#[tonic::async_trait]
impl Kv for Past {
    async fn range(&self, request: Request<RangeRequest>) -> Result<Response<RangeResponse>, Status> {
        let request = request.into_inner();
        self.on_disk(move |own| own.archive.range(&request)).await.map(Response::new)
    }

    type RangeStreamStream = tokio_stream::Empty<Result<RangeStreamResponse, Status>>;

    async fn range_stream(&self, _: Request<RangeRequest>) -> Result<Response<Self::RangeStreamStream>, Status> {
        Err(Status::unimplemented("the observer does not stream ranges: use Range"))
    }

    async fn put(&self, _: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        read_only()
    }

    async fn delete_range(&self, _: Request<DeleteRangeRequest>) -> Result<Response<DeleteRangeResponse>, Status> {
        read_only()
    }

    async fn txn(&self, _: Request<TxnRequest>) -> Result<Response<TxnResponse>, Status> {
        read_only()
    }

    async fn compact(&self, _: Request<CompactionRequest>) -> Result<Response<CompactionResponse>, Status> {
        read_only()
    }
}

fn told(moment: times::Moment) -> Moment {
    Moment { revision: moment.revision, at_ms: moment.at }
}

impl Past {
    fn find_now(&self, wanted: Option<Wanted>) -> Result<FindResponse, Status> {
        let archive = &self.archive;
        let found = match wanted {
            Some(Wanted::AtMs(at)) => {
                archive.at(at).filter(|moment| archive.of(moment.revision).is_ok_and(|known| known.is_some()))
            }
            Some(Wanted::Revision(revision)) => archive.of(revision)?,
            None => return Err(Status::invalid_argument("neither a time nor a revision")),
        };
        let [first, last] = self.ends()?;
        Ok(FindResponse { found: found.map(told), first, last })
    }

    fn ends(&self) -> Result<[Option<Moment>; 2], Status> {
        let ends = self.archive.ends()?;
        Ok([0, 1].map(|end| ends.map(|ends| told(ends[end]))))
    }

    fn history_now(&self, request: &HistoryRequest) -> Result<HistoryResponse, Status> {
        let key = format!("{REGISTRY}{}", request.object);
        let versions = self.archive.history(key.as_bytes(), request.revision, request.versions)?;
        let revisions = versions.iter().map(|(moment, _)| moment.revision);
        let mut steps = self.steps.history(&request.object, revisions).map_err(|error| Status::internal(format!("{error:#}")))?;
        if let Some(end) = self.archive.of(request.revision)?.filter(|_| request.revision > 0) {
            steps.retain(|step| step.began_us / 1000 <= end.at);
        }
        let versions = versions.into_iter().map(|(moment, value)| Version { revision: moment.revision, at_ms: moment.at, value });
        let [first, last] = self.ends()?;
        Ok(HistoryResponse { versions: versions.collect(), steps, first, last })
    }

    /// Sends the changes from a revision on, as they are recorded.
    async fn send_changes(
        &self,
        mut request: ChangesRequest,
        pages: &mpsc::Sender<Result<ChangesResponse, Status>>,
    ) -> Result<Infallible, Status> {
        let mut recorded = self.archive.subscribe();
        loop {
            request.to = self.on_disk(|own| Ok(own.archive.recorded()?)).await?.map_or(0, |position| position.revision);
            if request.from == request.to + 1 {
                recorded.changed().await.map_err(|_| Status::unavailable("the history is closed"))?;
                continue;
            }
            if request.from > request.to {
                return Err(Status::out_of_range(format!("the history ends at revision {}", request.to)));
            }
            let wanted = request.clone();
            let page = self.on_disk(move |own| own.archive.changes(&wanted)).await?;
            request.from = if page.next == 0 { request.to + 1 } else { page.next };
            pages.send(Ok(ChangesResponse { next: request.from, ..page })).await.map_err(|_| Status::cancelled("no reader"))?;
        }
    }

    /// Records one report and says up to where all is recorded.
    ///
    /// Runs on the calling task: the write is not synced, and costs less than a switch to another thread.
    fn take(&self, mut report: ReportRequest, clock: &mut Clock) -> Result<ReportResponse, Status> {
        if !self.keep_secrets {
            report.steps.iter_mut().for_each(redact::step);
        }
        clock.rebase(report.clock_origin_us);
        clock.heard(report.sent_us, now_us());
        let (recorded, correction) = (report.first + report.steps.len() as u64, clock.correction());
        let steps = self.steps.record(report, correction).map_err(|error| Status::internal(format!("{error:#}")))?;
        if let Some(traces) = &self.traces {
            traces.take(&steps);
        }
        Ok(ReportResponse { recorded })
    }
}

#[tonic::async_trait]
impl Observer for Past {
    async fn find(&self, request: Request<FindRequest>) -> Result<Response<FindResponse>, Status> {
        let wanted = privileged(request)?.into_inner().wanted;
        self.on_disk(move |own| own.find_now(wanted)).await.map(Response::new)
    }

    async fn history(&self, request: Request<HistoryRequest>) -> Result<Response<HistoryResponse>, Status> {
        let request = privileged(request)?.into_inner();
        self.on_disk(move |own| own.history_now(&request)).await.map(Response::new)
    }

    async fn changes(&self, request: Request<ChangesRequest>) -> Result<Response<ChangesResponse>, Status> {
        let request = privileged(request)?.into_inner();
        self.on_disk(move |own| own.archive.changes(&request)).await.map(Response::new)
    }

    type FollowStream = ReceiverStream<Result<ChangesResponse, Status>>;

    async fn follow(&self, request: Request<ChangesRequest>) -> Result<Response<Self::FollowStream>, Status> {
        let (own, request) = (self.clone(), privileged(request)?.into_inner());
        let (pages, stream) = mpsc::channel(4);
        tokio::spawn(async move {
            tokio::select! {
                Err(status) = own.send_changes(request, &pages) => drop(pages.send(Err(status)).await),
                () = pages.closed() => {}
                () = own.stop.cancelled() => {}
            }
        });
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    type ReportStream = ReceiverStream<Result<ReportResponse, Status>>;

    async fn report(&self, request: Request<Streaming<ReportRequest>>) -> Result<Response<Self::ReportStream>, Status> {
        if let Some(Some(actor)) = request.extensions().get::<Option<Actor>>()
            && !may_report(actor)
        {
            return Err(Status::permission_denied(format!(
                "{:?} is not a cluster component and may not report steps",
                actor.user
            )));
        }
        let (answers, answering) = mpsc::channel(16);
        let (own, mut reports) = (self.clone(), request.into_inner());
        tokio::spawn(async move {
            let mut clock = Clock::default();
            while let Some(Ok(Some(report))) = own.stop.run_until_cancelled(reports.message()).await {
                let answer = own.take(report, &mut clock);
                let is_over = answer.is_err();
                if answers.send(answer).await.is_err() || is_over {
                    return;
                }
            }
        });
        Ok(Response::new(ReceiverStream::new(answering)))
    }
}
