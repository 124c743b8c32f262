//! What all runs of one command share: the cluster's lock, the folder of reports, and Ctrl-C.

use std::cell::Cell;
use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_checks::Verdict;
use balsa_cluster::support::files;
use balsa_terminal::{Line, Style, Text};
use serde::Serialize;
use tokio::runtime::Runtime;
use tokio_util::sync::CancellationToken;

use crate::application::builtin::Databases;
use crate::cluster::{Cluster, Site};
use crate::experiment::Experiment;
use crate::recorded::RecordedRun;
use crate::report::{self, Report};
use crate::run::{self, RunOptions};
use crate::terminal::{print_part, progress};
use crate::values::shell_word;
use crate::{exec, workload};

const MIN_FREE_BYTES: u64 = 256 << 20;
const START_RETRIES: usize = 2;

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
pub fn lock(cluster: &Cluster) -> Result<File> {
    let path = cluster.folder().join("lock");
    let file = files::create_folder(&cluster.folder()).and_then(|()| files::create_private(&path));
    let file = file.with_context(|| format!("cannot create {}", path.display()))?;
    files::own_like_folder(&path);
    ensure!(file.try_lock().is_ok(), "another chaos run is using cluster {:?}: wait for its end", cluster.site.name);
    Ok(file)
}

fn check_room(folder: &Path) -> Result<()> {
    files::create_folder(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    let free = balsa_cluster::disk::preflight::free_bytes(folder)?;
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

pub struct Session<'a> {
    pub runtime: &'a Runtime,
    pub folder: PathBuf,
    options: &'a RunOptions,
    explainer: &'a Explainer<'a>,
    /// The command that repeats it.
    command: String,
    interrupt: CancellationToken,
}

/// An experiment that has been judged.
#[derive(Serialize)]
pub struct Done {
    #[serde(skip)]
    pub experiment: Experiment,
    pub seed: u64,
    /// Without the workload's record, which is large.
    #[serde(flatten)]
    pub report: Report,
    pub headline: String,
    /// The report for the terminal.
    #[serde(skip)]
    pub text: Text,
    pub page: PathBuf,
    /// Whether it got as far as its faults.
    #[serde(skip)]
    has_begun: bool,
}

impl Done {
    /// `page` is the file of the saved report.
    pub fn new(experiment: Experiment, seed: u64, report: Report, page: PathBuf) -> Self {
        let mut text = Text::from(Line::default());
        text.append(report::text::render(&report));
        text.push(Line::from("report: ").hang().with(Style::Link, page.display()));
        text.push("");
        let headline = report.headline();
        Self { experiment, seed, headline, text, page, has_begun: true, report: Report { record: Default::default(), ..report } }
    }
}

impl<'a> Session<'a> {
    /// `cluster` is the user's own, also if the runs are on a clone.
    pub fn open(
        runtime: &'a Runtime,
        cluster: &Cluster,
        options: &'a RunOptions,
        seed: u64,
        explainer: &'a Explainer<'a>,
    ) -> Result<Self> {
        check_room(&cluster.folder())?;
        let time = jiff::Zoned::now().strftime("%Y%m%d-%H%M%S").to_string();
        let folder = options.report.clone().unwrap_or_else(|| cluster.folder().join(time));
        check_room(&folder)?;
        let interrupt = runtime.block_on(async { balsa_process::shutdown::on_signal() })?;
        Ok(Self { runtime, folder, options, explainer, command: repeat_command(&cluster.site.program, options, seed), interrupt })
    }

    pub fn print(&self, text: Text) {
        print_part(self.options.output, text);
    }

    pub fn is_interrupted(&self) -> bool {
        // The task that takes the signal runs only while the runtime does.
        self.runtime.block_on(async { tokio::time::sleep(std::time::Duration::from_millis(1)).await });
        self.interrupt.is_cancelled()
    }

    /// Does the work, unless Ctrl-C comes first.
    pub fn until_interrupted<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        ensure!(!self.is_interrupted(), "interrupted");
        self.runtime.block_on(self.interrupt.run_until_cancelled(work)).unwrap_or_else(|| Err(anyhow!("interrupted")))
    }

    /// For an experiment that follows other faults or the start of a clone: the system may need more time before it can begin. If
    /// those faults may be the cause, a pass after a failed start is undecided.
    pub fn run_with_retries(&self, cluster: &Cluster, experiment: Experiment, seed: u64, follows_faults: bool) -> Result<Done> {
        let mut done = self.run(cluster, experiment.clone(), seed)?;
        for _ in 0..START_RETRIES {
            if done.has_begun || self.is_interrupted() {
                break;
            }
            progress(format_args!("{} did not start, and is tried again: {}", experiment.name, done.headline));
            done = self.run_after(cluster, experiment.clone(), seed, follows_faults.then_some(done.headline))?;
        }
        Ok(done)
    }

    /// Runs an experiment and saves its report. An experiment that cannot run gets the verdict UNKNOWN.
    pub fn run(&self, cluster: &Cluster, experiment: Experiment, seed: u64) -> Result<Done> {
        self.run_after(cluster, experiment, seed, None)
    }

    fn run_after(&self, cluster: &Cluster, experiment: Experiment, seed: u64, failed_start: Option<String>) -> Result<Done> {
        let Self { runtime, explainer, .. } = self;
        let recorded = runtime.block_on(RecordedRun::begin(cluster, &experiment));
        let has_begun = Cell::new(false);
        let databases = Databases::default();
        let result = runtime.block_on(self.interrupt.run_until_cancelled(async {
            run::check_health(cluster).await?;
            workload::remove(cluster).await?;
            crate::user_command::undo_left(cluster, std::time::Duration::ZERO).await?;
            run::run(cluster, &databases, &experiment, self.options, seed, &has_begun).await
        }));
        if let Err(error) = runtime.block_on(databases.tear_down(cluster)) {
            progress(format_args!("the table or the keys of a built-in client may be left in the database: {error:#}"));
        }
        drop(databases);
        if let Err(error) = runtime.block_on(exec::stop_commands(cluster)) {
            progress(format_args!("commands of the checks may still run in their pods: {error:#}"));
        }
        if let Err(error) = runtime.block_on(crate::user_command::undo_left(cluster, std::time::Duration::ZERO)) {
            progress(format_args!("an interrupted `exec` may still be in effect: {error:#}"));
        }
        let mut report = match result.unwrap_or_else(|| Err(anyhow!("interrupted"))) {
            Ok(report) => Report { command: self.command.clone(), ..report },
            Err(error) => Report::not_run(&experiment, &error),
        };
        if let Some(cause) = failed_start {
            report.note_failed_start(&cause);
        }
        if report.verdict != Verdict::Pass && !report.namespaces.is_empty() {
            let unknown = |error| vec![format!("not checked: {error:#}")];
            report.problems = (explainer.problems)(&cluster.site, &report.namespaces).unwrap_or_else(unknown);
        }
        let folder = self.folder.join(&experiment.name);
        let page = report.save(&folder, &experiment.source, |pod, page| (explainer.story)(&cluster.site, pod, page))?;
        runtime.block_on(recorded.end(cluster, report.verdict, &page));
        Ok(Done { has_begun: has_begun.get(), ..Done::new(experiment, seed, report, page) })
    }
}
