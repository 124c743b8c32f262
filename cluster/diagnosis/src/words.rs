//! Pieces of sentences.

use std::collections::BTreeMap;
use std::fmt::Display;

use balsa_api::pod::{ResourceList, selector_text};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

/// Items of a list that are named; the rest is counted.
const NAMED: usize = 3;
/// Characters of a message or a log line that a sentence quotes.
const QUOTED: usize = 300;

/// `1 pod`, `3 pods`
pub fn counted(count: impl TryInto<i64>, noun: &str) -> String {
    match count.try_into().unwrap_or(i64::MAX) {
        1 => format!("1 {noun}"),
        count => format!("{count} {noun}s"),
    }
}

/// `a`, `a and b`, `a, b, c and 4 more`
pub fn listed(items: impl IntoIterator<Item = impl Display>) -> String {
    let mut items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.len() > NAMED + 1 {
        let more = items.split_off(NAMED).len();
        items.push(format!("{more} more"));
    }
    match items.pop() {
        Some(last) if !items.is_empty() => format!("{} and {last}", items.join(", ")),
        last => last.unwrap_or_default(),
    }
}

/// `the taint a`, `the taints a and b`
pub fn named(noun: &str, items: impl IntoIterator<Item = impl Display>) -> String {
    let items: Vec<_> = items.into_iter().collect();
    format!("{noun}{} {}", if items.len() > 1 { "s" } else { "" }, listed(items))
}

/// A clause as the start of a sentence.
pub fn capitalized(clause: &str) -> String {
    let mut letters = clause.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}

/// `after 14 s`
pub fn after(seconds: i64) -> String {
    if seconds < 1 { "immediately".to_owned() } else { format!("after {}", crate::time::age(seconds * 1_000_000)) }
}

/// At most so many characters, and `…` if there were more.
pub fn clipped(text: &str, length: usize) -> String {
    text.char_indices().nth(length).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

/// Another program's message as part of a sentence: on one line, bounded, without its final punctuation.
pub fn message(text: &str) -> String {
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    clipped(lines.join(" ").trim_end_matches(['.', ':', ' ']), QUOTED)
}

/// Like [`message`], but keeps the end, where a chain of errors has its cause.
pub fn message_end(text: &str) -> String {
    let mut rest = text;
    // The colons in a Go struct, such as a selector, separate no causes.
    let is_in_struct = |rest: &str| rest != text && rest.matches('}').count() > rest.matches('{').count();
    while (rest.len() >= QUOTED || is_in_struct(rest))
        && let Some((_, cause)) = rest.split_once(": ")
    {
        rest = cause;
    }
    if rest == text { message(text) } else { format!("… {}", message(rest)) }
}

/// Text in quotation marks, bounded.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", clipped(text.trim(), QUOTED))
}

/// `app=web,tier=front`
pub fn labels(labels: &BTreeMap<String, String>) -> String {
    labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",")
}

/// A label selector as kubectl takes it.
pub fn selector(selector: Option<&LabelSelector>) -> String {
    selector.map(selector_text).unwrap_or_default()
}

/// A port or a count as it is written; empty if it is not set.
pub fn scalar(value: Option<&IntOrString>) -> String {
    match value {
        Some(IntOrString::Int(number)) => number.to_string(),
        Some(IntOrString::String(text)) => text.clone(),
        None => String::new(),
    }
}

/// The amount of a resource as it is written; empty if it is not set.
pub fn amount<'a>(resources: Option<&'a ResourceList>, name: &str) -> &'a str {
    resources.and_then(|all| all.get(name)).map_or("", |amount| &amount.0)
}

/// The candidate that is most likely meant: it differs in case or by a typo, or one name begins or ends with the other.
pub fn similar<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let name = name.to_lowercase();
    let score = |candidate: &'a str| {
        let other = candidate.to_lowercase();
        let is_part = |part: &str, whole: &str| part.len() > 1 && (whole.starts_with(part) || whole.ends_with(part));
        let likeness = strsim::normalized_damerau_levenshtein(&name, &other);
        let is_typo = name.len() > 2 && strsim::damerau_levenshtein(&name, &other) < 2;
        (likeness >= 0.7 || is_typo || is_part(&name, &other) || is_part(&other, &name)).then_some((likeness, candidate))
    };
    candidates.into_iter().filter_map(score).max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, candidate)| candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lists_and_texts_are_bounded() {
        assert_eq!([listed(1..=1), listed(1..=3), listed(1..=9)], ["1", "1, 2 and 3", "1, 2, 3 and 6 more"]);
        assert_eq!(message(&format!("a\r\n\n{}.", "é".repeat(400))).chars().count(), QUOTED + 1);
    }

    #[test]
    fn typos_are_similar_and_other_names_are_not() {
        assert_eq!(similar("password", ["user", "PASSWORD"]), Some("PASSWORD"));
        assert_eq!(similar("frontend", ["backend", "front"]), Some("front"));
        assert_eq!(similar("cart", ["shop", "db"]), None);
    }
}
