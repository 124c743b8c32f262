//! YAML that means the same to readers of YAML 1.1, such as Go's and Python's, and of 1.2.
//!
//! The library quotes only what 1.2 would misread, and has no way to ask for quotes. So text that needs them gets a control
//! character in front, which the library can write only in double quotes, and its escape is then taken out of the output.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

/// Plain scalars that are not text in YAML 1.1: booleans, merge and value keys, numbers in any base (60 too) with
/// underscores, and timestamps.
static NOT_TEXT: LazyLock<Regex> = LazyLock::new(|| {
    let words = "(?i-u:y|yes|n|no|on|off)|<<|=";
    let numbers = r"[-+]?_*[0-9.][0-9_.:]*([eE][-+_]*[0-9][0-9_]*)?|[-+]?_*0_*[xXoObB][-+0-9a-fA-F_]+";
    let timestamps = "[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([Tt ].*)?";
    Regex::new(&format!("^({words}|{numbers}|{timestamps})$")).expect("a valid expression")
});

/// A value as YAML text.
pub fn to_yaml(value: &Value) -> Option<String> {
    // Random, so that it is not in the value.
    let nonce = format!("{:032x}", rand::random::<u128>());
    let text = serde_yaml_ng::to_string(&marked(value, &format!("\x01{nonce}"))).ok()?;
    Some(text.replace(&format!("\\x01{nonce}"), ""))
}

fn marked(value: &Value, mark: &str) -> serde_yaml_ng::Value {
    let text = |text: &str| if NOT_TEXT.is_match(text) { format!("{mark}{text}").into() } else { text.into() };
    match value {
        Value::String(value) => text(value),
        Value::Array(items) => items.iter().map(|item| marked(item, mark)).collect(),
        Value::Object(map) => {
            serde_yaml_ng::Value::Mapping(map.iter().map(|(key, item)| (text(key), marked(item, mark))).collect())
        }
        other => serde_yaml_ng::to_value(other).unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    #[test]
    fn text_that_yaml_1_1_would_misread_is_quoted() {
        let words = "yes No ON off y N 1_000 0777 0x_1f 0b101 1:30 1_0.5 -_1 1e3 2026 2026-12-26 2026-12-26T08:00:00Z << =";
        for word in words.split(' ') {
            assert_eq!(to_yaml(&json!({word: [word]})), Some(format!("\"{word}\":\n- \"{word}\"\n")));
        }
        let plain = json!({"a": ["500m", "--flag=no", "yesterday", 1, 1.5, true, null, "two\nlines"]});
        assert_eq!(to_yaml(&plain), serde_yaml_ng::to_string(&plain).ok());
    }

    proptest! {
        #[test]
        fn any_text_is_read_back_unchanged(text in r"[-+_.:0-9exobyYnN~<=]{0,6}|\PC{0,8}|(?s:.{0,6})") {
            let value = json!({"key": text, "list": [{text.clone(): 1}]});
            let written = to_yaml(&value).expect("YAML");
            prop_assert_eq!(crate::decode::yaml(written.as_bytes()).expect("readable").value, value, "{}", written);
        }
    }
}
