//! `$(NAME)` in values, commands and arguments.
//!
//! Pure. A name that is not known stays as it is written; `$$` is one dollar sign.

use std::cell::RefCell;
use std::collections::BTreeSet;

/// Replaces every `$(NAME)` for which `lookup` has a value.
pub fn expand(text: &str, lookup: impl Fn(&str) -> Option<String>) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('$') {
        out.push_str(&rest[..at]);
        let after = &rest[at + 1..];
        if let Some(stripped) = after.strip_prefix('$') {
            out.push('$');
            rest = stripped;
        } else if let Some((name, tail)) = after.strip_prefix('(').and_then(|inner| inner.split_once(')')) {
            match lookup(name) {
                Some(value) => out.push_str(&value),
                None => out.push_str(&rest[at..at + 3 + name.len()]),
            }
            rest = tail;
        } else {
            out.push('$');
            rest = after;
        }
    }
    out.push_str(rest);
    out
}

/// The same where every name has to have a value that is not empty; an `Err` names those that have none.
pub fn expand_all(text: &str, lookup: impl Fn(&str) -> Option<String>) -> Result<String, String> {
    let missing = RefCell::new(BTreeSet::new());
    let out = expand(text, |name| {
        let value = lookup(name).filter(|value| !value.is_empty());
        if value.is_none() {
            missing.borrow_mut().insert(name.to_owned());
        }
        value
    });
    let missing = missing.into_inner();
    if missing.is_empty() { Ok(out) } else { Err(format!("missing value for {}", Vec::from_iter(missing).join(", "))) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_wants_all_its_names() {
        let lookup = |name: &str| (name != "B").then(|| name.repeat(usize::from(name != "EMPTY")));
        assert_eq!(expand_all("x/$(A)", lookup), Ok("x/A".to_owned()));
        assert_eq!(expand_all("$(EMPTY)/$(A)/$(B)", lookup), Err("missing value for B, EMPTY".to_owned()));
    }

    #[test]
    fn table() {
        let lookup = |name: &str| match name {
            "A" => Some("1".to_owned()),
            "B" => Some("$(A)".to_owned()),
            _ => None,
        };
        for (text, expected) in [
            ("", ""),
            ("plain", "plain"),
            ("$(A)", "1"),
            ("x$(A)y$(A)", "x1y1"),
            ("$(B)", "$(A)"),
            ("$(C)", "$(C)"),
            ("$$(A)", "$(A)"),
            ("$$$(A)", "$1"),
            ("$A $ (A) $", "$A $ (A) $"),
            ("$(A", "$(A"),
            ("$()", "$()"),
            ("ü$(A)ü", "ü1ü"),
        ] {
            assert_eq!(expand(text, lookup), expected, "{text}");
        }
    }
}
