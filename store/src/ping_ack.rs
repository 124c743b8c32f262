//! Sends HTTP/2 PING acknowledgements together with the next response.
//!
//! Go's gRPC client pings after nearly every response, to estimate the bandwidth. Acknowledging at once doubles the packets and
//! system calls of a small request. A write that is refused here stays in h2's buffer, and h2 appends the next frames to it.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// How long an acknowledgement waits for other frames.
const DELAY: Duration = Duration::from_millis(5);
/// The frame's header: length 8, type PING, flag ACK, stream 0.
const HEADER: [u8; 9] = [0, 0, 8, 6, 1, 0, 0, 0, 0];
const FRAME_BYTES: usize = HEADER.len() + 8;

/// A connection that delays a write which holds nothing but an acknowledgement.
pub struct DelayedPingAck<T> {
    stream: T,
    delay: Option<Pin<Box<Sleep>>>,
}

impl<T> DelayedPingAck<T> {
    /// Wraps a plaintext stream, or the inside of a TLS stream.
    pub fn new(stream: T) -> Self {
        Self { stream, delay: None }
    }

    fn poll_turn(&mut self, cx: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<()> {
        if matches!(slices, [only] if only.len() == FRAME_BYTES && only.starts_with(&HEADER)) {
            ready!(self.delay.get_or_insert_with(|| Box::pin(sleep(DELAY))).as_mut().poll(cx));
        }
        self.delay = None;
        Poll::Ready(())
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for DelayedPingAck<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for DelayedPingAck<T> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(mut self: Pin<&mut Self>, cx: &mut Context<'_>, slices: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        ready!(self.poll_turn(cx, slices));
        Pin::new(&mut self.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
#[cfg(not(balsa_sim))]
mod tests {
    use futures::FutureExt as _;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_acknowledgement_waits_for_a_response_but_not_for_ever() {
        let ack = [&HEADER[..], b"12345678"].concat();
        let with_response = [&ack[..], b"response"].concat();
        let mut connection = DelayedPingAck::new(Vec::new());
        assert!(connection.write(&ack).now_or_never().is_none());
        assert!(connection.write_all(&with_response).now_or_never().is_some());
        assert!(connection.write(&ack).now_or_never().is_none());
        connection.write_all(&ack).await.unwrap();
        assert_eq!(connection.stream, [with_response, ack].concat());
    }
}
