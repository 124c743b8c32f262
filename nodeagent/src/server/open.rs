//! The kubelet's HTTP API for others than the apiserver: Prometheus, metrics-server. A caller shows a bearer token or a client
//! certificate; the apiserver says who that is (TokenReview) and what it may read (SubjectAccessReview of `nodes/…`).

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use balsa_client::{Cause, Client};
use balsa_process::identity::Actor;
use http::request::Parts;
use http::{HeaderMap, Method, Request, Response, StatusCode, header};
use k8s_openapi::api::authentication::v1::{TokenReview, TokenReviewSpec};
use k8s_openapi::api::authorization::v1::{ResourceAttributes, SubjectAccessReviewSpec};
use tonic::transport::server::{TcpConnectInfo, TlsConnectInfo};

use super::read::Reader;

/// An authenticated caller.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
struct Caller {
    user: String,
    uid: Option<String>,
    groups: Vec<String>,
}

/// Subresources of `nodes`: permission to `get` one of them opens the path. Pure.
fn rights(path: &str) -> Vec<&'static str> {
    let own = match path.trim_start_matches('/').split('/').next().unwrap_or_default() {
        "stats" => return vec!["stats"],
        "metrics" => return vec!["metrics"],
        "logs" => return vec!["log"],
        "healthz" => "healthz",
        "configz" => "configz",
        "pods" | "runningpods" => "pods",
        _ => return vec!["proxy"],
    };
    vec![own, "proxy"]
}

/// The token of an Authorization header.
fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim()).filter(|token| !token.is_empty())
}

fn said(code: StatusCode, text: &str) -> Response<Body> {
    let mut response = Response::new(Body::from(text.to_owned()));
    *response.status_mut() = code;
    response
}

/// Serves what can be read.
pub fn routes(client: Option<Client>, reader: Arc<Reader>, node: &str) -> Router {
    let node: Arc<str> = node.into();
    Router::new().fallback(move |request: Request<Body>| {
        let (client, reader, node) = (client.clone(), reader.clone(), node.clone());
        async move {
            let (request, _) = request.into_parts();
            match admit(client.as_ref(), &node, &request).await {
                Err(refusal) => refusal,
                Ok(()) => read(&reader, &request.method, request.uri.path_and_query().map_or("", |both| both.as_str())).await,
            }
        }
    })
}

async fn read(reader: &Reader, method: &Method, path: &str) -> Response<Body> {
    if !matches!(*method, Method::GET | Method::HEAD) {
        return said(StatusCode::METHOD_NOT_ALLOWED, "only GET and HEAD are answered here\n");
    }
    match reader.read(path).await {
        Err(error) => said(StatusCode::INTERNAL_SERVER_ERROR, &format!("{error}\n")),
        Ok(answer) => {
            let code = u16::try_from(answer.status).ok().and_then(|code| StatusCode::from_u16(code).ok());
            let mut response = Response::new(Body::from(answer.body));
            *response.status_mut() = code.unwrap_or(StatusCode::OK);
            if let Ok(kind) = answer.content_type.parse() {
                response.headers_mut().insert(header::CONTENT_TYPE, kind);
            }
            response
        }
    }
}

/// Authenticates and authorizes a request.
async fn admit(client: Option<&Client>, node: &str, request: &Parts) -> Result<(), Response<Body>> {
    let unknown = || said(StatusCode::UNAUTHORIZED, "Unauthorized");
    let client = client.ok_or_else(unknown)?;
    let unanswered =
        |error: balsa_client::Error| said(StatusCode::SERVICE_UNAVAILABLE, &format!("no apiserver answers: {error}\n"));
    let caller = match bearer(&request.headers) {
        Some(token) => of_token(client, token).await.map_err(unanswered)?,
        None => of_certificate(request),
    };
    let caller = caller.ok_or_else(unknown)?;
    let rights = rights(request.uri.path());
    for right in &rights {
        if may(client, &caller, node, right).await.map_err(unanswered)? {
            return Ok(());
        }
    }
    let text = format!("Forbidden (user={}, verb=get, resource=nodes, subresource(s)={rights:?})", caller.user);
    Err(said(StatusCode::FORBIDDEN, &text))
}

fn of_certificate(request: &Parts) -> Option<Caller> {
    let certificates = request.extensions.get::<TlsConnectInfo<TcpConnectInfo>>()?.peer_certs()?;
    let Actor { user, groups } = Actor::from_certificate(certificates.first()?).ok()?;
    Some(Caller { user, uid: None, groups })
}

async fn of_token(client: &Client, token: &str) -> balsa_client::Result<Option<Caller>> {
    let spec = TokenReviewSpec { token: token.to_owned(), audiences: None };
    let review = TokenReview { spec, ..TokenReview::default() };
    let answer = client.create("", &review, &Cause::new("authenticating a request to the node agent")).await?;
    let status = answer.status.filter(|status| status.authenticated == Some(true));
    let user = status.and_then(|status| status.user);
    Ok(user.map(|user| Caller {
        user: user.username.unwrap_or_default(),
        uid: user.uid,
        groups: user.groups.unwrap_or_default(),
    }))
}

async fn may(client: &Client, caller: &Caller, node: &str, right: &str) -> balsa_client::Result<bool> {
    let text = |text: &str| Some(text.to_owned());
    let attributes = ResourceAttributes {
        verb: text("get"),
        version: text("v1"),
        resource: text("nodes"),
        subresource: text(right),
        name: text(node),
        ..ResourceAttributes::default()
    };
    let spec = SubjectAccessReviewSpec {
        resource_attributes: Some(attributes),
        user: Some(caller.user.clone()),
        uid: caller.uid.clone(),
        groups: Some(caller.groups.clone()),
        ..SubjectAccessReviewSpec::default()
    };
    client.allows(spec).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_opened_by_its_own_right_or_by_that_to_all() {
        assert_eq!(rights("/metrics/cadvisor"), ["metrics"]);
        assert_eq!(rights("/stats/summary"), ["stats"]);
        assert_eq!(rights("/healthz"), ["healthz", "proxy"]);
        assert_eq!(rights("/pods"), ["pods", "proxy"]);
        assert_eq!(rights("/anything"), ["proxy"]);
    }

    #[test]
    fn only_bearer_tokens_are_tokens() {
        let of = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert(header::AUTHORIZATION, text.parse().expect("a header"));
            bearer(&headers).map(str::to_owned)
        };
        assert_eq!(of("Bearer abc"), Some("abc".to_owned()));
        assert_eq!(of("bearer  abc "), Some("abc".to_owned()));
        assert_eq!((of("Basic abc"), of("Bearer "), of("Bearer")), (None, None, None));
    }
}
