//! A rehearsal's report for the terminal. Pure.

use std::collections::BTreeMap;

use balsa_chaos::terminal::coloured;
use balsa_checks::record::Micros;
use balsa_checks::{Verdict, counted, seconds};
use balsa_terminal::{Line, Style, Text};

use super::outage::Health;
use super::problems::Problem;
use super::report::{Found, OperationRow, Report, Row};
use super::scenario::{Effect, Kind};
use super::spread::{Apart, Spread};
use super::state::Id;

/// Of further objects with the same problem, and of scenarios with the same finding.
const MAX_NAMES: usize = 5;

impl Row {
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
        [self.name().into(), coloured(self.verdict), effect.pods_hit.to_string().into(), drained, ready, effect.down()]
    }
}

impl OperationRow {
    fn cells(&self, is_gate: bool) -> [Line; 4] {
        let verdict = if self.verdict == Verdict::Fail && !is_gate { Style::Warning.of("WARN") } else { coloured(self.verdict) };
        let ended = format!("after {} s", self.effect.ended_after / 1_000_000);
        [self.operation.to_string().into(), verdict, ended.into(), self.effect.down()]
    }
}

impl Spread {
    fn cells(&self) -> [Line; 3] {
        let words = |apart| match apart {
            Apart::No => Style::Warning.of("no"),
            Apart::Luck => Style::Warning.of("by luck"),
            Apart::Preference => "by a preference".into(),
            Apart::Rule => "by a rule".into(),
        };
        [self.workload.to_string().into(), words(self.nodes), self.zones.map_or_else(|| "-".into(), words)]
    }
}

impl Effect {
    fn down(&self) -> Line {
        match self.services(Health::Down) {
            Some(list) => Style::Bad.of(list),
            None if self.services.is_empty() => "-".into(),
            None => "none".into(),
        }
    }

    /// The Services that had this health, each with its time.
    fn services(&self, health: Health) -> Option<String> {
        let mut parts = Vec::new();
        for outage in &self.services {
            let time = if health == Health::Down { outage.down } else { outage.degraded };
            let length = match (outage.at_end == health, self.decided) {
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
        let mut lines = [sentences(&self.blockers), sentences(&self.problems)].concat();
        lines.extend(self.services(Health::Degraded).map(|list| format!("Some connections go to a lost node: {list}.")));
        if !self.decided {
            lines.push(format!("The cluster had not settled when the run ended after {}.", seconds(self.ended_after)));
        }
        lines
    }
}

fn abridged(names: &[String]) -> String {
    balsa_terminal::abridged(names, MAX_NAMES)
}

/// One sentence for all objects of a kind with the same message.
fn grouped<'a>(messages: impl Iterator<Item = (&'a Id, String)>) -> Vec<String> {
    let mut groups: BTreeMap<(String, &str), Vec<&Id>> = BTreeMap::new();
    for (object, message) in messages {
        groups.entry((message, &object.kind)).or_default().push(object);
    }
    let sentence = |((message, _), group): ((String, &str), Vec<&Id>)| {
        let others = Vec::from_iter(group[1..].iter().map(|object| object.place()));
        let likewise = if others.is_empty() { String::new() } else { format!(" Likewise {}.", abridged(&others)) };
        format!("{} {message}.{likewise}", group[0])
    };
    groups.into_iter().map(sentence).collect()
}

fn sentences(problems: &[Problem]) -> Vec<String> {
    grouped(problems.iter().map(|problem| (&problem.object, problem.message.trim_end_matches('.').to_owned())))
}

/// The gravest come first.
fn findings(all: &[Found]) -> Vec<String> {
    let message = |Found { finding, scenarios }: &Found| {
        let seen = if scenarios.is_empty() { String::new() } else { format!(" ({})", abridged(scenarios)) };
        format!("{}{seen}", finding.message.trim_end_matches('.'))
    };
    let by_risk = all.chunk_by(|one, next| one.finding.risk == next.finding.risk);
    by_risk.flat_map(|alike| grouped(alike.iter().map(|found| (&found.finding.object, message(found))))).collect()
}

fn section(title: &str, lines: &[String]) -> Text {
    let title = lines.first().map(|_| Style::Bold.of(format!("{title}:")));
    title.into_iter().chain(lines.iter().map(|line| Line::from("  - ").hang().plain(line))).collect()
}

impl Report {
    fn summary(&self) -> String {
        let mut verdicts = Vec::from_iter(self.scenarios.iter().map(|row| row.verdict));
        verdicts.extend(self.operations.iter().filter(|_| self.gate.is_some()).map(|row| row.verdict));
        let all = counted(verdicts.len(), "scenario");
        let count = verdicts.iter().filter(|verdict| **verdict == self.verdict).count();
        let result = match self.verdict {
            _ if !self.start.problems.is_empty() => return "no fault was tried, because the start is not healthy".to_owned(),
            _ if self.scenarios.is_empty() => return "no fault was tried, because the manifests leave no pod running".to_owned(),
            Verdict::Pass => format!("{all} passed"),
            Verdict::Fail if self.gate.is_some() => {
                format!("the gate has {}; {count} of {all} failed", counted(self.failures.len(), "failure"))
            }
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
        if !self.operations.is_empty() {
            let header = ["OPERATION", "VERDICT", "ENDED", "SERVICES WITHOUT ENDPOINT"];
            text.paragraph(Text::table(header, self.operations.iter().map(|row| row.cells(self.gate.is_some())), 2));
        }
        if !self.spread.is_empty() {
            text.paragraph(Text::table(
                ["REPLICAS OF", "ON DIFFERENT NODES", "IN DIFFERENT ZONES"],
                self.spread.iter().map(Spread::cells),
                2,
            ));
        }
        for (index, row) in self.scenarios.iter().enumerate() {
            // A zone with one node shares that node's section.
            let is_same = |other: &&Row| other.fault == row.fault;
            if !self.scenarios[..index].iter().any(|other| is_same(&other)) {
                let names = Vec::from_iter(self.scenarios.iter().filter(is_same).map(Row::name));
                text.paragraph(section(&names.join(", "), &row.effect.details()));
            }
        }
        for row in &self.operations {
            text.paragraph(section(&row.operation.to_string(), &row.effect.details()));
        }
        text.paragraph(section("Failures", &findings(&self.failures)));
        text.paragraph(section("Warnings", &findings(&self.warnings)));
        if let Some(gate) = &self.gate {
            let unchecked = gate.unchecked.iter().map(|id| (id, "is accepted as unchecked".to_owned()));
            let made = gate.made_at_install.iter().map(|id| (id, "is taken as made at installation".to_owned()));
            text.paragraph(section("Accepted", &grouped(unchecked.chain(made))));
        }
        text.paragraph(section("Not checked", &self.not_checked));
        text.paragraph(section("Notes", &self.notes));
        text.paragraph(coloured(self.verdict).plain(format!(": {} (seed {}).", self.summary(), self.seed)));
        if self.gate.is_none() && self.warnings.iter().any(|found| found.finding.risk.fails_gate()) {
            text.push("Warnings do not change this verdict. With --gate, those about Services and budgets do.");
        }
        text.push(self.disclaimer);
        text
    }
}
