//! Serves the connections of the client port with hyper. tonic's own server would spend a task, several boxed layers and two
//! writes on each call.

use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use axum::body::Body;
use balsa_process::cork::corked;
use balsa_proto::etcd::etcdserverpb::kv_server::KvServer;
use futures::{Stream, StreamExt as _};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;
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
}

impl Routes {
    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Body>, Infallible> {
        let limit = request.headers().get("grpc-timeout").and_then(|value| parse_timeout(value.to_str().ok()?));
        let answer = pin!(async {
            if request.uri().path().starts_with("/etcdserverpb.KV/") {
                Ok(self.kv.clone().oneshot(request.map(Body::new)).await?.map(Body::new))
            } else {
                Box::pin(self.others.clone().oneshot(request)).await
            }
        });
        let Some(limit) = limit else { return answer.await };
        tokio::time::timeout(limit, answer).await.unwrap_or_else(|_| Ok(Status::cancelled("Timeout expired").into_http()))
    }
}

/// The value of a `grpc-timeout` header: up to eight digits, and a unit.
fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1).filter(|digits| *digits <= 8)?)?;
    let of_unit = match unit {
        "H" => Duration::from_hours,
        "M" => Duration::from_mins,
        "S" => Duration::from_secs,
        "m" => Duration::from_millis,
        "u" => Duration::from_micros,
        "n" => Duration::from_nanos,
        _ => return None,
    };
    digits.parse().ok().map(of_unit)
}

/// Runs a call in its connection's task until it has to wait. Only then does it get a task of its own.
#[derive(Clone, Copy)]
struct Eager;

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Eager {
    fn execute(&self, call: F) {
        let mut call = Box::pin(call);
        if call.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending() {
            tokio::spawn(call);
        }
    }
}

/// Accepts until `stop`, and returns when the calls that were open then have ended.
pub async fn serve<T>(incoming: impl Stream<Item = io::Result<T>>, routes: Routes, stop: &CancellationToken)
where
    T: AsyncRead + AsyncWrite + Connected + Send + Unpin + 'static,
{
    let (routes, open) = (Arc::new(routes), TaskTracker::new());
    let mut incoming = Box::pin(incoming);
    while let Some(accepted) = stop.run_until_cancelled(incoming.next()).await.flatten() {
        match accepted {
            Ok(stream) => drop(open.spawn(connection(stream, routes.clone(), stop.child_token()))),
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    // Closes the port, so that new clients go to another member.
    drop(incoming);
    open.close();
    open.wait().await;
}

async fn connection<T>(stream: T, routes: Arc<Routes>, stop: CancellationToken)
where
    T: AsyncRead + AsyncWrite + Connected + Send + Unpin + 'static,
{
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
#[cfg(not(balsa_sim))]
mod tests {
    use hyper::rt::Executor as _;
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn a_timeout_has_a_unit_and_at_most_eight_digits() {
        let nanos = |text| parse_timeout(text).map(|limit| limit.as_nanos());
        assert_eq!(["7n", "7u", "7m", "7S"].map(nanos), [7, 7_000, 7_000_000, 7_000_000_000].map(Some));
        assert_eq!([nanos("2M"), nanos("2H")], [nanos("120S"), nanos("7200S")]);
        assert!(nanos("99999999H").is_some());
        assert_eq!(["", "S", "7", "7s", "-7S", "123456789S", "7µ"].map(nanos), [None; 7]);
    }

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
