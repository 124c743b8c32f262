//! One REST request: parse path and query → authenticate → impersonate → audit → flow control → authorize → handler.
//!
//! A request's future is as large as its largest branch, and is copied for each request. So the rarer branches are boxed.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use balsa_api::status::{ApiError, ApiResult};
use balsa_process::blocking;
use balsa_process::lock::Mutex;
use balsa_process::panic::{self, Unit};
use balsa_process::query::Query;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, header};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use tracing::Instrument as _;

use super::answer::{self, Answer};
use super::negotiate::{self, Accepted, header_text};
use super::route::{self, ResourcePath, Route};
use super::{Exchange, Peer, Rest, capture, effort, injected, resource, unread};
use crate::audit::Origin;
use crate::audit::policy::Level;
use crate::authn::Caller;
use crate::authz::rbac::Attributes;
use crate::metrics::timing::timed;
use crate::request::{Call, FieldValidation, Form, outcome_unknown, store_error};
use crate::resource_metrics;

/// Characters of a client's own Audit-ID that are kept.
const MAX_AUDIT_ID: usize = 64;

/// Forwarding addresses that are logged.
const MAX_ADDRESSES: usize = 16;

/// The timeout of requests other than watches and streams.
const DEADLINE: Duration = Duration::from_secs(60);

/// What a request's method, path and query say.
struct Parsed {
    route: Route,
    query: Query,
    asked: Attributes,
}

impl Parsed {
    fn of(request: &Parts) -> Self {
        let (path, query) = (request.uri.path(), request.uri.query().unwrap_or_default());
        let watch = super::options::old_watch(path, query).filter(|_| request.method == http::Method::GET);
        let (path, query) = watch.as_ref().map_or((path, query), |(path, query)| (path, query));
        let (route, query) = (route::route(path), Query::parse(query));
        Self { asked: attributes(request, &route, &query), route, query }
    }
}

impl Rest {
    /// Answers one request.
    pub async fn handle(self: Arc<Self>, peer: Peer, request: Request<Body>) -> Response<Body> {
        let (parts, body) = request.into_parts();
        let body_bytes = http_body::Body::size_hint(&body).exact();
        let (body, unread) = unread::Unread::of(body);
        let origin = origin(&parts);
        let audit_id = origin.id.clone();
        let span = tracing::error_span!("request", method = %parts.method, path = parts.uri.path(), audit_id);
        let now = balsa_process::clock::now();
        let parsed = Parsed::of(&parts);
        let labels = self.labels(&parsed.asked, is_apply(&parts));
        let is_heavy = effort::is_heavy_request(&parsed.asked, body_bytes);
        let accepted = Accepted::of(&parts.headers);
        let answering = pin!(async {
            match self.authenticate(peer, &parts, now).await {
                Ok(caller) => {
                    let user = caller.user.clone();
                    (self.serve(caller, now, origin, parsed, Request::from_parts(parts, body)).await, user)
                }
                Err(error) => {
                    drop(body);
                    (Answer::from(error).into_response(accepted), String::new())
                }
            }
        });
        let contained = pin!(panic::contain(Unit::Request, answering.instrument(span.clone())));
        let (answered, took) = timed(pin!(blocking::poll_if(is_heavy, contained))).await;
        let (mut response, user) = answered.unwrap_or_else(|panic| {
            tracing::error!(parent: &span, %panic, "request failed");
            (Answer::from(ApiError::internal(panic)).into_response(accepted), String::new())
        });
        unread.read().await;
        if let Ok(value) = HeaderValue::from_str(&audit_id) {
            response.headers_mut().insert(HeaderName::from_static("audit-id"), value);
        }
        let code = response.status().as_u16();
        self.count(labels, code, took);
        tracing::debug!(parent: &span, code, user, "request");
        response
    }

    /// Serves an authenticated request and audits it.
    async fn serve(
        &self,
        caller: Caller,
        now: Timestamp,
        origin: Origin,
        parsed: Parsed,
        request: Request<Body>,
    ) -> Response<Body> {
        let (mut parts, body) = request.into_parts();
        let Parsed { route, query, asked } = parsed;
        let is_long = is_long(&asked);
        let impersonated = self.impersonated(&caller, &parts.headers).await;
        let acting = impersonated.as_ref().ok().and_then(Option::as_ref);
        let trail = self.audit.begin(origin, &caller, acting, &asked);
        // The name of a new object is only in the body.
        let needs_reference = trail.level() == Level::Metadata && matches!(asked.verb.as_str(), "create" | "update");
        let captures = (trail.level() >= Level::Request || needs_reference) && !is_long;
        if captures {
            // The audit log needs uncompressed responses.
            parts.headers.remove(header::ACCEPT_ENCODING);
        }
        let accepted = Accepted { pretty: matches!(query.get("pretty"), "true" | "True" | "1"), ..Accepted::of(&parts.headers) };
        let outcome = async {
            let caller = impersonated?.unwrap_or(caller);
            trail.decision(|| self.api.authorizer.decide(&caller, &asked));
            // The parameters of a proxied request are its target's.
            if asked.path.is_empty() && asked.subresource != "proxy" {
                super::options::check(&asked.verb, is_apply(&parts), &query)?;
            }
            let mut call = call(&parts, &query, accepted.form, caller, now)?;
            call.faultable = injected::faultable(&call.caller, &asked, self.api.settings.standing_faults);
            let body = if captures { Box::pin(capture::request(&trail, &parts, body)).await? } else { body };
            let exchange = exchange(&parts, route, query, accepted, call);
            let serve = || self.with_flow_control(&exchange, &asked, Request::from_parts(parts, body));
            let answered = injected::around(&exchange.call, &asked, serve).await;
            let mut response = answered.unwrap_or_else(|error| Answer::from(error).into_response(accepted));
            trail.annotate(&exchange.call.annotations.lock());
            for warning in answer::warnings(&exchange.call.warnings.lock()) {
                response.headers_mut().append(header::WARNING, warning);
            }
            Ok(response)
        }
        .await;
        let response = outcome.unwrap_or_else(|error: ApiError| Answer::from(error).into_response(accepted));
        capture::response(trail, response, is_long).await
    }

    /// Waits for a seat in flow control, then dispatches.
    async fn with_flow_control(
        &self,
        exchange: &Exchange,
        asked: &Attributes,
        request: Request<Body>,
    ) -> ApiResult<Response<Body>> {
        // Streams hold no seat; a watch holds one until it has started.
        if is_long(asked) && asked.verb != "watch" {
            return self.dispatch(exchange, asked, request).await;
        }
        let timeout = exchange.query.get("timeout");
        if !timeout.is_empty() && balsa_cel::parse_duration(timeout).is_none() && timeout.parse::<SignedDuration>().is_err() {
            let text = format!("invalid timeout specified in the request URL - time: invalid duration {timeout:?}");
            return Err(ApiError::bad_request(text));
        }
        let accepted = exchange.accepted;
        let limit = exchange.query.get("limit").parse().unwrap_or_default();
        let (mut response, uids) = match self.api.flow.admit(&exchange.call.caller, asked, limit).await {
            Ok(mut seat) => {
                let answered = self.dispatch(exchange, asked, request).await;
                let response = answered.unwrap_or_else(|error| Answer::from(error).into_response(accepted));
                (response, std::mem::take(&mut seat.uids))
            }
            Err(refused) => (Answer::from(refused.error).into_response(accepted), refused.uids),
        };
        let headers = [("x-kubernetes-pf-flowschema-uid", uids.0), ("x-kubernetes-pf-prioritylevel-uid", uids.1)];
        for (name, uid) in headers {
            // Levels and schemas that are not stored yet have no UID.
            if let Some(value) = HeaderValue::from_str(&uid).ok().filter(|value| !value.is_empty()) {
                response.headers_mut().insert(HeaderName::from_static(name), value);
            }
        }
        Ok(response)
    }

    /// Authorization, then whatever the path is about.
    async fn dispatch(&self, exchange: &Exchange, asked: &Attributes, request: Request<Body>) -> ApiResult<Response<Body>> {
        let route = &exchange.route;
        if let (Route::Resource(path), Some(error)) = (route, self.api.store.read_only())
            && !is_of_the_past(path, asked)
        {
            return Err(store_error(error));
        }
        match route {
            Route::Resource(path) => match self.remote(&path.group, &path.version) {
                Some(remote) => Box::pin(self.delegate(exchange, asked, &remote, request)).await,
                None if resource_metrics::is_ours(&path.group, &path.version) => {
                    Box::pin(self.resource_metrics(exchange, path, asked)).await
                }
                None => self.resource(exchange, path, asked, request).await,
            },
            route => {
                self.api.authorizer.check(&exchange.call.caller, asked)?;
                if let Route::Version(group, version) = route
                    && let Some(remote) = self.remote(group, version)
                {
                    return Ok(Box::pin(self.pass_on(exchange, &remote, request)).await);
                }
                if exchange.method != Method::GET && exchange.method != Method::HEAD {
                    return Ok(
                        Answer::text(StatusCode::METHOD_NOT_ALLOWED, "405 method not allowed").into_response(exchange.accepted)
                    );
                }
                let etag = header_text(request.headers(), header::IF_NONE_MATCH).to_owned();
                Ok(Box::pin(self.document(exchange, route, &etag)).await?.into_response(exchange.accepted))
            }
        }
    }

    async fn resource(
        &self,
        exchange: &Exchange,
        path: &ResourcePath,
        asked: &Attributes,
        request: Request<Body>,
    ) -> ApiResult<Response<Body>> {
        if resource::is_proxy(path) {
            // A method without a verb needs the wildcard permission.
            self.api.authorize(&exchange.call.caller, asked).await?;
            return Box::pin(self.proxy(exchange, path, request)).await;
        }
        let verb = asked.verb.as_str();
        if verb.is_empty() {
            return Err(ApiError::method_not_allowed(&resource::gvr(path)));
        }
        self.api.authorize(&exchange.call.caller, asked).await?;
        panic::planted(Unit::Request, &path.name);
        if verb == "watch" {
            return Box::pin(self.start_watch(exchange, path, request)).await;
        }
        if resource::is_stream(path) {
            return Box::pin(self.stream(exchange, path, asked, request)).await;
        }
        let answering = pin!(self.answer(exchange, path, verb, request.into_body()));
        let answered = tokio::time::timeout(DEADLINE, answering).await;
        let timed_out = "request timed out waiting for the store or a webhook";
        let is_read = exchange.method.is_safe();
        let answer =
            answered.map_err(|_| if is_read { ApiError::timeout(timed_out, 1) } else { outcome_unknown(timed_out) })??;
        Ok(answer.into_response(exchange.accepted))
    }
}

/// What is asked for, as authorization, audit and flow control see it. Pure.
fn attributes(request: &Parts, route: &Route, query: &Query) -> Attributes {
    match route {
        Route::Resource(path) => resource::attributes(path, route::verb(&request.method, path, query).unwrap_or_default(), query),
        _ => Attributes {
            verb: request.method.as_str().to_ascii_lowercase(),
            path: request.uri.path().to_owned(),
            ..Attributes::default()
        },
    }
}

/// Whether the answer goes on for as long as the client or the pod wants. Pure.
fn is_long(asked: &Attributes) -> bool {
    asked.verb == "watch"
        || matches!(asked.subresource.as_str(), "proxy" | "exec" | "attach" | "portforward")
        || asked.subresource == "log" && asked.resource == "pods"
}

/// Whether an apiserver of the past can answer: objects as they were, and what follows from them. Pure.
fn is_of_the_past(path: &ResourcePath, asked: &Attributes) -> bool {
    let reads = matches!(asked.verb.as_str(), "get" | "list" | "watch");
    let is_live = resource_metrics::is_ours(&path.group, &path.version) || asked.verb != "watch" && is_long(asked);
    let is_review = matches!(path.group.as_str(), "authorization.k8s.io" | "authentication.k8s.io");
    reads && !is_live || is_review
}

/// From where and under which id a request comes.
fn origin(request: &Parts) -> Origin {
    let id = match header_text(&request.headers, HeaderName::from_static("audit-id")) {
        "" => balsa_api::names::new_uid(),
        given => given.chars().take(MAX_AUDIT_ID).collect(),
    };
    let forwarded = header_text(&request.headers, HeaderName::from_static("x-forwarded-for"));
    let said = forwarded.split(',').map(str::trim).filter(|address| address.parse::<std::net::IpAddr>().is_ok());
    let mut addresses: Vec<String> = said.take(MAX_ADDRESSES).map(str::to_owned).collect();
    if let Some(crate::proxy::Client(client)) = request.extensions.get() {
        let own = client.ip().to_string();
        if addresses.last() != Some(&own) {
            addresses.push(own);
        }
    }
    Origin {
        id,
        uri: request.uri.path_and_query().map(|uri| uri.as_str().to_owned()).unwrap_or_default(),
        addresses,
        agent: header_text(&request.headers, header::USER_AGENT).to_owned(),
        received: Some(balsa_process::clock::now()),
    }
}

fn is_apply(request: &Parts) -> bool {
    content_type(request).starts_with("application/apply-patch")
}

/// In lower case: a media type is the same in any case.
fn content_type(request: &Parts) -> String {
    header_text(&request.headers, header::CONTENT_TYPE).to_ascii_lowercase()
}

/// The caller and the write options.
fn call(request: &Parts, query: &Query, form: Form, caller: Caller, now: Timestamp) -> ApiResult<Call> {
    let agent = header_text(&request.headers, header::USER_AGENT);
    let is_apply = is_apply(request);
    let manager = match query.get("fieldManager") {
        named if is_apply || !named.is_empty() => named.to_owned(),
        _ => agent.split('/').next().unwrap_or_default().chars().take(128).collect(),
    };
    Ok(Call {
        caller,
        cause: String::new(),
        dry_run: dry_run(query)?,
        manager,
        applies: is_apply,
        response: Some(form),
        field_validation: field_validation(query)?,
        now,
        warnings: Mutex::default(),
        annotations: Mutex::default(),
        charges: Mutex::default(),
        guards: Vec::new(),
        faultable: None,
    })
}

fn exchange(request: &Parts, route: Route, query: Query, accepted: Accepted, call: Call) -> Exchange {
    let raw_query = request.uri.query().unwrap_or_default().to_owned();
    Exchange {
        method: request.method.clone(),
        path: request.uri.path().to_owned(),
        route,
        query,
        raw_query,
        accept: negotiate::accept(&request.headers),
        accepted,
        content_type: content_type(request),
        call,
    }
}

fn dry_run(query: &Query) -> ApiResult<bool> {
    match query.all("dryRun").as_slice() {
        [] | [""] => Ok(false),
        words if words.iter().all(|word| *word == "All") => Ok(true),
        others => {
            let finding = balsa_api::field::FieldError::not_supported(
                "dryRun",
                Value::from(others.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>()),
                &["All"],
            );
            let options = balsa_api::meta::GroupVersionKind::new("meta.k8s.io", "v1", "CreateOptions");
            Err(ApiError::invalid(&options, "", &[finding]))
        }
    }
}

fn field_validation(query: &Query) -> ApiResult<FieldValidation> {
    FieldValidation::parse(query.get("fieldValidation")).ok_or_else(|| {
        let finding = balsa_api::field::FieldError::not_supported(
            "fieldValidation",
            query.get("fieldValidation"),
            &["", "Ignore", "Strict", "Warn"],
        );
        let options = balsa_api::meta::GroupVersionKind::new("meta.k8s.io", "v1", "CreateOptions");
        ApiError::invalid(&options, "", &[finding])
    })
}
