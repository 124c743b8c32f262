//! Start-up: opens the record and runs the observer's tasks.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use balsa_process::grpc::Server;
use balsa_process::tasks::Tasks;
use balsa_process::tls::{TlsFiles, TlsIdentity};
use balsa_process::{health, net};
use balsa_traces::Traces;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::archive::Archive;
use crate::follow::{Follower, now};
use crate::redact::{self, Redactor};
use crate::steps::Steps;
use crate::{Config, serve};

/// How often what was recorded is made durable. Each flush writes table files; the store keeps the history for five minutes.
const FLUSH: Duration = Duration::from_secs(60);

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
    let redactor = (!config.keep_secrets).then(|| redactor(identity.as_ref())).transpose()?;
    let (settings, of_record) = (config.clone(), redactor.clone());
    let (archive, steps) = tokio::task::spawn_blocking(move || {
        let archive = Archive::open(&settings.data_dir)?;
        if let Some(redactor) = of_record {
            archive.replace_values(redact::SECRETS, |key, value| redactor.recorded(key, value))?;
        }
        // A fifth of what there may be.
        let steps = Steps::open(&settings.data_dir.join("steps"), settings.keep_hours, settings.keep_megabytes / 5)?;
        Ok::<_, anyhow::Error>((Arc::new(archive), Arc::new(steps)))
    })
    .await??;
    let (state, following) = watch::channel(Err("the store was not reached yet".to_owned()));
    let mut registry = Registry::default();
    let size: Gauge = Gauge::default();
    registry.register("balsa_observer_bytes", "Bytes that the history has on disk", size.clone());

    let observed = net::listen(config.listen).await?;
    let answering = net::listen(config.listen_grpc).await?;
    tracing::info!(observe = %observed.local_addr()?, past = %answering.local_addr()?, "observer starting");
    let health: health::Health = Arc::new(move || following.borrow().clone());
    let observing = health::serve(observed, identity.clone(), Arc::new(registry), health, stop.clone());

    let traces = config.otlp_endpoint.clone().map(|endpoint| Traces::start(endpoint, stop.clone()));
    let past = serve::Past::new(archive.clone(), steps.clone(), traces, config.keep_secrets, stop.clone());
    let answering = Server::new(identity.clone()).serve(answering, past.routes(identity.is_some()), stop.clone());

    let follower = Follower {
        archive: archive.clone(),
        steps: steps.clone(),
        endpoints: config.store_endpoints.clone(),
        identity: config.store_tls.files().map(|files| files.load()).transpose()?.or(identity),
        redactor,
        state,
    };
    let mut tasks = Tasks::new(&stop);
    tasks.spawn("metrics-server", observing);
    tasks.spawn("grpc-server", answering);
    tasks.spawn("store-watch", follower.run(stop.clone()));
    tasks.spawn("retention", async move { keep(archive, steps, &config, size, stop).await });
    tasks.join().await
}

/// The key of the hashes comes from the TLS key, which outlasts a restart and is not in the record. Without TLS it is random.
pub(crate) fn redactor(identity: Option<&TlsIdentity>) -> anyhow::Result<Redactor> {
    if let Some(identity) = identity {
        return Ok(Redactor::new(identity.credentials().1.secret_der()));
    }
    let random =
        ring::rand::generate::<[u8; 32]>(&ring::rand::SystemRandom::new()).ok().context("the system has no random numbers")?;
    Ok(Redactor::new(&random.expose()))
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
