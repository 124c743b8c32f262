//! Headers on the way through: what belongs to one connection stays there, credentials stay here, and who asked for
//! what is added. Pure.

use balsa_process::hop_by_hop::strip;
use http::header::{self, HeaderName};
use http::{HeaderMap, HeaderValue};

/// Makes the headers of a client's request those of the request that goes on. `host` is what the client called us.
pub fn forward(headers: &mut HeaderMap, host: &str, client: Option<&str>, uri: &str) {
    strip(headers);
    // They were for us: whoever they prove is not to be impersonated by a pod.
    headers.remove(header::AUTHORIZATION);
    let ours: Vec<HeaderName> =
        headers.keys().filter(|name| name.as_str().starts_with("impersonate-")).cloned().collect();
    for name in ours {
        headers.remove(name);
    }
    if let Ok(host) = HeaderValue::from_str(host) {
        headers.insert(header::HOST, host);
    }
    if let Some(client) = client {
        let before = headers.get("x-forwarded-for").and_then(|value| value.to_str().ok());
        let chain = before.map_or_else(|| client.to_owned(), |before| format!("{before}, {client}"));
        if let Ok(chain) = HeaderValue::from_str(&chain) {
            headers.insert("x-forwarded-for", chain);
        }
    }
    if let Ok(uri) = HeaderValue::from_str(uri) {
        headers.insert("x-forwarded-uri", uri);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::header_map;

    #[test]
    fn what_is_ours_stays_here() {
        let mut headers = header_map(&[
            ("connection", "keep-alive, X-Mine"), ("x-mine", "1"), ("keep-alive", "5"), ("te", "trailers"), ("accept", "*/*"),
            ("authorization", "Bearer secret"), ("impersonate-user", "root"), ("impersonate-extra-a", "b"),
            ("transfer-encoding", "chunked"), ("x-forwarded-for", "1.2.3.4"),
        ]);
        forward(&mut headers, "api:6443", Some("10.0.0.9"), "/p/x");
        let mut left: Vec<String> =
            headers.iter().map(|(name, value)| format!("{name}={}", value.to_str().unwrap())).collect();
        left.sort();
        assert_eq!(left, ["accept=*/*", "host=api:6443", "x-forwarded-for=1.2.3.4, 10.0.0.9", "x-forwarded-uri=/p/x"]);
    }
}
