//! One round: definitions, ConfigMaps, a rollout, a Job, a failing pod, log readers and watches; then all of it is deleted.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_process::tls::TlsIdentity;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::kills;
use super::objects::{self, LABEL};
use crate::bench::api::client::Client;

const DEFINITIONS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
const NAMESPACE: &str = "bench-day";
const CORE: &str = "/api/v1/namespaces/bench-day";
const POLL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(120);

/// The API server that a round uses.
pub struct Target<'a> {
    /// The client's identity.
    pub admin: &'a TlsIdentity,
    /// On 127.0.0.1.
    pub port: u16,
    /// Simulated kubelets serve no logs.
    pub has_logs: bool,
}

impl Target<'_> {
    async fn connect(&self) -> Result<Client> {
        Client::connect(self.admin, self.port).await.with_context(|| format!("cannot reach the API server on port {}", self.port))
    }

    /// Retries until the server is ready and has its system namespaces.
    pub async fn connect_when_ready(&self) -> Result<Client> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let attempt = async {
                let client = self.connect().await?;
                for path in ["/readyz", "/api/v1/namespaces/kube-node-lease"] {
                    client.done("GET", path, None).await?;
                }
                anyhow::Ok(client)
            };
            match attempt.await {
                Err(_) if Instant::now() < deadline => tokio::time::sleep(POLL).await,
                outcome => return outcome,
            }
        }
    }
}

/// Runs round `number`. The container `victim` is killed while the round's objects, pods and watches exist.
pub async fn run(target: &Target<'_>, number: u32, victim: Option<String>) -> Result<()> {
    let mut round = Round { client: target.connect().await?, number };
    // An interrupted run may have left objects.
    round.clean_up().await?;
    round.send("POST", "/api/v1/namespaces", json!({"metadata": {"name": NAMESPACE, "labels": {LABEL: "true"}}})).await?;
    let mut watches = JoinSet::new();
    for resource in ["pods", "configmaps", "events", "services"].repeat(2) {
        let mut watch = target.connect().await?.watch(&format!("{CORE}/{resource}?watch=true")).await?;
        watches.spawn(async move { while let Ok(Some(_)) = watch.next_line().await {} });
    }
    let worked = async {
        round.definitions().await?;
        round.config_maps().await?;
        round.workloads().await?;
        if target.has_logs {
            round.logs().await?;
        }
        if let Some(container) = victim {
            tokio::task::spawn_blocking(move || kills::kill_and_start(&container)).await??;
            round.client = target.connect_when_ready().await?;
        }
        anyhow::Ok(())
    };
    worked.await.and(round.clean_up().await).with_context(|| format!("round {number}"))
}

struct Round {
    client: Client,
    number: u32,
}

impl Round {
    async fn send(&mut self, method: &str, path: &str, body: Value) -> Result<()> {
        self.client.done(method, path, (!body.is_null()).then(|| body.to_string())).await.map(drop)
    }

    /// Polls until the answer, which may be a `Status`, satisfies `is_done`.
    async fn wait(&mut self, path: &str, is_done: impl Fn(&Value) -> bool) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let answer: Value = serde_json::from_slice(&self.client.call("GET", path, None).await?.body).unwrap_or_default();
            if is_done(&answer) {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "timeout after {TIMEOUT:?} waiting for {path}; its status: {}", answer["status"]);
            tokio::time::sleep(POLL).await;
        }
    }

    async fn definitions(&mut self) -> Result<()> {
        let groups: Vec<String> = (0..8).map(|index| format!("r{}-{index}.day.balsa.dev", self.number)).collect();
        for group in &groups {
            self.send("POST", DEFINITIONS, objects::definition(group)).await?;
        }
        for group in &groups {
            let things = format!("/apis/{group}/v1/namespaces/{NAMESPACE}/things");
            self.wait(&things, |list| list["items"].is_array()).await?;
            for index in 0..5 {
                let thing = json!({"apiVersion": format!("{group}/v1"), "kind": "Thing",
                    "metadata": {"name": format!("t{index}")}, "spec": {"field0": objects::text(group, 1000)}});
                self.send("POST", &things, thing).await?;
            }
            self.send("GET", &format!("/openapi/v3/apis/{group}/v1"), Value::Null).await?;
        }
        // What kubectl and Helm read before they apply.
        for path in ["/apis", "/openapi/v2", "/openapi/v3", "/openapi/v3/api/v1", "/openapi/v3/apis/apps/v1"] {
            self.send("GET", path, Value::Null).await?;
        }
        Ok(())
    }

    async fn config_maps(&mut self) -> Result<()> {
        let all = format!("{CORE}/configmaps");
        for (count, bytes) in [(20, 256 << 10), (100, 1 << 10)] {
            for name in (0..count).map(|index| format!("c{bytes}-{index}")) {
                let one = format!("{all}/{name}");
                for (version, (method, path)) in [("POST", &all), ("PUT", &one), ("PATCH", &one)].into_iter().enumerate() {
                    let text = objects::text(&format!("{}/{name}/{version}", self.number), bytes);
                    self.send(method, path, json!({"metadata": {"name": name}, "data": {"text": text}})).await?;
                }
            }
        }
        self.send("GET", &all, Value::Null).await
    }

    async fn workloads(&mut self) -> Result<()> {
        self.wait(&format!("{CORE}/serviceaccounts/default"), |account| account["kind"] == "ServiceAccount").await?;
        let service = json!({"metadata": {"name": "web"}, "spec": {"selector": {"app": "web"}, "ports": [{"port": 80}]}});
        self.send("POST", &format!("{CORE}/services"), service).await?;
        self.send("POST", &format!("{CORE}/pods"), objects::exiting_pod("failing", "seq 2000", 1)).await?;
        let jobs = format!("/apis/batch/v1/namespaces/{NAMESPACE}/jobs");
        let job = json!({"metadata": {"name": "job"}, "spec": {"template": objects::exiting_pod("job", "true", 0)}});
        self.send("POST", &jobs, job).await?;
        let deployments = format!("/apis/apps/v1/namespaces/{NAMESPACE}/deployments");
        let web = format!("{deployments}/web");
        for (version, method, path) in [(1, "POST", &deployments), (2, "PATCH", &web)] {
            self.send(method, path, objects::deployment(version)).await?;
            self.wait(&web, is_rolled_out).await?;
        }
        self.wait(&format!("{jobs}/job"), |job| job["status"]["succeeded"] == 1).await?;
        self.wait(&format!("{CORE}/pods/failing"), |pod| {
            balsa_api::pod::is_terminal_phase(balsa_api::cursor::text(pod, "status.phase"))
        })
        .await
    }

    async fn logs(&mut self) -> Result<()> {
        for query in ["tailLines=10", "follow=true", "timestamps=true"] {
            self.send("GET", &format!("{CORE}/pods/failing/log?{query}"), Value::Null).await?;
        }
        Ok(())
    }

    async fn clean_up(&mut self) -> Result<()> {
        let namespace: Value = serde_json::from_slice(&self.client.call("GET", CORE, None).await?.body)?;
        if namespace["kind"] == "Namespace" {
            ensure!(
                namespace["metadata"]["labels"][LABEL] == "true",
                "the namespace {NAMESPACE} exists and is not the benchmark's"
            );
            if namespace["metadata"]["deletionTimestamp"].is_null() {
                self.send("DELETE", CORE, Value::Null).await?;
            }
            self.wait(CORE, |status| status["code"] == 404).await?;
        }
        let definitions = format!("{DEFINITIONS}?labelSelector={LABEL}");
        self.send("DELETE", &definitions, Value::Null).await?;
        self.wait(&definitions, |list| list["items"].as_array().is_some_and(Vec::is_empty)).await
    }
}

fn is_rolled_out(deployment: &Value) -> bool {
    let (status, wanted) = (&deployment["status"], &deployment["spec"]["replicas"]);
    wanted.is_number()
        && status["observedGeneration"] == deployment["metadata"]["generation"]
        && ["replicas", "updatedReplicas", "availableReplicas"].iter().all(|count| status[count] == *wanted)
}
