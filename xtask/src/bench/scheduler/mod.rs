//! The scheduler end to end, through API server and store, beside a real kube-scheduler with kube-apiserver and etcd: same
//! machine, same client, same nodes and pods, taking turns, a fresh cluster for every figure.
//!
//! Nodes are objects; there is no kubelet and no controller on either side, as in kube-scheduler's own suite.

mod pods;
mod workloads;

use std::time::{Duration, Instant};

use anyhow::Result;
use balsa_cluster::support::runtime;
use balsa_host::load_average;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use self::pods::Shape;
use self::workloads::{ALL, Measure, PACE, Workload};
use super::cluster::bound::Bound;
use super::cluster::load::{AT_ONCE, Load};
use super::cluster::nodes::{self, NAMESPACES};
use super::cluster::{self, Cluster, Side};
use super::figures::{joined, percentile, print_line};

/// A workload that is not done by then is reported with its progress.
const LIMIT: Duration = Duration::from_secs(900);
/// Between two pods that never fit.
const CHURN: Duration = Duration::from_millis(200);

/// How much of everything.
#[derive(Debug, Clone)]
pub struct Amounts {
    /// Numbers of nodes.
    pub sizes: Vec<usize>,
    /// Pods that are measured, where not as many as in the suite.
    pub measured: Option<usize>,
    /// Replicas of the store.
    pub members: u16,
    /// How often everything is measured.
    pub rounds: u32,
    /// Only workloads whose names begin so.
    pub only: Vec<String>,
}

/// Measures and prints.
pub fn measure(sides: &[Side], amounts: &Amounts) -> Result<()> {
    let runtime = runtime::new()?;
    let mut failed = false;
    for round in 0..amounts.rounds {
        for nodes in &amounts.sizes {
            for workload in ALL.iter().filter(|workload| workload.is_wanted(&amounts.only)) {
                for side in sides {
                    let about = json!({
                        "bench": "scheduler", "system": side.programs.name, "round": round, "workload": workload.name,
                        "nodes": nodes, "members": amounts.members, "load_average": load_average(),
                    });
                    let figures = match runtime.block_on(one(side, workload, *nodes, amounts)) {
                        Ok(figures) => figures,
                        // The others are worth measuring all the same.
                        Err(error) => {
                            failed = true;
                            json!({"failed": format!("{error:#}")})
                        }
                    };
                    print_line(&joined(&about, figures));
                }
            }
        }
    }
    cluster::finish(failed);
    Ok(())
}

/// One workload on a cluster of its own.
async fn one(side: &Side, workload: &Workload, count: usize, amounts: &Amounts) -> Result<Value> {
    let mut cluster = Cluster::start(side, amounts.members).await?;
    let load = Load::connect(&cluster.system).await?;
    nodes::prepare(&load).await?;
    nodes::create(&load, count, workload.zones).await?;
    nodes::untaint(&load, count).await?;
    let mut bound = Bound::follow(&cluster.system).await?;
    let before = workload.before(count);
    let (first, total) = (before.len(), workload.measured(count, amounts.measured));
    if workload.measure == Measure::Waiting {
        return waiting(&mut cluster, &load, &mut bound, workload.shape, total).await;
    }
    cluster.start_scheduler()?;
    let placed = workload.measure == Measure::Memory;
    let request = move |number: usize| {
        let node = placed.then(|| nodes::name(number % count));
        create(NAMESPACES[0], before[number], number, node)
    };
    load.all(AT_ONCE, first, request).await?;
    if !bound.until(|| cluster.check(), first, LIMIT).await? {
        anyhow::bail!("of {first} pods that should be there before only {} were bound within {LIMIT:?}", bound.count());
    }
    if first == 0 || placed {
        // Until it works it has not started.
        load.done(create(NAMESPACES[0], Shape::Basic, first + total, None)).await?;
        bound.until(|| cluster.check(), first + 1, LIMIT).await?;
    }
    if placed {
        return Ok(json!({"pods": first, "rss_mib": cluster.usage().resident()}));
    }
    measured(&mut cluster, &load, &mut bound, workload, (first, total)).await
}

/// Makes the pods that are measured and returns how long they took.
async fn measured(
    cluster: &mut Cluster<'_>,
    load: &Load,
    bound: &mut Bound,
    workload: &Workload,
    (first, total): (usize, usize),
) -> Result<Value> {
    // Ends with this function.
    let mut churn = JoinSet::new();
    if workload.churn {
        churn.spawn(never_fitting(load.clone(), first + total + 1));
    }
    let (already, before, started) = (bound.count(), cluster.usage(), Instant::now());
    let shape = workload.shape;
    let request = move |number: usize| create(NAMESPACES[1], shape, first + number, None);
    let sent = match workload.measure {
        Measure::Latency => load.paced(PACE, total, request).await?,
        _ => load.all(AT_ONCE, total, request).await?,
    };
    let created = started.elapsed();
    let all = bound.until(|| cluster.check(), already + total, LIMIT).await?;
    let used = cluster.usage();
    churn.abort_all();
    let times = bound.times(first, total);
    let last = times.iter().flatten().max().copied().unwrap_or(started);
    let took = sent.iter().zip(&times).filter_map(|(sent, bound)| Some((*bound)?.saturating_duration_since(*sent)));
    let mut took: Vec<f64> = took.map(|took| took.as_secs_f64() * 1e3).collect();
    took.sort_by(f64::total_cmp);
    let done = took.len();
    let seconds = last.saturating_duration_since(started).as_secs_f64();
    Ok(json!({
        "before": first, "pods": total, "bound": done, "complete": all, "seconds": seconds,
        "per_s": (done as f64 / seconds.max(1e-9)).round(), "created_per_s": (total as f64 / created.as_secs_f64()).round(),
        "p50_ms": percentile(&took, 50.0), "p99_ms": percentile(&took, 99.0),
        "cpu_us_per_pod": used.cpu_per(&before, done), "rss_mib": used.resident(),
    }))
}

/// All pods are there before the scheduler is: from the first that was bound to the last.
async fn waiting(cluster: &mut Cluster<'_>, load: &Load, bound: &mut Bound, shape: Shape, total: usize) -> Result<Value> {
    load.all(AT_ONCE, total, move |number| create(NAMESPACES[1], shape, number, None)).await?;
    let (before, started) = (cluster.usage(), Instant::now());
    cluster.start_scheduler()?;
    let all = bound.until(|| cluster.check(), total, LIMIT).await?;
    let used = cluster.usage();
    let mut times: Vec<Instant> = bound.times(0, total).into_iter().flatten().collect();
    times.sort_unstable();
    let (first, last) = (times.first().copied().unwrap_or(started), times.last().copied().unwrap_or(started));
    let seconds = last.saturating_duration_since(first).as_secs_f64();
    Ok(json!({
        "pods": total, "bound": times.len(), "complete": all, "seconds": seconds,
        "first_after_ms": first.saturating_duration_since(started).as_secs_f64() * 1e3,
        "per_s": (times.len() as f64 / seconds.max(1e-9)).round(),
        "cpu_us_per_pod": used.cpu_per(&before, times.len()), "rss_mib": used.resident(),
    }))
}

/// Pods that fit on no node, one after the other, without end.
async fn never_fitting(load: Load, first: usize) {
    let mut pace = tokio::time::interval(CHURN);
    for number in first.. {
        pace.tick().await;
        if let Err(error) = load.done(create(NAMESPACES[0], Shape::TooLarge, number, None)).await {
            return eprintln!("no more pods that never fit: {error:#}");
        }
    }
}

fn create(namespace: &str, shape: Shape, number: usize, node: Option<String>) -> super::cluster::load::Request {
    ("POST", format!("/api/v1/namespaces/{namespace}/pods"), Some(pods::pod(shape, number, node)))
}
