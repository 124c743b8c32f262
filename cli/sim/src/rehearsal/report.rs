//! The verdicts of a rehearsal, and its report as text and JSON. Pure.

use std::collections::BTreeMap;

use balsa_chaos::terminal::coloured;
use balsa_chaos::values::word;
use balsa_checks::record::Micros;
use balsa_checks::{Verdict, counted, seconds};
use balsa_terminal::{Line, Style, Text};
use serde::Serialize;

use super::outage::{Health, Outage};
use super::problems::Problem;
use super::scenario::{Effect, Fault, Kind, Start};

/// Of further objects with the same problem, in the text.
const MAX_NAMES: usize = 5;
const DISCLAIMER: &str = "None of your code ran: simulated containers start at once, pass their probes and stop when asked. \
    Add the time that yours need.";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub verdict: Verdict,
    seed: u64,
    disclaimer: &'static str,
    not_checked: Vec<String>,
    notes: Vec<String>,
    start: Start,
    scenarios: Vec<Row>,
}

#[derive(Serialize)]
pub struct Row {
    #[serde(flatten)]
    fault: Fault,
    target: String,
    verdict: Verdict,
    #[serde(flatten)]
    effect: Effect,
}

impl Row {
    pub fn new(target: &str, fault: &Fault, effect: Effect) -> Self {
        let verdict = if effect.services.iter().any(Outage::was_down) {
            Verdict::Fail
        } else if !effect.decided {
            Verdict::Unknown
        } else if effect.ready_after.is_some() && effect.services.iter().all(|outage| outage.at_end == Health::Up) {
            Verdict::Pass
        } else {
            Verdict::Fail
        };
        Self { fault: fault.clone(), target: target.to_owned(), verdict, effect }
    }

    fn name(&self) -> String {
        format!("{} {}", word(&self.fault.kind), self.target)
    }

    fn cells(&self) -> [Line; 6] {
        let effect = &self.effect;
        let answer = |time: Option<Micros>| match time {
            Some(time) => Line::from(format!("after {} s", time / 1_000_000)),
            None if effect.decided => Style::Bad.of("no"),
            None => Style::Warning.of("not yet"),
        };
        let drained = if self.fault.kind == Kind::Drain { answer(effect.drained_after) } else { "-".into() };
        // Whether a pod fits elsewhere is not known while it cannot be evicted.
        let is_untried = effect.problems.is_empty() && !effect.blockers.is_empty();
        let ready = if is_untried { "-".into() } else { answer(effect.ready_after) };
        let down = match self.services(Health::Down) {
            Some(list) => Style::Bad.of(list),
            None if effect.services.is_empty() => "-".into(),
            None => "none".into(),
        };
        [self.name().into(), coloured(self.verdict), effect.pods_hit.to_string().into(), drained, ready, down]
    }

    /// The Services that had this health, each with its time.
    fn services(&self, health: Health) -> Option<String> {
        let mut parts = Vec::new();
        for outage in &self.effect.services {
            let time = if health == Health::Down { outage.down } else { outage.degraded };
            let length = match (outage.at_end == health, self.effect.decided) {
                (true, true) => "until the node is back".to_owned(),
                (true, false) => format!("for over {}", seconds(time)),
                (false, _) if time > 0 => format!("for {}", seconds(time)),
                (false, _) => continue,
            };
            parts.push(format!("{} {length}", outage.service.place()));
        }
        (!parts.is_empty()).then(|| parts.join(", "))
    }

    fn details(&self) -> Vec<String> {
        let mut lines = [sentences(&self.effect.blockers), sentences(&self.effect.problems)].concat();
        lines.extend(self.services(Health::Degraded).map(|list| format!("Some connections go to a lost node: {list}.")));
        if !self.effect.decided {
            lines.push(format!("The cluster had not settled when the run ended after {}.", seconds(self.effect.ended_after)));
        }
        lines
    }
}

/// One for all objects with the same message.
fn sentences(problems: &[Problem]) -> Vec<String> {
    let mut groups: BTreeMap<&str, Vec<&Problem>> = BTreeMap::new();
    for problem in problems {
        groups.entry(problem.message.trim_end_matches('.')).or_default().push(problem);
    }
    let sentence = |(message, group): (&str, Vec<&Problem>)| {
        let names = Vec::from_iter(group[1..].iter().take(MAX_NAMES).map(|problem| problem.object.place())).join(", ");
        let others = match group.len() - 1 {
            0 => String::new(),
            1..=MAX_NAMES => format!(" Likewise {names}."),
            count => format!(" Likewise {names} and {} more.", count - MAX_NAMES),
        };
        format!("{} {message}.{others}", group[0].object)
    };
    groups.into_iter().map(sentence).collect()
}

fn section(title: &str, lines: &[String]) -> Text {
    let title = lines.first().map(|_| Style::Bold.of(format!("{title}:")));
    title.into_iter().chain(lines.iter().map(|line| Line::from("  - ").hang().plain(line))).collect()
}

impl Report {
    pub fn new(seed: u64, mut start: Start, mut rows: Vec<Row>, mut not_checked: Vec<String>, mut notes: Vec<String>) -> Self {
        not_checked.append(&mut start.not_checked);
        notes.append(&mut start.notes);
        if !not_checked.is_empty() {
            rows.iter_mut().for_each(|row| row.verdict = row.verdict.max(Verdict::Unknown));
        }
        let verdict = rows.iter().map(|row| row.verdict).max().unwrap_or(Verdict::Unknown);
        Self { verdict, seed, disclaimer: DISCLAIMER, not_checked, notes, start, scenarios: rows }
    }

    fn summary(&self) -> String {
        let all = counted(self.scenarios.len(), "scenario");
        let count = self.scenarios.iter().filter(|row| row.verdict == self.verdict).count();
        let result = match self.verdict {
            _ if !self.start.problems.is_empty() => return "no fault was tried, because the start is not healthy".to_owned(),
            _ if self.scenarios.is_empty() => return "no fault was tried, because the manifests leave no pod running".to_owned(),
            Verdict::Pass => format!("{all} passed"),
            Verdict::Fail => format!("{count} of {all} failed"),
            Verdict::Unknown if self.not_checked.is_empty() => format!("{count} of {all} did not settle"),
            Verdict::Unknown => format!("a part of the manifests was not checked; none of {all} failed"),
        };
        format!("{result}, with {} and {}", counted(self.start.pods.len(), "pod"), counted(self.start.services.len(), "Service"))
    }

    pub fn text(&self) -> Text {
        let mut text = section("Before any fault", &sentences(&self.start.problems));
        if !self.scenarios.is_empty() {
            let header = ["SCENARIO", "VERDICT", "PODS HIT", "DRAINED", "ALL READY", "SERVICES WITHOUT ENDPOINT"];
            text.paragraph(Text::table(header, self.scenarios.iter().map(Row::cells), 2));
        }
        for (index, row) in self.scenarios.iter().enumerate() {
            // A zone with one node shares that node's section.
            let is_same = |other: &&Row| other.fault == row.fault;
            if !self.scenarios[..index].iter().any(|other| is_same(&other)) {
                let names = Vec::from_iter(self.scenarios.iter().filter(is_same).map(Row::name));
                text.paragraph(section(&names.join(", "), &row.details()));
            }
        }
        text.paragraph(section("Not checked", &self.not_checked));
        text.paragraph(section("Notes", &self.notes));
        text.paragraph(coloured(self.verdict).plain(format!(": {} (seed {}).", self.summary(), self.seed)));
        text.push(self.disclaimer);
        text
    }
}
