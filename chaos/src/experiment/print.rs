//! Prints an experiment as people write one: a line for each fault and for each part of a check, without what is not set. Pure.

use serde_yaml_ng::{Mapping, Value};

/// Words that YAML 1.1 or 1.2 does not read as text.
const KEYWORDS: [&str; 9] = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"];

/// `is_nested` says that it stands in braces or brackets, where a comma would end it.
fn text(text: &str, is_nested: bool) -> String {
    let is_safe = |c: char| c.is_ascii_alphanumeric() || "/._-=%: ".contains(c) || c == ',' && !is_nested;
    let is_integer = text.parse::<u32>().is_ok_and(|number| number.to_string() == text);
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '/')
        && text.chars().all(is_safe)
        && !text.ends_with([' ', ':'])
        && !text.contains(": ")
        && !KEYWORDS.contains(&text.to_ascii_lowercase().as_str())
        && (is_integer || matches!(serde_yaml_ng::from_str(text), Ok(Value::String(_))));
    if is_plain {
        return text.to_owned();
    }
    let escaped = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        '\n' => "\\n".to_owned(),
        _ if c.is_control() || "\u{2028}\u{2029}\u{feff}\u{fffe}\u{ffff}".contains(c) => format!("\\u{:04x}", u32::from(c)),
        _ => c.to_string(),
    };
    format!("\"{}\"", String::from_iter(text.chars().map(escaped)))
}

/// `name: value`
fn entries(fields: &Mapping, is_nested: bool) -> Vec<String> {
    let set = fields.iter().filter(|(_, value)| !value.is_null());
    set.map(|(name, value)| format!("{}: {}", line(name, is_nested), line(value, is_nested))).collect()
}

fn line(value: &Value, is_nested: bool) -> String {
    match value {
        Value::String(string) => text(string, is_nested),
        Value::Bool(flag) => flag.to_string(),
        Value::Number(number) => number.to_string(),
        Value::Sequence(items) => format!("[{}]", Vec::from_iter(items.iter().map(|item| line(item, true))).join(", ")),
        Value::Mapping(fields) => format!("{{{}}}", entries(fields, true).join(", ")),
        Value::Null | Value::Tagged(_) => "null".to_owned(),
    }
}

/// `experiment` is a serialized [`super::Experiment`].
pub fn print(experiment: &Value) -> String {
    let mut out = String::new();
    for (name, value) in experiment.as_mapping().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
        let Some(items) = value.as_sequence().filter(|items| items.first().is_some_and(Value::is_mapping)) else {
            out += &format!("{}: {}\n", line(name, false), line(value, false));
            continue;
        };
        out += &format!("{}:\n", line(name, false));
        for item in items {
            let fields = item.as_mapping().filter(|_| name == "checks");
            out += &format!("  - {}\n", fields.map_or_else(|| line(item, true), |fields| entries(fields, false).join("\n    ")));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use rand::seq::IndexedRandom as _;
    use rand::{RngExt as _, SeedableRng as _};

    use super::super::Experiment;
    use crate::fault::Fault;
    use crate::values::Span;

    #[track_caller]
    fn assert_is_printed_whole(experiment: &Experiment) {
        let copy = experiment.clone().written().unwrap();
        assert_eq!(Experiment { source: experiment.source.clone(), ..copy }, *experiment);
    }

    #[test]
    fn every_field_is_read_back_as_it_was() {
        let all = "
description: 'a: b # c'
for: 90500ms
steadyState: {stores: 3, leader: store1}
namespace: shop
workload: {extended: false, interval: 1500us, load: [{for: 1s, store: store1, writes: 1, kib: 1}]}
keepOverlaps: false
promises: [1, watches]
thresholds: {converge: 60s}
checks:
  - {http: {service: a, status: 200-204, headers: {a: '1.10'}, from: {pod: b, container: c}}, expect: {success: 99.95%}}
  - {grpc: {service: a, health: '', tls: true}}
  - {exec: {pods: 'a in (b, c)', command: [sh, 'true', '007']}, when: during}
  - {history: {pod: a, protocol: valkey, model: register, keys: false, passwordSecret: a/b}}
faults:
  - {fault: stress, target: {owner: sts/a, pick: 50%, namespace: b, where: [ls]}, cpu: 500m, memory: 1Gi}
  - {fault: loss, target: 'pod:b/a', address: 10.0.0.0/8, port: '80,90-99', percent: 5}
  - {at: 1s, fault: clock-skew, target: 'zone:a', by: -1500ms, afterRecovery: true}
";
        assert_is_printed_whole(&Experiment::parse("x", all.as_bytes()).unwrap());
        Experiment::load("all").unwrap().iter().for_each(assert_is_printed_whole);
        let duration = std::time::Duration::from_secs(120);
        let faults = crate::schedule::draw(1, duration, &[], &[]).unwrap();
        let faults = faults.into_iter().map(|fault| Fault { is_optional: false, ..fault }).collect();
        assert_is_printed_whole(&Experiment { duration: Span(duration), faults, ..Experiment::default() });
    }

    #[test]
    fn any_text_stays_that_text() {
        let pieces = [
            "a", "1", "0", ".", "e", " ", ":", ",", "#", "-", "'", "\"", "\\", "\n", "{", "]", "*", "null", "\u{85}", "\u{2028}",
            "é",
        ];
        let mut experiment = Experiment::parse("x", b"{for: 5s, faults: [], checks: [{exec: {pod: a, command: [a]}}]}").unwrap();
        let mut rng = rand::rngs::StdRng::seed_from_u64(1);
        for _ in 0..2000 {
            let text: String = (0..rng.random_range(1..5)).filter_map(|_| pieces.choose(&mut rng).copied()).collect();
            experiment.description.clone_from(&text);
            experiment.checks[0].exec.as_mut().unwrap().command = vec![text];
            assert_is_printed_whole(&experiment);
        }
    }
}
