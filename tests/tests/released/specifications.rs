//! Only the first sample has a `saved.json`.

use balsa_tests::Cluster;
use serde_json::Value;

use crate::saved;

#[test]
fn specifications_are_unchanged() {
    let cluster = Cluster::under_test();
    let objects: Vec<Value> = serde_json::from_str(&saved("saved.json")).expect("JSON");
    assert!(!objects.is_empty());
    for object in objects {
        let (kind, name) = (object["kind"].as_str().expect("a kind"), object["metadata"]["name"].as_str().expect("a name"));
        if name == "kube-root-ca.crt" {
            // The certificates are new.
            continue;
        }
        let now = cluster.kubectl_ok(&["get", kind, name, "-n", "saved", "-o", "json"]);
        let now: Value = serde_json::from_str(&now).expect("JSON");
        for field in ["spec", "data", "binaryData", "rules", "type"] {
            assert_eq!(now.get(field), object.get(field), "{kind} {name}: {field}");
        }
    }
}
