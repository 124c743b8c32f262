//! `why`: what keeps an object from doing its job.

pub mod state;

use serde_json::Value;

/// The text at a place of an object; empty where there is none.
pub fn text<'v>(value: &'v Value, pointer: &str) -> &'v str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}
