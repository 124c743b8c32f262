//! YAML as `sigs.k8s.io/yaml` reads it: YAML 1.1's words for true and false, octal numbers, whole floats as integers,
//! keys as text, merge keys, `!!binary`. Quoted text stays text.

use std::borrow::Cow;
use std::cell::RefCell;
use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::{DeserializeSeed, EnumAccess, MapAccess, SeqAccess, VariantAccess as _, Visitor};
use serde_json::{Map, Number, Value};

use super::{Decoded, Trace, deeper, read_list};

/// The tag of base64 text, and its replacement while the library parses, which reports local tags only.
const BINARY: (&str, &str) = ("!!binary", "!yaml-1-1-binary");

pub(super) fn decode(bytes: &[u8]) -> Result<Decoded, String> {
    let text = text_of(bytes)?;
    let text = if text.contains(BINARY.0) { Cow::Owned(text.replace(BINARY.0, BINARY.1)) } else { text };
    let text = &*text;
    balsa_yaml::check(text).map_err(|error| format!("yaml: {error}"))?;
    let trace = RefCell::new(Trace::default());
    let seed = Seed { trace: &trace, input: text, depth: 0 };
    let value = seed.deserialize(serde_yaml_ng::Deserializer::from_str(text)).map_err(|error| format!("yaml: {error}"))?;
    Ok(trace.into_inner().finish(value))
}

/// As files are saved: UTF-8, with a byte order mark or without, or UTF-16 with one.
pub fn text_of(bytes: &[u8]) -> Result<Cow<'_, str>, String> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks::<2>();
        let units: Vec<u16> = pairs.iter().map(|pair| unit(*pair)).collect();
        let text = String::from_utf16(&units).ok().filter(|_| rest.is_empty());
        text.map(Cow::Owned).ok_or_else(|| "yaml: invalid UTF-16".to_owned())
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => {
            std::str::from_utf8(rest).map(Cow::Borrowed).map_err(|_| "yaml: invalid UTF-8".to_owned())
        }
    }
}

/// Text that stands for something else while the library reads comes back as it was.
fn restored(text: &str) -> String {
    if text.contains(BINARY.1) { text.replace(BINARY.1, BINARY.0) } else { text.to_owned() }
}

/// Adds what is not there yet.
fn merge(map: &mut Map<String, Value>, more: Map<String, Value>) {
    for (key, value) in more {
        map.entry(key).or_insert(value);
    }
}

/// Takes the entries of a merge key (`<<`): a map, or a list of maps of which the first counts most.
fn take_merged(merged: &mut Map<String, Value>, value: Value) -> Result<(), &'static str> {
    match value {
        Value::Object(map) => merge(merged, map),
        Value::Array(maps) if maps.iter().all(Value::is_object) => {
            return maps.into_iter().try_for_each(|map| take_merged(merged, map));
        }
        _ => return Err("map merge requires map or sequence of maps as the value"),
    }
    Ok(())
}

#[derive(Clone, Copy)]
struct Seed<'a> {
    trace: &'a RefCell<Trace>,
    input: &'a str,
    depth: usize,
}

/// What a plain (unquoted) scalar that the library took for text means in YAML 1.1.
fn plain(text: &str) -> Option<Value> {
    match text {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" => return Some(true.into()),
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" => return Some(false.into()),
        _ => {}
    }
    let bare = text.replace('_', "");
    let (sign, digits) = match bare.strip_prefix('-') {
        Some(rest) => ("-", rest),
        None => ("", bare.strip_prefix('+').unwrap_or(&bare)),
    };
    let starts_with_digit = digits.starts_with(|c: char| c.is_ascii_digit());
    if !starts_with_digit || text.starts_with('_') {
        return None;
    }
    let number = |digits: &str, radix| i64::from_str_radix(&format!("{sign}{digits}"), radix).ok().map(Value::from);
    if let Some(rest) = digits.strip_prefix('0').filter(|rest| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_digit())) {
        return number(rest, 8);
    }
    // A plain number would have been read as one: without an underscore this one was tagged as text.
    if bare != text && digits.bytes().all(|b| b.is_ascii_digit()) { number(digits, 10) } else { None }
}

impl Seed<'_> {
    /// Whether text that the library lent us stands unquoted in the input.
    fn is_plain(&self, text: &str) -> bool {
        let start = (text.as_ptr() as usize).checked_sub(self.input.as_ptr() as usize);
        let Some(start) = start.filter(|start| start + text.len() <= self.input.len()) else { return false };
        start == 0 || !matches!(self.input.as_bytes()[start - 1], b'"' | b'\'')
    }
}

impl<'de> DeserializeSeed<'de> for Seed<'_> {
    type Value = Value;
    fn deserialize<D: serde::Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Seed<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }
    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }
    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }
    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }
    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<Value, E> {
        if let Some(whole) = super::whole_number(value) {
            return Ok(whole.into());
        }
        Number::from_f64(value).map(Value::Number).ok_or_else(|| E::custom("not a finite number"))
    }
    fn visit_borrowed_str<E: serde::de::Error>(self, value: &'de str) -> Result<Value, E> {
        let meant = if self.is_plain(value) { plain(value) } else { None };
        Ok(meant.unwrap_or_else(|| Value::String(restored(value))))
    }
    fn visit_str<E: serde::de::Error>(self, value: &str) -> Result<Value, E> {
        Ok(Value::String(restored(value)))
    }
    /// A value with a tag of its own: but for base64 it says nothing to us.
    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<Value, A::Error> {
        let (tag, value) = access.variant::<String>()?;
        let value = value.newtype_variant_seed(self)?;
        match value {
            Value::String(text) if BINARY.1.ends_with(&tag) => {
                let clean: String = text.split_ascii_whitespace().collect();
                let bytes = STANDARD.decode(clean).map_err(|_| serde::de::Error::custom("!!binary value contains invalid base64 data"))?;
                Ok(Value::String(String::from_utf8_lossy(&bytes).into_owned()))
            }
            other => Ok(other),
        }
    }
    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }
    fn visit_none<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, access: A) -> Result<Value, A::Error> {
        read_list(self.trace, Self { depth: deeper(self.depth)?, ..self }, access)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let seed = Self { depth: deeper(self.depth)?, ..self };
        let mut map = Map::new();
        let mut merged = Map::new();
        while let Some(key) = access.next_key_seed(seed)? {
            let key = match key {
                Value::String(key) => key,
                Value::Array(_) | Value::Object(_) => {
                    return Err(serde::de::Error::custom("a map key must be a scalar"));
                }
                other => other.to_string(),
            };
            self.trace.borrow_mut().enter(&key, map.contains_key(&key));
            let value = access.next_value_seed(seed)?;
            self.trace.borrow_mut().leave();
            if key == "<<" {
                take_merged(&mut merged, value).map_err(serde::de::Error::custom)?;
            } else {
                map.insert(key, value);
            }
        }
        // What is said here counts more than what is merged in.
        merge(&mut map, merged);
        Ok(Value::Object(map))
    }
}
