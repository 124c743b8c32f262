//! Each kind of write returns the text that was encoded for the store, for built-in and for custom resources.

use balsa_api::kind::Part;
use serde_json::{Value, json};

use super::tests::{definition, install, tab};
use crate::pipeline::patch::{Format, Patch};
use crate::pipeline::read::{Seen, Version};
use crate::request::{Call, Form, Target};
use crate::tests::Server;

/// Compares the response with the writer's cache, and with that of a server which had to parse the event.
async fn assert_encoded(servers: &[Server; 2], target: Target<'_>, response: Seen) {
    let (text, revision) = match response {
        Seen::Cached(object) => (object.json.clone(), object.revision),
        Seen::Read(found) => (found.json.expect("the response is encoded already"), found.revision),
    };
    for server in servers {
        let cached = server.rest.api.get(target, Version::At(revision)).await.unwrap();
        assert_eq!(text, cached.value.to_string());
    }
}

async fn write_in_every_way(servers: &[Server; 2], group: &str, plural: &str, mut object: Value) {
    let api = &servers[0].rest.api;
    let kind = api.kind(group, "v1", plural).await.unwrap();
    let target = |name| Target { kind: &*kind, namespace: "default", name };
    let call = |applies| Call { response: Some(Form::Json), applies, manager: "test".to_owned(), ..Call::internal("test") };

    object["metadata"] = json!({"name": "posted"});
    let created = api.create(&call(false), &*kind, "default", object.clone().into()).await.unwrap();
    assert_encoded(servers, target("posted"), created).await;

    let mut changed = api.get(target("posted"), Version::Newest).await.unwrap().value;
    changed["metadata"]["labels"] = json!({"step": "put"});
    let (replaced, _) = api.replace(&call(false), target("posted"), Part::Main, changed.into()).await.unwrap();
    assert_encoded(servers, target("posted"), replaced).await;

    for step in ["create", "update"] {
        object["metadata"] = json!({"name": "applied", "labels": {"step": step}});
        let patch = Patch { format: Format::Apply { force: false }, bytes: object.to_string().into() };
        let (applied, is_new) = api.patch(&call(true), target("applied"), Part::Main, &patch).await.unwrap();
        assert_eq!(is_new, step == "create");
        assert_encoded(servers, target("applied"), applied).await;
    }
}

#[tokio::test]
async fn a_write_answers_with_the_stored_text() {
    let writer = Server::start().await;
    install(&writer, definition()).await;
    let other = writer.beside().await;
    let servers = [writer, other];
    let large = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"key": "x".repeat(100_000)}});
    write_in_every_way(&servers, "", "configmaps", large).await;
    write_in_every_way(&servers, "stable.example.com", "crontabs", tab("")).await;
}
