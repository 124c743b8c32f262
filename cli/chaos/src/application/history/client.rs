//! `history` with a command: the user's client performs the operations that it is sent, and the tool records them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use async_trait::async_trait;
use balsa_checks::Checked;
use balsa_checks::application::lines::{MAX_ACCESSES, one_line};
use balsa_checks::application::{Access, Completion, Ending, History, Model, recovery};
use balsa_checks::record::{Micros, SECOND};
use futures::future::{join_all, try_join_all};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};
use tokio::time::{sleep, timeout};

use super::catch_up::Next;
use super::generator::{Generator, KEYS_PER_RUN, Request};
use super::replicas::Replicas;
use super::session::{End, Session};
use super::{Demands, SHORT_WAIT};
use crate::application::{Context, Monitor, Observed, POLL, STEADY};
use crate::clock::Clock;
use crate::cluster::retry;
use crate::exec::Exec;
use crate::experiment::history::Client;
use crate::nemesis::Injection;
use crate::pods::Pods;
use crate::values::micros;

/// The most commands that run at a time.
const MAX_SESSIONS: usize = 30;
/// Before and after the faults, a client gets this much more time for its first answer.
const START: Duration = Duration::from_secs(10);
/// After the faults, a client is replaced if it has not written for this long: its connection may be broken for good.
const STUCK: Micros = 5 * SECOND;
/// How many rounds of last reads have to be complete.
const ROUNDS: usize = 5;
/// The pause after a first or last operation.
const SHORT_PAUSE: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// Before the faults, and during the last reads.
    Quiet,
    Faults,
    /// Each client has to read and write after this time.
    Recovery(Micros),
}

pub struct Clients<'a> {
    context: Context<'a>,
    client: &'a Client,
    demands: Demands<'a>,
    replicas: Replicas<'a>,
    /// Clients per pod.
    copies: usize,
    start: Instant,
    phase: Cell<Phase>,
    history: RefCell<History>,
    generator: RefCell<Generator>,
    /// Why the history has ended early, such as a line that is no answer.
    defect: RefCell<Option<String>>,
}

pub(super) async fn start<'a>(context: Context<'a>, client: &'a Client, pods: Pods, demands: Demands<'a>) -> Result<Clients<'a>> {
    let replicas = Replicas::find(context, pods).await?;
    let copies = client.copies(replicas.count());
    let count = copies * replicas.count();
    ensure!(count <= MAX_SESSIONS, "{count} clients are more than the limit of {MAX_SESSIONS}");
    // Not by the seed: a repeated run needs new keys too. They fit a signed 32-bit column.
    let first_key = rand::random_range(1..100_000) * KEYS_PER_RUN;
    let generator = RefCell::new(Generator::new(demands.rules, first_key));
    let clients = Clients {
        context,
        client,
        demands,
        replicas,
        copies,
        start: Instant::now(),
        phase: Cell::new(Phase::Quiet),
        history: RefCell::default(),
        generator,
        defect: RefCell::default(),
    };
    let confirmed = clients.confirm().await;
    match clients.defect.take() {
        Some(defect) => bail!(defect),
        None => confirmed.map(|()| clients),
    }
}

impl<'a> Clients<'a> {
    fn now(&self) -> Micros {
        micros(self.start.elapsed())
    }

    fn has_defect(&self) -> bool {
        self.defect.borrow().is_some()
    }

    /// A client that cannot start is recorded as a read that failed.
    async fn open(&self, pod: &str, copy: usize) -> Result<Session<'a>> {
        let cluster = self.context.cluster;
        let exec =
            async { Exec::start(cluster, &self.replicas.container(pod).await?.container, &self.client.command, true).await };
        let exec =
            timeout(self.client.timeout() + START, exec).await.unwrap_or_else(|_| Err(anyhow!("the engine does not answer")));
        let name = if self.copies > 1 { format!("{pod} #{}", copy + 1) } else { pod.to_owned() };
        let mut history = self.history.borrow_mut();
        let client = history.clients.len();
        history.clients.push(name.clone());
        history.replicas.insert(client, pod.to_owned());
        let exec = exec.context("the client cannot start").inspect_err(|error| {
            let Request { function, value } = self.generator.borrow().read();
            let error = Some(one_line(&format!("{error:#}")));
            history.accesses.push(Access {
                completion: Completion::Fail,
                error,
                ..Access::new(client, function, value, self.now())
            });
        })?;
        Ok(Session { cluster, exec, client, name, lines: 0 })
    }

    fn end(&self, end: End) -> anyhow::Error {
        match end {
            End::Interrupted(reason) => anyhow!(reason),
            End::Nonsense(reason) => anyhow!(self.defect.borrow_mut().get_or_insert(reason).clone()),
        }
    }

    fn pause(&self) -> Duration {
        let every = self.client.every();
        match self.phase.get() {
            Phase::Quiet => SHORT_PAUSE,
            // All clients begin at the same moments, or short operations would seldom overlap.
            _ if self.client.needs_conflicts() => every - Duration::from_micros(self.now() % micros(every)),
            _ => every,
        }
    }

    /// After an error the session is of no more use: an answer may still come.
    async fn perform(&self, session: &mut Session<'_>, request: &Request) -> Result<Access> {
        let index = self.history.borrow().accesses.len();
        if index >= MAX_ACCESSES {
            return Err(self.end(End::Nonsense(format!("more than the limit of {MAX_ACCESSES} operations: raise `every`"))));
        }
        // If the run ends meanwhile, the operation stays in the history with an unknown outcome.
        let mut access = Access::new(session.client, request.function, request.value.clone(), self.now());
        self.history.borrow_mut().accesses.push(access.clone());
        let is_starting = session.lines == 0 && self.phase.get() != Phase::Faults;
        let limit = self.client.timeout() + if is_starting { START } else { Duration::ZERO };
        let asked =
            session.ask(&request.line(), limit, self.demands.rules.model(), &mut access).await.map_err(|end| self.end(end));
        access.returned = self.now().max(access.called + 1);
        if let Err(error) = &asked {
            access.error = Some(one_line(&error.to_string()));
        } else if access.is_ok() {
            self.generator.borrow_mut().learn(&access);
        }
        self.history.borrow_mut().accesses[index] = access.clone();
        asked?;
        session.pause(self.pause()).await.map_err(|end| self.end(end))?;
        Ok(access)
    }

    /// Tries one operation, in a new session if there is none. Only a success keeps the session.
    async fn attempt(&self, pod: &str, kept: &mut Option<Session<'a>>, request: &Request) -> Result<()> {
        // This ends the retries; the defect is reported in place of their result.
        if self.has_defect() {
            return Ok(());
        }
        let mut session = match kept.take() {
            Some(session) => session,
            None => self.open(pod, 0).await?,
        };
        let access = self.perform(&mut session, request).await?;
        ensure!(access.is_ok(), access.error.unwrap_or_else(|| "the client's answer has no `error`".to_owned()));
        *kept = Some(session);
        Ok(())
    }

    /// Reads the old data from every pod, and finds out which of them accept writes. One has to.
    async fn confirm(&self) -> Result<()> {
        let read = self.generator.borrow().read();
        let first_read = async |pod: String| {
            let mut session = None;
            let answered = retry(STEADY, async || self.attempt(&pod, &mut session, &read).await).await;
            answered.with_context(|| format!("{} must succeed in {pod}", read.line()))?;
            anyhow::Ok((pod, session))
        };
        let mut sessions = try_join_all(self.replicas.names().into_iter().map(first_read)).await?;
        if self.demands.rules.model() == Model::ListAppend {
            let has_data = self.history.borrow().reads().flat_map(Access::elements).any(|step| step[2].get(0).is_some());
            ensure!(!has_data, "the new keys of {} are not empty", read.line());
        }
        let first_writes = async || {
            let mut result = Err(anyhow!("no pod runs"));
            // In turn, so that they do not conflict.
            for (pod, session) in &mut sessions {
                let write = self.generator.borrow_mut().write();
                let written = self.attempt(pod, session, &write).await;
                result = result.or(written);
            }
            result
        };
        retry(STEADY, first_writes).await.context("no client can write")
    }

    /// Returns when the session has to be replaced.
    async fn drive(&self, mut session: Session<'_>, replica: usize, rng: &mut Xoshiro256PlusPlus) {
        let pod = self.replicas.name(replica);
        let mut last_read = 0;
        let mut no_write_since = None;
        let mut has_failed = true;
        while !self.has_defect() && self.replicas.name(replica) == pod {
            // A write right after a crash would hide that the register has lost its value.
            let mut must_read = has_failed && self.demands.rules.model() == Model::Register;
            if let Phase::Recovery(since) = self.phase.get() {
                must_read |= last_read <= since && self.now() > since;
            }
            let request = if must_read { self.generator.borrow().read() } else { self.generator.borrow_mut().choose(rng) };
            let Ok(access) = self.perform(&mut session, &request).await else { return };
            has_failed = !access.is_ok();
            if access.is_ok() && access.is_read() {
                last_read = access.called;
            }
            if access.is_ok() && access.is_write() {
                no_write_since = None;
            }
            let is_stuck = access.returned > *no_write_since.get_or_insert(access.returned) + STUCK;
            if has_failed && is_stuck && self.phase.get() != Phase::Faults {
                return;
            }
        }
    }

    async fn work(&self, replica: usize, copy: usize, seed: u64) {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        while !self.has_defect() {
            if let Some(pod) = self.replicas.name(replica)
                && let Ok(session) = self.open(&pod, copy).await
            {
                self.drive(session, replica, &mut rng).await;
            }
            sleep(POLL).await;
            self.replicas.refresh().await;
        }
    }

    /// Sets what the history has to show if the run ends now.
    fn set_ending(&self, ending: Ending) {
        let mut history = self.history.borrow_mut();
        let readers = self.replicas.names();
        let writers = if recovery::all_wrote(&history) { readers.clone() } else { Default::default() };
        history.ending = Some(Ending { readers, writers, ..ending });
    }

    /// Reads everything from every pod. The clients are new ones, which have cached nothing.
    async fn read_all(&self, sessions: &mut BTreeMap<String, Option<Session<'a>>>, deadline: Micros) {
        let pods = self.replicas.refresh().await;
        *sessions = pods.iter().map(|pod| (pod.clone(), sessions.remove(pod).flatten())).collect();
        if let Some(ending) = &mut self.history.borrow_mut().ending {
            ending.cutoff = self.now() - 1;
            ending.readers = pods;
        }
        let requests = &self.generator.borrow().last_reads();
        let reads = sessions.iter_mut().map(async |(pod, session)| {
            for request in requests {
                let limit = Duration::from_micros(deadline.saturating_sub(self.now()).max(SHORT_WAIT));
                if retry(limit, async || self.attempt(pod, session, request).await).await.is_err() {
                    // What this pod has answered so far in the round must not pass for a complete read.
                    return Some(pod.clone());
                }
            }
            None
        });
        let incomplete: Vec<String> = join_all(reads).await.into_iter().flatten().collect();
        let cutoff = self.history.borrow().ending.as_ref().map_or(0, |ending| ending.cutoff);
        self.forget_reads(cutoff, |pod, _| incomplete.iter().any(|name| name == pod));
    }

    /// Removes some of the successful reads that began after a time.
    fn forget_reads(&self, after: Micros, mut is_needless: impl FnMut(&str, &Access) -> bool) {
        let History { accesses, replicas, .. } = &mut *self.history.borrow_mut();
        accesses.retain(|read| read.called <= after || !read.is_ok() || !is_needless(&replicas[&read.client], read));
    }
}

#[async_trait(?Send)]
impl Monitor for Clients<'_> {
    async fn observe(&self, clock: Clock) {
        self.history.borrow_mut().origin = micros(clock.start - self.start);
        self.phase.set(Phase::Faults);
        let mut seeds = Xoshiro256PlusPlus::seed_from_u64(self.context.seed);
        let slots = 0..self.replicas.count() * self.copies;
        join_all(slots.map(|slot| self.work(slot / self.copies, slot % self.copies, seeds.random()))).await;
    }

    async fn recover(&self, clock: Clock, healed: Micros) {
        let has_recovered = async |earliest| {
            self.replicas.refresh().await;
            let ending = self.demands.ending(&self.history.borrow(), clock, healed, earliest);
            self.phase.set(Phase::Recovery(ending.since));
            self.set_ending(ending);
            self.has_defect() || recovery::works(&self.history.borrow(), self.demands.rules)
        };
        self.demands.wait(clock, healed, has_recovered).await;
        self.phase.set(Phase::Faults);
    }

    fn has_failed(&self) -> bool {
        recovery::has_failed(&self.history.borrow(), self.demands.rules)
    }

    async fn finish(&self, clock: Clock, healed: Micros, _: &[Injection]) -> (Observed, Checked) {
        self.phase.set(Phase::Quiet);
        let began = self.now();
        let mut catch_up = self.demands.catch_up(&self.history.borrow(), ROUNDS, clock.now());
        let deadline = self.history.borrow().origin + catch_up.deadline;
        let mut sessions = BTreeMap::new();
        while !self.has_defect() {
            if self.demands.rules.allows_lag() {
                // Many equal answers would only fill the memory.
                let mut answers = HashSet::new();
                self.forget_reads(began, |pod, read| !answers.insert((pod.to_owned(), read.value.to_string())));
            }
            self.read_all(&mut sessions, deadline).await;
            let next = catch_up.after_round(&self.history.borrow(), clock.now());
            match next {
                Next::Stop => break,
                Next::Confirm => {}
                Next::Wait => sleep(5 * POLL).await,
            }
        }
        self.demands.judge(self.history.take(), self.defect.take(), clock, healed)
    }
}
