//! The headers that a backend gets. Pure.

use std::net::IpAddr;

use balsa_process::hop_by_hop::{self, PASSES};
use http::header::{COOKIE, HOST, TE};
use http::uri::Authority;
use http::{HeaderMap, HeaderName, HeaderValue};

/// A request that has passed the proxy this often is in a loop. Fewer passes are usual where a backend calls another host with
/// the headers that it got.
pub const MAX_PASSES: u8 = 10;

/// How often a request has passed the proxy before.
pub fn passes(headers: &HeaderMap) -> u8 {
    headers.get(PASSES).and_then(|value| value.to_str().ok()?.parse().ok()).unwrap_or(0)
}

/// To be called after all filters, which could remove the header.
pub fn set_passes(headers: &mut HeaderMap, passes: u8) {
    headers.insert(PASSES, u16::from(passes).into());
}

/// The client's side of a connection.
#[derive(Debug, Clone, Copy)]
pub struct Client {
    pub address: IpAddr,
    pub is_secure: bool,
}

/// Turns a client's headers into those for the backend. `host` is what the client asked for.
pub fn rewrite(headers: &mut HeaderMap, host: &str, client: Client, h2c: bool) {
    // gRPC servers refuse requests without it.
    let takes_trailers = h2c && headers.get(TE).is_some_and(|value| value == "trailers");
    hop_by_hop::strip(headers);
    if takes_trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    // HTTP/2 clients send a field for each cookie (RFC 9113, 8.2.3).
    if headers.get_all(COOKIE).iter().nth(1).is_some()
        && let Ok(cookies) = HeaderValue::from_bytes(&joined(headers, "cookie", "; "))
    {
        headers.insert(COOKIE, cookies);
    }
    let address = client.address.to_string();
    let before = joined(headers, "x-forwarded-for", ", ");
    let chain = if before.is_empty() { address.clone().into_bytes() } else { [&before, &b", "[..], address.as_bytes()].concat() };
    let (scheme, usual_port) = if client.is_secure { ("https", 443) } else { ("http", 80) };
    let port = host.parse::<Authority>().ok().and_then(|host| host.port_u16()).unwrap_or(usual_port).to_string();
    // `const`, so that the names are not parsed for each request.
    for (name, value) in [
        (HOST, host.as_bytes()),
        (const { HeaderName::from_static("x-forwarded-for") }, &chain),
        (const { HeaderName::from_static("x-forwarded-host") }, host.as_bytes()),
        (const { HeaderName::from_static("x-forwarded-port") }, port.as_bytes()),
        (const { HeaderName::from_static("x-forwarded-proto") }, scheme.as_bytes()),
        (const { HeaderName::from_static("x-real-ip") }, address.as_bytes()),
    ] {
        if let Ok(value) = HeaderValue::from_bytes(value) {
            headers.insert(name, value);
        }
    }
    if h2c {
        // It is in `:authority`.
        headers.remove(HOST);
    }
}

fn joined(headers: &HeaderMap, name: &str, separator: &str) -> Vec<u8> {
    headers.get_all(name).iter().map(HeaderValue::as_bytes).collect::<Vec<_>>().join(separator.as_bytes())
}
