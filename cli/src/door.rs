//! The cluster's ports on localhost: their list for `up` and `status`, and `forward`, which brings them here from an engine elsewhere.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, bail};
use balsa_api::load_balancer::PUBLISHER;
use balsa_cluster::connect::tunnel::Tunnel;
use balsa_cluster::containers::present;
use balsa_cluster::containers::summary::POD_CLUSTER;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::owner::Container;
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::state::select::Flags;
use balsa_explain::terminal::printable;
use clap::Args;

/// How often `forward` looks for new ports.
const POLL: Duration = Duration::from_secs(2);

fn is_publisher(layout: &Layout, container: &Container) -> bool {
    container.label(POD_CLUSTER) == layout.cluster && !container.label(PUBLISHER).is_empty()
}

/// A line for Ingresses, for each `--port` and port of a node, and for each load balancer among the engine's containers.
pub fn text(layout: &Layout, containers: &[Container]) -> String {
    let ingresses = layout.http_port.zip(layout.https_port);
    let ingresses = ingresses.map(|(http, https)| format!("ingresses: http://localhost:{http} and https://localhost:{https}\n"));
    let mapped = layout
        .mappings()
        .into_iter()
        .map(|own| format!("service {}/{} port {}: localhost:{}\n", own.namespace, own.service, own.port, own.host));
    let node_ports =
        layout.node_port_mappings().into_iter().map(|own| format!("NodePort {}: localhost:{}\n", own.node_port, own.host));
    let of_nodes = layout.node_ports().map(|(node, port)| {
        let place = match port.host_port {
            0 => format!("`docker port {}-net` shows where", layout.container(node)),
            number => SocketAddr::new(port.host_address(), number).to_string(),
        };
        format!("{node} port {}: {place}\n", port.inside())
    });
    let balancer = |container: &Container| {
        let ports = BTreeSet::from_iter(&container.ports).into_iter().map(|port| format!("localhost:{port}")).collect::<Vec<_>>();
        let ports =
            if ports.is_empty() { "not published; `kubectl describe service` says why".to_owned() } else { ports.join(", ") };
        format!("load balancer {}: {ports}\n", printable(container.label(PUBLISHER)))
    };
    let balancers: BTreeSet<String> =
        containers.iter().filter(|container| is_publisher(layout, container)).map(balancer).collect();
    ingresses.into_iter().chain(mapped).chain(node_ports).chain(of_nodes).chain(balancers).collect()
}

/// Flags of `forward`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    #[command(flatten)]
    cluster: Flags,
}

/// Listens on the cluster's ports until Ctrl-C.
pub fn forward(options: &Options) -> Result<()> {
    let (layout, engine) = (&options.cluster.find()?, Engine::connect()?);
    let (tunnel, mut seen) = (Tunnel::new(engine.endpoint.clone(), &layout.cluster)?, BTreeSet::new());
    tunnel.open(layout.api_port)?;
    if let Err(error) = tunnel.listen(layout.api_port, layout.api_port) {
        bail!(
            "cannot listen on port {}: {error}. If kubectl reaches the cluster already, `forward` is not needed",
            layout.api_port
        );
    }
    loop {
        // While the engine is away, the ports stay.
        let containers = present::containers(&engine).unwrap_or_default();
        let published =
            containers.iter().filter(|container| is_publisher(layout, container)).flat_map(|container| container.ports.clone());
        for port in layout.ports().into_iter().chain(published).filter(|port| seen.insert(*port)) {
            match tunnel.listen(port, port) {
                Ok(_) => println!("forwarding 127.0.0.1:{port}"),
                Err(error) => eprintln!("cannot listen on port {port}: {error}"),
            }
        }
        std::thread::sleep(POLL);
    }
}
