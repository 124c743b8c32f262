//! What tests of several modules share: headers, answers, and a server behind TLS.

use std::convert::Infallible;

use axum::body::Body;
use balsa_process::identity::Actor;
use balsa_process::pki::Authority;
use balsa_process::tls::ClientCertificate;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

pub fn header_map(pairs: &[(&'static str, &str)]) -> HeaderMap {
    pairs.iter().map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap())).collect()
}

/// The status code and the whole body.
pub async fn read(response: Response<Body>) -> (u16, Bytes) {
    (response.status().as_u16(), response.into_body().collect().await.unwrap().to_bytes())
}

/// Serves HTTP/1.1 behind TLS on loopback, under `names`. Its port, and the certificate (PEM) of a new CA that vouches for it.
pub async fn serve_tls<F>(names: &[String], answer: impl Fn(Request<Body>) -> F + Clone + Send + 'static) -> (u16, String)
where
    F: Future<Output = Response<Body>> + Send + 'static,
{
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::open_or_create(folder.path()).unwrap();
    let actor = Actor { user: "backend".into(), groups: Vec::new() };
    let files = authority.issue_files(folder.path(), "backend", &actor, names).unwrap();
    let config = files.load().unwrap().rustls_server(ClientCertificate::Optional, &[b"http/1.1"]).unwrap();
    let acceptor = tokio_rustls::TlsAcceptor::from(config);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let accepted = acceptor.accept(stream);
            let answer = answer.clone();
            let service = service_fn(move |request: Request<Incoming>| {
                let answered = answer(request.map(Body::new));
                async { Ok::<_, Infallible>(answered.await) }
            });
            tokio::spawn(async move {
                let Ok(stream) = accepted.await else { return };
                let _ = http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
            });
        }
    });
    (port, authority.certificate_pem().to_owned())
}
