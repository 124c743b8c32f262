//! The JSON lines of a user's client (docs/reference/EXPERIMENTS.md): answers to requests, or a log of its own operations.

use std::collections::{HashMap, HashSet};

use serde::Deserialize;
use serde_json::Value;

use super::{Access, Completion, Function, History, Model};
use crate::record::Micros;

/// The most operations of one history.
pub const MAX_ACCESSES: usize = 200_000;

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Type {
    Invoke,
    Ok,
    Fail,
    Info,
}

/// Other fields, such as `error`, are ignored.
#[derive(Deserialize)]
struct Line {
    #[serde(rename = "type")]
    kind: Type,
    f: Option<Function>,
    #[serde(default)]
    process: Value,
    #[serde(default)]
    key: Value,
    #[serde(default)]
    value: Value,
}

impl Line {
    fn parse(text: &str) -> Result<Self, String> {
        let value: Value = serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|_| "it is not JSON")?;
        if !value.is_object() {
            return Err("it is not a JSON object".to_owned());
        }
        Self::deserialize(value).map_err(|error| error.to_string())
    }

    /// Ends an operation.
    fn complete(self, model: Model, access: &mut Access) -> Result<(), String> {
        access.completion = match self.kind {
            Type::Invoke => return Err("`type` must be ok, fail or info".to_owned()),
            Type::Ok => Completion::Ok,
            Type::Fail => Completion::Fail,
            Type::Info => Completion::Info,
        };
        if access.function == Function::Read && access.completion == Completion::Ok {
            if model != Model::Register && !self.value.is_array() {
                return Err("the `value` of this model's read must be a list".to_owned());
            }
            access.value = self.value;
        }
        Ok(())
    }
}

/// Ends an operation with the client's answer.
pub fn answer(model: Model, text: &str, access: &mut Access) -> Result<(), String> {
    Line::parse(text)?.complete(model, access)
}

/// Reads the log of a client that chooses its own operations. The order of the lines counts; their times only place them in the run.
pub struct Log {
    model: Model,
    pub history: History,
    /// By `process`: the client's number, and its operation that has not ended.
    processes: HashMap<String, (usize, Option<usize>)>,
    written: HashSet<String>,
    now: Micros,
}

impl Log {
    pub fn new(model: Model) -> Self {
        Self { model, history: History::default(), processes: HashMap::new(), written: HashSet::new(), now: 0 }
    }

    pub fn push(&mut self, at: Micros, text: &str) -> Result<(), String> {
        if text.trim().is_empty() {
            return Ok(());
        }
        let (line, history) = (Line::parse(text)?, &mut self.history);
        self.now = at.max(self.now + 1);
        let (client, open) = self.processes.entry(line.process.to_string()).or_insert_with_key(|name| {
            history.clients.push(if line.process.is_null() { "client".to_owned() } else { format!("process {name:.30}") });
            (history.clients.len() - 1, None)
        });
        if !matches!(line.kind, Type::Invoke) {
            let access =
                open.take().and_then(|index| history.accesses.get_mut(index)).ok_or("its process has invoked nothing")?;
            access.returned = self.now;
            return line.complete(self.model, access);
        }
        let update = self.model.update();
        let function = line.f.filter(|f| [Function::Read, update].contains(f));
        let function = function.ok_or_else(|| format!("`f` must be read or {}", update.name()))?;
        if open.replace(history.accesses.len()).is_some() {
            return Err("its process has not completed its last operation".to_owned());
        }
        if self.model != Model::Register && !line.key.is_null() {
            return Err("only a register has a `key`".to_owned());
        }
        if function == update && (line.value.is_null() || !self.written.insert(format!("{} {}", line.key, line.value))) {
            return Err(format!("each {} needs a `value` of its own", update.name()));
        }
        if history.accesses.len() >= MAX_ACCESSES {
            return Err(format!("more than the limit of {MAX_ACCESSES} operations"));
        }
        let (Line { key, value, .. }, called) = (line, self.now);
        history.accesses.push(Access {
            client: *client,
            function,
            key,
            value,
            called,
            returned: called,
            completion: Completion::Info,
        });
        Ok(())
    }
}
