//! `history` with a command: the user's client performs the operations that it is sent, and the tool records them.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use async_trait::async_trait;
use balsa_checks::application::lines::{self, MAX_ACCESSES};
use balsa_checks::application::{Access, Completion, Function, History, Model};
use balsa_checks::record::Micros;
use balsa_checks::{Checked, Problem};
use futures::future::{join_all, try_join_all};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::exec::{self, Exec};
use super::{Context, Monitor, Observed, POLL, STEADY, Trace, await_recovery};
use crate::clock::Clock;
use crate::cluster::retry;
use crate::experiment::check::Program;
use crate::nemesis::Injection;
use crate::pods::Pods;
use crate::values::micros;

/// The most commands that run at a time.
const MAX_SESSIONS: usize = 30;
/// How long a set may be unreadable at the end.
pub const FINAL_READ: Duration = Duration::from_secs(30);

pub struct Clients<'a> {
    context: Context<'a>,
    program: &'a Program,
    model: Model,
    pods: Pods,
    count: usize,
    start: Instant,
    history: RefCell<History>,
    /// The last value that was written.
    value: Cell<i64>,
    /// What a client has printed that is not an answer. It ends the history.
    nonsense: RefCell<Option<String>>,
}

/// A running command.
struct Session {
    exec: Exec,
    client: usize,
    lines: usize,
}

/// Databases return as text what they were given as a number.
fn as_numbers(value: Value) -> Value {
    match value {
        Value::String(text) => text.parse::<i64>().map_or_else(|_| text.into(), Value::from),
        Value::Array(items) => items.into_iter().map(as_numbers).collect(),
        other => other,
    }
}

/// The sentence and the verdict for a history.
pub(super) fn judge(history: History, model: Model, healed: Micros) -> (Observed, Checked) {
    let (mut cases, count) = (0, |completion| history.accesses.iter().filter(|access| access.completion == completion).count());
    let checked = history.check(model, healed, &mut cases);
    let [ok, failed, unknown] = [Completion::Ok, Completion::Fail, Completion::Info].map(count);
    let measured = format!("{ok} operations succeeded, {failed} failed, and {unknown} have an unknown outcome");
    (Observed { measured, cases, trace: Trace::History(history), ..Observed::default() }, checked)
}

pub(super) async fn start<'a>(context: Context<'a>, program: &'a Program) -> Result<Clients<'a>> {
    let (pods, model) = (exec::pods(context, program).await?, program.model.context("it has no model")?);
    let count = exec::containers(context, &pods).await?.len() * usize::from(program.clients.unwrap_or(1));
    ensure!(count <= MAX_SESSIONS, "{count} clients are more than the limit of {MAX_SESSIONS}");
    let (history, value, nonsense) = Default::default();
    let clients = Clients { context, program, model, pods, count, start: Instant::now(), history, value, nonsense };
    try_join_all((0..count).map(|slot| clients.read(slot, STEADY))).await?;
    // New values differ from those of earlier runs.
    let highest =
        |read: &Access| read.value.as_array().map_or(read.value.as_i64(), |all| all.iter().filter_map(Value::as_i64).max());
    clients.value.set(clients.history.borrow().reads().filter_map(highest).max().unwrap_or(0).min(i64::MAX / 2));
    Ok(clients)
}

impl Clients<'_> {
    async fn open(&self, slot: usize) -> Result<Session> {
        let containers = exec::containers(self.context, &self.pods).await?;
        let container = &containers[slot % containers.len()];
        let exec = Exec::start(self.context.cluster, &container.container, &self.program.command, true).await?;
        let clients = &mut self.history.borrow_mut().clients;
        let copy = if self.count > containers.len() { format!(" #{}", slot / containers.len() + 1) } else { String::new() };
        clients.push(format!("{}{copy}", container.short_name()));
        Ok(Session { exec, client: clients.len() - 1, lines: 0 })
    }

    fn refuse(&self, session: &Session, line: &str, cause: &str) -> anyhow::Error {
        let name = self.history.borrow().clients[session.client].clone();
        let text = format!("line {} of the client in {name}: {cause}: {line:.100}", session.lines);
        anyhow::anyhow!(self.nonsense.borrow_mut().get_or_insert(text).clone())
    }

    /// After an error the session is of no more use: an answer may still come.
    async fn perform(&self, session: &mut Session, function: Function) -> Result<Completion> {
        let (value, request) = if function == Function::Read {
            (Value::Null, json!({"f": "read"}))
        } else {
            self.value.set(self.value.get() + 1);
            (self.value.get().into(), json!({"f": function.name(), "value": self.value.get()}))
        };
        let (called, index) = (micros(self.start.elapsed()), self.history.borrow().accesses.len());
        if index >= MAX_ACCESSES {
            return Err(self.refuse(session, "raise `every`", &format!("more than the limit of {MAX_ACCESSES} operations")));
        }
        let (client, completion) = (session.client, Completion::Info);
        let mut access = Access { client, function, key: Value::Null, value, called, returned: called, completion };
        self.history.borrow_mut().accesses.push(access.clone());
        // If it has exited, its output says more.
        session.exec.send(&request.to_string()).await.ok();
        let limit = self.program.timeout.map_or(Duration::from_secs(5), |span| span.0);
        let line = timeout(limit, session.exec.line()).await;
        access.returned = micros(self.start.elapsed());
        self.history.borrow_mut().accesses[index].returned = access.returned;
        let Ok(line) = line else { bail!("the client did not answer {request} within {limit:?}; does it flush its output?") };
        let Some(line) = line else {
            bail!("the client exited: {}", session.exec.tail().lines().next_back().unwrap_or("no message"))
        };
        session.lines += 1;
        let line = line.map_err(|cause| self.refuse(session, "", &cause))?;
        lines::answer(self.model, &line, &mut access).map_err(|cause| self.refuse(session, &line, &cause))?;
        let completion = access.completion;
        self.history.borrow_mut().accesses[index] = Access { value: as_numbers(access.value), ..access };
        let pause = self.program.every.map_or(Duration::from_millis(50), |span| span.0);
        if let Ok(Some(extra)) = timeout(pause, session.exec.line()).await {
            session.lines += 1;
            return Err(self.refuse(session, &extra.unwrap_or_default(), "it answers no request"));
        }
        Ok(completion)
    }

    /// Reads until that succeeds.
    async fn read(&self, slot: usize, limit: Duration) -> Result<()> {
        let attempt = async || {
            if self.nonsense.borrow().is_none() {
                let completion = self.perform(&mut self.open(slot).await?, Function::Read).await?;
                ensure!(completion == Completion::Ok, "the client cannot read");
            }
            Ok(())
        };
        retry(limit, attempt).await?;
        self.nonsense.borrow().clone().map_or(Ok(()), |nonsense| bail!(nonsense))
    }

    async fn work(&self, slot: usize) {
        while self.nonsense.borrow().is_none() {
            if let Ok(mut session) = self.open(slot).await {
                let next = || match rand::random_bool(self.model.share_of_reads(self.value.get())) {
                    true => Function::Read,
                    false => self.model.update(),
                };
                while self.nonsense.borrow().is_none() && self.perform(&mut session, next()).await.is_ok() {}
            }
            sleep(POLL).await;
        }
    }
}

#[async_trait(?Send)]
impl Monitor for Clients<'_> {
    async fn observe(&self, clock: Clock) {
        self.history.borrow_mut().origin = micros(clock.start - self.start);
        join_all((0..self.count).map(|slot| self.work(slot))).await;
    }

    async fn recover(&self, clock: Clock, healed: Micros) {
        // Writes may be lost only when the replicas meet again, so every client is to get through to them.
        let has_recovered = || {
            let history = self.history.borrow();
            let mut latest = history.accesses.iter().rev().skip(self.count).take(3 * self.count);
            self.nonsense.borrow().is_some() || latest.all(|access| access.completion == Completion::Ok)
        };
        await_recovery(clock, healed, micros(FINAL_READ), has_recovered).await;
    }

    async fn finish(&self, _: Clock, healed: Micros, _: &[Injection]) -> (Observed, Checked) {
        // The checker says so if there is no such read.
        self.read(rand::random_range(0..self.count), FINAL_READ).await.ok();
        let (observed, checked) = judge(self.history.take(), self.model, healed);
        (observed, self.nonsense.take().map_or(checked, |nonsense| Err(Problem::Undecided(nonsense))))
    }
}
