//! The errors that `balsa fault` injects into the requests of a ServiceAccount.

use axum::body::Body;
use balsa_api::meta::GroupVersionResource;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::api_fault::{Request, SERVICE_ACCOUNT, Stage, is_active};
use http::Response;

use crate::authn::Caller;
use crate::authz::rbac::Attributes;
use crate::pipeline::injected::{CAUSE, StandingFaults, error};
use crate::request::{Call, Faultable};

/// What injectors are told of a watch; `None` unless a ServiceAccount makes it.
pub fn watch(caller: &Caller, resource: &str) -> Option<Request> {
    caller.user.starts_with(SERVICE_ACCOUNT).then(|| Request {
        user: caller.user.clone(),
        verb: "watch".to_owned(),
        resource: resource.to_owned(),
        ..Request::default()
    })
}

/// The end of a broken watch.
pub fn watch_error() -> ApiError {
    ApiError::expired(format!("too old resource version: {CAUSE}"))
}

/// `None` if no fault can hit this request.
pub fn faultable(caller: &Caller, asked: &Attributes, standing: StandingFaults) -> Option<Box<Faultable>> {
    let has_injector = is_active() && caller.user.starts_with(SERVICE_ACCOUNT);
    if !has_injector && standing.conflict_percent == 0 {
        return None;
    }
    let request = Request {
        user: caller.user.clone(),
        verb: asked.verb.clone(),
        resource: asked.resource.clone(),
        subresource: asked.subresource.clone(),
        name: asked.name.clone(),
        writes: Vec::new(),
    };
    Some(Box::new(Faultable { request, ..Faultable::default() }))
}

/// Lets active faults delay a request, refuse it, or take its response away.
pub async fn around<F>(call: &Call, asked: &Attributes, serve: impl FnOnce() -> F) -> ApiResult<Response<Body>>
where
    F: Future<Output = ApiResult<Response<Body>>>,
{
    let refuse = |code| error(code, &GroupVersionResource::new(&asked.group, &asked.version, &asked.resource), &asked.name);
    if let Some(faultable) = &call.faultable
        && let Some(code) = faultable.request.error_at(Stage::Received).await
    {
        return Err(refuse(code));
    }
    let response = serve().await?;
    if let Some(faultable) = call.faultable.as_ref().filter(|_| response.status().is_success()) {
        let writes = std::mem::take(&mut *faultable.written.lock());
        let request = Request { writes, ..faultable.request.clone() };
        if let Some(code) = request.error_at(Stage::Succeeded).await {
            return Err(refuse(code));
        }
    }
    Ok(response)
}
