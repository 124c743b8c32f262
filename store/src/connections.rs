//! Serves the connections of the client port with hyper. tonic's own server would spend a task, several boxed layers and two
//! writes on each call.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use axum::body::Body;
use balsa_process::cork::corked;
use balsa_process::grpc;
use balsa_proto::etcd::etcdserverpb::kv_server::KvServer;
use futures::stream::BoxStream;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::transport::server::Connected;
use tower::ServiceExt as _;

use crate::grpc::Service;
use crate::ping_ack::DelayedPingAck;

/// Most calls at one time on one connection. So many may be given up while this process is paused: h2 would end the connection
/// at 20, and with it every other call on it.
pub const MAX_STREAMS: u32 = 100_000;
/// Between two pings, and until a ping's answer.
pub const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// Of one stream; a connection has twice that.
pub const WINDOW: u32 = 8 << 20;

/// What the port serves.
pub struct Routes {
    /// Called without the router.
    pub kv: KvServer<Service>,
    pub others: axum::Router,
    /// Counts the open connections.
    pub clients: TaskTracker,
}

impl Routes {
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
        let limit = grpc::timeout_of(request.headers());
        let answer = pin!(async {
            if request.uri().path().starts_with("/etcdserverpb.KV/") {
                Ok(self.kv.clone().oneshot(request.map(Body::new)).await?.map(Body::new))
            } else {
                Box::pin(self.others.clone().oneshot(request)).await
            }
        });
        grpc::within(limit, answer).await
    }
}

/// Runs a call in its connection's task until it has to wait. Only then does it get a task of its own.
#[derive(Clone, Copy)]
struct Eager;

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Eager {
    fn execute(&self, call: F) {
        let mut call = Box::pin(call);
        if call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            balsa_process::task::spawn(call);
        }
    }
}

/// Accepts until `stop`, and returns when the calls that were open then have ended.
pub async fn serve<T>(incoming: BoxStream<'static, T>, routes: Routes, stop: &CancellationToken)
where
    T: AsyncRead + AsyncWrite + Connected + Send + Unpin + 'static,
{
    let routes = Arc::new(routes);
    grpc::serve_each(incoming, stop, |stream| connection(stream, routes.clone(), stop.child_token())).await;
}

async fn connection<T>(stream: T, routes: Arc<Routes>, stop: CancellationToken)
where
    T: AsyncRead + AsyncWrite + Connected + Send + Unpin + 'static,
{
    let _counted = routes.clients.token();
    let peer = stream.connect_info();
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(peer.clone());
        routes.clone().answer(request)
    });
    let mut builder = Builder::new(Eager);
    builder.http1().timer(TokioTimer::new());
    builder
        .http2()
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .initial_stream_window_size(WINDOW)
        .initial_connection_window_size(2 * WINDOW)
        .max_concurrent_streams(MAX_STREAMS)
        .max_pending_accept_reset_streams(MAX_STREAMS as usize)
        .max_local_error_reset_streams(None);
    let served = corked(stream, |stream| async move {
        let mut connection = pin!(builder.serve_connection(TokioIo::new(DelayedPingAck::new(stream)), service));
        if let Some(served) = stop.run_until_cancelled(&mut connection).await {
            return served;
        }
        connection.as_mut().graceful_shutdown();
        connection.await
    });
    if let Err(error) = served.await {
        tracing::debug!(%error, "a client's connection failed");
    }
}

#[cfg(test)]
mod tests {
    use hyper::rt::Executor as _;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_call_begins_at_once_and_is_woken_later() {
        let [(begin, mut begun), (wake, woken), (end, ended)] = [(); 3].map(|()| oneshot::channel::<()>());
        Eager.execute(async {
            begin.send(()).unwrap();
            woken.await.unwrap();
            end.send(()).unwrap();
        });
        assert_eq!(begun.try_recv(), Ok(()));
        tokio::task::yield_now().await;
        wake.send(()).unwrap();
        assert_eq!(tokio::time::timeout(Duration::from_secs(20), ended).await, Ok(Ok(())));
    }
}
