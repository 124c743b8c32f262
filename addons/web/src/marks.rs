//! The marks on the time slider, and the experiments of `balsa chaos`. Pure.

use std::collections::BTreeSet;

use balsa_explain::content::Typed;
use balsa_explain::facts::event_time;
use balsa_explain::object::Object;
use balsa_explain::timeline::end;
use balsa_explain::words::message;
use balsa_proto::observer::Step;
use serde::Serialize;

use crate::guard::Token;

/// Of each kind of mark; the newest ones are kept.
const MAX_MARKS: usize = 200;
const MAX_RUNS: usize = 20;
/// An experiment without a verdict so long after its planned end was killed.
const ABANDONED_MS: i64 = 600_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Mark {
    kind: &'static str,
    from: i64,
    until: i64,
    text: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Run {
    name: String,
    from: i64,
    until: i64,
    verdict: String,
    report: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Marks {
    pub first: i64,
    pub marks: Vec<Mark>,
    pub runs: Vec<Run>,
}

fn times(step: &Step) -> (i64, i64) {
    (step.began_us / 1000, end(step) / 1000)
}

fn newest(marks: impl Iterator<Item = Mark>) -> Vec<Mark> {
    let mut marks: Vec<Mark> = marks.collect();
    marks.sort_by_key(|mark| mark.from);
    marks.split_off(marks.len().saturating_sub(MAX_MARKS))
}

/// Each where it last occurred.
pub fn warnings(events: &[Object]) -> Vec<Mark> {
    let warnings = events.iter().filter_map(|event| match event.typed() {
        Typed::Event(event) if event.type_.as_deref() == Some("Warning") => Some(event),
        _ => None,
    });
    newest(warnings.map(|event| {
        let fields = [&event.involved_object.kind, &event.involved_object.name, &event.reason, &event.message];
        let [kind, name, reason, said] = fields.map(|field| field.as_deref().unwrap_or_default());
        // Events have whole seconds: at the end of that second, it has happened.
        let at = event_time(event) / 1_000_000 * 1000 + 999;
        Mark {
            kind: "warning",
            from: at,
            until: at,
            text: format!("{} {name}: {reason}: {}", kind.to_lowercase(), message(said)),
        }
    }))
}

/// All marks in the order of time.
pub fn marks(faults: &[Step], leaders: &[Step], warnings: &[Mark]) -> Vec<Mark> {
    let mark = |kind, step: &Step, text| Mark { kind, from: times(step).0, until: times(step).1, text };
    let faults = newest(faults.iter().map(|step| mark("fault", step, step.message.clone())));
    // A leader that restarts reports its term again.
    let mut terms = BTreeSet::new();
    let won =
        leaders.iter().filter(|step| step.targets.first() == Some(&step.process) && terms.insert((step.term, &step.process)));
    let elections =
        newest(won.map(|step| mark("election", step, format!("{} is elected leader in term {}", step.process, step.term))));
    let mut all = [&faults, &elections, warnings].concat();
    all.sort_by_key(|mark| mark.from);
    all
}

pub fn runs(experiments: &[Step], token: &Token, now: i64) -> Vec<Run> {
    let run = |step: &Step| {
        let (from, until) = times(step);
        let verdict = match step.reason.as_str() {
            "" if now < until + ABANDONED_MS => "running",
            "" => "UNKNOWN",
            verdict => verdict,
        };
        let report = (!step.targets.is_empty()).then(|| token.report_path(step.began_us));
        Run { name: step.message.clone(), from, until, verdict: verdict.to_owned(), report }
    };
    experiments.iter().rev().take(MAX_RUNS).map(run).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_election_is_marked_once_when_its_winner_learns_of_it() {
        let step = |began_us, process: &str| Step {
            began_us,
            process: process.into(),
            term: 3,
            targets: vec!["store2".into()],
            ..Step::default()
        };
        let all = marks(&[], &[step(1000, "store2"), step(2000, "store1"), step(9000, "store2")], &[]);
        assert_eq!(all, [Mark { kind: "election", from: 1, until: 1, text: "store2 is elected leader in term 3".into() }]);
    }

    #[test]
    fn an_experiment_that_was_killed_does_not_run_for_ever() {
        let (token, step) = (Token::new("0123456789abcdef").expect("a token"), Step { took_us: 60_000_000, ..Step::default() });
        let verdict = |now| runs(std::slice::from_ref(&step), &token, now).remove(0).verdict;
        assert_eq!([verdict(70_000), verdict(700_000)], ["running", "UNKNOWN"]);
    }
}
