//! Just enough of an HTTP/1.1 client to choose the connection that a request takes.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::{patience, wait_for};

const TIMEOUT: Duration = Duration::from_secs(10);

/// A connection that is kept alive.
#[derive(Debug)]
pub struct Connection(BufReader<TcpStream>);

impl Connection {
    /// Connects to `ADDRESS:PORT`.
    pub fn open(address: &str) -> io::Result<Self> {
        let stream =
            TcpStream::connect_timeout(&address.parse::<SocketAddr>().map_err(io::Error::other)?, Duration::from_secs(3))?;
        stream.set_read_timeout(Some(TIMEOUT * patience()))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Sends `METHOD PATH` without a body. Returns the response with its head.
    pub fn send(&mut self, request: &str, host: &str) -> io::Result<String> {
        self.0
            .get_mut()
            .write_all(format!("{request} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: balsa-tests\r\n\r\n").as_bytes())?;
        let mut response = String::new();
        while !response.ends_with("\r\n\r\n") {
            if self.0.read_line(&mut response)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let length = response.to_lowercase().lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        self.0.by_ref().take(length.unwrap_or(u64::MAX)).read_to_string(&mut response)?;
        Ok(response)
    }
}

/// One request of HTTP/1.0 to a port of this machine. Returns the response with its head.
pub fn get(port: u16, path: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port))?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    io::read_to_string(stream)
}

/// Repeats `GET /` on new connections until the response has this text.
pub fn until(address: &str, host: &str, text: &str) -> String {
    wait_for(&format!("{text:?} from {host} at {address}"), Duration::from_secs(90), || {
        let response = Connection::open(address)
            .and_then(|mut connection| connection.send("GET /", host))
            .map_err(|error| error.to_string())?;
        if response.contains(text) { Ok(response) } else { Err(response) }
    })
}
