//! Definitions and custom resources at the limits of depth, time and precision.

use serde_json::{Value, json};

use super::tests::{install, until};
use crate::storage::{Store as _, envelope, resource_prefix};
use crate::tests::Server;

const DEFINITION: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/frees.example.com";
const FREES: &str = "/apis/example.com/v1/namespaces/default/frees";

fn definition(properties: Value, columns: Value) -> Value {
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true, "properties": properties});
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}, "additionalPrinterColumns": columns});
    json!({"metadata": {"name": "frees.example.com"},
        "spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": "frees", "kind": "Free"}, "versions": [version]}})
}

fn free(name: &str, levels: usize) -> Value {
    let spec = (0..levels).fold(json!(1), |inner, _| json!({"a": inner}));
    json!({"apiVersion": "example.com/v1", "kind": "Free", "metadata": {"name": name, "namespace": "default"}, "spec": spec})
}

#[tokio::test]
async fn a_column_that_cannot_be_parsed_costs_only_the_columns() {
    let server = Server::start().await;
    let path = format!(".spec.l{}", "[?(@.a".repeat(20_000));
    install(&server, definition(json!({}), json!([{"name": "x", "type": "string", "jsonPath": path}]))).await;
    server.create(FREES, free("a", 1)).await;
    let table = server.accepting(FREES, "application/json;as=Table;g=meta.k8s.io;v=v1").await;
    assert_eq!(table["columnDefinitions"][1]["name"], "Age");
}

#[tokio::test]
async fn a_pattern_of_many_literals_is_read_without_recursion() {
    let server = Server::start().await;
    let pattern = format!("^{}a$", r"\Q\E".repeat(200_000));
    install(&server, definition(json!({"word": {"type": "string", "pattern": pattern}}), json!([]))).await;
    assert_eq!(server.post(FREES, json!({"metadata": {"name": "b"}, "word": "b"})).await.0, 422);
    server.create(FREES, json!({"metadata": {"name": "a"}, "word": "a"})).await;
}

#[tokio::test]
async fn the_last_second_of_rfc_3339_is_a_date_time() {
    let server = Server::start().await;
    let rule = "self == timestamp('9999-12-31T23:59:59Z') && self.getDayOfYear() == 364 && string(self).endsWith('31T23:59:59Z')";
    let expires = json!({"type": "string", "format": "date-time", "maxLength": 40, "x-kubernetes-validations": [{"rule": rule}]});
    install(&server, definition(json!({"expires": expires}), json!([]))).await;
    server.create(FREES, json!({"metadata": {"name": "a"}, "expires": "9999-12-31T23:59:59Z"})).await;
    assert_eq!(server.post(FREES, json!({"metadata": {"name": "b"}, "expires": "9999-12-31T23:59:58Z"})).await.0, 422);
    let lease = json!({"metadata": {"name": "l"}, "spec": {"renewTime": "9999-12-31T23:59:59.999999Z"}});
    let stored = server.create("/apis/coordination.k8s.io/v1/namespaces/default/leases", lease.clone()).await;
    assert_eq!(stored["spec"], lease["spec"]);
    let encoded = balsa_api::protobuf::encode(&stored).unwrap();
    assert_eq!(balsa_api::protobuf::decode(&encoded.body).unwrap()["spec"], lease["spec"]);
}

#[tokio::test]
async fn nothing_is_stored_deeper_than_it_can_be_read() {
    let server = Server::start().await;
    install(&server, definition(json!({}), json!([]))).await;
    server.create(FREES, free("deep", 121)).await;
    let (code, refused) = server.post(FREES, free("deeper", 122)).await;
    assert_eq!(code, 400);
    assert_eq!(refused["message"], "the object is nested 128 levels deep with its managedFields; the limit is 127");
    let deepen = json!([{"op": "add", "path": format!("/spec{}", "/a".repeat(100)), "value": free("", 100)["spec"]}]);
    assert_eq!(server.patch(&format!("{FREES}/deep"), "json-patch+json", deepen).await.0, 400);
    assert_eq!(server.get(&format!("{FREES}/deep")).await.1["spec"], free("", 121)["spec"]);
}

#[tokio::test]
async fn a_number_is_stored_to_its_last_digit() {
    let server = Server::start().await;
    install(&server, definition(json!({}), json!([]))).await;
    let numbers = Value::from_iter((1..1000).map(|numerator| f64::from(numerator) / 1009.0));
    server.create(FREES, json!({"metadata": {"name": "a"}, "spec": numbers})).await;
    assert_eq!(server.get(&format!("{FREES}/a")).await.1["spec"], numbers);
}

#[tokio::test]
async fn a_key_that_the_parser_reserves_is_refused() {
    let server = Server::start().await;
    install(&server, definition(json!({}), json!([]))).await;
    let reserved = json!({"$serde_json::private::RawValue": "1"});
    let (code, refused) = server.post(FREES, json!({"metadata": {"name": "a"}, "spec": [reserved]})).await;
    assert_eq!(code, 400);
    assert_eq!(refused["message"], r#"the object has the key "$serde_json::private::RawValue", which is reserved"#);

    server.create(FREES, free("a", 1)).await;
    assert_eq!(server.patch(&format!("{FREES}/a"), "merge-patch+json", json!({"spec": reserved})).await.0, 400);
    let class = json!({"metadata": {"name": "a"}, "provisioner": "example.com/a", "parameters": reserved});
    assert_eq!(server.post("/apis/storage.k8s.io/v1/storageclasses", class).await.1["message"], refused["message"]);
}

#[tokio::test]
async fn what_was_stored_too_deep_is_listed_changed_and_deleted() {
    let server = Server::start().await;
    install(&server, definition(json!({}), json!([]))).await;
    for (name, levels) in [("held", 130), ("plain", 250)] {
        let mut object = free(name, levels);
        object["metadata"]["uid"] = json!(name);
        if name == "held" {
            object["metadata"]["finalizers"] = json!(["example.com/hold"]);
        }
        let key = format!("{}default/{name}", resource_prefix("example.com", "frees"));
        server.store.put(&key, envelope::encode("example.com", "v1", "Free", "default", name, &object), 0, None).await.unwrap();
    }
    server.settle().await;
    let listed = server.accepting(FREES, "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1").await;
    assert_eq!(listed["items"].as_array().map(Vec::len), Some(2));
    let held = format!("{FREES}/held");
    assert_eq!(server.delete(&held, json!({})).await.0, 200);
    assert_eq!(server.patch(&held, "merge-patch+json", json!({"metadata": {"finalizers": null}})).await.0, 200);
    assert_eq!(server.get(&held).await.0, 404);
    assert_eq!(server.delete(DEFINITION, json!({})).await.0, 200);
    until(&server, DEFINITION, |code, _| code == 404).await;
}
