//! The errors that `balsa fault` injects into the requests of a ServiceAccount.

use axum::body::Body;
use balsa_api::meta::GroupVersionResource;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::api_fault::{Request, SERVICE_ACCOUNT, Stage, is_active};
use http::Response;

use crate::authn::Caller;
use crate::authz::rbac::Attributes;
use crate::request::outcome_unknown;

const CAUSE: &str = "injected by balsa fault";

/// What injectors are told of a request; `None` unless a ServiceAccount makes it.
pub fn request(caller: &Caller, verb: &str, resource: &str, name: &str) -> Option<Request> {
    caller.user.starts_with(SERVICE_ACCOUNT).then(|| Request {
        user: caller.user.clone(),
        verb: verb.to_owned(),
        resource: resource.to_owned(),
        name: name.to_owned(),
    })
}

/// The end of a broken watch.
pub fn watch_error() -> ApiError {
    ApiError::expired(format!("too old resource version: {CAUSE}"))
}

/// The error as the server gives it for a real cause.
fn error(code: u16, asked: &Attributes) -> ApiError {
    let (group, version, resource) = (asked.group.as_str(), asked.version.as_str(), asked.resource.as_str());
    match code {
        409 => ApiError::conflict(&GroupVersionResource::new(group, version, resource), &asked.name, CAUSE),
        429 => ApiError::too_many_requests(format!("Too many requests: {CAUSE}"), 1),
        503 => ApiError::unavailable(CAUSE),
        504 => outcome_unknown(CAUSE),
        _ => ApiError::internal(CAUSE),
    }
}

/// Lets active faults delay a request, refuse it, or take its response away.
pub async fn around<F>(caller: &Caller, asked: &Attributes, serve: impl FnOnce() -> F) -> ApiResult<Response<Body>>
where
    F: Future<Output = ApiResult<Response<Body>>>,
{
    let request = is_active().then(|| request(caller, &asked.verb, &asked.resource, &asked.name)).flatten();
    if let Some(request) = &request
        && let Some(code) = request.error_at(Stage::Received).await
    {
        return Err(error(code, asked));
    }
    let response = serve().await?;
    if let Some(request) = request.filter(|_| response.status().is_success())
        && let Some(code) = request.error_at(Stage::Succeeded).await
    {
        return Err(error(code, asked));
    }
    Ok(response)
}
