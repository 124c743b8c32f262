//! Percent-encodes `"`, `<` and `>` in the targets of HTTP/1 requests as they are read.
//!
//! hyper refuses them in a query, but clients send them (`curl -g '…?query=up{job="a"}'`), and nginx and Go's servers accept them.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The longest start of a header line that is looked at.
const PREFIX: usize = 40;

/// Where a connection's next byte belongs. Pure.
#[derive(Debug, Default)]
struct Framing {
    /// The start of the current line of a head, in lower case.
    line: Vec<u8>,
    in_headers: bool,
    /// The length of the body that follows this head.
    announced: u64,
    /// Bytes that pass unchanged. A chunked body, an upgrade and HTTP/2 are not followed: then it is all the rest.
    skip: u64,
}

impl Framing {
    /// The positions of the bytes to escape.
    fn read(&mut self, bytes: &[u8]) -> Vec<usize> {
        let (mut found, mut at) = (Vec::new(), 0);
        while at < bytes.len() {
            let rest = &bytes[at..];
            if self.skip > 0 {
                let skipped = rest.len().min(self.skip.try_into().unwrap_or(usize::MAX));
                (self.skip, at) = (self.skip - skipped as u64, at + skipped);
                continue;
            }
            let end = rest.iter().position(|byte| *byte == b'\n');
            let part = &rest[..end.unwrap_or(rest.len())];
            if !self.in_headers {
                found.extend((at..).zip(part).filter(|(_, byte)| b"\"<>".contains(byte)).map(|(position, _)| position));
            }
            let room = PREFIX - self.line.len();
            self.line.extend(part.iter().take(room).map(u8::to_ascii_lowercase));
            at += part.len() + 1;
            if end.is_some() {
                self.end_line();
            }
        }
        found
    }

    fn end_line(&mut self) {
        let line = self.line.trim_ascii();
        if line.is_empty() {
            (self.in_headers, self.skip) = (false, std::mem::take(&mut self.announced));
        } else if !self.in_headers {
            self.in_headers = true;
            self.announced = if line.starts_with(b"pri ") || line.starts_with(b"connect ") { u64::MAX } else { 0 };
        } else if line.starts_with(b"transfer-encoding:") || line.starts_with(b"upgrade:") {
            self.announced = u64::MAX;
        } else if let Some(value) = line.strip_prefix(b"content-length:") {
            let length =
                str::from_utf8(value).ok().filter(|_| self.line.len() < PREFIX).and_then(|value| value.trim().parse().ok());
            self.announced = self.announced.max(length.unwrap_or(u64::MAX));
        }
        self.line.clear();
    }
}

/// A client's connection.
pub struct Escaped<S> {
    stream: S,
    framing: Framing,
    /// Escaped bytes that the reader had no room for.
    pending: BytesMut,
}

impl<S> Escaped<S> {
    pub fn new(stream: S) -> Self {
        Self { stream, framing: Framing::default(), pending: BytesMut::new() }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Escaped<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        if self.pending.is_empty() {
            let start = buffer.filled().len();
            ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
            let (new, mut copied) = (&buffer.filled()[start..], 0);
            for position in self.framing.read(new) {
                self.pending.extend_from_slice(&new[copied..position]);
                self.pending.extend_from_slice(format!("%{:02X}", new[position]).as_bytes());
                copied = position + 1;
            }
            if copied > 0 {
                self.pending.extend_from_slice(&new[copied..]);
                buffer.set_filled(start);
            }
        }
        let length = self.pending.len().min(buffer.remaining());
        buffer.put_slice(&self.pending[..length]);
        self.pending.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Escaped<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tokio::io::AsyncReadExt as _;

    use super::*;

    /// What a reader with this much room gets.
    fn read(sent: &[u8], room: usize) -> Vec<u8> {
        let (mut stream, mut all, mut part) = (Escaped::new(sent), Vec::new(), vec![0; room]);
        tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
            while let length @ 1.. = stream.read(&mut part).await.unwrap() {
                all.extend_from_slice(&part[..length]);
            }
        });
        all
    }

    proptest! {
        #[test]
        fn only_targets_change_however_the_bytes_arrive(bodies in prop::collection::vec("(GET /\"|[\r\n<>a])*", 0..4), room in 1_usize..200) {
            let all = |query: &str| {
                let request = |body: &String| format!("POST /?{query} HTTP/1.1\r\nETag: \"e\"\r\nContent-Length: {}\r\n\r\n{body}", body.len());
                let last = format!("PUT /?{query} HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n\"\r\n0\r\n\r\n");
                bodies.iter().map(request).chain([last]).collect::<String>().into_bytes()
            };
            prop_assert_eq!(read(&all("q=up{job=\"a\"}>1"), room), all("q=up{job=%22a%22}%3E1"));
        }

        #[test]
        fn http_2_is_left_alone(frames in prop::collection::vec(any::<u8>(), 0..300), room in 1_usize..200) {
            let sent = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &frames[..]].concat();
            prop_assert_eq!(read(&sent, room), sent);
        }
    }
}
