//! A gRPC proxy between an API server and a store member that loses, delays and repeats requests and answers.

use std::sync::Arc;

use async_trait::async_trait;
use axum::body::Body;
use axum::serve::ListenerExt as _;
use balsa_process::lock::Mutex;
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use balsa_proto::etcd::etcdserverpb::kv_server::{Kv, KvServer};
use balsa_proto::etcd::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest,
    RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use balsa_proto::store::batch_server::{Batch, BatchServer};
use balsa_proto::store::{TxnOutcome, TxnsRequest, TxnsResponse};
use futures::future::{BoxFuture, join_all};
use tokio_util::task::TaskTracker;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use tower::ServiceExt as _;

/// The link waits for this at the point that a [`Fault`] names.
pub type Pause = BoxFuture<'static, ()>;

/// What happens to one call.
pub enum Fault {
    /// The store never gets it; the caller gets an error after the pause.
    LoseRequest(Pause),
    /// The store gets it; the caller gets an error after the pause.
    LoseAnswer(Pause),
    /// The store gets it after the pause.
    DelayRequest(Pause),
    /// The caller gets the answer after the pause.
    DelayAnswer(Pause),
    /// The caller gets an error at once, and the store gets the request after the pause.
    FailThenDeliver(Pause),
    /// The store gets it before and after the pause; the caller gets the second answer.
    Repeat(Pause),
    /// The caller gets the answer, and the store gets the request again after the pause.
    RepeatLater(Pause),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    Read,
    Write,
}

type Choose = Box<dyn FnMut(Call) -> Option<Fault> + Send>;

struct Script {
    text: String,
    choose: Choose,
    calls: TaskTracker,
}

/// The faults of any number of links.
#[derive(Clone, Default)]
pub struct Faults(Arc<Mutex<Vec<Script>>>);

impl Faults {
    /// Lets `choose` decide on every call that has `text` in a key or a value.
    pub fn begin(&self, text: &str, choose: impl FnMut(Call) -> Option<Fault> + Send + 'static) {
        self.0.lock().push(Script { text: text.to_owned(), choose: Box::new(choose), calls: TaskTracker::new() });
    }

    /// Ends these faults, and waits until the links hold no such call any more.
    pub async fn end(&self, text: &str) {
        let ended: Vec<Script> = self.0.lock().extract_if(.., |script| script.text == text).collect();
        for Script { calls, .. } in ended {
            calls.close();
            calls.wait().await;
        }
    }

    fn choose(&self, call: Call, request: &[u8]) -> Option<(Option<Fault>, TaskTracker)> {
        let request = String::from_utf8_lossy(request);
        let mut scripts = self.0.lock();
        let script = scripts.iter_mut().find(|script| request.contains(&script.text))?;
        Some(((script.choose)(call), script.calls.clone()))
    }

    /// Starts a link to a store member and returns its URL. Watches and leases pass unharmed.
    pub async fn link(&self, member: &str) -> String {
        let channel = super::cluster::channel(member);
        let link = Link { faults: self.clone(), store: KvClient::new(channel.clone()) };
        let pass = move |request: http::Request<Body>| async move {
            match channel.oneshot(request.map(tonic::body::Body::new)).await {
                Ok(response) => response.map(Body::new),
                Err(error) => Status::unavailable(error.to_string()).into_http(),
            }
        };
        let routes = tonic::service::Routes::new(KvServer::new(link.clone())).add_service(BatchServer::new(link));
        let router = routes.into_axum_router().fallback(pass);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let listener = listener.tap_io(|stream| stream.set_nodelay(true).expect("TCP_NODELAY"));
        tokio::spawn(axum::serve(listener, router).into_future());
        url
    }
}

type Answer<T> = Result<Response<T>, Status>;

#[derive(Clone)]
struct Link {
    faults: Faults,
    store: KvClient<Channel>,
}

impl Link {
    async fn carry<R, T, F>(&self, call: Call, request: R, send: fn(KvClient<Channel>, R) -> F) -> Answer<T>
    where
        R: prost::Message + Clone + 'static,
        T: Send + 'static,
        F: Future<Output = Answer<T>> + Send + 'static,
    {
        let store = self.store.clone();
        let Some((fault, calls)) = self.faults.choose(call, &request.encode_to_vec()) else { return send(store, request).await };
        let (first, second) = (send(store.clone(), request.clone()), send(store, request));
        let lost = || Err(Status::unavailable("the link is broken"));
        let later = calls.clone();
        // A task of its own: the request stays on its way when the caller gives up.
        let carrying = calls.spawn(async move {
            match fault {
                None => first.await,
                Some(Fault::LoseRequest(pause)) => {
                    pause.await;
                    lost()
                }
                Some(Fault::LoseAnswer(pause)) => {
                    drop(first.await);
                    pause.await;
                    lost()
                }
                Some(Fault::DelayRequest(pause)) => {
                    pause.await;
                    first.await
                }
                Some(Fault::DelayAnswer(pause)) => {
                    let answer = first.await;
                    pause.await;
                    answer
                }
                Some(Fault::FailThenDeliver(pause)) => {
                    later.spawn(deliver_after(pause, first));
                    lost()
                }
                Some(Fault::Repeat(pause)) => {
                    drop(first.await);
                    pause.await;
                    second.await
                }
                Some(Fault::RepeatLater(pause)) => {
                    let answer = first.await;
                    later.spawn(deliver_after(pause, second));
                    answer
                }
            }
        });
        carrying.await.unwrap_or_else(|error| Err(Status::unavailable(error.to_string())))
    }
}

async fn deliver_after(pause: Pause, request: impl Future) {
    pause.await;
    request.await;
}

#[async_trait]
impl Kv for Link {
    async fn range(&self, request: Request<RangeRequest>) -> Answer<RangeResponse> {
        self.carry(Call::Read, request.into_inner(), |mut store, request| async move { store.range(request).await }).await
    }

    async fn txn(&self, request: Request<TxnRequest>) -> Answer<TxnResponse> {
        self.carry(Call::Write, request.into_inner(), |mut store, request| async move { store.txn(request).await }).await
    }

    type RangeStreamStream = tokio_stream::Empty<Result<RangeStreamResponse, Status>>;

    async fn range_stream(&self, _: Request<RangeRequest>) -> Answer<Self::RangeStreamStream> {
        Err(Status::unimplemented("range_stream"))
    }

    async fn put(&self, request: Request<PutRequest>) -> Answer<PutResponse> {
        self.store.clone().put(request.into_inner()).await
    }

    async fn delete_range(&self, request: Request<DeleteRangeRequest>) -> Answer<DeleteRangeResponse> {
        self.store.clone().delete_range(request.into_inner()).await
    }

    async fn compact(&self, request: Request<CompactionRequest>) -> Answer<CompactionResponse> {
        self.store.clone().compact(request.into_inner()).await
    }
}

#[async_trait]
impl Batch for Link {
    /// Each transaction meets its own faults.
    async fn txns(&self, request: Request<TxnsRequest>) -> Answer<TxnsResponse> {
        let carry = |request| async move { TxnOutcome::of(self.txn(Request::new(request)).await) };
        let outcomes = join_all(request.into_inner().requests.into_iter().map(carry)).await;
        Ok(Response::new(TxnsResponse { outcomes }))
    }
}
