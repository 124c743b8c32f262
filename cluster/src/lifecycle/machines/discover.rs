//! What `join` finds out about a cluster before it changes anything.

use std::net::{IpAddr, Ipv4Addr, TcpStream, ToSocketAddrs as _, UdpSocket};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use balsa_api::machines::{API_PORT, Roster};
use balsa_rest::{Credential, Request, Server, shown_certificates};
use k8s_openapi::jiff::Timestamp;
use k8s_openapi::jiff::fmt::rfc2822::DateTimeParser;
use sha2::{Digest as _, Sha256};

use crate::connect::machine_roster;
use crate::support::shell::command;

const TIMEOUT: Duration = Duration::from_secs(4);

/// Of a certificate in DER.
pub fn hash(certificate: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(certificate)))
}

fn v4(address: std::net::SocketAddr) -> Option<Ipv4Addr> {
    if let IpAddr::V4(address) = address.ip() { Some(address) } else { None }
}

/// A host name or an address, also as kubeadm and k3s write it.
pub fn resolve(server: &str) -> Result<Ipv4Addr> {
    let host = server.trim_start_matches("https://").trim_end_matches('/').trim_end_matches(&format!(":{API_PORT}"));
    let found = host.parse().ok().or_else(|| (host, API_PORT).to_socket_addrs().ok()?.find_map(v4));
    found.with_context(|| format!("{server:?} has no IPv4 address: use the one that `{} token` prints", command()))
}

/// This machine's address on the way to another. No packet is sent.
pub fn own_address(towards: Ipv4Addr) -> Result<Ipv4Addr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect((towards, API_PORT))?;
    v4(socket.local_addr()?).context("this machine has no IPv4 address")
}

pub fn check_port(address: Ipv4Addr, port: u16) -> Result<()> {
    TcpStream::connect_timeout(&(address, port).into(), TIMEOUT).map(drop).map_err(|error| {
        anyhow!("cannot connect to {address}:{port} ({error}): check that the cluster is up there, and open TCP port {port} in the firewall")
    })
}

pub struct Found {
    /// With the token.
    pub api: Server,
    /// PEM.
    pub authority: String,
    pub roster: Roster,
    /// Seconds by which this machine's clock is ahead.
    pub ahead: i64,
}

/// An API server shows its CA in the handshake. The token is sent only over a second connection, which that CA vouches for.
pub async fn discover(server: Ipv4Addr, token: &str, ca_hash: &str) -> Result<Found> {
    let (host, again) = (server.to_string(), format!("`{} token` on {server} prints a new command", command()));
    let ask = async {
        let shown =
            shown_certificates(&host, API_PORT).await.with_context(|| format!("{host}:{API_PORT} is not an API server"))?;
        let authority = shown.into_iter().find(|one| hash(one).eq_ignore_ascii_case(ca_hash));
        let authority = authority
            .with_context(|| format!("the CA of {host} does not match --ca-hash, so the token was not sent: {again}"))?;
        let api = Server::new(Credential::Token(token.to_owned(), vec![authority.clone()]), &host, API_PORT);
        // The limit of the whole discovery ends first, and has its own message.
        let answer = api.send(&Request::get(machine_roster::path()), 5 * TIMEOUT).await;
        let answer =
            answer.with_context(|| format!("cannot verify {host}; this machine's clock says {:.0}", Timestamp::now()))?;
        match answer.code {
            200 => {}
            401 => bail!("the token is wrong or has expired: {again}"),
            code => bail!("{host} answers {}: see `{} status` there", http::StatusCode::from_u16(code)?, command()),
        }
        let date = answer.headers.get("date").and_then(|date| DateTimeParser::new().parse_timestamp(date).ok());
        let ahead = Timestamp::now().as_second() - date.context("the API server does not tell its time")?.as_second();
        let roster = machine_roster::parse(&answer.json()?)?;
        Ok(Found { api, authority: pem::encode(&pem::Pem::new("CERTIFICATE", authority)).replace('\r', ""), roster, ahead })
    };
    tokio::time::timeout(4 * TIMEOUT, ask)
        .await
        .with_context(|| format!("{host}:{API_PORT} accepts connections, but does not answer"))?
}
