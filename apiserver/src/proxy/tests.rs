//! The proxy from a client's socket to a server "in a pod": a fake node agent forwards its ports to this process.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use axum::Router;
use axum::extract::WebSocketUpgrade;
use axum::extract::ws::Message;
use axum::response::IntoResponse as _;
use balsa_proto::node::node_server::{Node, NodeServer};
use balsa_proto::node::{
    LogsChunk, LogsRequest, PortForwardInput, PortForwardOutput, ReadRequest, ReadResponse, StreamInput, StreamOutput,
    port_forward_input,
};
use futures::{SinkExt as _, StreamExt as _};
use http::{HeaderMap, Method};
use http_body_util::BodyExt as _;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::{ReceiverStream, TcpListenerStream};
use tonic::{Status, Streaming};

use super::*;
use crate::rest::Peer;
use crate::testing::serve_tls;
use crate::tests::Server;

/// Forwards ports of any pod to ports of this machine.
#[derive(Clone)]
struct Agent(Arc<BTreeMap<u32, u16>>);

type Out<T> = Pin<Box<dyn futures::Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl Node for Agent {
    type LogsStream = Out<LogsChunk>;
    type StreamStream = Out<StreamOutput>;
    type PortForwardStream = Out<PortForwardOutput>;

    async fn logs(&self, _: tonic::Request<LogsRequest>) -> Result<tonic::Response<Self::LogsStream>, Status> {
        Err(Status::unimplemented("not in this test"))
    }

    async fn stream(&self, _: tonic::Request<Streaming<StreamInput>>) -> Result<tonic::Response<Self::StreamStream>, Status> {
        Err(Status::unimplemented("not in this test"))
    }

    async fn port_forward(
        &self,
        request: tonic::Request<Streaming<PortForwardInput>>,
    ) -> Result<tonic::Response<Self::PortForwardStream>, Status> {
        let mut input = request.into_inner();
        let Some(port_forward_input::Input::Start(start)) = input.message().await?.and_then(|message| message.input) else {
            return Err(Status::invalid_argument("start"));
        };
        let local = self.0.get(&start.port).ok_or_else(|| Status::unavailable("connection refused"))?;
        let (mut reader, mut writer) = TcpStream::connect(("127.0.0.1", *local)).await?.into_split();
        let (sender, receiver) = mpsc::channel(4);
        tokio::spawn(async move {
            while let Ok(Some(message)) = input.message().await {
                if let Some(port_forward_input::Input::Data(data)) = message.input
                    && writer.write_all(&data).await.is_err()
                {
                    return;
                }
            }
        });
        tokio::spawn(async move {
            let mut buffer = vec![0; 4096];
            while let Ok(read) = reader.read(&mut buffer).await {
                let data = buffer[..read].to_vec().into();
                if read == 0 || sender.send(Ok(PortForwardOutput { data })).await.is_err() {
                    return;
                }
            }
        });
        Ok(tonic::Response::new(Box::pin(ReceiverStream::new(receiver))))
    }

    async fn read(&self, request: tonic::Request<ReadRequest>) -> Result<tonic::Response<ReadResponse>, Status> {
        let said = |status, content_type: &str, body: &'static str| ReadResponse {
            status,
            content_type: content_type.to_owned(),
            body: body.into(),
        };
        Ok(tonic::Response::new(match request.into_inner().path.as_str() {
            "stats/summary" => said(200, "application/json", SUMMARY),
            "healthz" => said(200, "text/plain; charset=utf-8", "ok"),
            "pods" => said(200, "application/json", "{\"kind\":\"PodList\",\"items\":[{\"metadata\":{\"name\":\"p\"}}]}"),
            _ => said(404, "text/plain; charset=utf-8", "404 page not found\n"),
        }))
    }
}

/// What the node says of itself and its pod.
const SUMMARY: &str = r#"{"node":{"nodeName":"n1","cpu":{"time":"2026-01-01T00:00:02Z","usageNanoCores":250000000,
    "windowNanoSeconds":2000000000},"memory":{"workingSetBytes":1048576}},"pods":[{"podRef":{"name":"p","namespace":"default",
    "uid":"u"},"cpu":{"time":"2026-01-01T00:00:02Z"},"containers":[{"name":"c","cpu":{"time":"2026-01-01T00:00:02Z",
    "usageNanoCores":120000001,"windowNanoSeconds":1500000000},"memory":{"workingSetBytes":4096}}]}]}"#;

/// What runs in the pod: says what it was asked, links, redirects, echoes.
async fn inside(request: Request<Body>) -> axum::response::Response {
    let (mut parts, body) = request.into_parts();
    match parts.uri.path() {
        "/page/" => ([("content-type", "text/html")], "<a href=\"/rewriteme\">test</a>").into_response(),
        "/away" => (StatusCode::FOUND, [("location", "/login?next=/x")]).into_response(),
        "/socket" => {
            let Ok(upgrade) = <WebSocketUpgrade as axum::extract::FromRequestParts<()>>::from_request_parts(&mut parts, &()).await else {
                return StatusCode::BAD_REQUEST.into_response();
            };
            upgrade.on_upgrade(|mut socket| async move {
                while let Some(Ok(Message::Text(text))) = socket.recv().await {
                    let _ = socket.send(Message::Text(text.to_uppercase().into())).await;
                }
            })
        }
        _ => {
            let body = body.collect().await.unwrap().to_bytes();
            let header = |name: &str| parts.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or("-").to_owned();
            let said = json!({"method": parts.method.as_str(), "uri": parts.uri.to_string(), "length": body.len(),
                "authorization": header("authorization"), "forwarded": header("x-forwarded-uri"), "for": header("x-forwarded-for"),
                "host": header("host"), "mine": header("x-mine")});
            (StatusCode::ACCEPTED, [("x-from", "pod"), ("keep-alive", "5")], said.to_string()).into_response()
        }
    }
}

struct World {
    server: Server,
    /// Where the REST API listens.
    address: SocketAddr,
}

async fn serve_inside() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let router = Router::new().fallback(inside);
    tokio::spawn(async move { axum::serve(listener, router).await });
    port
}

const PODS: &str = "/api/v1/namespaces/default/pods";

impl World {
    async fn start() -> Self {
        let ports = BTreeMap::from([(80, serve_inside().await), (443, serve_tls(&[], inside).await.0)]);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let agent = listener.local_addr().unwrap().port();
        tokio::spawn(
            tonic::transport::Server::builder()
                .add_service(NodeServer::new(Agent(Arc::new(ports))))
                .serve_with_incoming(TcpListenerStream::new(listener)),
        );
        let server = Server::start().await;
        server.create("/api/v1/nodes", json!({"metadata": {"name": "n1"}})).await;
        let status = json!({"status": {"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": agent}}}});
        let (code, said) = server.patch("/api/v1/nodes/n1/status", "merge-patch+json", status).await;
        assert_eq!(code, 200, "{said}");
        let pod = json!({"metadata": {"name": "p"}, "spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "i:1"}]}});
        server.create(PODS, pod).await;
        let status = json!({"status": {"phase": "Running", "podIP": "10.1.0.4", "podIPs": [{"ip": "10.1.0.4"}]}});
        let (code, said) = server.patch(&format!("{PODS}/p/status"), "merge-patch+json", status).await;
        assert_eq!(code, 200, "{said}");
        let written = crate::storage::Store::revision(server.store.as_ref()).await.unwrap();
        assert!(server.rest.api.caches.wait_for(written, Duration::from_secs(30)).await);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let stop = tokio_util::sync::CancellationToken::new();
        tokio::spawn({
            let rest = server.rest.clone();
            async move { crate::rest::serve::serve(rest, balsa_process::net::Listener::Real(listener), None, stop).await }
        });
        Self { server, address }
    }

    async fn ask(&self, method: Method, path: &str, body: &str) -> (u16, HeaderMap, String) {
        let request = Request::builder().method(method).uri(path).header("host", "api:6443").header("x-mine", "1")
            .header("authorization", "Basic c2VjcmV0").extension(Client("10.0.0.9:5".parse().unwrap()))
            .body(Body::from(body.to_owned())).unwrap();
        let response = self.server.rest.clone().handle(Peer::Loopback, request).await;
        let (parts, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        (parts.status.as_u16(), parts.headers, String::from_utf8_lossy(&body).into_owned())
    }
}

#[tokio::test]
async fn every_method_reaches_the_pod_and_comes_back() {
    let world = World::start().await;
    for method in ["GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"] {
        let path = format!("{PODS}/p/proxy/a%20b//c?x=1&y=%2F");
        let (code, headers, body) = world.ask(method.parse().unwrap(), &path, "data").await;
        let said: Value = serde_json::from_str(&body).unwrap();
        assert_eq!((code, headers["x-from"].as_bytes(), headers.contains_key("keep-alive")), (202, &b"pod"[..], false));
        assert_eq!((said["method"].as_str(), said["uri"].as_str()), (Some(method), Some("/a%20b//c?x=1&y=%2F")));
        assert_eq!((said["length"].as_u64(), said["authorization"].as_str(), said["mine"].as_str()), (Some(4), Some("-"), Some("1")));
        assert_eq!((said["host"].as_str(), said["for"].as_str()), (Some("api:6443"), Some("10.0.0.9")));
        assert_eq!(said["forwarded"], format!("{PODS}/p/proxy/a%20b//c"));
    }
    let (code, _, body) = world.ask(Method::HEAD, &format!("{PODS}/p:80/proxy/x"), "").await;
    assert_eq!((code, body.as_str()), (202, ""));
    let (code, _, body) = world.ask(Method::GET, &format!("{PODS}/https:p:443/proxy/x"), "").await;
    assert_eq!((code, body.contains("\"uri\":\"/x\"")), (202, true), "{body}");
    let large = "x".repeat(3 << 20);
    let (_, _, body) = world.ask(Method::POST, &format!("{PODS}/p/proxy/x"), &large).await;
    assert!(body.contains("\"length\":3145728"), "bodies are streamed, whatever objects may weigh");
}

#[tokio::test]
async fn links_lead_through_the_proxy_again() {
    let world = World::start().await;
    let base = format!("{PODS}/p:80/proxy");
    let (code, headers, _) = world.ask(Method::GET, &format!("{base}?q=1"), "").await;
    assert_eq!((code, headers["location"].to_str().unwrap()), (301, format!("{base}/?q=1").as_str()));
    let (code, headers, _) = world.ask(Method::GET, &format!("{base}/away"), "").await;
    assert_eq!((code, headers["location"].to_str().unwrap()), (302, format!("{base}/login?next=/x").as_str()));
    let (code, _, body) = world.ask(Method::GET, &format!("{base}/page/"), "").await;
    assert_eq!((code, body), (200, format!("<a href=\"{base}/rewriteme\">test</a>")));
    let (code, _, body) = world.ask(Method::POST, &base, "").await;
    assert_eq!((code, body.contains("\"uri\":\"/\"")), (202, true), "only what reads is redirected");
}

#[tokio::test]
async fn what_cannot_be_reached_is_said_as_kubernetes_says_it() {
    let world = World::start().await;
    let refused = |path: &'static str| {
        let world = &world;
        async move {
            let (code, _, body) = world.ask(Method::GET, path, "").await;
            let status: Value = serde_json::from_str(&body).unwrap();
            assert_eq!(status["kind"], "Status");
            (code, status["message"].as_str().unwrap().to_owned())
        }
    };
    let (code, text) = refused("/api/v1/namespaces/default/pods/p:81/proxy/").await;
    assert_eq!((code, text.as_str()), (503, "error trying to reach service: dial tcp 10.1.0.4:81: connection refused"));
    assert_eq!(refused("/api/v1/namespaces/default/pods/q/proxy/").await, (404, "pods \"q\" not found".into()));
    assert_eq!(refused("/api/v1/namespaces/default/pods/ftp:p:1/proxy/").await, (400, "invalid pod request \"ftp:p:1\"".into()));
    world.server.create(PODS, json!({"metadata": {"name": "fresh"}, "spec": {"containers": [{"name": "c", "image": "i:1"}]}})).await;
    assert_eq!(refused("/api/v1/namespaces/default/pods/fresh/proxy/").await, (400, "address not allowed".into()));
    assert_eq!(world.ask(Method::GET, "/api/v1/nodes/n1/proxy/exec", "").await.0, 404);
    assert_eq!(refused("/api/v1/nodes/n1:1/proxy/pods").await.0, 501);
    let (code, _, body) = world.ask(Method::GET, "/api/v1/nodes/n1/proxy/pods", "").await;
    assert_eq!((code, serde_json::from_str::<Value>(&body).unwrap()["items"][0]["metadata"]["name"].as_str()), (200, Some("p")));
    let (code, _, body) = world.ask(Method::GET, "/api/v1/nodes/n1/proxy/stats/summary", "").await;
    assert_eq!((code, body.as_str()), (200, SUMMARY));
    assert_eq!(world.ask(Method::GET, "/api/v1/nodes/n1/proxy/healthz", "").await.2, "ok");
}

#[tokio::test]
async fn nodes_and_pods_are_measured() {
    let world = World::start().await;
    let get = |path: &'static str| {
        let world = &world;
        async move {
            let (code, _, body) = world.ask(Method::GET, path, "").await;
            (code, serde_json::from_str::<Value>(&body).unwrap_or_default())
        }
    };
    let (code, groups) = get("/apis").await;
    let listed = groups["groups"].as_array().unwrap().iter().any(|group| group["name"] == "metrics.k8s.io");
    assert_eq!((code, listed), (200, true));
    assert_eq!(get("/apis/metrics.k8s.io").await.1["preferredVersion"]["version"], "v1beta1");
    assert_eq!(get("/apis/metrics.k8s.io/v1beta1").await.1["resources"][0]["kind"], "NodeMetrics");
    let (code, node) = get("/apis/metrics.k8s.io/v1beta1/nodes/n1").await;
    assert_eq!((code, &node["usage"]), (200, &json!({"cpu": "250000000n", "memory": "1024Ki"})));
    assert_eq!((node["kind"].as_str(), node["window"].as_str()), (Some("NodeMetrics"), Some("2.000s")));
    let (_, nodes) = get("/apis/metrics.k8s.io/v1beta1/nodes").await;
    assert_eq!((nodes["kind"].as_str(), nodes["items"].as_array().unwrap().len()), (Some("NodeMetricsList"), 1));
    let (_, none) = get("/apis/metrics.k8s.io/v1beta1/nodes?labelSelector=a%3Db").await;
    assert_eq!(none["items"], json!([]));
    // What the node measured is another pod of this name.
    let (code, pods) = get("/apis/metrics.k8s.io/v1beta1/namespaces/default/pods").await;
    assert_eq!((code, &pods["items"]), (200, &json!([])));
    let (code, missing) = get("/apis/metrics.k8s.io/v1beta1/namespaces/default/pods/p").await;
    assert_eq!((code, missing["message"].as_str()), (404, Some("pods.metrics.k8s.io \"p\" not found")));
    assert_eq!(world.ask(Method::DELETE, "/apis/metrics.k8s.io/v1beta1/nodes/n1", "").await.0, 405);
    assert_eq!(get("/apis/metrics.k8s.io/v1beta1/secrets").await.0, 404);
}

#[tokio::test]
async fn a_service_is_its_ready_pods() {
    let world = World::start().await;
    let services = "/api/v1/namespaces/default/services";
    let ports = json!([{"name": "web", "port": 8080, "targetPort": 80}]);
    world.server.create(services, json!({"metadata": {"name": "s"}, "spec": {"ports": ports}})).await;
    let get = |path: String| {
        let world = &world;
        async move { world.ask(Method::GET, &path, "").await }
    };
    let (code, _, body) = get(format!("{services}/s:web/proxy/x")).await;
    assert_eq!((code, body.contains("no endpoints available for service \\\"s:web\\\"")), (503, true), "{body}");
    let endpoints = json!({"metadata": {"name": "s"}, "subsets": [{"ports": [{"name": "web", "port": 80}], "addresses": [
        {"ip": "10.1.0.4", "targetRef": {"kind": "Pod", "namespace": "default", "name": "p"}}]}]});
    world.server.create("/api/v1/namespaces/default/endpoints", endpoints).await;
    for name in ["s:web", "s:8080", "http:s:web"] {
        let (code, _, body) = get(format!("{services}/{name}/proxy/x?y")).await;
        assert_eq!((code, body.contains("\"uri\":\"/x?y\"")), (202, true), "{name}: {body}");
    }
    let (code, _, body) = get(format!("{services}/s:99/proxy/x")).await;
    assert_eq!((code, body.contains("no service port 99 found for service \\\"s\\\"")), (503, true), "{body}");
    assert_eq!(get(format!("{services}/none/proxy/x")).await.0, 404);
}

#[tokio::test]
async fn a_websocket_is_joined_to_the_pods() {
    let world = World::start().await;
    let url = format!("ws://{}{PODS}/p/proxy/socket", world.address);
    let (mut socket, response) = tokio_tungstenite::connect_async(url).await.unwrap();
    assert_eq!(response.status(), 101);
    for word in ["one", "two"] {
        socket.send(tokio_tungstenite::tungstenite::Message::text(word)).await.unwrap();
        let answered = tokio::time::timeout(Duration::from_secs(30), socket.next()).await.unwrap().unwrap().unwrap();
        assert_eq!(answered.into_text().unwrap().as_str(), word.to_uppercase());
    }
    let refused = tokio_tungstenite::connect_async(format!("ws://{}{PODS}/p:81/proxy/socket", world.address)).await;
    let Err(tokio_tungstenite::tungstenite::Error::Http(response)) = refused else { panic!("refused") };
    assert_eq!(response.status(), 503);
}
