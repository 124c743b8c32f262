//! Pod create → Running on a running cluster, beside `docker run` of the same image on the same engine.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::docker::engine;
use balsa_cluster::support::runtime;
use balsa_host::run;
use balsa_process::tls::TlsFiles;
use balsa_rest::{Client, Server};
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};

use super::figures::{percentile, print_line};

const IMAGE: &str = "balsa/busybox:1";
/// Where the pods are created.
pub const PODS: &str = "/api/v1/namespaces/default/pods";

/// Measures and prints. The pods are deleted again.
pub fn measure(layout: &Layout, count: u32) -> Result<()> {
    let pki = layout.state.join("pki");
    let admin = TlsFiles { ca: pki.join("ca.crt"), cert: pki.join("admin.crt"), key: pki.join("admin.key") };
    let identity = admin.load().with_context(|| format!("is a cluster up? `{} up`", balsa_cluster::command()))?;
    let api = Client::new([Server::local(&identity, layout.api_port_of(0))]).with_limit(Duration::from_secs(30));
    let runtime = runtime::new()?;
    let mut pods = Vec::new();
    let mut containers = Vec::new();
    for number in 0..count {
        // In turn, so that a noisy minute hits both.
        containers.push(docker_run(layout)?);
        pods.push(runtime.block_on(one_pod(&api, number))?);
    }
    for (what, mut sample) in [("docker-run", containers), ("pod-create-to-running", pods)] {
        sample.sort_by(f64::total_cmp);
        print_line(&json!({
            "bench": what, "image": IMAGE, "count": sample.len(), "min_ms": sample.first(),
            "p50_ms": percentile(&sample, 50.0), "p99_ms": percentile(&sample, 99.0),
        }));
    }
    Ok(())
}

fn docker_run(layout: &Layout) -> Result<f64> {
    let name = layout.container("bench-run");
    let started = Instant::now();
    run::output(&mut engine::docker(&["run", "--pull=never", "--detach", "--name", &name, IMAGE, "sleep", "1000"]))?;
    let elapsed = started.elapsed().as_secs_f64() * 1e3;
    run::output(&mut engine::docker(&["rm", "--force", &name]))?;
    Ok(elapsed)
}

/// A pod that does nothing, and terminates at once.
pub fn sleeping_pod(metadata: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": metadata,
        "spec": {"terminationGracePeriodSeconds": 0,
                 "containers": [{"name": "c", "image": IMAGE, "command": ["sleep", "1000"]}]},
    })
}

async fn one_pod(api: &Client, number: u32) -> Result<f64> {
    let name = format!("bench-{number}");
    let pod = sleeping_pod(&json!({"name": name}));
    let started = Instant::now();
    api.create("default", &pod).await.with_context(|| format!("creating {name}"))?;
    let elapsed = loop {
        let status = api.get::<Pod>("default", &name).await?.status.unwrap_or_default();
        if status.phase.as_deref() == Some("Running") {
            break started.elapsed().as_secs_f64() * 1e3;
        }
        if started.elapsed() > Duration::from_secs(60) {
            bail!("{name} is not Running after 60 s: {}", json!(status));
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    };
    api.delete::<Pod>("default", &name, None).await?;
    Ok(elapsed)
}
