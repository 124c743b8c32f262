//! What the engine has, as the plans take it.

use std::path::Path;

use anyhow::Result;
use balsa_api::cidr::Cidr;
use bollard::errors::Error as EngineError;
use bollard::models::{ContainerSummary, ContainerSummaryStateEnum as State};
use bollard::query_parameters::{ListContainersOptionsBuilder, ListNetworksOptions};

use super::summary::is_running;
use crate::definition::adopt::{Service, Services};
use crate::definition::layout::{Layout, MOUNT, VOLUME};
use crate::definition::owner::{self, Container, Network, STATE};
use crate::docker::engine::Engine;
use crate::support::files::resolve;

/// An entry of the engine's list.
pub(crate) fn container(found: ContainerSummary) -> Option<Container> {
    let runs = is_running(&found);
    let has_exited = matches!(found.state, Some(State::EXITED | State::DEAD | State::REMOVING));
    // Only volumes have a name.
    let has_binds = found.mounts.iter().flatten().any(|mount| mount.name.as_deref().is_none_or(str::is_empty));
    let mut labels: std::collections::BTreeMap<String, String> = found.labels.into_iter().flatten().collect();
    // Compose passes BALSA_STATE on as it was typed.
    if let Some(folder) = labels.get_mut(STATE).filter(|place| *place != VOLUME) {
        *folder = resolve(Path::new(folder)).display().to_string();
    }
    let source =
        |target| found.mounts.iter().flatten().find(|mount| mount.destination.as_deref() == Some(target))?.source.clone();
    Some(Container {
        id: found.id?,
        name: found.names?.first()?.trim_start_matches('/').to_owned(),
        labels,
        command: found.command.unwrap_or_default(),
        pki: source("/pki").map(|source| resolve(Path::new(&source))),
        state: source(MOUNT).map(Into::into),
        ports: found.ports.into_iter().flatten().filter_map(|port| port.public_port).collect(),
        runs,
        has_exited,
        has_binds,
    })
}

/// All containers, of any owner.
pub fn containers(engine: &Engine) -> Result<Vec<Container>> {
    let options = ListContainersOptionsBuilder::default().all(true).build();
    let listed = engine.call("listing containers", async |api| api.list_containers(Some(options)).await)?;
    Ok(listed.into_iter().filter_map(container).collect())
}

/// The containers of a cluster's processes, whether `up` or Compose made them.
pub fn processes(engine: &Engine, layout: &Layout) -> Result<Vec<Container>> {
    Ok(containers(engine)?.into_iter().filter(|container| container.cluster() == Some(&layout.cluster)).collect())
}

/// How these containers were started.
pub fn services<'c>(engine: &Engine, containers: impl Iterator<Item = &'c Container>) -> Result<Services> {
    let describe = |container: &Container| {
        let found = engine.call("inspecting a container", async |api| api.inspect_container(&container.id, None).await)?;
        let bindings = found.host_config.and_then(|host| host.port_bindings).unwrap_or_default();
        let port = bindings.into_values().flatten().flatten().find_map(|binding| binding.host_port?.parse().ok());
        Ok((container.service().to_owned(), Service { arguments: found.args.unwrap_or_default(), port }))
    };
    containers.map(describe).collect()
}

/// The owner of the network that has this cluster's network name; `None` if there is none.
pub fn network(engine: &Engine, layout: &Layout, has_containers: bool) -> Result<Option<Network>> {
    engine.call("inspecting the network", async |api| match api.inspect_network(&layout.network(), None).await {
        Ok(found) => Ok(Some(owner::network(&found.labels.into_iter().flatten().collect(), has_containers))),
        Err(EngineError::DockerResponseServerError { status_code: 404, .. }) => Ok(None),
        Err(error) => Err(error),
    })
}

/// The subnets of all networks, each with its network's name.
pub fn subnets(engine: &Engine) -> Result<Vec<(String, Cidr)>> {
    let mut all = Vec::new();
    for network in engine.call("listing networks", async |api| api.list_networks(None::<ListNetworksOptions>).await)? {
        let ranges = network
            .ipam
            .and_then(|ipam| ipam.config)
            .into_iter()
            .flatten()
            .filter_map(|config| config.subnet?.parse::<Cidr>().ok());
        all.extend(ranges.map(|range| (network.name.clone().unwrap_or_default(), range)));
    }
    Ok(all)
}
