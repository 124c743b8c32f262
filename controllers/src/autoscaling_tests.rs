//! Autoscaling and signing against an apiserver in memory.

use balsa_api::meta::GroupVersionResource;
use balsa_client::ApiError;
use balsa_client_fake::FakeApi;
use balsa_process::pki::{Authority, not_after, signing_key_pem};
use k8s_openapi::ByteString;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::api::certificates::v1::CertificateSigningRequest;
use k8s_openapi::api::core::v1::{Event, Pod};
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use crate::certificates::plan::KUBELET_CLIENT;
use crate::certificates::signing::request_pem;
use crate::cluster_tests::{Leading, api_with_namespace, typed};
use crate::common::pods;

fn has_event(api: &FakeApi, reason: &str) -> Option<()> {
    api.list::<Event>().iter().any(|event| event.reason.as_deref() == Some(reason)).then_some(())
}

/// Pods run, have done so for long, and use so many thousandths of a core.
fn use_cpu(api: &FakeApi, millis: u32) {
    let metrics = GroupVersionResource::new("metrics.k8s.io", "v1beta1", "pods");
    for pod in api.list::<Pod>() {
        let name = pods::name(&pod).to_owned();
        if pods::phase(&pod) == "Pending" {
            api.change::<Pod>("default", &name, |pod| {
                pod.spec.get_or_insert_default().node_name = Some("n1".to_owned());
                pod.status = typed(json!({"phase": "Running", "startTime": "2026-01-01T00:00:00Z",
                    "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:10Z"}]}));
            });
        }
        api.put_raw(&metrics, json!({"metadata": {"name": name, "namespace": "default", "labels": {"app": "web"}},
            "timestamp": Timestamp::now().to_string(), "window": "15s",
            "containers": [{"name": "main", "usage": {"cpu": format!("{millis}m")}}]}));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_busy_deployment_gets_more_pods() {
    let api = api_with_namespace().await;
    let flags = ["--horizontal-pod-autoscaler-sync-period", "1", "--horizontal-pod-autoscaler-downscale-stabilization", "1"];
    let leading = Leading::start_with(&api, &flags);
    api.put::<Deployment>(&typed(json!({"metadata": {"name": "web", "namespace": "default"}, "spec": {"replicas": 1,
        "progressDeadlineSeconds": 600, "selector": {"matchLabels": {"app": "web"}}, "template": {"metadata": {"labels": {"app": "web"}},
            "spec": {"containers": [{"name": "main", "image": "v1", "resources": {"requests": {"cpu": "100m"}}}]}}}})));
    api.put::<HorizontalPodAutoscaler>(&typed(json!({"metadata": {"name": "web", "namespace": "default"}, "spec": {
        "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}, "minReplicas": 1, "maxReplicas": 3,
        "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}}]}})));
    // Somebody else writes the scale in between, once.
    api.fail("UPDATE deployments/scale", 1, ApiError::modified(&GroupVersionResource::new("apps", "v1", "deployments"), "web"));
    let replicas = |api: &FakeApi| api.get::<Deployment>("default", "web")?.spec.replicas;
    api.until("three pods for the load", |api| {
        use_cpu(api, 200);
        replicas(api).filter(|replicas| *replicas == 3)
    })
    .await;
    let condition = |api: &FakeApi, kind: &str| -> Option<String> {
        let status = api.get::<HorizontalPodAutoscaler>("default", "web")?.status?;
        let found = status.conditions?.into_iter().find(|condition| condition.type_ == kind)?;
        Some(format!("{} {}", found.status, found.reason?))
    };
    api.until("that there may be no more", |api| {
        use_cpu(api, 200);
        condition(api, "ScalingLimited").filter(|text| text == "True TooManyReplicas")
    })
    .await;
    api.until("one pod without load", |api| {
        use_cpu(api, 1);
        replicas(api).filter(|replicas| *replicas == 1)
    })
    .await;
    api.until("events tell the story", |api| has_event(api, "SuccessfulRescale")).await;
    leading.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_agent_gets_its_certificate() {
    let pki = std::env::temp_dir().join(format!("balsa-signing-{}", std::process::id()));
    Authority::open_or_create(&pki).unwrap();
    let (certificate, key) = (pki.join("ca.crt").display().to_string(), pki.join("ca.key").display().to_string());
    let api = FakeApi::start().await;
    let flags = ["--cluster-signing-cert-file", &certificate, "--cluster-signing-key-file", &key];
    let leading = Leading::start_with(&api, &flags);
    let own = rcgen::KeyPair::from_pem(&signing_key_pem().unwrap()).unwrap();
    let ask = |name: &str, user: &str, signer: &str, groups: &[&str], status: Value| {
        let request = request_pem(&own, "system:node:n1", groups, &[]).unwrap();
        let mut object: CertificateSigningRequest = typed(json!({"metadata": {"name": name}, "status": status, "spec": {"request": "",
            "signerName": signer, "username": user, "usages": ["digital signature", "client auth"], "expirationSeconds": 3600}}));
        object.spec.request = ByteString(request.into_bytes());
        api.put(&object);
    };
    let approved = json!({"conditions": [{"type": "Approved", "status": "True", "reason": "r", "message": "m"}]});
    ask("own", "system:node:n1", KUBELET_CLIENT, &["system:nodes"], Value::Null);
    ask("not-allowed", "nobody", KUBELET_CLIENT, &["system:nodes"], Value::Null);
    ask("wrong", "system:node:n1", KUBELET_CLIENT, &["system:masters"], approved.clone());
    ask("others", "system:node:n1", "example.com/theirs", &["system:nodes"], approved);
    let status = |api: &FakeApi, name: &str| api.get::<CertificateSigningRequest>("", name)?.status;
    let issued = api.until("the certificate", |api| status(api, "own")?.certificate).await;
    let end = not_after(&issued.0).expect("a certificate");
    assert!((end.as_second() - Timestamp::now().as_second() - 3600).abs() < 60);
    let failed = api.until("the refusal", |api| status(api, "wrong")?.conditions?.into_iter().find(|one| one.type_ == "Failed")).await;
    assert_eq!(failed.message.as_deref(), Some("subject organization is not system:nodes"));
    assert!(status(&api, "not-allowed").is_none_or(|status| status.conditions.is_none()));
    assert!(status(&api, "others").is_some_and(|status| status.certificate.is_none()));
    leading.end().await;
    std::fs::remove_dir_all(&pki).ok();
}
