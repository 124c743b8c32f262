//! The operator's Deployment or StatefulSet. On the clone it is stopped, started and killed.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_api::cursor::{find, list, text};
use balsa_api::pod::is_ready;
use balsa_process::api_fault::SERVICE_ACCOUNT;
use balsa_rest::{Request, Tolerate as _};
use bollard::models::ContainerSummary;
use futures::future::join_all;
use http::Method;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, Service};
use serde_json::{Value, json};

use crate::cluster::{Cluster, collection, is_running, is_sandbox, label, retry};
use crate::pods::{By, Owner, Pods, service_selects};

const STOP_LIMIT: Duration = Duration::from_secs(60);
const LOG_LINES: usize = 1000;

/// The kinds that send the API server to a Service, each with its list of webhooks, if any, and the path to the Service.
const CALLERS: [(&str, &str, &str, &str); 4] = [
    ("admissionregistration.k8s.io/v1", "validatingwebhookconfigurations", "webhooks", "clientConfig.service"),
    ("admissionregistration.k8s.io/v1", "mutatingwebhookconfigurations", "webhooks", "clientConfig.service"),
    ("apiextensions.k8s.io/v1", "customresourcedefinitions", "", "spec.conversion.webhook.clientConfig.service"),
    ("apiregistration.k8s.io/v1", "apiservices", "", "spec.service"),
];

pub struct Operator {
    pub owner: Owner,
    pub namespace: String,
    pub service_account: String,
    /// Whether the API server calls its pods. Then the steps fail while it is down.
    pub serves_webhooks: bool,
    /// Other pods with its ServiceAccount. Their requests count as its own.
    pub namesakes: Vec<String>,
    /// Its pod template, its images and the ConfigMaps that it mounts: what decides how it behaves.
    pub version: String,
    replicas: i64,
    template: Value,
}

fn statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten())
}

/// Kills the containers, but not the sandboxes, and returns their identifiers.
pub async fn kill_containers(cluster: &Cluster, containers: &[ContainerSummary]) -> Vec<String> {
    let ids = containers.iter().filter(|found| is_running(found) && !is_sandbox(found)).filter_map(|found| found.id.clone());
    let kill = async |id: String| cluster.docker.kill_container(&id, None).await.is_ok().then_some(id);
    // One may have exited meanwhile.
    join_all(ids.map(kill)).await.into_iter().flatten().collect()
}

async fn serves_webhooks(cluster: &Cluster, namespace: &str, template: &Value) -> Result<bool> {
    let labels = serde_json::from_value(template["metadata"]["labels"].clone())?;
    let mut services = cluster.list::<Service>(namespace).await?;
    services.retain(|service| service_selects(service, Some(&labels)));
    let is_own = |reference: &Value| {
        reference["namespace"] == namespace
            && services.iter().any(|own| own.metadata.name.as_deref() == reference["name"].as_str())
    };
    for (version, resource, hooks, service) in CALLERS {
        let all: Value = cluster.api.read(&collection(version, "", resource)).await?;
        for object in list(&all, "items") {
            let callers = if hooks.is_empty() { std::slice::from_ref(object) } else { list(object, hooks) };
            if callers.iter().any(|caller| is_own(find(caller, service))) {
                return Ok(true);
            }
        }
    }
    Ok(false)
}

impl Operator {
    /// Only reads.
    pub async fn find(cluster: &Cluster, owner: &Owner, namespace: &str) -> Result<Self> {
        let object = owner.get(cluster, namespace).await?;
        let template = object["spec"]["template"].clone();
        let service_account =
            Some(text(&template, "spec.serviceAccountName")).filter(|name| !name.is_empty()).unwrap_or("default");
        let own = Pods::all(By::Owner(owner.clone())).select(cluster, namespace).await?;
        ensure!(
            own.iter().any(is_ready),
            "{owner} has no ready pod: `{} why {namespace}/{owner}` names the cause",
            cluster.site.program
        );
        let mut namesakes =
            Pods::all(By::ServiceAccount(service_account.parse().map_err(anyhow::Error::msg)?)).names(cluster, namespace).await?;
        namesakes.retain(|name| own.iter().all(|pod| pod.metadata.name.as_ref() != Some(name)));
        let images = BTreeSet::from_iter(own.iter().flat_map(statuses).map(|status| &status.image_id));
        let mut version = format!("{template} {images:?}");
        for name in list(&template, "spec.volumes").iter().filter_map(|volume| volume["configMap"]["name"].as_str()) {
            let found = cluster.api.read::<Value>(&collection("v1", namespace, &format!("configmaps/{name}"))).await;
            version.extend(found.tolerate(&[404])?.map(|found| found["data"].to_string()));
        }
        Ok(Self {
            owner: owner.clone(),
            namespace: namespace.to_owned(),
            service_account: service_account.to_owned(),
            serves_webhooks: serves_webhooks(cluster, namespace, &template).await?,
            namesakes: namesakes.into_iter().collect(),
            version,
            replicas: object["spec"]["replicas"].as_i64().unwrap_or(1),
            template,
        })
    }

    pub fn user(&self) -> String {
        format!("{SERVICE_ACCOUNT}{}:{}", self.namespace, self.service_account)
    }

    /// Also those that are terminating.
    async fn pods(&self, clone: &Cluster) -> Result<Vec<Pod>> {
        self.owner.pods_among(clone, &self.namespace, &clone.list(&self.namespace).await?).await
    }

    async fn patch(&self, clone: &Cluster, spec: Value) -> Result<()> {
        let path = collection("apps/v1", &self.namespace, &format!("{}s/{}", self.owner.kind, self.owner.name));
        let answer = clone.writer().send(Request::new(Method::PATCH, path, json!({"spec": spec}))).await?;
        answer.success().map(drop).with_context(|| format!("cannot scale {} on the clone", self.owner))
    }

    /// Scales it to 0, and makes its next pods restart and become ready without the usual delays.
    pub async fn stop(&self, clone: &Cluster) -> Result<()> {
        let mut containers = list(&self.template, "spec.containers").to_vec();
        for probe in containers.iter_mut().filter_map(|container| container.get_mut("readinessProbe")) {
            probe["initialDelaySeconds"] = 0.into();
            probe["periodSeconds"] = 1.into();
        }
        let annotations = json!({"balsa.dev/restart-backoff-initial": "500ms", "balsa.dev/restart-backoff-max": "2s"});
        let template = json!({"metadata": {"annotations": annotations}, "spec": {"containers": containers}});
        self.patch(clone, json!({"replicas": 0, "template": template})).await?;
        let is_gone = async || {
            // Without this, a pod could use its whole grace period.
            self.kill(clone).await?;
            ensure!(self.pods(clone).await?.is_empty(), "{} keeps its pods on the clone although it was scaled to 0", self.owner);
            Ok(())
        };
        retry(STOP_LIMIT, is_gone).await
    }

    /// `leases` are those that it has written in earlier runs.
    pub async fn start(&self, clone: &Cluster, leases: &BTreeSet<String>) -> Result<()> {
        self.release_leases(clone, leases).await?;
        self.patch(clone, json!({"replicas": self.replicas})).await
    }

    /// Kills the containers of all its pods, and returns their identifiers.
    pub async fn kill(&self, clone: &Cluster) -> Result<Vec<String>> {
        let names = Vec::from_iter(self.pods(clone).await?.into_iter().filter_map(|pod| pod.metadata.name));
        let mut containers = clone.containers(&clone.pod_labels(&self.namespace)).await?;
        containers.retain(|found| names.iter().any(|name| name == label(found, "balsa.pod.name")));
        Ok(kill_containers(clone, &containers).await)
    }

    /// Spares the next leader the wait for the Lease of a dead one. No pod of the operator may run.
    pub async fn release_leases(&self, clone: &Cluster, written: &BTreeSet<String>) -> Result<()> {
        for Lease { metadata, spec, .. } in clone.list("").await? {
            let namespace = metadata.namespace.unwrap_or_default();
            let name = metadata.name.unwrap_or_default();
            let holder = spec.and_then(|spec| spec.holder_identity).unwrap_or_default();
            // A holder usually begins with the name of its pod.
            let has_own_holder = namespace == self.namespace && holder.starts_with(&format!("{}-", self.owner.name));
            if !holder.is_empty() && (has_own_holder || written.contains(&balsa_keys::place(&namespace, &name))) {
                let released = json!({"spec": {"holderIdentity": "", "leaseDurationSeconds": 1}});
                clone.writer().patch::<Lease>(&namespace, &name, &released).await.tolerate(&[404])?;
            }
        }
        Ok(())
    }

    /// Whether a pod runs without any of these containers. One that serves webhooks also has to be ready.
    pub async fn runs_without(&self, clone: &Cluster, killed: &[String]) -> Result<bool> {
        let is_new = |status: &ContainerStatus| {
            let is_killed = status.container_id.as_ref().is_some_and(|own| killed.iter().any(|id| own.ends_with(id)));
            !is_killed && status.state.as_ref().is_some_and(|state| state.running.is_some())
        };
        let runs =
            |pod: &Pod| statuses(pod).next().is_some() && statuses(pod).all(is_new) && (!self.serves_webhooks || is_ready(pod));
        Ok(self.pods(clone).await?.iter().any(runs))
    }

    /// The end of each container's log, and that of its run before.
    pub async fn logs(&self, clone: &Cluster) -> Result<String> {
        let mut all = String::new();
        for pod in self.pods(clone).await? {
            let name = pod.metadata.name.as_deref().unwrap_or_default();
            for ContainerStatus { name: container, .. } in statuses(&pod) {
                for (is_previous, title) in [(true, ", before its restart"), (false, "")] {
                    let path = format!("pods/{name}/log?container={container}&previous={is_previous}&tailLines={LOG_LINES}");
                    if let Ok(log) = clone.api.send(Request::get(collection("v1", &self.namespace, &path))).await?.success() {
                        all += &format!("--- {name}, container {container}{title}\n{}", log.text());
                    }
                }
            }
        }
        Ok(all)
    }
}
