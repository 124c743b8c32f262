//! Pods mount trust bundles and certificates. The test is the signer.

use std::time::Duration;

use balsa_tests::{Cluster, wait_for, wait_text};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use rcgen::{CertificateParams, CertificateSigningRequestParams, Issuer, KeyPair, PublicKeyData as _, date_time_ymd};
use serde_json::{Value, json};

const NAMESPACE: &str = "certificates";
const MINUTE: Duration = Duration::from_mins(1);

fn start_pod(cluster: &Cluster, name: &str) -> Value {
    let sources = json!([
        {"podCertificate": {"signerName": "example.com/test", "keyType": "ED25519", "keyPath": "key", "certificateChainPath": "chain"}},
        {"clusterTrustBundle": {"signerName": "kubernetes.io/kube-apiserver-serving", "labelSelector": {}, "path": "roots"}}]);
    let container = json!({"name": "c", "image": "balsa/busybox:1", "command": ["sleep", "600"],
        "volumeMounts": [{"name": "v", "mountPath": "/v"}]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": NAMESPACE}, "spec": {
        "terminationGracePeriodSeconds": 0, "containers": [container], "volumes": [{"name": "v", "projected": {"sources": sources}}]}});
    cluster.apply(&pod.to_string());
    wait_for("the node's request", MINUTE, || {
        let found =
            cluster.get(&["podcertificaterequests", "-n", NAMESPACE, "--field-selector", &format!("spec.podName={name}")])?;
        found["items"].get(0).cloned().ok_or_else(|| "none yet".to_owned())
    })
}

fn answer(cluster: &Cluster, mut request: Value, outcome: &str, status: Value) {
    request["status"] = status;
    request["status"]["conditions"] = json!([{"type": outcome, "status": "True", "reason": "Test", "message": "by the test", "lastTransitionTime": "2026-01-01T00:00:00Z"}]);
    cluster.kubectl_with_input(&["replace", "--subresource=status"], &request.to_string()).expect_success();
}

#[test]
fn a_pod_starts_with_the_certificate_that_its_signer_issues() {
    let cluster = Cluster::under_test();
    let _namespace = cluster.namespace(NAMESPACE);
    let (issued, denied) = (start_pod(&cluster, "issued"), start_pod(&cluster, "denied"));
    answer(&cluster, denied, "Denied", json!({}));

    let stub = STANDARD.decode(issued["spec"]["stubPKCS10Request"].as_str().unwrap()).unwrap();
    let mut asked = CertificateSigningRequestParams::from_der(&stub.into()).unwrap();
    let now = Timestamp::now().as_second();
    asked.params.not_before = date_time_ymd(1970, 1, 1) + Duration::from_secs(now.unsigned_abs());
    asked.params.not_after = asked.params.not_before + 60 * MINUTE;
    let chain = asked.signed_by(&Issuer::new(CertificateParams::default(), KeyPair::generate().unwrap())).unwrap().pem();
    let after = |minutes: i64| Timestamp::from_second(now + 60 * minutes).unwrap().to_string();
    let status = json!({"certificateChain": chain, "notBefore": after(0), "beginRefreshAt": after(30), "notAfter": after(60)});
    answer(&cluster, issued, "Issued", status);

    cluster.wait_phase(NAMESPACE, "issued", "Running");
    let read = |path: &str| cluster.kubectl_ok(&["exec", "-n", NAMESPACE, "issued", "--", "cat", path]);
    assert_eq!(read("/v/chain").trim(), chain.trim());
    assert_eq!(KeyPair::from_pem(&read("/v/key")).unwrap().der_bytes(), asked.public_key.der_bytes());
    assert_eq!(read("/v/roots"), read("/var/run/secrets/kubernetes.io/serviceaccount/ca.crt"));

    wait_text("permanently denied", MINUTE, || cluster.kubectl_ok(&["events", "-n", NAMESPACE, "--for=pod/denied"]));
    assert_eq!(cluster.get(&["pod", "denied", "-n", NAMESPACE]).unwrap()["status"]["phase"], "Pending");
}
