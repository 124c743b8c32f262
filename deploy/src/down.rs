//! `down`: the processes stop, the pods' containers go; data stays unless it is to be wiped.

use anyhow::{Result, bail};
use balsa_start::needs::is_root;
use bollard::errors::Error as EngineError;
use bollard::query_parameters::{ListContainersOptionsBuilder, ListVolumesOptionsBuilder, RemoveContainerOptionsBuilder};
use clap::Args;
use futures::future::join_all;

use crate::engine::{Engine, by_label};
use crate::layout::Layout;
use crate::{cluster, command, kubeconfig, machine};

/// Flags of `down`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    #[command(flatten)]
    pub layout: Layout,
    /// Also delete the cluster's data, certificates and kubeconfig.
    #[arg(long)]
    pub wipe: bool,
}

/// Takes the cluster down.
pub fn down(options: &Options) -> Result<()> {
    let layout = &options.layout;
    layout.check()?;
    let engine = match Engine::connect() {
        Ok(engine) => Some(engine),
        // Containers and the files that belong to root can only be removed by way of the engine.
        Err(error) if !is_root() => return Err(error),
        Err(_) => None,
    };
    if let Some(engine) = &engine {
        // First the control plane and the agents: nothing may bring pods back while they are removed.
        cluster::stop(engine, layout)?;
        remove_pods(engine, layout)?;
    }
    if options.wipe {
        kubeconfig::remove_from_users(layout)?;
    }
    machine::remove_leftovers(engine.as_ref(), layout, options.wipe)?;
    eprintln!(
        "Balsa {:?} is down{}",
        layout.cluster,
        if options.wipe { " and its data is deleted".to_owned() } else { format!("; `{} up` restarts it with its data", command()) }
    );
    Ok(())
}

/// Pods outlive their agents on purpose; here their containers and volumes end with the cluster.
fn remove_pods(engine: &Engine, layout: &Layout) -> Result<()> {
    let filter = by_label("balsa.cluster", &layout.cluster);
    engine.call("cannot remove pod containers", async |api| {
        let all = ListContainersOptionsBuilder::default().all(true).filters(&filter).build();
        let ids: Vec<String> = api.list_containers(Some(all)).await?.into_iter().filter_map(|found| found.id).collect();
        let force = RemoveContainerOptionsBuilder::default().force(true).v(true).build();
        for some in ids.chunks(20) {
            for removed in join_all(some.iter().map(|id| api.remove_container(id, Some(force.clone())))).await {
                match removed {
                    Err(EngineError::DockerResponseServerError { status_code: 404 | 409, .. }) => {}
                    other => other?,
                }
            }
        }
        Ok(())
    })?;
    let held = engine.call("cannot remove pod volumes", async |api| {
        let own = ListVolumesOptionsBuilder::default().filters(&filter).build();
        let volumes = api.list_volumes(Some(own)).await?.volumes.unwrap_or_default();
        let removed = join_all(
            volumes.iter().map(|volume| api.remove_volume(&volume.name, None::<bollard::query_parameters::RemoveVolumeOptions>)),
        );
        Ok(removed.await.into_iter().filter_map(Result::err).map(|error| error.to_string()).collect::<Vec<_>>())
    })?;
    // An engine before 24 that died and came back (nodeagent/docker/src/volume.rs): empty, and a name only.
    if let Some(other) = held.iter().find(|error| !error.contains("volume has active mounts")) {
        bail!("a pod's volume cannot be removed: {other}");
    }
    if !held.is_empty() {
        eprintln!(
            "Docker reports some empty volumes as in use: `docker volume prune` removes them after Docker restarts"
        );
    }
    Ok(())
}
