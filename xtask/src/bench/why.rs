//! How long `why` takes in a large cluster, beside kubectl's listing of the same pods. All pods are in one namespace, in
//! Deployments with a Service each; of ten applications, one lacks a ConfigMap and one has a typo in its Service's selector.
//!
//! The benchmark writes the statuses of nodes and pods itself: agents for 10,000 pods would leave two cores no time for anything else.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_host::run;
use balsa_process::tls::TlsFiles;
use balsa_tests::Background;
use serde_json::{Value, json};

use super::api::client::Client;
use super::figures::{percentile, print_line};
use crate::program::isolate;

const REPLICAS: usize = 10;
/// Applications that are started at a time.
const BATCH: usize = 50;
const PODS_PER_NODE: usize = 100;
const PORT: &str = "16943";
const GRPC_PORT: &str = "16944";
const HEARTBEAT: Duration = Duration::from_secs(10);
const PATIENCE: Duration = Duration::from_secs(900);
const QUESTIONS: [&str; 6] = [
    "why deployment/app-0",
    "why service/app-1",
    "why service/app-2",
    "why service/app-2 --from deployment/app-3",
    "story deployment/app-0",
    "why",
];

fn application(number: usize) -> [Value; 2] {
    let name = format!("app-{number}");
    let mut container = json!({"name": "app", "image": "web:1", "ports": [{"containerPort": 8080}]});
    if number.is_multiple_of(10) {
        container["envFrom"] = json!([{"configMapRef": {"name": name}}]);
    }
    let spec = json!({"containers": [container], "nodeSelector": {"bench": "why"}});
    let template = json!({"metadata": {"labels": {"app": name}}, "spec": spec});
    let selector = if number % 10 == 1 { format!("{name}x") } else { name.clone() };
    [
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
            "spec": {"replicas": REPLICAS, "selector": {"matchLabels": {"app": name}}, "template": template}}),
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
            "spec": {"selector": {"app": selector}, "ports": [{"port": 80, "targetPort": 8080}]}}),
    ]
}

fn kubectl(state: &Path, words: &str) -> Command {
    let mut command = Command::new("kubectl");
    command.arg("--kubeconfig").arg(state.join("kubeconfig")).args(words.split(' '));
    command
}

fn wait_until(what: &str, holds: impl FnMut() -> bool) -> Result<()> {
    ensure!(balsa_host::wait::until(PATIENCE, Duration::from_secs(2), holds), "timed out waiting for {what}");
    Ok(())
}

/// Milliseconds. `why` exits with 3 when it lists problems.
fn timed(command: &mut Command) -> Result<f64> {
    let started = Instant::now();
    let status = command.stdout(Stdio::null()).status()?;
    ensure!(matches!(status.code(), Some(0 | 3)), "{command:?} failed with {status}");
    Ok(started.elapsed().as_secs_f64() * 1e3)
}

fn node(number: usize) -> Value {
    let room = json!({"cpu": "4", "memory": "32Gi", "pods": "110"});
    let ready =
        json!({"type": "Ready", "status": "True", "lastHeartbeatTime": jiff::Timestamp::now().strftime("%FT%TZ").to_string()});
    json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": format!("bench-{number}"), "labels": {"bench": "why"}},
        "status": {"capacity": room, "allocatable": room, "conditions": [ready]}})
}

async fn heartbeats(client: Client, nodes: usize) -> Result<()> {
    loop {
        tokio::time::sleep(HEARTBEAT).await;
        for number in 0..nodes {
            client.done("PATCH", &format!("/api/v1/nodes/bench-{number}/status"), Some(node(number).to_string())).await?;
        }
    }
}

/// What its node would report.
fn status(pod: &Value, number: usize) -> Value {
    let missing = pod["spec"]["containers"][0]["envFrom"][0]["configMapRef"]["name"].as_str();
    let (phase, ready, state) = match missing {
        Some(name) => (
            "Pending",
            "False",
            json!({"waiting": {"reason": "CreateContainerConfigError", "message": format!("configmap {name:?} not found")}}),
        ),
        None => ("Running", "True", json!({"running": {"startedAt": pod["metadata"]["creationTimestamp"]}})),
    };
    let condition =
        |kind, status| json!({"type": kind, "status": status, "lastTransitionTime": pod["metadata"]["creationTimestamp"]});
    json!({"status": {
        "phase": phase, "podIP": format!("10.1.{}.{}", number / 250, number % 250 + 1),
        "conditions": [condition("PodScheduled", "True"), condition("Ready", ready)],
        "containerStatuses": [{"name": "app", "image": "web:1", "imageID": "", "ready": missing.is_none(), "restartCount": 0, "state": state}],
    }})
}

async fn populate(client: Client, applications: usize) -> Result<()> {
    const PODS: &str = "/api/v1/namespaces/default/pods";
    let (mut started, deadline) = (0, Instant::now() + PATIENCE);
    for first in (0..applications).step_by(BATCH) {
        let end = applications.min(first + BATCH);
        for [deployment, service] in (first..end).map(application) {
            client.done("POST", "/apis/apps/v1/namespaces/default/deployments", Some(deployment.to_string())).await?;
            client.done("POST", "/api/v1/namespaces/default/services", Some(service.to_string())).await?;
        }
        while started < end * REPLICAS {
            ensure!(Instant::now() < deadline, "timed out waiting for the pods");
            tokio::time::sleep(Duration::from_millis(500)).await;
            let scheduled = client.done("GET", &format!("{PODS}?fieldSelector=spec.nodeName!=,status.podIP="), None).await?;
            let scheduled: Value = serde_json::from_slice(&scheduled)?;
            let writes = scheduled["items"].as_array().into_iter().flatten().map(|pod| {
                let (client, path) =
                    (client.clone(), format!("{PODS}/{}/status", pod["metadata"]["name"].as_str().unwrap_or_default()));
                let body = status(pod, started).to_string();
                started += 1;
                async move { client.done("PATCH", &path, Some(body)).await }
            });
            futures::future::try_join_all(Vec::from_iter(writes)).await?;
        }
    }
    Ok(())
}

fn measure_one(program: &Path, pods: usize, rounds: u32) -> Result<()> {
    let (folder, applications) = (tempfile::tempdir()?, (pods / REPLICAS).max(10));
    let (state, nodes) = (folder.path().join("state"), (applications * REPLICAS).div_ceil(PODS_PER_NODE));
    let mut dev = Command::new(program);
    dev.args(["dev", "--port", PORT, "--grpc-port", GRPC_PORT, "--state"]).arg(&state);
    let _dev = dev.env("RUST_LOG", "error").stdout(Stdio::null()).spawn().map(Background)?;
    wait_until("the cluster", || run::output(&mut kubectl(&state, "get serviceaccount default")).is_ok())?;
    let pki = state.join("pki");
    let admin = TlsFiles { ca: pki.join("ca.crt"), cert: pki.join("admin/tls.crt"), key: pki.join("admin/tls.key") };
    // With threads of its own, so that the heartbeats go on.
    let runtime = tokio::runtime::Runtime::new()?;
    runtime.block_on(async {
        let client = Client::connect(&admin.load()?, PORT.parse()?).await?;
        for number in 0..nodes {
            client.done("POST", "/api/v1/nodes", Some(node(number).to_string())).await?;
        }
        tokio::spawn(heartbeats(client.clone(), nodes));
        populate(client, applications).await
    })?;
    wait_until("the Deployments", || {
        let ready = run::output(&mut kubectl(&state, "get deployments -o jsonpath={.items[*].status.readyReplicas}"));
        let ready = ready.unwrap_or_default().split(' ').filter_map(|count| count.trim().parse::<usize>().ok()).sum::<usize>();
        ready == (applications - applications.div_ceil(10)) * REPLICAS
    })?;
    // The last Events and endpoints are written meanwhile.
    std::thread::sleep(Duration::from_secs(20));
    let balsa = |question: &str| {
        let mut command = Command::new(program);
        isolate(&mut command).args(question.split(' ')).args(["--api-port", PORT, "--state"]).arg(&state);
        command
    };
    let survey: Value = serde_json::from_slice(&balsa("why -o json").output()?.stdout).context("the list of problems")?;
    let problems = survey["findings"].as_array().into_iter().flatten().filter(|finding| finding["severity"] == "problem");
    let mut by_rule: BTreeMap<&str, usize> = BTreeMap::new();
    problems.for_each(|finding| *by_rule.entry(finding["rule"].as_str().unwrap_or_default()).or_default() += 1);
    let median = |command: &mut Command| {
        let mut times = (0..rounds).map(|_| timed(command)).collect::<Result<Vec<f64>>>()?;
        times.sort_by(f64::total_cmp);
        anyhow::Ok(percentile(&times, 50.0).round())
    };
    let peer = median(&mut kubectl(&state, "get pods -A -o json"))?;
    for question in QUESTIONS {
        let own = median(&mut balsa(question))?;
        print_line(&json!({
            "bench": "why", "pods": applications * REPLICAS, "problems": by_rule, "question": question, "ms": own, "kubectl_ms": peer,
            "ratio": (own / peer * 100.0).round() / 100.0,
        }));
    }
    Ok(())
}

/// Measures with this many pods, and with ten times as many.
pub fn measure(program: &Path, pods: usize, rounds: u32) -> Result<()> {
    [pods, 10 * pods].into_iter().try_for_each(|pods| measure_one(program, pods, rounds))
}
