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

/// Every comma-separated item of every line of a header.
pub fn items<'h>(headers: &'h HeaderMap, name: &HeaderName) -> impl Iterator<Item = &'h str> + use<'h> {
    let lines = headers.get_all(name).iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim).filter(|item| !item.is_empty())
}

/// Whether a header has this item, in any case.
pub fn has_item(headers: &HeaderMap, name: &HeaderName, wanted: &str) -> bool {
    items(headers, name).any(|item| item.eq_ignore_ascii_case(wanted))
}

/// The protocol that a request or an answer asks the connection to change to.
pub fn upgrade(headers: &HeaderMap) -> Option<HeaderValue> {
    headers.get(header::UPGRADE).filter(|_| has_item(headers, &header::CONNECTION, "upgrade")).cloned()
}

/// Removes what is about one connection; an upgrade is kept.
pub fn strip(headers: &mut HeaderMap) {
    let kept = upgrade(headers);
    let named: Vec<HeaderName> = items(headers, &header::CONNECTION)
        .filter_map(|word| word.parse().ok())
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
        pairs.iter().map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value))).collect()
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
