//! The client against mock API servers on loopback.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use balsa_process::identity::Actor;
use balsa_process::pki::Authority;
use balsa_process::tls::{ClientCertificate, TlsIdentity};
use bytes::Bytes;
use futures::future::join_all;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use k8s_openapi::api::core::v1::{Node, Pod};
use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio_rustls::TlsAcceptor;

use crate::drain::{Drain, Remaining};
use crate::{Client, Credential, Error, Event, Method, Request, Server, Tolerate as _};

const LONG: Duration = Duration::from_secs(60);
const SHORT: Duration = Duration::from_millis(200);

enum Reply {
    /// A status code and a body, which is sent in frames of seven bytes.
    With(u16, String),
    Disconnect,
    Never,
}

fn ok(body: impl ToString) -> Reply {
    Reply::With(200, body.to_string())
}

fn status(code: u16, message: &str) -> Reply {
    Reply::With(code, json!({"apiVersion": "v1", "kind": "Status", "message": message}).to_string())
}

/// With a CA of its own.
fn identity() -> TlsIdentity {
    let folder = tempfile::tempdir().unwrap();
    let actor = Actor { user: "test".to_owned(), groups: Vec::new() };
    let authority = Authority::open_or_create(folder.path()).unwrap();
    authority.issue_files(folder.path(), "test", &actor, &["localhost".to_owned()]).unwrap().load().unwrap()
}

type Script = dyn Fn(usize, &http::Request<Value>) -> Reply + Send + Sync;

struct Mock {
    identity: TlsIdentity,
    port: u16,
    connections: AtomicUsize,
    requests: AtomicUsize,
    script: Box<Script>,
}

impl Mock {
    /// The script gets each request with its number, from 0.
    async fn start(script: impl Fn(usize, &http::Request<Value>) -> Reply + Send + Sync + 'static) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let mock =
            Arc::new(Self { identity: identity(), port, connections: 0.into(), requests: 0.into(), script: Box::new(script) });
        let shared = mock.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(shared.clone().serve(stream));
            }
        });
        mock
    }

    async fn serve(self: Arc<Self>, stream: tokio::net::TcpStream) {
        self.connections.fetch_add(1, Ordering::Relaxed);
        let acceptor = TlsAcceptor::from(self.identity.rustls_server(ClientCertificate::Optional, &[b"h2"]).unwrap());
        let Ok(stream) = acceptor.accept(stream).await else { return };
        let disconnect = Arc::new(Notify::new());
        let service = hyper::service::service_fn(|request: http::Request<Incoming>| {
            let mock = self.clone();
            let disconnect = disconnect.clone();
            async move {
                let (head, body) = request.into_parts();
                let body = serde_json::from_slice(&body.collect().await.unwrap().to_bytes()).unwrap_or_default();
                match (mock.script)(mock.requests.fetch_add(1, Ordering::Relaxed), &http::Request::from_parts(head, body)) {
                    Reply::With(code, text) => {
                        let frame = |part| Ok::<_, Infallible>(Frame::data(Bytes::copy_from_slice(part)));
                        let frames = Vec::from_iter(text.as_bytes().chunks(7).map(frame));
                        return http::Response::builder().status(code).body(StreamBody::new(futures::stream::iter(frames)));
                    }
                    Reply::Disconnect => disconnect.notify_one(),
                    Reply::Never => {}
                }
                std::future::pending().await
            }
        });
        tokio::select! {
            _ = http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service) => {}
            () = disconnect.notified() => {}
        }
    }

    fn server(&self) -> Server {
        Server::local(&self.identity, self.port)
    }

    fn requests(&self) -> usize {
        self.requests.load(Ordering::Relaxed)
    }
}

/// Closes each connection before the handshake, as a published port or the tunnel does for a stopped server.
async fn stopped() -> Server {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = Server::local(&identity(), listener.local_addr().unwrap().port());
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    server
}

fn write() -> Request {
    Request::new(Method::POST, "/", "{}")
}

#[tokio::test]
async fn concurrent_and_later_requests_share_one_connection() {
    let mock = Mock::start(|_, _| ok(1)).await;
    let api = Client::new([mock.server()]);
    assert!(join_all((0..20).map(|_| api.read::<u8>("/"))).await.iter().all(Result::is_ok));
    api.clone().send(write()).await.unwrap();
    assert_eq!(mock.requests(), 21);
    assert_eq!(mock.connections.load(Ordering::Relaxed), 1);
}

#[tokio::test]
async fn a_client_repeats_a_read_once_after_a_broken_connection_and_a_server_never() {
    let mock = Mock::start(|number, _| if number < 4 { Reply::Disconnect } else { ok(number) }).await;
    assert!(matches!(mock.server().send(&Request::get("/"), LONG).await, Err(Error::OutcomeUnknown(_))));
    assert_eq!(mock.requests(), 1);
    let api = Client::new([mock.server()]);
    assert!(matches!(api.read::<u8>("/").await, Err(Error::OutcomeUnknown(_))));
    assert_eq!(mock.requests(), 3);
    assert_eq!(api.read::<u8>("/").await.unwrap(), 4);
}

#[tokio::test]
async fn a_read_passes_stopped_failing_and_silent_servers_and_the_next_starts_where_it_ended() {
    let failing = Mock::start(|_, _| status(503, "no store")).await;
    let silent = Mock::start(|_, _| Reply::Never).await;
    let sound = Mock::start(|number, _| ok(number)).await;
    let api = Client::new([stopped().await, failing.server(), silent.server(), sound.server()]).with_limit(10 * LONG);
    for number in 0..2 {
        assert_eq!(tokio::time::timeout(LONG, api.read::<u8>("/")).await.unwrap().unwrap(), number);
    }
    assert_eq!([failing.requests(), silent.requests()], [1, 1]);
}

#[tokio::test]
async fn a_write_that_was_sent_is_repeated_only_on_request() {
    for failure in [|| Reply::Disconnect, || Reply::Never, || status(504, "unknown")] {
        let failing = Mock::start(move |_, _| failure()).await;
        let sound = Mock::start(|_, _| ok(1)).await;
        // Longer than a read waits before it tries the next server.
        let api = Client::new([stopped().await, failing.server(), sound.server()]).with_limit(Duration::from_secs(2));
        let error = api.patch::<Node>("", "a", &json!({})).await.unwrap_err();
        assert!(matches!(error, Error::OutcomeUnknown(_) | Error::Status { code: 504, .. }), "{error:?}");
        assert_eq!([failing.requests(), sound.requests()], [1, 0]);
        assert_eq!(api.repeating_writes().send(write()).await.unwrap().code, 200);
    }
}

#[tokio::test]
async fn not_sent_holds_for_all_attempts() {
    // The kernel accepts connections for a paused process too.
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let paused = Server::local(&identity(), listener.local_addr().unwrap().port());
    let api = Client::new([paused, stopped().await]).with_limit(SHORT);
    assert!(matches!(api.send(write()).await, Err(Error::NotSent(_))));
    let breaking = Mock::start(|_, _| Reply::Disconnect).await;
    let api = Client::new([breaking.server(), stopped().await]).repeating_writes();
    assert!(matches!(api.send(write()).await, Err(Error::OutcomeUnknown(_))));
}

#[tokio::test]
async fn a_refusal_is_final_and_has_the_servers_message() {
    let mock = Mock::start(|_, request| status(404, request.uri().path())).await;
    let api = Client::new([mock.server(), mock.server()]);
    let error = api.get::<Pod>("n", "p").await.tolerate(&[409]).unwrap_err();
    assert_eq!(error.to_string(), "the API server answers 404: /api/v1/namespaces/n/pods/p");
    assert_eq!(api.delete::<Node>("", "a", None).await.tolerate(&[404]).unwrap(), None);
    assert_eq!(mock.requests(), 2);
}

#[tokio::test]
async fn a_token_goes_only_to_a_server_of_the_trusted_ca() {
    let mock = Mock::start(|_, request| ok(request.headers()["authorization"].to_str().unwrap())).await;
    let trusting = |identity: &TlsIdentity| {
        let authority = CertificateDer::from_pem_slice(identity.ca_pem()).unwrap().to_vec();
        Server::new(Credential::Token("abc".to_owned(), vec![authority]), "127.0.0.1", mock.port)
    };
    assert!(matches!(trusting(&identity()).send(&write(), LONG).await, Err(Error::NotSent(_))));
    assert_eq!(trusting(&mock.identity).send(&write(), LONG).await.unwrap().text(), "Bearer abc");
    assert_eq!(mock.requests(), 1);
}

#[tokio::test]
async fn a_watch_joins_frames_to_events_and_reports_an_expired_revision() {
    let lines = r#"{"type": "ADDED", "object": 1}
        {"type": "BOOKMARK", "object": {}}
        {"type": "MODIFIED", "object": 2}
        {"type": "DELETED", "object": 3}
        {"type": "ERROR", "object": {"code": 410, "message": "too old"}}
        {"type": "ADD"#;
    let mock = Mock::start(move |number, _| if number == 0 { ok(lines) } else { status(410, "too old") }).await;
    let mut watch = mock.server().watch("/", LONG).await.unwrap();
    for event in [Event::Written(1), Event::Bookmark, Event::Written(2), Event::Deleted(3)] {
        assert_eq!(watch.next::<u8>().await.unwrap(), Some(event));
    }
    assert!(matches!(watch.next::<u8>().await, Err(Error::Status { code: 410, .. })));
    assert_eq!(watch.next::<u8>().await.unwrap(), None);
    assert!(matches!(mock.server().watch("/", LONG).await, Err(Error::Status { code: 410, .. })));
}

#[tokio::test]
async fn an_uncordon_restores_the_node_as_the_user_had_it() {
    for drain in [Drain::Removal, Drain::Fault] {
        for spec in [json!({}), json!({"unschedulable": true})] {
            let original = json!({"metadata": {"name": "a", "annotations": {}}, "spec": spec});
            let node = Mutex::new(original.clone());
            let mock = Mock::start(move |_, request| {
                if request.method() == Method::PATCH {
                    json_patch::merge(&mut node.lock(), request.body());
                }
                ok(node.lock())
            });
            let api = Client::new([mock.await.server()]);
            drain.cordon(&api, "a").await.unwrap();
            drain.cordon(&api, "a").await.unwrap();
            assert_eq!(api.read::<Value>("/").await.unwrap()["spec"]["unschedulable"], true);
            drain.uncordon(&api, &api.get("", "a").await.unwrap()).await.unwrap();
            assert_eq!(api.read::<Value>("/").await.unwrap(), original, "{drain:?}");
        }
    }
}

#[tokio::test]
async fn a_drain_leaves_daemon_and_mirror_pods_and_a_fault_also_bare_and_finished_ones() {
    let pod = |name: &str, owner: Option<&str>, mut pod: Value| {
        let owners = owner.map(|kind| json!([{"apiVersion": "v1", "kind": kind, "name": "o", "uid": "u", "controller": true}]));
        json_patch::merge(
            &mut pod,
            &json!({"metadata": {"name": name, "namespace": "n", "uid": name, "ownerReferences": owners}}),
        );
        pod
    };
    let pods = json!({"items": [
        pod("web", Some("ReplicaSet"), json!({})),
        pod("guarded", Some("ReplicaSet"), json!({})),
        pod("going", None, json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}})),
        pod("daemon", Some("DaemonSet"), json!({})),
        pod("mirror", None, json!({"metadata": {"annotations": {"kubernetes.io/config.mirror": "x"}}})),
        pod("of-node", Some("Node"), json!({})),
        pod("bare", None, json!({})),
        pod("finished", None, json!({"status": {"phase": "Failed"}})),
    ]});
    let mock = Mock::start(move |_, request| match request.body()["deleteOptions"]["preconditions"]["uid"].as_str() {
        Some("guarded") => status(429, "budget"),
        Some(_) => ok("{}"),
        None if request.uri().query() == Some("fieldSelector=spec.nodeName%3Da") => ok(&pods),
        None => status(400, "neither an eviction nor the list of one node"),
    });
    let api = Client::new([mock.await.server()]);
    let nodes = ["a".to_owned()];
    let mut evicted = BTreeSet::new();
    let Remaining { terminating, refused, unmanaged } = Drain::Fault.evict(&api, &nodes, &mut evicted).await.unwrap();
    assert_eq!(Vec::from_iter(&evicted), ["of-node", "web"]);
    assert_eq!(terminating, ["n/web", "n/going", "n/of-node"]);
    assert_eq!(refused, [("n/guarded".to_owned(), "budget".to_owned())]);
    assert_eq!(unmanaged, 1);
    evicted.clear();
    Drain::Removal.evict(&api, &nodes, &mut evicted).await.unwrap();
    assert_eq!(Vec::from_iter(&evicted), ["bare", "finished", "of-node", "web"]);
}
