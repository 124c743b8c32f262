//! A history from a file: JSON or EDN, as one entry after the other or as one list of them.

use std::collections::BTreeMap;

use serde_json::{Deserializer, Value};

use super::edn::Reader;
use super::lines::{Line, Log, MAX_ACCESSES, Type};
use super::{Function, History, Model};
use crate::record::Micros;

struct Entry {
    /// The line on which it begins.
    number: usize,
    at: Micros,
    line: Line,
}

/// Added to all times, since those before the start of a run are negative.
const ZERO: Micros = 86_400_000_000;

/// The keys of JSON's objects are strings, and those of Jepsen's maps are keywords.
fn next_value(reader: &mut Reader) -> Result<Value, String> {
    if !reader.rest.strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with('"')) {
        return reader.value();
    }
    let mut values = Deserializer::from_str(reader.rest).into_iter();
    let value = values.next().and_then(Result::ok).ok_or("it is not JSON")?;
    reader.rest = &reader.rest[values.byte_offset()..];
    Ok(value)
}

/// `None` for the record of a fault.
fn next_entry(reader: &mut Reader, number: usize) -> Result<Option<Entry>, String> {
    let value = next_value(reader)?;
    if !value.is_object() {
        return Err("it is neither a JSON object nor an EDN map".to_owned());
    }
    if value.get("ClientId").is_some() {
        return Err("this is porcupine's format, which lacks the failed operations: use the .edn file beside it".to_owned());
    }
    if value["process"] == "nemesis" {
        return Ok(None);
    }
    let at = match value["time"].as_i64() {
        Some(nanos) => ZERO.saturating_add_signed(nanos / 1000),
        None => ZERO,
    };
    Ok(Some(Entry { number, at, line: Line::of(value)? }))
}

fn entries(text: &str) -> Result<Vec<Entry>, String> {
    let mut reader = Reader { rest: text };
    let closing = [("[", "]"), ("(", ")")].into_iter().find(|(opening, _)| reader.take(opening)).map(|(_, closing)| closing);
    let mut entries = Vec::new();
    let mut number = 1;
    let mut counted = 0;
    while reader.peek().is_some() {
        let offset = text.len() - reader.rest.len();
        number += text[counted..offset].matches('\n').count();
        counted = offset;
        if closing.is_some_and(|closing| reader.take(closing)) {
            return if reader.peek().is_none() {
                Ok(entries)
            } else {
                Err(format!("line {number}: text follows the list's end"))
            };
        }
        entries.extend(next_entry(&mut reader, number).map_err(|cause| format!("line {number}: {cause:.200}"))?);
        if entries.len() > 2 * MAX_ACCESSES {
            return Err(format!("line {number}: more than the limit of {MAX_ACCESSES} operations"));
        }
    }
    closing.map_or(Ok(entries), |closing| Err(format!("the file ends without the list's `{closing}`")))
}

/// With several registers or sets, Jepsen writes each value as `[key value]`. The call of a read shows that, since it has no value.
fn has_key(Entry { line, .. }: &Entry) -> bool {
    let is_pair = matches!(line.value.as_array().map(Vec::as_slice), Some([_, Value::Null]));
    line.kind == Type::Invoke && line.f == Some(Function::Read) && is_pair
}

fn history(model: Model, entries: Vec<Entry>) -> Result<History, String> {
    let mut log = Log::new(model);
    log.history.origin = entries.first().map_or(0, |first| first.at.max(ZERO) - 1);
    for Entry { number, at, line } in entries {
        log.add(0, at, line, Some(number)).map_err(|cause| format!("line {number}: {cause}"))?;
    }
    Ok(log.history)
}

fn entries_with_keys(text: &str) -> Result<Vec<Entry>, String> {
    let mut entries = entries(text.trim_start_matches('\u{feff}'))?;
    if entries.iter().any(has_key) {
        for Entry { line, .. } in &mut entries {
            if let Some([key, value]) = line.value.as_array_mut().map(Vec::as_mut_slice) {
                line.key = key.take();
                line.value = value.take();
            }
        }
    }
    Ok(entries)
}

/// The order of the entries counts; their times are only shown.
pub fn parse(model: Model, text: &str) -> Result<History, String> {
    history(model, entries_with_keys(text)?)
}

/// A read that has answered with `[key elements]`, although no call of a read has a key.
fn keyed_answer(entries: &[Entry]) -> Option<&Entry> {
    let is_read = |line: &Line| line.f == Some(Function::Read);
    let mut adds = entries.iter().filter(|entry| entry.line.kind == Type::Invoke && !is_read(&entry.line));
    // Otherwise the two could be elements.
    if !adds.all(|add| add.line.value.as_array().is_some_and(|pair| pair.len() == 2)) {
        return None;
    }
    let is_keyed = |value: &Value| matches!(value.as_array().map(Vec::as_slice), Some([key, Value::Array(_)]) if !key.is_array());
    entries.iter().find(|entry| is_read(&entry.line) && is_keyed(&entry.line.value))
}

/// The same, where a file may have several sets: a history for each, by its key. Any other file gives one, without a key.
pub fn parse_sets(model: Model, text: &str) -> Result<Vec<(Option<String>, History)>, String> {
    let entries = entries_with_keys(text)?;
    if model != Model::Set || entries.iter().all(|entry| entry.line.key.is_null()) {
        if let Some(read) = keyed_answer(&entries).filter(|_| model == Model::Set) {
            return Err(format!(
                "line {}: the read answers with a key, but its call has none: write that as [key nil]",
                read.number
            ));
        }
        return Ok(vec![(None, history(model, entries)?)]);
    }
    let mut sets: BTreeMap<String, Vec<Entry>> = BTreeMap::new();
    let mut now = 0;
    let mut first_of_all_writes = None;
    for mut entry in entries {
        // The sets share one clock, also in a file without times.
        now = entry.at.max(now + 1);
        entry.at = now;
        if entry.line.kind == Type::Invoke && entry.line.f != Some(Function::Read) {
            first_of_all_writes.get_or_insert(now);
        }
        if entry.line.key.is_null() {
            return Err(format!("line {}: it lacks the key of its set, which other lines have", entry.number));
        }
        sets.entry(entry.line.key.take().to_string()).or_default().push(entry);
    }
    sets.into_iter().map(|(key, entries)| Ok((Some(key), History { first_of_all_writes, ..history(model, entries)? }))).collect()
}
