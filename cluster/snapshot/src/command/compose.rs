//! Restoring a cluster of Compose. Its containers are stopped and started, not replaced, so that it stays Compose's.

use anyhow::Result;
use balsa_cluster::containers::plan::stop_waves;
use balsa_cluster::containers::{self, POD_STOPPER, pods, present};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::owner::Container;
use balsa_cluster::docker::engine::{Engine, ignore_missing};
use futures::future::try_join_all;

/// Whether Compose runs the cluster with these containers.
pub fn is_running<'c>(mut own: impl Iterator<Item = &'c Container>) -> bool {
    own.any(|container| container.service() == POD_STOPPER && container.runs)
}

/// Without the service `pods`, which keeps an attached `docker compose up` from returning.
fn services(engine: &Engine, layout: &Layout) -> Result<Vec<Container>> {
    let mut names = layout.services();
    // It writes the kubeconfig, which needs the restored keys.
    names.push(balsa_cluster::compose::CERTIFICATES.to_owned());
    let mut all = present::processes(engine, layout)?;
    all.retain(|container| names.iter().any(|name| name == container.service()));
    Ok(all)
}

pub fn stop(engine: &Engine, layout: &Layout) -> Result<()> {
    let all = containers::as_present(services(engine, layout)?);
    for (index, wave) in stop_waves(all.iter()).into_iter().enumerate() {
        engine.call("cannot stop the containers", async |api| {
            try_join_all(
                wave.iter().map(async |container| ignore_missing(api.stop_container(&container.id, None).await.map(drop))),
            )
            .await
        })?;
        // The agents are in the first wave.
        if index == 0 {
            pods::remove_all(engine, layout, None, pods::NONE)?;
        }
    }
    Ok(())
}

pub fn start(engine: &Engine, layout: &Layout) -> Result<()> {
    let all = containers::as_present(services(engine, layout)?);
    for wave in stop_waves(all.iter()).into_iter().rev() {
        engine.call("cannot start the containers", async |api| {
            try_join_all(
                wave.iter().map(async |container| ignore_missing(api.start_container(&container.id, None).await.map(drop))),
            )
            .await
        })?;
    }
    Ok(())
}
