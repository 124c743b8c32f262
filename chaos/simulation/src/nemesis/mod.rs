//! The faults of `balsa chaos` on a simulated cluster (docs/guides/SIM.md). Each reports the effect that was measured.

mod drain;
mod hosts;
mod pods;
pub mod support;
mod targets;

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

use anyhow::Result;
use balsa_chaos::experiment::Experiment;
use balsa_chaos::fault::{Fault, Kind};
use balsa_chaos::nemesis::Injection;
use balsa_chaos::order::Effect;
use balsa_chaos::target::Target;
use balsa_chaos::unsupported::Missing;
use balsa_chaos::values::micros;
use futures::future::join_all;
use tokio::time::{Instant, sleep, sleep_until};

use crate::cluster::Cluster;
use crate::journal::now;
use targets::Sides;

/// How long a fault waits for a target that is down.
const PATIENCE: Duration = Duration::from_secs(90);
const RETRY: Duration = Duration::from_millis(250);

/// Decides a fault's random targets. It does not depend on the other faults, nor on a shift within one second.
fn draw_of(fault: &Fault, seed: u64) -> usize {
    let mut hasher = DefaultHasher::new();
    (seed, fault.at.0.as_secs(), fault.to_string()).hash(&mut hasher);
    hasher.finish() as u32 as usize
}

/// Injects each fault at its time from now. Returns when all are healed and the experiment's time is over.
pub async fn inject_all(cluster: &Cluster, experiment: &Experiment, namespace: &str, seed: u64) -> Vec<Injection> {
    let start = Instant::now();
    let inject = async |fault: &Fault| {
        sleep_until(start + fault.at.0).await;
        inject(cluster, fault, namespace, draw_of(fault, seed)).await
    };
    let mut injections = join_all(experiment.faults.iter().map(inject)).await.concat();
    sleep_until(start + experiment.duration.0).await;
    if injections.iter().any(|injection| injection.kind == Kind::Drain) {
        drain::undo_late_cordons(cluster);
    }
    injections.sort_by_key(|injection| injection.from);
    injections
}

/// Injects a fault now, as often as it says, and returns when it is healed. `draw` decides random targets.
pub async fn inject(cluster: &Cluster, fault: &Fault, namespace: &str, draw: usize) -> Vec<Injection> {
    let start = Instant::now();
    let mut injections = Vec::new();
    for round in 0..fault.repetitions() {
        sleep_until(start + fault.every().unwrap_or_default() * round).await;
        injections.push(Box::pin(inject_once(cluster, fault, namespace, draw + 7919 * injections.len())).await);
    }
    injections
}

async fn inject_once(cluster: &Cluster, fault: &Fault, namespace: &str, draw: usize) -> Injection {
    let due = now();
    tracing::info!(%fault, "fault is due");
    loop {
        let mut injection = Injection::new(fault, now());
        injection.effect = match attempt(cluster, fault, namespace, draw, &mut injection).await {
            Err(error) if error.is::<Missing>() && now() < due + micros(PATIENCE) => {
                sleep(RETRY).await;
                continue;
            }
            Err(error) => error.into(),
            Ok(proof) => Effect::Measured(proof),
        };
        tracing::info!(fault = injection.label, effect = %injection.effect, "fault ended");
        let is_measured = injection.is_measured();
        return Injection {
            to: now(),
            in_place: is_measured.then_some(injection.from),
            late: injection.from - due,
            planned: (is_measured && !fault.is_optional).then(|| due..due + micros(fault.duration())),
            is_left_out: fault.is_optional && (!is_measured || injection.shortfall.is_some()),
            ..injection
        };
    }
}

/// Returns what was measured. An error that is [`Missing`] means that it can be tried again.
async fn attempt(cluster: &Cluster, fault: &Fault, namespace: &str, draw: usize, injection: &mut Injection) -> Result<String> {
    if let Target::Pods(pods) = fault.target() {
        return pods::inject(cluster, &pods, namespace, draw, injection).await;
    }
    let sides = Sides::choose(cluster, fault, namespace, draw)?;
    injection.victims = sides.names();
    if fault.kind.cuts() {
        injection.cut_from.clone_from(&sides.peers);
    }
    if !fault.target().is_exact() {
        injection.label += &format!(" ({})", injection.victims.join(", "));
    }
    if fault.from.is_some() {
        injection.label += &format!(" from {}", sides.peers.join(", "));
    }
    if fault.kind == Kind::Drain {
        return drain::inject(cluster, fault.duration(), injection).await;
    }
    hosts::inject(cluster, fault, &sides).await
}
