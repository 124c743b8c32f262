//! Makes a command's runs, several at a time, and repeats, saves and shrinks those that fail.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_chaos::experiment::Experiment;
use balsa_chaos::values::{shell_word, word};
use balsa_checks::Verdict;
use balsa_terminal::{Screen, progress, warning};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::cluster::shape::Shape;
use crate::run::{self, Run, Summary};
use crate::size::Size;
use crate::summary::{Done, Shrunk, Totals};
use crate::{schedule, shrink};

pub struct Search {
    pub first_seed: u64,
    pub seeds: usize,
    /// Each with the word by which `sim run` finds it. Without any, the seeds draw their own.
    pub experiments: Vec<(String, Experiment)>,
    pub duration: Option<Duration>,
    pub shape: Shape,
    /// `None` for each seed's own.
    pub size: Option<Size>,
    pub planted: Option<String>,
    /// Those that give this shape and this bug, each after a space.
    pub flags: String,
    pub folder: PathBuf,
    pub jobs: usize,
    pub keeps_going: bool,
    pub shrinks: bool,
    pub prints_logs: bool,
    pub interrupt: CancellationToken,
}

/// What the workers share.
#[derive(Default)]
struct Progress {
    started: usize,
    has_failed: bool,
    done: BTreeMap<usize, Done>,
    cases: BTreeMap<String, usize>,
}

fn is_same(one: &Summary, other: &Summary) -> bool {
    one.hash == other.hash && one.failed_checks == other.failed_checks
}

impl Search {
    pub fn count(&self) -> usize {
        self.seeds * self.experiments.len().max(1)
    }

    fn size(&self, seed: u64) -> Size {
        self.size.unwrap_or_else(|| Size::of_seed(seed))
    }

    fn command(&self, words: &str, seed: u64) -> String {
        format!("{} sim{words} --seed {seed} --size {}{}", balsa_cluster::command(), word(&self.size(seed)), self.flags)
    }

    /// The run with this number, which saves nothing.
    fn plan(&self, index: usize) -> Result<Run> {
        let seed = self.first_seed + (index % self.seeds) as u64;
        let size = self.size(seed);
        let shape = self.shape.at_size(size);
        let (name, source, words) = match self.experiments.get(index / self.seeds) {
            Some((word, Experiment { name, source, .. })) => {
                (format!("{name}-seed-{seed}"), source.clone(), format!(" run {}", shell_word(word)))
            }
            None => {
                let flag = self.duration.map(|duration| format!(" --for {duration:?}")).unwrap_or_default();
                (format!("seed-{seed}"), schedule::source(seed, &shape, size, self.duration)?, flag)
            }
        };
        let Screen { width, has_colour } = Screen::stdout();
        Ok(Run {
            seed,
            shape,
            size,
            planted: self.planted.clone(),
            name,
            source,
            is_drawn: self.experiments.is_empty(),
            command: self.command(&words, seed),
            folder: None,
            screen: (width, has_colour),
        })
    }

    /// The first run alone. It is saved whatever its verdict.
    pub fn single(&self) -> Result<Done> {
        let run = self.plan(0)?;
        // It would be drawn over the child's log.
        let _activity = (!self.prints_logs).then(|| progress::begin(format_args!("simulating {}", run.name)));
        let saved = Run { folder: Some(self.folder.clone()), ..run.clone() }.call(self.prints_logs);
        let folder = saved.text.is_some().then(|| self.folder.clone());
        let mut done = Done { folder, text: saved.text, ..Done::new(saved.summary) };
        if done.summary.verdict == Verdict::Fail {
            self.follow_up(&run, &mut done, &run.call(false).summary);
        }
        Ok(done)
    }

    pub fn all(&self) -> Result<Totals> {
        let began = Instant::now();
        let shared = Mutex::new(Progress::default());
        let activity = progress::begin("simulating");
        std::thread::scope(|scope| {
            let workers = Vec::from_iter((0..self.jobs.min(self.count())).map(|_| scope.spawn(|| self.work(&shared, &activity))));
            workers.into_iter().try_for_each(|worker| worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })?;
        let Progress { done, cases, .. } = shared.into_inner();
        Ok(Totals::of(done.into_values().collect(), self.count(), cases, began.elapsed().as_secs_f64()))
    }

    /// Runs start in order, and each that has started is finished. So the first failure is the same for any number of workers.
    fn next(&self, shared: &mut Progress) -> Option<usize> {
        if shared.started == self.count() || (shared.has_failed && !self.keeps_going) || self.interrupt.is_cancelled() {
            return None;
        }
        shared.started += 1;
        Some(shared.started - 1)
    }

    fn work(&self, shared: &Mutex<Progress>, activity: &progress::Activity) -> Result<()> {
        loop {
            let Some(index) = self.next(&mut shared.lock()) else { return Ok(()) };
            let run = self.plan(index)?;
            let outcome = run.call(false);
            if self.is_interrupted(&outcome.summary) {
                return Ok(());
            }
            let mut done = Done::new(outcome.summary);
            if done.summary.verdict != Verdict::Pass || self.experiments.len() > 1 {
                balsa_terminal::eprint(done.row());
            }
            if done.summary.verdict == Verdict::Fail {
                shared.lock().has_failed = true;
                let folder = self.folder.join(&run.name);
                let saved = Run { folder: Some(folder.clone()), ..run.clone() }.call(false);
                done.folder = saved.text.is_some().then_some(folder);
                done.text = saved.text.filter(|_| is_same(&done.summary, &saved.summary));
                self.follow_up(&run, &mut done, &saved.summary);
            }
            let mut shared = shared.lock();
            for (check, cases) in outcome.cases {
                *shared.cases.entry(check).or_default() += cases;
            }
            shared.done.insert(index, done);
            activity.set(format_args!("simulating: {} of {} runs are done", shared.done.len(), self.count()));
        }
    }

    /// Ctrl-C also ends the children, and their end may be seen before the signal.
    fn is_interrupted(&self, last: &Summary) -> bool {
        if last.hash.is_some() {
            return false;
        }
        std::thread::sleep(Duration::from_millis(50));
        self.interrupt.is_cancelled()
    }

    /// Compares a failure with its second run, and shrinks it. The verdict stays FAIL whatever happens here.
    fn follow_up(&self, run: &Run, done: &mut Done, second: &Summary) {
        if second.hash.is_none() {
            warning!("the second run of {} has no result: {}", run.name, second.headline);
            return;
        }
        done.repeats = Some(is_same(&done.summary, second));
        if self.shrinks && done.repeats == Some(true) {
            match self.shrink(run, done) {
                Ok(shrunk) => done.shrunk = Some(shrunk),
                Err(error) => warning!("cannot shrink {}: {error:#}", run.name),
            }
        }
    }

    fn shrink(&self, run: &Run, done: &Done) -> Result<Shrunk> {
        let activity = progress::begin("shrinking");
        let check = done.summary.failed_checks.first().context("no check has failed")?;
        let mut last = done.summary.clone();
        let mut runs = 0;
        let source = shrink::shrink(&run::parse(&run.name, run.source.as_bytes())?, &mut |source| {
            if self.interrupt.is_cancelled() {
                return None;
            }
            runs += 1;
            activity
                .set(format_args!("shrinking {}: run {runs}; it still fails with {} faults", run.name, last.faults_with_effect));
            let summary = Run { source: source.to_owned(), ..run.clone() }.call(false).summary;
            let has_failed = summary.failed_checks.contains(check);
            if has_failed {
                last = summary;
            }
            Some(has_failed)
        });
        let folder = done.folder.as_ref().context("it was not saved")?.join("shrunk");
        let file = folder.join("experiment.yaml");
        let command = self.command(&format!(" run {}", shell_word(&file.to_string_lossy())), run.seed);
        let replay = Run { source: source.clone(), is_drawn: false, command, folder: Some(folder.clone()), ..run.clone() };
        let summary = replay.call(false).summary;
        ensure!(is_same(&summary, &last), "a second run of {} was different: {}", file.display(), summary.headline);
        Ok(Shrunk { summary, faults: run::parse("", source.as_bytes())?.faults.len(), runs, file, folder, source })
    }
}
