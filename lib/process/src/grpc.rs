//! Serves tonic's services with hyper. tonic's own server starts tasks that a simulation could neither pause nor kill.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt as _};
use http::{HeaderMap, Request, Response};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::Status;
use tonic::service::Routes;
use tonic::transport::server::Connected as _;
use tower::Service as _;

use crate::accept;
use crate::net::{Listener, Stream};
use crate::task::{self, Executor};
use crate::tls::{ClientCertificate, TlsError, TlsIdentity};

/// The settings of a port.
#[derive(Debug, Clone)]
pub struct Server {
    /// Without one: plaintext.
    pub identity: Option<TlsIdentity>,
    pub client: ClientCertificate,
    /// The most calls on one connection. As many may be cancelled while this process is paused; h2 would end the connection at 20.
    pub max_streams: Option<u32>,
    pub stream_window: Option<u32>,
    pub connection_window: Option<u32>,
    pub ping_every: Option<Duration>,
    pub ping_timeout: Duration,
}

/// A connection of one type with TLS or without, so that hyper's server is compiled once.
struct Accepted {
    stream: Either<Stream, TlsStream<Stream>>,
    /// Added to each request.
    peer: http::Extensions,
}

fn accepted(stream: Either<Stream, TlsStream<Stream>>) -> Accepted {
    let mut peer = http::Extensions::new();
    match &stream {
        Either::Left(plain) => _ = peer.insert(plain.connect_info()),
        Either::Right(secure) => _ = peer.insert(secure.connect_info()),
    }
    Accepted { stream, peer }
}

impl Server {
    /// Requires client certificates, and has hyper's windows, no limit and no pings.
    pub fn new(identity: Option<TlsIdentity>) -> Self {
        Self {
            identity,
            client: ClientCertificate::Required,
            max_streams: None,
            stream_window: None,
            connection_window: None,
            ping_every: None,
            ping_timeout: Duration::from_secs(20),
        }
    }

    /// Accepts until `stop`, and returns when the calls that were open then have ended.
    pub fn serve(self, listener: Listener, routes: Routes, stop: CancellationToken) -> BoxFuture<'static, Result<(), TlsError>> {
        Box::pin(async move {
            let incoming = match &self.identity {
                Some(identity) => {
                    let config = identity.rustls_server(self.client, &[b"h2", b"http/1.1"])?;
                    accept::with_tls(listener, config.into()).map(Either::Right).map(accepted).boxed()
                }
                None => accept::plain(listener).map(Either::Left).map(accepted).boxed(),
            };
            let routes = routes.prepare();
            serve_each(incoming, &stop, |accepted| connection(self.builder(), accepted, routes.clone(), stop.child_token()))
                .await;
            Ok(())
        })
    }

    fn builder(&self) -> Builder<Executor> {
        let mut builder = Builder::new(Executor);
        builder.http1().timer(TokioTimer::new());
        builder
            .http2()
            .timer(TokioTimer::new())
            .keep_alive_interval(self.ping_every)
            .keep_alive_timeout(self.ping_timeout)
            .initial_stream_window_size(self.stream_window)
            .initial_connection_window_size(self.connection_window)
            .max_concurrent_streams(self.max_streams)
            .max_pending_accept_reset_streams(self.max_streams.map(|most| most as usize))
            .max_local_error_reset_streams(None);
        builder
    }
}

/// Gives each connection a task until `stop`, and then waits for these tasks.
pub async fn serve_each<T, F>(mut incoming: BoxStream<'static, T>, stop: &CancellationToken, serve: impl Fn(T) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let open = TaskTracker::new();
    while let Some(accepted) = stop.run_until_cancelled(incoming.next()).await.flatten() {
        task::spawn(open.track_future(serve(accepted)));
    }
    // Closes the port, so that new clients go to another replica.
    drop(incoming);
    open.close();
    open.wait().await;
}

async fn connection(builder: Builder<Executor>, Accepted { stream, peer }: Accepted, routes: Routes, stop: CancellationToken) {
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().extend(peer.clone());
        // Routes are always ready.
        within(timeout_of(request.headers()), routes.clone().call(request))
    });
    let mut connection = pin!(builder.serve_connection(TokioIo::new(stream), service));
    let served = match stop.run_until_cancelled(&mut connection).await {
        Some(served) => served,
        None => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = served {
        tracing::debug!(%error, "a connection failed");
    }
}

/// Cancels a call that has not begun its answer within its [`timeout_of`].
pub async fn within<B: Default>(
    limit: Option<Duration>,
    answer: impl Future<Output = Result<Response<B>, Infallible>>,
) -> Result<Response<B>, Infallible> {
    let Some(limit) = limit else { return answer.await };
    tokio::time::timeout(limit, answer).await.unwrap_or_else(|_| Ok(Status::cancelled("Timeout expired").into_http()))
}

/// The time that a client gives its call.
pub fn timeout_of(headers: &HeaderMap) -> Option<Duration> {
    parse_timeout(headers.get("grpc-timeout")?.to_str().ok()?)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timeout_has_a_unit_and_at_most_eight_digits() {
        let nanos = |text| parse_timeout(text).map(|limit| limit.as_nanos());
        assert_eq!(["7n", "7u", "7m", "7S"].map(nanos), [7, 7_000, 7_000_000, 7_000_000_000].map(Some));
        assert_eq!([nanos("2M"), nanos("2H")], [nanos("120S"), nanos("7200S")]);
        assert!(nanos("99999999H").is_some());
        assert_eq!(["", "S", "7", "7s", "-7S", "123456789S", "7µ"].map(nanos), [None; 7]);
    }
}
