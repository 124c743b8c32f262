//! The sockets that a process's network namespace listens on, from `/proc/PID/net`, and how probes reach them.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use serde::Serialize;

/// The states of a listening TCP socket and of an unconnected UDP socket.
const LISTEN: &str = "0A";
const UNCONNECTED: &str = "07";

/// How a probe or a hook reaches a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// Over the network: the caller sends its request.
    Network,
    /// The container is simulated, and the request counts as successful. Nothing may be sent: the pod's address is invented.
    SimulatedOpen,
    /// The same, but the connection counts as refused.
    SimulatedClosed,
}

/// A listening socket.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Socket {
    /// `TCP` or `UDP`
    pub protocol: &'static str,
    pub port: u16,
    pub address: IpAddr,
}

/// The state and the socket of a line such as `0: 0100007F:1F90 00000000:0000 0A …`. Addresses are words in the host's byte order.
fn parse<'l>(protocol: &'static str, line: &'l str) -> Option<(&'l str, Socket)> {
    let mut columns = line.split_whitespace();
    let (address, port) = columns.nth(1)?.split_once(':')?;
    let word = |index: usize| u32::from_str_radix(address.get(index * 8..index * 8 + 8)?, 16).ok().map(u32::to_ne_bytes);
    let address = match address.len() {
        8 => Ipv4Addr::from(word(0)?).into(),
        _ => Ipv6Addr::from(<[u8; 16]>::try_from([word(0)?, word(1)?, word(2)?, word(3)?].concat()).ok()?).to_canonical(),
    };
    Some((columns.nth(1)?, Socket { protocol, port: u16::from_str_radix(port, 16).ok()?, address }))
}

/// Sorted, without duplicates.
pub fn listening(pid: i32) -> io::Result<Vec<Socket>> {
    let mut found = Vec::new();
    for (file, protocol) in [("tcp", "TCP"), ("tcp6", "TCP"), ("udp", "UDP"), ("udp6", "UDP")] {
        let table = match File::open(format!("/proc/{pid}/net/{file}")) {
            // A kernel without IPv6.
            Err(_) if file.ends_with('6') => continue,
            result => result?,
        };
        for line in BufReader::new(table).lines().skip(1) {
            match parse(protocol, &line?) {
                Some((LISTEN, socket)) => found.push(socket),
                Some((UNCONNECTED, socket)) if protocol == "UDP" => found.push(socket),
                // Listeners come first, and the connections behind them may be many.
                Some(_) if protocol == "TCP" => break,
                _ => {}
            }
        }
    }
    found.sort();
    found.dedup();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};

    use super::*;

    #[test]
    fn listeners_are_found_and_connections_are_not() {
        let (tcp, udp) = (TcpListener::bind("127.0.0.1:0").unwrap(), UdpSocket::bind("127.0.0.2:0").unwrap());
        let client = TcpStream::connect(tcp.local_addr().unwrap()).unwrap();
        let found = listening(std::process::id().try_into().unwrap()).unwrap();
        let has = |protocol, at: std::net::SocketAddr| found.contains(&Socket { protocol, port: at.port(), address: at.ip() });
        assert!(has("TCP", tcp.local_addr().unwrap()) && has("UDP", udp.local_addr().unwrap()), "{found:?}");
        assert!(!has("TCP", client.local_addr().unwrap()));
        assert!(listening(-1).is_err());
    }

    #[test]
    fn ipv6_addresses_are_read() {
        let address = |hex: &str| parse("TCP", &format!("0: {hex}:1F90 0:0 0A")).map(|(_, socket)| socket.address.to_string());
        assert_eq!(address("00000000000000000000000001000000").as_deref(), Some("::1"));
        assert_eq!(address("0000000000000000FFFF00000100007F").as_deref(), Some("127.0.0.1"));
        assert_eq!(address("0001"), None);
    }
}
