//! Headers that are about one connection and stay there when a proxy passes a message on. Pure.

use http::header::{self, HeaderName};
use http::{HeaderMap, HeaderValue};

/// What is about one connection only (RFC 9110, 7.6.1, and what implementations treat likewise).
const HOP_BY_HOP: [&str; 9] = [
    "connection",
    "proxy-connection",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// How often a request has passed the Ingress proxy.
pub const PASSES: HeaderName = HeaderName::from_static("x-balsa-passes");

/// The protocol that a request or an answer asks the connection to change to.
pub fn upgrade(headers: &HeaderMap) -> Option<HeaderValue> {
    let lines = headers.get_all(header::CONNECTION).iter().filter_map(|line| line.to_str().ok());
    let asks = lines.flat_map(|line| line.split(',')).any(|word| word.trim().eq_ignore_ascii_case("upgrade"));
    headers.get(header::UPGRADE).filter(|_| asks).cloned()
}

/// Removes what is about one connection; an upgrade is kept.
pub fn strip(headers: &mut HeaderMap) {
    let kept = upgrade(headers);
    let named: Vec<HeaderName> = headers
        .get_all(header::CONNECTION)
        .iter()
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split(','))
        .filter_map(|word| word.trim().parse().ok())
        // Else a loop could hide its count.
        .filter(|name| name != PASSES)
        .collect();
    for name in named {
        headers.remove(name);
    }
    for name in HOP_BY_HOP {
        headers.remove(name);
    }
    if let Some(protocol) = kept {
        headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
        headers.insert(header::UPGRADE, protocol);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn map(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in pairs {
            headers.append(*name, HeaderValue::from_static(value));
        }
        headers
    }

    #[test]
    fn an_upgrade_is_passed_on() {
        let mut headers = map(&[("connection", "keep-alive, Upgrade"), ("upgrade", "websocket"), ("sec-websocket-key", "k")]);
        strip(&mut headers);
        assert_eq!((headers["connection"].as_bytes(), headers["upgrade"].as_bytes()), (&b"Upgrade"[..], &b"websocket"[..]));
        assert!(headers.contains_key("sec-websocket-key"));
        let mut plain = map(&[("upgrade", "h2c")]);
        strip(&mut plain);
        assert!(plain.is_empty() && upgrade(&map(&[("upgrade", "h2c")])).is_none());
    }
}
