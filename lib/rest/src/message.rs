//! Requests, answers and errors as plain values.

use std::borrow::Cow;

use bytes::Bytes;
use http::{HeaderMap, Method};
use k8s_openapi::Resource;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use serde::de::DeserializeOwned;

pub type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The request has not left this process, so it has no effect.
    #[error("{0}")]
    NotSent(String),
    /// The time ran out or the connection broke. A write may have taken effect, or may still do so.
    #[error("{0}")]
    OutcomeUnknown(String),
    /// An answer that is not a success. From code 500 on, the outcome of a write is unknown too.
    #[error("the API server answers {code}: {message}")]
    Status { code: u16, message: String },
    #[error("unexpected JSON")]
    Json(#[from] serde_json::Error),
}

/// For status codes that a caller expects, such as 404 for a delete.
pub trait Tolerate<T> {
    /// Turns an error with one of these codes into `None`.
    fn tolerate(self, codes: &[u16]) -> Result<Option<T>>;
}

impl<T> Tolerate<T> for Result<T> {
    fn tolerate(self, codes: &[u16]) -> Result<Option<T>> {
        match self {
            Err(Error::Status { code, .. }) if codes.contains(&code) => Ok(None),
            other => other.map(Some),
        }
    }
}

/// The path of a kind's objects in a namespace, or with `""` in the whole cluster.
pub fn path<K: Resource>(namespace: &str) -> String {
    balsa_api::meta::collection(K::API_VERSION, namespace, K::URL_PATH_SEGMENT)
}

pub struct Request {
    pub method: Method,
    /// With the query.
    pub path: String,
    pub content_type: &'static str,
    pub body: Bytes,
}

impl Request {
    /// The body is JSON or empty; that of a PATCH is a merge patch.
    pub fn new(method: Method, path: impl Into<String>, body: impl ToString) -> Self {
        let content_type = if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
        Self { method, path: path.into(), content_type, body: body.to_string().into() }
    }

    pub fn get(path: impl Into<String>) -> Self {
        Self::new(Method::GET, path, "")
    }
}

/// A whole response, with any status code.
#[derive(Debug)]
pub struct Answer {
    pub code: u16,
    pub headers: HeaderMap,
    pub body: Bytes,
}

impl Answer {
    pub fn text(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.body)
    }

    /// Fails unless the code is 2xx.
    pub fn success(self) -> Result<Self> {
        if self.code < 300 { Ok(self) } else { Err(self.into_error()) }
    }

    /// The body of a success.
    pub fn json<T: DeserializeOwned>(self) -> Result<T> {
        Ok(serde_json::from_slice(&self.success()?.body)?)
    }

    pub(crate) fn into_error(self) -> Error {
        let message = serde_json::from_slice::<Status>(&self.body).ok().and_then(|status| status.message);
        Error::Status { code: self.code, message: message.unwrap_or_else(|| self.text().chars().take(300).collect()) }
    }
}
