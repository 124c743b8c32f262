//! `up`: from this program to a cluster that is ready.
//!
//! Every step can be repeated: what is there already is left alone.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use balsa_process::tls::TlsFiles;
use clap::Args;
use serde_json::Value;

use crate::build::Profile;
use crate::engine::Engine;
use crate::http::Api;
use crate::layout::Layout;
use crate::steps::{Steps, duration};
use crate::{cluster, command, compose, engine, folder, http, images, kubeconfig, pki, run};

/// Flags of `up`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    #[command(flatten)]
    pub layout: Layout,
    /// Build profile (in a checkout).
    #[arg(long, value_enum, default_value_t = Profile::Dev)]
    pub profile: Profile,
    /// Do not add a context to the user's kubeconfig.
    #[arg(long)]
    pub no_merge: bool,
    /// Timeout in seconds for the cluster to become ready.
    #[arg(long, default_value_t = 180)]
    pub wait: u64,
}

/// Brings the cluster up.
pub fn up(options: &Options) -> Result<()> {
    options.layout.check()?;
    let layout = &options.layout;
    cluster::cni::check(layout)?;
    cluster::dual_stack::check(layout)?;
    let steps = Steps::new();
    eprintln!(
        "Balsa {:?}: {} stores, {} apiservers, 2 schedulers, 2 controllers, {} nodes",
        layout.cluster, layout.stores, layout.apiservers, layout.nodes
    );
    let state = layout.state_dir()?;
    folder::check(&state)?;
    let engine = steps.run("Docker Engine", |say| {
        let (engine, _) = engine::ensure(&state, say)?;
        let note = [engine.name()].into_iter().chain(engine.missing_limits()).collect::<Vec<_>>().join("; ");
        Ok((engine, note))
    })?;
    let replaced = steps.run("images", |say| {
        let made = images::make(&engine, layout.etcd.as_deref(), say)?;
        Ok((made.replaced, made.note))
    })?;
    let admin = steps.run("certificates", |_| Ok((pki::make(layout)?, format!("{}", state.join("pki").display()))))?;
    steps.run("containers", |_| Ok(((), start(&engine, layout)?)))?;
    engine.remove_images(&replaced);
    let limit = Duration::from_secs(options.wait);
    steps.run("ready", |say| Ok(((), wait_ready(layout, &admin, limit, say)?)))?;
    let config = steps.run("kubeconfig", |_| {
        let path = kubeconfig::write_own(layout, &admin)?;
        let note = if options.no_merge { path.display().to_string() } else { kubeconfig::merge_into_users(layout, &admin)? };
        Ok((path, note))
    })?;
    eprintln!("\nUp in {}. Try:\n", duration(steps.total()));
    eprintln!("  export KUBECONFIG={}", config.display());
    eprintln!("  kubectl get nodes -o wide");
    eprintln!("  kubectl run hello --image=balsa/busybox:1 -- sh -c 'while true; do date; sleep 1; done'");
    eprintln!("  kubectl logs -f hello");
    eprintln!("  {} status\n", command());
    if !run::exists("kubectl") {
        eprintln!("kubectl is not installed: https://kubernetes.io/docs/tasks/tools\n");
    }
    Ok(())
}

fn start(engine: &Engine, layout: &Layout) -> Result<String> {
    let state = layout.state_dir()?;
    let nodes = layout.node_names().into_iter().map(|name| state.join("nodes").join(name));
    let stores = layout.store_names().into_iter().chain(["observer".to_owned()]).map(|name| state.join("data").join(name));
    // The last one: volumes that several nodes may have.
    for folder in nodes.chain(stores).chain([state.join("shared")]) {
        fs::create_dir_all(&folder).with_context(|| format!("{}", folder.display()))?;
    }
    cluster::cni::install(layout)?;
    cluster::dual_stack::record(layout)?;
    compose::place(layout)?;
    let made = cluster::start(engine, layout).map_err(|error| explain_port(layout, error))?;
    Ok(if made == 0 { "unchanged".to_owned() } else { format!("{made} created") })
}

/// Says which port is taken and how to use others, where that is what the engine complains of.
fn explain_port(layout: &Layout, error: anyhow::Error) -> anyhow::Error {
    let text = format!("{error:#}");
    if !["port is already allocated", "address already in use"].iter().any(|known| text.contains(known)) {
        return error;
    }
    let ports = (0..usize::from(layout.stores)).map(|index| layout.store_port_of(index));
    let ports = ports.chain((0..usize::from(layout.apiservers)).map(|index| layout.api_port_of(index)));
    let ports = ports.chain((0..2).map(|index| layout.scheduler_port_of(index))).chain([layout.observer_port()]);
    let taken: Vec<String> = ports.filter(|port| text.contains(&format!(":{port}"))).map(|port| port.to_string()).collect();
    anyhow::anyhow!(
        "port {} is already in use by another program or cluster: choose others with --api-port and --store-port",
        if taken.is_empty() { "one".to_owned() } else { taken.join(", ") }
    )
}

/// Ready nodes of a node list: (ready, all).
fn ready_nodes(list: &Value) -> (usize, usize) {
    let items = list["items"].as_array().map_or(&[][..], Vec::as_slice);
    let ready = items.iter().filter(|node| node_is_ready(node)).count();
    (ready, items.len())
}

/// Whether a Node says that it is ready.
pub fn node_is_ready(node: &Value) -> bool {
    balsa_api::pod::is_ready_json(node)
}

fn wait_ready(layout: &Layout, admin: &TlsFiles, limit: Duration, say: &dyn Fn(&str)) -> Result<String> {
    let identity = admin.load()?;
    let deadline = Instant::now() + limit;
    let runtime = http::runtime()?;
    loop {
        let missing = runtime.block_on(what_is_missing(layout, &identity));
        match missing {
            None => return Ok(format!("{} nodes Ready", layout.nodes)),
            Some(missing) if Instant::now() > deadline => {
                bail!(
                    "not ready after {}: {missing}. See `docker logs {}` and the other containers' logs; `{} up` is safe to retry",
                    duration(limit),
                    layout.container("apiserver1"),
                    command()
                )
            }
            Some(missing) => say(&format!("waiting for {missing}")),
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// One thing that the cluster still lacks.
async fn what_is_missing(layout: &Layout, identity: &balsa_process::tls::TlsIdentity) -> Option<String> {
    for index in 0..usize::from(layout.apiservers) {
        let api = Api::new(identity.clone(), layout.api_port_of(index));
        let ready = api.send(::http::Method::GET, "/readyz", None, Duration::from_secs(3)).await;
        let name = format!("apiserver{}", index + 1);
        match ready {
            Ok(answer) if answer.code == 200 => {}
            Ok(answer) => return Some(format!("{name} ({})", answer.body.lines().next().unwrap_or("no answer"))),
            Err(error) => return Some(format!("{name} ({error:#})")),
        }
    }
    let api = Api::new(identity.clone(), layout.api_port_of(0));
    match api.get("/api/v1/nodes").await {
        Err(error) => Some(format!("the node list ({error:#})")),
        Ok(list) => {
            let (ready, all) = ready_nodes(&list);
            let wanted = usize::from(layout.nodes);
            (ready < wanted).then(|| format!("nodes: {ready} of {wanted} Ready, {all} registered"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nodes_whose_condition_is_true_count() {
        let node = |status: &str| serde_json::json!({"status": {"conditions": [{"type": "Ready", "status": status}]}});
        let list = serde_json::json!({"items": [node("True"), node("Unknown"), {}]});
        assert_eq!(ready_nodes(&list), (1, 3));
    }
}
