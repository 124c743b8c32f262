//! Request bodies: JSON or YAML text into a value, with what strict decoding complains about.
//!
//! Duplicate keys are found here (a value cannot hold them); unknown fields are found by [`crate::kind::Kind::check`].
//! Never recurses deeper than [`MAX_DEPTH`] and never panics, whatever the bytes are.

mod json;
pub mod lean;
mod lines;
pub mod stored;
mod yaml;
mod yaml_writer;

pub use lines::duplicate_lines;
pub use balsa_yaml::check as check_yaml;
pub use yaml::text_of;
pub use yaml_writer::to_yaml;

use std::cell::RefCell;
use std::fmt::Write as _;
use std::ops::Range;

use serde::de::{DeserializeSeed, SeqAccess};
use serde_json::Value;

use crate::status::ApiError;

/// How deep lists and maps may be nested.
pub const MAX_DEPTH: usize = 128;

/// `3.0` as `3`. `None` for a fraction, and beyond the range in which a float holds every integer.
pub(crate) fn whole_number(float: f64) -> Option<i64> {
    const MAX_EXACT: f64 = (1_u64 << 53) as f64;
    (float.fract() == 0.0 && float.abs() <= MAX_EXACT).then_some(float as i64)
}

/// A body that was read.
#[derive(Debug, Clone, PartialEq)]
pub struct Decoded {
    /// The value; of duplicate keys the last one counts.
    pub value: Value,
    /// Paths of keys that stand twice, such as `spec.replicas`, in document order.
    pub duplicates: Vec<String>,
    /// Every map key's path in document order. Used to name unknown fields in the order in which they were written.
    order: Paths,
}

/// A list of paths in one buffer.
#[derive(Debug, Clone, Default, PartialEq)]
struct Paths {
    text: String,
    ranges: Vec<Range<usize>>,
}

impl Paths {
    fn push(&mut self, path: &str) {
        self.ranges.push(self.text.len()..self.text.len() + path.len());
        self.text.push_str(path);
    }
}

/// What to do with unknown and duplicate fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldValidation {
    /// Nothing.
    Ignore,
    /// Warn.
    Warn,
    /// Refuse.
    Strict,
}

impl FieldValidation {
    /// From the query parameter; empty means [`Self::Warn`].
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "" | "Warn" => Some(Self::Warn),
            "Ignore" => Some(Self::Ignore),
            "Strict" => Some(Self::Strict),
            _ => None,
        }
    }
}

/// Reads a JSON body. The error is Go's sentence about it.
pub fn json(bytes: &[u8]) -> Result<Decoded, String> {
    json::decode(bytes)
}

/// Reads a YAML body (of which JSON is a part, and read faster). The error is a sentence about it.
pub fn yaml(bytes: &[u8]) -> Result<Decoded, String> {
    if looks_like_json(bytes)
        && let Ok(decoded) = json(bytes)
    {
        return Ok(decoded);
    }
    yaml::decode(bytes)
}

/// Reads JSON, or YAML where the text does not look like JSON.
pub fn json_or_yaml(bytes: &[u8]) -> Result<Decoded, String> {
    if looks_like_json(bytes) { json(bytes) } else { yaml::decode(bytes) }
}

fn looks_like_json(bytes: &[u8]) -> bool {
    bytes.iter().find(|byte| !byte.is_ascii_whitespace()) == Some(&b'{')
}

impl Decoded {
    /// Puts unknown fields' paths into the order in which they stand in the body.
    pub fn in_document_order(&self, mut paths: Vec<String>) -> Vec<String> {
        if paths.len() < 2 {
            return paths;
        }
        let places: std::collections::BTreeMap<&str, usize> =
            self.order.ranges.iter().enumerate().rev().map(|(place, range)| (&self.order.text[range.clone()], place)).collect();
        paths.sort_by_cached_key(|path| places.get(path.as_str()).copied().unwrap_or(usize::MAX));
        paths.truncate(MAX_COMPLAINTS);
        paths
    }

    /// Sentences about unknown and duplicate fields: `unknown field "spec.bogus"`, `duplicate field "spec.replicas"`.
    pub fn complaints(&self, unknown: Vec<String>) -> Vec<String> {
        complaints(&self.in_document_order(unknown), &self.duplicates)
    }
}

/// Sentences about unknown and duplicate fields, unknown ones first.
pub fn complaints(unknown: &[String], duplicates: &[String]) -> Vec<String> {
    let unknown = unknown.iter().map(|path| format!("unknown field {path:?}"));
    let duplicates = duplicates.iter().map(|path| format!("duplicate field {path:?}"));
    unknown.chain(duplicates).collect()
}

/// The one sentence of strict decoding: `strict decoding error: unknown field "a", duplicate field "b"`.
pub fn strict_error(complaints: &[String]) -> String {
    format!("strict decoding error: {}", complaints.join(", "))
}

/// Handles complaints as asked: warnings to send, or the 400 that refuses the body.
pub fn settle(kind: &str, version: &str, complaints: Vec<String>, mode: FieldValidation) -> Result<Vec<String>, ApiError> {
    match mode {
        FieldValidation::Ignore => Ok(Vec::new()),
        FieldValidation::Warn => Ok(complaints),
        FieldValidation::Strict if complaints.is_empty() => Ok(Vec::new()),
        FieldValidation::Strict => Err(cannot_be_handled(kind, version, &strict_error(&complaints))),
    }
}

/// `Pod in version "v1" cannot be handled as a Pod: PROBLEM`
pub fn cannot_be_handled(kind: &str, version: &str, problem: &str) -> ApiError {
    ApiError::bad_request(format!("{kind} in version {version:?} cannot be handled as a {kind}: {problem}"))
}

/// The depth inside a list or map that begins at `depth`.
fn deeper<E: serde::de::Error>(depth: usize) -> Result<usize, E> {
    if depth >= MAX_DEPTH { Err(E::custom("exceeded max depth")) } else { Ok(depth + 1) }
}

/// Reads each item of a list with `seed`.
fn read_list<'de, A: SeqAccess<'de>>(
    trace: &RefCell<Trace>,
    seed: impl DeserializeSeed<'de, Value = Value> + Copy,
    mut access: A,
) -> Result<Value, A::Error> {
    let mut items = Vec::new();
    loop {
        trace.borrow_mut().enter_item(items.len());
        let item = access.next_element_seed(seed)?;
        trace.borrow_mut().leave();
        match item {
            Some(item) => items.push(item),
            None => return Ok(Value::Array(items)),
        }
    }
}

/// Collects what a reader sees on its way through a document.
#[derive(Default)]
struct Trace {
    /// Where the reader is: `spec.containers[0]`.
    place: String,
    /// The length of `place` before each step that is open.
    outer: Vec<usize>,
    order: Paths,
    duplicates: Vec<String>,
}

/// More keys than this are not remembered: their order is not worth the memory.
const MAX_ORDER: usize = 20_000;
/// Nor are keys at longer paths than this: one long key above many short ones would otherwise be copied for each.
const MAX_PLACE: usize = 1024;
/// More unknown or duplicate fields are not named, as in Kubernetes' strict JSON.
const MAX_COMPLAINTS: usize = 100;

impl Trace {
    fn enter_item(&mut self, index: usize) {
        self.outer.push(self.place.len());
        write!(self.place, "[{index}]").ok();
    }

    fn enter(&mut self, key: &str, seen: bool) {
        self.outer.push(self.place.len());
        if !self.place.is_empty() {
            self.place.push('.');
        }
        self.place.push_str(key);
        let wanted = if seen { self.duplicates.len() < MAX_COMPLAINTS } else { self.order.ranges.len() < MAX_ORDER };
        if !wanted || self.place.len() > MAX_PLACE {
            return;
        }
        if !seen {
            self.order.push(&self.place);
        } else if !self.duplicates.contains(&self.place) {
            self.duplicates.push(self.place.clone());
        }
    }

    fn leave(&mut self) {
        self.place.truncate(self.outer.pop().unwrap_or(0));
    }

    fn finish(self, value: Value) -> Decoded {
        Decoded { value, duplicates: self.duplicates, order: self.order }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    #[test]
    fn duplicates_are_named() {
        let decoded = json(br#"{"spec":{"replicas":1,"x":[{"a":1,"a":2}],"replicas":2}}"#).expect("json");
        assert_eq!(decoded.value, json!({"spec": {"replicas": 2, "x": [{"a": 2}]}}));
        assert_eq!(decoded.duplicates, ["spec.x[0].a", "spec.replicas"]);
        let decoded = yaml(b"spec:\n  replicas: 1\n  on: yes\n").expect("yaml");
        assert_eq!(decoded.value, json!({"spec": {"replicas": 1, "true": true}}));
    }

    #[test]
    fn a_float_is_whole_only_while_it_is_exact() {
        let largest = 1_i64 << 53;
        for (float, whole) in [(3.0, Some(3)), (3.5, None), (-(largest as f64), Some(-largest)), (largest as f64 + 2.0, None)] {
            assert_eq!(whole_number(float), whole, "{float}");
        }
        assert_eq!([f64::NAN, f64::INFINITY].map(whole_number), [None, None]);
    }

    #[test]
    fn refuses_without_harm() {
        for depth in [200, 100_000] {
            assert!(json("[".repeat(depth).as_bytes()).is_err());
            assert!(json(format!("{}{}", "{\"a\":".repeat(depth), "1").as_bytes()).is_err());
            assert!(yaml(format!("a: {}", "[".repeat(depth)).as_bytes()).is_err());
            assert!(yaml("- ".repeat(depth).as_bytes()).is_err());
        }
        for bad in [&b""[..], b"{", b"{\"a\" 1}", b"\xff\xfe", b"{\"a\":1}}", b"nul"] {
            assert!(json(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_long_key_above_many_short_ones_is_not_copied_for_each() {
        let many: Vec<String> = (0..50_000).map(|index| format!("\"{index}\":1")).collect();
        let text = format!("{{\"{}\":{{{}}}}}", "k".repeat(1 << 20), many.join(","));
        let decoded = json(text.as_bytes()).expect("json");
        assert!(decoded.order.text.len() < 1 << 20);
        let many = many.join(",");
        let decoded = json(format!("{{{many},{many}}}").as_bytes()).expect("json");
        assert_eq!(decoded.duplicates.len(), MAX_COMPLAINTS);
        let unknown: Vec<String> = (0..50_000).map(|index| index.to_string()).collect();
        assert_eq!(decoded.in_document_order(unknown.into_iter().rev().collect())[..2], ["0", "1"]);
    }

    #[test]
    fn aliases_do_not_multiply_the_size() {
        let repeated = |anchored: &str, times: usize| {
            let aliases: String = (0..times).map(|index| format!("k{index}: *a\n")).collect();
            yaml(format!("a: &a {anchored}\n{aliases}").as_bytes()).map(drop)
        };
        let text = "x".repeat(500_000);
        assert_eq!(repeated(&text, 4), Ok(()));
        for anchored in [text.clone(), format!("\"{text}\\n\""), format!("[{}]", "1,".repeat(100_000))] {
            assert!(repeated(&anchored, 4000).expect_err("too large").contains("aliases expand the document"));
        }
    }

    #[test]
    fn yaml_as_people_save_it() {
        let plain = "a: &b {x: 1, q: ü}\nc: {<<: *b, q: 2}\nd:\n  z: 3\n  <<: [*b, {x: 9, w: 4}]\n";
        let expected = json!({"a": {"x": 1, "q": "ü"}, "c": {"x": 1, "q": 2}, "d": {"x": 1, "q": "ü", "z": 3, "w": 4}});
        let utf16 = |mark: [u8; 2], unit: fn(u16) -> [u8; 2]| [mark.to_vec(), plain.encode_utf16().flat_map(unit).collect()].concat();
        for (label, bytes) in [
            ("plain", plain.as_bytes().to_vec()),
            ("byte order mark", format!("\u{feff}{plain}").into_bytes()),
            ("UTF-16LE", utf16([0xff, 0xfe], u16::to_le_bytes)),
            ("UTF-16BE", utf16([0xfe, 0xff], u16::to_be_bytes)),
            ("Windows", plain.replace('\n', "\r\n").into_bytes()),
        ] {
            assert_eq!(yaml(&bytes).map(|decoded| decoded.value), Ok(expected.clone()), "{label}");
            assert_eq!(json_or_yaml(&bytes).map(|decoded| decoded.value), Ok(expected.clone()), "{label}");
        }
        assert_eq!(yaml(b"{a: b, c: [1,],}").expect("flow style").value, json!({"a": "b", "c": [1]}));
        assert!(yaml(b"a: {<<: 1}").is_err() && yaml(&[0xff, 0xfe, b'a']).is_err());
    }

    #[test]
    fn yaml_tags() {
        let text = "a: !!binary aGVsbG8=\nb: !!binary |\n  aGVs\n  bG8=\nc: !mine x\nd: |\n  e: !!binary eA==\ne: '!!binary'\n";
        let decoded = yaml(text.as_bytes()).expect("yaml");
        assert_eq!(decoded.value, json!({"a": "hello", "b": "hello", "c": "x", "d": "e: !!binary eA==\n", "e": "!!binary"}));
        assert!(yaml(b"a: !!binary ???").is_err());
    }

    #[test]
    fn yaml_like_go_reads_it() {
        let text = b"a: yes\nb: off\nc: 010\nd: 0x10\ne: 1.0\nf: ~\ng: 'yes'\nh: 12e03\ni: 1_000\nj: 2024-01-02\nk: !!str 5\nl: 1e3\nm: +5\nn: Null\n";
        let decoded = yaml(text).expect("yaml");
        assert_eq!(decoded.value["a"], json!(true));
        assert_eq!(decoded.value["b"], json!(false));
        assert_eq!(decoded.value["c"], json!(8));
        assert_eq!(decoded.value["d"], json!(16));
        assert_eq!(decoded.value["e"], json!(1));
        assert_eq!(decoded.value["f"], json!(null));
        assert_eq!(decoded.value["g"], json!("yes"));
        assert_eq!(decoded.value["j"], json!("2024-01-02"));
        assert_eq!(decoded.value["k"], json!("5"));
        assert_eq!(decoded.value["n"], json!(null));
    }

    proptest! {
        #[test]
        fn never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = json(&bytes);
            let _ = yaml(&bytes);
        }
        #[test]
        fn braces_never_panic(text in "[\\[\\]{}:,\"a0&*!|> \n-]{0,80}") {
            let _ = json(text.as_bytes());
            let _ = yaml(text.as_bytes());
        }
    }
}
