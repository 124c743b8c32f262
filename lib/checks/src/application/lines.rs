//! The lines of a user's client (docs/reference/DATABASES.md): answers to requests, or a log of its own operations.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::Deserialize;
use serde_json::Value;

use super::transactions::Step;
use super::{Access, Completion, Function, History, Model, short};
use crate::record::Micros;

/// The most operations of one history.
pub const MAX_ACCESSES: usize = 200_000;
/// How many characters of an error are kept.
const MAX_ERROR: usize = 200;

#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(super) enum Type {
    Invoke,
    Ok,
    Fail,
    Info,
}

/// Other fields are ignored.
#[derive(Deserialize)]
pub(super) struct Line {
    #[serde(rename = "type")]
    pub kind: Type,
    pub f: Option<Function>,
    #[serde(default)]
    process: Value,
    #[serde(default)]
    node: Value,
    #[serde(default)]
    pub key: Value,
    #[serde(default)]
    pub value: Value,
    #[serde(default)]
    error: Value,
}

/// An error or a name on one line, and not too long.
pub fn one_line(text: &str) -> String {
    format!("{:.MAX_ERROR$}", text.split_whitespace().collect::<Vec<_>>().join(" "))
}

fn as_text(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(one_line(text)).filter(|text| !text.is_empty()),
        other => Some(one_line(&other.to_string())),
    }
}

/// Databases return as text what they were given as a number.
fn as_numbers(value: Value) -> Value {
    match value {
        Value::String(text) => text.parse::<i64>().map_or_else(|_| text.into(), Value::from),
        Value::Array(items) => items.into_iter().map(as_numbers).collect(),
        other => other,
    }
}

fn steps(value: &Value) -> Result<Vec<Step<'_>>, &'static str> {
    let steps = value.as_array().and_then(|steps| steps.iter().map(Step::parse).collect());
    steps.ok_or(r#"the `value` of a txn must be a list of ["append", KEY, ELEMENT] and ["r", KEY, LIST]"#)
}

impl Line {
    fn parse(text: &str) -> Result<Self, String> {
        Self::of(serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|_| "it is not JSON")?)
    }

    pub fn of(mut fields: Value) -> Result<Self, String> {
        // Deserializing would build the value, which can be long, a second time.
        let value = fields.as_object_mut().ok_or("it is not a JSON object")?.remove("value").unwrap_or_default();
        Ok(Self { value, ..Self::deserialize(fields).map_err(|error| error.to_string())? })
    }

    /// Ends an operation. After an error it is unchanged.
    fn complete(self, model: Model, access: &mut Access) -> Result<(), String> {
        let completion = match self.kind {
            Type::Invoke => return Err("`type` must be ok, fail or info".to_owned()),
            Type::Ok => Completion::Ok,
            Type::Fail => Completion::Fail,
            Type::Info => Completion::Info,
        };
        if completion != Completion::Ok {
            access.error = as_text(&self.error);
        } else if access.is_read() {
            if model == Model::ListAppend {
                let answered = steps(&self.value)?.into_iter().map(Step::without_answer);
                if !answered.eq(access.steps().map(Step::without_answer)) {
                    return Err("the `value` must have the steps of the request, in their order".to_owned());
                }
            } else if model != Model::Register && !self.value.is_array() {
                return Err("the `value` of this model's read must be a list".to_owned());
            }
            access.value = self.value;
        }
        access.completion = completion;
        Ok(())
    }

    /// The function that it invokes, if the line fits the model.
    fn function(&self, model: Model) -> Result<Function, String> {
        let function = match (self.f, model.functions()) {
            (None, [only]) => *only,
            (Some(function), allowed) if allowed.contains(&function) => function,
            (_, allowed) => {
                let names: Vec<&str> = allowed.iter().map(|function| function.name()).collect();
                return Err(format!("`f` must be {}", names.join(" or ")));
            }
        };
        if model != Model::Register && !self.key.is_null() {
            return Err("only a register has a `key`".to_owned());
        }
        if function == Function::Cas && self.value.as_array().is_none_or(|pair| pair.len() != 2) {
            return Err("the `value` of a cas must be [OLD, NEW]".to_owned());
        }
        if function == Function::Txn {
            steps(&self.value)?;
        }
        Ok(function)
    }
}

/// Ends an operation with the client's answer.
pub fn answer(model: Model, text: &str, access: &mut Access) -> Result<(), String> {
    let line = Line::parse(text)?;
    Line { value: as_numbers(line.value), ..line }.complete(model, access)
}

/// What one container of a client has printed so far.
#[derive(Default)]
struct Stream {
    /// The clients' numbers, by `process` and `node`.
    clients: HashMap<(Value, Value), usize>,
    /// By `process`: the client and the time of the call that has not ended. Another stream's calls can move its index.
    open: HashMap<Value, (usize, Micros)>,
    now: Micros,
}

/// Reads the log of a client that chooses its own operations. It has a stream for each of the client's containers. Within a stream
/// the order of the lines counts. Streams are merged by the lines' times, because a pod may still run when its replacement starts.
pub struct Log {
    model: Model,
    pub history: History,
    streams: BTreeMap<usize, Stream>,
    written: HashSet<(Value, Value)>,
}

impl Log {
    pub fn new(model: Model) -> Self {
        Self { model, history: History::default(), streams: BTreeMap::new(), written: HashSet::new() }
    }

    pub fn push(&mut self, stream: usize, at: Micros, text: &str) -> Result<(), String> {
        if text.trim().is_empty() {
            return Ok(());
        }
        self.add(stream, at, Line::parse(text)?, None)
    }

    /// The stream's container has exited, so its open operations get no answer.
    pub fn close(&mut self, stream: usize) {
        let Stream { open, now, .. } = self.streams.remove(&stream).unwrap_or_default();
        for call in open.into_values() {
            if let Some(access) = find(&mut self.history, call) {
                access.returned = now + 1;
                access.error = Some("the client exited".to_owned());
            }
        }
    }

    /// `number` is that of the line, if it is from a file.
    pub(super) fn add(&mut self, stream: usize, at: Micros, line: Line, number: Option<usize>) -> Result<(), String> {
        let own = self.streams.entry(stream).or_default();
        own.now = at.max(own.now + 1);
        let now = own.now;
        self.history.streams.entry(stream).or_insert(now..now).end = now;
        if line.kind != Type::Invoke {
            let call = own.open.remove(&line.process);
            let access = call.and_then(|call| find(&mut self.history, call)).ok_or("its process has invoked nothing")?;
            access.returned = now;
            return line.complete(self.model, access);
        }
        let function = line.function(self.model)?;
        if own.open.contains_key(&line.process) {
            return Err("its process has not completed its last operation".to_owned());
        }
        if self.history.accesses.len() >= MAX_ACCESSES {
            return Err(format!("more than the limit of {MAX_ACCESSES} operations"));
        }
        let client = own.client(&mut self.history, &line);
        let access = Access { key: line.key, line: number, ..Access::new(client, function, line.value, now) };
        // Jepsen's tests of registers use a few values again and again.
        let may_repeat = number.is_some() && self.model == Model::Register;
        for (key, value) in access.steps().filter_map(Step::written).filter(|_| !may_repeat) {
            if value.is_null() || !self.written.insert((key.clone(), value.clone())) {
                let name = if function == Function::Txn { "append to a key" } else { function.name() };
                return Err(format!("each {name} needs a `value` of its own"));
            }
        }
        own.open.insert(line.process, (client, now));
        let index = self.history.accesses.partition_point(|earlier| earlier.called <= now);
        self.history.accesses.insert(index, access);
        Ok(())
    }
}

/// The operation that a client has called at this time.
fn find(history: &mut History, (client, called): (usize, Micros)) -> Option<&mut Access> {
    let first = history.accesses.partition_point(|access| access.called < called);
    history.accesses[first..].iter_mut().find(|access| access.client == client)
}

impl Stream {
    fn client(&mut self, history: &mut History, line: &Line) -> usize {
        *self.clients.entry((line.process.clone(), line.node.clone())).or_insert_with(|| {
            let number = history.clients.len();
            let mut name = if line.process.is_null() { "client".to_owned() } else { format!("process {}", short(&line.process)) };
            if let Some(node) = as_text(&line.node) {
                name += &format!(" on {node:.30}");
                history.replicas.insert(number, node);
            }
            history.clients.push(name);
            number
        })
    }
}
