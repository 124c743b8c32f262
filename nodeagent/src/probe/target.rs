//! Turns the `path` of an `httpGet` into the target of a request, escaped as the kubelet escapes it. Pure.

use percent_encoding::{AsciiSet, CONTROLS, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

/// What Go escapes in a path.
const PATH: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'$')
    .remove(b'&')
    .remove(b'+')
    .remove(b',')
    .remove(b'/')
    .remove(b':')
    .remove(b';')
    .remove(b'=')
    .remove(b'@');

/// Go sends a query as it is. Our HTTP client would refuse these; a space is left to fail, as it does at any server.
const QUERY: &AsciiSet = &CONTROLS.add(b'"').add(b'<').add(b'>');

/// The path and query to send.
pub fn escape(given: &str) -> String {
    let url = given.split('#').next().unwrap_or_default();
    let (path, query) = url.split_at(url.find('?').unwrap_or(url.len()));
    // What cannot be read as a URL is taken as one path, its `?` included.
    if has_broken_escape(path) || given.contains(|letter: char| letter.is_ascii_control()) {
        return absolute(percent_encode(given.as_bytes(), PATH).to_string());
    }
    let path = without_host(path);
    let is_escaped = path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~$&+,/:;=@!'()*[]%".contains(&byte));
    let path = if is_escaped {
        path.to_owned()
    } else {
        percent_encode(&percent_decode_str(path).collect::<Vec<u8>>(), PATH).to_string()
    };
    format!("{}{}", absolute(path), percent_encode(query.as_bytes(), QUERY))
}

fn has_broken_escape(path: &str) -> bool {
    path.split('%').skip(1).any(|rest| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() < 2)
}

/// The host and port of the probe replace those of a whole URL.
fn without_host(path: &str) -> &str {
    let after_scheme = ["http://", "https://", "//"].into_iter().find_map(|start| path.strip_prefix(start));
    match after_scheme {
        Some(rest) if !path.starts_with("///") => rest.find('/').map_or("", |slash| &rest[slash..]),
        _ => path,
    }
}

fn absolute(path: String) -> String {
    if path.starts_with('/') { path } else { format!("/{path}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_are_those_of_the_kubelet() {
        for (given, sent) in [
            ("", "/"),
            ("healthz", "/healthz"),
            ("?full=1", "/?full=1"),
            ("/a b", "/a%20b"),
            ("/a%20b(1)", "/a%20b(1)"),
            ("/a%2Fb c(1)", "/a/b%20c%281%29"),
            ("/grüße", "/gr%C3%BC%C3%9Fe"),
            ("/a?b=c%20d&e#top", "/a?b=c%20d&e"),
            ("/100%?a", "/100%25%3Fa"),
            ("http://localhost:8080/healthz", "/healthz"),
            ("//healthz", "/"),
        ] {
            assert_eq!(escape(given), sent, "{given}");
        }
    }
}
