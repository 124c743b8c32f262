//! Checkers of a user's application: what its clients saw of requests, of a register, a set or a list.

pub mod availability;
pub mod lines;
mod list;
mod register;
mod set;
#[cfg(test)]
mod tests;

use serde::Deserialize;
use serde_json::{Value, json};

pub use crate::history::export::Completion;
use crate::history::export::Exported;
use crate::record::Micros;
use crate::{Checked, Operation};

/// What a client's operations act on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Model {
    /// `write` and `read` must be linearizable, key by key.
    Register,
    /// The last `read` must have the element of every acknowledged `add`, and no other than those that were tried.
    Set,
    /// `append` and `read` must be linearizable.
    List,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Function {
    Read,
    Write,
    Add,
    Append,
}

impl Function {
    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Add => "add",
            Self::Append => "append",
        }
    }
}

impl Model {
    /// The function that changes it.
    pub fn update(self) -> Function {
        match self {
            Self::Register => Function::Write,
            Self::Set => Function::Add,
            Self::List => Function::Append,
        }
    }

    /// The share of reads among a client's operations after so many updates. A list's answers grow, so it is read ever more rarely.
    pub fn share_of_reads(self, updates: i64) -> f64 {
        match self {
            Self::Register => 0.5,
            Self::Set => 0.0,
            Self::List => 100.0 / updates.max(200) as f64,
        }
    }
}

/// One operation of a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    pub client: usize,
    pub function: Function,
    /// Which register; `null` if there is only one.
    pub key: Value,
    /// What it wrote or read. No two updates have the same key and value.
    pub value: Value,
    pub called: Micros,
    /// With [`Completion::Info`], when the client gave up.
    pub returned: Micros,
    pub completion: Completion,
}

#[derive(Debug, Clone, Default)]
pub struct History {
    /// The clients' names, by number.
    pub clients: Vec<String>,
    /// In the order of their calls.
    pub accesses: Vec<Access>,
    /// The start of the run. A history may begin earlier.
    pub origin: Micros,
}

impl History {
    /// A time of the history as one of the run.
    pub fn in_run(&self, at: Micros) -> Micros {
        at.saturating_sub(self.origin)
    }

    /// Counts the operations that it examines in `cases`. `healed` is the end of the run's last fault.
    pub fn check(&self, model: Model, healed: Micros, cases: &mut usize) -> Checked {
        match model {
            Model::Register => register::check(self, cases),
            Model::Set => set::check(self, healed, cases),
            Model::List => list::check(self, healed, cases),
        }
    }

    /// The last successful read, if it began after `healed`.
    pub fn final_read(&self, healed: Micros) -> Option<&Access> {
        self.reads().next_back().filter(|read| self.in_run(read.called) > healed)
    }

    /// Of a set or a list: the indexes of the acknowledged updates that the last read lacks.
    pub fn lost(&self) -> Vec<usize> {
        set::lost(self)
    }

    /// The successful reads.
    pub fn reads(&self) -> impl DoubleEndedIterator<Item = &Access> {
        self.accesses.iter().filter(|access| access.function == Function::Read && access.completion == Completion::Ok)
    }

    /// What a set or a list held before: the answer to the first read, if that was made before the run.
    fn old_elements(&self) -> &[Value] {
        self.reads().next().filter(|first| first.called <= self.origin).map_or(&[], Access::elements)
    }

    fn operation(&self, access: &Access) -> Operation {
        let (name, value) = (access.function.name(), &access.value);
        let name = if access.key.is_null() { name.to_owned() } else { format!("{name} {:.40}:", access.key.to_string()) };
        let text = match (access.function, access.completion, value.to_string()) {
            (Function::Read, _, value) => format!("{name} → {value:.60}"),
            (_, Completion::Ok, value) => format!("{name} {value:.60} → ok"),
            (_, Completion::Fail, value) => format!("{name} {value:.60} → failed"),
            (_, Completion::Info, value) => format!("{name} {value:.60} → no answer"),
        };
        let lane = self.clients.get(access.client).cloned().unwrap_or_default();
        Operation { lane, text, from: self.in_run(access.called), to: self.in_run(access.returned) }
    }

    /// For Jepsen's checkers: a value, or `[key value]`.
    pub fn for_jepsen(&self) -> impl Iterator<Item = Exported> {
        self.accesses.iter().map(|access| {
            let keyed = |value: Value| if access.key.is_null() { value } else { json!([access.key, value]) };
            access.exported(keyed(access.argument()), keyed(access.value.clone()))
        })
    }

    /// For porcupine, which has no failed operations.
    pub fn for_porcupine(&self) -> impl Iterator<Item = Exported> {
        self.accesses.iter().filter(|access| access.completion != Completion::Fail).map(|access| {
            let output = if access.completion == Completion::Ok { json!({"value": access.value}) } else { Value::Null };
            access.exported(json!({"f": access.function.name(), "key": access.key, "value": access.argument()}), output)
        })
    }
}

impl Access {
    /// Of a read of a set or a list.
    fn elements(&self) -> &[Value] {
        self.value.as_array().map_or(&[], Vec::as_slice)
    }

    fn argument(&self) -> Value {
        if self.function == Function::Read { Value::Null } else { self.value.clone() }
    }

    fn exported(&self, input: Value, output: Value) -> Exported {
        let Self { client, called, returned, completion, .. } = *self;
        Exported { client, function: self.function.name(), input, output, called, returned, completion }
    }
}
