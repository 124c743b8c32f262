//! Compose's service `pods`: pods are not Compose's containers, so this ends them with their cluster.
//!
//! At its stop signal it stops them gracefully. `docker compose kill` leaves it no time for that, so it keeps a standby: a container
//! that Compose does not know, and that takes over when its input closes.

use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_host::machine::{MOUNTED_ROOT, engine_socket, machine_root, own_container};
use balsa_terminal::say;
use clap::Args;

use crate::containers::{POD_STOPPER, STANDBY, pods, present};
use crate::definition::layout::{Layout, MOUNT};
use crate::definition::owner::{self, Container};
use crate::docker::endpoint::Endpoint;
use crate::docker::engine::{Engine, force_remove};
use crate::docker::session::{Session, helper, like_an_agent};
use crate::state::leftovers;
use crate::support::runtime;

/// How often the standby looks at the agents once it has taken over.
const POLL: Duration = Duration::from_millis(250);
/// The pause before a standby is started again.
const RETRY: Duration = Duration::from_secs(2);

/// Flags of `stop-pods`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// Name of the cluster.
    #[arg(long)]
    cluster: String,
    /// Run as the standby. STATE is the path of the cluster's state on the engine's machine.
    #[arg(long, value_name = "STATE")]
    standby: Option<PathBuf>,
}

/// Whether a cluster with these containers has been stopped.
///
/// `docker compose up` creates a replacement before it stops a container, and pods outlive that.
fn has_stopped(processes: &[Container]) -> bool {
    let is_replacement = |container: &Container| container.service() == POD_STOPPER && !container.runs;
    !processes.iter().any(|container| !container.has_exited && (container.is_agent() || is_replacement(container)))
}

/// Whether the standby has to end the pods. Not if the service `pods` runs again, as during `docker compose restart`.
fn is_standbys_turn(processes: &[Container]) -> bool {
    has_stopped(processes) && !processes.iter().any(|container| container.service() == POD_STOPPER && container.runs)
}

/// The engine that runs this container.
pub fn own_endpoint() -> Result<Endpoint> {
    Ok(Endpoint::unix(engine_socket(false, Duration::ZERO).map_err(anyhow::Error::msg)?))
}

/// The verb `stop-pods`.
pub fn run(options: &Options) -> Result<()> {
    let layout = &Layout { cluster: options.cluster.clone(), ..Layout::default() };
    match &options.standby {
        Some(state) => stand_by(layout, state),
        None => serve(layout),
    }
}

fn serve(layout: &Layout) -> Result<()> {
    let runtime = runtime::new()?;
    let signal = runtime.block_on(async { balsa_process::shutdown::on_signal() })?;
    // It lives until the end of this function: the standby must not take over during the pods' grace period.
    let mut standby = None;
    runtime.block_on(signal.run_until_cancelled(async {
        loop {
            match start_standby(layout).await {
                // This returns when the standby exits, or the engine restarts.
                Ok(session) => drop(standby.insert(session).read::<()>().await),
                Err(error) => say!("pods would outlive `docker compose kill`: cannot start the standby: {error:#}"),
            }
            tokio::time::sleep(RETRY).await;
        }
    }));
    // An engine that shuts down does not answer, and stops the pods itself.
    let Ok(endpoint) = own_endpoint() else { return Ok(()) };
    let engine = Engine::at(endpoint)?;
    let processes = present::processes(&engine, layout)?;
    if !has_stopped(&processes) {
        return Ok(());
    }
    end_pods(&engine, layout, processes.iter().find_map(|container| container.state.as_deref()), pods::GRACE)?;
    match processes.iter().find(|container| container.service() == STANDBY) {
        Some(standby) => engine.call("removing the standby", async |api| force_remove(api, &standby.id).await),
        None => Ok(()),
    }
}

/// Replaces the standby of an earlier run, if there is one.
async fn start_standby(layout: &Layout) -> Result<Session> {
    let api = tokio::task::spawn_blocking(own_endpoint).await??.connect().await?;
    let own = api.inspect_container(&own_container().context("this process is not in a container")?, None).await?;
    let mount = own.mounts.into_iter().flatten().find(|mount| mount.destination.as_deref() == Some(MOUNT));
    let state = mount.and_then(|mount| mount.source).context("the cluster's state is not mounted")?;
    let name = layout.container(STANDBY);
    if let Ok(earlier) = api.inspect_container(&name, None).await
        && earlier.config.and_then(|config| config.labels?.remove(owner::CLUSTER)).as_ref() == Some(&layout.cluster)
    {
        force_remove(&api, &name).await?;
    }
    let words = ["stop-pods", &format!("--cluster={}", layout.cluster), &format!("--standby={state}")];
    // An image that Compose has built carries the project's label.
    let labels = [(owner::CLUSTER, layout.cluster.as_str()), (owner::SERVICE, STANDBY), (owner::PROJECT, "")];
    let host = like_an_agent(machine_root() == Path::new(MOUNTED_ROOT));
    Ok(Session::start(&api, Some(name), helper(&own.image.unwrap_or_default(), &words, &labels, host)).await?)
}

/// Waits for the end of the service `pods`, and then for that of the agents.
fn stand_by(layout: &Layout, state: &Path) -> Result<()> {
    std::io::stdin().read_to_end(&mut Vec::new()).ok();
    loop {
        // The engine may be restarting.
        if let Ok(engine) = own_endpoint().and_then(Engine::at)
            && present::processes(&engine, layout).is_ok_and(|processes| is_standbys_turn(&processes))
        {
            // Without a grace period: the cluster was killed, and `down --volumes` may follow at once.
            return end_pods(&engine, layout, Some(state), 0);
        }
        std::thread::sleep(POLL);
    }
}

/// Removes the pods' containers, cgroups and mounts.
fn end_pods(engine: &Engine, layout: &Layout, state: Option<&Path>, grace: u16) -> Result<()> {
    pods::remove_all(engine, layout, None, pods::Grace::Seconds(grace))?;
    leftovers::clean_up_machine(engine, &layout.cluster, state)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(service_and_state: &str) -> Container {
        let (service, state) = service_and_state.split_once(':').expect("SERVICE:STATE");
        let labels = [(owner::CLUSTER, "c"), (owner::SERVICE, service)].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let name = format!("c-{service}");
        Container { name, labels: labels.into(), runs: state == "runs", has_exited: state == "exited", ..Container::default() }
    }

    #[test]
    fn the_standby_leaves_the_pods_to_a_service_that_runs_again() {
        assert!(is_standbys_turn(&["pods:exited", "pods-standby:runs", "node1:exited"].map(container)));
        assert!(!is_standbys_turn(&["pods:runs", "pods-standby:runs", "node1:exited"].map(container)));
    }

    #[test]
    fn pods_end_when_no_agent_runs_or_is_about_to() {
        for (case, containers, expected) in [
            ("down", "pods:runs store1:runs node1-net:runs", true),
            ("stop, Ctrl-C", "pods:runs store1:runs node1:exited node2:exited", true),
            ("kill", "pods:exited pods-standby:runs node1:exited", true),
            ("restart", "pods:runs node1:runs", false),
            ("one agent is stopped", "pods:exited node1:exited node2:runs", false),
            ("up replaces the agent", "pods:exited node1:exited node1:created", false),
            ("up replaces this service", "pods:runs pods:created node1:exited", false),
        ] {
            assert_eq!(has_stopped(&Vec::from_iter(containers.split(' ').map(container))), expected, "{case}");
        }
    }
}
