//! `bench`: figures as JSON lines, each with what it was measured on.
//!
//! Machines are noisy, so a peer is measured in the same run, taking turns, and every figure comes with the server's
//! CPU time per operation. No test asserts any of it.

mod api;
mod cluster;
mod controllers;
mod day;
mod failover;
mod figures;
mod ingress;
mod kind;
mod load;
mod members;
mod memory;
mod node;
mod outcomes;
mod page;
mod pods;
mod scheduler;
mod sim;
mod snapshot;
mod store;
mod transactions;
mod up;
mod why;
mod workloads;

use std::path::PathBuf;

use anyhow::Result;
use balsa_cluster::state::select::Flags;
use clap::{Args, ValueEnum};

use crate::build::Profile;
use figures::{machine, print_line};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Benchmark {
    /// Puts, reads, transactions and watches, beside etcd.
    Store,
    /// From a killed, paused or cut-off leader to the next write, directly and by kubectl, beside etcd.
    Failover,
    /// From a killed scheduler to the next bound pod. Needs a running cluster, and root.
    SchedulerFailover,
    /// The API server, beside kube-apiserver.
    Api,
    /// Pods created by a client in Go, as JSON and as protobuf, beside kube-apiserver.
    Creates,
    /// `up` of a new cluster, beside as many empty containers and `--baseline`.
    Up,
    /// `kind create cluster`, a pod that ignores SIGTERM and `kind delete cluster`, beside `up` and `down` of `--baseline`.
    Kind,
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
    /// Memory, disk and CPU over rounds of ordinary use. Needs a running cluster.
    Day,
    /// Requests through the Ingress proxy, beside Traefik.
    Ingress,
    /// Throughput, connections, DNS, the proxy and idle CPU with outcomes, beside the same without. Needs root.
    Outcomes,
    /// The time of `why` in a cluster of fake pods, and with ten times as many, beside `kubectl get pods`.
    Why,
    /// The web page with 1,000 pods on 100 hollow nodes, beside a watch, on a cluster of its own.
    Page,
    /// A save's freeze, a restore and a wipe beside `--baseline`, and time and memory with 1 GB, on a cluster of its own.
    Snapshot,
    /// `chaos check` of 10,000 and 100,000 transactions, valid and with many anomalies.
    Transactions,
    /// A simulated hour, beside real time.
    Sim,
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
    /// The store to measure, in place of one that is built for it; for `store`, `failover`, `api` and `creates`.
    /// For `ingress`, `kind`, `outcomes`, `page`, `sim`, `snapshot`, `transactions`, `up` and `why`, `balsa`.
    #[arg(long, value_name = "PROGRAM")]
    program: Option<PathBuf>,
    /// The apiserver to measure, in place of one that is built for it; for `api`, `creates` and `failover`.
    #[arg(long, value_name = "PROGRAM")]
    apiserver: Option<PathBuf>,
    /// The `balsa` of an earlier release, which `up`, `kind` and `snapshot` measure too.
    #[arg(long, value_name = "PROGRAM")]
    baseline: Option<PathBuf>,
    /// Puts per measurement.
    #[arg(long, default_value_t = 20_000)]
    puts: u64,
    /// Rounds per measurement, alternating with the peer (3 by default, 30 for `failover`); rounds of use for `day` (10).
    #[arg(long)]
    rounds: Option<u32>,
    /// How long `day` goes on measuring after its last round.
    #[arg(long, default_value = "10m", value_parser = balsa_api::duration::parse)]
    idle: std::time::Duration,
    /// `day` kills and restarts one service in every Nth round; 0 for never.
    #[arg(long, value_name = "N", default_value_t = 3)]
    kill_every: u32,
    /// Only the workloads of `store`, `failover`, `scheduler` or `snapshot` with this name prefix, or `create-pod` of `api`; default: all.
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Pods that `api` creates and lists.
    #[arg(long, default_value_t = 10_000)]
    api_pods: u64,
    /// Watchers of `api`.
    #[arg(long, default_value_t = 1_000)]
    watchers: usize,
    /// Pods to create: one after the other for `pods` (20 by default), at once for `node` (100), `why` and `page` (1000).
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
    /// Members of the store for `api`, `creates`, `scheduler` and `controllers`, the same number for both sides.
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

/// Whether `--only` selects a workload.
fn is_wanted(only: &[String], name: &str) -> bool {
    only.is_empty() || only.iter().any(|prefix| name.starts_with(prefix))
}

/// Measures.
pub fn bench(options: &Options) -> Result<()> {
    let wants = |benchmark| options.what.contains(&benchmark);
    print_line(&machine());
    let store = || members::Store { profile: options.profile, program: options.program.clone() };
    if wants(Benchmark::Store) {
        store::measure(&store(), options.puts, options.rounds(), &options.only)?;
    }
    if wants(Benchmark::Failover) {
        failover::measure(&store(), options.apiserver.clone(), options.rounds.unwrap_or(30), &options.only)?;
    }
    if wants(Benchmark::SchedulerFailover) {
        failover::scheduler::measure(&options.cluster.find()?, options.rounds())?;
    }
    if wants(Benchmark::Api) {
        let amounts = api::Amounts {
            pods: options.api_pods.max(1),
            watchers: options.watchers,
            rounds: options.rounds(),
            members: options.members,
            only_creates: options.only == ["create-pod"],
        };
        api::measure(&store(), options.apiserver.clone(), amounts)?;
    }
    if wants(Benchmark::Creates) {
        api::creates::measure(&store(), options.apiserver.clone(), options.members, options.rounds())?;
    }
    let program = || options.program.clone().map_or_else(|| crate::build::program(options.profile), Ok);
    if wants(Benchmark::Ingress) {
        ingress::measure(&program()?, options.rounds())?;
    }
    if wants(Benchmark::Outcomes) {
        outcomes::measure(&program()?, options.rounds())?;
    }
    if wants(Benchmark::Why) {
        why::measure(&program()?, options.pods.unwrap_or(1000) as usize, options.rounds())?;
    }
    if wants(Benchmark::Page) {
        page::measure(&program()?, options.pods.unwrap_or(1000))?;
    }
    if wants(Benchmark::Transactions) {
        transactions::measure(&program()?, options.rounds())?;
    }
    if wants(Benchmark::Sim) {
        sim::measure(&program()?, options.rounds())?;
    }
    if wants(Benchmark::Snapshot) {
        snapshot::measure(&program()?, options.baseline.as_deref(), options.rounds(), &options.only)?;
    }
    if wants(Benchmark::Up) {
        up::measure(&program()?, options.baseline.as_deref(), options.rounds())?;
    }
    if wants(Benchmark::Kind) {
        kind::measure(&program()?, options.baseline.as_deref(), options.rounds())?;
    }
    clusters(options)?;
    if wants(Benchmark::Node) {
        node::measure(&options.cluster.find()?, options.pods.unwrap_or(100) as usize, options.rounds())?;
    }
    if wants(Benchmark::Day) {
        let amounts = day::Amounts { rounds: options.rounds.unwrap_or(10), kill_every: options.kill_every, idle: options.idle };
        day::measure(&options.cluster.find()?, &amounts, options.alone)?;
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
