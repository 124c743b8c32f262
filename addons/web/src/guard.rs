//! Which requests are accepted. Other web pages in the user's browser, and pods, can reach the server too. Pure.

use anyhow::{Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::header::{AUTHORIZATION, HOST, HeaderName, ORIGIN};
use http::{HeaderMap, StatusCode};
use ring::hmac::{self, HMAC_SHA256, Key};

const MIN_TOKEN_LENGTH: usize = 16;

pub type Refusal = (StatusCode, &'static str);

/// The token as the key of signatures, which are compared in constant time.
#[derive(Clone)]
pub struct Token(Key);

impl Token {
    pub fn new(text: &str) -> Result<Self> {
        ensure!(text.trim().len() >= MIN_TOKEN_LENGTH, "a token needs at least {MIN_TOKEN_LENGTH} characters");
        Ok(Self(Key::new(HMAC_SHA256, text.trim().as_bytes())))
    }

    fn is(&self, given: &str) -> bool {
        hmac::verify(&self.0, b"", hmac::sign(&Key::new(HMAC_SHA256, given.as_bytes()), b"").as_ref()).is_ok()
    }

    /// The path of a report. A link cannot send the token in a header, so it carries a signature that opens nothing else.
    pub fn report_path(&self, id: i64) -> String {
        format!("/reports/{id}/{}/report.html", URL_SAFE_NO_PAD.encode(hmac::sign(&self.0, &id.to_be_bytes())))
    }

    pub fn has_signed(&self, id: i64, signature: &str) -> bool {
        URL_SAFE_NO_PAD.decode(signature).is_ok_and(|signature| hmac::verify(&self.0, &id.to_be_bytes(), &signature).is_ok())
    }
}

/// The value of a header that is there exactly once.
fn only(headers: &HeaderMap, name: HeaderName) -> Option<&str> {
    let mut values = headers.get_all(name).iter();
    values.next().filter(|_| values.next().is_none())?.to_str().ok()
}

/// For every request: a name that an attacker's DNS server leads to 127.0.0.1 is refused. The port may be a forwarded one.
pub fn check_host(headers: &HeaderMap) -> Result<&str, Refusal> {
    if headers.contains_key(balsa_process::hop_by_hop::PASSES) {
        return Err((StatusCode::FORBIDDEN, "the page is not served through the Ingress proxy"));
    }
    let is_port = |rest: &str| rest.is_empty() || rest.strip_prefix(':').is_some_and(|port| port.parse::<u16>().is_ok());
    let is_local =
        |host: &&str| ["localhost", "127.0.0.1", "[::1]"].iter().any(|name| host.strip_prefix(name).is_some_and(is_port));
    only(headers, HOST).filter(is_local).ok_or((StatusCode::FORBIDDEN, "the page is served only as localhost or 127.0.0.1"))
}

/// For every call.
pub fn check_call(headers: &HeaderMap, token: &Token) -> Result<(), Refusal> {
    // A forwarder that ends TLS, as in Codespaces, rewrites the origin's host and keeps its scheme.
    let origin =
        only(headers, ORIGIN).and_then(|origin| origin.strip_prefix("http://").or_else(|| origin.strip_prefix("https://")));
    if origin != Some(check_host(headers)?) {
        return Err((StatusCode::FORBIDDEN, "the Origin header is not that of this page"));
    }
    match only(headers, AUTHORIZATION).and_then(|value| value.strip_prefix("Bearer ")) {
        Some(given) if token.is(given) => Ok(()),
        _ => Err((StatusCode::UNAUTHORIZED, "the token is missing or wrong: `balsa open` prints the link with it")),
    }
}
