//! From killing the leading scheduler of a running cluster to the next bound pod.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::disk::pki;
use balsa_cluster::docker::engine;
use balsa_cluster::support::runtime;
use balsa_host::run;
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{LIMIT, print_times, send};
use crate::bench::api::client::Client;
use crate::bench::memory::processes;
use crate::bench::pods::{PODS, sleeping_pod};

const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-scheduler";
/// Docker delays the restart of a container that ran for less than ten seconds.
const UPTIME: Duration = Duration::from_secs(11);

/// Measures and prints. Docker restarts a process that is killed from outside, but not after `docker kill`.
pub fn measure(layout: &Layout, rounds: u32) -> Result<()> {
    let runtime = runtime::new()?;
    for is_restarted in [true, false] {
        let times = (0..rounds).map(|_| runtime.block_on(outage(layout, is_restarted))).collect::<Result<_>>()?;
        print_times(&json!({"bench": "scheduler-failover", "restarted": is_restarted}), times);
    }
    Ok(())
}

async fn outage(layout: &Layout, is_restarted: bool) -> Result<Duration> {
    let client = Client::connect(&pki::admin(layout)?.1, layout.api_port_of(0)).await.context("is the cluster up?")?;
    tokio::time::sleep(UPTIME).await;
    let lease: Value = serde_json::from_slice(&client.done("GET", LEASE, None).await?)?;
    let (leader, _) =
        lease["spec"]["holderIdentity"].as_str().and_then(|id| id.rsplit_once('_')).context("no scheduler leads")?;
    let docker = |verb| run::output(&mut engine::docker(&[verb, &layout.container(leader)]));
    if is_restarted {
        // The id that an engine elsewhere reports is another process here.
        let container = run::output(&mut engine::docker(&["inspect", "--format={{.Id}}", &layout.container(leader)]))?;
        let is_in_container =
            |id| std::fs::read_to_string(format!("/proc/{id}/cgroup")).is_ok_and(|groups| groups.contains(container.trim()));
        send(Signal::KILL, processes(layout)?.into_iter().find(|(_, id)| is_in_container(*id)))?;
        return bind_pod(&client).await;
    }
    docker("kill")?;
    let time = bind_pod(&client).await;
    docker("start")?;
    time
}

async fn bind_pod(client: &Client) -> Result<Duration> {
    let (began, pod) = (Instant::now(), sleeping_pod(&json!({"generateName": "bench-"})));
    let mut pod: Value = serde_json::from_slice(&client.done("POST", PODS, Some(pod.to_string())).await?)?;
    let path = format!("{PODS}/{}", pod["metadata"]["name"].as_str().context("the pod has no name")?);
    while pod["spec"]["nodeName"].is_null() && began.elapsed() < LIMIT {
        tokio::time::sleep(Duration::from_millis(10)).await;
        pod = serde_json::from_slice(&client.done("GET", &path, None).await?)?;
    }
    let time = began.elapsed();
    client.done("DELETE", &path, None).await?;
    ensure!(time < LIMIT, "no pod was bound within {LIMIT:?} of the kill");
    Ok(time)
}
