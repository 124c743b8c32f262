//! The door of a local cluster: ports that the engine publishes on localhost, and that lead to Ingresses and Services.
//!
//! Where the engine is in a virtual machine, published ports are the only way to a container. They are fixed when a container is
//! created. So the door's own container has those of Ingresses and of `--port`, and the door starts one more container, a
//! publisher, for each Service of type LoadBalancer. A publisher is this program with `--relay`.
//!
//! | what | where |
//! |---|---|
//! | where a connection goes; which publishers there should be (pure) | `plan.rs` |
//! | the ports of Ingresses and Gateways | `web.rs` |
//! | the hosts that pods resolve to the door | `hosts.rs` |
//! | copying TCP and UDP | `relay.rs` |
//! | the publishers' containers | `publishers.rs` |

#![forbid(unsafe_code)]

mod hosts;
mod plan;
mod publishers;
mod relay;
mod run;
mod web;

use balsa_api::cidr::Cidr;
use balsa_api::load_balancer::{NodePortMapping, PortMapping};
use balsa_process::tls::TlsFiles;
use clap::Parser;

/// Forwards ports on localhost to Ingresses and Services.
#[derive(Debug, Clone, Parser)]
#[command(name = "balsa-door", version)]
pub struct Config {
    /// gRPC addresses of the apiservers, comma-separated.
    #[arg(long, value_delimiter = ',', required_unless_present = "relay")]
    apiservers: Vec<String>,
    /// Name of the cluster, for the names and labels of publishers.
    #[arg(long, default_value = "balsa")]
    cluster: String,
    /// IPv4 address range of the pods.
    #[arg(long, default_value = "10.244.0.0/16")]
    cluster_cidr: Cidr,
    /// Listen port for HTTP to Ingresses.
    #[arg(long, default_value_t = 8080)]
    http_port: u16,
    /// Listen port for HTTPS to Ingresses.
    #[arg(long, default_value_t = 8443)]
    https_port: u16,
    /// Forward a TCP port to a Service; comma-separated.
    #[arg(long, value_name = "LISTEN:[NAMESPACE/]SERVICE:PORT", value_delimiter = ',')]
    port: Vec<PortMapping>,
    /// Forward a TCP port to the Service that has a node port; comma-separated.
    #[arg(long, value_name = "LISTEN:NODEPORT", value_delimiter = ',')]
    node_port: Vec<NodePortMapping>,
    /// Run in the network of a node that is a machine: listen on loopback, and leave routes and load balancers to the node.
    #[arg(long)]
    machine: bool,
    /// Be a publisher: only forward these ports to fixed addresses; comma-separated.
    #[arg(long, value_name = "LISTEN/PROTOCOL=ADDRESS:PORT", value_delimiter = ',', conflicts_with = "apiservers")]
    relay: Vec<plan::Relay>,
    /// Identity; without one plaintext, loopback only.
    #[command(flatten)]
    tls: Option<TlsFiles>,
}

/// This service as a process; `arguments` begin with the program's name.
///
/// # Errors
/// What ended it before it was asked to stop.
pub fn main(arguments: Vec<std::ffi::OsString>) -> anyhow::Result<()> {
    balsa_process::service::main(arguments, run::run)
}
