//! The pods that the page's button creates. They have a label, and the page deletes no other pod this way.

use std::time::Duration;

use anyhow::Result;
use balsa_api::names::generate_name;
use balsa_api::pod::is_ready;
use balsa_explain::words::counted;
use balsa_rest::{Client, Tolerate as _};
use k8s_openapi::api::core::v1::Pod;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub const NAMESPACE: &str = "default";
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

async fn delete(api: &Client, pod: &Pod) -> Result<()> {
    let name = pod.metadata.name.as_deref().unwrap_or_default();
    api.delete::<Pod>(NAMESPACE, name, pod.metadata.uid.as_deref()).await.tolerate(&[404])?;
    Ok(())
}

/// Returns a sentence.
pub async fn delete_all(api: &Client) -> Result<String> {
    let listed = api.list_where(NAMESPACE, &format!("labelSelector={LABEL}")).await?;
    for pod in &listed {
        delete(api, pod).await?;
    }
    Ok(format!("{} deleted", counted(listed.len(), "demo pod")))
}

async fn delete_when_ready(api: Client, name: String) -> Result<()> {
    loop {
        let pod = api.get(NAMESPACE, &name).await?;
        tokio::time::sleep(Duration::from_secs(1)).await;
        if is_ready(&pod) {
            return delete(&api, &pod).await;
        }
    }
}

/// Replaces the earlier demo pod. Returns the name of the new one.
pub async fn create(api: Client, demo: Demo) -> Result<String> {
    delete_all(&api).await?;
    let pod = demo.pod();
    // The name is random, so a conflict means that an earlier attempt has created the pod.
    api.create(NAMESPACE, &pod).await.tolerate(&[409])?;
    let name = balsa_api::cursor::text(&pod, "metadata.name").to_owned();
    if demo == Demo::Terminates {
        tokio::spawn(tokio::time::timeout(START_TIMEOUT, delete_when_ready(api, name.clone())));
    }
    Ok(name)
}
