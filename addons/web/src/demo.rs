//! The objects that the page's demos create. They have a label, and the page changes or deletes no other object this way.

use std::time::Duration;

use anyhow::{Result, ensure};
use balsa_api::cursor::text;
use balsa_api::names::generate_name;
use balsa_api::pod::is_ready;
use balsa_explain::words::counted;
use balsa_rest::{Client, Method, Request, Tolerate as _, path};
use k8s_openapi::Resource;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Pod, Service};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const NAMESPACE: &str = "default";
/// Of the Deployment and the Service. The ClusterRole `balsa:page` allows no other name.
const NAME: &str = "balsa-demo";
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
    Pending,
    /// A Deployment with a Service.
    Deployment,
    /// A new template for that Deployment.
    Rollout,
}

#[derive(Debug, Serialize)]
pub struct Created {
    namespace: &'static str,
    name: String,
    /// Of a Deployment; 0 for a pod.
    revision: i64,
}

impl Demo {
    /// It meets the restricted Pod Security Standard, and has the requests and limits that a quota may ask for.
    fn pod(self) -> Value {
        const SERVE: &str = "trap 'exit 0' TERM; httpd -f -p 8080 -h /www & wait";
        const FAIL: &str = "sleep 2; echo 'this demo exits with an error on purpose' >&2; exit 1";
        let (restart, script) = match self {
            Self::Runs | Self::Terminates | Self::Pending | Self::Deployment | Self::Rollout => ("Always", SERVE.to_owned()),
            Self::Completes => ("Never", "echo working; sleep 2; echo done".to_owned()),
            Self::Fails => ("Never", FAIL.to_owned()),
            Self::Crashes => ("Always", FAIL.to_owned()),
            // More than the volume's limit.
            Self::Evicted => ("Always", format!("head -c 4000000 /dev/zero >/scratch/file; {SERVE}")),
        };
        let cpu = if self == Self::Pending { "999" } else { "100m" };
        let amounts = json!({"cpu": cpu, "memory": "32Mi"});
        let mut container = json!({
            "name": "app", "image": "balsa/busybox:1", "command": ["sh", "-c", script],
            "volumeMounts": [{"name": "scratch", "mountPath": "/scratch"}],
            "resources": {"requests": amounts, "limits": amounts},
            "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
        });
        if matches!(self, Self::Runs | Self::Terminates | Self::Deployment) {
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

/// Each call gives another template, and so another ReplicaSet.
fn deployment() -> Value {
    let mut pod = Demo::Deployment.pod();
    let labels = pod["metadata"]["labels"].take();
    let mut spec = pod["spec"].take();
    spec["containers"][0]["env"] = json!([{"name": "VERSION", "value": generate_name("v-")}]);
    // By default, the pods of a lost node are replaced after five minutes.
    spec["tolerations"] =
        json!([{"key": "node.kubernetes.io/unreachable", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 5}]);
    spec["topologySpreadConstraints"] = json!([{
        "maxSkew": 1, "topologyKey": "kubernetes.io/hostname", "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": labels},
    }]);
    json!({"replicas": 3, "selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": spec}})
}

fn is_demo(object: &Value) -> bool {
    object["metadata"]["labels"][LABEL].is_string()
}

/// The object with the demo's name, which may be a user's.
async fn find<K: Resource>(api: &Client) -> Result<Option<Value>> {
    Ok(api.read(&format!("{}/{NAME}", path::<K>(NAMESPACE))).await.tolerate(&[404])?)
}

/// Uses server-side apply, because RBAC cannot limit a POST to one name.
async fn apply<K: Resource>(api: &Client, spec: Value) -> Result<Created> {
    let existing = find::<K>(api).await?;
    ensure!(existing.as_ref().is_none_or(is_demo), "{} {NAMESPACE}/{NAME} exists, and the page did not create it", K::KIND);
    let metadata = json!({"name": NAME, "labels": {LABEL: Demo::Deployment}});
    let object = json!({"apiVersion": K::API_VERSION, "kind": K::KIND, "metadata": metadata, "spec": spec});
    let target = format!("{}/{NAME}?fieldManager=balsa-page", path::<K>(NAMESPACE));
    let request = Request { content_type: "application/apply-patch+yaml", ..Request::new(Method::PATCH, target, object) };
    let stored: Value = api.send(request).await?.json()?;
    Ok(Created { namespace: NAMESPACE, name: NAME.to_owned(), revision: text(&stored, "metadata.resourceVersion").parse()? })
}

async fn delete_own<K: Resource>(api: &Client) -> Result<()> {
    if let Some(object) = find::<K>(api).await?.filter(is_demo) {
        api.delete::<K>(NAMESPACE, NAME, Some(text(&object, "metadata.uid"))).await.tolerate(&[404])?;
    }
    Ok(())
}

async fn delete(api: &Client, pod: &Pod) -> Result<()> {
    let name = pod.metadata.name.as_deref().unwrap_or_default();
    api.delete::<Pod>(NAMESPACE, name, pod.metadata.uid.as_deref()).await.tolerate(&[404])?;
    Ok(())
}

/// Returns a sentence.
pub async fn delete_all(api: &Client) -> Result<String> {
    let listed: Vec<Pod> = api.list_where(NAMESPACE, &format!("labelSelector={LABEL}")).await?;
    delete_own::<Deployment>(api).await?;
    delete_own::<Service>(api).await?;
    // The garbage collector deletes the Deployment's pods. Until then, their ReplicaSet would replace them.
    for pod in listed.iter().filter(|pod| pod.metadata.owner_references.is_none()) {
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

/// All but a rollout replace the earlier demo.
pub async fn create(api: Client, demo: Demo) -> Result<Created> {
    if demo == Demo::Rollout {
        return apply::<Deployment>(&api, deployment()).await;
    }
    delete_all(&api).await?;
    if demo == Demo::Deployment {
        let created = apply::<Deployment>(&api, deployment()).await?;
        apply::<Service>(&api, json!({"selector": {LABEL: demo}, "ports": [{"port": 80, "targetPort": 8080}]})).await?;
        return Ok(created);
    }
    let pod = demo.pod();
    // The name is random, so a conflict means that an earlier attempt has created the pod.
    api.create(NAMESPACE, &pod).await.tolerate(&[409])?;
    let name = text(&pod, "metadata.name").to_owned();
    if demo == Demo::Terminates {
        tokio::spawn(tokio::time::timeout(START_TIMEOUT, delete_when_ready(api, name.clone())));
    }
    Ok(Created { namespace: NAMESPACE, name, revision: 0 })
}
