//! Fewer, larger writes: what an HTTP/2 connection writes while it is polled once goes out together.
//!
//! h2 writes and flushes every frame of more than 256 bytes by itself. With many watches on a connection an event is
//! then a TLS record, a system call and a packet for each of them; that was half of the apiserver's CPU time.
//! Here frames are held back until the connection has nothing more to do, and other tasks that
//! are ready have had their turn to give it more.
//!
//! Only for connections that are never upgraded: who takes over the stream would not know what is held back.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Bytes that are held back at most. The writer waits when it has run that far ahead.
const HELD: usize = 64 << 10;
/// From this size on a piece is worth a write of its own.
const LARGE: usize = 16 << 10;

struct Inner<T> {
    stream: T,
    held: BytesMut,
    flush: Flush,
}

/// When a flush takes effect.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flush {
    Now,
    /// [`Uncorking`] is polling the connection.
    AfterPoll,
    /// See [`Corked::until_read`].
    OnRead,
}

impl<T: AsyncWrite + Unpin> Inner<T> {
    fn release(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.held.is_empty() {
            let written = ready!(Pin::new(&mut self.stream).poll_write(cx, &self.held))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.held.advance(written);
        }
        Poll::Ready(Ok(()))
    }

    fn write(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if bytes.len() >= LARGE || self.held.len() >= HELD {
            ready!(self.release(cx))?;
        }
        if bytes.len() >= LARGE {
            return Pin::new(&mut self.stream).poll_write(cx, bytes);
        }
        if self.flush == Flush::OnRead && self.held.is_empty() {
            cx.waker().wake_by_ref();
        }
        self.held.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.release(cx))?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }
}

/// The stream as the connection sees it.
pub struct Corked<T>(Arc<Mutex<Inner<T>>>);

impl<T> Corked<T> {
    /// For a client, whose connection task belongs to tonic and cannot be wrapped in [`corked`]. A write schedules that task again,
    /// behind the others that are ready. It reads whenever it is polled, and the read sends what is held.
    pub fn until_read(stream: T) -> Self {
        Self(Arc::new(Mutex::new(Inner { stream, held: BytesMut::new(), flush: Flush::OnRead })))
    }
}

/// A connection over a corked stream; what it wrote goes out after each poll.
pub struct Uncorking<T, C> {
    inner: Arc<Mutex<Inner<T>>>,
    connection: Pin<Box<C>>,
    /// Whether others had their turn since something is held.
    has_yielded: bool,
}

/// A connection that `serve` makes of the stream.
pub fn corked<T: AsyncWrite + Unpin, C: Future>(stream: T, serve: impl FnOnce(Corked<T>) -> C) -> Uncorking<T, C> {
    let inner = Arc::new(Mutex::new(Inner { stream, held: BytesMut::new(), flush: Flush::Now }));
    Uncorking { connection: Box::pin(serve(Corked(inner.clone()))), inner, has_yielded: false }
}

impl<T: AsyncWrite + Unpin, C: Future> Future for Uncorking<T, C> {
    type Output = C::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let this = &mut *self;
        this.inner.lock().flush = Flush::AfterPoll;
        let polled = this.connection.as_mut().poll(cx);
        let mut inner = this.inner.lock();
        inner.flush = Flush::Now;
        // One event wakes many watches of a connection. The runtime runs whom a task wakes right after it: without a turn
        // for the others the first frame would go out alone, and so would all that follow.
        let is_early = polled.is_pending() && !inner.held.is_empty() && inner.held.len() < HELD && !this.has_yielded;
        this.has_yielded = is_early;
        if is_early {
            cx.waker().wake_by_ref();
        } else {
            // Not all may have gone: then the stream wakes this task. An error meets the connection at its next write.
            let _ = inner.flush(cx);
        }
        polled
    }
}

impl<T: AsyncRead + AsyncWrite + Unpin> AsyncRead for Corked<T> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.0.lock();
        if inner.flush == Flush::OnRead {
            // A broken stream fails the read too, after the responses that have arrived.
            let _ = inner.flush(cx);
        }
        Pin::new(&mut inner.stream).poll_read(cx, buffer)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for Corked<T> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.lock().write(cx, bytes)
    }

    fn poll_write_vectored(self: Pin<&mut Self>, cx: &mut Context<'_>, slices: &[io::IoSlice<'_>]) -> Poll<io::Result<usize>> {
        let mut inner = self.0.lock();
        let mut written = 0;
        for slice in slices.iter().filter(|slice| !slice.is_empty()) {
            match inner.write(cx, slice) {
                Poll::Ready(Ok(more)) => {
                    written += more;
                    if more < slice.len() {
                        break;
                    }
                }
                _ if written > 0 => break,
                other => return other,
            }
        }
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.0.lock();
        if inner.flush == Flush::Now { inner.flush(cx) } else { Poll::Ready(Ok(())) }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.0.lock();
        ready!(inner.release(cx))?;
        Pin::new(&mut inner.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Counts the writes that reach it.
    struct Counted<T>(T, Arc<AtomicUsize>);

    impl<T: AsyncWrite + Unpin> AsyncWrite for Counted<T> {
        fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
            let polled = Pin::new(&mut self.0).poll_write(cx, bytes);
            if polled.is_ready() {
                self.1.fetch_add(1, Ordering::Relaxed);
            }
            polled
        }

        fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            Pin::new(&mut self.0).poll_flush(cx)
        }

        fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
            Pin::new(&mut self.0).poll_shutdown(cx)
        }
    }

    #[tokio::test]
    async fn frames_of_one_poll_are_one_write() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let writes = Arc::new(AtomicUsize::new(0));
        let connection = corked(Counted(near, writes.clone()), |mut stream| async move {
            for _ in 0..50 {
                stream.write_all(&[b'x'; 300]).await.unwrap();
                stream.flush().await.unwrap();
            }
            std::future::pending::<()>().await;
        });
        let writing = tokio::spawn(connection);
        let mut all = vec![0; 50 * 300];
        far.read_exact(&mut all).await.unwrap();
        assert_eq!(writes.load(Ordering::Relaxed), 1);
        writing.abort();
    }

    #[test]
    fn a_client_is_woken_once_and_its_next_read_sends_all_frames() {
        struct Wakes(AtomicUsize);
        impl std::task::Wake for Wakes {
            fn wake(self: Arc<Self>) {
                self.0.fetch_add(1, Ordering::Relaxed);
            }
        }
        let (wakes, writes) = (Arc::new(Wakes(AtomicUsize::new(0))), Arc::new(AtomicUsize::new(0)));
        let counts = || (wakes.0.load(Ordering::Relaxed), writes.load(Ordering::Relaxed));
        let waker = wakes.clone().into();
        let cx = &mut Context::from_waker(&waker);
        let (near, mut far) = tokio::io::duplex(1000);
        let (reader, writer) = tokio::io::split(near);
        let mut stream = Box::pin(Corked::until_read(tokio::io::join(reader, Counted(writer, writes.clone()))));
        for _ in 0..5 {
            assert!(stream.as_mut().poll_write(cx, &[b'x'; 300]).is_ready() && stream.as_mut().poll_flush(cx).is_ready());
        }
        assert_eq!(counts(), (1, 0));
        // The peer has room for 1000 bytes. The task is not woken again before it has read them.
        for (round, size) in [(1, 1000), (2, 500)] {
            let mut bytes = [0; 2000];
            let mut buffer = ReadBuf::new(&mut bytes);
            assert!(stream.as_mut().poll_read(cx, &mut buffer).is_pending());
            assert_eq!(counts(), (round, round));
            assert!(Pin::new(&mut far).poll_read(cx, &mut buffer).is_ready());
            assert_eq!(buffer.filled().len(), size);
        }
    }

    #[tokio::test]
    async fn nothing_is_lost_or_reordered_when_the_reader_is_slow() {
        let (near, mut far) = tokio::io::duplex(1000);
        let sent: Vec<u8> = (0..3_000_000u32).map(|number| (number % 251) as u8).collect();
        let expected = sent.clone();
        let connection = corked(near, |mut stream| async move {
            let mut rest = sent.as_slice();
            for size in [1, 300, 5_000, 70_000, 20_000].into_iter().cycle() {
                let (now, later) = rest.split_at(size.min(rest.len()));
                let (left, right) = now.split_at(now.len() / 3);
                let mut at = 0;
                while at < now.len() {
                    let slices = [
                        io::IoSlice::new(&left[at.min(left.len())..]),
                        io::IoSlice::new(&right[at.saturating_sub(left.len())..]),
                    ];
                    at += stream.write_vectored(&slices).await.unwrap();
                }
                stream.flush().await.unwrap();
                rest = later;
                if rest.is_empty() {
                    break;
                }
            }
            stream.shutdown().await.unwrap();
        });
        let writing = tokio::spawn(connection);
        let mut all = Vec::new();
        far.read_to_end(&mut all).await.unwrap();
        assert!(all == expected, "{} of {} bytes, or other ones", all.len(), expected.len());
        writing.await.unwrap();
    }
}
