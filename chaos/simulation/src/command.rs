//! The command line of `sim`.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_chaos::cluster::Role;
use balsa_chaos::command::{UNKNOWN, exit_code};
use balsa_chaos::experiment::Experiment;
use balsa_chaos::report;
use balsa_chaos::terminal::print;
use balsa_chaos::values::{Time, Unlimited, shell_word};
use balsa_checks::Verdict;
use balsa_cluster::disk::index::Index;
use balsa_cluster::support::{files, runtime};
use balsa_process::planted::Bug;
use balsa_terminal::{Line, Output, Style, Text, warning};
use clap::{Args, Subcommand, value_parser};
use serde_json::json;

use crate::child::{self, Job as _};
use crate::cluster::shape::Shape;
use crate::config;
use crate::incidents::{self, Attempt};
use crate::nemesis::support;
use crate::rehearsal::{self, Gate, Pattern, Rehearsal};
use crate::run::{self, Run};
use crate::search::Search;
use crate::size::Size;
use crate::summary::Done;

const DEFAULT_NODES: u8 = 3;
const SHORTEST_RUN: Duration = Duration::from_secs(10);
/// In the user's data folder. No cluster can have this name.
const RUNS: &str = ".sim-runs";

/// Flags of `sim`.
#[derive(Args, Debug, Clone)]
#[command(after_help = "Exit codes: 0 PASS, 1 FAIL, 2 UNKNOWN or not run.")]
pub struct Options {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The seed, or the first of --seeds [default: random; with --seeds or -f, 1].
    #[arg(long, global = true)]
    seed: Option<u64>,
    /// Run this many seeds, until one fails.
    #[arg(long, global = true, value_name = "COUNT", value_parser = value_parser!(u32).range(1..=1_000_000))]
    seeds: Option<u32>,
    /// How many runs are made at a time [default: one for each CPU].
    #[arg(long, short, global = true, value_parser = value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Go on with --seeds after a failure.
    #[arg(long, global = true)]
    keep_going: bool,
    /// Do not shrink a failure.
    #[arg(long, global = true)]
    no_shrink: bool,
    /// Virtual time with faults, from 10s to 4h [default: the seed's choice].
    #[arg(id = "for", long = "for", value_name = "DURATION")]
    duration: Option<Unlimited>,
    /// Rehearse drains, lost nodes, upgrades and rollouts with your manifests: a file, a folder, or - for standard input.
    #[arg(long, short, value_name = "PATH", num_args = 1..)]
    filename: Vec<PathBuf>,
    /// With -f: let the verdict follow the Services' availability and the budgets, also in upgrades and rollouts.
    #[arg(long, requires = "filename")]
    gate: bool,
    /// With --gate: leave this object unchecked. The name * stands for all of a kind.
    #[arg(long, value_name = "KIND/[NAMESPACE/]NAME", requires = "gate")]
    accept: Vec<Pattern>,
    /// With --gate: take this Secret or ConfigMap as made at installation, with the keys that pods use.
    #[arg(long, value_name = "KIND/[NAMESPACE/]NAME", requires = "gate")]
    made_at_install: Vec<Pattern>,
    /// Simulate the cluster of this file for `up --config`.
    #[arg(long, global = true, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Number of nodes [default: 3].
    #[arg(long, global = true, conflicts_with = "config", value_parser = value_parser!(u8).range(1..))]
    nodes: Option<u8>,
    /// Size of the cluster and its workload [default: large with --for, --config or an experiment, else the seed's choice].
    #[arg(long, global = true, value_enum)]
    size: Option<Size>,
    /// Test the checkers: switch on a bug from `sim bugs`.
    #[arg(long, global = true, value_name = "BUG")]
    plant: Option<String>,
    /// Write the reports, histories and junit.xml to this folder.
    ///
    /// Without it, a run uses a new folder in ~/.local/share/balsa/.sim-runs/.
    #[arg(long, global = true, value_name = "DIR")]
    report: Option<PathBuf>,
    /// Print the logs of all processes, with virtual times. RUST_LOG filters them.
    #[arg(long, global = true)]
    log: bool,
    /// Output format.
    #[arg(short, long, global = true, value_enum, default_value = "text")]
    output: Output,
}

#[derive(Subcommand, Debug, Clone)]
enum Verb {
    /// Simulate ready-made experiments, or your own from files.
    Run {
        /// A name from `chaos list`, an experiment file, or all.
        #[arg(required = true, value_name = "NAME|FILE|all")]
        experiments: Vec<String>,
    },
    /// List the bugs that --plant can switch on.
    Bugs,
    /// Record an incident of the course, to find its cause.
    Incident(incidents::Options),
}

impl Options {
    /// Refuses flags that would have no effect.
    fn validate(&self) -> Result<()> {
        let flags = [
            ("--seed", self.seed.is_some()),
            ("--seeds", self.seeds.is_some()),
            ("--jobs", self.jobs.is_some()),
            ("--keep-going", self.keep_going),
            ("--no-shrink", self.no_shrink),
            ("--for", self.duration.is_some()),
            ("-f", !self.filename.is_empty()),
            ("--config", self.config.is_some()),
            ("--nodes", self.nodes.is_some()),
            ("--size", self.size.is_some()),
            ("--plant", self.plant.is_some()),
            ("--report", self.report.is_some()),
            ("--log", self.log),
            ("--output", self.output != Output::Text),
        ];
        for (flag, is_given) in flags {
            let (mode, applies) = match self.verb {
                Some(Verb::Run { .. }) => ("run", !["--for", "-f"].contains(&flag)),
                Some(Verb::Bugs) => ("bugs", flag == "--output"),
                Some(Verb::Incident(_)) => ("incident", false),
                None if self.filename.is_empty() => continue,
                None => ("-f", ["-f", "--seed", "--jobs", "--config", "--nodes", "--log", "--output"].contains(&flag)),
            };
            ensure!(applies || !is_given, "{flag} does not apply to `sim {mode}`");
        }
        if let Some(Unlimited(duration)) = self.duration {
            ensure!(duration >= SHORTEST_RUN, "--for must be at least {SHORTEST_RUN:?}");
            ensure!(duration <= Time::Virtual.longest_run(), "--for is {}", Time::Virtual.too_long());
        }
        if let Some(bug) = &self.plant {
            ensure!(Bug::named(bug).is_some(), "there is no planted bug {bug:?}: `sim bugs` lists them");
        }
        let further_seeds = u64::from(self.seeds.unwrap_or(1) - 1);
        ensure!(self.seed.unwrap_or(1).checked_add(further_seeds).is_some(), "--seeds goes past the largest seed");
        Ok(())
    }

    fn jobs(&self) -> usize {
        self.jobs.map_or_else(|| std::thread::available_parallelism().map_or(1, usize::from), usize::from)
    }

    fn rehearsal(&self) -> rehearsal::Options<'_> {
        rehearsal::Options {
            files: &self.filename,
            gate: self.gate.then(|| Gate { unchecked: self.accept.clone(), made_at_install: self.made_at_install.clone() }),
            seed: self.seed.unwrap_or(1),
            jobs: self.jobs(),
            output: self.output,
            prints_logs: self.log,
        }
    }

    fn shape(&self) -> Result<Shape> {
        let Some(path) = &self.config else { return Ok(Shape::with_nodes(self.nodes.unwrap_or(DEFAULT_NODES).into())) };
        let shape = config::shape(path)?;
        for role in [Role::Store, Role::Apiserver, Role::Scheduler, Role::Controllers, Role::Node] {
            ensure!(shape.names(role).next().is_some(), "--config: the cluster has no {}", balsa_chaos::values::word(&role));
        }
        Ok(shape)
    }

    /// Those that a run needs to repeat, besides its seed and its faults.
    fn flags(&self) -> String {
        let flags = [
            self.config.as_ref().map(|path| format!(" --config {}", shell_word(&path.to_string_lossy()))),
            self.nodes.map(|nodes| format!(" --nodes {nodes}")),
            self.plant.as_ref().map(|bug| format!(" --plant {bug}")),
        ];
        flags.into_iter().flatten().collect()
    }

    /// Creates the folder for the reports.
    fn folder(&self) -> Result<PathBuf> {
        let name = format!("{}-{}", jiff::Zoned::now().strftime("%Y%m%d-%H%M%S"), std::process::id());
        let usual = || Some(Index::of_user()?.folder(RUNS).join(name));
        let folder = self.report.clone().or_else(usual).context("there is no home folder: name one with --report")?;
        ensure!(folder.to_str().is_some(), "the name of {} is not UTF-8", folder.display());
        files::create_folder(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        tempfile::tempfile_in(&folder).with_context(|| format!("cannot write in {}", folder.display()))?;
        Ok(folder)
    }
}

/// The verb `sim`. An error is not a broken promise, so it does not exit with 1.
pub fn sim(options: &Options) -> ExitCode {
    let result = options.validate().and_then(|()| match &options.verb {
        Some(Verb::Run { experiments }) => simulate(options, experiments),
        Some(Verb::Bugs) => list_bugs(options.output).map(|()| ExitCode::SUCCESS),
        Some(Verb::Incident(incident)) => incidents::record(incident).map(|()| ExitCode::SUCCESS),
        None if options.filename.is_empty() => simulate(options, &[]),
        None => {
            let cluster = config::describe(options.config.as_deref(), options.nodes)?;
            rehearsal::rehearse(cluster, &options.rehearsal())
        }
    });
    result.unwrap_or_else(|error| {
        balsa_terminal::error(balsa_cluster::command(), error);
        ExitCode::from(UNKNOWN)
    })
}

/// The hidden verb of a child process.
pub fn serve(job: &str) -> Result<()> {
    match job {
        Run::NAME => child::serve::<Run>(),
        Rehearsal::NAME => child::serve::<Rehearsal>(),
        Attempt::NAME => child::serve::<Attempt>(),
        _ => bail!("there is no job {job:?}"),
    }
}

fn list_bugs(output: Output) -> Result<()> {
    let mut bugs = Vec::from_iter(Bug::all());
    bugs.sort_by_key(|bug| bug.is_in_store());
    let width = bugs.iter().map(|bug| bug.to_string().len()).max().unwrap_or(0);
    let mut all = Vec::new();
    let mut text = Text::default();
    for bug in bugs {
        let name = bug.to_string();
        let issue = bug.issue();
        let description = bug.description();
        let origin = issue.map(|issue| format!(" (kubernetes#{issue})")).unwrap_or_default();
        text.push(Style::Bold.of(&name).pad(width + 2).hang().plain(&description).plain(origin));
        all.push(json!({"name": name, "issue": issue, "description": description}));
    }
    print(output, &all, text)
}

/// Refuses those that cannot be simulated. As a part of `all`, such an experiment is UNKNOWN instead.
fn load(words: &[String], shape: &Shape) -> Result<Vec<(String, Experiment)>> {
    let mut all: Vec<(String, Experiment)> = Vec::new();
    for word in words {
        for experiment in Experiment::load_with(word, run::parse)? {
            let name = &experiment.name;
            ensure!(all.iter().all(|(_, earlier)| earlier.name != *name), "two experiments have the name {name:?}");
            if word == "all" {
                all.push((name.clone(), experiment));
            } else {
                support::check(&experiment, shape).map_err(|invalid| experiment.refuse(&invalid).context(word.clone()))?;
                all.push((word.clone(), experiment));
            }
        }
    }
    Ok(all)
}

fn simulate(options: &Options, words: &[String]) -> Result<ExitCode> {
    let shape = options.shape()?;
    let experiments = load(words, &shape.at_size(options.size.unwrap_or(Size::Large)))?;
    let plants_in_store = options.plant.as_deref().and_then(Bug::named).is_some_and(Bug::is_in_store);
    ensure!(!plants_in_store || options.size != Some(Size::Small), "a bug in the store needs --size large");
    let is_specified = plants_in_store || !words.is_empty() || options.config.is_some() || options.duration.is_some();
    let is_single = options.seeds.is_none() && experiments.len() <= 1;
    ensure!(is_single || !options.log, "--log needs a single run: give one seed and at most one experiment");
    let runtime = runtime::new()?;
    let search = Search {
        first_seed: options
            .seed
            .unwrap_or_else(|| if options.seeds.is_some() { 1 } else { balsa_chance::random_range(1..1_000_000) }),
        seeds: options.seeds.unwrap_or(1) as usize,
        experiments,
        duration: options.duration.map(|duration| duration.0),
        shape,
        size: options.size.or_else(|| is_specified.then_some(Size::Large)),
        planted: options.plant.clone(),
        flags: options.flags(),
        folder: options.folder()?,
        jobs: options.jobs(),
        keeps_going: options.keep_going || options.seeds.is_none(),
        shrinks: !options.no_shrink,
        prints_logs: options.log,
        interrupt: runtime.block_on(async { balsa_process::shutdown::on_signal() })?,
    };
    if is_single {
        let done = search.single()?;
        print_report(options.output, &done);
        print(options.output, &done, done.epilogue())?;
        return Ok(conclude(options, done.summary.verdict));
    }
    let totals = search.all()?;
    let mut text = Text::default();
    if let Some(first) = totals.runs.iter().find(|done| done.summary.verdict == Verdict::Fail) {
        print_report(options.output, first);
        text.append(first.epilogue());
    }
    text.paragraph(totals.text());
    text.push(Line::from("files:  ").hang().with(Style::Link, search.folder.display()));
    print(options.output, &totals, text)?;
    report::write(&search.folder.join("junit.xml"), &totals.junit())?;
    report::write(&search.folder.join("summary.json"), &balsa_terminal::json(&totals)?)?;
    Ok(conclude(options, totals.verdict))
}

fn conclude(options: &Options, verdict: Verdict) -> ExitCode {
    if let Some(bug) = options.plant.as_ref().filter(|_| verdict == Verdict::Pass) {
        warning!("the planted bug {bug} was not found: it may take hundreds of seeds");
    }
    exit_code(verdict)
}

fn print_report(output: Output, done: &Done) {
    if let Some(text) = done.text.as_ref().filter(|_| output == Output::Text) {
        // The child has escaped and coloured it. The reader may have left, as `head` does.
        writeln!(std::io::stdout(), "{text}").ok();
    }
}
