//! A diagnosis and a list of problems in a terminal.

use balsa_terminal::{Line, Style, Text, line};

use super::{Diagnosis, Finding, Hop, Severity, Survey, Verdict, verdicts};
use crate::facts::WORKLOADS;
use crate::object::Reference;
use crate::words::{counted, listed};

/// Findings of one object that are shown; the rest is counted.
const SHOWN: usize = 8;
/// Problems that `status` shows.
const BRIEF: usize = 5;
/// The longest command that a list on a terminal shows.
const SHORT_COMMAND: usize = 120;

impl Severity {
    fn look(self) -> (Style, char, &'static str) {
        match self {
            Self::Problem => (Style::Bad, '✗', "Problem"),
            Self::InProgress => (Style::Warning, '…', "In progress"),
            Self::Note => (Style::Bold, '•', "Note"),
        }
    }
}

impl Verdict {
    fn look(self) -> (Style, char) {
        match self {
            Self::Problem | Self::NoCauseFound => (Style::Bad, '✗'),
            Self::Unknown => (Style::Warning, '?'),
            Self::InProgress => (Style::Warning, '…'),
            Self::NoProblemFound => (Style::Good, '✓'),
            Self::NotFound => (Style::Bold, '•'),
        }
    }

    /// A sentence that begins with `lead`, which is bold. A terminal shows the verdict's mark before it.
    pub(crate) fn headline(self, lead: &str, sentence: &str) -> Text {
        let (style, mark) = self.look();
        let line = sentence.strip_prefix(lead).map_or_else(|| sentence.into(), |cause| Style::Bold.of(lead).plain(cause));
        Text::either(line.clone(), style.of(mark).plain(" ").hang().then(line))
    }
}

fn titled(style: Style, title: &str) -> Line {
    style.of(format!("{title}:")).plain(" ").hang_at(2)
}

fn details(finding: &Finding) -> Text {
    let mut text = Text::default();
    let (fix, fixes) = match finding.severity {
        Severity::Problem => ("Suggested fix", "Suggested fixes (any one is enough)"),
        Severity::InProgress => ("If it stays that way", "If it stays that way"),
        Severity::Note => ("Possible fix", "Possible fixes"),
    };
    for (title, several, items, bullet) in [
        ("Evidence", "Evidence", &finding.evidence, "  - "),
        ("", "Last output", &finding.output, "    "),
        (fix, fixes, &finding.remedies, "  - "),
    ] {
        match items.as_slice() {
            [] => {}
            [one] if !title.is_empty() => text.push(titled(Style::Bold, title).plain(one)),
            _ => {
                text.push(titled(Style::Bold, several));
                items.iter().for_each(|item| text.push(Line::from(bullet).hang().plain(item)));
            }
        }
    }
    if let Some(command) = &finding.command {
        text.push(titled(Style::Bold, "Suggested command"));
        text.append(Text::command(command, ""));
    }
    text
}

fn gaps(not_checked: &[String]) -> Text {
    if not_checked.is_empty() {
        return Text::default();
    }
    titled(Style::Warning, "Not checked").plain(not_checked.join("; ")).plain(".").into()
}

fn hops(path: &[Hop]) -> Text {
    let width = path.iter().map(|hop| hop.step.len()).max().unwrap_or(0);
    let row = |hop: &Hop| {
        let verdict =
            hop.passed.map_or(Verdict::Unknown, |passed| if passed { Verdict::NoProblemFound } else { Verdict::Problem });
        let (style, mark) = verdict.look();
        Line::from("  ").with(style, mark).with(Style::Bold, format!("  {:width$}  ", hop.step)).hang().plain(&hop.text)
    };
    path.iter().map(row).collect()
}

impl Diagnosis {
    pub fn headline(&self) -> Text {
        self.verdict.headline(&self.lead, &self.sentence)
    }

    pub fn text(&self) -> Text {
        let mut text = self.headline();
        text.paragraph(hops(&self.path));
        for (index, finding) in self.findings.iter().take(SHOWN).enumerate() {
            let mut block = Text::default();
            // The sentence has the first cause, and those of a deleted pod's containers.
            if self.verdict == Verdict::NoCauseFound || index > usize::from(self.verdict == Verdict::NotFound) {
                let (style, _, label) = finding.severity.look();
                block.push(titled(style, label).plain(finding.statement()).plain("."));
            }
            block.paragraph(verdicts::rows(&finding.nodes));
            if !finding.nodes.is_empty() {
                block.append(Text::either(Text::default(), Line::default()));
            }
            block.append(details(finding));
            text.paragraph(block);
        }
        if self.findings.len() > SHOWN {
            let more = counted(self.findings.len() - SHOWN, "more finding");
            text.paragraph(Line::from(format!("… and {more}; `-o json` lists all.")));
        }
        let checked = Style::Dim.of(format!("Checked: {}.", self.checked.join(", ")));
        let mut summary = match self.verdict {
            _ if !self.path.is_empty() => Text::default(),
            Verdict::NoProblemFound if !self.findings.is_empty() => Line::from("Nothing else found. ").then(checked).into(),
            Verdict::NoProblemFound => Style::Good.of("No problem found. ").then(checked).into(),
            Verdict::NoCauseFound => checked.into(),
            _ => Text::default(),
        };
        summary.append(gaps(&self.not_checked));
        text.paragraph(summary);
        text.paragraph(self.placement.clone());
        text
    }
}

impl Finding {
    /// What a list names first: the workload that has the problem, or else the object that was examined.
    fn subject(&self) -> &Reference {
        let is_workload = |object: &&Reference| WORKLOADS.iter().any(|kind| kind.eq_ignore_ascii_case(&object.kind));
        let has_namespace = |object: &&Reference| object.namespace == self.origin.namespace;
        [&self.origin, &self.workload]
            .into_iter()
            .chain(&self.affects)
            .filter(has_namespace)
            .find(is_workload)
            .unwrap_or(&self.origin)
    }

    fn idle_state(&self) -> Option<&'static str> {
        let is_off = matches!(self.rule, "suspended" | "paused" | "no-parallelism" | "scaled-to-zero" | "workload-without-pods");
        match self.severity {
            Severity::InProgress => Some("In progress"),
            Severity::Note if is_off && !self.accepted => Some("Switched off"),
            _ => None,
        }
    }

    /// The finding as one line of a list: where, what, and what else it affects.
    pub fn line(&self) -> String {
        let place = if self.origin.namespace.is_empty() { "cluster" } else { &self.origin.namespace };
        let subject = self.subject();
        let statement = self.statement();
        let name = format!("{} {}", subject.kind, subject.name);
        let is_named = *subject == self.origin || statement.starts_with(&format!("{name} "));
        let lead = if is_named { String::new() } else { format!("{name}: ") };
        line(&format!("[{place}] {lead}{statement}.{}", self.affected(&[&self.origin, subject])))
    }

    /// The same without the place and the workload before it.
    pub fn sentence(&self) -> String {
        format!("{}.{}", self.statement(), self.affected(&[&self.origin]))
    }

    /// A sentence about the affected objects, apart from the cause itself and those that are named already.
    fn affected(&self, named: &[&Reference]) -> String {
        let others = self.affects.iter().filter(|object| **object != self.object && !named.contains(object));
        let is_near = |object: &Reference| self.origin.namespace.is_empty() || object.namespace == self.origin.namespace;
        let others = listed(
            others.map(|object| if is_near(object) { format!("{} {}", object.kind, object.name) } else { object.to_string() }),
        );
        if others.is_empty() { others } else { format!(" This affects {others}.") }
    }

    /// An entry of a list: on a terminal the subject with the cause below it, in a pipe one line after `start`.
    fn entry(&self, start: &str) -> Text {
        let (style, mark, label) = self.severity.look();
        let mut heading = style.of(mark).plain(" ").hang().with(Style::Bold, self.subject());
        if self.severity != Severity::Problem {
            heading = heading.with(Style::Dim, format!(" ({})", label.to_lowercase()));
        }
        let cause = Line::from(format!("  {}.", self.statement())).with(Style::Dim, self.affected(&[self.subject()]));
        let mut entry = Text::either(Line::from(start).plain(self.line()), Text::from_iter([heading, cause]));
        // Balsa's own processes are no objects that `why` could be asked about, so their details are here.
        if self.origin.kind == "process" || self.rule == "agent-unreachable" {
            self.evidence.iter().for_each(|evidence| entry.push(format!("  {evidence}")));
            self.remedies.iter().for_each(|remedy| entry.push(Style::Bold.of("  repair: ").plain(remedy)));
        }
        if let Some(command) = &self.command {
            let whole = Text::command(command, "");
            // A long patch would bury the other entries.
            if command.len() > SHORT_COMMAND && !self.origin.namespace.is_empty() {
                let hint = Style::Dim.of(format!("  `why {}` suggests a command.", self.subject()));
                entry.append(Text::either(whole, hint));
            } else {
                entry.append(whole);
            }
        }
        entry
    }
}

impl Survey {
    /// For `status`: the first problems, and the `command` that lists all.
    pub fn brief(&self, command: &str) -> Text {
        let title = titled(Style::Bold, "problems");
        let mut text = Text::from(match self.problems().count() {
            0 if self.verdict == Verdict::Unknown => title.with(Style::Warning, "not checked in full"),
            0 => title.with(Style::Good, "none found"),
            count @ ..=BRIEF => title.with(Style::Bad, count),
            count => title.with(Style::Bad, count).plain(format!("; `{command}` lists all")),
        });
        self.problems().take(BRIEF).for_each(|finding| text.append(finding.entry("  ")));
        text.append(gaps(&self.not_checked));
        text
    }

    /// An entry for each problem; with `all`, also for notes and for what is in progress.
    pub fn text(&self, all: bool) -> Text {
        let count = |severity| self.findings.iter().filter(|finding| finding.severity == severity).count();
        let mut heading = self.sentence.clone();
        if count(Severity::Problem) > 0 && self.outage.is_none() {
            heading = format!("{}:", heading.trim_end_matches('.'));
        }
        let mut text = Text::from(self.verdict.look().0.of(heading));
        let mut was_problem = None;
        for finding in self.findings.iter().filter(|finding| all || finding.severity == Severity::Problem) {
            let is_problem = finding.severity == Severity::Problem;
            let blank = Text::from(Line::default());
            let begins_group = was_problem.replace(is_problem) != Some(is_problem);
            text.append(if begins_group { blank } else { Text::either(Text::default(), blank) });
            text.append(finding.entry(&if is_problem { String::new() } else { format!("{}: ", finding.severity.look().2) }));
        }
        let objects = counted(self.checked.values().sum::<usize>(), "object");
        let pods = self.checked.get("pods").copied().unwrap_or(0);
        let mut summary = match self.checked.len() {
            0 | 1 if pods == 0 => format!("Checked {objects}."),
            1 => format!("Checked {}.", counted(pods, "pod")),
            _ => format!("Checked {objects}, including {}.", counted(pods, "pod")),
        };
        let kinds = [(Severity::InProgress, "finding", " in progress"), (Severity::Note, "note", "")];
        let hidden = kinds.into_iter().filter(|(severity, ..)| !all && count(*severity) > 0);
        let hidden = listed(hidden.map(|(severity, noun, rest)| counted(count(severity), noun) + rest));
        if !hidden.is_empty() {
            summary += &format!(" --notes adds {hidden}.");
        }
        let mut summary = Style::Dim.of(summary);
        // These are no problems, but they do not work either.
        for state in ["In progress", "Switched off"] {
            let idle = self.findings.iter().filter(|finding| !all && finding.idle_state() == Some(state));
            let subjects = std::collections::BTreeSet::from_iter(idle.map(|finding| finding.subject().to_string()));
            if !subjects.is_empty() {
                summary = summary.with(Style::Warning, format!(" {state}: {}.", listed(subjects)));
            }
        }
        text.paragraph(summary);
        text.append(gaps(&self.not_checked));
        text
    }
}

#[cfg(test)]
mod tests {
    use balsa_terminal::Screen;

    use super::*;

    #[test]
    fn an_entry_leads_with_the_workload_and_does_not_affect_its_own_cause() {
        let named = |kind: &str| Reference { kind: kind.to_owned(), namespace: "shop".to_owned(), name: "web".to_owned() };
        let finding = Finding {
            origin: named("pod"),
            affects: ["configmap", "deployment"].map(named).into(),
            command: Some("kubectl create configmap web -n shop".to_owned()),
            ..problem!("configmap web does not exist").about(named("configmap"))
        };
        let entry = finding.entry("");
        assert!(entry.to_string().starts_with("[shop] deployment web: configmap web does not exist.\n"));
        let narrow = entry.render(Screen { width: Some(24), has_colour: false });
        assert_eq!(narrow, "✗ deployment shop/web\n  configmap web does not\n  exist.\n  kubectl create configmap web -n shop\n");
    }
}
