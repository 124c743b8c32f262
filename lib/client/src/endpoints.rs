//! Which apiserver a call goes to: one is used until it fails, then the next.
//!
//! Decides when a call is tried again. A read always is, on another endpoint. A write is only where it certainly was
//! not sent, or where its caller says that sending it twice does no harm; else the caller learns that the outcome is
//! unknown and has to look. A call that may be repeated also goes to the next endpoint when an answer is overdue; the
//! earlier attempt stays open, so that a late answer still counts.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use balsa_process::backoff::Backoff;
use balsa_process::tls::TlsIdentity;
use balsa_process::lock::RwLock;
use balsa_proto::api as wire;
use balsa_proto::api::api_client::ApiClient;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Response, Status};

use crate::error::{self, Error, Result};
use crate::metrics::Metrics;

/// No object is larger than 3 MiB, but a list is as large as it is.
const MAX_ANSWER: usize = 1 << 30;
/// A peer that does not answer a ping for this long after [`PING_EVERY`] is given up: 10 s together.
const PING_TIMEOUT: Duration = Duration::from_secs(5);
const PING_EVERY: Duration = Duration::from_secs(5);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Whether a call that may have reached the apiserver is sent again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// Reads, and writes that have the same effect twice.
    Always,
    /// Only where it was certainly not sent.
    IfNotSent,
}

#[derive(Clone)]
pub(crate) struct Endpoints {
    inner: Arc<Inner>,
    /// When an answer is overdue; `None`: after half of the call's deadline.
    pub(crate) overdue_after: Option<Duration>,
}

struct Inner {
    /// With their URLs. The list only grows, so an index stays valid.
    servers: RwLock<Vec<(Arc<str>, ApiClient<Channel>)>>,
    identity: Option<TlsIdentity>,
    pings: bool,
    current: AtomicUsize,
    metrics: Metrics,
}

impl Endpoints {
    /// Connects when first used; never waits for a server. Must be called inside a tokio runtime.
    pub(crate) fn new(addresses: &[String], identity: Option<&TlsIdentity>, pings: bool) -> anyhow::Result<Self> {
        anyhow::ensure!(!addresses.is_empty(), "no apiserver is named: at least one URL is needed");
        let servers = addresses.iter().map(|address| Ok((address.as_str().into(), client(address, identity, pings)?)));
        let servers = RwLock::new(servers.collect::<anyhow::Result<Vec<_>>>()?);
        let inner =
            Inner { servers, identity: identity.cloned(), pings, current: AtomicUsize::new(0), metrics: Metrics::default() };
        Ok(Self { inner: Arc::new(inner), overdue_after: None })
    }

    pub(crate) fn add(&self, address: &str) -> anyhow::Result<()> {
        let mut servers = self.inner.servers.write();
        if servers.iter().all(|(known, _)| **known != *address) {
            servers.push((address.into(), client(address, self.inner.identity.as_ref(), self.inner.pings)?));
        }
        Ok(())
    }

    fn count(&self) -> usize {
        self.inner.servers.read().len()
    }

    fn server(&self, index: usize) -> (Arc<str>, ApiClient<Channel>) {
        self.inner.servers.read()[index].clone()
    }

    /// The first endpoint from the current one on that is not among `busy`.
    fn free(&self, busy: &[usize]) -> Option<usize> {
        let (current, count) = (self.inner.current.load(Ordering::Relaxed), self.count());
        (current..current + count).map(|index| index % count).find(|index| !busy.contains(index))
    }

    /// Clones share them.
    pub(crate) fn metrics(&self) -> &Metrics {
        &self.inner.metrics
    }

    /// Gives up `index` for the next one, unless somebody already did.
    pub(crate) fn rotate(&self, index: usize, why: &dyn std::fmt::Display) {
        let next = (index + 1) % self.count();
        let changed = self.inner.current.compare_exchange(index, next, Ordering::Relaxed, Ordering::Relaxed).is_ok();
        if changed && next != index {
            tracing::info!(from = &*self.server(index).0, to = &*self.server(next).0, %why, "changing apiserver");
        }
    }

    /// Runs `call` until it has an answer, `deadline` has passed or it may not be repeated. `method` is for the metrics.
    pub(crate) async fn call<T, F, Fut>(&self, method: &'static str, deadline: Duration, repeat: Repeat, call: F) -> Result<T>
    where
        F: FnMut(ApiClient<Channel>, Duration) -> Fut,
        Fut: Future<Output = std::result::Result<Response<T>, Status>>,
    {
        Ok(self.call_with_index(method, deadline, repeat, call).await?.1)
    }

    /// [`Self::call`], with the endpoint that answered.
    pub(crate) async fn call_with_index<T, F, Fut>(
        &self,
        method: &'static str,
        deadline: Duration,
        repeat: Repeat,
        mut call: F,
    ) -> Result<(usize, T)>
    where
        F: FnMut(ApiClient<Channel>, Duration) -> Fut,
        Fut: Future<Output = std::result::Result<Response<T>, Status>>,
    {
        let mut next = Instant::now();
        let end = next + deadline;
        let overdue_after = if repeat == Repeat::Always { self.overdue_after.unwrap_or(deadline / 2) } else { deadline };
        let mut backoff = Backoff::connection();
        // The open attempts, and their endpoints in the order of sending.
        let (mut attempts, mut busy) = (FuturesUnordered::new(), Vec::new());
        loop {
            let now = Instant::now();
            if now >= end {
                let failure = Error::Unavailable(format!("no answer within {deadline:?}"));
                busy.iter().take(1).for_each(|index| self.rotate(*index, &failure));
                return Err(failure);
            }
            if now >= next {
                next = now + overdue_after;
                if let Some(index) = self.free(&busy) {
                    let (name, client) = self.server(index);
                    let attempt = self.inner.metrics.attempt(method, &name);
                    busy.push(index);
                    attempts.push(call(client, end - now).map(move |answer| (index, attempt, answer)));
                }
            }
            let (index, attempt, answer) = tokio::select! {
                biased;
                Some(answered) = attempts.next() => answered,
                () = tokio::time::sleep_until(next.min(end)) => continue,
            };
            let answer = answer.map_err(|status| judge(&status, repeat));
            attempt.end(answer.as_ref().err().map(|(failure, _)| failure));
            match &answer {
                Err((failure, _)) if failed_over(failure) => self.rotate(index, failure),
                _ => busy.iter().take_while(|earlier| **earlier != index).for_each(|slow| self.rotate(*slow, &"it is slower")),
            }
            busy.retain(|other| *other != index);
            let (failure, again) = match answer {
                Ok(response) => return Ok((index, response.into_inner())),
                Err(failed) => failed,
            };
            let pause = backoff.next_delay();
            let first_round = (backoff.failures() as usize) < self.count();
            next = Instant::now() + if first_round { Duration::ZERO } else { pause };
            if !again || (busy.is_empty() && next >= end) {
                return Err(failure);
            }
        }
    }
}

/// A method per unary call. Boxed, so that the retries are compiled here once, and not by each caller for each kind.
macro_rules! unary_calls {
    ($($name:ident, $method:literal: $request:ident -> $response:ident;)*) => {
        impl Endpoints {$(
            pub(crate) fn $name<'a>(
                &'a self,
                request: &'a wire::$request,
                deadline: Duration,
                repeat: Repeat,
            ) -> BoxFuture<'a, Result<wire::$response>> {
                Box::pin(self.call($method, deadline, repeat, |mut client, time| {
                    let request = timed(request.clone(), time);
                    async move { client.$name(request).await }
                }))
            }
        )*}
    };
}

unary_calls! {
    get, "GET": GetRequest -> Object;
    list, "GET": ListRequest -> ListResponse;
    create, "POST": CreateRequest -> Object;
    update, "PUT": UpdateRequest -> Object;
    patch, "PATCH": PatchRequest -> Object;
    delete, "DELETE": DeleteRequest -> DeleteResponse;
}

/// What a failed attempt means, and whether there may be another.
fn judge(status: &Status, repeat: Repeat) -> (Error, bool) {
    let failure = error::from_status(status);
    let again = match &failure {
        Error::Unavailable(_) => repeat == Repeat::Always || error::was_never_sent(status),
        Error::Api(api) => repeat == Repeat::Always && api.code == 503,
        Error::Decode(_) => false,
    };
    (failure, again)
}

/// Whether the endpoint itself is at fault.
fn failed_over(failure: &Error) -> bool {
    match failure {
        Error::Unavailable(_) => true,
        Error::Api(error) => error.code == 503,
        Error::Decode(_) => false,
    }
}

fn client(address: &str, identity: Option<&TlsIdentity>, pings: bool) -> anyhow::Result<ApiClient<Channel>> {
    let endpoint = Endpoint::from_shared(address.to_owned())
        .with_context(|| format!("{address:?} is not the URL of an apiserver"))?;
    let tls = endpoint.uri().scheme_str() == Some("https");
    anyhow::ensure!(
        tls == identity.is_some(),
        "{address}: {}",
        if tls { "https needs --tls-ca, --tls-cert and --tls-key" } else { "with a TLS identity the URL must be https" },
    );
    let endpoint = match identity {
        Some(identity) => endpoint.tls_config(identity.tonic_client()).context("unusable TLS identity")?,
        None => endpoint,
    };
    let endpoint = if pings { endpoint.http2_keep_alive_interval(PING_EVERY) } else { endpoint };
    let endpoint = endpoint
        .connect_timeout(CONNECT_TIMEOUT)
        .keep_alive_timeout(PING_TIMEOUT)
        .tcp_nodelay(true)
        .initial_stream_window_size(1 << 20)
        .initial_connection_window_size(4 << 20);
    let channel = balsa_process::net::channel(&endpoint);
    Ok(ApiClient::new(channel).max_decoding_message_size(MAX_ANSWER).max_encoding_message_size(MAX_ANSWER))
}

/// A request that tells the server its deadline too.
pub(crate) fn timed<T>(message: T, time: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(time);
    request
}
