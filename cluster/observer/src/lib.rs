//! What the cluster was and what its processes did: every revision of the store and every reported step for a day.
//!
//! Nothing depends on it. It follows the store as any client may, and answers etcd's read calls at every revision that it has; an
//! apiserver with `--at-revision` on top of it shows the cluster as it was.
//!
//! | what | where |
//! |---|---|
//! | when a revision was heard of, and what was missed (pure) | `times.rs` |
//! | what is recorded of Secrets (pure) | `redact.rs` |
//! | every revision, on disk | `archive.rs` |
//! | the store's watch | `follow.rs` |
//! | what processes did, on disk | `steps.rs` |
//! | start-up | `run.rs` |
//! | the history of a simulated run | `finished.rs` |
//! | answers | `serve.rs` |
//! | pods' steps as OpenTelemetry traces | the crate `balsa_traces` |

#![forbid(unsafe_code)]

mod archive;
pub mod finished;
mod follow;
mod recent;
mod redact;
mod run;
mod serve;
mod steps;
pub mod times;

use std::net::SocketAddr;
use std::path::PathBuf;

use balsa_process::tls::TlsFiles;

pub use run::run;

/// Keeps every revision of a cluster for a day, so that it can be seen as it was.
#[derive(Debug, Clone, clap::Parser)]
#[command(name = "balsa-observer", version)]
pub struct Config {
    /// The store's client URLs, separated by commas; a real etcd will do.
    #[arg(long, env = "BALSA_STORE_ENDPOINTS", value_delimiter = ',', required = true)]
    pub store_endpoints: Vec<String>,
    /// The identity towards the store.
    #[command(flatten)]
    pub store_tls: balsa_process::tls::StoreFiles,
    /// Where the history is kept.
    #[arg(long, env = "BALSA_DATA_DIR")]
    pub data_dir: PathBuf,
    /// Address for health checks and metrics.
    #[arg(long, env = "BALSA_LISTEN", default_value = "127.0.0.1:10262")]
    pub listen: SocketAddr,
    /// Address of the gRPC API that serves the history and receives steps.
    #[arg(long, env = "BALSA_LISTEN_GRPC", default_value = "127.0.0.1:10261")]
    pub listen_grpc: SocketAddr,
    /// Retention period in hours.
    #[arg(long, env = "BALSA_KEEP_HOURS", default_value_t = 24)]
    pub keep_hours: u32,
    /// Disk limit in megabytes; beyond it the older half of the history is deleted.
    #[arg(long, env = "BALSA_KEEP_MEGABYTES", default_value_t = 1024)]
    pub keep_megabytes: u32,
    /// Record the values of Secrets, not only hashes of them.
    #[arg(long, env = "BALSA_KEEP_SECRETS")]
    pub keep_secrets: bool,
    /// Where traces of pods are sent, by OTLP over gRPC: http://HOST:4317.
    #[arg(long, env = "OTEL_EXPORTER_OTLP_ENDPOINT", value_name = "URL")]
    pub otlp_endpoint: Option<String>,
    /// Our identity; without it everything is plaintext, which is for loopback only.
    #[command(flatten)]
    pub tls: Option<TlsFiles>,
}

/// This service as a process; `arguments` begin with the program's name.
///
/// # Errors
/// What ended it before it was asked to stop.
pub fn main(arguments: Vec<std::ffi::OsString>) -> anyhow::Result<()> {
    balsa_process::service::main(arguments, run)
}
