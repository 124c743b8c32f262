//! The command line of `fault`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use balsa_terminal::{Output, Text};
use clap::{Args, Subcommand};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::clock::Clock;
use crate::cluster::{Cluster, Site};
use crate::fault::{Fault, Kind};
use crate::nemesis::{Injection, Nemesis};
use crate::order::{Action, Effect, Order};
use crate::pods::{Name, Pick, Pods};
use crate::run::EngineOptions;
use crate::target::Target;
use crate::terminal::{announce, print, print_part, prose, warn_of_no_effect};
use crate::timetable::Timetable;
use crate::values::Words;
use crate::victims::Victims;
use crate::{exec, injectors, no_effect, report, user_command, workload};

/// How long `heal` waits for another command to run its `undo`.
const UNDO_PATIENCE: Duration = Duration::from_secs(30);

/// Flags of `fault`.
#[derive(Args, Debug, Clone)]
#[command(subcommand_negates_reqs = true)]
pub struct FaultOptions {
    #[command(subcommand)]
    verb: Option<FaultVerb>,
    #[command(flatten)]
    fault: Option<Fault>,
    /// Namespace of the pods [default: default].
    #[arg(long, short)]
    namespace: Option<Name>,
    /// How many of the target's pods, chosen at random: 1, 50% [default: all].
    #[arg(long)]
    pick: Option<Pick>,
    /// The one container of each pod that gets the fault or runs --where [default: all; for stress, exec and --where the first].
    #[arg(long, short)]
    container: Option<Name>,
    /// Only the target's pods in which this command, run with `sh -c`, exits with 0 when the fault starts.
    #[arg(long = "where", value_name = "COMMAND")]
    condition: Option<Words>,
    /// With --until-healed: create this file as soon as the fault is on all its targets, so that a test can wait for that.
    #[arg(long, value_name = "PATH", requires = "until_healed")]
    ready_file: Option<PathBuf>,
    /// Output format.
    #[arg(short, long, global = true, value_enum, default_value = "text")]
    output: Output,
    #[command(flatten)]
    engine: EngineOptions,
}

#[derive(Subcommand, Debug, Clone)]
enum FaultVerb {
    /// List the active faults with the time that is left.
    List,
    /// End all faults now.
    ///
    /// Also removes the workload of a chaos run that was killed or kept.
    Heal,
}

impl FaultOptions {
    /// The fault with the flags that a file has in other places; `None` for `list` and `heal`.
    fn whole_fault(&self, ports: &[String]) -> Result<Option<Fault>> {
        let has_pod_flags = self.pick.is_some() || self.container.is_some() || self.condition.is_some();
        let Some(mut fault) = self.fault.clone().filter(|_| self.verb.is_none()) else {
            let has_options = self.fault.is_some() || has_pod_flags || !ports.is_empty();
            ensure!(!has_options, "`list` and `heal` are about all faults, and take no fault and none of its options");
            return Ok(None);
        };
        if !ports.is_empty() {
            fault.port = Some(ports.join(",").parse().map_err(|problem| anyhow!("--port: {problem}"))?);
        }
        match &mut fault.target {
            Some(Target::Pods(pods)) => {
                *pods = Pods {
                    pick: self.pick,
                    container: self.container.clone(),
                    condition: self.condition.clone(),
                    ..pods.clone()
                };
            }
            _ if has_pod_flags => bail!("--pick, --container and --where need pods as the target, such as deployment/web"),
            _ => {}
        }
        fault.validate().map_err(|invalid| anyhow!(invalid.message))?;
        Ok(Some(fault))
    }
}

/// An active fault as JSON. A series of repetitions has no kind and no targets of its own.
fn described(order: &Order) -> Value {
    let kind = if let Action::Fault(kind) = order.action { Some(kind) } else { None };
    let [targets, cut_from] = kind.map(|kind| order.sides.names(kind)).unwrap_or_default();
    json!({
        "kind": kind,
        "label": order.label,
        "targets": targets,
        "cutFrom": cut_from,
        "started": order.issued,
        "secondsLeft": order.seconds_left(Timestamp::now()),
        "untilHealed": order.is_until_healed(),
    })
}

async fn list(cluster: &Cluster, output: Output) -> Result<()> {
    let active = injectors::active(cluster).await?;
    let mut text: Text = active.iter().map(|order| order.countdown(Timestamp::now()).into()).collect();
    if active.is_empty() {
        text.push(format!("no fault is active; `{} fault --help` lists the kinds", cluster.site.program));
    }
    print(output, &Vec::from_iter(active.iter().map(described)), text)
}

async fn heal(cluster: &Cluster, output: Output) -> Result<()> {
    let _activity = balsa_terminal::progress::begin("healing");
    let injectors::Healed { ended, sentence } = injectors::heal(cluster).await?;
    print(output, &json!({"ended": Vec::from_iter(ended.iter().map(described)), "summary": sentence}), prose(&sentence))?;
    let undone = user_command::undo_left(cluster, UNDO_PATIENCE).await;
    if let Ok(count @ 1..) = undone {
        print_part(output, prose(&format!("ran the `undo` of {}", balsa_checks::counted(count, "fault"))));
    }
    if let Ok(_lock) = crate::session::lock(cluster) {
        crate::clones::remove_left(cluster)?;
        workload::remove(cluster).await.context("cannot look for the workload of an earlier run")?;
    }
    undone.map(drop)
}

/// Returns only with an error.
async fn create_when_in_place(file: Option<&Path>, timetable: &Timetable) -> anyhow::Error {
    if let Some(file) = file {
        while !timetable.has_begun() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        if let Err(error) = std::fs::File::create_new(file) {
            return anyhow!("cannot create {}: {error}", file.display());
        }
    }
    std::future::pending().await
}

async fn inject(cluster: &Cluster, fault: &Fault, options: &FaultOptions, heal_command: &str) -> Result<()> {
    let namespace = options.namespace.as_ref().map_or("default", |name| &name.0);
    Victims::check(cluster, namespace, fault).await.map_err(|invalid| anyhow!(invalid.message))?;
    let ready_file = options.ready_file.as_deref();
    if let Some(file) = ready_file {
        ensure!(!file.exists(), "--ready-file: {} exists already", file.display());
    }
    let clock = Clock::start();
    let shared_engine = options.engine.shared_engine;
    let nemesis =
        Nemesis { cluster, clock, namespace, shared_engine, disturbed: &Default::default(), timetable: Default::default() };
    if fault.until_healed {
        announce(clock, format_args!("{fault} lasts until Ctrl-C, or `{heal_command}` in another terminal"));
    }
    // The other faults need no handler: their injectors heal when this process is gone.
    let interrupt = if fault.kind == Kind::Exec { balsa_process::shutdown::on_signal()? } else { Default::default() };
    let injections = tokio::select! {
        // A fault that has failed must not get its file.
        biased;
        injections = interrupt.run_until_cancelled(nemesis.inject(fault, rand::random::<u16>().into(), 0)) => injections,
        error = create_when_in_place(ready_file, &nemesis.timetable) => return Err(error),
        never = report::countdown(cluster) => match never {},
    };
    exec::stop_commands(cluster).await?;
    let Some(injections) = injections else {
        user_command::undo_left(cluster, Duration::ZERO).await?;
        bail!("interrupted");
    };
    print(options.output, &injections, Text::default())?;
    let has_failed = injections.iter().any(|injection| matches!(injection.effect, Effect::Failed(_)));
    ensure!(!has_failed && injections.iter().any(Injection::is_measured), "{fault} did not take effect");
    // After `fault heal` it has done what the user wanted.
    if let Some(shortfall) =
        injections.iter().filter(|injection| !injection.was_healed).find_map(|injection| injection.shortfall.as_ref())
    {
        bail!("{fault} fell short: {shortfall}");
    }
    announce(clock, format_args!("{}", if fault.is_instant() { "done" } else { "healed" }));
    Ok(())
}

/// The verb `fault`. `ports` are the values of `--port` that are meant for the fault.
pub async fn fault(options: &FaultOptions, ports: &[String], site: Site, heal_command: &str) -> Result<()> {
    let fault = options.whole_fault(ports)?;
    if options.namespace.is_some() && !fault.as_ref().is_some_and(Fault::lacks_namespace) {
        warn_of_no_effect("--namespace", "no target needs a namespace");
    }
    if options.engine.shared_engine && fault.as_ref().is_none_or(|fault| fault.kind != Kind::EngineRestart) {
        warn_of_no_effect("--shared-engine", "it is for engine-restart");
    }
    for (option, reason) in fault.iter().flat_map(no_effect::of_fault) {
        warn_of_no_effect(&option, reason);
    }
    let cluster = &Cluster::discover(site).await?;
    match (&options.verb, &fault) {
        (Some(FaultVerb::Heal), _) => heal(cluster, options.output).await,
        (_, Some(fault)) => inject(cluster, fault, options, heal_command).await,
        _ => list(cluster, options.output).await,
    }
}
