//! Forms of the protocol that kube-apiserver serves and client-go never uses.

use std::time::Duration;

use axum::body::Body;
use balsa_api::protobuf;
use futures::StreamExt as _;
use http::{Method, Request};
use http_body_util::BodyExt as _;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream};
use tokio_util::sync::CancellationToken;

use crate::rest::Peer;
use crate::tests::Server;

const MAPS: &str = "/api/v1/namespaces/default/configmaps";
const PODS: &str = "/api/v1/namespaces/default/pods";

type Socket = WebSocketStream<MaybeTlsStream<TcpStream>>;

/// A WebSocket through a real port, and the subprotocol that the server confirmed.
async fn open(server: &Server, path: &str, headers: &[(&'static str, &str)]) -> Result<(Socket, Option<String>), Error> {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut request = format!("ws://{}{path}", listener.local_addr().unwrap()).into_client_request().unwrap();
    tokio::spawn(crate::rest::serve::serve(
        server.rest.clone(),
        balsa_process::net::Listener::Real(listener),
        None,
        CancellationToken::new(),
    ));
    for (name, value) in headers {
        request.headers_mut().append(*name, value.parse().unwrap());
    }
    let (socket, response) = tokio_tungstenite::connect_async(request).await?;
    Ok((socket, response.headers().get("sec-websocket-protocol").map(|value| value.to_str().unwrap().to_owned())))
}

async fn next(socket: &mut Socket) -> Message {
    tokio::time::timeout(Duration::from_secs(30), socket.next()).await.expect("a message in time").unwrap().unwrap()
}

async fn next_event(socket: &mut Socket) -> String {
    let Message::Text(text) = next(socket).await else { panic!("JSON comes as text") };
    let event: Value = serde_json::from_str(&text).unwrap();
    format!("{} {}", event["type"].as_str().unwrap(), event["object"]["metadata"]["name"].as_str().unwrap())
}

#[tokio::test]
async fn a_watch_in_a_websocket_has_one_message_for_each_event() {
    let server = Server::start().await;
    for name in ["a", "b"] {
        server.create(MAPS, json!({"metadata": {"name": name}})).await;
    }
    let (mut socket, agreed) = open(&server, &format!("{MAPS}?watch=true"), &[]).await.unwrap();
    assert_eq!(agreed, None);
    assert_eq!([next_event(&mut socket).await, next_event(&mut socket).await], ["ADDED a", "ADDED b"]);
    server.delete(&format!("{MAPS}/a"), json!({})).await;
    assert_eq!(next_event(&mut socket).await, "DELETED a");
    socket.close(None).await.unwrap();
    assert!(next(&mut socket).await.is_close());

    let old_path = "/api/v1/watch/namespaces/default/configmaps/b?timeoutSeconds=1";
    let (mut socket, _) = open(&server, old_path, &[]).await.unwrap();
    assert_eq!(next_event(&mut socket).await, "ADDED b");
    assert!(next(&mut socket).await.is_close(), "the timeout ends it");

    let (mut socket, _) = open(&server, &format!("{MAPS}?watch=1"), &[("accept", protobuf::MEDIA_TYPE)]).await.unwrap();
    let Message::Binary(event) = next(&mut socket).await else { panic!("protobuf comes as bytes") };
    assert!(event.starts_with(b"\x0a\x05ADDED"), "without a length before it: {event:?}");
}

#[tokio::test]
async fn a_browser_sends_its_token_as_a_subprotocol() {
    let server = Server::start().await;
    // The token `ann-s`, of a user without rights.
    let offers = [
        ("sec-websocket-protocol", "base64.binary.k8s.io"),
        ("sec-websocket-protocol", "base64url.bearer.authorization.k8s.io.YW5uLXM"),
    ];
    let Err(Error::Http(refused)) = open(&server, &format!("{MAPS}?watch=1"), &offers).await else { panic!("ann may not watch") };
    assert_eq!(refused.status(), 403);
    let (_, agreed) = open(&server, &format!("{MAPS}?watch=1"), &offers[..1]).await.unwrap();
    assert_eq!(agreed.as_deref(), Some("base64.binary.k8s.io"));
}

#[tokio::test]
async fn an_eviction_may_have_its_old_version() {
    let server = Server::start().await;
    server.create(PODS, json!({"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}})).await;
    let eviction = |version: &str| json!({"apiVersion": version, "kind": "Eviction", "metadata": {"name": "p"}});
    assert_eq!(server.post(&format!("{PODS}/p/eviction"), eviction("policy/v2")).await.0, 400);
    assert_eq!(server.post(&format!("{PODS}/p/eviction"), eviction("policy/v1beta1")).await.0, 201);
    assert_eq!(server.get(&format!("{PODS}/p")).await.0, 404);
}

#[tokio::test]
async fn options_come_in_the_query_and_media_types_in_any_case() {
    let server = Server::start().await;
    let (code, created) =
        server.ask(Method::POST, MAPS, "Application/JSON; charset=UTF-8", json!({"metadata": {"name": "a"}}).to_string()).await;
    assert_eq!(code, 201);
    assert_eq!(server.get(&format!("{MAPS}/a?export=true")).await.0, 400);
    let delete = async |query: String| server.ask(Method::DELETE, &format!("{MAPS}/a?{query}"), "", String::new()).await.0;
    assert_eq!(delete("uid=other".to_owned()).await, 409);
    assert_eq!(delete("resourceVersion=1".to_owned()).await, 409);
    assert_eq!(delete(format!("uid={}", crate::value::uid(&created))).await, 200);
}

#[tokio::test]
async fn the_form_follows_the_weights_of_accept_and_pretty() {
    let server = Server::start().await;
    let get = async |query: &str, accept: &str| {
        let request =
            Request::get(format!("/api/v1/namespaces/default{query}")).header("accept", accept).body(Body::empty()).unwrap();
        let body = server.send(Peer::Loopback, request).await.into_body().collect().await.unwrap().to_bytes();
        String::from_utf8_lossy(&body[..16]).into_owned()
    };
    assert_eq!(get("", "application/json;q=0.5, application/yaml").await, "apiVersion: v1\nk");
    assert_eq!(get("", "*/*, application/yaml").await, "apiVersion: v1\nk");
    // The default of Java's HttpURLConnection.
    assert_eq!(get("", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2").await, "{\"apiVersion\":\"v");
    assert_eq!(get("?pretty=true", "application/json").await, "{\n  \"apiVersion\"");
}
