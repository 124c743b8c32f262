//! One experiment from the preflight checks to the findings.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_checks::record::Record;
use balsa_process::failpoint::PLANTED_BUGS;
use futures::future::join_all;
use jiff::Timestamp;
use parking_lot::Mutex;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep_until;

use crate::cluster::{Cluster, retry};
use crate::command::RunOptions;
use crate::experiment::Experiment;
use crate::fault::{Kind, MAX_DURATION, word};
use crate::nemesis::{Injection, Injector, Nemesis};
use crate::order::{Action, Effect, Order};
use crate::report::{self, Report, progress};
use crate::target::Role;
use crate::workload::proxy::Proxy;
use crate::workload::rest::Rest;
use crate::workload::{self, Clock, Workload, audit, pods};
use crate::{archive, settle};

/// Refuses an experiment that this cluster cannot run. Changes nothing.
pub async fn check_fit(cluster: &Cluster, experiment: &Experiment) -> Result<()> {
    let steady = &experiment.steady_state;
    for (role, least) in [(Role::Store, steady.stores), (Role::Apiserver, steady.apiservers), (Role::Node, steady.nodes)] {
        let (count, role) = (cluster.with_role(role).count(), word(&role));
        ensure!(count >= least, "it needs {least} {role}s, and the cluster has {count}");
    }
    for store in steady.leader.iter().chain(experiment.workload.load.iter().map(|load| &load.store)) {
        cluster.store(store)?;
    }
    for target in experiment.faults.iter().flat_map(|fault| fault.target.iter().chain(&fault.from)) {
        if !target.is_of_workload() {
            target.resolve(cluster, "", 0).await?;
        }
    }
    Ok(())
}

/// Refuses a cluster that is not healthy, after waiting for an election that may be in progress.
pub async fn check_health(cluster: &Cluster) -> Result<()> {
    let program = &cluster.site.program;
    // The injector of a fault that has just been healed may still be exiting.
    retry(Duration::from_secs(2), async || match crate::nemesis::active(cluster).await?.first() {
        Some(order) => anyhow::bail!("a fault is active ({}): wait for its end, or run `{program} fault heal`", order.label),
        None => Ok(()),
    })
    .await?;
    let healthy = async || {
        let problems = settle::cluster_problems(cluster, Timestamp::now() - Duration::from_secs(4)).await?;
        ensure!(problems.is_empty(), "{}", problems.join("; "));
        Ok(())
    };
    retry(Duration::from_secs(30), healthy).await.with_context(|| format!("the cluster is not healthy (see `{program} status`)"))
}

/// Switches a bug on in all stores, until the result is dropped.
async fn plant<'a>(cluster: &'a Cluster, bug: &str) -> Result<Injector<'a>> {
    let amount = (1..).zip(PLANTED_BUGS).find_map(|(number, name)| (name == bug).then_some(number)).context("no such bug")?;
    let order = Order::new(format!("planted bug {bug}"), Action::Plant, cluster.with_role(Role::Store).cloned().collect());
    let mut injector = Injector::start(cluster, &Order { amount, duration: 2 * MAX_DURATION, ..order }).await?;
    let proof = injector.measurement().await.context("--plant needs a cluster from `cargo run --features planted-bugs -- up`")?;
    progress(format_args!("         {proof}"));
    Ok(injector)
}

/// Injects each fault at its time; returns when all are healed and the experiment's time is over.
async fn inject_all(nemesis: &Nemesis<'_>, experiment: &Experiment, seed: u64) -> Vec<Injection> {
    let (start, mut rng) = (tokio::time::Instant::from(nemesis.clock.start), Xoshiro256PlusPlus::seed_from_u64(seed));
    let faults = experiment.faults.iter().map(|fault| {
        let draw = usize::from(rng.random::<u16>());
        async move {
            sleep_until(start + fault.at.0).await;
            nemesis.inject(fault, draw).await
        }
    });
    let mut injections = join_all(faults).await.concat();
    sleep_until(start + experiment.duration.0).await;
    injections.sort_by_key(|injection| injection.from);
    injections
}

/// Creates the workload's objects and waits for its pods.
async fn prepare(cluster: &Cluster, namespace: &str, experiment: &Experiment) -> Result<()> {
    if let Some(leader) = &experiment.steady_state.leader {
        let moved = retry(Duration::from_secs(15), async || cluster.move_leader(leader).await).await;
        moved.with_context(|| format!("cannot make {leader} the leader"))?;
    }
    workload::install(cluster, namespace, &experiment.workload).await?;
    let started = async || {
        let (_, problems) = settle::pod_problems(cluster, namespace).await?;
        ensure!(problems.is_empty(), "the workload did not start: {}", problems.join("; "));
        Ok(())
    };
    retry(experiment.thresholds.converge.0.max(Duration::from_secs(60)), started).await?;
    for target in experiment.faults.iter().filter_map(|fault| fault.target.as_ref()).filter(|target| target.is_of_workload()) {
        target.resolve(cluster, namespace, 0).await?;
    }
    Ok(())
}

/// Runs an experiment. The workload's objects stay for the caller to remove.
pub async fn run(cluster: &Cluster, experiment: &Experiment, options: &RunOptions, seed: u64) -> Result<Report> {
    let began = Instant::now();
    let observer =
        cluster.observer.as_ref().context("the checkers need the observer: start the cluster without --no-observer")?;
    let engine = cluster.docker.info().await?;
    let (namespace, settings) = (&format!("chaos-{:05x}", rand::random_range(0..1 << 20)), &experiment.workload);
    progress(format_args!(
        "{}: {:?} of faults, seed {seed}, workload in namespace {namespace}",
        experiment.name, experiment.duration.0
    ));
    let start = workload::revision(&cluster.stores[0].1).await?;
    prepare(cluster, namespace, experiment).await?;
    let restart_counts = if settings.audit { Some(audit::restart_counts(cluster).await?) } else { None };
    let writers = if settings.has_api_writes() { Rest::all(cluster).await? } else { Vec::new() };
    let planted = if let Some(bug) = &options.plant { Some(plant(cluster, bug).await?) } else { None };

    let clock = Clock::start();
    let record = Mutex::new(Record { namespace: namespace.clone(), has_pods: settings.pods, ..Record::default() });
    let proxy = Proxy::new(clock, options.lie);
    let workload = Workload { cluster, settings, namespace, seed, clock, proxy, writers, record, terms: Mutex::default() };
    let nemesis = Nemesis { cluster, clock, namespace, shared_engine: options.engine.shared_engine };
    let phases = async {
        if settings.pods {
            pods::first_changes(&workload).await?;
        }
        let injections = tokio::select! {
            injections = inject_all(&nemesis, experiment, seed) => injections,
            never = pods::churn(&workload), if settings.pods => match never {},
            never = report::countdown(cluster) => match never {},
        };
        drop(planted);
        progress(format_args!("{:>7}  all faults are healed; waiting for the cluster to settle", report::seconds(clock.now())));
        anyhow::Ok((injections, settle::settle(&workload, clock.now(), experiment.thresholds.converge.0).await))
    };
    let (injections, end) = tokio::select! {
        result = phases => result?,
        never = workload.run(start) => match never {},
    };

    let (digests, restarts) = match &restart_counts {
        Some(before) => (Some(audit::digests(&workload).await), audit::restarts(cluster, before, &injections).await?),
        None => (None, None),
    };
    let changes = archive::read(&workload, observer, start).await;
    let restarted =
        |injection: &Injection| injection.kind == Kind::EngineRestart && matches!(injection.effect, Effect::Measured(_));
    let record = Record {
        end,
        digests,
        restarts,
        changes_missing: changes.as_ref().err().map(|error| format!("{error:#}")),
        changes: changes.unwrap_or_default(),
        skew_millis: experiment
            .faults
            .iter()
            .filter(|fault| fault.kind == Kind::ClockSkew)
            .map(|fault| fault.amount().abs())
            .sum(),
        containers_stopped: engine.live_restore_enabled != Some(true) && injections.iter().any(restarted),
        ..workload.record.into_inner()
    };
    let mut report = Report::judge(experiment, record, injections, workload.terms.into_inner());
    report.environment = report::environment(cluster, &engine, clock);
    report.seconds = began.elapsed().as_secs_f64();
    Ok(report)
}
