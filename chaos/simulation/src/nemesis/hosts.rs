//! Faults on processes, their machines, and the network between them.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use balsa_chaos::cluster::status;
use balsa_chaos::fault::{Fault, Kind};
use balsa_chaos::unsupported::Missing;
use balsa_checks::counted;
use balsa_process::failpoint::{CLOCK_SKEW, DISK_FULL, Failpoint, SLOW_DISK};
use balsa_simulator::Process;
use balsa_simulator::network::{Effect, Rule};
use futures::future::join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::transport::Channel;

use super::targets::Sides;
use crate::cluster::{Cluster, Host};

/// How often a pause looks for a process that has been started again.
const FOLLOW: Duration = Duration::from_millis(100);

/// Returns when the fault is healed, with what was measured.
pub async fn inject(cluster: &Cluster, fault: &Fault, sides: &Sides<'_>) -> Result<String> {
    let hosts = &sides.targets[..];
    if fault.kind.is_network() {
        ensure!(!sides.peers.is_empty(), "the target and its peers are the same");
        let rules = add_rules(fault, sides);
        sleep(fault.duration()).await;
        return measured(hits(&rules), "packet", if fault.kind == Kind::Delay { "delayed" } else { "dropped" });
    }
    let processes = running(hosts);
    ensure!(!processes.is_empty(), Missing("its target is down".to_owned()));
    match fault.kind {
        Kind::Kill | Kind::KillAll | Kind::HuntLeader | Kind::PowerLoss => {
            kill(fault, hosts).await?;
            measured(processes.iter().filter(|process| process.exit().is_some()).count() as u64, "process", "ended")
        }
        Kind::Pause => measured(pause(hosts, fault.duration()).await, "process", "stopped"),
        Kind::NodeLost => {
            let rules = add_rules(fault, sides);
            let stopped = measured(pause(hosts, fault.duration()).await, "agent", "stopped")?;
            Ok(format!("{stopped}, {} dropped", counted(hits(&rules), "packet")))
        }
        Kind::Silence => {
            measured(processes.iter().map(|process| process.silence(&sides.peers) as u64).sum(), "connection", "silenced")
        }
        Kind::ClockSkew => {
            let _switch = Switch::on(hosts, &CLOCK_SKEW, fault.amount());
            let offset = processes[0].enter(balsa_process::clock::now).duration_since(jiff::Timestamp::now());
            let reads = || hosts.iter().map(|host| host.machine.clock_reads()).sum::<u64>();
            let before = reads();
            sleep(fault.duration()).await;
            let read = measured(reads() - before, "reading", "of a clock")?;
            Ok(format!("{read} that was off by {:+.3} s", offset.as_secs_f64()))
        }
        Kind::SlowDisk => {
            let _switch = Switch::on(hosts, &SLOW_DISK, fault.amount());
            let names = sides.names();
            let stores = cluster.stores.iter().filter(|(name, _)| names.contains(name));
            let appends = join_all(stores.map(|(_, store)| timeout(fault.duration(), await_append(store))));
            let (appends, ()) = tokio::join!(appends, sleep(fault.duration()));
            measured(appends.iter().flatten().count() as u64, "store", "appended to a slow Raft log")
        }
        Kind::DiskFull => {
            let _switch = Switch::on(hosts, &DISK_FULL, 1);
            let exits = || hosts.iter().map(|host| host.crashes.lock().len() as u64).sum::<u64>();
            let before = exits();
            sleep(fault.duration()).await;
            measured(exits() - before, "process", "exited")
        }
        _ => bail!("it cannot be simulated"),
    }
}

/// `3 packets dropped`, or an error if there were none.
pub fn measured(count: u64, noun: &str, outcome: &str) -> Result<String> {
    ensure!(count > 0, "no {noun} {outcome}");
    Ok(format!("{} {outcome}", counted(count, noun)))
}

fn running(hosts: &[&Host]) -> Vec<Arc<Process>> {
    hosts.iter().filter_map(|host| host.machine.process()).collect()
}

fn add_rules(fault: &Fault, sides: &Sides<'_>) -> Vec<Arc<Rule>> {
    let outgoing = |effect| Rule::add(&sides.names(), &sides.peers, effect);
    let incoming = |effect| Rule::add(&sides.peers, &sides.names(), effect);
    match fault.kind {
        Kind::Delay => vec![outgoing(Effect::Delay(Duration::from_millis(fault.amount().unsigned_abs())))],
        Kind::Loss | Kind::PartitionOneWay => vec![incoming(Effect::Loss(fault.percent()))],
        _ => vec![incoming(Effect::Loss(100)), outgoing(Effect::Loss(100))],
    }
}

fn hits(rules: &[Arc<Rule>]) -> u64 {
    rules.iter().map(|rule| rule.hits()).sum()
}

async fn kill(fault: &Fault, hosts: &[&Host]) -> Result<()> {
    let mut holds = Vec::new();
    for host in hosts {
        holds.push(host.hold_down().await);
        if fault.kind == Kind::PowerLoss {
            host.lose_power().await?;
        } else {
            host.kill();
        }
    }
    sleep(fault.duration()).await;
    Ok(())
}

/// Returns the number of processes that it has stopped.
async fn pause(hosts: &[&Host], duration: Duration) -> u64 {
    let end = Instant::now() + duration;
    let mut paused: Vec<Arc<Process>> = Vec::new();
    while Instant::now() < end {
        for process in running(hosts) {
            if !paused.iter().any(|known| Arc::ptr_eq(known, &process)) {
                process.pause();
                paused.push(process);
            }
        }
        sleep_until(end.min(Instant::now() + FOLLOW)).await;
    }
    paused.iter().for_each(|process| process.resume());
    paused.len() as u64
}

/// Returns when a store's Raft log has grown.
async fn await_append(store: &Channel) {
    let mut first = None;
    loop {
        if let Some(status) = status(store).await
            && status.raft_index > *first.get_or_insert(status.raft_index)
        {
            return;
        }
        sleep(3 * FOLLOW).await;
    }
}

/// Keeps a failpoint on until it is dropped.
struct Switch<'a> {
    hosts: &'a [&'a Host],
    failpoint: &'a Failpoint,
    amount: i64,
}

impl<'a> Switch<'a> {
    fn on(hosts: &'a [&'a Host], failpoint: &'a Failpoint, amount: i64) -> Self {
        hosts.iter().for_each(|host| host.machine.add_to_failpoint(failpoint, amount));
        Self { hosts, failpoint, amount }
    }
}

impl Drop for Switch<'_> {
    fn drop(&mut self) {
        self.hosts.iter().for_each(|host| host.machine.add_to_failpoint(self.failpoint, -self.amount));
    }
}
