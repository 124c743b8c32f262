//! One experiment from the preflight checks to the findings.

use std::cell::Cell;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_checks::record::{End, Micros, Record};
use balsa_process::planted::Bug;
use clap::Args;
use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use parking_lot::Mutex;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::sleep_until;
use tonic::transport::Channel;

use crate::application::Application;
use crate::application::builtin::Databases;
use crate::application::claims;
use crate::clock::Clock;
use crate::cluster::{Cluster, Role, retry, transfer_leadership};
use crate::experiment::{self, Experiment};
use crate::fault::{Fault, Kind};
use crate::injectors::{self, Injector};
use crate::nemesis::{Disturbed, Injection, Nemesis};
use crate::order::{Action, Effect, Order};
use crate::report::{self, Evidence, Report};
use crate::terminal::{announce, progress};
use crate::timetable::Timetable;
use crate::values::{MAX_DURATION, micros, word};
use crate::victims::Victims;
use crate::workload::proxy::{Lie, Proxy};
use crate::workload::{self, Workload, audit, pods};
use crate::{archive, settle};

#[derive(Args, Debug, Clone)]
pub struct RunOptions {
    /// Seed of the faults and targets [default: random].
    #[arg(long, global = true)]
    pub seed: Option<u64>,
    /// Leave the test workload's namespace and keys, or the clone, until the next run.
    #[arg(long, global = true)]
    pub keep: bool,
    /// Write the reports and junit.xml to this folder.
    ///
    /// Without it, a run uses a new folder in chaos-runs/ of the cluster's folder.
    #[arg(long, global = true, value_name = "DIR")]
    pub report: Option<PathBuf>,
    /// Test the checkers: falsify one message between the cluster and the workload.
    #[arg(long, global = true)]
    pub lie: Option<Lie>,
    /// Test the checkers: switch on a bug in stores built with the feature planted-bugs. It can corrupt the cluster's data.
    #[arg(long, global = true, value_name = "BUG", value_parser = bugs_in_store())]
    pub plant: Option<String>,
    /// Output format.
    #[arg(short, long, global = true, value_enum, default_value = "text")]
    pub output: balsa_terminal::Output,
    #[command(flatten)]
    pub engine: EngineOptions,
}

#[derive(Args, Debug, Clone)]
pub struct EngineOptions {
    /// Allow engine-restart although the engine runs containers outside this cluster.
    #[arg(long, global = true)]
    pub shared_engine: bool,
}

/// Refuses faults that have no target. Without a namespace, those of the workload's pods are left out.
async fn check_targets(cluster: &Cluster, experiment: &Experiment, namespace: Option<&str>) -> Result<()> {
    for (index, fault) in experiment.faults.iter().enumerate() {
        if namespace.is_some() || !fault.lacks_namespace() {
            let checked = Victims::check(cluster, namespace.unwrap_or_default(), fault).await;
            checked.map_err(|invalid| experiment.refuse(&invalid.within(format_args!("faults[{index}]"))))?;
        }
    }
    Ok(())
}

/// Refuses an experiment that this cluster cannot run. Changes nothing.
pub async fn check_fit(cluster: &Cluster, experiment: &Experiment) -> Result<()> {
    let steady = &experiment.steady_state;
    for (role, least) in [(Role::Store, steady.stores), (Role::Apiserver, steady.apiservers), (Role::Node, steady.nodes)] {
        let (count, role) = (cluster.with_role(role).count(), word(&role));
        ensure!(count >= least, "it needs {least} {role}s, and the cluster has {count}");
    }
    let load = experiment.workload().map(|workload| workload.load).unwrap_or_default();
    for store in steady.leader.iter().chain(load.iter().map(|load| &load.store)) {
        cluster.store(store)?;
    }
    check_targets(cluster, experiment, experiment.namespace()).await
}

/// Refuses a cluster that is not healthy, after waiting for an election that may be in progress.
pub async fn check_health(cluster: &Cluster) -> Result<()> {
    let program = &cluster.site.program;
    // The injector of a fault that has just been healed may still be exiting.
    retry(Duration::from_secs(15), async || match injectors::active(cluster).await?.first() {
        Some(order) => anyhow::bail!("a fault is active ({}): wait for its end, or run `{program} fault heal`", order.label),
        None => Ok(()),
    })
    .await?;
    let healthy = async || {
        let health = settle::health(cluster, Timestamp::now() - Duration::from_secs(4)).await?;
        ensure!(health.problems.is_empty(), "{}", health.problems.join("; "));
        ensure!(!health.is_unconfirmed, "a leader renews its Lease late");
        Ok(())
    };
    retry(Duration::from_secs(30), healthy).await.with_context(|| format!("the cluster is not healthy (see `{program} status`)"))
}

fn bugs_in_store() -> clap::builder::PossibleValuesParser {
    use clap::ValueEnum as _;

    let values = Bug::all().filter(|bug| bug.is_in_store()).filter_map(|bug| bug.to_possible_value());
    values.map(|value| value.help(None)).into()
}

/// Switches a bug on in all stores, until the result is dropped.
async fn plant<'a>(cluster: &'a Cluster, bug: &str) -> Result<Injector<'a>> {
    let amount = Bug::named(bug).context("no such bug")?.number();
    let order = Order::new(format!("planted bug {bug}"), Action::Plant, cluster.with_role(Role::Store).cloned().collect());
    let mut injector = Injector::start(cluster, &Order { amount, duration: 2 * MAX_DURATION, ..order }).await?;
    let proof = injector.measurement().await.context("--plant needs a cluster from `cargo run --features planted-bugs -- up`")?;
    progress(format_args!("         {proof}"));
    Ok(injector)
}

/// Injects each fault at its time; returns when all are healed and the experiment's time is over. A fault with `afterRecovery`
/// waits for the application, and everything after it is put off by as much.
async fn inject_all(nemesis: &Nemesis<'_>, application: &Application<'_>, experiment: &Experiment, seed: u64) -> Vec<Injection> {
    let clock = nemesis.clock;
    let start = tokio::time::Instant::from(clock.start);
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    let inject = async |fault: &Fault, delay: Duration, draw: u16| {
        sleep_until(start + delay + fault.at.0).await;
        nemesis.inject(fault, draw.into(), micros(delay + fault.at.0)).await
    };
    let all = async {
        let mut injections = Vec::new();
        let mut delay = Duration::ZERO;
        let mut has_recovered = true;
        for together in experiment.faults.chunk_by(|_, next| !next.after_recovery && !experiment.is_in_turn) {
            let first = &together[0];
            let healed = healed(&injections);
            if first.after_recovery && has_recovered {
                sleep_until(start + delay + first.at.0).await;
                let notice = async {
                    tokio::time::sleep(Duration::from_secs(3)).await;
                    announce(clock, format_args!("{first} waits for the application to recover"));
                    std::future::pending().await
                };
                has_recovered = tokio::select! {
                    has_recovered = application.recovers_between_faults(clock, healed) => has_recovered,
                    never = notice => never,
                };
                delay = start.elapsed().saturating_sub(first.at.0);
            }
            if has_recovered {
                injections.extend(join_all(together.iter().map(|fault| inject(fault, delay, rng.random()))).await.concat());
            } else {
                // A further fault could replace the broken pod. The checks' limits keep counting from the last one that ran.
                let effect = Effect::Skipped("the application had not recovered from the fault before".to_owned());
                injections
                    .extend(together.iter().map(|fault| Injection { effect: effect.clone(), ..Injection::new(fault, healed) }));
            }
        }
        if has_recovered {
            sleep_until(start + delay + experiment.duration.0).await;
        }
        injections.sort_by_key(|injection| injection.from);
        injections
    };
    tokio::select! {
        injections = all => injections,
        never = report::countdown(nemesis.cluster) => match never {},
    }
}

/// Makes the store that the experiment names the leader.
pub async fn move_leader(stores: &[(String, Channel)], experiment: &Experiment) -> Result<()> {
    if let Some(leader) = &experiment.steady_state.leader {
        let moved = retry(Duration::from_secs(15), async || transfer_leadership(stores, leader).await).await;
        moved.with_context(|| format!("cannot make {leader} the leader"))?;
    }
    Ok(())
}

/// Creates the workload's objects and waits for its pods.
async fn prepare(cluster: &Cluster, namespace: &str, experiment: &Experiment, settings: &experiment::Workload) -> Result<()> {
    workload::install(cluster, namespace, settings).await?;
    let started = async || {
        let (_, problems) = settle::pod_problems(cluster, namespace).await?;
        ensure!(problems.is_empty(), "the workload did not start: {}", problems.join("; "));
        Ok(())
    };
    retry(experiment.thresholds.converge().max(Duration::from_secs(60)), started).await?;
    check_targets(cluster, experiment, Some(experiment.namespace().unwrap_or(namespace))).await
}

/// The namespaces with pods, other than Balsa's own.
async fn user_namespaces(cluster: &Cluster) -> Result<Vec<String>> {
    let own = workload::namespaces(cluster).await?;
    let pods = cluster.list::<Pod>("").await?.into_iter().map(|pod| pod.metadata);
    let mut all: Vec<String> = pods.filter(|pod| pod.deletion_timestamp.is_none()).filter_map(|pod| pod.namespace).collect();
    all.retain(|namespace| namespace != "kube-system" && !own.contains(namespace));
    all.sort();
    all.dedup();
    Ok(all)
}

/// Runs an experiment. The workload's objects and the data in `databases` stay for the caller to remove. `has_begun` is set before
/// the first fault.
pub async fn run(
    cluster: &Cluster,
    databases: &Databases,
    experiment: &Experiment,
    options: &RunOptions,
    seed: u64,
    has_begun: &Cell<bool>,
) -> Result<Report> {
    let began = Instant::now();
    let _activity = balsa_terminal::progress::begin(format_args!("running {}", experiment.name));
    let engine = cluster.docker.info().await?;
    let namespaces = user_namespaces(cluster).await?;
    move_leader(&cluster.stores, experiment).await?;
    let (clock, evidence) = match experiment.workload() {
        Some(settings) => with_workload(cluster, databases, experiment, &settings, options, seed, has_begun).await?,
        None => {
            ensure!(options.lie.is_none() && options.plant.is_none(), "--lie and --plant need an experiment with a workload");
            let namespace = experiment.namespace().unwrap_or_default();
            progress(format_args!(
                "{}: {:?} of faults, seed {seed}, namespace {namespace}",
                experiment.name, experiment.duration.0
            ));
            let disturbed = Disturbed::default();
            let application = Application::start(cluster, databases, experiment, &disturbed, seed).await?;
            has_begun.set(true);
            let (clock, shared_engine) = (Clock::start(), options.engine.shared_engine);
            let nemesis = Nemesis {
                cluster,
                clock,
                namespace,
                shared_engine,
                disturbed: &disturbed,
                timetable: Timetable::new(experiment.keep_overlaps == Some(true)),
            };
            let phases = async {
                let injections = inject_all(&nemesis, &application, experiment, seed).await;
                announce(clock, format_args!("all faults are healed; waiting for the application to recover"));
                application.recover(clock, healed(&injections)).await;
                injections
            };
            let injections = tokio::select! {
                injections = phases => injections,
                never = application.observe(clock) => match never {},
            };
            let application = application.finish(clock, healed(&injections), &injections).await;
            let record = Record { end: End { at: clock.now(), ..End::default() }, ..Record::default() };
            (clock, Evidence { record, injections, application, terms: Vec::new() })
        }
    };
    let not_cut = claims::not_cut(cluster, &evidence.injections).await.filter(|_| !experiment.checks.is_empty());
    let mut report = Report::judge(experiment, evidence, &namespaces);
    report.not_checked.splice(..0, not_cut);
    Ok(Report { seconds: began.elapsed().as_secs_f64(), ..report.with_environment(cluster, &engine, clock) })
}

/// The most that its faults can make two clocks differ.
pub fn skew_millis(experiment: &Experiment) -> i64 {
    experiment.faults.iter().filter(|fault| fault.kind == Kind::ClockSkew).map(|fault| fault.amount().abs()).sum()
}

/// The end of the last fault.
fn healed(injections: &[Injection]) -> Micros {
    injections.iter().map(|injection| injection.to).max().unwrap_or(0)
}

async fn with_workload(
    cluster: &Cluster,
    databases: &Databases,
    experiment: &Experiment,
    settings: &experiment::Workload,
    options: &RunOptions,
    seed: u64,
    has_begun: &Cell<bool>,
) -> Result<(Clock, Evidence)> {
    let observer =
        cluster.observer.as_ref().context("the checkers need the observer: start the cluster without --no-observer")?;
    let namespace = &format!("chaos-{:05x}", rand::random_range(0..1 << 20));
    progress(format_args!(
        "{}: {:?} of faults, seed {seed}, workload in namespace {namespace}",
        experiment.name, experiment.duration.0
    ));
    let start = workload::revision(&cluster.stores[0].1).await?;
    prepare(cluster, namespace, experiment, settings).await?;
    let disturbed = &Disturbed::default();
    let application = Application::start(cluster, databases, experiment, disturbed, seed).await?;
    let restart_counts = if settings.audit { Some(audit::restart_counts(cluster).await?) } else { None };
    let planted = if let Some(bug) = &options.plant { Some(plant(cluster, bug).await?) } else { None };

    has_begun.set(true);
    let clock = Clock::start();
    let record = Mutex::new(Record { namespace: namespace.clone(), has_pods: settings.pods, ..Record::default() });
    let proxy = Proxy::new(clock, options.lie);
    let workload = Workload { cluster, settings, namespace, seed, clock, proxy, record, terms: Mutex::default() };
    let (namespace, shared_engine) = (experiment.namespace().unwrap_or(namespace), options.engine.shared_engine);
    let nemesis = Nemesis {
        cluster,
        clock,
        namespace,
        shared_engine,
        disturbed,
        timetable: Timetable::new(experiment.keep_overlaps == Some(true)),
    };
    let phases = async {
        if settings.pods {
            pods::first_changes(&workload).await?;
        }
        let injections = tokio::select! {
            injections = inject_all(&nemesis, &application, experiment, seed) => injections,
            never = pods::churn(&workload), if settings.pods => match never {},
            never = workload::extended::churn(&workload), if settings.is_extended() => match never {},
        };
        drop(planted);
        announce(clock, format_args!("all faults are healed; waiting for the cluster to settle"));
        let settled = settle::settle(&workload, clock.now(), experiment.thresholds.converge());
        let (end, ()) = tokio::join!(settled, application.recover(clock, healed(&injections)));
        anyhow::Ok((injections, end))
    };
    let (injections, end) = tokio::select! {
        result = phases => result?,
        never = workload.run(start) => match never {},
        never = application.observe(clock) => match never {},
    };

    let application = application.finish(clock, healed(&injections), &injections).await;
    let (digests, restarts) = match &restart_counts {
        Some(before) => (Some(audit::digests(&workload.clients()).await), audit::restarts(cluster, before, &injections).await?),
        None => (None, None),
    };
    let changes = archive::read(&workload, observer, start).await;
    let restarted = |injection: &Injection| injection.kind == Kind::EngineRestart && injection.is_measured();
    let record = Record {
        end,
        digests,
        restarts,
        changes_missing: changes.as_ref().err().map(|error| format!("{error:#}")),
        changes: changes.unwrap_or_default(),
        skew_millis: skew_millis(experiment),
        containers_stopped: injections.iter().any(restarted) && cluster.docker.info().await?.live_restore_enabled != Some(true),
        ..workload.record.into_inner()
    };
    Ok((clock, Evidence { record, injections, application, terms: workload.terms.into_inner() }))
}
