//! Checkers of a user's application: what its clients saw of requests, a register, a set, a list or transactions.
//!
//! A [`History`] has to pass three checks: that of its model, that nothing was lost (`durability.rs`), and that reads and writes
//! worked again after the last fault (`recovery.rs`). See docs/reference/DATABASES.md.

pub mod availability;
mod durability;
mod edn;
#[cfg(test)]
mod elle_tests;
pub mod exposure;
pub mod figures;
pub mod file;
#[cfg(test)]
mod history_tests;
pub mod lines;
mod list;
mod overlap;
pub mod rate;
pub mod recovery;
mod register;
mod set;
#[cfg(test)]
mod tests;
pub mod transactions;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use balsa_checks_list::transactions::{end_of, short};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

pub use crate::history::export::Completion;
use crate::history::export::Exported;
use crate::record::Micros;
use crate::{Checked, Operation, Problem, counted};
pub use transactions::Isolation;
use transactions::Step;

/// What a client's operations act on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Model {
    /// `write`, `cas` and `read` must be linearizable, key by key.
    Register,
    /// The last reads must have every element that was acknowledged or read, and no read has others than those that were tried.
    Set,
    /// `append` and `read` must be linearizable.
    List,
    /// Transactions that read lists and append to them must keep an isolation level.
    ListAppend,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Function {
    Read,
    Write,
    Cas,
    Add,
    Append,
    Txn,
}

impl Function {
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Cas => "cas",
            Self::Add => "add",
            Self::Append => "append",
            Self::Txn => "txn",
        }
    }
}

impl Model {
    fn functions(self) -> &'static [Function] {
        match self {
            Self::Register => &[Function::Read, Function::Write, Function::Cas],
            Self::Set => &[Function::Read, Function::Add],
            Self::List => &[Function::Read, Function::Append],
            Self::ListAppend => &[Function::Txn],
        }
    }
}

/// A model with its options.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rules {
    /// With `cas`, a compare-and-swap has to succeed after the last fault too.
    Register {
        cas: bool,
    },
    Set,
    List,
    ListAppend(Isolation),
}

impl Rules {
    pub fn new(model: Model, isolation: Option<Isolation>, cas: bool) -> Result<Self, &'static str> {
        match (model, isolation) {
            _ if cas && model != Model::Register => Err("`cas` applies only to the model register"),
            (Model::ListAppend, Some(isolation)) => Ok(Self::ListAppend(isolation)),
            (Model::ListAppend, None) => Err("the model list-append needs an `isolation`, such as serializable"),
            (_, Some(_)) => Err("`isolation` applies only to the model list-append"),
            (Model::Register, None) => Ok(Self::Register { cas }),
            (Model::Set, None) => Ok(Self::Set),
            (Model::List, None) => Ok(Self::List),
        }
    }

    pub fn model(self) -> Model {
        match self {
            Self::Register { .. } => Model::Register,
            Self::Set => Model::Set,
            Self::List => Model::List,
            Self::ListAppend(_) => Model::ListAppend,
        }
    }

    /// Whether a replica may lag, so that only its last read has to be complete.
    pub fn allows_lag(self) -> bool {
        matches!(self, Self::Set | Self::ListAppend(_))
    }
}

/// One operation of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    pub client: usize,
    pub function: Function,
    /// Which register; `null` if there is only one.
    pub key: Value,
    /// What it wrote or read; `[old, new]` for `cas`, and the steps for `txn`.
    pub value: Value,
    pub called: Micros,
    /// With [`Completion::Info`], when the client gave up. Until it ends, the same as `called`.
    pub returned: Micros,
    pub completion: Completion,
    /// Why it did not succeed, in the client's words.
    pub error: Option<String>,
    /// In a file, the line of its call.
    pub line: Option<usize>,
}

/// What the end of a run has to show. Its times are those of the history.
#[derive(Debug, Clone, Default)]
pub struct Ending {
    /// The end of the last fault.
    pub healed: Micros,
    /// When the last of the pods that were deleted until then had exited.
    pub last_exit: Micros,
    /// From here on, the system has to work.
    pub since: Micros,
    /// The last reads begin after this time, and must have all that was acknowledged or read before it.
    pub cutoff: Micros,
    /// The replicas that each have to answer a last read.
    pub readers: BTreeSet<String>,
    /// The replicas that each have to accept a write again.
    pub writers: BTreeSet<String>,
}

impl Ending {
    /// Only later operations show the effect of all faults: a deleted pod may serve until it exits.
    pub fn after_faults(&self) -> Micros {
        self.healed.max(self.last_exit)
    }
}

#[derive(Debug, Clone, Default)]
pub struct History {
    /// The clients' names, by number.
    pub clients: Vec<String>,
    /// The replica behind a client, where that is known.
    pub replicas: BTreeMap<usize, String>,
    /// The clients that only read. They count for no figure or limit, which are about the user's workload.
    pub extra_readers: BTreeSet<usize>,
    /// In the order of their calls.
    pub accesses: Vec<Access>,
    /// Of a log: from the first to the last line of each of its streams.
    pub streams: BTreeMap<usize, Range<Micros>>,
    /// The start of the run. A history may begin earlier.
    pub origin: Micros,
    /// `None` for a file, which does not say when its faults ended.
    pub ending: Option<Ending>,
    /// Of one of a file's sets: the call of the first write to any of them.
    pub first_of_all_writes: Option<Micros>,
}

/// The first violation, else the first doubt.
pub fn worst(results: impl IntoIterator<Item = Checked>) -> Checked {
    let problems = results.into_iter().filter_map(Result::err);
    problems.min_by_key(|problem| matches!(problem, Problem::Undecided(_))).map_or(Ok(()), Err)
}

fn undecided(reason: impl Into<String>) -> Checked {
    Err(Problem::Undecided(reason.into()))
}

impl History {
    /// A time of the history as one of the run.
    pub fn in_run(&self, at: Micros) -> Micros {
        at.saturating_sub(self.origin)
    }

    /// Counts the operations that it examines in `cases`.
    pub fn check(&self, rules: Rules, cases: &mut usize) -> Checked {
        *cases = self.successes().filter(|access| rules != Rules::Set || access.is_write()).count();
        let model = overlap::check(self, |history| history.check_model(rules));
        // A loss is named first: it also causes anomalies in transactions, which are harder to read.
        worst([durability::check(self, rules), model, recovery::check(self, rules)])
    }

    fn check_model(&self, rules: Rules) -> Checked {
        match rules {
            Rules::Register { .. } => register::check(self),
            Rules::Set => set::check(self),
            Rules::List => list::check(self),
            Rules::ListAppend(isolation) => transactions::check(self, isolation),
        }
    }

    /// The part of [`Self::check`] that further operations can still satisfy.
    pub fn check_ending(&self, rules: Rules) -> Checked {
        worst([durability::check(self, rules), recovery::check(self, rules)])
    }

    /// The indexes of the acknowledged writes that a last read lacks.
    pub fn lost(&self) -> Vec<usize> {
        durability::lost_writes(self)
    }

    /// Whether something is missing on every replica, although a later write has reached each. Lag seldom explains that.
    pub fn has_hole(&self, rules: Rules) -> bool {
        durability::has_hole(self, rules)
    }

    /// Of a set: by replica, how many reads lacked an element that had been acknowledged before they began.
    pub fn stale_reads(&self) -> BTreeMap<&str, usize> {
        set::stale_reads(self)
    }

    /// What a PASS does not cover.
    pub fn caveat(&self, rules: Rules) -> Option<String> {
        match rules {
            Rules::Register { .. } => {
                let healed = self.ending.as_ref()?.after_faults();
                let written = self.successes().filter(|access| access.called <= healed);
                let mut unread: BTreeSet<String> = written.map(|access| access.key.to_string()).collect();
                for read in self.reads().filter(|read| read.called > healed) {
                    unread.remove(&read.key.to_string());
                }
                (!unread.is_empty()).then(|| format!("{} without a read after the last fault", counted(unread.len(), "register")))
            }
            Rules::Set | Rules::List if self.ending.is_none() => {
                let last_read = self.reads().next_back()?.called;
                let unread = self.successes().filter(|access| access.is_write() && access.returned >= last_read).count();
                (unread > 0).then(|| format!("{} after the last read", counted(unread, "write")))
            }
            Rules::ListAppend(_) if self.accesses.windows(2).all(|pair| pair[0].returned < pair[1].called) => {
                Some("concurrent transactions (no two overlapped)".to_owned())
            }
            _ => None,
        }
    }

    pub fn successes(&self) -> impl DoubleEndedIterator<Item = &Access> {
        self.accesses.iter().filter(|access| access.is_ok())
    }

    /// The successful reads.
    pub fn reads(&self) -> impl DoubleEndedIterator<Item = &Access> {
        self.successes().filter(|access| access.is_read())
    }

    /// A client that names no replica counts as one.
    pub fn replica(&self, access: &Access) -> &str {
        self.replicas.get(&access.client).or_else(|| self.clients.get(access.client)).map_or("", String::as_str)
    }

    /// What a set or a list held before: the answers before the first write, and each replica's first answer before the run.
    fn old_elements(&self) -> impl Iterator<Item = &Value> {
        let own_write = self.accesses.iter().find(|access| access.is_write()).map(|write| write.called);
        let first_write = self.first_of_all_writes.or(own_write).unwrap_or(Micros::MAX);
        let mut replicas = BTreeSet::new();
        let is_old = move |read: &&Access| {
            let is_first = replicas.insert(self.replica(read));
            read.returned < first_write || is_first && read.called <= self.origin
        };
        self.reads().filter(is_old).flat_map(Access::elements)
    }

    /// A reason with the replica that gave the wrong answer, if there are several.
    fn with_replica(&self, reason: String, access: &Access) -> String {
        match self.replicas.get(&access.client) {
            Some(own) if self.replicas.values().any(|other| other != own) => format!("{reason} (answered by {own})"),
            _ => reason,
        }
    }

    fn operation(&self, access: &Access) -> Operation {
        let mut lane = self.clients.get(access.client).cloned().unwrap_or_default();
        lane.extend(access.line.map(|line| format!(", line {line}")));
        Operation { lane, text: access.text(), from: self.in_run(access.called), to: self.in_run(access.returned) }
    }

    /// For Jepsen's checkers: a value, or `[key value]`.
    pub fn for_jepsen(&self) -> impl Iterator<Item = Exported> {
        self.accesses.iter().map(|access| {
            let keyed = |value: Value| if access.key.is_null() { value } else { json!([access.key, value]) };
            self.exported(access, keyed(access.argument()), keyed(access.value.clone()))
        })
    }

    /// For porcupine, which has no failed operations.
    pub fn for_porcupine(&self) -> impl Iterator<Item = Exported> {
        self.accesses.iter().filter(|access| access.completion != Completion::Fail).map(|access| {
            let output = if access.is_ok() { json!({"value": access.value}) } else { Value::Null };
            self.exported(access, json!({"f": access.function.name(), "key": access.key, "value": access.argument()}), output)
        })
    }

    fn exported(&self, access: &Access, input: Value, output: Value) -> Exported {
        let Access { client, called, returned, completion, .. } = *access;
        let node = self.replicas.get(&client).cloned();
        let error = access.error.clone();
        Exported { client, function: access.function.name(), input, output, called, returned, completion, node, error }
    }
}

impl Access {
    /// An operation that has just been called.
    pub fn new(client: usize, function: Function, value: Value, called: Micros) -> Self {
        let completion = Completion::Info;
        Self { client, function, key: Value::Null, value, called, returned: called, completion, error: None, line: None }
    }

    pub fn is_ok(&self) -> bool {
        self.completion == Completion::Ok
    }

    /// Whether its client still waits for the answer.
    fn is_open(&self) -> bool {
        self.completion == Completion::Info && self.returned == self.called
    }

    /// A transaction can be both a read and a write.
    pub fn is_read(&self) -> bool {
        self.steps().any(|step| matches!(step, Step::Read(..)))
    }

    pub fn is_write(&self) -> bool {
        self.steps().any(|step| matches!(step, Step::Write(..)))
    }

    /// Those of a transaction; any other operation is one step.
    fn steps(&self) -> impl Iterator<Item = Step<'_>> {
        let single = match self.function {
            Function::Txn => None,
            Function::Read => Some(Step::Read(&self.key, self.elements())),
            Function::Write | Function::Cas | Function::Add | Function::Append => Some(Step::Write(&self.key, self.result())),
        };
        let several = if single.is_none() { self.elements() } else { &[] };
        single.into_iter().chain(several.iter().filter_map(Step::parse))
    }

    /// What a register holds after it.
    pub fn result(&self) -> &Value {
        if self.function == Function::Cas { &self.value[1] } else { &self.value }
    }

    /// Of a read of a set or a list.
    pub fn elements(&self) -> &[Value] {
        self.value.as_array().map_or(&[], Vec::as_slice)
    }

    fn argument(&self) -> Value {
        match self.function {
            Function::Read => Value::Null,
            Function::Txn => self.steps().map(Step::request).collect(),
            _ => self.value.clone(),
        }
    }

    /// `add 7 → failed: read-only`
    fn text(&self) -> String {
        let mut name = self.function.name().to_owned();
        if !self.key.is_null() {
            name += &format!(" {}:", short(&self.key));
        }
        let call = match self.function {
            Function::Read => name,
            Function::Txn => transactions::text(self, |_| true),
            _ => format!("{name} {:.60}", self.value.to_string()),
        };
        let error = self.error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
        match (self.completion, self.function) {
            (Completion::Ok, Function::Txn) => call,
            (Completion::Ok, Function::Read) if self.value.is_array() => format!("{call} → {}", end_of(self.elements())),
            (Completion::Ok, Function::Read) => format!("{call} → {:.60}", self.value.to_string()),
            (Completion::Ok, _) => format!("{call} → ok"),
            (Completion::Fail, _) => format!("{call} → failed{error}"),
            (Completion::Info, _) => format!("{call} → no answer{error}"),
        }
    }
}
