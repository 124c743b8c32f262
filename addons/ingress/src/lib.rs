//! The proxy that leads HTTP requests from outside to the pods of Services, as Ingresses and Gateways say.
//!
//! `balsa-controllers` makes a [`Table`](balsa_routes::table::Table) of all of them and puts it into a Secret. The proxy watches that
//! Secret and the EndpointSlices. Its pod also mounts the Secret, so it starts and goes on while the API is away.
//!
//! | what | where |
//! |---|---|
//! | the table, and which route a request takes | the crate `balsa-routes` |
//! | the ports and filters of Gateways | `gateway/` |
//! | which pod gets it (pure) | `endpoints.rs` |
//! | its headers (pure) | `headers.rs` |
//! | the limits of connections and memory | `load.rs` |
//! | the counters of responses, for `why` | `outcomes.rs` |
//! | the certificate for a name | `tls.rs` |
//! | connections from clients, to pods, to the API | `serve.rs` with `escape.rs`, `backend.rs`, `watch.rs` |

#![forbid(unsafe_code)]

mod backend;
mod body;
pub mod endpoints;
mod escape;
mod gateway;
mod headers;
mod load;
mod outcomes;
mod run;
mod serve;
#[cfg(test)]
mod tests;
mod tls;
mod watch;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Parser;

pub use run::run;
pub use serve::Proxy;
pub use tls::read_server_name;

/// Routes HTTP requests to Services according to Ingress objects.
#[derive(Debug, Clone, Parser)]
#[command(name = "balsa-ingress", version)]
pub struct Config {
    /// Routing table, JSON; reloaded when it changes.
    #[arg(long, value_name = "FILE")]
    pub table: PathBuf,
    /// In a pod: watch the EndpointSlices, and the table in this Secret, with the pod's ServiceAccount. The file is then read once.
    #[arg(long, value_name = "NAMESPACE/NAME")]
    pub watch: Option<String>,
    /// Listen address for HTTP.
    #[arg(long, default_value = "0.0.0.0:8080")]
    pub http: SocketAddr,
    /// Listen address for HTTPS.
    #[arg(long, default_value = "0.0.0.0:8443")]
    pub https: SocketAddr,
    /// Count the responses of each route, and report them at this port of 127.0.0.1, where the node agent reads them.
    #[arg(long, value_name = "PORT")]
    pub outcomes_port: Option<u16>,
}

/// This service as a process; `arguments` begin with the program's name.
///
/// # Errors
/// What ended it before it was asked to stop.
pub fn main(arguments: Vec<std::ffi::OsString>) -> anyhow::Result<()> {
    balsa_process::service::main(arguments, run)
}
