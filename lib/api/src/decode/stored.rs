//! What a stored object may hold, and the reader for those that earlier releases stored too deep.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

/// The levels of lists and maps that `serde_json` reads. A write that would store more is refused.
pub const MAX_DEPTH: usize = 127;

/// Further levels that [`read`] accepts. A JSON patch could reach twice [`MAX_DEPTH`], and managed fields add five.
const MAX_EXTRA_DEPTH: usize = 160;

/// `serde_json` reads a map with this key as the JSON in the key's string. Such an object would change after its validation.
pub const RESERVED_KEY: &str = "$serde_json::private::RawValue";

/// Whether any map in a value has [`RESERVED_KEY`].
pub fn has_reserved_key(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_reserved_key),
        Value::Object(members) => members.iter().any(|(key, member)| key == RESERVED_KEY || has_reserved_key(member)),
        _ => false,
    }
}

/// The levels of lists and maps in a value: 0 for a scalar.
pub fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// Parses the JSON of a stored object, also one that is deeper than [`MAX_DEPTH`].
pub fn read(json: &[u8]) -> serde_json::Result<Value> {
    read_within(json, MAX_EXTRA_DEPTH)
}

/// As `serde_json::from_slice`, but checks the encoding once and not for each string.
pub fn parse<'a, T: Deserialize<'a>>(json: &'a [u8]) -> serde_json::Result<T> {
    serde_json::from_str(str::from_utf8(json).map_err(serde::de::Error::custom)?)
}

fn read_within(json: &[u8], extra_depth: usize) -> serde_json::Result<Value> {
    let error = match parse(json) {
        Ok(value) => return Ok(value),
        Err(error) => error,
    };
    let Some(extra_depth) = extra_depth.checked_sub(1) else { return Err(error) };
    // Raw values are skipped at any depth. So take off one level, and parse what is inside by itself.
    let inner = |raw: &RawValue| read_within(raw.get().as_bytes(), extra_depth);
    if let Ok(members) = serde_json::from_slice::<BTreeMap<String, &RawValue>>(json) {
        return members.into_iter().map(|(name, raw)| Ok((name, inner(raw)?))).collect();
    }
    if let Ok(items) = serde_json::from_slice::<Vec<&RawValue>>(json) {
        return items.into_iter().map(inner).collect();
    }
    Err(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nested(pairs: usize) -> String {
        format!("{}1{}", r#"{"a":[true,"#.repeat(pairs), "]}".repeat(pairs))
    }

    #[test]
    fn the_limit_is_that_of_the_plain_reader() {
        let lists = |levels: usize| "[".repeat(levels) + &"]".repeat(levels);
        assert_eq!(depth(&serde_json::from_str(&lists(MAX_DEPTH)).unwrap()), MAX_DEPTH);
        assert!(serde_json::from_str::<Value>(&lists(MAX_DEPTH + 1)).is_err());
    }

    #[test]
    fn deeper_objects_are_read_up_to_a_limit() {
        for pairs in [1, 64, 135] {
            let value = read(nested(pairs).as_bytes()).unwrap();
            assert_eq!(depth(&value), 2 * pairs);
            assert_eq!(value.to_string(), nested(pairs));
        }
        assert!(read(nested(1000).as_bytes()).is_err());
        assert!(read(br#"{"a":[1,"#).is_err());
    }
}
