//! The order of a search: clean runs, then one run for each fault and write, until a failure repeats or the time is over.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_checks::record::Micros;
use balsa_checks::{Verdict, counted};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::support::files;
use balsa_terminal::warning;

use super::oracle::{Baseline, Check, Judgement};
use super::plan::{self, Trial};
use super::progress::{NAME, Progress};
use super::record::Record;
use super::run::{Ended, Goal};
use super::runner::Runner;
use super::settings::{Files, Settings};
use super::trace::Aim;
use super::verdict::{self, Outcome};
use super::workload::Operator;
use crate::clock::Clock;
use crate::clones::Clones;
use crate::cluster::Cluster;
use crate::experiment::Experiment;
use crate::report::operator::Run;
use crate::report::{self, listed};
use crate::session::{Done, Session};
use crate::terminal::{progress, without_controls};
use crate::values::{Span, shell_word, word};

const CLEAN_RUNS: usize = 2;
/// How often a run that has failed is tried again.
const REPEATS: usize = 2;

/// A search that is ready to start.
pub struct Search {
    operator: Operator,
    settings: Settings,
    /// The command up to its flags.
    command: String,
    resumed: Progress,
}

impl Search {
    /// Only reads.
    pub async fn plan(cluster: &Cluster, layout: &Layout, settings: Settings, namespace: &str) -> Result<Self> {
        let owner = &settings.options.owner.object;
        let operator = Operator::find(cluster, owner, namespace).await?;
        let fingerprint = settings.fingerprint(&operator.version);
        let resumed = match &settings.options.resume {
            Some(folder) => Progress::resume(folder, &fingerprint)?,
            None => Progress::new(fingerprint),
        };
        warning!(
            "the operator and the steps run many times, on a clone. Whatever they do outside the cluster, such as in a cloud account, \
             is repeated in each run and never undone."
        );
        if !operator.namesakes.is_empty() {
            let pods = listed(&Vec::from_iter(operator.namesakes.iter().map(String::as_str)));
            warning!(
                "the requests of {pods} count as the operator's, since they use its ServiceAccount {}.",
                operator.service_account
            );
        }
        let command = layout.hint(&format!("chaos operator {owner} -n {namespace}"));
        Ok(Self { operator, settings, command, resumed })
    }

    /// The command with further flags.
    fn command_with(&self, flags: &[&str]) -> String {
        let words = flags.iter().map(|flag| shell_word(flag)).chain(self.settings.words());
        format!("{} {}", self.command, Vec::from_iter(words).join(" "))
    }

    /// The command that makes the same runs, with further flags.
    fn search_command_with(&self, flags: &[&str]) -> String {
        let only = Vec::from_iter(self.settings.faults.iter().map(word)).join(",");
        let budget = Span(self.settings.budget).to_string();
        let mut own = vec!["--for", &budget];
        if self.settings.faults != plan::FAULTS {
            own.extend(["--only", &only]);
        }
        self.command_with(&[&own, flags].concat())
    }

    /// `cluster` is the user's own. A search that cannot go on gets the verdict UNKNOWN, unless it has found a failure.
    pub fn run(&self, session: &Session<'_>, cluster: &Cluster, clones: &Clones<'_>) -> Result<Done> {
        let clock = Clock::start();
        let folder = std::path::absolute(session.folder.join(NAME))?;
        files::create_folder(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        let private = files::temporary_folder(&cluster.folder(), "operator-")?;
        let runner = Runner::new(session, clones, &self.operator, &self.settings, Files::within(private.path()));
        let mut searcher =
            Searcher { search: self, runner, folder, progress: self.resumed.clone(), baseline: None, files: Vec::new() };
        let error = searcher.search(clock.start).err();
        if error.is_some() && searcher.files.is_empty() && !session.is_interrupted() {
            let output = std::fs::read(Files::within(private.path()).log).unwrap_or_default();
            searcher.save_logs(&String::from_utf8_lossy(&output))?;
        }
        let Searcher { runner, folder, progress, baseline, files, .. } = searcher;
        let replay = self.settings.options.replay.as_ref().map(Trial::to_string);
        let repeated = replay.or_else(|| Some(progress.failures.last()?.run.clone()));
        let outcome = Outcome {
            operator: &self.operator,
            settings: &self.settings,
            baseline: baseline.as_ref(),
            quiet: runner.known.quiet(),
            error: error.map(|error| format!("{error:#}")),
            resume: self.search_command_with(&["--resume", &folder.to_string_lossy()]),
            progress,
        };
        let experiment = Experiment { name: NAME.to_owned(), ..Experiment::default() };
        let engine = session.runtime.block_on(cluster.docker.info()).unwrap_or_default();
        let mut report = verdict::report(&experiment, outcome).with_environment(cluster, &engine, clock);
        report.command = repeated.map_or_else(|| self.search_command_with(&[]), |run| self.command_with(&["--replay", &run]));
        report.seconds = clock.start.elapsed().as_secs_f64();
        report.files = files;
        let page = report.save_without_stories(&folder, "")?;
        Ok(Done::new(experiment, 0, report, page))
    }
}

/// What has come of a run with a fault.
enum Attempt {
    /// Its fault has hit nothing, and why.
    Missed(&'static str),
    Judged(Box<Ended>, Judgement),
}

struct Searcher<'a> {
    search: &'a Search,
    runner: Runner<'a>,
    /// The report's.
    folder: PathBuf,
    progress: Progress,
    baseline: Option<Baseline>,
    /// The logs in the report's folder.
    files: Vec<String>,
}

impl Searcher<'_> {
    fn baseline(&self) -> Result<&Baseline> {
        self.baseline.as_ref().context("there is no clean run")
    }

    fn search(&mut self, began: Instant) -> Result<()> {
        let settings = &self.search.settings;
        let mut clean = Vec::new();
        for number in 1..=CLEAN_RUNS {
            let _activity = balsa_terminal::progress::begin(format_args!("clean run {number} of {CLEAN_RUNS}"));
            let record = self.runner.run(Goal::Clean(0))?.record;
            progress(format_args!("clean run {number} of {CLEAN_RUNS}: {}", counted(record.writes.len(), "write")));
            clean.push(record);
        }
        self.learn(clean)?;
        if let Some(trial) = &settings.options.replay {
            let is_known = plan::trials(self.baseline()?, &plan::FAULTS).contains(trial);
            ensure!(is_known, "the clean runs have no write for the run {trial}: search again without --replay");
            return self.try_and_note(trial).map(drop);
        }
        let mut durations = Vec::new();
        // A write that a run has not reached gets a second chance.
        for is_last_pass in [false, true] {
            while let Some(trial) = self.open_trials()?.into_iter().next() {
                // Even a budget that the clean runs have used up brings a search forward.
                if began.elapsed() >= settings.budget && !durations.is_empty() {
                    return Ok(());
                }
                let started = Instant::now();
                let run = self.try_and_note(&trial)?;
                durations.push(started.elapsed());
                self.announce(&run, &durations, settings.budget.saturating_sub(began.elapsed()))?;
                if run.verdict == Some(Verdict::Fail) {
                    return Ok(());
                }
            }
            if !is_last_pass && began.elapsed() < settings.budget {
                self.progress.runs.retain(|run| run.verdict.is_some());
            }
        }
        Ok(())
    }

    fn open_trials(&self) -> Result<Vec<Trial>> {
        let mut trials = plan::trials(self.baseline()?, &self.search.settings.faults);
        trials.retain(|trial| !self.progress.has(&trial.to_string()));
        Ok(trials)
    }

    fn announce(&self, run: &Run, durations: &[Duration], budget_left: Duration) -> Result<()> {
        let done = self.progress.runs.len();
        let open = self.open_trials()?.len();
        let needed = durations.iter().sum::<Duration>().mul_f64(open as f64 / durations.len() as f64);
        let minutes = |time: Duration| time.as_secs().div_ceil(60);
        let left = match (minutes(needed), minutes(budget_left)) {
            _ if run.verdict == Some(Verdict::Fail) => String::new(),
            (needed, budget) if needed <= budget => format!("; {needed} min left"),
            (needed, budget) => format!("; --for ends in {budget} min, and the remaining runs need {needed} min"),
        };
        let result = run.verdict.map_or_else(|| "not reached".to_owned(), |verdict| verdict.to_string());
        progress(format_args!("run {done} of {}: {result}: {}{left}", done + open, run.name));
        Ok(())
    }

    /// Adds clean runs to the baseline.
    fn learn(&mut self, new: Vec<Record>) -> Result<()> {
        let all = [self.baseline.as_ref().map_or(&[][..], Baseline::clean_runs), &new].concat();
        let learnt = Baseline::learn(all, &self.search.settings.ignored).map_err(|difference| {
            anyhow!(
                "the clean runs differ too much: {difference}. Either they are not independent, since the operator or the steps keep \
                 state outside the cluster, or their result depends on timing. Let each step wait for the operator, or use --ignore"
            )
        });
        self.baseline = Some(learnt?);
        Ok(())
    }

    fn attempt(&mut self, trial: &Trial) -> Result<Attempt> {
        let baseline = self.baseline.as_ref().context("there is no clean run")?;
        let aim = Aim { trial, names: &baseline.names, lag: self.runner.known.lag() };
        let ended = self.runner.run(Goal::Fault(aim, baseline))?;
        let judgement = baseline.judge(&ended.record);
        let cause = match &ended.record.hit {
            Some(hit) if hit.has_effect => return Ok(Attempt::Judged(Box::new(ended), judgement)),
            Some(_) => "no watch of the operator got an event",
            None => "the operator did not make this write",
        };
        match judgement {
            Judgement::Sound => Ok(Attempt::Missed(cause)),
            Judgement::Undecided(reason) => Err(anyhow!("a run went wrong before its fault: {reason}")),
            Judgement::Failed(_, differences) => Err(anyhow!(
                "the runs are not independent, or their result depends on timing: in a run that no fault has hit, {}",
                differences[0]
            )),
        }
    }

    fn try_and_note(&mut self, trial: &Trial) -> Result<Run> {
        let started = Instant::now();
        let _activity = balsa_terminal::progress::begin(trial);
        let (verdict, detail) = self.decide(trial)?;
        let run = Run { name: trial.to_string(), verdict, detail, seconds: started.elapsed().as_secs_f64() };
        self.progress.runs.push(run.clone());
        self.progress.save(&self.folder)?;
        Ok(run)
    }

    /// The verdict of a trial, and its reason.
    fn decide(&mut self, trial: &Trial) -> Result<(Option<Verdict>, String)> {
        let (first, difference) = match self.attempt(trial)? {
            Attempt::Missed(cause) => return Ok((None, cause.to_owned())),
            Attempt::Judged(_, Judgement::Sound) => return Ok((Some(Verdict::Pass), String::new())),
            Attempt::Judged(_, Judgement::Undecided(reason)) => return Ok((Some(Verdict::Unknown), reason)),
            // A replay is itself the repetition.
            Attempt::Judged(ended, Judgement::Failed(check, differences)) if self.search.settings.options.replay.is_some() => {
                return self.note_failure(trial, &ended, check, &differences);
            }
            Attempt::Judged(ended, Judgement::Failed(_, mut differences)) => (ended, differences.swap_remove(0)),
        };
        progress(format_args!("{trial}: {difference}; another clean run and a repetition follow"));
        // Two clean runs can agree by chance. And what the operator does late, it may also do without a fault.
        let control = self.runner.run(Goal::Clean(last_write_after_start(&first.record)))?;
        self.learn(vec![control.record])?;
        let check = match self.baseline()?.judge(&first.record) {
            Judgement::Sound => return Ok((Some(Verdict::Pass), String::new())),
            Judgement::Undecided(reason) => return Ok((Some(Verdict::Unknown), reason)),
            Judgement::Failed(check, _) => check,
        };
        // Nothing that a rollback may have missed can cause the failure there.
        self.runner.discard_clone();
        for _ in 0..REPEATS {
            if let Attempt::Judged(ended, Judgement::Failed(again, differences)) = self.attempt(trial)?
                && again == check
            {
                return self.note_failure(trial, &ended, check, &differences);
            }
        }
        Ok((Some(Verdict::Unknown), format!("this failure did not repeat in {REPEATS} tries: {difference}")))
    }

    fn note_failure(
        &mut self,
        trial: &Trial,
        ended: &Ended,
        check: Check,
        differences: &[String],
    ) -> Result<(Option<Verdict>, String)> {
        self.progress.failures.push(verdict::failure(trial, &ended.record, &self.baseline()?.names, check, differences));
        self.save_logs(&ended.output)?;
        Ok((Some(Verdict::Fail), differences.join("; ")))
    }

    /// Those of the last run.
    fn save_logs(&mut self, output_of_steps: &str) -> Result<()> {
        for (file, text) in [("operator.log", self.runner.logs().as_str()), ("steps.log", output_of_steps)] {
            report::write(&self.folder.join(file), &without_controls(text))?;
            self.files.push(file.to_owned());
        }
        Ok(())
    }
}

fn last_write_after_start(record: &Record) -> Micros {
    record.last_write().saturating_sub(record.steps_began)
}
