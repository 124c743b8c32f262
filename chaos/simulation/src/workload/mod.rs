//! The general workloads, and the record that `balsa_checks` judges (docs/guides/SIM.md).
//!
//! A seed chooses workloads and a user's actions (`draw.rs`, `objects.rs`), which `user.rs` carries out beside the recording clients
//! of `balsa chaos`. `recorder.rs` follows the journal and the engines, and `settle.rs` waits for the wanted state.

mod counts;
mod draw;
mod evidence;
mod objects;
mod recorder;
mod settle;
mod user;

use std::convert::Infallible;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use balsa_chaos::clock::Clock;
use balsa_chaos::experiment::{self, Experiment};
use balsa_chaos::nemesis::Injection;
use balsa_chaos::report::Evidence;
use balsa_chaos::run::{move_leader, skew_millis};
use balsa_chaos::values::micros;
use balsa_chaos::workload::proxy::Proxy;
use balsa_chaos::workload::{Clients, Pace, audit, prepare_clients, revision};
use balsa_checks::record::{Record, Simulated};
use balsa_simulator::elapsed;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use parking_lot::Mutex;

use crate::cluster::Cluster;
use crate::journal::now;
use crate::size::Size;
pub use counts::{Counts, average_pods};
pub use draw::Plan;
pub use objects::{NAMESPACE, UNTOUCHED};
use recorder::Recorder;
use settle::Settling;
use user::User;

pub struct Outcome {
    pub evidence: Evidence,
    pub counts: Counts,
}

/// Installs the workloads, calls `faults` while a user keeps changing them, and waits until the cluster has settled.
pub async fn run(
    cluster: &Cluster,
    experiment: &Experiment,
    seed: u64,
    size: Size,
    faults: impl AsyncFnOnce() -> Vec<Injection>,
) -> Result<Outcome> {
    let settings = &experiment.workload().context("a simulated experiment needs a workload")?;
    let Cluster { stores, apiservers, .. } = cluster;
    for load in &settings.load {
        balsa_chaos::cluster::store_named(stores, &load.store)?;
    }
    let plan = Plan::draw(seed, size, settings);
    let recorder = &Recorder::new(cluster);
    let user = &User::new(cluster, recorder, &plan);
    let record = Mutex::new(Record { namespace: NAMESPACE.to_owned(), has_pods: settings.pods, ..Record::default() });
    let clock = Clock { start: Instant::now() - elapsed(), wall: jiff::Timestamp::now() - elapsed() };
    let proxy = &Proxy::new(clock, None);
    let pace = pace(experiment, size, settings);
    // The clients of a small run neither watch pods nor race each other's API writes.
    let settings = &experiment::Workload { pods: settings.pods && size == Size::Large, ..settings.clone() };
    let clients = Clients { stores, apiservers, settings, namespace: NAMESPACE, seed, clock, pace, proxy, record: &record };
    let settling = Settling { clients: &clients, recorder, user, skew: skew_millis(experiment).unsigned_abs() * 1000 };

    let phases = async {
        move_leader(stores, experiment).await?;
        prepare_clients(&cluster.api, &stores[0].1, NAMESPACE, settings).await?;
        user.install().await?;
        settling.await_wanted_state().await;
        let start = revision(&stores[0].1).await?;
        let began = now();
        let disturbed = async {
            let injections = beside(faults(), user.act().boxed_local()).await;
            let end = settling.settle(micros(experiment.thresholds.converge())).boxed_local().await;
            (injections, end)
        };
        let (injections, end) = beside(disturbed, clients.run(start).boxed_local()).await;
        let mut simulated = Simulated { began, ..Simulated::default() };
        if end.unsettled.is_empty() {
            (simulated.seconds_watched, simulated.relapses) = settling.watch(plan.seconds_watched).await;
        }
        let digests = audit::digests(&clients).await;
        simulated.kept = audit::read_back(&clients).await;
        anyhow::Ok((injections, end, simulated, digests))
    };
    let recording = recorder.run();
    let (injections, end, simulated, digests) = beside(phases.boxed_local(), recording.boxed_local()).await?;

    let simulated = Simulated { deleted: user.deleted.take(), forced: user.forced.take(), ..simulated };
    let mut record = Record { end, digests: Some(digests), skew_millis: skew_millis(experiment), ..record.into_inner() };
    record.simulated = Some(simulated);
    recorder.finish(&mut record);
    let evidence = evidence::complete(cluster, clock, record, injections);
    Ok(Outcome { counts: Counts::of(&evidence), evidence })
}

async fn beside<T>(work: impl Future<Output = T>, background: LocalBoxFuture<'_, Infallible>) -> T {
    tokio::select! {
        biased;
        never = background => match never {},
        done = work => done,
    }
}

/// Beside pods, the clients would be most of a run's work at their full pace.
fn pace(experiment: &Experiment, size: Size, settings: &experiment::Workload) -> Pace {
    if !settings.pods {
        return Pace::FULL;
    }
    let pause: fn(Duration) -> Duration = match size {
        Size::Small => |usual| usual * (20 * elapsed().as_secs()).clamp(200, 5000) as u32,
        Size::Large => |usual| usual * (4 * elapsed().as_secs()).clamp(50, 5000) as u32,
    };
    let keeps_interval =
        experiment.thresholds.write_outage.is_some() || settings.interval != experiment::Workload::default().interval;
    Pace { store_pause: if keeps_interval { Pace::FULL.store_pause } else { pause }, pause, patience: 10 }
}
