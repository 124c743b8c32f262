//! The verbs that the clone's Compose file runs in containers, for what Compose cannot do itself.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_host::machine::{engine_socket, on_host};
use clap::Args;

use crate::compose::{self, CLONE};
use crate::connect::access::Access;
use crate::connect::health;
use crate::definition::layout::{Layout, MOUNT, VOLUME};
use crate::definition::published::Published;
use crate::definition::settings::Settings;
use crate::disk::{folder, kubeconfig, page_link, pki, privacy};
use crate::docker::endpoint::Endpoint;
use crate::docker::engine::Engine;
use crate::docker::images;
use crate::plan::{self, Step};
use crate::state::interrupted;
use crate::state::select::{self, Flags};
use crate::support::runtime;
use crate::support::shell::COMPOSE;

/// Where Compose kept a cluster before there were volumes.
const FORMER_STATE: &str = "/var/lib/balsa";
/// How long the nodes may take to become Ready.
const READY_TIMEOUT: Duration = Duration::from_secs(300);
/// The least time between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(2);

/// Flags of `certificates`.
#[derive(Args, Debug, Clone)]
pub struct Certificates {
    #[command(flatten)]
    cluster: Flags,
    /// What is mounted as --state: a folder, or Compose's name of the volume. With it the engine is probed too.
    #[arg(long)]
    source: Option<String>,
    /// Path of a kubeconfig to write for the host; it gets the owner of its directory's parent.
    #[arg(long)]
    kubeconfig: PathBuf,
    #[command(flatten)]
    published: Published,
    /// The repository that a release's images were pulled from. Those that pods use get their usual names.
    #[arg(long, env = "BALSA_IMAGES")]
    images: Option<String>,
}

/// The owner of the clone, if the engine sees it. An engine on another machine mounts an empty folder.
pub fn owner_of_clone() -> Option<(u32, u32)> {
    let clone = fs::metadata(CLONE).ok().filter(|_| Path::new(CLONE).join("compose.yaml").exists())?;
    Some((clone.uid(), clone.gid()))
}

/// Makes what `docker compose up` cannot, or keeps it from starting a cluster that has another shape. `problem` probes the engine.
pub fn certificates(options: &Certificates, problem: impl FnOnce() -> Option<String>) -> Result<()> {
    let settings = options.cluster.settings()?;
    settings.state.as_ref().context("--state is missing")?;
    let usual = Layout { in_volume: options.source.as_deref() == Some(VOLUME), ..Layout::new(settings) };
    let layout = &options.published.applied_to(usual);
    layout.check()?;
    if let Some(problem) = options.source.as_ref().and_then(|_| problem()) {
        bail!("{problem}");
    }
    interrupted::finish_in(&layout.state)?;
    let facts = select::facts(None, layout.cluster.clone(), layout.state.clone(), true)?;
    if layout.in_volume && !facts.content.is_cluster() {
        keep_former_folder(layout)?;
    }
    for step in plan::compose(&plan::Facts { in_volume: layout.in_volume, ..facts }, layout)? {
        if let Step::Record(record) = step {
            folder::write_record(&record)?;
        }
    }
    let admin = pki::make(layout)?;
    privacy::close(&layout.state)?;
    if let Some(repository) = &options.images {
        let socket = engine_socket(false, Duration::ZERO).map_err(anyhow::Error::msg)?;
        images::share_released(&Engine::at(Endpoint::unix(socket))?, repository)?;
    }
    if options.source.is_some() && owner_of_clone().is_none() {
        println!("The engine does not see the clone: `docker compose run --rm -T balsa kubeconfig` prints the kubeconfig.");
        return Ok(());
    }
    kubeconfig::write_to(&options.kubeconfig, layout, &admin)
}

/// A cluster that an earlier version's file made keeps its folder. Compose has read its variables by now, so it has to run again.
fn keep_former_folder(layout: &Layout) -> Result<()> {
    if !select::content(&on_host(Path::new(FORMER_STATE))).is_ok_and(|content| content.is_cluster()) {
        return Ok(());
    }
    let path = Path::new(CLONE).join("deploy/.env");
    if owner_of_clone().is_none() || path.exists() || !Path::new(CLONE).join("deploy/compose.yaml").exists() {
        bail!("{FORMER_STATE} holds a cluster: set BALSA_STATE={FORMER_STATE} to go on with it, or move that folder away");
    }
    compose::write_generated(
        &path,
        &compose::environment(&Layout { state: FORMER_STATE.into(), in_volume: false, ..layout.clone() }),
    )?;
    bail!("{FORMER_STATE} holds a cluster, and deploy/.env now names that folder: run `docker compose up` once more")
}

/// The verb `await-ready`, in the network of the first API server.
pub fn await_ready() -> Result<()> {
    let recorded = Layout::new(Settings::read(&Path::new(MOUNT).join(folder::RECORD))?);
    let layout = Layout { state: MOUNT.into(), apiservers: 1, api_port: 6443, ..recorded };
    let access = Access::inside(&layout, pki::admin(&layout)?.0)?;
    let runtime = runtime::new()?;
    let started = Instant::now();
    let mut reported = (String::new(), started);
    while let Some(missing) = runtime.block_on(health::what_is_missing(&layout, &layout.node_objects(layout.nodes), &access)) {
        ensure!(started.elapsed() < READY_TIMEOUT, "not ready after five minutes: {missing}. See `docker compose logs`");
        if missing != reported.0 && reported.1.elapsed() >= PROGRESS {
            println!("Waiting for {missing}");
            reported = (missing, Instant::now());
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    let port = layout.http_port.unwrap_or_default();
    println!("{} nodes are Ready. Ingresses are at http://localhost:{port}. Try: {COMPOSE} status", layout.nodes);
    println!("Watch the cluster at {}", page_link::link_for(&layout, COMPOSE)?);
    Ok(())
}
