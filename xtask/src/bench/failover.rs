//! From the fault of a store's leader to the next acknowledged write, beside etcd: three members on loopback, default settings.
//!
//! The client sends a put to a follower every 5 ms without waiting for the last, so no timeout of its own is measured.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use balsa_cluster::{runtime, select};
use balsa_proto::etcd::etcdserverpb::PutRequest;
use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use tokio::task::JoinSet;

use super::figures::{percentile, print_line};
use super::load;
use super::members::{self, Members};

const INTERVAL: Duration = Duration::from_millis(5);
const LIMIT: Duration = Duration::from_secs(30);

/// Measures each fault `rounds` times, each time on a new cluster, and prints.
pub fn measure(store: &members::Store, rounds: u32) -> Result<()> {
    let (systems, runtime) = (members::systems(store)?, runtime::new()?);
    let folder = select::repository()?.join("target/bench");
    for (fault, signal) in [("killed", Signal::KILL), ("paused", Signal::STOP)] {
        let mut times = vec![Vec::new(); systems.len()];
        for round in 0..rounds {
            for ((system, program), times) in systems.iter().zip(&mut times) {
                std::fs::remove_dir_all(&folder).ok();
                let members = Members::start(*system, program, &folder, 3, 21_700)?;
                times.push(runtime.block_on(outage(&members, signal, round))?.as_secs_f64() * 1e3);
            }
        }
        for ((system, _), mut times) in systems.iter().zip(times) {
            times.sort_by(f64::total_cmp);
            let [best, median, worst] = [0.0, 50.0, 100.0].map(|percent| percentile(&times, percent).round());
            print_line(&json!({
                "bench": "failover", "system": system.name(), "leader": fault, "rounds": rounds,
                "best_ms": best, "median_ms": median, "worst_ms": worst,
            }));
        }
    }
    std::fs::remove_dir_all(&folder).ok();
    Ok(())
}

async fn outage(members: &Members, signal: Signal, round: u32) -> Result<Duration> {
    let leader = load::leader(&members.endpoints).await?;
    let leader = members.endpoints.iter().position(|endpoint| *endpoint == leader).context("the leader is no member")?;
    let follower = &members.endpoints[(leader + 1 + round as usize % 2) % 3];
    let client = KvClient::new(load::connect(follower).await?);
    let put = || {
        let mut client = client.clone();
        async move { client.put(PutRequest { key: "k".into(), value: "v".into(), ..PutRequest::default() }).await }
    };
    // Each round meets the members' timers at another point.
    let warm = Instant::now() + Duration::from_millis(300 + u64::from(round) * 37 % 200);
    while Instant::now() < warm {
        put().await.context("a put before the fault")?;
    }
    let process = members.processes().nth(leader).and_then(|(_, id)| Pid::from_raw(id.try_into().ok()?));
    kill_process(process.context("the leader has no process")?, signal)?;
    let (began, mut puts) = (Instant::now(), JoinSet::new());
    // The signal has taken effect before the first put.
    let mut ticks = tokio::time::interval_at((began + INTERVAL).into(), INTERVAL);
    while began.elapsed() < LIMIT {
        tokio::select! {
            _ = ticks.tick() => drop(puts.spawn(put())),
            Some(answer) = puts.join_next() => if matches!(answer, Ok(Ok(_))) { return Ok(began.elapsed()) },
        }
    }
    anyhow::bail!("no write was acknowledged within {LIMIT:?} of the fault")
}
