//! The command lines of `chaos` and `fault`.

use std::fs::File;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use balsa_checks::Verdict;
use balsa_cluster::support::files;
use clap::{Args, Subcommand};
use tokio::runtime::Runtime;

use crate::application;
use crate::application::discover::{self, Subject};
use crate::application::harm::CONSENT;
use crate::clock::Clock;
use crate::cluster::{Cluster, Site};
use crate::experiment::Experiment;
use crate::fault::{Fault, Kind};
use crate::nemesis::Nemesis;
use crate::pods::{Name, Pick, Pods};
use crate::recorded::RecordedRun;
use crate::report::{self, Report};
use crate::run::{self, EngineOptions, RunOptions};
use crate::target::Target;
use crate::terminal::{announce, progress};
use crate::values::{Span, shell_word};
use crate::victims::Victims;
use crate::{injectors, schedule, workload};

/// The exit code of UNKNOWN, and of a run that could not take place.
pub const UNKNOWN: u8 = 2;
const MIN_FREE_BYTES: u64 = 256 << 20;

/// Flags of `chaos`.
#[derive(Args, Debug, Clone)]
#[command(after_help = "Exit codes: 0 PASS, 1 FAIL, 2 UNKNOWN or not run.")]
pub struct ChaosOptions {
    #[command(subcommand)]
    verb: Option<ChaosVerb>,
    /// Test your application: deployment/NAME, statefulset/NAME, daemonset/NAME or namespace/NAME [default: Balsa's control plane].
    #[arg(value_name = "APPLICATION", conflicts_with_all = ["duration", "only", "target"])]
    subject: Option<Subject>,
    /// Print the application's experiment, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Also delete a pod that shares a writable volume with its replacement. This can destroy the volume's data.
    #[arg(long)]
    allow_two_writers: bool,
    /// The namespace of the application, or of an experiment's checks and targets [default: the experiment's, else default].
    #[arg(long, short, global = true, value_name = "NAME")]
    namespace: Option<Name>,
    /// How long faults are injected [default: 60s].
    #[arg(long = "for", value_name = "DURATION")]
    duration: Option<Span>,
    /// Only these kinds of fault [default: those for Balsa's processes, but engine-restart].
    #[arg(long, value_name = "FAULT", value_delimiter = ',')]
    only: Vec<Kind>,
    /// Only these targets: store:leader, node2, pod:NAMESPACE/POD, deployment/web, ….
    #[arg(long, value_delimiter = ',')]
    target: Vec<Target>,
    #[command(flatten)]
    run: RunOptions,
}

#[derive(Subcommand, Debug, Clone)]
enum ChaosVerb {
    /// Run experiments.
    Run {
        #[arg(required = true, value_name = "NAME|FILE|all")]
        experiments: Vec<String>,
    },
    /// List the ready-made experiments.
    List,
}

/// Flags of `fault`.
#[derive(Args, Debug, Clone)]
#[command(subcommand_negates_reqs = true)]
pub struct FaultOptions {
    #[command(subcommand)]
    verb: Option<FaultVerb>,
    #[command(flatten)]
    fault: Option<Fault>,
    /// The namespace of pods that are targets.
    #[arg(long, short, default_value = "default")]
    namespace: Name,
    /// How many of the target's pods, chosen at random: 1, 50% [default: all].
    #[arg(long)]
    pick: Option<Pick>,
    /// The one container of each pod to kill, pause or stress [default: all; for stress the first].
    #[arg(long, short)]
    container: Option<Name>,
    #[command(flatten)]
    engine: EngineOptions,
}

#[derive(Subcommand, Debug, Clone)]
enum FaultVerb {
    /// List the active faults with the time that is left.
    List,
    /// End all faults now, and remove the workload of a run that was killed or kept.
    Heal,
}

/// Writes the story of a pod (`namespace/name`) as a page.
type StoryWriter<'a> = &'a dyn Fn(&Site, &str, &Path) -> Result<()>;
/// A line for each problem that `balsa why` finds in these namespaces.
type Diagnosis<'a> = &'a dyn Fn(&Site, &[String]) -> Result<Vec<String>>;

/// What a report takes from `story` and `why`.
pub struct Explainer<'a> {
    pub story: StoryWriter<'a>,
    pub problems: Diagnosis<'a>,
}

/// Held for as long as experiments run.
fn lock(cluster: &Cluster) -> Result<File> {
    let path = cluster.folder().join("lock");
    let file = files::create_folder(&cluster.folder()).and_then(|()| File::create(&path));
    let file = file.with_context(|| format!("cannot create {}", path.display()))?;
    files::own_like_folder(&path);
    ensure!(file.try_lock().is_ok(), "another chaos run is using cluster {:?}: wait for its end", cluster.site.name);
    Ok(file)
}

fn check_room(folder: &Path) -> Result<()> {
    files::create_folder(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let disk = nix::sys::statvfs::statvfs(folder)?;
    let free = disk.blocks_available() * disk.fragment_size();
    ensure!(
        free >= MIN_FREE_BYTES,
        "{} has {} MiB free, and a run needs {} MiB",
        folder.display(),
        free >> 20,
        MIN_FREE_BYTES >> 20
    );
    Ok(())
}

/// The command as it was typed, with the seed.
fn repeat_command(program: &str, options: &RunOptions, seed: u64) -> String {
    let words = std::env::args_os().skip(1).map(|word| shell_word(&word.to_string_lossy()));
    let words = words.chain(options.seed.is_none().then(|| format!("--seed {seed}")));
    format!("{program} {}", words.collect::<Vec<_>>().join(" "))
}

/// The verb `chaos`. `site` is called once the input is known to be valid.
pub fn chaos(
    options: &ChaosOptions,
    runtime: &Runtime,
    site: impl FnOnce() -> Result<Site>,
    explainer: &Explainer<'_>,
) -> Result<ExitCode> {
    let seed = options.run.seed.unwrap_or_else(|| rand::random_range(1..1_000_000));
    let needs_subject = options.dry_run || options.allow_two_writers;
    ensure!(options.subject.is_some() || !needs_subject, "--dry-run and {CONSENT} need an application, such as deployment/web");
    let mut experiments = match &options.verb {
        Some(ChaosVerb::List) => {
            for Experiment { name, description, duration, .. } in Experiment::load("all")? {
                println!(
                    "{name:<23}{:>3} s  {}",
                    duration.0.as_secs(),
                    description.split_inclusive(". ").next().unwrap_or_default().trim()
                );
            }
            return Ok(ExitCode::SUCCESS);
        }
        Some(ChaosVerb::Run { experiments }) => {
            let draws_faults = options.duration.is_some() || !options.only.is_empty() || !options.target.is_empty();
            ensure!(!draws_faults, "--for, --only and --target do not apply to `run`: an experiment has its own faults");
            experiments.iter().map(|name| Experiment::load(name)).collect::<Result<Vec<_>>>()?.concat()
        }
        None if options.subject.is_some() => Vec::new(),
        None => {
            let duration = options.duration.unwrap_or(Span(std::time::Duration::from_secs(60)));
            let faults = schedule::draw(seed, duration.0, &options.only, &options.target)?;
            vec![Experiment { name: "random".to_owned(), duration, faults, is_in_turn: true, ..Experiment::default() }]
        }
    };
    let cluster = runtime.block_on(Cluster::discover(site()?))?;
    ensure!(cluster.site.machines.is_none(), "{}", crate::cluster::ON_MACHINES);
    for experiment in experiments.iter_mut().filter(|_| options.namespace.is_some()) {
        experiment.namespace.clone_from(&options.namespace);
    }
    if let Some(subject) = &options.subject {
        ensure!(experiments.is_empty(), "name either an application or `run`");
        let namespace = options.namespace.as_ref();
        let experiment = runtime.block_on(discover::experiment(&cluster, subject, namespace, options.allow_two_writers))?;
        println!(
            "# Save this as a file, edit it, and run it with `{} chaos run FILE`.\n{}",
            cluster.site.program, experiment.source
        );
        if options.dry_run {
            return Ok(ExitCode::SUCCESS);
        }
        experiments.push(experiment);
    }
    Ok(ExitCode::from(match run_all(runtime, &cluster, &experiments, &options.run, seed, explainer)? {
        Verdict::Pass => 0,
        Verdict::Fail => 1,
        Verdict::Unknown => UNKNOWN,
    }))
}

fn run_all(
    runtime: &Runtime,
    cluster: &Cluster,
    experiments: &[Experiment],
    options: &RunOptions,
    seed: u64,
    explainer: &Explainer<'_>,
) -> Result<Verdict> {
    let _lock = lock(cluster)?;
    check_room(&cluster.folder())?;
    runtime.block_on(run::check_health(cluster))?;
    for (index, experiment) in experiments.iter().enumerate() {
        let name = &experiment.name;
        ensure!(experiments[..index].iter().all(|earlier| earlier.name != *name), "two experiments have the name {name:?}");
        runtime.block_on(run::check_fit(cluster, experiment)).with_context(|| format!("cannot run {name}"))?;
    }
    let folder =
        options.report.clone().unwrap_or_else(|| cluster.folder().join(jiff::Zoned::now().strftime("%Y%m%d-%H%M%S").to_string()));
    check_room(&folder)?;
    let interrupt = runtime.block_on(async { balsa_process::shutdown::on_signal() })?;
    let mut reports = Vec::new();
    for experiment in experiments {
        let recorded = runtime.block_on(RecordedRun::begin(cluster, experiment));
        let result = runtime.block_on(interrupt.run_until_cancelled(async {
            run::check_health(cluster).await?;
            workload::remove(cluster).await?;
            run::run(cluster, experiment, options, seed).await
        }));
        if let Err(error) = runtime.block_on(application::stop_commands(cluster)) {
            progress(format_args!("commands of the checks may still run in their pods: {error:#}"));
        }
        let mut report = match result.unwrap_or_else(|| Err(anyhow!("interrupted"))) {
            Ok(report) => Report { command: repeat_command(&cluster.site.program, options, seed), ..report },
            Err(error) => Report::not_run(experiment, &error),
        };
        if report.verdict != Verdict::Pass && !report.namespaces.is_empty() {
            let unknown = |error| vec![format!("not checked: {error:#}")];
            report.problems = (explainer.problems)(&cluster.site, &report.namespaces).unwrap_or_else(unknown);
        }
        let page = report
            .save(&folder.join(&experiment.name), &experiment.source, |pod, page| (explainer.story)(&cluster.site, pod, page))?;
        runtime.block_on(recorded.end(cluster, report.verdict, &page));
        println!("\n{}report: {}\n", report::text::render(&report), page.display());
        reports.push(Report { record: Default::default(), ..report });
        if interrupt.is_cancelled() {
            break;
        }
    }
    if !options.keep
        && let Err(error) = runtime.block_on(workload::remove(cluster))
    {
        progress(format_args!("cannot remove the workload ({error:#}); `{} fault heal` does it later", cluster.site.program));
    }
    report::write(&folder.join("junit.xml"), &report::junit::render(&reports))?;
    if reports.len() > 1 {
        print!("{}", report::text::summary(&reports));
    }
    Ok(reports.iter().map(|report| report.verdict).max().unwrap_or(Verdict::Unknown))
}

impl FaultOptions {
    fn with_pod_flags(&self, fault: &Fault) -> Result<Fault> {
        let (pick, container) = (self.pick, self.container.clone());
        match fault.target.clone() {
            Some(Target::Pods(pods)) => {
                Ok(Fault { target: Some(Target::Pods(Pods { pick, container, ..pods })), ..fault.clone() })
            }
            _ if pick.is_none() && container.is_none() => Ok(fault.clone()),
            _ => bail!("--pick and --container need pods as the target, such as deployment/web"),
        }
    }
}

/// The verb `fault`. Ctrl-C needs no handler: the injector heals when this process is gone.
pub async fn fault(options: &FaultOptions, site: Site) -> Result<()> {
    let cluster = &Cluster::discover(site).await?;
    match (&options.verb, &options.fault) {
        (Some(FaultVerb::Heal), _) => {
            println!("{}", injectors::heal(cluster).await?);
            if let Ok(_lock) = lock(cluster) {
                workload::remove(cluster).await.context("cannot look for the workload of an earlier run")?;
            }
        }
        (None, Some(fault)) => {
            let (fault, namespace) = (&options.with_pod_flags(fault)?, &options.namespace.0);
            fault.validate().map_err(|invalid| anyhow!(invalid.message))?;
            Victims::check(cluster, namespace, fault).await.map_err(|invalid| anyhow!(invalid.message))?;
            let (clock, shared_engine) = (Clock::start(), options.engine.shared_engine);
            let nemesis = Nemesis { cluster, clock, namespace, shared_engine, disturbed: &Default::default() };
            let injections = tokio::select! {
                injections = nemesis.inject(fault, rand::random::<u16>().into()) => injections,
                never = report::countdown(cluster) => match never {},
            };
            ensure!(report::faults_worked(&injections).problem.is_none(), "{fault} did not take effect");
            announce(clock, format_args!("{}", if fault.kind.is_instant() { "done" } else { "healed" }));
        }
        _ => match report::active_faults(cluster).await?.as_slice() {
            [] => println!("no fault is active; `{} fault --help` lists the kinds", cluster.site.program),
            active => println!("{}", active.join("\n")),
        },
    }
    Ok(())
}
