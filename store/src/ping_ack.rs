//! Delays HTTP/2 PING acknowledgements while a connection carries little data.
//!
//! Go's gRPC client estimates the bandwidth with a ping after every response, unless its last ping is still unanswered. Acknowledging at
//! once doubles the packets and system calls of a small request.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// Far below any keep-alive timeout.
const DELAY: Duration = Duration::from_millis(100);
/// After this many bytes an acknowledgement is sent at once: the client needs it to widen its window of 64 KiB.
const BULK_BYTES: usize = 32 << 10;
/// The frame's header: length 8, type PING, flag ACK, stream 0.
const HEADER: [u8; 9] = [0, 0, 8, 6, 1, 0, 0, 0, 0];
const FRAME_BYTES: usize = HEADER.len() + 8;

/// The length of the frame that these bytes begin. Without a frame header, the rest of the connection counts as one frame.
fn frame_length(bytes: &[u8]) -> u64 {
    match bytes {
        [high, middle, low, ..] if !bytes.starts_with(b"HTTP") => {
            u64::from(u32::from_be_bytes([0, *high, *middle, *low])) + HEADER.len() as u64
        }
        _ => u64::MAX,
    }
}

/// A connection that takes acknowledgements out of what is written, and sends them with a later flush.
pub struct DelayedPingAck<T> {
    stream: T,
    /// Bytes that remain of the frame being written.
    remaining: u64,
    /// Bytes written since the last acknowledgement.
    written: usize,
    held: Vec<u8>,
    /// `None` once the held bytes are due.
    delay: Option<Pin<Box<Sleep>>>,
}

impl<T: AsyncWrite + Unpin> DelayedPingAck<T> {
    /// Wraps a stream that buffers its writes, which come frame by frame.
    pub fn new(stream: T) -> Self {
        Self { stream, remaining: 0, written: 0, held: Vec::new(), delay: None }
    }

    fn poll_send_due(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.delay.is_none() && !self.held.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.held))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => drop(self.held.drain(..sent)),
            }
            self.written = 0;
        }
        Poll::Ready(Ok(()))
    }
}

impl<T: AsyncRead + Unpin> AsyncRead for DelayedPingAck<T> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for DelayedPingAck<T> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_send_due(cx))?;
        if self.remaining == 0 && !bytes.is_empty() {
            if let Some(ack) = bytes.get(..FRAME_BYTES).filter(|frame| frame.starts_with(&HEADER)) {
                // A second one releases both.
                self.delay = self.held.is_empty().then(|| Box::pin(sleep(DELAY)));
                self.held.extend_from_slice(ack);
                return Poll::Ready(Ok(FRAME_BYTES));
            }
            self.remaining = frame_length(bytes);
        }
        let length = usize::try_from(self.remaining).unwrap_or(usize::MAX).min(bytes.len());
        let sent = ready!(Pin::new(&mut self.stream).poll_write(cx, &bytes[..length]))?;
        self.remaining -= sent as u64;
        self.written = self.written.saturating_add(sent);
        Poll::Ready(Ok(sent))
    }

    /// h2 flushes between frames, and never within a block of headers.
    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.remaining == 0 {
            let is_bulk = self.written >= BULK_BYTES;
            self.delay.take_if(|delay| is_bulk || delay.as_mut().poll(cx).is_ready());
        }
        ready!(self.poll_send_due(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    const ACK: &[u8] = b"\0\0\x08\x06\x01\0\0\0\0ping-one";
    const PAUSE: &[u8] = b"";

    fn data(payload: &[u8]) -> Vec<u8> {
        [&u32::try_from(payload.len()).unwrap().to_be_bytes()[1..], &[0, 0, 0, 0, 0, 1], payload].concat()
    }

    /// What arrives through a pipe of five bytes, with a flush after each write.
    async fn received(writes: &[&[u8]]) -> Vec<u8> {
        let ((near, mut far), mut received) = (tokio::io::duplex(5), Vec::new());
        let write = async {
            let mut connection = DelayedPingAck::new(near);
            for bytes in writes {
                if *bytes == PAUSE {
                    sleep(DELAY).await;
                }
                connection.write_all(bytes).await.unwrap();
                connection.flush().await.unwrap();
            }
        };
        tokio::join!(write, far.read_to_end(&mut received)).1.unwrap();
        received
    }

    #[tokio::test(start_paused = true)]
    async fn an_acknowledgement_waits_for_the_delay_for_bulk_data_or_for_the_next_one() {
        let (small, large) = (&data(b"small")[..], &data(&vec![7; BULK_BYTES])[..]);
        assert_eq!(received(&[&[small, ACK, small].concat(), PAUSE, small]).await, [small, small, ACK, small].concat());
        assert_eq!(received(&[ACK, large, ACK, small]).await, [large, ACK, small].concat());
        assert_eq!(received(&[ACK, ACK, small]).await, [ACK, ACK, small].concat());
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_that_looks_like_an_acknowledgement_is_left_alone() {
        let frame = data(ACK);
        assert_eq!(received(&[ACK, &frame[..9], PAUSE, ACK]).await, [&frame, ACK].concat());
        let http1 = [b"HTTP/1.1 200 OK\r\n\r\n", ACK, b"end"];
        assert_eq!(received(&http1).await, http1.concat());
    }
}
