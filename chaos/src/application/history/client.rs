//! `history` with a command or a protocol: a client performs the operations that it is sent, and the tool records them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use async_trait::async_trait;
use balsa_checks::Checked;
use balsa_checks::application::lines::{MAX_ACCESSES, one_line};
use balsa_checks::application::{Access, Completion, Ending, Function, History, Model, rate, recovery};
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
use crate::application::builtin::Database;
use crate::application::recovery::Judgement;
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

/// What a session is for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Task {
    /// With its number among those of its pod.
    Client(usize),
    /// It only reads, so that no write can block it.
    Reader,
}

pub struct Clients<'a> {
    context: Context<'a>,
    client: &'a Client,
    demands: Demands<'a>,
    replicas: Replicas<'a>,
    /// For a built-in client.
    database: Option<Database>,
    /// Clients per pod.
    copies: usize,
    start: Instant,
    phase: Cell<Phase>,
    history: RefCell<History>,
    generator: RefCell<Generator>,
    /// By pod, the readers that were started before the faults; or why there are none.
    readers: RefCell<Result<BTreeMap<String, Session<'a>>, String>>,
    /// The reads that the tool has added to the workload. They do not count against its limit.
    extra_reads: Cell<usize>,
    /// Why the history has ended early, such as a line that is no answer.
    defect: RefCell<Option<String>>,
}

pub(super) async fn start<'a>(context: Context<'a>, client: &'a Client, pods: Pods, demands: Demands<'a>) -> Result<Clients<'a>> {
    let database = Database::of(context.cluster, context.namespace, client).await?;
    let replicas = Replicas::find(context, pods).await?;
    let copies = client.copies(replicas.count());
    let count = copies * replicas.count();
    ensure!(count <= MAX_SESSIONS, "{count} clients are more than the limit of {MAX_SESSIONS}");
    // Not by the seed: a repeated run needs new keys too. They fit a signed 32-bit column.
    let first_key = rand::random_range(1..100_000) * KEYS_PER_RUN;
    let generator = RefCell::new(Generator::new(demands.rules, client.has_keys(), first_key));
    if let Some(database) = &database {
        context.databases.set_up(context.cluster, database).await?;
    }
    let clients = Clients {
        context,
        client,
        demands,
        replicas,
        database,
        copies,
        start: Instant::now(),
        phase: Cell::new(Phase::Quiet),
        history: RefCell::default(),
        generator,
        readers: RefCell::new(Err("`readers` is false".to_owned())),
        extra_reads: Cell::new(0),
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
    async fn open(&self, pod: &str, task: Task) -> Result<Session<'a>> {
        let cluster = self.context.cluster;
        let exec = async {
            let container = self.replicas.container(pod).await?;
            match &self.database {
                Some(database) => self.context.databases.start_client(cluster, database, &container).await,
                None => Exec::start(cluster, &container.container, &self.client.command, true).await,
            }
        };
        let exec =
            timeout(self.client.timeout() + START, exec).await.unwrap_or_else(|_| Err(anyhow!("the engine does not answer")));
        let name = match task {
            Task::Reader => format!("{pod} reader"),
            Task::Client(copy) if self.copies > 1 => format!("{pod} #{}", copy + 1),
            Task::Client(_) => pod.to_owned(),
        };
        let mut history = self.history.borrow_mut();
        let client = history.clients.len();
        history.clients.push(name.clone());
        history.replicas.insert(client, pod.to_owned());
        if task == Task::Reader {
            history.extra_readers.insert(client);
        }
        let exec = exec.context("the client cannot start").inspect_err(|error| {
            let read = self.generator.borrow().read().access(client, self.now());
            history.accesses.push(Access { completion: Completion::Fail, error: Some(one_line(&format!("{error:#}"))), ..read });
        })?;
        Ok(Session { cluster, exec, client, name, lines: 0 })
    }

    fn end(&self, end: End) -> anyhow::Error {
        match end {
            End::Interrupted(reason) => anyhow!(reason),
            End::Nonsense(reason) => anyhow!(self.defect.borrow_mut().get_or_insert(reason).clone()),
        }
    }

    fn has_one_register(&self) -> bool {
        self.demands.rules.model() == Model::Register && !self.client.has_keys()
    }

    fn pause(&self) -> Duration {
        let every = self.client.every();
        // All clients begin at the same moments, or short operations would seldom overlap.
        if self.client.needs_conflicts() { every - Duration::from_micros(self.now() % micros(every)) } else { every }
    }

    /// Pauses afterwards. After an error the session is of no more use: an answer may still come.
    async fn perform(&self, session: &mut Session<'_>, request: &Request, pause: impl Fn() -> Duration) -> Result<Access> {
        let index = self.history.borrow().accesses.len();
        if index >= MAX_ACCESSES + self.extra_reads.get() {
            return Err(self.end(End::Nonsense(format!("more than the limit of {MAX_ACCESSES} operations: raise `every`"))));
        }
        // If the run ends meanwhile, the operation stays in the history with an unknown outcome.
        let mut access = request.access(session.client, self.now());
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
        session.pause(pause()).await.map_err(|end| self.end(end))?;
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
            None => self.open(pod, Task::Client(0)).await?,
        };
        let access = self.perform(&mut session, request, || SHORT_PAUSE).await?;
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
        retry(STEADY, first_writes).await.context("no client can write")?;
        self.generator.borrow_mut().keep_first_register();
        // Only a client that could write has kept its session.
        if let Some((pod, session)) = sessions.iter_mut().find(|(_, session)| session.is_some()) {
            self.prepare(pod, session).await?;
        }
        if self.client.has_readers() && !self.has_defect() {
            let readers = join_all(sessions.into_iter().map(|(pod, first)| self.start_reader(pod, first))).await;
            let readers = readers.into_iter().collect::<Result<_>>().map_err(|error| one_line(&format!("{error:#}")));
            // What a second copy prints need not be an answer.
            let readers = self.defect.take().map_or(readers, Err);
            *self.readers.borrow_mut() = readers.map_err(|cause| format!("the client cannot run twice in a pod: {cause}"));
        }
        Ok(())
    }

    /// What has to come before the first fault, however early that is: a deletion, and enough writes to compare later ones with.
    async fn prepare(&self, pod: &str, session: &mut Option<Session<'a>>) -> Result<()> {
        let deletion = self.generator.borrow_mut().first_deletion();
        for request in &deletion {
            retry(STEADY, async || self.attempt(pod, session, request).await).await.context("no client can delete")?;
        }
        // One client has no conflicts, so it would succeed more often than they all will.
        if self.client.needs_conflicts() {
            return Ok(());
        }
        for _ in 0..rate::LEAST_BASELINE {
            let write = self.generator.borrow_mut().write();
            // A failure is a part of the baseline, and may have taken a whole timeout.
            if self.attempt(pod, session, &write).await.is_err() {
                break;
            }
        }
        Ok(())
    }

    /// Starts a second client in a pod. The first one has to work before and after.
    async fn start_reader(&self, pod: String, mut first: Option<Session<'a>>) -> Result<(String, Session<'a>)> {
        let read = self.generator.borrow().read();
        self.attempt(&pod, &mut first, &read).await?;
        let mut reader = Some(self.open(&pod, Task::Reader).await?);
        self.attempt(&pod, &mut reader, &read).await?;
        self.attempt(&pod, &mut first, &read).await?;
        Ok((pod, reader.context("it has exited")?))
    }

    async fn read_extra(&self, session: &mut Session<'_>, request: &Request, pause: Duration) -> Result<Access> {
        self.extra_reads.set(self.extra_reads.get() + 1);
        self.perform(session, request, || pause).await
    }

    /// Returns when the session has to be replaced.
    async fn drive_reader(&self, mut session: Session<'_>, replica: usize, rng: &mut Xoshiro256PlusPlus) {
        let pod = self.replicas.name(replica);
        let mut last_success = self.now();
        while !self.has_defect() && self.replicas.name(replica) == pod {
            let request = self.generator.borrow().any_read(rng);
            let pause = self.client.every().saturating_mul(self.generator.borrow().reader_pauses());
            match self.read_extra(&mut session, &request, pause).await {
                Ok(access) if access.is_ok() => last_success = access.returned,
                Ok(access) if access.returned <= last_success + STUCK => {}
                _ => return,
            }
        }
    }

    /// Returns when the session has to be replaced.
    async fn drive(&self, mut session: Session<'_>, replica: usize, rng: &mut Xoshiro256PlusPlus) {
        let pod = self.replicas.name(replica);
        let mut last_read = 0;
        let mut no_write_since = None;
        let mut has_failed = true;
        // Of several registers, those that this client has read since its last failure.
        let mut checked = HashSet::new();
        while !self.has_defect() && self.replicas.name(replica) == pod {
            // A write right after a crash would hide that the only register has lost its value.
            let mut must_read = has_failed && self.has_one_register();
            if let Phase::Recovery(since) = self.phase.get() {
                must_read |= last_read <= since && self.now() > since;
            }
            let request = if must_read { self.generator.borrow().read() } else { self.generator.borrow_mut().choose(rng) };
            // So would a write after a loss without any error. A read right before it leaves a loss hardly any time.
            if request.function == Function::Write && request.key.is_none_or(|key| checked.insert(key)) {
                let Ok(access) = self.read_extra(&mut session, &Request::read(request.key), Duration::ZERO).await else { return };
                // With several registers the write is tried anyway: a replica that is cut off has to get some.
                if !access.is_ok() && self.has_one_register() {
                    has_failed = true;
                    continue;
                }
            }
            let Ok(access) = self.perform(&mut session, &request, || self.pause()).await else { return };
            has_failed = !access.is_ok();
            if has_failed {
                checked.clear();
            }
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

    async fn work(&self, replica: usize, task: Task, seed: u64) {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        while !self.has_defect() {
            if let Some(pod) = self.replicas.name(replica) {
                let started =
                    self.readers.borrow_mut().as_mut().ok().filter(|_| task == Task::Reader).and_then(|all| all.remove(&pod));
                let session = if started.is_some() { started } else { self.open(&pod, task).await.ok() };
                match (session, task) {
                    (Some(session), Task::Reader) => self.drive_reader(session, replica, &mut rng).await,
                    (Some(session), Task::Client(_)) => self.drive(session, replica, &mut rng).await,
                    (None, _) => {}
                }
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
        let replicas = 0..self.replicas.count();
        let clients = replicas.clone().flat_map(|replica| (0..self.copies).map(move |copy| (replica, Task::Client(copy))));
        let readers = replicas.filter(|_| self.readers.borrow().is_ok()).map(|replica| (replica, Task::Reader));
        let work = join_all(clients.chain(readers).map(|(replica, task)| self.work(replica, task, seeds.random())));
        let look = async {
            loop {
                self.demands.look(&self.history.borrow(), self.replicas.names());
                sleep(2 * POLL).await;
            }
        };
        tokio::join!(work, look);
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

    fn waits_between_faults(&self) -> bool {
        true
    }

    fn recovery(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> Judgement {
        let judgement = self.demands.recovery(clock, healed, is_between_faults, self.has_defect());
        // Clients that are stuck are replaced until the verdict, or the next fault.
        let since = self.history.borrow().ending.as_ref().map(|ending| ending.since);
        self.phase.set(since.filter(|_| !(is_between_faults && judgement.is_final)).map_or(Phase::Faults, Phase::Recovery));
        judgement
    }

    fn has_failed(&self) -> bool {
        recovery::has_failed(&self.history.borrow(), self.demands.rules)
    }

    async fn finish(&self, clock: Clock, healed: Micros, injections: &[Injection]) -> (Observed, Checked) {
        let recovered = self.demands.recovered(&self.history.borrow(), clock, healed, injections);
        self.phase.set(Phase::Quiet);
        let began = self.now();
        // Each register takes a read of its own, and one stale answer is a violation.
        let rounds = if self.client.has_keys() { 1 } else { ROUNDS };
        let mut catch_up = self.demands.catch_up(&self.history.borrow(), rounds, clock.now());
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
        let mut caveats = Vec::new();
        if let Err(cause) = &*self.readers.borrow() {
            caveats.push(format!("reads while a write hangs ({cause})"));
        }
        if self.has_one_register() {
            caveats.push("a loss in the moment before a write, which hides it (one register; `keys: true` uses many)".to_owned());
        }
        let end = super::End { healed, injections, recovered, defect: self.defect.take(), caveats };
        self.demands.judge(self.history.take(), end, clock)
    }
}
