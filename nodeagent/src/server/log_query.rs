//! Node log queries, `/logs/?query=…`: parsing and filtering. Pure.

use balsa_process::query::Query;
use jiff::Timestamp;
use regex::{Regex, RegexBuilder};

/// Service names under which the agent's own log is served; it does the work of both Kubernetes services.
const OWN_SERVICES: [&str; 3] = ["kubelet", "kube-proxy", "balsa-nodeagent"];
/// Limit of `tailLines`, as in the kubelet.
const MAX_TAIL_LINES: usize = 100_000;
/// Limit of a compiled `pattern`, in bytes.
const MAX_PATTERN_SIZE: usize = 1 << 20;

/// The log that a query names.
#[derive(Debug, PartialEq, Eq)]
pub enum Source {
    /// The agent's own log, under this service name.
    Agent(String),
    /// The first of these files below `/var/log` that exists.
    Files(Vec<String>),
}

/// The lines that a query selects.
#[derive(Debug, Default)]
pub struct Filter {
    since: Option<Timestamp>,
    until: Option<Timestamp>,
    pattern: Option<Regex>,
    tail: Option<usize>,
}

/// Parses a query string; `None` where it has no `query` parameter.
pub fn parse(query: &str) -> Result<Option<(Source, Filter)>, String> {
    let query = Query::parse(query);
    let source = match query.all("query")[..] {
        [] => return Ok(None),
        [name] if !name.is_empty() => source_of(name),
        _ => return Err("query: invalid value: expected exactly one service or /file".to_owned()),
    };
    parameter(&query, "boot", "0: logs of earlier boots are not kept", |boot| (boot == "0").then_some(()))?;
    let time = |name| parameter(&query, name, "a time in RFC 3339", |time| time.parse().ok());
    let pattern = |text: &str| RegexBuilder::new(text).size_limit(MAX_PATTERN_SIZE).build().ok();
    let lines = |text: &str| text.parse().ok().filter(|lines| *lines <= MAX_TAIL_LINES);
    let filter = Filter {
        since: time("sinceTime")?,
        until: time("untilTime")?,
        pattern: parameter(&query, "pattern", "a regular expression that compiles to at most 1 MiB", pattern)?,
        tail: parameter(&query, "tailLines", &format!("a number from 0 to {MAX_TAIL_LINES}"), lines)?,
    };
    if matches!(source, Source::Files(_)) && filter.since.or(filter.until).is_some() {
        return Err("sinceTime and untilTime do not apply to files".to_owned());
    }
    Ok(Some((source, filter)))
}

fn parameter<T>(query: &Query, name: &str, expected: &str, parse: impl Fn(&str) -> Option<T>) -> Result<Option<T>, String> {
    query
        .first(name)
        .map(|value| parse(value).ok_or_else(|| format!("{name}: invalid value {value:?}: expected {expected}")))
        .transpose()
}

fn source_of(name: &str) -> Source {
    if OWN_SERVICES.contains(&name) {
        Source::Agent(name.to_owned())
    } else if name.contains('/') {
        Source::Files(vec![name.trim_matches('/').to_owned()])
    } else {
        Source::Files(vec![format!("{name}.log"), format!("{name}/{name}.log"), name.to_owned()])
    }
}

fn split_time(line: &str) -> Option<(Timestamp, &str)> {
    let (time, message) = line.split_once(' ')?;
    Some((time.parse().ok()?, message.trim_start()))
}

impl Filter {
    /// The selected lines of a log.
    pub fn apply(&self, log: &str) -> String {
        // Continuation lines have the time of the line that they continue.
        let mut time = Timestamp::MIN;
        let selected = log.split_inclusive('\n').filter(|line| {
            time = split_time(line).map_or(time, |(time, _)| time);
            self.since.is_none_or(|since| time >= since)
                && self.until.is_none_or(|until| time <= until)
                && self.pattern.as_ref().is_none_or(|pattern| pattern.is_match(line.trim_end()))
        });
        let selected: Vec<&str> = selected.collect();
        selected[self.tail.map_or(0, |tail| selected.len().saturating_sub(tail))..].concat()
    }
}

/// The agent's log lines in the journal's short format, which clients of this endpoint expect.
pub fn as_journal(log: &str, node: &str, service: &str) -> String {
    let line = |line: &str| match split_time(line) {
        Some((time, message)) => format!("{} {node} {service}: {message}", time.strftime("%b %d %H:%M:%S%.6f")),
        None => line.to_owned(),
    };
    log.split_inclusive('\n').map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOG: &str = "2026-01-02T10:00:00Z  INFO one\n2026-01-02T11:00:00Z  WARN two\nmore\n2026-01-02T12:00:00Z  INFO three\n";

    #[test]
    fn filters_combine() {
        for (query, expected) in [
            ("boot=0", "one two more three"),
            ("tailLines=0", ""),
            ("pattern=INFO+%5Bot%5D&tailLines=1", "three"),
            ("sinceTime=2026-01-02T10:30:00Z&untilTime=2026-01-02T11:00:00Z", "two more"),
        ] {
            let (_, filter) = parse(&format!("query=kubelet&{query}")).expect("valid").expect("a query");
            let lines = filter.apply(LOG);
            let last_words: Vec<&str> = lines.lines().filter_map(|line| line.split(' ').next_back()).collect();
            assert_eq!(last_words.join(" "), expected, "{query}");
        }
        assert!(as_journal(LOG, "n1", "kubelet").starts_with("Jan 02 10:00:00.000000 n1 kubelet: INFO one\n"));
    }

    #[test]
    fn errors_name_the_parameter() {
        for (query, parameter) in [
            ("query", "query"),
            ("query=a&query=b", "query"),
            ("query=a&tailLines=-1", "tailLines"),
            ("query=a&pattern=(", "pattern"),
            ("query=a&boot=-1", "boot"),
            ("query=kubelet&untilTime=noon", "untilTime"),
            ("query=/a.log&sinceTime=2026-01-02T10:30:00Z", "sinceTime"),
        ] {
            assert!(parse(query).is_err_and(|error| error.starts_with(parameter)), "{query}");
        }
        assert!(parse("other=1").is_ok_and(|query| query.is_none()));
    }
}
