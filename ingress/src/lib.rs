//! The proxy that leads HTTP requests from outside to Services, as Ingress objects say.
//!
//! It asks the API nothing: `balsa-controllers` makes a [`Table`](table::Table) of all Ingress objects and puts it into a Secret,
//! which the proxy's pod mounts. So it needs no rights, and goes on while the API is away.
//!
//! | what | where |
//! |---|---|
//! | hosts, paths, backends, certificates | `table.rs` |
//! | where a request goes (pure) | `route.rs` |
//! | the certificate for a name | `tls.rs` |
//! | connections | `serve.rs` |
//!
//! Limits: backends speak HTTP/1.1 without TLS; annotations of other ingress controllers mean nothing here.

#![forbid(unsafe_code)]

pub mod route;
mod run;
mod serve;
pub mod table;
mod tls;

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Parser;

pub use run::run;

/// Routes HTTP requests to Services according to Ingress objects.
#[derive(Debug, Clone, Parser)]
#[command(name = "balsa-ingress", version)]
pub struct Config {
    /// Routing table, JSON; reloaded when it changes.
    #[arg(long, value_name = "FILE")]
    pub table: PathBuf,
    /// Listen address for HTTP.
    #[arg(long, default_value = "0.0.0.0:8080")]
    pub http: SocketAddr,
    /// Listen address for HTTPS.
    #[arg(long, default_value = "0.0.0.0:8443")]
    pub https: SocketAddr,
}

/// This service as a process; `arguments` begin with the program's name.
///
/// # Errors
/// What ended it before it was asked to stop.
pub fn main(arguments: Vec<std::ffi::OsString>) -> anyhow::Result<()> {
    balsa_process::service::main(arguments, run)
}
