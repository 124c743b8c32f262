//! Answers: content with its headers, errors as Status.

use axum::body::Body;
use balsa_api::decode::stored;
use balsa_api::status::ApiError;
use balsa_process::blocking;
use bytes::Bytes;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use serde_json::{Value, json};

use super::content::{Content, written};
use super::negotiate::Accepted;
use crate::request::Form;

/// An answer with a body in one piece.
#[derive(Debug)]
pub struct Answer {
    /// HTTP status.
    pub status: StatusCode,
    /// Content-Type.
    pub content_type: &'static str,
    /// The body.
    pub body: Content,
    /// Further headers.
    pub headers: Vec<(HeaderName, String)>,
}

impl Answer {
    /// JSON, already encoded.
    pub fn json(status: StatusCode, body: impl Into<Content>) -> Self {
        Self { status, content_type: "application/json", body: body.into(), headers: Vec::new() }
    }

    /// A value, in whatever form the client wants it.
    pub fn value(status: StatusCode, value: Value) -> Self {
        Self::json(status, Content::Value(value))
    }

    /// Plain text.
    pub fn text(status: StatusCode, text: impl Into<String>) -> Self {
        let body = Bytes::from(text.into()).into();
        Self { status, content_type: "text/plain; charset=utf-8", body, headers: Vec::new() }
    }

    /// With a further header.
    #[must_use]
    pub fn with(mut self, name: HeaderName, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }

    /// What is still JSON, in the form that the client wants.
    fn in_form(mut self, accepted: Accepted) -> Self {
        if self.content_type != "application/json" || (accepted.form == Form::Json && !accepted.pretty) {
            return self;
        }
        let is_large = matches!(self.body, Content::List(_));
        let (content_type, body) = blocking::run_if(is_large, || {
            let value = match self.body {
                Content::Value(value) => value,
                encoded => stored::read(&encoded.whole()).unwrap_or_default(),
            };
            match accepted.form {
                Form::Json => ("application/json", format!("{value:#}\n").into()),
                form => written(&value, form),
            }
        });
        (self.content_type, self.body) = (content_type, body.into());
        self
    }

    /// As a response.
    pub fn into_response(self, accepted: Accepted) -> Response<Body> {
        let this = self.in_form(accepted);
        let (body, compressed) = this.body.into_body(accepted.gzip);
        let mut response = Response::new(body);
        *response.status_mut() = this.status;
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(this.content_type));
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-cache, private"));
        if this.content_type.starts_with("text/plain") {
            headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        }
        if compressed {
            headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            headers.append(header::VARY, HeaderValue::from_static("Accept-Encoding"));
        }
        for (name, value) in this.headers {
            if let Ok(value) = HeaderValue::from_str(&value) {
                headers.insert(name, value);
            }
        }
        response
    }
}

impl From<ApiError> for Answer {
    fn from(error: ApiError) -> Self {
        let status = StatusCode::from_u16(error.code).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let answer = Self::json(status, error.to_json());
        match error.details.retry_after_seconds {
            0 => answer,
            seconds => answer.with(header::RETRY_AFTER, seconds.to_string()),
        }
    }
}

/// The Status of a success.
pub fn success(details: Value) -> Value {
    json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "details": details})
}

/// Letters that all warnings of an answer may have together; beyond them each is cut to `MAX_LONG_WARNING`, as in
/// Kubernetes.
const MAX_WARNINGS: usize = 4 << 10;
const MAX_LONG_WARNING: usize = 256;

/// The warnings as header values: `299 - "text"`, without what a header cannot hold, and no more than headers can.
pub fn warnings(texts: &[String]) -> Vec<HeaderValue> {
    let all: usize = texts.iter().map(|text| text.chars().count()).sum();
    let longest = if all > MAX_WARNINGS { MAX_LONG_WARNING } else { usize::MAX };
    let mut left = MAX_WARNINGS;
    let mut values = Vec::new();
    for text in texts {
        let shown = text.char_indices().nth(longest.min(left)).map_or(text.as_str(), |(end, _)| &text[..end]);
        left -= shown.chars().count();
        values.extend(warning(shown));
        if left == 0 {
            break;
        }
    }
    values
}

fn warning(text: &str) -> Option<HeaderValue> {
    let clean = text.replace(char::is_control, " ");
    let escaped = clean.replace('\\', "\\\\").replace('"', "\\\"");
    HeaderValue::from_bytes(format!("299 - \"{escaped}\"").as_bytes()).ok()
}
