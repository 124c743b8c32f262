//! The pods that the page's button creates. They have a label, and the page deletes no other pod this way.

use std::time::Duration;

use anyhow::{Result, bail};
use balsa_api::names::generate_name;
use balsa_api::pod::is_ready_json;
use balsa_explain::object::Fields as _;
use balsa_explain::words::counted;
use balsa_explain_gather::api::ApiServers;
use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub const NAMESPACE: &str = "default";
const PODS: &str = "/api/v1/namespaces/default/pods";
const LABEL: &str = "balsa.page/demo";
/// How long a pod that is to be terminated may take to become ready.
const START_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Demo {
    Runs,
    Completes,
    Fails,
    Crashes,
    Terminates,
    Evicted,
}

impl Demo {
    /// It meets the restricted Pod Security Standard, and has the requests and limits that a quota may ask for.
    fn pod(self) -> Value {
        const SERVE: &str = "trap 'exit 0' TERM; httpd -f -p 8080 -h /www & wait";
        const FAIL: &str = "sleep 2; echo 'this demo exits with an error on purpose' >&2; exit 1";
        let (restart, script) = match self {
            Self::Runs | Self::Terminates => ("Always", SERVE.to_owned()),
            Self::Completes => ("Never", "echo working; sleep 2; echo done".to_owned()),
            Self::Fails => ("Never", FAIL.to_owned()),
            Self::Crashes => ("Always", FAIL.to_owned()),
            // More than the volume's limit.
            Self::Evicted => ("Always", format!("head -c 4000000 /dev/zero >/scratch/file; {SERVE}")),
        };
        let amounts = json!({"cpu": "100m", "memory": "32Mi"});
        let mut container = json!({
            "name": "app", "image": "balsa/busybox:1", "command": ["sh", "-c", script],
            "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}],
            "resources": {"requests": amounts, "limits": amounts},
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        });
        if matches!(self, Self::Runs | Self::Terminates) {
            container["readinessProbe"] = json!({"httpGet": {"port": 8080}, "initialDelaySeconds": 1, "periodSeconds": 1});
        }
        if self == Self::Terminates {
            container["lifecycle"] = json!({"preStop": {"sleep": {"seconds": 2}}});
        }
        let kind = json!(self).as_str().unwrap_or_default().to_owned();
        json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": {"name": generate_name("demo-"), "labels": {LABEL: kind}},
            "spec": {
                "restartPolicy": restart, "automountServiceAccountToken": false, "terminationGracePeriodSeconds": 5, "containers": [container],
                "volumes": [{"name": "scratch", "emptyDir": {"sizeLimit": "1Mi"}}],
                "securityContext": {"runAsNonRoot": true, "runAsUser": 65534, "seccompProfile": {"type": "RuntimeDefault"}},
            },
        })
    }
}

/// `also` is the status of a request that an earlier attempt has carried out.
async fn write(api: &ApiServers, method: Method, path: &str, body: &Value, also: u16) -> Result<()> {
    let answer = api.send(method, path, Some(body)).await?;
    if answer.code >= 300 && answer.code != also {
        let status: Value = serde_json::from_str(&answer.body).unwrap_or_default();
        bail!("the API server refuses it with {}: {}", answer.code, status.text("message"));
    }
    Ok(())
}

async fn delete(api: &ApiServers, pod: &Value) -> Result<()> {
    let options = json!({"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": {"uid": pod.text("metadata.uid")}});
    write(api, Method::DELETE, &format!("{PODS}/{}", pod.text("metadata.name")), &options, 404).await
}

/// Returns a sentence.
pub async fn delete_all(api: &ApiServers) -> Result<String> {
    let listed = api.json(&format!("{PODS}?labelSelector={LABEL}")).await?;
    for pod in listed.list("items") {
        delete(api, pod).await?;
    }
    Ok(format!("{} deleted", counted(listed.list("items").len(), "demo pod")))
}

async fn delete_when_ready(api: ApiServers, name: String) -> Result<()> {
    loop {
        let pod = api.json(&format!("{PODS}/{name}")).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        if is_ready_json(&pod) {
            return delete(&api, &pod).await;
        }
    }
}

/// Replaces the earlier demo pod. Returns the name of the new one.
pub async fn create(api: ApiServers, demo: Demo) -> Result<String> {
    delete_all(&api).await?;
    let pod = demo.pod();
    write(&api, Method::POST, PODS, &pod, 409).await?;
    let name = pod.text("metadata.name").to_owned();
    if demo == Demo::Terminates {
        tokio::spawn(tokio::time::timeout(START_TIMEOUT, delete_when_ready(api, name.clone())));
    }
    Ok(name)
}
