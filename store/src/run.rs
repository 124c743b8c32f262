//! Starts a replica: opens its disk, joins Raft and spawns its tasks.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use balsa_process::tasks::Tasks;
use balsa_process::{health, net, simulation, task};
use futures::future::BoxFuture;
use prometheus_client::registry::Registry;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::config::Config;
use crate::disk::checkpoint;
use crate::disk::log::LogDisk;
use crate::disk::sizes::Sizes;
use crate::disk::state::State;
use crate::grpc::Service;
use crate::lease::expirer;
use crate::member::{self, Identity};
use crate::metrics::Metrics;
use crate::peers::Phase;
use crate::raft::handle;
use crate::raft::log_store::LogStore;
use crate::raft::network::Network;
use crate::raft::settings::raft_config;
use crate::raft::state_machine::{self, StateMachine};
use crate::raft::{Members, Raft, founding, replay};
use crate::replica::applied::flag;
use crate::replica::{Applied, Parts, Replica};
use crate::server::{serve_clients, serve_peers};
use crate::{compaction, corruption, first_start, jwt, reclaim, simulated};

/// A running replica and its address.
pub struct Handle {
    /// etcd v3.
    pub client_addr: SocketAddr,
    /// The replica itself.
    pub replica: Arc<Replica>,
    stop: CancellationToken,
    tasks: Tasks,
}

impl Handle {
    /// Waits until the replica has stopped, by its token or by a fault (which is the error).
    pub async fn finished(self) -> anyhow::Result<()> {
        self.tasks.join().await
    }

    /// Stops the replica and waits for it.
    pub async fn stop(self) -> anyhow::Result<()> {
        self.stop.cancel();
        self.finished().await
    }
}

#[derive(Debug, thiserror::Error)]
#[error("stopped while it waited for its peers")]
struct StoppedEarly;

/// Runs a replica until `stop`.
pub async fn run(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
    match start(config, stop).await {
        Err(error) if error.is::<StoppedEarly>() => Ok(()),
        started => started?.finished().await,
    }
}

/// Starts a replica; it listens when this returns. One without data first waits for its peers.
// Boxed, so that it is compiled once in this crate instead of in each caller.
pub fn start(config: Config, stop: CancellationToken) -> BoxFuture<'static, anyhow::Result<Handle>> {
    if cfg!(feature = "planted-bugs") {
        balsa_process::planted::obey_failpoint();
    }
    Box::pin(async move {
        let stop = stop.child_token();
        // Connections have tasks of their own. A peer that kept one would never reach the next replica on this port.
        assemble(config, stop.clone()).await.inspect_err(|_| stop.cancel())
    })
}

async fn assemble(config: Config, stop: CancellationToken) -> anyhow::Result<Handle> {
    config.check()?;
    if simulation::current().is_some() {
        simulation::device::<simulated::Device>().context("the simulated machine has no disk for a store")?;
    }
    let signer = jwt::of_flag(&config.auth_token)?;
    let identity = config.tls.as_ref().map(|files| files.load()).transpose()?;
    config.memory.profile.tune_allocators();
    balsa_process::steps::start(&config.steps, &config.name, identity.as_ref(), stop.clone())?;
    let known = member::of_data(&config)?;
    let peer = net::listen(config.listen_peer).await?;
    let peer_addr = peer.local_addr()?;
    let phase = watch::Sender::new(if known.is_some() { Phase::Opening } else { Phase::Empty });
    let mut tasks = Tasks::new(&stop);
    tasks.spawn("peer-server", serve_peers(phase.subscribe(), peer, identity.clone(), stop.clone()));
    let Identity { id, cluster_id, members, begins } = match known {
        Some(known) => known,
        None => {
            let found =
                stop.run_until_cancelled(first_start::identify(&config, identity.as_ref())).await.ok_or(StoppedEarly)??;
            phase.send_replace(Phase::Opening);
            member::write(&config.data_dir, &found)?;
            found
        }
    };
    let client = net::listen(config.listen_client).await?;
    let metrics_port = net::listen(config.listen_metrics).await?;
    let client_addr = client.local_addr()?;

    let mut registry = Registry::default();
    let metrics = Metrics::new(&mut registry);
    metrics.identify(&mut registry, id, config.quota());
    let (state, disk) = open_disk(config.data_dir.clone(), config.sizes(), metrics.clone()).await?;
    let applied = Arc::new(Applied::new(state.clone(), metrics.clone(), config.lease_checkpoint_interval.saturating_mul(1_000)));
    let machine = StateMachine::open(state.clone(), applied.clone())?;
    let mut log = LogStore::open(disk.clone(), state.clone())?;
    if begins {
        founding::write_first_entry(&mut log, &state, &members).await?;
    }
    let network = Network::new(id, cluster_id, identity.clone()).recorded(&members);
    log.report_to(network.recorder().clone());
    if config.initial_corrupt_check {
        let known = state_machine::members_of(&state)?.unwrap_or_else(|| members.clone());
        corruption::check(&network, &state, id, &known, config.request_timeout()).await?;
    }
    let raft = Raft::new(id, Arc::new(raft_config(&config, cluster_id)?), network.clone(), log, machine).await?;

    let scheme = if identity.is_some() { "https" } else { "http" };
    let client_url = config.advertise_client.clone().unwrap_or_else(|| format!("{scheme}://{client_addr}"));
    let parts = Parts {
        config: config.clone(),
        id,
        cluster_id,
        members: members.clone(),
        raft: raft.clone(),
        network,
        applied: applied.clone(),
        metrics,
        client_url,
        stop: stop.clone(),
    };
    let replica = Replica::start(parts);
    tracing::info!(name = config.name, %client_addr, %peer_addr, id, cluster_id, "store started");

    phase.send_replace(Phase::Running(replica.clone()));
    let registry = Arc::new(registry);
    let service = Service::with_tokens(replica.clone(), signer);
    tasks.spawn("client-server", serve_clients(replica.clone(), service, client, identity.clone(), registry.clone()));
    let health_of = replica.clone();
    let health: health::Health = Arc::new(move || match health_of.leadership().borrow().leader {
        Some(_) => Ok(()),
        None => Err("no leader".to_owned()),
    });
    let observed = health::serve(metrics_port, identity.clone(), registry, health, stop.clone());
    tasks.spawn("metrics-server", observed);
    if begins {
        tasks.spawn_finite("bootstrap", bootstrap(replica.clone(), members));
    }
    tasks.spawn("compaction", compact(replica.clone(), applied));
    tasks.spawn("space-reclaim", reclaim::run(replica.clone(), disk));
    tasks.spawn("gauges", update_gauges(replica.clone()));
    tasks.spawn_finite("removal-check", replica.clone().notice_removal(identity.clone()));
    if let Some(retention) = replica.config().retention()? {
        tasks.spawn("auto-compaction", compaction::run(replica.clone(), retention));
    }
    let check_interval = replica.config().corrupt_check_time;
    if !check_interval.is_zero() {
        tasks.spawn("corruption-check", corruption::run(replica.clone(), check_interval));
    }
    tasks.spawn("lease-expiry", expirer::run(replica.clone()));
    let (raft_stop, stopping) = (stop.clone(), replica.clone());
    tasks.spawn("raft", async move {
        raft_stop.cancelled().await;
        let failed = handle::look(&raft, |seen| seen.fatal());
        raft.shutdown().await.context("cannot shut down Raft")?;
        let removed = stopping.is_removed();
        flush(stopping).await?;
        if removed {
            anyhow::bail!("this member was removed from the cluster");
        }
        match failed {
            Some(fatal) => Err(anyhow::anyhow!("consensus stopped: {fatal}")),
            None => Ok(()),
        }
    });
    Ok(Handle { client_addr, replica, stop, tasks })
}

/// A planned stop leaves everything flushed, so that the next start has nothing to replay.
async fn flush(replica: Arc<Replica>) -> anyhow::Result<()> {
    let index = replica.hub().applied().borrow().index;
    let state = replica.state().clone();
    Ok(task::spawn_blocking(move || state.flush(index)).await??)
}

async fn open_disk(root: PathBuf, sizes: Sizes, metrics: Metrics) -> anyhow::Result<(State, LogDisk)> {
    let opened = task::spawn_blocking(move || {
        let state = State::open_with(&root, sizes)?;
        let log = LogDisk::open_with(&root, sizes, move |synced| {
            metrics.fsync.observe(synced.took.as_secs_f64());
            metrics.group.observe(synced.requests as f64);
        })?;
        replay::check_fit(&state, &log)?;
        Ok::<_, anyhow::Error>((state, log))
    });
    opened.await?
}

/// Saves a new cluster an election timeout: its first member by name campaigns at once. openraft does so for a single voter.
async fn bootstrap(replica: Arc<Replica>, members: Members) -> anyhow::Result<()> {
    let first = members.values().map(|peer| peer.name.as_str()).min() == Some(replica.config().name.as_str());
    if members.len() > 1 && first && handle::is_before_first_term(replica.raft()).await {
        handle::elect(replica.raft()).await;
    }
    Ok(())
}

/// Removes compacted revisions from disk in the background.
async fn compact(replica: Arc<Replica>, applied: Arc<Applied>) -> anyhow::Result<()> {
    let mut compacted = applied.compactions();
    compacted.mark_changed();
    loop {
        tokio::select! {
            biased;
            () = replica.stop().cancelled() => return Ok(()),
            changed = compacted.changed() => changed?,
        }
        let revision = *compacted.borrow_and_update();
        if revision == 0 {
            continue;
        }
        let (state, stop) = (replica.state().clone(), replica.stop().clone());
        let cleaned = crate::rt::blocking(move || checkpoint::clean(&state, revision, || stop.is_cancelled()));
        match cleaned.await? {
            Ok(()) => {
                tracing::debug!(revision, "compacted");
                applied.cleaned_up_to(revision);
            }
            Err(fault) => tracing::error!(%fault, revision, "compaction failed, retrying with the next one"),
        }
    }
}

/// Updates the gauges that no event updates.
async fn update_gauges(replica: Arc<Replica>) -> anyhow::Result<()> {
    loop {
        tokio::select! {
            () = replica.stop().cancelled() => return Ok(()),
            () = tokio::time::sleep_until(balsa_process::clock::next_tick(Duration::from_secs(2))) => {}
        }
        let metrics = replica.metrics();
        let number = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let applied = *replica.hub().applied().borrow();
        metrics.applied.set(number(applied.index));
        metrics.revision.set(applied.position.revision);
        metrics.compacted.set(applied.position.compacted);
        metrics.watchers.set(number(replica.hub().watchers() as u64));
        let (total, live) = replica.state().size();
        metrics.db_size.set(number(total));
        metrics.db_size_in_use.set(number(live));
        metrics.keys.set(number(replica.state().keys()));
        metrics.leases.set(number(replica.lease_ids().len() as u64));
        metrics.is_learner.set(i64::from(replica.applied().flags() & flag::LEARNER != 0));
    }
}
