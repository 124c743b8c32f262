//! `balsa.api.v1`: the components' way to the same pipeline.
//!
//! The caller is the client certificate's holder. Errors carry the Status as JSON in `balsa-status-bin`.

mod convert;
mod elsewhere;

use std::pin::{Pin, pin};
use std::sync::Arc;

use balsa_api::kind::Part;
use balsa_api::status::ApiError;
use balsa_process::identity;
use balsa_process::panic::{self, Unit};
use balsa_process::planted;
use balsa_process::task;
use balsa_proto::api::api_server::Api as ApiService;
use balsa_proto::api::{
    self as pb, BindRequest, BindResponse, CreateRequest, DeleteRequest, DeleteResponse, GetRequest, ListRequest,
    ListResponse, Object, PatchRequest, UpdateRequest, WatchEvent, WatchRequest,
};
use futures::Stream;
use serde_json::json;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::server::{TcpConnectInfo, TlsConnectInfo};
use tonic::{Request, Response, Status};
use tracing::Instrument as _;
use tracing::field::Empty;

use crate::audit::policy::Level;
use crate::audit::{Auditor, Origin, Trail};
use crate::authn::Caller;
use crate::authz::rbac::Attributes;
use crate::flow::Seat;
use crate::metrics::labels::Labels;
use crate::metrics::timing::timed;
use crate::pipeline::body::Body;
use crate::pipeline::decode;
use crate::pipeline::list::ListQuery;
use crate::pipeline::patch::{Format, Patch};
use crate::pipeline::read::{Seen, Version};
use crate::pipeline::subresources::review;
use crate::pipeline::Api;
use crate::request::{Call, DeleteOptions, FieldValidation, Form, Preconditions, Propagation, Target};
use crate::rest::Rest;
use crate::rest::watch::WatchQuery;
use crate::scale;
use crate::value;
use crate::watch_cache::selection::Selection;
use convert::{Asked, envelope, of_seen, shared, status};
use elsewhere::Elsewhere;

/// Events on their way to one watcher.
const QUEUE: usize = 256;

/// The service.
pub struct Service {
    /// The pipeline.
    pub api: Arc<Api>,
    /// The audit log.
    pub audit: Arc<Auditor>,
    /// Plaintext on loopback: everybody is administrator.
    pub plaintext: bool,
    /// What is not kept here is asked of REST.
    pub rest: Arc<Rest>,
}

/// Who calls, from the connection.
fn caller<T>(request: &Request<T>, plaintext: bool) -> Result<Caller, Status> {
    if plaintext {
        return Ok(Caller::loopback());
    }
    let info = request.extensions().get::<TlsConnectInfo<TcpConnectInfo>>();
    let certificates = info.and_then(TlsConnectInfo::peer_certs);
    Ok(Caller::certified(identity::caller(certificates.as_deref().map(Vec::as_slice))?))
}

/// Who sends a request, and its part in the audit log and the metrics, which begins when it is known what is asked.
#[derive(Clone)]
struct From {
    caller: Caller,
    address: Option<std::net::SocketAddr>,
    trail: Arc<balsa_process::lock::Mutex<Trail>>,
    labels: Arc<balsa_process::lock::Mutex<Option<Labels>>>,
    /// It is a server-side apply.
    applies: bool,
    /// Of a leader's write.
    term: Option<pb::Term>,
}

impl From {
    fn new<T>(request: &Request<T>, plaintext: bool) -> Result<Self, Status> {
        let caller = caller(request, plaintext)?;
        Ok(Self { caller, address: request.remote_addr(), trail: Arc::default(), labels: Arc::default(), applies: false, term: None })
    }

    /// As the REST request of the same meaning would have it.
    fn origin(&self, asked: &Attributes) -> Origin {
        let mut uri = if asked.group.is_empty() {
            format!("/api/{}", asked.version)
        } else {
            format!("/apis/{}/{}", asked.group, asked.version)
        };
        let within = if asked.resource == "namespaces" { "" } else { asked.namespace.as_str() };
        let namespaces = if within.is_empty() { "" } else { "namespaces" };
        for part in [namespaces, within, &asked.resource, &asked.name, &asked.subresource] {
            if !part.is_empty() {
                uri.push('/');
                uri.push_str(part);
            }
        }
        Origin {
            id: balsa_api::names::new_uid(),
            uri,
            addresses: self.address.map(|address| address.ip().to_string()).into_iter().collect(),
            agent: "balsa.api.v1".to_owned(),
            received: Some(balsa_process::clock::now()),
        }
    }

    /// Logs how a request ended.
    fn finish<T>(&self, outcome: Result<T, ApiError>, body: impl FnOnce(&T) -> Option<&bytes::Bytes>) -> Result<T, Status> {
        let trail = self.trail.lock().clone();
        match &outcome {
            Ok(answer) if trail.level() == Level::RequestResponse => {
                trail.response(200, body(answer).and_then(|json| serde_json::from_slice(json).ok()));
            }
            Ok(_) => trail.response(200, None),
            Err(error) => trail.response(error.code, Some(error.to_value())),
        }
        trail.complete();
        outcome.map_err(status)
    }
}

fn call(caller: Caller, cause: Option<pb::Cause>, dry_run: bool, manager: String) -> Call {
    let cause = cause.map(|cause| {
        let revisions: Vec<String> = cause.revisions.iter().map(u64::to_string).collect();
        if revisions.is_empty() { cause.text } else { format!("{}, as of revision {}", cause.text, revisions.join(", ")) }
    });
    Call {
        caller,
        cause: cause.unwrap_or_default(),
        dry_run,
        manager,
        applies: false,
        response: Some(Form::Json),
        field_validation: FieldValidation::Ignore,
        now: balsa_process::clock::now(),
        warnings: balsa_process::lock::Mutex::default(),
        annotations: balsa_process::lock::Mutex::default(),
        charges: balsa_process::lock::Mutex::default(),
        guards: Vec::new(),
        faultable: None,
    }
}

impl Service {
    /// Waits for the request's turn, and lets it through if its caller may make it. It has its turn until the seat is
    /// dropped.
    async fn check(&self, from: &From, asked: &Asked, verb: &str, subresource: &str, name: &str) -> Result<Seat, ApiError> {
        self.check_selected(from, asked, verb, (subresource, name), ("", 0)).await
    }

    async fn check_selected(
        &self,
        from: &From,
        asked: &Asked,
        verb: &str,
        (subresource, name): (&str, &str),
        (fields, limit): (&str, usize),
    ) -> Result<Seat, ApiError> {
        let names = asked.kind.names();
        let attributes = Attributes {
            verb: verb.into(),
            group: names.group.into(),
            version: names.version.into(),
            resource: names.plural.into(),
            subresource: subresource.into(),
            namespace: if names.plural == "namespaces" { name.into() } else { asked.namespace.clone() },
            name: name.into(),
            ..Attributes::default()
        };
        let attributes = attributes.selecting(fields);
        let span = tracing::Span::current();
        span.record("verb", verb).record("resource", names.plural).record("namespace", &asked.namespace).record("name", name);
        *from.labels.lock() = Some(self.rest.labels(&attributes, from.applies));
        *from.trail.lock() = self.audit.begin(from.origin(&attributes), &from.caller, None, &attributes);
        from.trail.lock().decision(|| self.api.authorizer.decide(&from.caller, &attributes));
        let seat = self.api.flow.admit(&from.caller, &attributes, limit).await.map_err(|refused| refused.error)?;
        self.api.authorize(&from.caller, &attributes).await?;
        Ok(seat)
    }

    /// Runs a request and counts it, unless its resource is not ours: REST counts what it passes on.
    async fn counted<T>(&self, from: &From, request: Pin<&mut impl Future<Output = Result<T, ApiError>>>) -> Result<T, ApiError> {
        // The object is recorded once the request has been read.
        let span = tracing::error_span!("request", user = from.caller.user, verb = Empty, resource = Empty, namespace = Empty, name = Empty);
        let (outcome, took) = timed(pin!(panic::contain(Unit::Request, request.instrument(span.clone())))).await;
        let outcome = outcome.unwrap_or_else(|panic| {
            tracing::error!(parent: &span, %panic, "request failed");
            Err(ApiError::internal(panic))
        });
        if let Some(labels) = from.labels.lock().take() {
            self.rest.count(labels, outcome.as_ref().map_or_else(|error| error.code, |_| 200), took);
        }
        let Some(term) = &from.term else { return outcome };
        outcome.map_err(|error| span.in_scope(|| self.api.explain_fence(term, error)))
    }

    /// Of a write.
    async fn call(&self, from: &From, cause: Option<pb::Cause>, dry_run: bool, manager: String) -> Result<Call, ApiError> {
        let guards = self.api.fence(from.term.as_ref()).await?;
        Ok(Call { guards, ..call(from.caller.clone(), cause, dry_run, manager) })
    }

    fn elsewhere(&self, from: &From) -> Elsewhere<'_> {
        Elsewhere { rest: &self.rest, caller: from.caller.clone(), plaintext: self.plaintext }
    }

    async fn create_one(&self, from: From, request: CreateRequest) -> Result<Object, ApiError> {
        let asked = Asked::new(&self.api, request.resource, &request.namespace).await?;
        let _seat = self.check(&from, &asked, "create", &request.subresource, &request.name).await?;
        let call = self.call(&from, request.cause, request.dry_run, request.field_manager).await?;
        let body = decode::text(&request.body)?;
        from.trail.lock().request(|| Some(body.value.clone()));
        let target = Target { kind: &*asked.kind, namespace: &asked.namespace, name: &request.name };
        let answered = match request.subresource.as_str() {
            "" if review::is_review(&*asked.kind) => self.api.review(&call, &*asked.kind, &asked.namespace, body.value).await?,
            "" => return Ok(of_seen(&*asked.kind, self.api.create(&call, &*asked.kind, &asked.namespace, body).await?)),
            "token" => self.api.request_token(&call, target, &body.value).await?,
            "binding" => return Ok(envelope(&*asked.kind, self.api.bind(&call, target, &body.value).await?)),
            "eviction" => {
                self.api.evict(&call, target, &body.value).await?;
                json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success"})
            }
            _ => return Err(ApiError::method_not_allowed(&asked.kind.gvr())),
        };
        Ok(Object {
            kind: value::text(&answered, "/kind").to_owned(),
            name: request.name.clone(),
            namespace: asked.namespace.clone(),
            body: serde_json::to_vec(&answered).unwrap_or_default().into(),
            ..Object::default()
        })
    }

    async fn update_one(&self, from: From, request: UpdateRequest) -> Result<Object, ApiError> {
        let asked = Asked::new(&self.api, request.resource, &request.namespace).await?;
        let _seat = self.check(&from, &asked, "update", &request.subresource, &request.name).await?;
        let call = self.call(&from, request.cause, request.dry_run, request.field_manager).await?;
        let target = Target { kind: &*asked.kind, namespace: &asked.namespace, name: &request.name };
        let body: Body = decode::text(&request.body)?;
        from.trail.lock().request(|| Some(body.value.clone()));
        let found = match request.subresource.as_str() {
            "scale" => Seen::Read(self.api.replace_scale(&call, target, &body.value).await?),
            subresource => self.api.replace(&call, target, asked.part(subresource)?, body).await?.0,
        };
        Ok(of_seen(&*asked.kind, found))
    }

    async fn patch_one(&self, from: From, request: PatchRequest) -> Result<Object, ApiError> {
        let asked = Asked::new(&self.api, request.resource.clone(), &request.namespace).await?;
        let _seat = self.check(&from, &asked, "patch", &request.subresource, &request.name).await?;
        let format = match request.r#type() {
            pb::patch_request::Type::Json => Format::Json,
            pb::patch_request::Type::Merge => Format::Merge,
            pb::patch_request::Type::StrategicMerge => Format::Strategic,
            pb::patch_request::Type::Apply => Format::Apply { force: request.force },
            pb::patch_request::Type::Unspecified => return Err(ApiError::bad_request("the patch has no type")),
        };
        let mut call = self.call(&from, request.cause, request.dry_run, request.field_manager).await?;
        call.applies = matches!(format, Format::Apply { .. });
        let target = Target { kind: &*asked.kind, namespace: &asked.namespace, name: &request.name };
        let patch = Patch { format, bytes: request.patch };
        from.trail.lock().request(|| decode::text(&patch.bytes).ok().map(|body| body.value));
        let found = match request.subresource.as_str() {
            "scale" => Seen::Read(self.api.patch_scale(&call, target, &patch).await?),
            subresource => self.api.patch(&call, target, asked.part(subresource)?, &patch).await?.0,
        };
        Ok(of_seen(&*asked.kind, found))
    }

    async fn delete_one(&self, from: From, request: DeleteRequest) -> Result<DeleteResponse, ApiError> {
        let asked = match Asked::new(&self.api, request.resource.clone(), &request.namespace).await {
            Err(error) if error.code == 404 && request.resource.as_ref().is_some_and(|named| named.group.contains('.')) => {
                return self.elsewhere(&from).delete(&request).await;
            }
            asked => asked?,
        };
        let _seat = self.check(&from, &asked, "delete", "", &request.name).await?;
        let call = self.call(&from, request.cause, request.dry_run, String::new()).await?;
        let propagation = match request.propagation_policy.as_str() {
            "" => None,
            word => Some(Propagation::parse(word).ok_or_else(|| {
                ApiError::bad_request(format!("propagation_policy: Unsupported value: {word:?}"))
            })?),
        };
        let given = |text: String| (!text.is_empty()).then_some(text);
        let options = DeleteOptions {
            grace_period_seconds: request.grace_period_seconds,
            propagation,
            preconditions: Preconditions {
                uid: given(request.precondition_uid),
                version: given(request.precondition_resource_version),
            },
            dry_run: request.dry_run,
        };
        let target = Target { kind: &*asked.kind, namespace: &asked.namespace, name: &request.name };
        let deleted = self.api.delete(&call, target, &options).await?;
        Ok(DeleteResponse { object: Some(envelope(&*asked.kind, deleted.found)), gone: deleted.gone })
    }

    async fn get_one(&self, from: From, request: GetRequest) -> Result<Object, ApiError> {
        let asked = Asked::new(&self.api, request.resource, &request.namespace).await?;
        let _seat = self.check(&from, &asked, "get", &request.subresource, &request.name).await?;
        let target = Target { kind: &*asked.kind, namespace: &asked.namespace, name: &request.name };
        let seen = self.api.see(target, Version::parse(&request.resource_version)?).await?;
        match seen {
            Seen::Cached(object) if request.subresource != "scale" => Ok(shared(&*asked.kind, &object)),
            seen => {
                let mut found = seen.found();
                if request.subresource == "scale" {
                    found.value = scale::view(&*asked.kind, &found.value);
                }
                Ok(envelope(&*asked.kind, found))
            }
        }
    }

    async fn list_some(&self, from: From, request: ListRequest) -> Result<ListResponse, ApiError> {
        let asked = match Asked::new(&self.api, request.resource.clone(), &request.namespace).await {
            Err(error) if error.code == 404 && request.resource.as_ref().is_some_and(|named| named.group.contains('.')) => {
                return self.elsewhere(&from).list(&request).await;
            }
            asked => asked?,
        };
        let limit = usize::try_from(request.limit).unwrap_or(usize::MAX);
        let _seat = self.check_selected(&from, &asked, "list", ("", ""), (&request.field_selector, limit)).await?;
        let query = ListQuery {
            namespace: asked.namespace.clone(),
            labels: request.label_selector,
            fields: request.field_selector,
            limit,
            continue_token: request.continue_token,
            version: request.resource_version,
            version_match: request.resource_version_match,
        };
        let listed = self.api.list(&*asked.kind, &query).await?;
        Ok(ListResponse {
            items: listed.items.iter().map(|object| shared(&*asked.kind, object)).collect(),
            revision: listed.revision,
            continue_token: listed.continue_token,
        })
    }

    async fn start_watch(&self, from: From, request: WatchRequest) -> Result<ReceiverStream<Result<WatchEvent, Status>>, ApiError> {
        let asked = Asked::new(&self.api, request.resource, &request.namespace).await?;
        let _seat = self.check_selected(&from, &asked, "watch", ("", ""), (&request.field_selector, 0)).await?;
        let selection = Selection::parse(&*asked.kind, &asked.namespace, &request.label_selector, &request.field_selector)?;
        let version = request.resource_version;
        planted!(StaleAgentList if request.send_initial_events && from.caller.node().is_some(), let version = "0".to_owned());
        let query = WatchQuery {
            version,
            version_match: if request.send_initial_events { "NotOlderThan".into() } else { String::new() },
            initial_events: request.send_initial_events.then_some(true),
            bookmarks: request.allow_bookmarks,
            timeout_seconds: u64::from(request.timeout_seconds),
        };
        let (mut watcher, mut first) = self.api.watch(&asked.kind, selection, &query).await?;
        let (sender, receiver) = mpsc::channel(QUEUE);
        let kind = asked.kind.clone();
        let trail = from.trail.lock().clone();
        trail.started(200);
        let mut store_lost = self.api.caches.store_lost.subscribe();
        let forwarding = Box::pin(async move {
            // With the watch the last clone goes, and so the request is over.
            let _trail = trail;
            loop {
                let notices = if first.is_empty() {
                    tokio::select! {
                        notices = watcher.next() => notices,
                        () = sender.closed() => return,
                        Ok(()) = store_lost.changed() => {
                            // On this status the client resumes at its next API server, which may still reach the store.
                            sender.send(Err(Status::unavailable("this API server cannot watch the store"))).await.ok();
                            return;
                        }
                    }
                } else {
                    std::mem::take(&mut first)
                };
                for notice in notices {
                    let Some(event) = convert::event(&*kind, notice) else { return };
                    let last = event.r#type() == pb::watch_event::Type::Error;
                    // A slow reader holds up only this task; its place in the window is its limit.
                    if sender.send(Ok(event)).await.is_err() || last {
                        return;
                    }
                }
            }
        });
        task::spawn(async move {
            if let Err(panic) = panic::contain(Unit::Request, forwarding).await {
                tracing::error!(%panic, "watch failed");
            }
        });
        Ok(ReceiverStream::new(receiver))
    }

    async fn bind_one(&self, from: From, request: BindRequest) -> Result<BindResponse, ApiError> {
        let resource = pb::Resource { group: String::new(), version: "v1".into(), resource: "pods".into() };
        let asked = Asked::new(&self.api, Some(resource), &request.namespace).await?;
        let _seat = self.check(&from, &asked, "create", "binding", &request.pod).await?;
        let call = self.call(&from, request.cause, false, String::new()).await?;
        let target = Target { kind: &*asked.kind, namespace: &asked.namespace, name: &request.pod };
        let binding = json!({"metadata": {"name": request.pod, "uid": request.uid}, "target": {"kind": "Node", "name": request.node}});
        self.api.bind_with_claims(call, target, &binding, &request.claims).await?;
        Ok(BindResponse {})
    }
}

impl Asked {
    /// Which part of the object a subresource is.
    fn part<'a>(&self, subresource: &'a str) -> Result<Part<'a>, ApiError> {
        match subresource {
            "" => Ok(Part::Main),
            "status" => Ok(Part::Status),
            other if self.kind.subresources().iter().any(|known| known.name == other) => Ok(Part::Other(other)),
            _ => Err(ApiError::no_such_path()),
        }
    }
}

#[tonic::async_trait]
impl ApiService for Service {
    async fn get(&self, request: Request<GetRequest>) -> Result<Response<Object>, Status> {
        let from = From::new(&request, self.plaintext)?;
        let outcome = self.counted(&from, pin!(self.get_one(from.clone(), request.into_inner()))).await;
        from.finish(outcome, |object| Some(&object.body)).map(Response::new)
    }

    async fn list(&self, request: Request<ListRequest>) -> Result<Response<ListResponse>, Status> {
        let from = From::new(&request, self.plaintext)?;
        let outcome = self.counted(&from, pin!(self.list_some(from.clone(), request.into_inner()))).await;
        from.finish(outcome, |_| None).map(Response::new)
    }

    type WatchStream = Pin<Box<dyn Stream<Item = Result<WatchEvent, Status>> + Send>>;

    async fn watch(&self, request: Request<WatchRequest>) -> Result<Response<Self::WatchStream>, Status> {
        let from = From::new(&request, self.plaintext)?;
        let outcome = self.counted(&from, pin!(self.start_watch(from.clone(), request.into_inner()))).await;
        match outcome {
            Ok(stream) => Ok(Response::new(Box::pin(stream))),
            Err(error) => from.finish(Err(error), |_| None),
        }
    }

    async fn create(&self, mut request: Request<CreateRequest>) -> Result<Response<Object>, Status> {
        let from = From { term: request.get_mut().term.take(), ..From::new(&request, self.plaintext)? };
        let outcome = self.counted(&from, pin!(self.create_one(from.clone(), request.into_inner()))).await;
        from.finish(outcome, |object| Some(&object.body)).map(Response::new)
    }

    async fn update(&self, mut request: Request<UpdateRequest>) -> Result<Response<Object>, Status> {
        let from = From { term: request.get_mut().term.take(), ..From::new(&request, self.plaintext)? };
        let outcome = self.counted(&from, pin!(self.update_one(from.clone(), request.into_inner()))).await;
        from.finish(outcome, |object| Some(&object.body)).map(Response::new)
    }

    async fn patch(&self, mut request: Request<PatchRequest>) -> Result<Response<Object>, Status> {
        let applies = request.get_ref().r#type() == pb::patch_request::Type::Apply;
        let from = From { applies, term: request.get_mut().term.take(), ..From::new(&request, self.plaintext)? };
        let outcome = self.counted(&from, pin!(self.patch_one(from.clone(), request.into_inner()))).await;
        from.finish(outcome, |object| Some(&object.body)).map(Response::new)
    }

    async fn delete(&self, mut request: Request<DeleteRequest>) -> Result<Response<DeleteResponse>, Status> {
        let from = From { term: request.get_mut().term.take(), ..From::new(&request, self.plaintext)? };
        let outcome = self.counted(&from, pin!(self.delete_one(from.clone(), request.into_inner()))).await;
        from.finish(outcome, |answer| answer.object.as_ref().map(|object| &object.body)).map(Response::new)
    }

    async fn bind(&self, mut request: Request<BindRequest>) -> Result<Response<BindResponse>, Status> {
        let from = From { term: request.get_mut().term.take(), ..From::new(&request, self.plaintext)? };
        let outcome = self.counted(&from, pin!(self.bind_one(from.clone(), request.into_inner()))).await;
        from.finish(outcome, |_| None).map(Response::new)
    }
}
