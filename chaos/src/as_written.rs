//! Whether the faults of a run happened as they were written. Without that, a run cannot pass. Pure.

use balsa_checks::record::Micros;
use balsa_checks::{Finding, Problem, seconds};

use crate::nemesis::Injection;
use crate::order::Effect;

/// Times that are closer than this say nothing about an order or an overlap.
const PRECISION: Micros = 900_000;

fn own_problem(injection: &Injection) -> Option<String> {
    match (&injection.effect, &injection.shortfall) {
        (Effect::Measured(_), None) => None,
        (Effect::Measured(_), Some(shortfall)) => Some(format!("{}: {shortfall}", injection.label)),
        (effect, _) => Some(format!("{} {effect}", injection.label)),
    }
}

/// Whether `other` was to happen during `lasting`, and did not, or for less than half of the time.
fn missed_overlap(lasting: &Injection, other: &Injection) -> Option<String> {
    let planned = lasting.planned.as_ref().filter(|planned| !planned.is_empty())?;
    let planned_other = other.planned.as_ref()?;
    if planned_other.is_empty() {
        let was_due = planned_other.start > planned.start + PRECISION && planned_other.start + PRECISION < planned.end;
        let happened = other.to >= lasting.in_place? && other.from < lasting.to;
        return (was_due && !happened).then(|| format!("{} was to happen during {}, and did not", other.label, lasting.label));
    }
    let due = planned.end.min(planned_other.end).saturating_sub(planned.start.max(planned_other.start));
    let actual = lasting.to.min(other.to).saturating_sub(lasting.in_place?.max(other.in_place?));
    (2 * actual + PRECISION < due).then(|| {
        format!("{} and {} were to overlap for {}, and did for {}", lasting.label, other.label, seconds(due), seconds(actual))
    })
}

fn missed_overlaps(injections: &[Injection]) -> impl Iterator<Item = String> {
    injections.iter().enumerate().flat_map(|(index, first)| {
        injections[index + 1..]
            .iter()
            .filter_map(move |second| missed_overlap(first, second).or_else(|| missed_overlap(second, first)))
    })
}

/// A fault that was left out does not count, unless no other took effect.
pub fn faults_worked(injections: &[Injection]) -> Finding {
    let measured = injections.iter().filter(|injection| injection.is_measured()).count();
    let counted = injections.iter().filter(|injection| measured == 0 || !injection.is_left_out);
    let mut problems = counted.filter_map(own_problem).chain(missed_overlaps(injections));
    let reason = match (problems.next(), problems.count()) {
        (None, _) if injections.is_empty() => Some("there was none".to_owned()),
        (Some(first), more @ 1..) => Some(format!("{first} (and {more} more)")),
        (first, _) => first,
    };
    Finding {
        promise: None,
        check: "the faults took effect".to_owned(),
        cases: injections.iter().filter(|injection| injection.is_measured() && injection.shortfall.is_none()).count(),
        problem: reason.map(Problem::Undecided),
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use balsa_checks::Verdict::{Pass, Unknown};

    use super::*;
    use crate::fault::Fault;

    const SECOND: Micros = 1_000_000;

    fn measured(planned: Range<Micros>, actual: Range<Micros>) -> Injection {
        Injection {
            effect: Effect::Measured(String::new()),
            planned: Some(planned.start * SECOND..planned.end * SECOND),
            in_place: Some(actual.start * SECOND),
            to: actual.end * SECOND,
            ..Injection::new(&Fault::default(), actual.start * SECOND)
        }
    }

    #[test]
    fn every_fault_has_to_happen_in_full() {
        let whole = measured(1..5, 1..5);
        let skipped = Injection { effect: Effect::Skipped(String::new()), ..whole.clone() };
        let left_out = Injection { is_left_out: true, ..skipped.clone() };
        let cases = [
            (whole.clone(), Pass),
            (left_out.clone(), Pass),
            (skipped, Unknown),
            (Injection { effect: Effect::Failed(String::new()), ..whole.clone() }, Unknown),
            (Injection { shortfall: Some(String::new()), ..whole.clone() }, Unknown),
        ];
        for (second, expected) in cases {
            assert_eq!(faults_worked(&[whole.clone(), second.clone()]).verdict(), expected, "{second:?}");
        }
        assert_eq!(faults_worked(&[left_out]).verdict(), Unknown);
        assert_eq!(faults_worked(&[]).verdict(), Unknown);
    }

    #[test]
    fn faults_that_were_to_overlap_have_to() {
        let cases = [
            (5..5, 7..7, Pass),
            (5..5, 13..13, Unknown),
            (1..1, 1..1, Pass),
            (5..15, 8..18, Pass),
            (5..15, 11..21, Unknown),
            (11..15, 30..34, Pass),
        ];
        for (planned, actual, expected) in cases {
            let second = measured(planned, actual);
            assert_eq!(faults_worked(&[measured(1..11, 2..12), second.clone()]).verdict(), expected, "{second:?}");
        }
    }
}
