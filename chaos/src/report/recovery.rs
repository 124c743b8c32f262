//! Availability as the clients saw it. Pure.

use std::time::Duration;

use balsa_checks::history::{Answer, Event, Outcome};
use balsa_checks::record::{Micros, Record};
use balsa_checks::{Finding, Operation, Problem};
use serde::Serialize;

use super::seconds;
use crate::nemesis::Injection;

/// A fault and what the clients saw from its start to that of the next one.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    #[serde(flatten)]
    pub injection: Injection,
    /// Operations that failed or timed out.
    pub errors: usize,
    /// The longest time without an acknowledged write.
    pub outage: Micros,
    /// From the fault's end until every client had a successful operation again.
    pub recovered_after: Option<Micros>,
}

/// When writes were acknowledged, between the start and the end of the run.
pub struct Writes<'a> {
    record: &'a Record,
    times: Vec<Micros>,
}

/// The operations that failed or timed out. The last one of each client was only in flight when the run ended.
pub fn errors(record: &Record) -> impl Iterator<Item = &Event> {
    let mut clients = std::collections::HashSet::new();
    record.history.iter().rev().filter(move |event| !clients.insert(event.client) && event.outcome == Outcome::Unknown)
}

impl<'a> Writes<'a> {
    pub fn of(record: &'a Record) -> Self {
        let writes = record
            .history
            .iter()
            .filter(|event| matches!(&event.outcome, Outcome::Done { answers, .. } if answers == &[Answer::Put]));
        let began = record.simulated.as_ref().map_or(0, |run| run.began);
        let mut times: Vec<Micros> = writes.map(|event| event.returned).chain([began, record.end.at]).collect();
        times.sort_unstable();
        Self { record, times }
    }

    /// The longest gap between two writes that overlaps a period.
    fn longest_gap(&self, from: Micros, to: Micros) -> [Micros; 2] {
        let gaps = self.times.windows(2).map(|pair| [pair[0], pair[1]]).filter(|[start, end]| *end >= from && *start < to);
        gaps.max_by_key(|[start, end]| end - start).unwrap_or_default()
    }

    pub fn check_outage(&self, limit: Duration) -> Finding {
        let [start, end] = self.longest_gap(0, Micros::MAX);
        let operations = [Operation::at(start, "clients", "the outage begins"), Operation::at(end, "clients", "the outage ends")];
        let problem = Problem::violated(format!("no write was acknowledged for {}", seconds(end - start)), operations);
        let problem = (Duration::from_micros(end - start) > limit).then_some(problem);
        Finding {
            promise: None,
            check: format!("no write outage is longer than {limit:?}"),
            cases: self.times.len() - 1,
            problem,
        }
    }

    pub fn recoveries(&self, injections: &[Injection]) -> Vec<Recovery> {
        let history = &self.record.history;
        let recovery = |injection: &Injection| {
            // What was in flight when a fault began belongs to that fault.
            let onset = |fault: &Injection| fault.from.saturating_sub(200_000);
            let next = injections.iter().filter(|other| other.from > injection.to).map(onset).min().unwrap_or(Micros::MAX);
            let [start, end] = self.longest_gap(injection.from, next);
            let later = &history[history.partition_point(|event| event.called < injection.to)..];
            let first_success = |client| later.iter().find(|event| event.client == client && event.outcome != Outcome::Unknown);
            let recovered = (0..self.record.clients.len())
                .try_fold(injection.to, |last, client| Some(last.max(first_success(client)?.returned)));
            Recovery {
                injection: injection.clone(),
                errors: errors(self.record).filter(|event| (onset(injection)..next).contains(&event.called)).count(),
                outage: end - start,
                recovered_after: recovered.map(|recovered| recovered - injection.to),
            }
        };
        injections.iter().map(recovery).collect()
    }
}

#[cfg(test)]
mod tests {
    use balsa_checks::Verdict;
    use balsa_checks::history::Call;
    use balsa_checks::record::SECOND;

    use super::*;
    use crate::fault::Fault;

    #[test]
    fn an_outage_is_measured_between_acknowledged_writes() {
        let write = |second: u64| {
            let done = Outcome::Done { revision: 1, succeeded: true, answers: vec![Answer::Put] };
            let outcome = if [3, 4, 5, 8].contains(&second) { Outcome::Unknown } else { done };
            Event { client: 0, call: Call::Grant(0), called: second * SECOND, returned: second * SECOND, outcome }
        };
        let record = Record { history: (1..=8).map(write).collect(), clients: vec![String::new()], ..Record::default() };
        let writes = Writes::of(&record);
        let fault = Injection { to: 4 * SECOND, ..Injection::new(&Fault::default(), 3 * SECOND) };
        let found = &writes.recoveries(&[fault])[0];
        assert_eq!((found.errors, found.outage, found.recovered_after), (3, 4 * SECOND, Some(2 * SECOND)));
        assert_eq!([3, 4].map(|limit| writes.check_outage(Duration::from_secs(limit)).verdict()), [Verdict::Fail, Verdict::Pass]);
    }
}
