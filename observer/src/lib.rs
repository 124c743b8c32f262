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
//! | answers | `serve.rs` |
//! | pods' steps as OpenTelemetry traces | `traces.rs` |

#![forbid(unsafe_code)]

mod archive;
mod follow;
mod redact;
mod serve;
mod steps;
pub mod times;
pub mod traces;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use balsa_process::observe;
use balsa_process::tls::TlsFiles;
use balsa_proto::etcd::etcdserverpb::kv_server::KvServer;
use balsa_proto::observer::observer_server::ObserverServer;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;

use archive::Archive;
use follow::{Follower, now};
use steps::Steps;
use traces::Traces;

/// How often what was recorded is made durable. The store keeps it for minutes.
const FLUSH: Duration = Duration::from_secs(10);

/// Keeps every revision of a cluster for a day, so that it can be seen as it was.
#[derive(Debug, Clone, clap::Parser)]
#[command(name = "balsa-observer", version)]
pub struct Config {
    /// The store's client URLs, separated by commas; a real etcd will do.
    #[arg(long, env = "BALSA_STORE_ENDPOINTS", value_delimiter = ',', required = true)]
    pub store_endpoints: Vec<String>,
    /// Where the record is kept.
    #[arg(long, env = "BALSA_DATA_DIR")]
    pub data_dir: PathBuf,
    /// Where health and metrics are served.
    #[arg(long, env = "BALSA_LISTEN", default_value = "127.0.0.1:10262")]
    pub listen: SocketAddr,
    /// Where the past is served.
    #[arg(long, env = "BALSA_LISTEN_GRPC", default_value = "127.0.0.1:10261")]
    pub listen_grpc: SocketAddr,
    /// Hours after which what is over is forgotten.
    #[arg(long, env = "BALSA_KEEP_HOURS", default_value_t = 24)]
    pub keep_hours: u32,
    /// Megabytes on disk past which the older half is forgotten earlier.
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

/// Records and answers until `stop`.
///
/// # Errors
/// A port, an identity or a disk that cannot be used.
pub async fn run(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
    let identity = config.tls.as_ref().map(TlsFiles::load).transpose().context("TLS identity")?;
    for address in [config.listen, config.listen_grpc] {
        anyhow::ensure!(
            identity.is_some() || address.ip().is_loopback(),
            "refusing to listen on {address} without TLS: give --tls-ca, --tls-cert and --tls-key, or a loopback address"
        );
    }
    let settings = config.clone();
    let (archive, steps) = tokio::task::spawn_blocking(move || {
        let archive = Archive::open(&settings.data_dir)?;
        // A fifth of what there may be.
        let steps = Steps::open(&settings.data_dir.join("steps"), settings.keep_hours, settings.keep_megabytes / 5)?;
        Ok::<_, anyhow::Error>((Arc::new(archive), Arc::new(steps)))
    })
    .await??;
    let (state, following) = watch::channel(Err("the store was not reached yet".to_owned()));
    let mut registry = Registry::default();
    let size: Gauge = Gauge::default();
    registry.register("balsa_observer_bytes", "Bytes that the record has on disk", size.clone());

    let observed = observe::bind(config.listen).await?;
    let answering = observe::bind(config.listen_grpc).await?;
    tracing::info!(observe = %observed.local_addr()?, past = %answering.local_addr()?, "observer starting");
    let health: observe::Health = Arc::new(move || following.borrow().clone());
    let observing = observe::serve(observed, identity.clone(), Arc::new(registry), health, stop.clone());

    let mut server = Server::builder();
    if let Some(identity) = &identity {
        server = server.tls_config(identity.tonic_server()).context("TLS of the past's port")?;
    }
    let is_secure = identity.is_some();
    let traces = config.otlp_endpoint.clone().map(|endpoint| Traces::start(endpoint, stop.clone()));
    let past = serve::Past::new(archive.clone(), steps.clone(), traces, stop.clone());
    let answering = server
        .add_service(KvServer::with_interceptor(past.clone(), move |request| {
            serve::identify(request, is_secure).and_then(serve::privileged)
        }))
        .add_service(ObserverServer::with_interceptor(past, move |request| serve::identify(request, is_secure)))
        .serve_with_incoming_shutdown(TcpIncoming::from(answering).with_nodelay(Some(true)), stop.clone().cancelled_owned());

    let follower = Follower {
        archive: archive.clone(),
        steps: steps.clone(),
        endpoints: config.store_endpoints.clone(),
        identity,
        keep_secrets: config.keep_secrets,
        state,
    };
    tokio::try_join!(
        async { observing.await.context("observation port") },
        async { answering.await.context("the past's port") },
        follower.run(stop.clone()),
        keep(archive, steps, &config, size, stop),
    )?;
    Ok(())
}

/// Makes durable, and forgets what is too old or too much.
async fn keep(
    archive: Arc<Archive>,
    steps: Arc<Steps>,
    config: &Config,
    size: Gauge,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let (age, most) = (i64::from(config.keep_hours) * 3_600_000, u64::from(config.keep_megabytes) << 20);
    loop {
        let stopped = tokio::time::timeout(FLUSH, stop.cancelled()).await.is_ok();
        let (archive, steps) = (archive.clone(), steps.clone());
        let kept = tokio::task::spawn_blocking(move || {
            archive.trim(now() - age, most)?;
            archive.flush()?;
            steps.flush()?;
            Ok::<_, anyhow::Error>(archive.size())
        });
        size.set(i64::try_from(kept.await??).unwrap_or(i64::MAX));
        if stopped {
            return Ok(());
        }
    }
}
