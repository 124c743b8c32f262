//! Runs the tests: those that wait beside those that compute, then those that need the machine alone, then the retries.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Result;
use balsa_cluster::support::system;
use balsa_host::load_average;

use super::catalog::{Cluster, Load, Suite};
use super::clusters::{self, TestCluster};
use super::marks::Level;
use super::process::is_interrupted;
use super::results::{Outcome, Record, Results};
use super::selection::Test;
use super::summary;
use super::worker::{Environment, Worker};

/// The load average for each CPU above which one more cluster only makes the other tests miss their deadlines.
const OVERLOAD: f64 = 6.0;

/// How many tests of each kind run at once.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub waiting: u16,
    pub computing: u16,
    pub cpus: u16,
}

impl Size {
    /// One worker for each CPU goes on at any load, which in a container is that of the whole host.
    fn holds_back(self, slot: u16, load: f64) -> bool {
        slot >= self.cpus && load > OVERLOAD * f64::from(self.cpus)
    }
}

pub struct Pool<'a> {
    pub environment: &'a Environment,
    pub results: &'a Results,
    pub size: Size,
    /// Leave the last cluster running.
    pub keep: bool,
}

/// The tests that have not ended.
struct Queue<'t> {
    pending: Vec<&'t Test<'t>>,
    /// Each with whether another test has run beside it.
    running: Vec<(&'t Test<'t>, bool)>,
    /// Those that have failed beside another test.
    retries: Vec<&'t Test<'t>>,
}

impl<'t> Queue<'t> {
    /// A worker stays with its suite, for which it has a cluster. Then it prefers a suite that has no worker to a second cluster.
    fn start(&mut self, takes: &[Load], own: Option<&Suite>) -> Option<&'t Test<'t>> {
        let rank = |test: &Test| match test.load() {
            Load::Computes => 0,
            _ if Some(test.suite) == own => 0,
            _ => 1 + self.running.iter().filter(|(other, _)| other.suite == test.suite).count(),
        };
        let candidates = self.pending.iter().enumerate().filter(|(_, test)| takes.contains(&test.load()));
        let (position, _) = candidates.min_by_key(|(_, test)| rank(test))?;
        let test = self.pending.remove(position);
        let has_company = !self.running.is_empty();
        self.running.push((test, false));
        for (_, had_company) in &mut self.running {
            *had_company |= has_company;
        }
        Some(test)
    }

    /// Returns whether another test has run beside it.
    fn end(&mut self, test: &Test) -> bool {
        self.running.extract_if(.., |(other, _)| std::ptr::eq(*other, test)).any(|(_, had_company)| had_company)
    }
}

fn lock<'q, 't>(queue: &'q Mutex<Queue<'t>>) -> MutexGuard<'q, Queue<'t>> {
    queue.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Pool<'_> {
    /// Adds a record to the results for each test that ends.
    pub fn run(&self, tests: &[&Test]) -> Result<()> {
        // Two runs would delete each other's clusters.
        let _lock = self.environment.engine.as_ref().map(|_| only_run()).transpose()?;
        let is_quick_or_computes = tests.iter().all(|test| test.load() == Load::Computes || test.level == Level::Quick);
        if !is_quick_or_computes {
            make_images()?;
        }
        let queue = Mutex::new(Queue { pending: tests.to_vec(), running: Vec::new(), retries: Vec::new() });
        let mut first = Worker::new(self.environment, 0);
        std::thread::scope(|scope| {
            for _ in 0..self.size.computing {
                scope.spawn(|| {
                    // Tests that wait have deadlines. On Linux the nice value belongs to the thread.
                    rustix::process::nice(5).ok();
                    self.work(&mut Worker::new(self.environment, 0), &queue, &[Load::Computes]);
                });
            }
            for slot in 1..self.size.waiting {
                let queue = &queue;
                scope.spawn(move || {
                    let mut worker = Worker::new(self.environment, slot);
                    self.work(&mut worker, queue, &[Load::Waits]);
                    discard_cluster(&mut worker);
                });
            }
            if self.size.waiting > 0 {
                self.work(&mut first, &queue, &[Load::Waits]);
            }
        });
        self.work(&mut first, &queue, &[Load::Waits, Load::Alone]);
        self.retry(&mut first, &lock(&queue).retries);
        match first.kubeconfig() {
            Some(kubeconfig) if self.keep => eprintln!("kept: KUBECONFIG={}", kubeconfig.display()),
            _ => discard_cluster(&mut first),
        }
        if self.environment.engine.is_some() {
            clusters::discard_leftovers();
        }
        Ok(())
    }

    fn work(&self, worker: &mut Worker, queue: &Mutex<Queue>, takes: &[Load]) {
        while !is_interrupted() && lock(queue).pending.iter().any(|test| takes.contains(&test.load())) {
            if self.size.holds_back(worker.slot, load_average().unwrap_or(0.0)) {
                std::thread::sleep(Duration::from_secs(1));
                continue;
            }
            let Some(test) = lock(queue).start(takes, worker.suite) else { return };
            let outcome = self.attempt(worker, test, None);
            let mut queue = lock(queue);
            if queue.end(test) && matches!(outcome, Some(Outcome::Failed(_))) {
                queue.retries.push(test);
            }
        }
    }

    /// A busy machine may have caused these failures. Once one repeats, the run has failed, and the others are not worth the time.
    fn retry(&self, worker: &mut Worker, tests: &[&Test]) {
        for test in tests {
            let Some(Record { outcome: Outcome::Failed(cause), .. }) = self.results.of(test) else { continue };
            if is_interrupted() || self.attempt(worker, test, Some(cause)) != Some(Outcome::Passed) {
                return;
            }
        }
    }

    /// `None` if the run was interrupted: the test then counts as not run.
    fn attempt(&self, worker: &mut Worker, test: &Test, first_failure: Option<String>) -> Option<Outcome> {
        let started = Instant::now();
        let output = self.results.output(test, first_failure.is_some());
        let outcome = worker.run(test, &output);
        if is_interrupted() {
            return None;
        }
        let record = self.results.add(test, outcome, started.elapsed(), first_failure);
        summary::announce(test, &record, &output);
        Some(record.outcome)
    }
}

fn only_run() -> Result<impl Sized> {
    let lock = system::try_lock("cargo-balsa-test")?;
    lock.ok_or_else(|| anyhow::anyhow!("another `cargo balsa test` is running tests on clusters: wait for its end"))
}

/// Otherwise each of the first clusters would make them, and some tests use them without a cluster.
fn make_images() -> Result<()> {
    let mut cluster = TestCluster::new(Cluster::Small, 0, None)?;
    let started = cluster.start(0);
    let discarded = cluster.discard();
    started.and(discarded)
}

fn discard_cluster(worker: &mut Worker) {
    worker.discard_cluster().unwrap_or_else(|error| eprintln!("a test cluster is left: {error:#}"));
}

#[cfg(test)]
mod tests {
    use super::super::harness::Program;
    use super::super::inputs::Inputs;
    use super::super::needs::Needs;
    use super::super::selection::{Action, tests_of};
    use super::*;

    #[test]
    fn a_failure_beside_another_test_gets_one_retry_that_keeps_its_cause() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let lint = tests_of(&[])?.remove(0);
        let script = |name: &str, line: &str| Test {
            name: name.to_owned(),
            action: Action::Script(format!("cd '{}'; {line}", folder.path().display()).leak()),
            ..lint.clone()
        };
        // Each waits for the other, so they overlap.
        let tests = [
            script("flaky", "[ -e a ] && exit; touch a; until [ -e b ]; do sleep 0.05; done; echo too busy; false"),
            script("sound", "touch b; until [ -e a ]; do sleep 0.05; done"),
        ];
        let results = Results::open(folder.path().join("results"), &Inputs::default(), &tests, false)?;
        let environment = Environment { engine: None, needs: Needs::default(), go_flags: String::new() };
        let size = Size { waiting: 0, computing: 2, cpus: 2 };
        Pool { environment: &environment, results: &results, size, keep: false }.run(&Vec::from_iter(&tests))?;

        let [flaky, sound] = tests.each_ref().map(|test| results.of(test).expect("a record"));
        assert_eq!((flaky.outcome, sound.outcome), (Outcome::Passed, Outcome::Passed));
        assert!(flaky.first_failure.is_some_and(|cause| cause.contains("too busy")));
        assert_eq!(sound.first_failure, None);
        Ok(())
    }

    #[test]
    fn an_overloaded_machine_starts_one_test_for_each_cpu() {
        let size = Size { waiting: 4, computing: 2, cpus: 2 };
        assert_eq!([0, 1, 2, 3].map(|slot| size.holds_back(slot, 30.0)), [false, false, true, true]);
        assert!(!size.holds_back(3, 8.0));
    }

    #[test]
    fn workers_spread_over_the_suites_and_leave_the_tests_that_run_alone() -> Result<()> {
        let programs = [
            Program::made_up("balsa-tests", "verdicts", &["clock::marked_alone", "a", "b", "c"]),
            Program::made_up("balsa-tests", "chaos", &["d", "e"]),
        ];
        let tests = tests_of(&programs)?;
        let pending = tests.iter().filter(|test| ["verdicts", "chaos"].contains(&test.suite.group)).collect();
        let mut queue = Queue { pending, running: Vec::new(), retries: Vec::new() };
        let mut start = |own| queue.start(&[Load::Waits], own);
        let (a, d) = (start(None).expect("a test"), start(None).expect("a test"));
        let later = [start(Some(d.suite)), start(None), start(None)].map(|test| test.expect("a test"));
        assert_eq!([a, d].iter().chain(&later).map(|test| test.name.as_str()).collect::<String>(), "adebc");
        assert!(start(None).is_none());
        assert!([a, d].iter().chain(&later).all(|test| queue.end(test)));

        let clock = queue.start(&[Load::Alone], None).expect("the last test");
        assert!(!queue.end(clock));
        Ok(())
    }
}
