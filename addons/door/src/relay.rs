//! Copies TCP connections and UDP datagrams.

use std::collections::HashMap;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinHandle;
use tokio::time::timeout;

/// How long a target may take to accept a connection.
const CONNECT: Duration = Duration::from_secs(5);
/// How many addresses a connection is tried at.
const ATTEMPTS: usize = 3;
/// A client of UDP is forgotten when it has got no reply for this long.
const IDLE: Duration = Duration::from_secs(120);
/// The most clients of one UDP port.
const MAX_CLIENTS: usize = 1024;

/// Gives the next address to try, other than those that have failed; or says why there is none.
pub trait Choose: Fn(&[SocketAddr]) -> Result<SocketAddr, String> + Send + Sync + 'static {}
impl<F: Fn(&[SocketAddr]) -> Result<SocketAddr, String> + Send + Sync + 'static> Choose for F {}

async fn connect(choose: &impl Choose) -> Result<TcpStream, String> {
    let (mut failed, mut last) = (Vec::new(), None);
    while failed.len() < ATTEMPTS {
        let address = match choose(&failed) {
            Ok(address) if failed.contains(&address) => break,
            Ok(address) => address,
            Err(cause) => return Err(last.unwrap_or(cause)),
        };
        match timeout(CONNECT, TcpStream::connect(address)).await.map_err(std::io::Error::from).flatten() {
            Ok(stream) => return Ok(stream),
            Err(error) => last = Some(format!("{address} does not answer: {error}")),
        }
        failed.push(address);
    }
    Err(last.unwrap_or_default())
}

/// Tells a client of HTTP why its request leads nowhere.
async fn refuse(mut client: TcpStream, cause: &str) -> std::io::Result<()> {
    // A client takes a response before its request for an error, and closing with unread input would reset the connection.
    client.read_u8().await?;
    let head = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: text/plain\r\nConnection: close";
    client.write_all(format!("{head}\r\nContent-Length: {}\r\n\r\n{cause}\n", cause.len() + 1).as_bytes()).await?;
    client.shutdown().await?;
    tokio::io::copy(&mut client, &mut tokio::io::sink()).await.map(drop)
}

/// The next client.
pub async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((client, _)) => {
                client.set_nodelay(true).ok();
                return client;
            }
            Err(error) => tracing::warn!(%error, "cannot accept connections"),
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Copies a connection, beginning with the bytes that were `read` from it. `is_http`: the client understands an error page.
pub async fn copy(mut client: TcpStream, read: &[u8], is_http: bool, choose: &impl Choose) {
    match connect(choose).await {
        Ok(mut target) => {
            target.set_nodelay(true).ok();
            if target.write_all(read).await.is_ok() {
                tokio::io::copy_bidirectional(&mut client, &mut target).await.ok();
            }
        }
        Err(cause) if is_http => drop(timeout(CONNECT, refuse(client, &cause)).await),
        Err(cause) => tracing::info!(port = client.local_addr().map_or(0, |own| own.port()), cause, "connection closed"),
    }
}

/// Serves a TCP port for ever.
pub async fn tcp(listener: TcpListener, choose: impl Choose) {
    let choose = Arc::new(choose);
    loop {
        let client = accept(&listener).await;
        let choose = choose.clone();
        tokio::spawn(async move { copy(client, &[], false, &*choose).await });
    }
}

/// Serves a UDP port until its socket fails. Each client gets a socket of its own towards the target.
pub async fn udp(socket: UdpSocket, to: SocketAddr) -> Result<()> {
    let socket = Arc::new(socket);
    let mut clients: HashMap<SocketAddr, (Arc<UdpSocket>, JoinHandle<()>)> = HashMap::new();
    let mut datagram = vec![0; 1 << 16];
    loop {
        let (length, client) = socket.recv_from(&mut datagram).await.context("cannot receive datagrams")?;
        if clients.get(&client).is_none_or(|(_, replies)| replies.is_finished()) {
            clients.retain(|_, (_, replies)| !replies.is_finished());
            // Clients of DNS use a new port for each query, so room is made for the newest.
            let evicted = clients.keys().next().copied().filter(|_| clients.len() >= MAX_CLIENTS);
            evicted.and_then(|other| clients.remove(&other)).inspect(|(_, replies)| replies.abort());
            let any: SocketAddr =
                if to.is_ipv4() { (Ipv4Addr::UNSPECIFIED, 0).into() } else { (Ipv6Addr::UNSPECIFIED, 0).into() };
            let own = Arc::new(UdpSocket::bind(any).await?);
            own.connect(to).await?;
            clients.insert(client, (own.clone(), tokio::spawn(reply(own, socket.clone(), client))));
        }
        clients[&client].0.send(&datagram[..length]).await.ok();
    }
}

async fn reply(target: Arc<UdpSocket>, socket: Arc<UdpSocket>, client: SocketAddr) {
    let mut datagram = Vec::with_capacity(1 << 16);
    while let Ok(Ok(_)) = timeout(IDLE, target.recv_buf(&mut datagram)).await {
        socket.send_to(&datagram, client).await.ok();
        datagram.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn listener() -> (TcpListener, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        (listener, address)
    }

    async fn through(choose: impl Choose) -> String {
        let (door, address) = listener().await;
        tokio::spawn(async move { copy(accept(&door).await, &[], true, &choose).await });
        let (mut client, mut answer) = (TcpStream::connect(address).await.unwrap(), String::new());
        client.write_all(b"GET").await.unwrap();
        client.shutdown().await.unwrap();
        client.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn a_connection_goes_to_the_first_address_that_answers_or_learns_why_not() {
        let ((echo, alive), gone) = (listener().await, listener().await.1);
        tokio::spawn(async move {
            let (mut reader, mut writer) = echo.accept().await.unwrap().0.into_split();
            tokio::io::copy(&mut reader, &mut writer).await
        });
        assert_eq!(through(move |failed| Ok([gone, alive][failed.len()])).await, "GET");
        assert!(through(move |_| Ok(gone)).await.contains("Connection refused"));
        let answer = through(|_| Err("no Ingress".to_owned())).await;
        assert!(answer.starts_with("HTTP/1.1 503") && answer.ends_with("no Ingress\n"), "{answer}");
    }

    #[tokio::test]
    async fn each_client_of_udp_gets_its_own_replies() {
        let socket = async || UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let (server, door, clients) = (socket().await, socket().await, [socket().await, socket().await]);
        let address = door.local_addr().unwrap();
        tokio::spawn(udp(door, server.local_addr().unwrap()));
        for (number, client) in (0..).zip(&clients) {
            client.send_to(&[number], address).await.unwrap();
        }
        let mut byte = [0];
        for _ in &clients {
            let (_, sender) = timeout(CONNECT, server.recv_from(&mut byte)).await.unwrap().unwrap();
            server.send_to(&byte, sender).await.unwrap();
        }
        for (number, client) in (0..).zip(&clients) {
            timeout(CONNECT, client.recv(&mut byte)).await.unwrap().unwrap();
            assert_eq!(byte, [number]);
        }
    }
}
