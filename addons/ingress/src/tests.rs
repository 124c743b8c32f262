//! Requests through the proxy, over real sockets on loopback.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use crate::Config;
use crate::endpoints::Endpoints;
use crate::endpoints::tests::{slice, web};
use crate::load::Load;
use crate::serve::{Entrance, Proxy, listen};
use balsa_routes::gateway::matching::Router;
use balsa_routes::route::Routes;
use balsa_routes::sites::{Site, Target};
use balsa_routes::table::{Route, Table};

async fn listener() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

/// Answers with its name and the request, then a trailer; after an upgrade, with an echo. It keeps connections alive.
async fn pod(name: &'static str) -> SocketAddr {
    let answer = move |mut request: Request<Incoming>| async move {
        let mut response = Response::builder();
        if request.headers().contains_key("upgrade") {
            let upgraded = hyper::upgrade::on(&mut request);
            tokio::spawn(async {
                let (mut reader, mut writer) = tokio::io::split(TokioIo::new(upgraded.await.unwrap()));
                tokio::io::copy(&mut reader, &mut writer).await
            });
            response = response.status(101).header("connection", "upgrade").header("upgrade", "echo");
        }
        let (head, body) = request.into_parts();
        let text = format!("{name} {head:?} {:?}", body.collect().await.unwrap().to_bytes());
        let trailers = HeaderMap::from_iter([("grpc-status".parse().unwrap(), "0".parse().unwrap())]);
        Ok::<_, Infallible>(response.body(Full::new(Bytes::from(text)).with_trailers(async { Some(Ok(trailers)) })).unwrap())
    };
    let (listener, address) = listener().await;
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut server = auto::Builder::new(TokioExecutor::new());
                server.http2().max_header_list_size(1 << 20);
                server.serve_connection_with_upgrades(TokioIo::new(stream), service_fn(answer)).await
            });
        }
    });
    address
}

/// A proxy with one route, to the Service `ns/web`, and one HTTP/2 connection to it.
struct Bed {
    proxy: Arc<Proxy>,
    client: http2::SendRequest<Full<Bytes>>,
}

impl Bed {
    async fn new(h2c: bool, pods: &[SocketAddr]) -> Self {
        Self::at(Entrance::Ingresses, h2c, pods).await
    }

    async fn at(entrance: Entrance, h2c: bool, pods: &[SocketAddr]) -> Self {
        let (proxy, (listener, address)) = (Arc::new(Proxy::default()), listener().await);
        let routes = vec![Route { service: Some(web()), h2c, ..Route::default() }];
        *proxy.routes.write() = Arc::new(Routes::new(&Table { routes, ..Table::default() }));
        tokio::spawn(listen(proxy.clone(), listener, None, entrance, CancellationToken::new()));
        let stream = TokioIo::new(TcpStream::connect(address).await.unwrap());
        let mut builder = http2::Builder::new(TokioExecutor::new());
        let (client, connection) = builder.max_header_list_size(1 << 20).handshake(stream).await.unwrap();
        tokio::spawn(connection);
        let bed = Self { proxy, client };
        bed.set(pods);
        bed
    }

    fn set(&self, pods: &[SocketAddr]) {
        let mut endpoints = Endpoints::default();
        pods.iter().for_each(|pod| endpoints.apply(&slice(&pod.to_string(), pod.port(), &["127.0.0.1"]), true));
        *self.proxy.endpoints.write() = Some(endpoints);
    }

    /// `STATUS BODY TRAILERS HEADERS`
    async fn ask(&mut self, method: &str, headers: &[(&str, &str)], body: &'static str) -> String {
        let request = Request::builder().method(method).uri("http://web.localhost:8080/x?y=1");
        let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let (head, body) = self.client.send_request(request.body(body.into()).unwrap()).await.unwrap().into_parts();
        let body = body.collect().await.unwrap();
        let trailers = body.trailers().cloned().unwrap_or_default();
        format!("{} {} {trailers:?} {:?}", head.status.as_u16(), String::from_utf8_lossy(&body.to_bytes()), head.headers)
    }
}

#[tokio::test]
async fn requests_follow_the_endpoints_although_connections_are_kept() {
    let (blue, green) = (pod("blue").await, pod("green").await);
    let mut bed = Bed::new(false, &[]).await;
    assert!(bed.ask("GET", &[], "").await.starts_with("503 the Service ns/web has no ready endpoints"));
    for (pods, expected) in [(&[blue][..], 10), (&[blue, green], 5), (&[green], 0)] {
        bed.set(pods);
        let mut blues = 0;
        for _ in 0..10 {
            blues += usize::from(bed.ask("GET", &[], "").await.starts_with("200 blue"));
        }
        assert_eq!(blues, expected);
    }
}

#[tokio::test]
async fn a_request_goes_to_another_pod_only_if_that_is_safe() {
    let (alive, gone) = (pod("alive").await, listener().await.1);
    let mut bed = Bed::new(false, &[alive, gone]).await;
    for _ in 0..4 {
        let answer = bed.ask("POST", &[], "order").await;
        assert!(answer.starts_with("200 alive") && answer.contains("b\"order\""), "{answer}");
    }
    bed.set(&[gone]);
    let answer = bed.ask("GET", &[], "").await;
    assert!(answer.starts_with("502 ns/web does not answer") && answer.contains("Connection refused"), "{answer}");

    // It reads a request and exits.
    let (listener, crashing) = listener().await;
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            stream.read_u8().await.ok();
        }
    });
    bed.set(&[alive, crashing]);
    for (method, failures) in [("GET", 0), ("POST", 2)] {
        let mut failed = 0;
        for _ in 0..4 {
            failed += usize::from(bed.ask(method, &[], "").await.starts_with("502"));
        }
        assert_eq!(failed, failures, "{method}");
    }
}

#[tokio::test]
async fn a_backend_gets_one_cookie_line_and_learns_of_the_client() {
    let mut bed = Bed::new(false, &[pod("pod").await]).await;
    let large = "x".repeat(20_000);
    let headers = [("cookie", "a=1"), ("cookie", "b=2"), ("x-forwarded-for", "192.0.2.9"), ("x-large", &large)];
    let answer = bed.ask("GET", &headers, "").await;
    for part in [
        "uri: /x?y=1, version: HTTP/1.1",
        r#""cookie": "a=1; b=2""#,
        r#""host": "web.localhost:8080""#,
        r#""x-forwarded-for": "192.0.2.9, 127.0.0.1""#,
        r#""x-forwarded-port": "8080""#,
        r#""x-forwarded-proto": "http""#,
        r#""x-real-ip": "127.0.0.1""#,
        &large,
    ] {
        assert!(answer.contains(part), "{part:.60}: {answer:.600}");
    }
}

#[tokio::test]
async fn an_h2c_backend_gets_the_host_and_sends_trailers() {
    let mut bed = Bed::new(true, &[pod("pod").await]).await;
    let answer = bed.ask("POST", &[("te", "trailers")], "call").await;
    for part in
        ["uri: http://web.localhost:8080/x?y=1, version: HTTP/2.0", r#""te": "trailers""#, "call", r#""grpc-status": "0""#]
    {
        assert!(answer.contains(part), "{part}: {answer}");
    }
}

#[tokio::test]
async fn a_table_of_version_0_1_is_loaded_from_its_file_and_upgrades_pass() {
    let folder = tempfile::tempdir().unwrap();
    let (table, http) = (folder.path().join("table.json"), listener().await.1);
    let config = Config { table: table.clone(), watch: None, outcomes_port: None, http, https: "127.0.0.1:0".parse().unwrap() };
    let stop = CancellationToken::new();
    let served = tokio::spawn(crate::run(config, stop.clone()));
    let answers = async |status: &str| {
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            if let Ok(mut stream) = TcpStream::connect(http).await {
                stream
                    .write_all(b"GET /?q=\"raw\" HTTP/1.1\r\nHost: shop.io\r\nConnection: Upgrade\r\nUpgrade: echo\r\n\r\n")
                    .await
                    .unwrap();
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(stream.read_u8().await.unwrap());
                }
                if head.starts_with(status.as_bytes()) {
                    return stream;
                }
            }
            assert!(Instant::now() < deadline, "no {status}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    answers("HTTP/1.1 404").await;
    let route = serde_json::json!({"host": "shop.io", "path": "/", "exact": false, "backend": pod("pod").await.to_string()});
    std::fs::write(&table, serde_json::json!({"routes": [route], "default": null, "certificates": []}).to_string()).unwrap();
    let mut stream = answers("HTTP/1.1 101").await;
    stream.write_all(b"!").await.unwrap();
    assert_eq!(stream.read_u8().await.unwrap(), b'!');
    stop.cancel();
    served.await.unwrap().unwrap();
}

impl Bed {
    /// Gives the proxy's port 1 a Gateway with one rule, for the prefix `/x`.
    fn set_rule(&self, mut rule: Value) {
        rule["matches"] = json!([{"path": {"value": "/x"}}]);
        let elsewhere = Route { problem: Some("no weight".to_owned()), ..Route::default() };
        rule["backends"] = json!([{"weight": 0, "route": elsewhere}, {"weight": 1, "route": Route { service: Some(web()), ..Route::default() }}]);
        let listener = json!({"hostname": "*.localhost", "certificates": [], "routes": {"0": [""]}});
        let port = json!({"gateway": "ns/gw", "number": 80, "is_secure": false, "listeners": [listener]});
        let table = json!({"ports": {"1": port}, "routes": [[rule]], "certificates": {}});
        *self.proxy.gateways.write() = Arc::new(Router::new(serde_json::from_str(&table.to_string()).unwrap()));
    }
}

#[tokio::test]
async fn the_filters_of_a_gateway_change_requests_and_responses() {
    let mut bed = Bed::at(Entrance::Gateway(1), false, &[pod("pod").await]).await;
    for (filter, expected) in [
        (json!({"Rewrite": {"path": {"replacePrefixMatch": "/"}}}), "uri: /?y=1,"),
        (json!({"Rewrite": {"hostname": "inner"}}), r#""host": "inner""#),
        (json!({"Rewrite": {"path": {"replaceFullPath": "/a b"}}}), "500 a filter of the route makes an invalid URL"),
        (json!({"RequestHeaders": {"add": [{"name": "Origin", "value": "2"}]}}), r#""origin": "http://a.test", "origin": "2""#),
        (json!({"Redirect": {"hostname": "new"}}), r#""location": "http://new:8080/x?y=1""#),
        (json!({"Redirect": {"scheme": "https"}}), r#""location": "https://web.localhost/x?y=1""#),
        (json!({"Cors": {"allowOrigins": ["http://*.test:80"]}}), r#""access-control-allow-origin": "http://a.test""#),
        (json!({"Fail": "unknown filter"}), "500 unknown filter"),
    ] {
        bed.set_rule(json!({"filters": [filter]}));
        let answer = bed.ask("GET", &[("origin", "http://a.test")], "").await;
        assert!(answer.contains(expected), "{expected}: {answer}");
    }
}

#[tokio::test]
async fn a_silent_server_gets_the_body_as_a_mirror_and_times_out_as_a_backend() {
    let (silent, address) = listener().await;
    let mut bed = Bed::at(Entrance::Gateway(1), false, &[pod("pod").await]).await;
    let route = Route { backend: address.to_string(), ..Route::default() };
    bed.set_rule(json!({"filters": [{"Mirror": {"route": route, "numerator": 1, "denominator": 1}}]}));
    assert!(bed.ask("POST", &[], "order").await.contains("b\"order\""));
    let copy = async {
        let mut stream = silent.accept().await.unwrap().0;
        let mut read = Vec::new();
        while !read.ends_with(b"order") {
            read.push(stream.read_u8().await.unwrap());
        }
    };
    tokio::time::timeout(Duration::from_secs(30), copy).await.unwrap();
    bed.set(&[address]);
    bed.set_rule(json!({"timeout": Duration::from_millis(10)}));
    assert!(bed.ask("GET", &[], "").await.starts_with("504"));
}

#[tokio::test]
async fn a_request_that_fits_no_ingress_may_fit_a_gateway() {
    let mut bed = Bed::new(false, &[pod("pod").await]).await;
    *bed.proxy.routes.write() = Arc::default();
    assert!(bed.ask("GET", &[], "").await.starts_with("404"));
    bed.set_rule(json!({}));
    assert!(bed.ask("GET", &[], "").await.starts_with("200 pod"));
}

#[tokio::test]
async fn the_requests_of_one_connection_go_to_their_own_sites() {
    let mut bed = Bed::at(Entrance::Sites, false, &[]).await;
    for name in ["blue", "green"] {
        let site = Site { target: Target::Address(pod(name).await), rules: [(name.to_owned(), String::new())].into() };
        bed.proxy.sites.write().http.push(site);
        let answer = bed.ask("GET", &[("host", name)], "").await;
        assert!(answer.starts_with(&format!("200 {name}")) && !answer.contains("x-forwarded"), "{answer}");
    }
}

/// A proxy with this limit, and a route for each host. The host is also the name of the route's namespace.
async fn proxy_for(limit: usize, backends: impl FnOnce(SocketAddr) -> Vec<(&'static str, SocketAddr)>) -> SocketAddr {
    let mut proxy = Proxy::default();
    proxy.load = Arc::new(Load::new(limit));
    let (listener, address) = listener().await;
    let route = |(host, backend): (&str, SocketAddr)| Route {
        host: host.to_owned(),
        external_namespace: host.to_owned(),
        backend: backend.to_string(),
        ..Route::default()
    };
    let routes = backends(address).into_iter().map(route).collect();
    *proxy.routes.write() = Arc::new(Routes::new(&Table { routes, ..Table::default() }));
    tokio::spawn(listen(Arc::new(proxy), listener, None, Entrance::Ingresses, CancellationToken::new()));
    address
}

async fn send(proxy: SocketAddr, host: &str, headers: &str) -> TcpStream {
    let mut stream = TcpStream::connect(proxy).await.unwrap();
    stream.write_all(format!("GET / HTTP/1.1\r\nHost: {host}\r\n{headers}\r\n\r\n").as_bytes()).await.unwrap();
    stream
}

/// What arrives until the proxy closes the connection.
async fn until_closed(mut stream: TcpStream) -> String {
    let mut text = String::new();
    tokio::time::timeout(Duration::from_secs(30), stream.read_to_string(&mut text)).await.expect("the connection stays").ok();
    text
}

#[tokio::test]
async fn a_loop_ends_with_508() {
    let proxy = proxy_for(1000, |own| vec![("loop", own)]).await;
    for headers in ["Connection: close", "Connection: close, x-balsa-passes", "Connection: close\r\nX-Balsa-Passes: -1"] {
        let answer = until_closed(send(proxy, "loop", headers).await).await;
        assert!(answer.starts_with("HTTP/1.1 508") && answer.contains("a backend leads back"), "{answer}");
    }
}

#[tokio::test]
async fn a_filter_cannot_hide_a_loop() {
    let mut bed = Bed::at(Entrance::Gateway(1), false, &[]).await;
    let (listener, own) = listener().await;
    tokio::spawn(listen(bed.proxy.clone(), listener, None, Entrance::Gateway(1), CancellationToken::new()));
    bed.set(&[own]);
    bed.set_rule(json!({"filters": [{"RequestHeaders": {"remove": ["x-balsa-passes"]}}]}));
    assert!(bed.ask("GET", &[], "").await.starts_with("508"));
}

#[tokio::test]
async fn idle_connections_and_a_silent_backend_leave_another_host_alone() {
    let (_silent, silent) = listener().await;
    let alive = pod("alive").await;
    let proxy = proxy_for(40, |_| vec![("silent", silent), ("alive", alive)]).await;
    let mut websocket = send(proxy, "alive", "Connection: Upgrade\r\nUpgrade: echo").await;
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(websocket.read_u8().await.unwrap());
    }
    for has_request in [false, true] {
        let mut flood = Vec::new();
        for _ in 0..100 {
            flood.push(if has_request { send(proxy, "silent", "A: b").await } else { TcpStream::connect(proxy).await.unwrap() });
            let answer = until_closed(send(proxy, "alive", "Connection: close").await).await;
            assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
        }
        assert_eq!(until_closed(flood.remove(0)).await, "");
        websocket.write_all(b"!").await.unwrap();
        assert_eq!(websocket.read_u8().await.unwrap(), b'!');
    }
}

#[tokio::test]
async fn the_only_pod_gets_a_request_again_if_it_has_closed_a_connection() {
    for (h2c, method, status) in [(false, "GET", "200"), (true, "GET", "200"), (false, "POST", "502")] {
        let alive = pod("alive").await;
        let (listener, closing) = listener().await;
        tokio::spawn(async move {
            listener.accept().await.unwrap().0.read_u8().await.unwrap();
            let (mut second, _) = listener.accept().await.unwrap();
            tokio::io::copy_bidirectional(&mut second, &mut TcpStream::connect(alive).await.unwrap()).await
        });
        let answer = Bed::new(h2c, &[closing]).await.ask(method, &[], "").await;
        assert!(answer.starts_with(status), "{h2c} {method}: {answer}");
    }
}
