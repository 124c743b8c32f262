//! A port's connections as a stream, with TLS or without.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, BoxStream, StreamExt as _};
use tokio::sync::{Semaphore, mpsc};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;

use crate::net::{Listener, Stream};
use crate::task;

/// Handshakes that may be under way at one time; more wait to be accepted.
const HANDSHAKES: usize = 256;
/// How long one may take.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);
/// Finished ones that may wait to be served.
const WAITING: usize = 64;

/// Connections without TLS.
pub fn plain(listener: Listener) -> BoxStream<'static, Stream> {
    stream::unfold(listener, |mut listener| async { Some((listener.accept().await.0, listener)) }).boxed()
}

/// Connections after their handshake. A slow or failing handshake holds up no other. Dropping the stream closes the port.
pub fn with_tls(mut listener: Listener, acceptor: TlsAcceptor) -> BoxStream<'static, TlsStream<Stream>> {
    let (sender, receiver) = mpsc::channel(WAITING);
    task::spawn(async move {
        let handshakes = Arc::new(Semaphore::new(HANDSHAKES));
        loop {
            let Ok(permit) = handshakes.clone().acquire_owned().await else { return };
            let (stream, _) = tokio::select! {
                () = sender.closed() => return,
                accepted = listener.accept() => accepted,
            };
            let (acceptor, sender) = (acceptor.clone(), sender.clone());
            task::spawn(async move {
                let _permit = permit;
                match tokio::time::timeout(PATIENCE, acceptor.accept(stream)).await {
                    Ok(Ok(stream)) => {
                        let _stopping = sender.send(stream).await;
                    }
                    Ok(Err(error)) => tracing::debug!(%error, "a TLS handshake failed"),
                    Err(_) => tracing::debug!("a TLS handshake took too long"),
                }
            });
        }
    });
    ReceiverStream::new(receiver).boxed()
}
