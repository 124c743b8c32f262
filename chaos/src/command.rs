//! The command line of `chaos`.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_checks::Verdict;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::state::select::Flags;
use balsa_engine::Capability;
use balsa_terminal::{Output, Style, Text};
use clap::{Args, Subcommand};
use serde_json::json;
use tokio::runtime::Runtime;

use crate::application::builtin::Databases;
use crate::application::claims;
use crate::application::discover::{self, Subject};
use crate::application::harm::CONSENT;
use crate::clones::{self, Clones};
use crate::cluster::{Cluster, Site};
use crate::experiment::Experiment;
use crate::fault::Kind;
use crate::history_file::{self, CheckOptions};
use crate::naming::Placed;
use crate::needs::needs_disk;
use crate::operator::{self, OperatorOptions};
use crate::pods::{By, Name, Pods};
use crate::run::{self, RunOptions};
use crate::search::{self, Search, replay};
pub use crate::session::Explainer;
use crate::session::{self, Done, Session};
use crate::target::Target;
use crate::terminal::{print, progress, verbatim, warn_of_no_effect};
use crate::values::{MAX_DURATION, Span, Time, Unlimited, shell_word};
use crate::{no_effect, report, schedule, workload};

/// The exit code of UNKNOWN, and of a run that could not take place.
pub const UNKNOWN: u8 = 2;

/// Flags of `chaos`.
#[derive(Args, Debug, Clone)]
#[command(after_help = "Exit codes: 0 PASS, 1 FAIL, 2 UNKNOWN or not run.")]
pub struct ChaosOptions {
    #[command(subcommand)]
    verb: Option<ChaosVerb>,
    /// Test your application: deployment/NAME, statefulset/NAME, daemonset/NAME or namespace/NAME [default: Balsa's control plane].
    #[arg(value_name = "APPLICATION")]
    subject: Option<Placed<Subject>>,
    /// Test the data of a PostgreSQL, MySQL, MariaDB, Redis, Valkey or etcd with a built-in client, on a clone.
    ///
    /// The login comes from the pod's settings, or from BALSA_DB_USER and BALSA_DB_PASSWORD.
    #[arg(long, requires = "subject")]
    data: bool,
    /// Run --data on the cluster itself. Its faults can destroy the database's other data.
    #[arg(long, requires = "data", conflicts_with = "clone")]
    no_clone: bool,
    /// Try long, overlapping faults until a check fails.
    ///
    /// With `run`, the file needs only checks.
    #[arg(long, global = true)]
    search: bool,
    /// For --search: the application's longest timeout, which the faults outlast [default: 30s].
    #[arg(long, global = true, value_name = "DURATION")]
    outlast: Option<Span>,
    /// After a failure, replay it with fewer faults on clones, and print the shortest experiment that failed.
    #[arg(long, global = true)]
    shrink: bool,
    /// Run on a clone of the cluster, which is removed afterwards.
    #[arg(long, global = true)]
    clone: bool,
    /// Allow --clone and --shrink although the clone writes to the same host paths or outside volumes. This can destroy their data.
    #[arg(long, global = true)]
    allow_shared_volumes: bool,
    /// Print the experiment, and change nothing.
    ///
    /// Needs an application or --search.
    #[arg(long, global = true)]
    dry_run: bool,
    /// Also delete a pod that shares a writable volume with its replacement. This can destroy the volume's data.
    #[arg(long, global = true)]
    allow_two_writers: bool,
    /// Namespace of the application.
    ///
    /// Also of an experiment's checks and targets [default: the experiment's, else default].
    #[arg(long, short, global = true, value_name = "NAME")]
    namespace: Option<Name>,
    /// How long faults are injected [default: 60s; with --search or for an operator 10m].
    #[arg(long = "for", global = true, value_name = "DURATION", value_parser = any_duration)]
    duration: Option<Duration>,
    /// Only these kinds of fault [default: those for Balsa's processes, except engine-restart].
    ///
    /// An operator gets kill-after-write, stale-watch, lost-answer and api-error.
    #[arg(long, global = true, value_name = "FAULT", value_delimiter = ',')]
    only: Vec<Kind>,
    /// Only these targets: store:leader, node2, pod:NAMESPACE/POD, deployment/web, ….
    #[arg(long, global = true, value_delimiter = ',')]
    target: Vec<Target>,
    #[command(flatten)]
    run: RunOptions,
}

#[derive(Subcommand, Debug, Clone)]
enum ChaosVerb {
    /// Run ready-made experiments, or your own from files.
    Run {
        /// A name from `chaos list`, an experiment file, or all.
        #[arg(required = true, value_name = "NAME|FILE|all")]
        experiments: Vec<String>,
    },
    /// Find an operator's bugs: try each of its writes with each fault, on a clone.
    Operator(Box<OperatorOptions>),
    /// List the ready-made experiments.
    List,
    /// Check an operation history from a file, without a cluster.
    Check(CheckOptions),
}

/// Only an operator's search may last longer than [`MAX_DURATION`], which [`ChaosOptions::validate`] checks.
fn any_duration(text: &str) -> Result<Duration, String> {
    text.parse().map(|Unlimited(duration)| duration)
}

impl ChaosOptions {
    fn subject(&self) -> Option<&Subject> {
        self.subject.as_ref().map(|subject| &subject.object)
    }

    /// With the namespace in the name of the application or the operator as `--namespace`. As for `why`, the name wins.
    fn with_named_namespace(&self) -> Self {
        let named = match &self.verb {
            Some(ChaosVerb::Operator(own)) => own.owner.namespace.clone(),
            _ => self.subject.as_ref().and_then(|subject| subject.namespace.clone()),
        };
        if named.as_ref().zip(self.namespace.as_ref()).is_some_and(|(named, flag)| named != flag) {
            warn_of_no_effect("--namespace", "the name includes another namespace");
        }
        Self { namespace: named.or_else(|| self.namespace.clone()), ..self.clone() }
    }

    fn restricts_faults(&self) -> bool {
        !self.only.is_empty() || !self.target.is_empty()
    }

    fn runs_on_clone(&self) -> bool {
        self.clone || self.data && !self.no_clone || matches!(self.verb, Some(ChaosVerb::Operator(_)))
    }

    /// Why the claims of `--data` cannot get chaos disks.
    fn no_disks(&self, cluster: &Cluster, layout: &Layout) -> Option<&'static str> {
        if cluster.lacks.contains(Capability::LoopDevices) {
            Some("this engine has no loop devices, which a power loss needs")
        } else if !self.runs_on_clone() {
            Some("its claims are not of the class chaos, and only a clone's can be moved to disks that lose power")
        } else if layout.etcd.is_some() {
            Some("its claims are not of the class chaos, and a clone of a cluster on etcd cannot change that")
        } else {
            None
        }
    }

    /// Refuses flags that would have no effect.
    fn validate(&self) -> Result<()> {
        if matches!(self.verb, Some(ChaosVerb::Operator(_))) {
            return self.validate_for_operator();
        }
        ensure!(self.duration.is_none_or(|duration| duration <= MAX_DURATION), "--for is {}", Time::Real.too_long());
        let runs_files = matches!(self.verb, Some(ChaosVerb::Run { .. }));
        let draws_faults = self.duration.is_some() || self.restricts_faults();
        let needs_clones = self.runs_on_clone() || self.shrink;
        ensure!(
            !self.data || matches!(self.subject(), Some(Subject::Workload(_))),
            "--data needs one workload, such as statefulset/db"
        );
        if self.verb.is_some() && !runs_files {
            ensure!(
                !(self.search || needs_clones || draws_faults),
                "--search, --shrink, --clone, --for, --only and --target apply only to a run"
            );
        }
        if matches!(self.verb, Some(ChaosVerb::Check(_))) {
            let RunOptions { seed, keep, lie, plant, engine, .. } = &self.run;
            let is_for_run = seed.is_some() || *keep || lie.is_some() || plant.is_some() || engine.shared_engine;
            let is_for_cluster = self.subject.is_some() || self.namespace.is_some();
            ensure!(!is_for_run && !is_for_cluster, "`check` takes only a file, --model, --isolation, --report and --output");
        }
        ensure!(self.subject.is_none() || !runs_files, "name either an application or `run`");
        ensure!(needs_clones || !self.allow_shared_volumes, "--allow-shared-volumes needs --clone or --shrink");
        ensure!(!(self.runs_on_clone() && self.shrink && self.run.keep), "--keep cannot keep a clone that --shrink replaces");
        if self.search {
            return Ok(());
        }
        ensure!(self.outlast.is_none(), "--outlast needs --search");
        let needs_subject = self.dry_run || self.allow_two_writers;
        ensure!(
            self.subject.is_some() || !needs_subject,
            "--dry-run and {CONSENT} need an application, such as deployment/web, or --search"
        );
        ensure!(
            !draws_faults || (self.subject.is_none() && !runs_files),
            "--for, --only and --target do not apply to `run` or an application without --search: an experiment has its own faults"
        );
        Ok(())
    }

    fn validate_for_operator(&self) -> Result<()> {
        let RunOptions { seed, lie, plant, engine, .. } = &self.run;
        let others = [
            ("an application", self.subject.is_some()),
            ("--search", self.search),
            ("--outlast", self.outlast.is_some()),
            ("--shrink", self.shrink),
            ("--dry-run", self.dry_run),
            (CONSENT, self.allow_two_writers),
            ("--target", !self.target.is_empty()),
            ("--seed", seed.is_some()),
            ("--lie", lie.is_some()),
            ("--plant", plant.is_some()),
            ("--shared-engine", engine.shared_engine),
        ];
        match others.into_iter().find(|(_, is_given)| *is_given) {
            Some((flag, _)) => bail!("{flag} does not apply to `chaos operator`"),
            None => Ok(()),
        }
    }

    /// Warns of the flags that are accepted and have nothing to act on. `list` has no experiments.
    fn warn(&self, experiments: &[Experiment]) {
        let mut unused = if experiments.is_empty() || self.dry_run {
            no_effect::without_run(&self.run, self.search)
        } else {
            no_effect::in_run(&self.run, experiments, self.runs_on_clone())
        };
        match experiments {
            [] => {
                unused.extend(self.namespace.iter().map(|_| ("--namespace".to_owned(), "nothing is run")));
                unused.extend(self.subject.iter().map(|_| ("the application".to_owned(), "nothing is run")));
            }
            [random] if !self.search => unused.extend(no_effect::not_drawn(&self.only, &self.target, &random.faults)),
            _ => {}
        }
        unused.extend(experiments.iter().flat_map(|experiment| &experiment.faults).flat_map(no_effect::of_fault));
        for (option, reason) in unused {
            warn_of_no_effect(&option, reason);
        }
    }

    fn for_search(&self, seed: u64) -> search::Options<'_> {
        let targets = match self.subject() {
            Some(Subject::Workload(owner)) if self.target.is_empty() => vec![Target::Pods(Pods::all(By::Owner(owner.clone())))],
            _ => self.target.clone(),
        };
        search::Options {
            seed,
            duration: self.duration.map(Span),
            outlast: self.outlast,
            only: &self.only,
            targets,
            runs_own_faults: !self.restricts_faults(),
            allows_two_writers: self.allow_two_writers,
        }
    }
}

/// The verb `chaos`. The cluster is looked up once the input is known to be valid.
pub fn chaos(options: &ChaosOptions, runtime: &Runtime, flags: &Flags, explainer: &Explainer<'_>) -> Result<ExitCode> {
    let options = &options.with_named_namespace();
    let seed = options.run.seed.unwrap_or_else(|| rand::random_range(1..1_000_000));
    let output = options.run.output;
    options.validate()?;
    let mut experiments = match &options.verb {
        Some(ChaosVerb::Operator(own)) => return search_operator(options, own, runtime, flags, explainer).map(exit_code),
        Some(ChaosVerb::List) => {
            options.warn(&[]);
            list(output)?;
            return Ok(ExitCode::SUCCESS);
        }
        Some(ChaosVerb::Check(check)) => return history_file::check(check, options.run.report.as_deref(), output).map(exit_code),
        Some(ChaosVerb::Run { experiments }) => {
            let parse = if options.search { Experiment::parse_for_search } else { Experiment::parse };
            experiments.iter().map(|name| Experiment::load_with(name, parse)).collect::<Result<Vec<_>>>()?.concat()
        }
        None if options.subject.is_some() => Vec::new(),
        None if options.search => vec![Experiment::default()],
        None => {
            let duration = Span(options.duration.unwrap_or(Duration::from_secs(60)));
            let faults = schedule::draw(seed, duration.0, &options.only, &options.target)?;
            vec![Experiment { name: "random".to_owned(), duration, faults, is_in_turn: true, ..Experiment::default() }]
        }
    };
    ensure!(!options.search || experiments.len() <= 1, "--search takes one experiment");
    let layout = &flags.find()?;
    let cluster = &discover(runtime, layout)?;
    for experiment in experiments.iter_mut().filter(|_| options.namespace.is_some()) {
        experiment.namespace.clone_from(&options.namespace);
    }
    if let Some(subject) = options.subject() {
        let namespace = options.namespace.as_ref();
        let experiment = if options.data {
            runtime.block_on(discover::for_data(cluster, subject, namespace, options.no_disks(cluster, layout)))?
        } else {
            runtime.block_on(discover::experiment(cluster, subject, namespace, options.allow_two_writers))?
        };
        if options.dry_run && !options.search {
            let program = &cluster.site.program;
            let Experiment { name, source, .. } = &experiment;
            let clone = if options.runs_on_clone() { " --clone" } else { "" };
            let text = verbatim(&format!(
                "# Save this as a file, edit it, and run it with `{program} chaos run FILE{clone}`.\n{source}\n"
            ));
            print(output, &json!({"experiments": [{"name": name, "source": source}]}), text)?;
        }
        experiments.push(experiment);
    }
    let mut search = None;
    if options.search {
        let planned = runtime.block_on(Search::plan(cluster, layout, experiments.remove(0), &options.for_search(seed)))?;
        experiments.push(planned.experiment(0, &[])?);
        search = Some(planned);
    }
    options.warn(&experiments);
    if options.dry_run {
        search.iter().try_for_each(|search| search.print(output))?;
        return Ok(ExitCode::SUCCESS);
    }
    let mut claims = BTreeSet::new();
    if options.runs_on_clone() && options.no_disks(cluster, layout).is_none() {
        claims = runtime.block_on(claims::needing_disks(cluster, &experiments))?;
    }
    let job = Job { options, cluster, layout, experiments, search, operator: None, seed, claims };
    job.run(runtime, explainer).map(exit_code)
}

fn discover(runtime: &Runtime, layout: &Layout) -> Result<Cluster> {
    let cluster = runtime.block_on(Cluster::discover(Site::of(layout)?))?;
    ensure!(cluster.site.machines.is_none(), "{}", crate::cluster::ON_MACHINES);
    Ok(cluster)
}

fn search_operator(
    options: &ChaosOptions,
    own: &OperatorOptions,
    runtime: &Runtime,
    flags: &Flags,
    explainer: &Explainer<'_>,
) -> Result<Verdict> {
    let settings = operator::Settings::new(own, &options.only, options.duration.map(Span), options.allow_shared_volumes)?;
    let layout = &flags.find()?;
    let cluster = &discover(runtime, layout)?;
    let namespace = options.namespace.as_ref().map_or("default", |name| &name.0);
    let operator = Some(runtime.block_on(operator::Search::plan(cluster, layout, settings, namespace))?);
    let job = Job { options, cluster, layout, experiments: Vec::new(), search: None, operator, seed: 0, claims: BTreeSet::new() };
    job.run(runtime, explainer)
}

fn list(output: Output) -> Result<()> {
    let mut all = Vec::new();
    let mut text = Text::default();
    for Experiment { name, description, duration, .. } in
        [Experiment::load("all")?, Experiment::load(crate::experiment::POWER_LOSS)?].concat()
    {
        let seconds = duration.0.as_secs();
        let sentence = description.split_inclusive(". ").next().unwrap_or_default().trim();
        text.push(Style::Bold.of(&name).pad(23).plain(format!("{seconds:>3} s  ")).hang().plain(sentence));
        all.push(json!({"name": name, "seconds": seconds, "description": description}));
    }
    print(output, &all, text)
}

pub fn exit_code(verdict: Verdict) -> ExitCode {
    ExitCode::from(match verdict {
        Verdict::Pass => 0,
        Verdict::Fail => 1,
        Verdict::Unknown => UNKNOWN,
    })
}

fn write_junit(session: &Session<'_>, all: Vec<Done>) -> Result<Vec<Done>> {
    report::write(&session.folder.join("junit.xml"), &report::junit::render(all.iter().map(|done| &done.report)))?;
    Ok(all)
}

/// What a command is about to run.
struct Job<'a> {
    options: &'a ChaosOptions,
    /// The user's own.
    cluster: &'a Cluster,
    layout: &'a Layout,
    /// Of a search, only the first round.
    experiments: Vec<Experiment>,
    search: Option<Search>,
    /// It makes its own runs, in place of experiments.
    operator: Option<operator::Search>,
    seed: u64,
    /// Those that get chaos disks on a clone.
    claims: BTreeSet<String>,
}

impl Job<'_> {
    fn needs_clones(&self) -> bool {
        self.options.runs_on_clone() || self.options.shrink
    }

    /// Refuses what cannot work. Changes nothing.
    async fn check(&self) -> Result<()> {
        let Self { options, cluster, experiments, .. } = self;
        run::check_health(cluster).await?;
        for (index, experiment) in experiments.iter().enumerate() {
            let name = &experiment.name;
            ensure!(experiments[..index].iter().all(|earlier| earlier.name != *name), "two experiments have the name {name:?}");
            let restarts_engine = experiment.faults.iter().any(|fault| fault.kind == Kind::EngineRestart);
            ensure!(!(restarts_engine && self.needs_clones()), "cannot run {name} on a clone: engine-restart hits every cluster");
            let mut here = experiment.clone();
            // Only the clone will have the disks for these. A kill needs the same targets.
            for fault in here.faults.iter_mut().filter(|fault| !self.claims.is_empty() && fault.target().pods().is_some()) {
                if needs_disk(fault.kind, true) {
                    fault.kind = Kind::Kill;
                }
            }
            run::check_fit(cluster, &here).await.with_context(|| format!("cannot run {name}"))?;
            // A run does this itself, but a clone takes a while.
            if options.runs_on_clone() {
                Databases::default().check_logins(cluster, experiment).await.with_context(|| format!("cannot run {name}"))?;
            }
        }
        if self.needs_clones() && !options.allow_shared_volumes {
            clones::check_volumes(cluster).await?;
        }
        Ok(())
    }

    fn run(&self, runtime: &Runtime, explainer: &Explainer<'_>) -> Result<Verdict> {
        let Self { options, cluster, .. } = self;
        let _lock = session::lock(cluster)?;
        clones::remove_left(cluster)?;
        runtime.block_on(self.check())?;
        let verdict = self.run_and_shrink(&Session::open(runtime, cluster, &options.run, self.seed, explainer)?);
        let heal = self.layout.hint("fault heal");
        if options.runs_on_clone() && options.run.keep {
            progress(format_args!("the clone stays until the next run or `{heal}`"));
        } else if let Err(error) = clones::remove(&cluster.site.name, &cluster.site.state) {
            progress(format_args!("cannot remove the clone ({error:#}); `{heal}` does it later"));
        }
        verdict
    }

    fn run_and_shrink(&self, session: &Session<'_>) -> Result<Verdict> {
        let clones = if self.needs_clones() { Some(Clones::save(self.cluster, self.layout, &self.claims)?) } else { None };
        let all = match (&clones, &self.operator) {
            (Some(clones), Some(search)) => {
                let done = search.run(session, self.cluster, clones)?;
                session.print(done.text.clone());
                write_junit(session, vec![done])?
            }
            (Some(clones), None) if self.options.runs_on_clone() => self.run_on(session, &clones.fresh(session.runtime)?)?,
            _ => self.run_on(session, self.cluster)?,
        };
        if let Some(clones) = clones.filter(|_| self.options.shrink) {
            let groups = self.search.as_ref().map_or(&[][..], |search| &search.groups);
            for failed in all.iter().filter(|done| done.report.verdict == Verdict::Fail) {
                // The verdict stays FAIL.
                if let Err(error) = replay::shrink(session, &clones, groups, failed) {
                    progress(format_args!("cannot shrink {}: {error:#}", failed.experiment.name));
                }
            }
        }
        let verdict = all.iter().map(|done| done.report.verdict).max().unwrap_or(Verdict::Unknown);
        if self.options.run.output == Output::Json {
            print(Output::Json, &json!({"verdict": verdict, "experiments": serde_json::to_value(&all)?}), Text::default())?;
        }
        Ok(verdict)
    }

    fn run_on(&self, session: &Session<'_>, cluster: &Cluster) -> Result<Vec<Done>> {
        let all = match &self.search {
            Some(search) => search.run(session, cluster)?,
            None => self.run_experiments(session, cluster)?,
        };
        if !self.options.run.keep
            && let Err(error) = session.runtime.block_on(workload::remove(cluster))
        {
            progress(format_args!("cannot remove the workload ({error:#}); `{} fault heal` does it later", cluster.site.program));
        }
        write_junit(session, all)
    }

    /// For an experiment that was generated.
    fn how_to_edit(&self, done: &Done) -> Text {
        let file = shell_word(&done.page.with_file_name(report::EXPERIMENT).to_string_lossy());
        let clone = if self.options.runs_on_clone() { " --clone" } else { "" };
        let mut text = Text::from(Style::Plain.of("To change the checks or the faults, edit this file and run it:"));
        text.append(Text::command(self.layout.hint(&format!("chaos run {file}{clone}")), ""));
        text
    }

    fn run_experiments(&self, session: &Session<'_>, cluster: &Cluster) -> Result<Vec<Done>> {
        let mut all = Vec::new();
        for experiment in &self.experiments {
            let done = session.run(cluster, experiment.clone(), self.seed)?;
            session.print(done.text.clone());
            if self.options.subject.is_some() {
                session.print(self.how_to_edit(&done));
            }
            // If it has passed, the next one is reported as interrupted, so that the verdict is not PASS.
            let is_last = session.is_interrupted() && done.report.verdict != Verdict::Pass;
            all.push(done);
            if is_last {
                break;
            }
        }
        if all.len() > 1 {
            session.print(report::text::summary(&Vec::from_iter(all.iter().map(|done| &done.report))));
        }
        Ok(all)
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn the_name_of_an_application_or_an_operator_may_have_its_namespace() {
        for line in ["shop/deploy/web", "deployment:shop/web -n other", "deploy/web -n shop", "operator shop/sts/web -- true"] {
            let command = ChaosOptions::augment_args(clap::Command::new("chaos").no_binary_name(true));
            let options = ChaosOptions::from_arg_matches(&command.try_get_matches_from(line.split(' ')).unwrap()).unwrap();
            assert_eq!(options.with_named_namespace().namespace, Some(Name("shop".to_owned())), "{line}");
        }
    }
}
