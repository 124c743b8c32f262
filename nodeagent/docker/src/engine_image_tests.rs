//! Images against a real engine: a registry of our own on loopback, which wants a name and a password.

use std::collections::BTreeMap;

use base64::Engine as _;
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::*;

/// Answers to paths: content type and body.
type Contents = Arc<BTreeMap<String, (&'static str, Vec<u8>)>>;

fn digest(bytes: &[u8]) -> String {
    let hex: String = Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect();
    format!("sha256:{hex}")
}

/// One image with one layer that holds one file; its manifest by tag and by digest.
fn contents(name: &str) -> (Contents, String) {
    let mut layer = tar::Builder::new(Vec::new());
    let text = format!("from {name}\n");
    let mut header = tar::Header::new_gnu();
    header.set_size(text.len() as u64);
    header.set_mode(0o644);
    layer.append_data(&mut header, "hello", text.as_bytes()).expect("appended");
    let layer = layer.into_inner().expect("an archive");
    let config = serde_json::json!({ "architecture": "amd64", "os": "linux", "config": { "Cmd": ["/none"], "User": "65534" },
        "rootfs": { "type": "layers", "diff_ids": [digest(&layer)] },
        "history": [{ "created": "2026-01-01T00:00:00Z", "created_by": "a test" }] })
    .to_string()
    .into_bytes();
    let manifest = serde_json::json!({ "schemaVersion": 2, "mediaType": "application/vnd.docker.distribution.manifest.v2+json",
        "config": { "mediaType": "application/vnd.docker.container.image.v1+json", "size": config.len(), "digest": digest(&config) },
        "layers": [{ "mediaType": "application/vnd.docker.image.rootfs.diff.tar", "size": layer.len(), "digest": digest(&layer) }] })
    .to_string()
    .into_bytes();
    let id = digest(&manifest);
    let kind = "application/vnd.docker.distribution.manifest.v2+json";
    let contents = BTreeMap::from([
        ("/v2/".to_owned(), ("application/json", b"{}".to_vec())),
        (format!("/v2/{name}/manifests/1"), (kind, manifest.clone())),
        (format!("/v2/{name}/manifests/{id}"), (kind, manifest)),
        (format!("/v2/{name}/blobs/{}", digest(&config)), ("application/octet-stream", config)),
        (format!("/v2/{name}/blobs/{}", digest(&layer)), ("application/octet-stream", layer)),
    ]);
    (Arc::new(contents), id)
}

async fn answer(stream: TcpStream, contents: Contents, wanted: String) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await? == 0 {
            return Ok(());
        }
        let mut words = line.split_whitespace().map(str::to_owned);
        let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let mut allowed = false;
        loop {
            let mut header = String::new();
            stream.read_line(&mut header).await?;
            let header = header.trim();
            if header.is_empty() {
                break;
            }
            let (name, value) = header.split_once(':').unwrap_or((header, ""));
            allowed |= name.eq_ignore_ascii_case("authorization") && value.trim() == wanted;
        }
        let (status, more, kind, body) = match contents.get(&path) {
            _ if !allowed => {
                let body = br#"{"errors":[{"code":"UNAUTHORIZED","message":"authentication required"}]}"#.to_vec();
                ("401 Unauthorized", "WWW-Authenticate: Basic realm=\"test\"\r\n", "application/json", body)
            }
            Some((kind, body)) => ("200 OK", "", *kind, body.clone()),
            None => {
                let body = br#"{"errors":[{"code":"MANIFEST_UNKNOWN","message":"manifest unknown"}]}"#.to_vec();
                ("404 Not Found", "", "application/json", body)
            }
        };
        let digest = digest(&body);
        let head = format!(
            "HTTP/1.1 {status}\r\n{more}Content-Type: {kind}\r\nContent-Length: {}\r\nDocker-Content-Digest: {digest}\r\n\
             Docker-Distribution-Api-Version: registry/2.0\r\n\r\n",
            body.len()
        );
        stream.get_mut().write_all(head.as_bytes()).await?;
        if method != "HEAD" {
            stream.get_mut().write_all(&body).await?;
        }
    }
}

/// A registry for one image, on a port of loopback; it ends with the runtime.
async fn registry(contents: Contents, user: &str, password: &str) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let port = listener.local_addr().expect("an address").port();
    let wanted = format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}")));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(stream, contents.clone(), wanted.clone()));
        }
    });
    port
}

/// Outside of any node's namespace: the engine reaches the registry on the machine's own loopback.
fn on_the_machine<F: Future<Output = ()>>(name: &str, work: impl FnOnce(Docker) -> F) {
    let Some(node) = Node::start(name) else { return };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime");
    runtime.block_on(async {
        tokio::time::timeout(Duration::from_secs(120), work(node.agent())).await.expect("in time");
    });
}

fn auth(port: u16, username: &str, password: &str) -> RegistryAuth {
    RegistryAuth { server: format!("127.0.0.1:{port}"), username: username.to_owned(), password: password.to_owned() }
}

#[test]
fn a_private_registry_lets_in_who_may() {
    on_the_machine("registry", |docker| async move {
        let (contents, id) = contents("team/app");
        let port = registry(contents, "u", "p:q").await;
        let name = format!("127.0.0.1:{port}/team/app:1");
        let refused = docker.pull_image(&name, None, &|_| {}).await;
        assert!(matches!(&refused, Err(RuntimeError::Pull(words)) if !words.is_empty()), "{refused:?}");
        let refused = docker.pull_image(&name, Some(&auth(port, "u", "wrong")), &|_| {}).await;
        assert!(matches!(&refused, Err(RuntimeError::Pull(words)) if !words.contains("wrong")), "{refused:?}");
        assert_eq!(docker.image(&name).await, Ok(None));
        let pulled = docker.pull_image(&name, Some(&auth(port, "u", "p:q")), &|_| {}).await.expect("pulled");
        assert_eq!((pulled.user.as_str(), pulled.digest.as_str()), ("65534", format!("127.0.0.1:{port}/team/app@{id}").as_str()));
        let missing = docker.pull_image(&format!("127.0.0.1:{port}/team/app:2"), Some(&auth(port, "u", "p:q")), &|_| {}).await;
        assert!(matches!(&missing, Err(RuntimeError::Pull(words)) if words.contains("manifest")), "{missing:?}");
        // By digest it is the same image.
        let by_digest = format!("127.0.0.1:{port}/team/app@{id}");
        let again = docker.pull_image(&by_digest, Some(&auth(port, "u", "p:q")), &|_| {}).await.expect("pulled");
        assert_eq!(again.id, pulled.id);

        // Its files, as a volume shows them.
        let folder = tempfile::tempdir().expect("temp dir");
        docker.unpack_image(&pulled.id, folder.path()).await.expect("unpacked");
        assert_eq!(std::fs::read_to_string(folder.path().join("hello")).expect("the file"), "from team/app\n");
        assert!(docker.list_containers().await.expect("listed").is_empty(), "nothing is left of that");
        for name in [name.as_str(), by_digest.as_str()] {
            super::docker(&["rmi", name]);
        }
        assert_eq!(docker.image(&name).await, Ok(None));
    });
}
