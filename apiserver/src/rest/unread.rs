//! What a client is still sending when its answer is ready.
//!
//! A request that is refused early (no such path, no right to it, too many at a time) leaves its body unread, and HTTP/1 has to close a
//! connection with such a body. Many clients then report a broken connection and never see the answer. So a little more is read first:
//! as much as Go's server reads.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use balsa_process::lock::Mutex;
use bytes::Bytes;
use http_body::{Body as _, Frame, SizeHint};
use http_body_util::BodyExt as _;

/// Bytes.
const MOST: usize = 256 << 10;
/// A client that has stopped sending is not waited for.
const LONGEST: Duration = Duration::from_secs(1);

/// Where a body is left by whoever did not read it.
#[derive(Debug, Clone, Default)]
pub struct Unread(Arc<Mutex<Option<Body>>>);

impl Unread {
    /// The body to be read, and where what is left of it will be.
    pub fn of(body: Body) -> (Body, Self) {
        let left = Self::default();
        if body.is_end_stream() {
            return (body, left);
        }
        (Body::new(Kept { body, left: left.clone() }), left)
    }

    /// Reads what was left, within limits.
    pub async fn read(self) {
        let Some(mut body) = self.0.lock().take() else { return };
        let rest = async {
            let mut bytes = 0;
            while bytes < MOST && let Some(Ok(frame)) = body.frame().await {
                bytes += frame.data_ref().map_or(0, Bytes::len);
            }
        };
        // In time or not: the answer goes out.
        let _ = tokio::time::timeout(LONGEST, rest).await;
    }
}

struct Kept {
    body: Body,
    left: Unread,
}

impl http_body::Body for Kept {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        if !self.body.is_end_stream() {
            *self.left.0.lock() = Some(std::mem::take(&mut self.body));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures::StreamExt as _;

    use super::*;
    use crate::rest::Peer;
    use crate::tests::Server;

    /// A body of so many pieces of 32 KiB, and how many of them were taken.
    fn sent(pieces: usize) -> (Body, Arc<AtomicUsize>) {
        let taken = Arc::new(AtomicUsize::new(0));
        let counter = taken.clone();
        let stream = futures::stream::iter(0..pieces).map(move |_| {
            counter.fetch_add(1, Ordering::Relaxed);
            Ok::<_, std::convert::Infallible>(Bytes::from_static(&[b' '; 32 << 10]))
        });
        (Body::from_stream(stream), taken)
    }

    #[tokio::test]
    async fn who_is_refused_early_may_finish_its_sentence() {
        let server = Server::start().await;
        for (peer, code) in [(Peer::Loopback, 404), (Peer::Unknown, 401)] {
            for (pieces, read) in [(5, 5), (1000, 8)] {
                let (body, taken) = sent(pieces);
                let request = http::Request::post("/apis/none/v1/things").body(body).expect("a request");
                assert_eq!(server.send(peer.clone(), request).await.status(), code);
                assert_eq!(taken.load(Ordering::Relaxed), read, "of {pieces} pieces, {code}");
            }
        }
    }
}
