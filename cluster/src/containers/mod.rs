//! The containers of a cluster: their specification ([`spec`]), the requests that create them ([`body`]), which existing
//! ones have to change ([`plan`]), and applying those changes.
//!
//! The engine is spoken to directly: no docker or compose program has to be there. The containers carry compose's labels all the
//! same, so that `docker compose -f deploy/compose.yaml ps`, `logs` or `restart` know them.

pub mod audit;
pub mod body;
pub mod cni;
pub mod dual_stack;
pub mod faults;
pub mod kind_network;
pub mod plan;
pub mod pods;
pub mod present;
mod private_files;
pub mod spec;
pub mod summary;

use std::cell::{Cell, OnceCell};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow};
use balsa_api::cidr::Cidr;
use balsa_engine::Api;
use balsa_terminal::say;
use bollard::errors::Error as EngineError;
use bollard::models::{Ipam, IpamConfig, NetworkCreateRequest};
use bollard::query_parameters::{CreateContainerOptionsBuilder, StopContainerOptionsBuilder};
use futures::future::join_all;
use futures::stream::{self, StreamExt as _};

use crate::definition::components::service_of;
use crate::definition::layout::Layout;
use crate::definition::machine::STORE_CLIENT;
use crate::definition::owner::{CONFIG, Container, Network, POD_CLUSTER};
use crate::docker::engine::{Engine, force_remove, ignore_missing, network_options};
use crate::docker::{images, probe};
use crate::plan::Stores;
use plan::{Change, Present, Wanted};

/// Compose's service that stops the pods when it gets its own stop signal. `up` and `down` give it none.
pub const POD_STOPPER: &str = "pods";
/// The container that stops the pods if that service is killed.
pub const STANDBY: &str = "pods-standby";
/// Seconds that a process gets to end by itself.
const GRACE: i32 = 10;

/// The time in which the engine sends the signals of a wave of kills.
const KILLS_ARRIVE: Duration = Duration::from_millis(150);

/// Or one for each core. More are no faster, and would delay the containers that others wait for.
const STARTS_AT_ONCE: usize = 4;

/// An error: the engine cannot give the cluster something that seemed free.
#[derive(Debug)]
pub enum Taken {
    /// `spelling` is the flag as the user has written it.
    Port {
        flag: &'static str,
        spelling: String,
        port: u16,
        message: String,
    },
    Subnet {
        range: Cidr,
        message: String,
    },
}

/// Whether an engine's error says that it lacks the right to a port.
fn is_privileged(port: u16, message: &str) -> bool {
    port < 1024 && ["permission denied", "privileged", "not allowed"].iter().any(|phrase| message.contains(phrase))
}

impl std::fmt::Display for Taken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Port { spelling: flag, port, message, .. } if is_privileged(*port, message) => write!(
                f,
                "the engine may not publish port {port} on 127.0.0.1, because it is below 1024: choose a higher {flag}. With Docker \
                 Desktop, you can instead allow privileged port mapping in its settings, or publish a node's port on the address \
                 0.0.0.0 (kind's listenAddress), which opens it to your network ({message})"
            ),
            Self::Port { spelling: flag, port, message, .. } => {
                write!(f, "the engine cannot publish port {port}: stop what uses it there, or choose another {flag} ({message})")
            }
            Self::Subnet { range, message } => write!(f, "another network has {range}: choose another --node-cidr ({message})"),
        }
    }
}

/// Makes and starts what is missing, replaces what has changed. Returns how many containers were made.
pub fn start(engine: &Engine, layout: &Layout, stores: &Stores) -> Result<usize> {
    converge(engine, layout, Some(stores), |_| true)
}

/// The same for one service. Without `stores`, its container is removed.
pub fn set_service(engine: &Engine, layout: &Layout, stores: Option<&Stores>, service: &str) -> Result<()> {
    converge(engine, layout, stores, |name| name == layout.container(service)).map(drop)
}

/// The engine finishes the calls of a command that was killed. Where those are in the way, it is looked at again.
pub fn retrying<T>(attempt: impl Fn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + Duration::from_secs(20);
    let is_conflict = |error: &anyhow::Error| {
        matches!(error.downcast_ref(), Some(EngineError::DockerResponseServerError { status_code: 403 | 404 | 409, .. }))
    };
    loop {
        match attempt() {
            Err(error) if is_conflict(&error) && Instant::now() < deadline => std::thread::sleep(Duration::from_millis(500)),
            result => return result,
        }
    }
}

fn converge(engine: &Engine, layout: &Layout, stores: Option<&Stores>, includes: impl Fn(&str) -> bool) -> Result<usize> {
    let subpaths = engine.block_on(async |api| api.has_subpaths());
    let specified = |stores| spec::containers_with(layout, stores, &images::own_tag(), subpaths);
    let mut containers = stores.map(specified).unwrap_or_default();
    containers.retain(|container| includes(&layout.container(&container.service)));
    let existing = present::processes(engine, layout)?;
    let mounts_root = containers.iter().any(|container| container.host_processes) && probe::needs_root_mount(engine, &existing)?;
    let lacks = engine.lacks.get_or_init(|| probe::recorded(existing.iter()));
    let fitted = |container: spec::Container| container.with_root(mounts_root.then_some("/")).on_engine(lacks);
    let containers = Vec::from_iter(containers.into_iter().map(fitted));
    let describe = |container: &spec::Container| {
        let image = engine.image_id(&container.image).with_context(|| format!("the image {} is missing", container.image))?;
        // A process reads its certificate when it starts.
        let certificate =
            |name: &str| std::fs::read_to_string(layout.state.join("pki").join(name).join("tls.crt")).unwrap_or_default();
        let of_etcd = if container.uses_users_etcd() { certificate(STORE_CLIENT) } else { String::new() };
        Ok(body::wanted(container, layout, &[image, certificate(&container.service), of_etcd].concat()))
    };
    let wanted = containers.iter().map(describe).collect::<Result<Vec<Wanted>>>()?;
    retrying(|| {
        let mut present = as_present(present::processes(engine, layout)?);
        present.retain(|container| includes(&container.name));
        if layout.machine.is_none() {
            make_network(engine, layout).map_err(|error| explain_subnet(engine, layout, error))?;
            kind_network::make(engine, layout)?;
        }
        apply(engine, &wanted, &present)
    })
    .map_err(|error| explain_port(layout, error))
}

/// A port that is free here may be taken on the engine's machine. Engines name its address in their message.
fn explain_port(layout: &Layout, error: anyhow::Error) -> anyhow::Error {
    let Some(EngineError::DockerResponseServerError { message, .. }) = error.downcast_ref() else { return error };
    let named =
        message.split("127.0.0.1:").skip(1).find_map(|rest| rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok());
    match layout.flagged_ports().into_iter().find(|(_, port)| Some(*port) == named) {
        Some((flag, port)) => {
            anyhow!(Taken::Port { flag, spelling: layout.kind_file.spelling(flag).to_owned(), port, message: message.clone() })
        }
        None => error,
    }
}

/// Another command may have created a network since the subnet was chosen.
fn explain_subnet(engine: &Engine, layout: &Layout, error: anyhow::Error) -> anyhow::Error {
    let Some(range) = layout.node_cidr.as_ref().and_then(|text| text.parse().ok()) else { return error };
    let networks = present::subnets(engine).unwrap_or_default();
    if networks.iter().any(|(name, other)| *name != layout.network() && other.overlaps(range)) {
        return anyhow!(Taken::Subnet { range, message: format!("{error:#}") });
    }
    error
}

fn apply(engine: &Engine, wanted: &[Wanted], present: &[Present]) -> Result<usize> {
    let changes = plan::plan(wanted, present);
    let made = changes.iter().filter(|change| matches!(change, Change::Create(_))).count();
    engine.call("cannot start the containers", async |api| {
        let removed: Vec<String> = changes.iter().filter_map(Change::removed).collect();
        remove_in_order(api, present.iter().filter(|container| removed.contains(&container.id))).await?;
        // After an error no further container is begun, but those under way are awaited: the caller may remove them all next.
        let failure = OnceCell::new();
        let starts = plan::start_order(&changes, wanted).into_iter().take_while(|_| failure.get().is_none());
        let start = async |(container, is_new)| {
            if let Err(error) = start_one(api, container, is_new).await {
                failure.set(error).ok();
            }
        };
        let cores = usize::try_from(engine.info.ncpu.unwrap_or_default()).unwrap_or_default();
        stream::iter(starts).for_each_concurrent(cores.max(STARTS_AT_ONCE), &start).await;
        failure.into_inner().map_or(Ok(()), Err)
    })?;
    Ok(made)
}

async fn start_one(api: &Api, container: &Wanted, is_new: bool) -> Result<(), EngineError> {
    let Wanted { name, body, .. } = container;
    let create = || api.create_container(Some(CreateContainerOptionsBuilder::default().name(name).build()), body.clone());
    // A command that was killed may have created the container, and not connected it.
    let start = async || {
        if let Some(second) = &container.second_network {
            kind_network::connect(api, name, second).await?;
        }
        api.start_container(name, None).await.map(drop)
    };
    if is_new {
        create().await?;
    }
    match start().await {
        Err(error) if is_left_behind(&error) => {
            stop_and_remove(api, name).await?;
            create().await?;
            start().await
        }
        started => started,
    }
}

/// Starts the containers that have exited since [`start`] saw them run: a killed `down` may still have been stopping them.
pub fn revive(engine: &Engine, layout: &Layout) -> Result<()> {
    for container in present::processes(engine, layout)?.iter().filter(|container| !container.runs) {
        // One that keeps exiting is reported by the wait for it.
        engine.call("starting a container", async |api| api.start_container(&container.id, None).await).ok();
    }
    Ok(())
}

/// An engine that was ended before its containers may believe for ever that one still runs, and then never starts it again. Another
/// container in its place starts.
fn is_left_behind(error: &EngineError) -> bool {
    matches!(error, EngineError::DockerResponseServerError { message, .. } if message.contains("task") && message.contains("already exists"))
}

/// Stops and removes every container of the cluster, and its network.
pub fn stop(engine: &Engine, layout: &Layout, grace: pods::Grace<'_>) -> Result<()> {
    let is_removing_network = Cell::new(false);
    let stopped = retrying(|| {
        is_removing_network.set(false);
        let network = present::network(engine, layout, !present::processes(engine, layout)?.is_empty())?;
        remove_with_pods(engine, layout, grace, |_| true)?;
        is_removing_network.set(true);
        if network == Some(Network::Ours) { remove_network(engine, layout) } else { Ok(()) }
    });
    // Docker can miscount a network's endpoints, and counts them again only when it starts.
    if let Err(error) = &stopped
        && is_removing_network.get()
        && let Some(EngineError::DockerResponseServerError { status_code: 403, message }) = error.downcast_ref()
    {
        say!("the network {} stays; restart Docker to be able to remove it: {message}", layout.network());
        return Ok(());
    }
    stopped
}

/// For a restore: [`stop`] without a grace period, but the network and the nodes' places in it stay. They hold nothing of the state.
pub fn stop_processes(engine: &Engine, layout: &Layout) -> Result<()> {
    retrying(|| remove_with_pods(engine, layout, pods::NONE, |container| plan::role(&container.name) != "net"))
}

fn remove_with_pods(engine: &Engine, layout: &Layout, grace: pods::Grace<'_>, includes: fn(&Present) -> bool) -> Result<()> {
    faults::heal(engine, layout)?;
    let mut present = as_present(present::processes(engine, layout)?);
    present.retain(includes);
    // Without agents nothing restarts the pods, which keep their network and the API while they terminate.
    let [clients, services, stores] = plan::stop_waves(present.iter());
    engine.call("cannot stop the containers", async |api| remove_in_order(api, clients.into_iter()).await)?;
    pods::remove_all(engine, layout, None, grace)?;
    engine.call("cannot stop the containers", async |api| remove_in_order(api, services.into_iter().chain(stores)).await)
}

/// For a cluster that is about to be deleted: kills and removes its containers, which is quicker than [`stop`]. That has to follow,
/// and reports what is left.
pub fn kill(engine: &Engine, layout: &Layout) -> Result<()> {
    faults::heal(engine, layout)?;
    let mut all = present::containers(engine)?;
    all.retain(|container| container.cluster() == Some(&layout.cluster) || container.label(POD_CLUSTER) == layout.cluster);
    // As in [`plan::stop_waves`], no client may outlive its service for long.
    let is_service = |container: &Container| {
        container.cluster().is_some() && ["store", "apiserver", "observer"].contains(&service_of(container.service()))
    };
    let (services, clients): (Vec<_>, Vec<_>) = all.into_iter().partition(is_service);
    engine.block_on(async |api| {
        // A forced removal on Podman would wait for the container's grace period.
        let remove = async |container: &Container| {
            api.kill_container(&container.id, None).await.ok();
            force_remove(api, &container.id).await.ok();
        };
        // A kill returns only when the container has left its networks, long after its process has ended.
        let later = async {
            tokio::time::sleep(KILLS_ARRIVE).await;
            join_all(services.iter().map(&remove)).await
        };
        futures::join!(join_all(clients.iter().map(&remove)), later);
    });
    Ok(())
}

/// Stops and removes these containers of a cluster.
pub fn remove<'c>(engine: &Engine, containers: impl Iterator<Item = &'c Container>) -> Result<()> {
    let present = as_present(containers.cloned().collect());
    engine.call("cannot stop the containers", async |api| remove_in_order(api, present.iter()).await)
}

/// A network stays while containers of the user's are connected to it.
fn remove_network(engine: &Engine, layout: &Layout) -> Result<()> {
    let name = layout.network();
    engine.call("cannot remove the network", async |api| {
        let connected = api.inspect_network(&name, None).await?.containers.into_iter().flatten();
        let own = layout.services().iter().map(|service| layout.container(service)).collect::<Vec<_>>();
        match connected.filter_map(|(_, container)| container.name).find(|name| !own.contains(name)) {
            Some(other) => say!("the network {name} stays: the container {other} is connected to it"),
            None => ignore_missing(api.remove_network(&name).await)?,
        }
        Ok(())
    })
}

/// Goes on after an error, and returns the first.
async fn remove_in_order(api: &Api, containers: impl Iterator<Item = &Present>) -> Result<(), EngineError> {
    let mut results = Vec::new();
    let mut containers = Vec::from_iter(containers);
    // These two would remove the pods once the agents are gone, and the first would replace the second.
    for service in [POD_STOPPER, STANDBY] {
        let suffix = format!("-{service}");
        let found = containers.iter().position(|container| container.name.ends_with(&suffix));
        if let Some(container) = found.map(|index| containers.remove(index)) {
            results.push(force_remove(api, &container.id).await);
        }
    }
    for wave in plan::stop_waves(containers.into_iter()) {
        results.extend(join_all(wave.iter().map(|container| stop_and_remove(api, &container.id))).await);
    }
    results.into_iter().collect()
}

async fn stop_and_remove(api: &Api, id: &str) -> Result<(), EngineError> {
    let patience = StopContainerOptionsBuilder::default().t(GRACE).build();
    // If it does not stop, the removal kills it, or says what is wrong.
    api.stop_container(id, Some(patience)).await.ok();
    force_remove(api, id).await
}

pub fn as_present(containers: Vec<Container>) -> Vec<Present> {
    let present =
        |found: Container| Present { config: found.label(CONFIG).to_owned(), id: found.id, name: found.name, runs: found.runs };
    containers.into_iter().map(present).collect()
}

/// The start of an IPv4 subnet: certificates cover its first 254 addresses, and its end is for load balancers. Podman would go through
/// all of it, because each restart takes the next address.
fn range_of_containers(subnet: &str) -> Option<String> {
    let subnet: Cidr = subnet.parse().ok()?;
    let first = subnet.at(0).filter(std::net::IpAddr::is_ipv4)?;
    Cidr::new(first, (subnet.prefix() + 1).max(24)).map(|range| range.to_string())
}

fn make_network(engine: &Engine, layout: &Layout) -> Result<()> {
    let name = layout.network();
    engine.call("cannot create the network", async |api| {
        if api.inspect_network(&name, None).await.is_ok() {
            return Ok(());
        }
        let subnets = layout.node_cidr.clone().into_iter().chain(dual_stack::subnet(layout));
        let subnets = subnets
            .map(|subnet| IpamConfig { ip_range: range_of_containers(&subnet), subnet: Some(subnet), ..IpamConfig::default() })
            .collect();
        let request = NetworkCreateRequest {
            name: name.clone(),
            driver: Some("bridge".to_owned()),
            labels: Some(body::network_labels(layout)),
            enable_ipv6: layout.dual_stack.then_some(true),
            ipam: Some(Ipam { config: Some(subnets), ..Ipam::default() }),
            options: Some(network_options(api).await),
            ..NetworkCreateRequest::default()
        };
        api.create_network(request).await.map(drop)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_that_needs_rights_is_told_from_one_in_use() {
        let explained = |cause: &str| {
            let message = format!("ports are not available: exposing port TCP 127.0.0.1:80 -> 0.0.0.0:0: {cause}");
            let error = EngineError::DockerResponseServerError { status_code: 500, message };
            explain_port(&Layout { http_port: Some(80), ..Layout::default() }, error.into()).to_string()
        };
        for cause in ["listen tcp4 127.0.0.1:80: bind: permission denied", "not allowed as current user"] {
            assert!(explained(cause).contains("below 1024: choose a higher --http-port"), "{}", explained(cause));
        }
        assert!(explained("bind: address already in use").contains("stop what uses it"));
    }
}
