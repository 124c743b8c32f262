//! What of an object no component reads: who wrote which of its fields.
//!
//! `metadata.managedFields` is up to half of an object's text, and as a tree more than half of its memory and of the time
//! to read it. It is cut out of the text before that is parsed. Leaving it out of an update keeps it
//! (`balsa_api::patch::apply::track`). Pure.

use std::borrow::Cow;

const KEY: &[u8] = b"\"managedFields\":";

/// The JSON of an object without its `metadata.managedFields`; as it is where it has none, or where it is no JSON.
pub fn without_managed_fields(body: &[u8]) -> Cow<'_, [u8]> {
    let cut = starts(body).find(|start| is_own_metadata(&body[..*start])).and_then(|start| span(body, start));
    match cut {
        Some((from, to)) => Cow::Owned([&body[..from], &body[to..]].concat()),
        None => Cow::Borrowed(body),
    }
}

/// Where the key stands: not within a string, where a backslash would be before its quotation mark.
fn starts(body: &[u8]) -> impl Iterator<Item = usize> {
    let mut from = 0;
    std::iter::from_fn(move || {
        loop {
            let quote = body.get(from..)?.iter().position(|byte| *byte == b'"')? + from;
            from = quote + 1;
            if body[quote..].starts_with(KEY) {
                return Some(quote);
            }
        }
    })
    .filter(|start| matches!(body[..*start].iter().rfind(|byte| !byte.is_ascii_whitespace()), Some(b'{' | b',')))
}

/// Whether what follows `before` is a member of the object's own metadata.
fn is_own_metadata(before: &[u8]) -> bool {
    let mut depth = 0;
    let mut metadata = false;
    let mut at = 0;
    while let Some(byte) = before.get(at) {
        match byte {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            b'"' => {
                let end = string_end(before, at);
                if depth == 1 && before.get(end) == Some(&b':') {
                    metadata = before.get(at..end) == Some(b"\"metadata\"".as_slice());
                }
                at = end;
                continue;
            }
            _ => {}
        }
        at += 1;
    }
    depth == 2 && metadata
}

/// Behind the closing quotation mark of the string that begins at `start`.
fn string_end(text: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    while let Some(byte) = text.get(at) {
        match byte {
            b'\\' => at += 2,
            b'"' => return at + 1,
            _ => at += 1,
        }
    }
    text.len()
}

/// From the key that begins at `start` to behind its list, with the comma that goes with it.
fn span(body: &[u8], start: usize) -> Option<(usize, usize)> {
    let mut depth = 0;
    let mut at = start + KEY.len();
    loop {
        match body.get(at)? {
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth -= 1,
            b'"' if depth > 0 => {
                at = string_end(body, at);
                continue;
            }
            byte if depth == 0 && !byte.is_ascii_whitespace() => return None,
            _ => {}
        }
        at += 1;
        if depth == 0 && body.get(at - 1).is_some_and(|byte| matches!(byte, b']' | b'}')) {
            break;
        }
    }
    let after = body[at..].iter().position(|byte| !byte.is_ascii_whitespace())? + at;
    if body[after] == b',' {
        return Some((start, after + 1));
    }
    let before = body[..start].iter().rposition(|byte| !byte.is_ascii_whitespace())?;
    Some(if body[before] == b',' { (before, at) } else { (start, at) })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::Value;

    use super::*;

    fn cut(text: &str) -> String {
        String::from_utf8(without_managed_fields(text.as_bytes()).into_owned()).unwrap()
    }

    #[test]
    fn only_the_objects_own_list_is_cut_out() {
        let list = r#"[{"manager":"m","fieldsV1":{"f:a":{"k:{\"name\":\"]\"}":{}}}}]"#;
        let own = |before: &str, after: &str| format!(r#"{{"kind":"P","metadata":{{{before}"managedFields":{list}{after}}},"spec":{{}}}}"#);
        assert_eq!(cut(&own("", "")), r#"{"kind":"P","metadata":{},"spec":{}}"#);
        assert_eq!(cut(&own(r#""labels":{"a":"b"}, "#, "")), r#"{"kind":"P","metadata":{"labels":{"a":"b"}},"spec":{}}"#);
        assert_eq!(cut(&own("", r#" , "name":"x""#)), r#"{"kind":"P","metadata":{ "name":"x"},"spec":{}}"#);
        assert_eq!(cut(&own(r#""a":1,"#, r#","name":"x""#)), r#"{"kind":"P","metadata":{"a":1,"name":"x"},"spec":{}}"#);
        for kept in [
            r#"{"metadata":{"name":"x"},"spec":{"template":{"metadata":{"managedFields":[1]}}}}"#,
            r#"{"metadata":{"annotations":{"managedFields":[1]}}}"#,
            r#"{"spec":{"managedFields":[1]},"metadata":{}}"#,
            r#"{"metadata":{"annotations":{"a":"{\"metadata\":{\"managedFields\":[]}}"}}}"#,
            r#"{"metadata":{"managedFields":null}}"#,
            r#"{"metadata":{"managedFields":"x"},"spec":[{}]}"#,
            r#"{"metadata":{"managedFields":[{"a":"#,
            r#""managedFields":[1]"#,
            "",
        ] {
            assert_eq!(cut(kept), kept);
        }
    }

    fn tree() -> impl Strategy<Value = Value> {
        let word = prop::sample::select(vec!["metadata", "managedFields", "a", "\"managedFields\":", "]", "\\", "{\"", "name"]);
        let leaf = prop_oneof![Just(Value::Null), any::<i32>().prop_map(Value::from), word.clone().prop_map(Value::from)];
        leaf.prop_recursive(5, 60, 4, move |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::vec((word.clone(), inner), 0..4)
                    .prop_map(|members| members.into_iter().map(|(key, value)| (key.to_owned(), value)).collect::<serde_json::Map<_, _>>().into()),
            ]
        })
    }

    proptest! {
        #[test]
        fn what_is_left_is_the_same_object(value in tree(), pretty in any::<bool>()) {
            let text = if pretty { serde_json::to_string_pretty(&value) } else { serde_json::to_string(&value) }.unwrap();
            let read: Value = serde_json::from_str(&cut(&text)).unwrap();
            let mut wanted = value;
            let list = wanted.pointer("/metadata/managedFields").is_some_and(|list| list.is_array() || list.is_object());
            if let Some(metadata) = wanted.get_mut("metadata").and_then(Value::as_object_mut).filter(|_| list) {
                metadata.remove("managedFields");
            }
            prop_assert_eq!(read, wanted);
        }

        #[test]
        fn no_text_is_too_odd(text in "[\\[\\]{}\",:\\\\a ]{0,40}", at in 0..40usize) {
            let mut text = text;
            let at = at.min(text.len());
            text.insert_str(at, "{\"metadata\":{\"managedFields\":");
            cut(&text);
        }
    }
}
