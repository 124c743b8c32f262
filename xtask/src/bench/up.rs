//! `bench up`: a new default cluster with its images present, beside as many empty containers, and beside an earlier release.

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};
use balsa_cluster::docker::engine::{self, Engine, force_remove};
use balsa_host::run;
use bollard::models::{ContainerCreateBody, HostConfig, NetworkCreateRequest};
use futures::future::join_all;
use serde_json::json;

use super::figures::print_line;
use crate::program;

/// Measures and prints.
pub fn measure(program: &Path, baseline: Option<&Path>, rounds: u32) -> Result<()> {
    let name = format!("balsa-bench-up-{}", std::process::id());
    let sides = Vec::from_iter(baseline.map(|baseline| ("baseline", baseline)).into_iter().chain([("balsa", program)]));
    for round in 0..rounds {
        let print = |system: &str, seconds: f64, containers: usize| {
            print_line(&json!({"bench": "up", "system": system, "round": round, "seconds": seconds, "containers": containers}));
        };
        let mut count = 0;
        for (system, program) in &sides {
            // This makes the images. Two releases share some of their names, and replace each other's.
            if round == 0 || baseline.is_some() {
                new_cluster(program, &name)?;
            }
            let (seconds, containers) = new_cluster(program, &name)?;
            print(system, seconds, containers);
            count = containers;
        }
        print("docker", empty_containers(&name, count)?, count);
    }
    Ok(())
}

/// Returns the seconds of `up` and the number of its containers. The cluster is deleted again.
fn new_cluster(program: &Path, name: &str) -> Result<(f64, usize)> {
    let program = std::path::absolute(program)?;
    let folder = tempfile::tempdir()?;
    // With RUST_BACKTRACE, the first error that a static program handles takes 0.2 s to sort its unwind tables.
    let balsa =
        |words: &[&str]| run::output(program::in_folder(&program, folder.path(), name).env_remove("RUST_BACKTRACE").args(words));
    let started = Instant::now();
    let up = balsa(&["up"]);
    let seconds = started.elapsed().as_secs_f64();
    let running = run::output(&mut engine::docker(&["ps", "--quiet", &format!("--filter=name={name}-")]));
    let down = balsa(&["down", "--wipe", "--grace=0"]);
    up.and(down)?;
    let containers = running?.lines().count();
    ensure!(containers > 0, "`up` succeeded, but no container is named {name}-…");
    Ok((seconds, containers))
}

/// The seconds for a network and `count` containers in it, all at once. They have no ports and no volumes.
fn empty_containers(network: &str, count: usize) -> Result<f64> {
    let body = ContainerCreateBody {
        image: Some("balsa/pause:1".to_owned()),
        host_config: Some(HostConfig { network_mode: Some(network.to_owned()), ..HostConfig::default() }),
        ..ContainerCreateBody::default()
    };
    Engine::connect()?.call("starting empty containers", async |api| {
        let started = Instant::now();
        api.create_network(NetworkCreateRequest { name: network.to_owned(), ..NetworkCreateRequest::default() }).await?;
        let created = join_all((0..count).map(|_| api.create_container(None, body.clone()))).await;
        let ids = Vec::from_iter(created.iter().flatten().map(|container| container.id.clone()));
        let starts = join_all(ids.iter().map(|id| api.start_container(id, None))).await;
        let seconds = started.elapsed().as_secs_f64();

        let removals = join_all(ids.iter().map(|id| force_remove(api, id))).await;
        api.remove_network(network).await?;
        let starts = starts.into_iter().map(|result| result.map(drop));
        for result in created.into_iter().map(|result| result.map(drop)).chain(starts).chain(removals) {
            result?;
        }
        Ok(seconds)
    })
}
