//! A blocking TCP connection, and a reader for the fields of a binary message.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::error::{Error, Result};

/// The longest message or line. Ours hold a number, a short list or an error.
const MAX_MESSAGE: usize = 1 << 20;

pub struct Wire(BufReader<TcpStream>);

impl Wire {
    pub fn connect(addresses: &[SocketAddr], timeout: Duration) -> Result<Self> {
        let mut result = Err(io::Error::from(io::ErrorKind::AddrNotAvailable));
        for address in addresses {
            result = TcpStream::connect_timeout(address, timeout);
            if !result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
                break;
            }
        }
        let stream = result?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Closes it.
    pub fn peer(self) -> Result<SocketAddr> {
        Ok(self.0.get_ref().peer_addr()?)
    }

    pub fn send(&mut self, parts: &[&[u8]]) -> Result<()> {
        Ok(self.0.get_mut().write_all(&parts.concat())?)
    }

    pub fn bytes(&mut self, count: usize) -> Result<Vec<u8>> {
        if count > MAX_MESSAGE {
            return Err(Error::malformed());
        }
        let mut bytes = vec![0; count];
        self.0.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    /// Without its CRLF.
    pub fn line(&mut self) -> Result<String> {
        let mut line = Vec::new();
        if self.0.by_ref().take(MAX_MESSAGE as u64).read_until(b'\n', &mut line)? == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        line.strip_suffix(b"\r\n").map(text).ok_or_else(Error::malformed)
    }
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub fn number(text: &str) -> Result<i64> {
    text.parse().map_err(|_| Error::malformed())
}

/// The rest of a message.
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    pub fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        self.0.split_off(..count).ok_or_else(Error::malformed)
    }

    pub fn big_endian(&mut self, count: usize) -> Result<usize> {
        Ok(self.bytes(count)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    pub fn little_endian(&mut self, count: usize) -> Result<usize> {
        Ok(self.bytes(count)?.iter().rfold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    /// Up to a zero byte, or to the end.
    pub fn string(&mut self) -> String {
        let mut parts = self.0.splitn(2, |byte| *byte == 0);
        let string = text(parts.next().unwrap_or_default());
        self.0 = parts.next().unwrap_or_default();
        string
    }
}

pub fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right.iter().cycle()).map(|(left, right)| left ^ right).collect()
}
