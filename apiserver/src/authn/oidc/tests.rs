//! The rules for claims, and a mock issuer on loopback.

use clap::Parser as _;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use super::*;
use crate::authn::token::Signer;

const NOW: i64 = 1000;

#[derive(clap::Parser)]
struct Line {
    #[command(flatten)]
    flags: OidcFlags,
}

fn load(issuer: &str, more: &str) -> Oidc {
    let line = format!("x --oidc-issuer-url={issuer} --oidc-client-id=k8s {more}");
    Oidc::load(&Line::try_parse_from(line.split_whitespace()).unwrap().flags).unwrap().unwrap()
}

fn token(signer: &Signer, changes: &Value) -> String {
    let mut claims = json!({"iss": signer.issuer(), "aud": "k8s", "exp": NOW + 1, "sub": "ann", "email": "a@b"});
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    signer.sign_claims(&claims).unwrap()
}

#[test]
fn claims_give_a_user_or_a_reason() {
    let signer = Signer::generate("https://i").unwrap();
    for (flags, claims, expected) in [
        ("", json!({"aud": ["other", "k8s"], "g": ["x"]}), "https://i#ann system:authenticated"),
        ("--oidc-username-claim=email", json!({}), "a@b system"),
        ("--oidc-username-prefix=- --oidc-groups-claim=g", json!({"g": "x"}), "ann x system"),
        ("--oidc-username-prefix=u: --oidc-groups-claim=g --oidc-groups-prefix=g:", json!({"g": ["x", "y"]}), "u:ann g:x g:y "),
        ("--oidc-groups-claim=g", json!({"g": [1]}), "the claim \"g\" is not"),
        ("--oidc-username-claim=email", json!({"email_verified": false}), "the token's email is not verified"),
        ("--oidc-required-claim=a=1,b=2", json!({"a": "1"}), "the claim \"b\" does not"),
        ("", json!({"aud": "other"}), "the token's audiences"),
        ("", json!({"exp": NOW - 1}), "the token has expired"),
        ("", json!({"exp": null}), "the token has expired"),
        ("", json!({"nbf": NOW + 61}), "the token is not valid yet"),
        ("", json!({"sub": ""}), "the token has no user name"),
    ] {
        let oidc = load("https://i", &format!("--oidc-signing-algs=ES256 {flags}"));
        let found = oidc.recognize(&token(&signer, &claims)).unwrap().caller(&oidc.flags, NOW);
        let shown = found.map_or_else(|reason| reason, |caller| format!("{} {}", caller.user, caller.groups.join(" ")));
        assert!(shown.starts_with(expected), "{flags} {claims}: {shown}");
    }
    let only_rsa = load("https://i", "");
    assert!(only_rsa.recognize(&token(&signer, &json!({}))).unwrap().caller(&only_rsa.flags, NOW).is_err());
    assert!(only_rsa.recognize(&token(&signer, &json!({"iss": "https://other"}))).is_none());
}

#[test]
fn incomplete_and_unsafe_flags_are_refused() {
    assert!(Line::try_parse_from(["x"]).is_ok());
    for line in [
        "x --oidc-issuer-url=https://i",
        "x --oidc-groups-claim=g",
        "x --oidc-client-id=c --oidc-issuer-url=http://i",
        "x --oidc-client-id=c --oidc-issuer-url=https://i --oidc-signing-algs=HS256",
    ] {
        assert!(Line::try_parse_from(line.split(' ')).is_err(), "{line}");
    }
}

/// Answers every path with `document`. Returns its URL and its certificate.
async fn mock_issuer(document: Arc<Mutex<Value>>) -> (String, String) {
    let made = rcgen::generate_simple_self_signed(["dex.localhost".to_owned()]).unwrap();
    let key = rustls::pki_types::PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let tls = rustls::ServerConfig::builder_with_provider(balsa_process::tls::provider());
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = tokio_rustls::TlsAcceptor::from(Arc::new(tls.with_single_cert(vec![made.cert.der().clone()], key).unwrap()));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("https://dex.localhost:{}", listener.local_addr().unwrap().port());
    tokio::spawn(async move {
        loop {
            let Ok(mut stream) = tls.accept(listener.accept().await.unwrap().0).await else { continue };
            let mut head = BufReader::new(&mut stream).lines();
            while head.next_line().await.unwrap().is_some_and(|line| !line.is_empty()) {}
            let answer = format!("HTTP/1.0 200 OK\r\n\r\n{}", *document.lock());
            stream.write_all(answer.as_bytes()).await.unwrap();
            stream.shutdown().await.ok();
        }
    });
    (url, made.cert.pem())
}

#[tokio::test]
async fn an_issuer_may_start_later_and_rotate_its_keys() {
    let document = Arc::new(Mutex::new(Value::Null));
    let (issuer, certificate) = mock_issuer(document.clone()).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), certificate).unwrap();
    let oidc = load(&issuer, &format!("--oidc-signing-algs=ES256 --oidc-ca-file={}", file.path().display()));
    let publish =
        |signer: &Signer| *document.lock() = json!({"issuer": issuer, "jwks_uri": issuer, "keys": signer.jwks()["keys"]});
    let log_in =
        async |oidc: &Oidc, signer: &Signer| oidc.verify(&oidc.recognize(&token(signer, &json!({}))).unwrap(), None, NOW).await;
    let first = Signer::generate(&issuer).unwrap();
    let second = Signer::generate(&issuer).unwrap();

    assert!(log_in(&oidc, &first).await.unwrap_err().starts_with("cannot fetch the keys"));
    publish(&first);
    log_in(&oidc, &first).await.unwrap();
    assert!(log_in(&load(&issuer, "--oidc-signing-algs=ES256"), &first).await.unwrap_err().contains("certificate"));
    publish(&second);
    log_in(&oidc, &second).await.unwrap();
    assert!(log_in(&oidc, &first).await.unwrap_err().contains("not signed"));
    *document.lock() = Value::Null;
    log_in(&oidc, &first).await.unwrap_err();
    log_in(&oidc, &second).await.expect("a failed fetch keeps the keys");
}
