//! The containers of a cluster: what they are ([`spec`]), as the Docker Engine is told ([`body`]), which of those that are there
//! have to change ([`plan`]), and doing it.
//!
//! The engine is spoken to directly: no docker or compose program has to be there. The containers carry compose's labels all the
//! same, so that `docker compose -f deploy/compose.yaml ps`, `logs` or `restart` know them.

pub mod body;
pub mod cni;
pub mod dual_stack;
pub mod plan;
pub mod spec;

use anyhow::{Context as _, Result};
use bollard::errors::Error as EngineError;
use bollard::models::{ContainerSummaryStateEnum, Ipam, IpamConfig, NetworkCreateRequest};
use bollard::query_parameters::{
    CreateContainerOptionsBuilder, ListContainersOptionsBuilder, RemoveContainerOptionsBuilder, StopContainerOptionsBuilder,
};
use futures::future::{join_all, try_join_all};

use crate::engine::{Engine, by_label};
use crate::layout::Layout;
use body::{CONFIG, PROJECT, SERVICE};
use plan::{Change, Present, Wanted};

/// Seconds that a process gets to end by itself.
const GRACE: i32 = 10;

/// Makes and starts what is missing, replaces what has changed. Returns how many containers were made.
pub fn start(engine: &Engine, layout: &Layout) -> Result<usize> {
    let images = image_ids(engine, layout)?;
    let state = layout.state_dir()?;
    let wanted: Vec<Wanted> = spec::containers(layout)
        .iter()
        .map(|container| {
            let image = images.iter().find(|(name, _)| *name == container.image).map_or("", |(_, id)| id);
            body::wanted(container, layout, &state, &engine.socket, image)
        })
        .collect();
    let present = present(engine, layout)?;
    make_network(engine, layout)?;
    let changes = plan::plan(&wanted, &present);
    let made = changes.iter().filter(|change| matches!(change, Change::Create(_))).count();
    engine.call("cannot start the containers", async |api| {
        let removed: Vec<String> = changes.iter().filter_map(Change::removed).collect();
        remove_in_order(api, present.iter().filter(|container| removed.contains(&container.id))).await?;
        let create = |wanted: &Wanted| {
            let options = CreateContainerOptionsBuilder::default().name(&wanted.name).build();
            let body = wanted.body.clone();
            async move { api.create_container(Some(options), body).await }
        };
        try_join_all(changes.iter().filter_map(|change| change.created(&wanted)).map(create)).await?;
        let (all, create) = (&wanted, &create);
        let start = |name| async move {
            let started = api.start_container(name, None).await;
            let known = all.iter().find(|wanted| wanted.name == name);
            match (started, known) {
                (Err(error), Some(wanted)) if is_left_behind(&error) => {
                    stop_and_remove(api, name).await?;
                    create(wanted).await?;
                    api.start_container(name, None).await
                }
                (started, _) => started,
            }
        };
        try_join_all(changes.iter().filter_map(|change| change.started(&wanted)).map(start)).await?;
        Ok(())
    })?;
    Ok(made)
}

/// An engine that was ended before its containers may believe for ever that one still runs, and then never starts it again. Another
/// container in its place starts.
fn is_left_behind(error: &EngineError) -> bool {
    matches!(error, EngineError::DockerResponseServerError { message, .. } if message.contains("task") && message.contains("already exists"))
}

/// Stops and removes every container of the cluster and its network.
pub fn stop(engine: &Engine, layout: &Layout) -> Result<()> {
    let present = present(engine, layout)?;
    let network = body::network(layout);
    engine.call("cannot stop the containers", async |api| {
        remove_in_order(api, present.iter()).await?;
        ignore_missing(api.remove_network(&network).await)
    })
}

/// Goes on after an error, and returns the first.
async fn remove_in_order(api: &bollard::Docker, containers: impl Iterator<Item = &Present>) -> Result<(), EngineError> {
    let mut results = Vec::new();
    for wave in plan::stop_waves(containers) {
        results.extend(join_all(wave.iter().map(|container| stop_and_remove(api, &container.id))).await);
    }
    results.into_iter().collect()
}

async fn stop_and_remove(api: &bollard::Docker, id: &str) -> Result<(), EngineError> {
    let patience = StopContainerOptionsBuilder::default().t(GRACE).build();
    ignore_missing(api.stop_container(id, Some(patience)).await)?;
    let force = RemoveContainerOptionsBuilder::default().force(true).v(true).build();
    match api.remove_container(id, Some(force)).await {
        // Another call is at it.
        Err(EngineError::DockerResponseServerError { status_code: 409, .. }) => Ok(()),
        other => ignore_missing(other),
    }
}

fn ignore_missing(result: Result<(), EngineError>) -> Result<(), EngineError> {
    match result {
        Err(EngineError::DockerResponseServerError { status_code: 304 | 404, .. }) => Ok(()),
        other => other,
    }
}

/// What the engine has of this cluster, whichever way it was made.
fn present(engine: &Engine, layout: &Layout) -> Result<Vec<Present>> {
    let filter = by_label(PROJECT, &layout.cluster);
    let options = ListContainersOptionsBuilder::default().all(true).filters(&filter).build();
    let listed = engine.call("listing containers", async |api| api.list_containers(Some(options)).await)?;
    let present = listed.into_iter().filter_map(|found| {
        let labels = found.labels.unwrap_or_default();
        // Without a service it is none of compose's, whatever its project is called.
        labels.get(SERVICE)?;
        Some(Present {
            id: found.id?,
            name: found.names?.first()?.trim_start_matches('/').to_owned(),
            config: labels.get(CONFIG).cloned().unwrap_or_default(),
            runs: found.state == Some(ContainerSummaryStateEnum::RUNNING),
        })
    });
    Ok(present.collect())
}

fn image_ids(engine: &Engine, layout: &Layout) -> Result<Vec<(String, String)>> {
    let mut names: Vec<String> = spec::containers(layout).into_iter().map(|container| container.image).collect();
    names.sort();
    names.dedup();
    let found = engine.call("images", async |api| try_join_all(names.iter().map(|name| api.inspect_image(name))).await)?;
    names
        .into_iter()
        .zip(found)
        .map(|(name, found)| found.id.map(|id| (name, id)).context("an image without an identifier"))
        .collect()
}

fn make_network(engine: &Engine, layout: &Layout) -> Result<()> {
    let name = body::network(layout);
    engine.call("cannot create the network", async |api| {
        if api.inspect_network(&name, None).await.is_ok() {
            return Ok(());
        }
        let subnet = dual_stack::subnet(layout).map(|subnet| IpamConfig { subnet: Some(subnet), ..IpamConfig::default() });
        let request = NetworkCreateRequest {
            name: name.clone(),
            driver: Some("bridge".to_owned()),
            labels: Some(body::network_labels(layout)),
            enable_ipv6: layout.dual_stack.then_some(true),
            ipam: subnet.map(|subnet| Ipam { config: Some(vec![subnet]), ..Ipam::default() }),
            ..NetworkCreateRequest::default()
        };
        api.create_network(request).await.map(drop)
    })
}
