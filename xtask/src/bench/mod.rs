//! `bench`: figures as JSON lines, each with what it was measured on.
//!
//! Machines are noisy, so a peer is measured in the same run, taking turns, and every figure comes with the server's
//! CPU time per operation. No test asserts any of it.

mod api;
mod cluster;
mod controllers;
mod day;
mod keys;
mod load;
mod members;
mod memory;
mod node;
mod observer;
mod pods;
mod scheduler;
mod store;
mod workloads;

use std::fs;
use std::path::PathBuf;

use anyhow::Result;
use balsa_cluster::select::Flags;
use clap::{Args, ValueEnum};
use serde_json::{Value, json};

use crate::build::Profile;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Benchmark {
    /// Puts, reads, transactions and watches, beside etcd.
    Store,
    /// The API server, beside kube-apiserver.
    Api,
    /// Pods per second and their latency by workload, beside kube-scheduler.
    Scheduler,
    /// Many Deployments, beside kube-controller-manager.
    Controllers,
    /// Many pods on one node, and what its agent costs. Needs a running cluster.
    Node,
    /// From create to Running, beside `docker run`. Needs a running cluster.
    Pods,
    /// The memory of every process. Needs a running cluster.
    Memory,
    /// Memory and start-up of one store member with many keys.
    Keys,
    /// Memory, disk and CPU over rounds of ordinary use. Needs a running cluster.
    Day,
    /// The observer's cost and the accuracy of stories, on two clusters of its own.
    Observer,
}

/// Flags of `bench`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// What to measure.
    #[arg(value_enum, default_values = ["store", "pods", "memory"])]
    what: Vec<Benchmark>,
    #[command(flatten)]
    cluster: Flags,
    /// Build profile of the measured programs.
    #[arg(long, value_enum, default_value_t = Profile::Release)]
    profile: Profile,
    /// The store to measure, in place of one that is built for it; for `store`, `keys` and `api`.
    #[arg(long, value_name = "PROGRAM")]
    program: Option<PathBuf>,
    /// The apiserver to measure, in place of one that is built for it; for `api`.
    #[arg(long, value_name = "PROGRAM")]
    apiserver: Option<PathBuf>,
    /// Puts per measurement.
    #[arg(long, default_value_t = 20_000)]
    puts: u64,
    /// Rounds per measurement, alternating with the peer (3 by default); rounds of use for `day` (10).
    #[arg(long)]
    rounds: Option<u32>,
    /// How long `day` goes on measuring after its last round.
    #[arg(long, default_value = "10m", value_parser = balsa_api::duration::parse)]
    idle: std::time::Duration,
    /// `day` kills and restarts one service in every Nth round; 0 for never.
    #[arg(long, value_name = "N", default_value_t = 3)]
    kill_every: u32,
    /// Only the workloads of `store` or `scheduler` with this name prefix; default: all.
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Keys for `keys`.
    #[arg(long, default_value_t = 10_000_000)]
    keys: u64,
    /// Pods that `api` creates and lists.
    #[arg(long, default_value_t = 10_000)]
    api_pods: u64,
    /// Watchers of `api`.
    #[arg(long, default_value_t = 1_000)]
    watchers: usize,
    /// Pods to create: one after the other for `pods` (20 by default), at once for `node` (100) and `observer` (20).
    #[arg(long)]
    pods: Option<u32>,
    /// Numbers of nodes for `scheduler`, each measured; of nodes for `controllers`, the first of them.
    #[arg(long, value_name = "NODES", value_delimiter = ',', default_value = "500")]
    sizes: Vec<usize>,
    /// Pods that `scheduler` measures; default: as many as kube-scheduler's own benchmark at that size.
    #[arg(long, value_name = "PODS")]
    measured: Option<usize>,
    /// Deployments that `controllers` makes.
    #[arg(long, default_value_t = 1000)]
    deployments: usize,
    /// Replicas per Deployment.
    #[arg(long, default_value_t = 10)]
    replicas: usize,
    /// Members of the store for `scheduler` and `controllers`, the same number for both sides.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=5))]
    members: u16,
    /// A folder with our programs, in place of building them; for `scheduler` and `controllers`.
    #[arg(long, value_name = "FOLDER")]
    programs: Option<PathBuf>,
    /// Measure only Balsa in `scheduler`, `controllers` and `day`.
    #[arg(long)]
    alone: bool,
}

impl Options {
    fn rounds(&self) -> u32 {
        self.rounds.unwrap_or(3)
    }
}

/// Measures.
pub fn bench(options: &Options) -> Result<()> {
    let wants = |benchmark| options.what.contains(&benchmark);
    print_line(&machine());
    let store = || members::Store { profile: options.profile, program: options.program.clone() };
    if wants(Benchmark::Store) {
        store::measure(&store(), options.puts, options.rounds(), &options.only)?;
    }
    if wants(Benchmark::Keys) {
        keys::measure(&store(), options.keys)?;
    }
    if wants(Benchmark::Api) {
        let amounts = api::Amounts { pods: options.api_pods.max(1), watchers: options.watchers, rounds: options.rounds() };
        api::measure(&store(), options.apiserver.clone(), amounts)?;
    }
    clusters(options)?;
    if wants(Benchmark::Node) {
        node::measure(&options.cluster.find()?, options.pods.unwrap_or(100) as usize, options.rounds())?;
    }
    if wants(Benchmark::Day) {
        let amounts = day::Amounts { rounds: options.rounds.unwrap_or(10), kill_every: options.kill_every, idle: options.idle };
        day::measure(&options.cluster.find()?, &amounts, options.alone)?;
    }
    if wants(Benchmark::Observer) {
        observer::measure(&options.cluster.settings()?, options.pods.unwrap_or(20) as usize, options.rounds())?;
    }
    if wants(Benchmark::Pods) {
        pods::measure(&options.cluster.find()?, options.pods.unwrap_or(20))?;
    }
    if wants(Benchmark::Memory) {
        memory::measure(&options.cluster.find()?)?;
    }
    Ok(())
}

/// What is measured on whole control planes.
fn clusters(options: &Options) -> Result<()> {
    let asked = |benchmark| options.what.contains(&benchmark);
    if !asked(Benchmark::Scheduler) && !asked(Benchmark::Controllers) {
        return Ok(());
    }
    let sides = cluster::sides(options.profile, options.programs.as_deref(), options.alone)?;
    if asked(Benchmark::Scheduler) {
        let amounts = scheduler::Amounts {
            sizes: options.sizes.clone(),
            measured: options.measured,
            members: options.members,
            rounds: options.rounds(),
            only: options.only.clone(),
        };
        scheduler::measure(&sides, &amounts)?;
    }
    if asked(Benchmark::Controllers) {
        let amounts = controllers::Amounts {
            nodes: options.sizes.first().copied().unwrap_or(500),
            deployments: options.deployments,
            replicas: options.replicas,
            members: options.members,
            rounds: options.rounds(),
        };
        controllers::measure(&sides, amounts)?;
    }
    Ok(())
}

/// A line about something with its figures.
fn joined(about: &Value, figures: Value) -> Value {
    let mut line = about.clone();
    if let (Some(line), Value::Object(figures)) = (line.as_object_mut(), figures) {
        line.extend(figures);
    }
    line
}

/// One figure.
fn print_line(line: &Value) {
    println!("{line}");
}

fn machine() -> Value {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let processor = read("/proc/cpuinfo");
    let model = processor.lines().find(|line| line.starts_with("model name")).and_then(|line| line.split(": ").nth(1));
    let memory = read("/proc/meminfo");
    let kibibytes: Option<u64> = memory.lines().next().and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
    json!({
        "bench": "machine",
        "cpus": std::thread::available_parallelism().map_or(0, std::num::NonZero::get),
        "model": model.unwrap_or("unknown"),
        "memory_mib": kibibytes.unwrap_or(0) / 1024,
        "kernel": read("/proc/sys/kernel/osrelease").trim(),
        "load_average": read("/proc/loadavg").split(' ').take(3).collect::<Vec<_>>().join(" "),
    })
}

/// CPU time that a process has used so far, microseconds.
fn cpu_micros(process: u32) -> u64 {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
    // Fields 14 and 15 of proc(5).
    cpu_fields(&stat, 11)
}

/// Two neighbouring times of a `stat` line, summed; `index` counts from behind the program's name, which may hold spaces.
fn cpu_fields(stat: &str, index: usize) -> u64 {
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let ticks = |index: usize| fields.get(index).and_then(|field| field.parse::<u64>().ok()).unwrap_or(0);
    // In ticks of 10 ms.
    (ticks(index) + ticks(index + 1)) * 10_000
}

/// CPU time of the programs that this one has run to their end, microseconds.
fn children_cpu_micros() -> u64 {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // Fields 16 and 17 of proc(5).
    cpu_fields(&stat, 13)
}

/// The value below which `percent` of the sorted figures are.
fn percentile(sorted: &[f64], percent: f64) -> f64 {
    let index = (sorted.len() as f64 * percent / 100.0).ceil() as usize;
    sorted.get(index.saturating_sub(1)).copied().unwrap_or(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_members_of_the_sample() {
        let sample: Vec<f64> = (1..=100).map(f64::from).collect();
        assert_eq!([50.0, 99.0, 100.0].map(|percent| percentile(&sample, percent)), [50.0, 99.0, 100.0]);
        assert_eq!(percentile(&[], 50.0), 0.0);
    }

    #[test]
    fn our_own_cpu_time_can_be_read() {
        let started = std::time::Instant::now();
        while cpu_micros(std::process::id()) == 0 {
            assert!(started.elapsed().as_secs() < 30, "no CPU time after 30 s of spinning");
        }
    }
}
