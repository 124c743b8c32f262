//! What filters do to headers and URLs. Pure.

use http::header::{self, HeaderName};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Method, Uri};

use crate::gateway::table::{Cors, Header, HeaderChanges, Port, UrlChanges};
use crate::route::host_name;

impl Header {
    /// `None` if HTTP does not allow it.
    pub fn parsed(&self) -> Option<(HeaderName, HeaderValue)> {
        Some((self.name.parse().ok()?, self.value.parse().ok()?))
    }
}

impl HeaderChanges {
    pub fn apply(&self, headers: &mut HeaderMap) {
        for name in &self.remove {
            headers.remove(name);
        }
        for (name, value) in self.set.iter().filter_map(Header::parsed) {
            headers.insert(name, value);
        }
        for (name, value) in self.add.iter().filter_map(Header::parsed) {
            headers.append(name, value);
        }
    }
}

impl UrlChanges {
    /// The new path or prefix, if no URL may contain it.
    pub fn invalid_path(&self) -> Option<&str> {
        let path = self.path.replace_full_path.as_deref().or(self.path.replace_prefix_match.as_deref())?;
        self.target(&Uri::default(), "").parse::<Uri>().is_err().then_some(path)
    }

    /// The new path with the old query. `prefix` is the path of the match.
    pub fn target(&self, uri: &Uri, prefix: &str) -> String {
        let path = match (&self.path.replace_full_path, &self.path.replace_prefix_match) {
            (Some(full), _) => full.clone(),
            (None, Some(new)) => {
                let rest = uri.path().strip_prefix(prefix.trim_end_matches('/')).unwrap_or_else(|| uri.path());
                format!("{}{rest}", new.trim_end_matches('/'))
            }
            (None, None) => uri.path().to_owned(),
        };
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        format!("/{}{query}", path.strip_prefix('/').unwrap_or(&path))
    }

    /// The scheme, host and port of a redirect. `host` is what the client asked for.
    pub fn origin(&self, host: &str, listener: &Port) -> String {
        let scheme = self.scheme.as_deref().unwrap_or(if listener.is_secure { "https" } else { "http" });
        let usual = if scheme == "https" { 443 } else { 80 };
        // A client on localhost reaches the listener under another number.
        let present = host.parse::<Authority>().ok().and_then(|host| host.port_u16()).unwrap_or(listener.number);
        let implied = if self.scheme.is_some() { usual } else { present };
        let port = self.port.unwrap_or(implied);
        let name = self.hostname.clone().unwrap_or_else(|| host_name(host));
        if port == usual { format!("{scheme}://{name}") } else { format!("{scheme}://{name}:{port}") }
    }
}

/// Whether a browser asks for permission to send a request.
pub fn is_preflight(request: &Parts) -> bool {
    request.method == Method::OPTIONS
        && request.headers.contains_key(header::ORIGIN)
        && request.headers.contains_key(header::ACCESS_CONTROL_REQUEST_METHOD)
}

fn is_origin(allowed: &str, origin: &str) -> bool {
    // Browsers leave out the scheme's usual port.
    let usual = if allowed.starts_with("https:") { ":443" } else { ":80" };
    let allowed = allowed.strip_suffix(usual).unwrap_or(allowed).to_ascii_lowercase();
    match allowed.split_once('*') {
        Some((start, end)) => origin.strip_prefix(start).is_some_and(|rest| rest.ends_with(end)),
        None => allowed == origin,
    }
}

impl Cors {
    /// Sets the headers of a response.
    pub fn apply(&self, request: &Parts, response: &mut HeaderMap) {
        let asked = |name: HeaderName| request.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
        response.append(header::VARY, HeaderValue::from_static("Origin"));
        // The backend may allow more than the filter.
        response.remove(header::ACCESS_CONTROL_ALLOW_ORIGIN);
        response.remove(header::ACCESS_CONTROL_ALLOW_CREDENTIALS);
        let origin = asked(header::ORIGIN);
        if origin.is_empty() || !self.allow_origins.iter().any(|allowed| is_origin(allowed, origin)) {
            return;
        }
        // With credentials, browsers take `*` literally.
        let list =
            |items: &[String], all: &str| if items.iter().any(|item| item == "*") { all.to_owned() } else { items.join(", ") };
        let exposed = list(&self.expose_headers, &Vec::from_iter(response.keys().map(HeaderName::as_str)).join(", "));
        let mut set = |name: HeaderName, value: &str| {
            if let Some(value) = HeaderValue::from_str(value).ok().filter(|value| !value.is_empty()) {
                response.insert(name, value);
            }
        };
        set(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        set(header::ACCESS_CONTROL_EXPOSE_HEADERS, &exposed);
        if self.allow_credentials {
            set(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, "true");
        }
        if is_preflight(request) {
            set(header::ACCESS_CONTROL_ALLOW_METHODS, &list(&self.allow_methods, asked(header::ACCESS_CONTROL_REQUEST_METHOD)));
            set(header::ACCESS_CONTROL_ALLOW_HEADERS, &list(&self.allow_headers, asked(header::ACCESS_CONTROL_REQUEST_HEADERS)));
            set(header::ACCESS_CONTROL_MAX_AGE, &self.max_age.to_string());
        }
    }
}
