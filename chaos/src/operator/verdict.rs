//! The report of a search: its verdict, its counterexamples, and what it has not checked. Pure.

use std::collections::BTreeSet;

use balsa_checks::record::Micros;
use balsa_checks::{Finding, MAX_OPERATIONS, Operation, Problem, Verdict, counted, seconds};

use super::names::Names;
use super::oracle::{Baseline, Check};
use super::plan::{self, FAULTS, Trial, WriteName};
use super::progress::{Failure, Progress};
use super::record::{Change, Hit, Record};
use super::settings::Settings;
use super::workload::Operator;
use crate::experiment::Experiment;
use crate::fault::Kind;
use crate::report::operator::{Run, Search};
use crate::report::{Report, condition, listed};
use crate::values::word;

/// How many differences a headline names, and how many a counterexample has.
const IN_HEADLINE: usize = 2;
const IN_COUNTEREXAMPLE: usize = 4;
/// How many writes before the fault a counterexample has.
const WRITES_BEFORE: usize = 2;

/// How a search has ended.
pub struct Outcome<'a> {
    pub operator: &'a Operator,
    pub settings: &'a Settings,
    /// `None` if the clean runs have failed.
    pub baseline: Option<&'a Baseline>,
    pub progress: Progress,
    /// How long a run was watched after its last write.
    pub quiet: Micros,
    /// What has stopped it early.
    pub error: Option<String>,
    /// The command that goes on with it.
    pub resume: String,
}

/// `the operator was killed after`, to be followed by the write.
fn fault_before_write(fault: Kind, hit: &Hit) -> String {
    match (fault, hit.code) {
        (Kind::KillAfterWrite, _) => "the operator was killed after".to_owned(),
        (Kind::LostAnswer, _) => "the operator got no answer to".to_owned(),
        (Kind::StaleWatch, _) => format!("the operator's watch of {} lagged behind", hit.change.object.resource.plural),
        (_, Some(409)) => "the operator got a conflict for".to_owned(),
        (_, code) => format!("the operator got the error {} for", code.unwrap_or_default()),
    }
}

fn operation(change: &Change, since: Micros) -> Operation {
    let place = balsa_keys::place(&change.object.namespace, &change.object.name);
    let mut text = format!("{} {}/{place}", change.verb(), change.object.resource.name());
    if !change.fields.is_empty() {
        text += &format!(" ({})", names(&change.fields));
    }
    Operation::at(change.at.saturating_sub(since), "operator", text)
}

/// The writes around the fault, then the differences. Times count from the first step.
pub fn failure(trial: &Trial, record: &Record, names: &Names, check: Check, differences: &[String]) -> Failure {
    let since = record.steps_began;
    let mut operations = Vec::new();
    let mut fault = word(&trial.fault);
    if let Some(hit) = &record.hit {
        fault = format!("{} `{}`", fault_before_write(trial.fault, hit), trial.write);
        let (before, after) = record.writes.split_at(record.writes.partition_point(|change| change.at <= hit.change.at));
        operations.extend(before[before.len().saturating_sub(WRITES_BEFORE + 1)..].iter().map(|change| operation(change, since)));
        operations.push(Operation::at(hit.change.at - since, "fault", fault.clone()));
        let room = MAX_OPERATIONS - operations.len() - differences.len().min(IN_COUNTEREXAMPLE);
        // If not all fit, those of the objects that differ are kept.
        let mut after = Vec::from_iter(after);
        after.sort_by_key(|change| !differences.iter().any(|difference| difference.contains(&names.of(&change.object))));
        after.truncate(room);
        after.sort_by_key(|change| change.at);
        operations.extend(after.into_iter().map(|change| operation(change, since)));
    }
    // A counterexample marks its last line.
    let shown = differences.iter().take(IN_COUNTEREXAMPLE).rev();
    operations.extend(shown.map(|difference| Operation::at(record.ended - since, "result", difference)));
    let mut reason = format!("{fault}. Then {}", differences[..differences.len().min(IN_HEADLINE)].join("; "));
    if differences.len() > IN_HEADLINE {
        reason += &format!("; and {} more", differences.len() - IN_HEADLINE);
    }
    Failure { run: trial.to_string(), check, reason, operations }
}

fn names(all: impl IntoIterator<Item = impl ToString>) -> String {
    let all = Vec::from_iter(all.into_iter().map(|name| name.to_string()));
    listed(&Vec::from_iter(all.iter().map(String::as_str)))
}

impl Outcome<'_> {
    fn runs_with(&self, verdict: Option<Verdict>) -> Vec<&Run> {
        self.progress.runs.iter().filter(|run| run.verdict == verdict).collect()
    }

    /// The runs that were judged.
    fn decided(&self) -> usize {
        self.runs_with(Some(Verdict::Pass)).len() + self.runs_with(Some(Verdict::Fail)).len()
    }

    fn trials(&self, faults: &[Kind]) -> Vec<Trial> {
        self.baseline.map(|baseline| plan::trials(baseline, faults)).unwrap_or_default()
    }

    fn trials_left(&self) -> Vec<Trial> {
        let mut left = self.trials(&self.settings.faults);
        left.retain(|trial| !self.progress.has(&trial.to_string()));
        left
    }

    /// All writes, and those that a fault has hit.
    fn writes(&self) -> [BTreeSet<WriteName>; 2] {
        let all = self.trials(&FAULTS);
        let is_reached =
            |trial: &&Trial| self.progress.runs.iter().any(|run| run.verdict.is_some() && run.name == trial.to_string());
        let reached = all.iter().filter(is_reached).map(|trial| trial.write.clone()).collect();
        [all.into_iter().map(|trial| trial.write).collect(), reached]
    }

    fn findings(&self) -> Vec<Finding> {
        let cases = self.decided();
        let mut findings = Vec::new();
        for check in
            Check::ALL.into_iter().filter(|check| cases > 0 && (*check != Check::Custom || self.settings.check.is_some()))
        {
            let failure = self.progress.failures.iter().rfind(|failure| failure.check == check);
            let problem = failure.map(|failure| Problem::violated(&failure.reason, failure.operations.clone()));
            findings.push(Finding { problem, ..condition(check.title(), cases, None) });
        }
        findings.push(condition("each run was decided", self.progress.runs.len(), self.undecided()));
        findings
    }

    /// Why the search cannot pass, although nothing may have failed.
    fn undecided(&self) -> Option<String> {
        let missed = self.runs_with(None);
        if let Some(error) = &self.error {
            Some(error.clone())
        } else if let Some(run) = self.runs_with(Some(Verdict::Unknown)).first() {
            Some(format!("{}: {}", run.name, run.detail))
        } else if let Some(run) = missed.first().filter(|_| missed.len() > self.decided()) {
            Some(format!("most faults have hit nothing, such as {}: {}", run.name, run.detail))
        } else {
            (self.decided() == 0).then(|| "no run has had a fault: the operator watches nothing that it writes".to_owned())
        }
    }

    fn not_checked(&self) -> Vec<String> {
        let Some(baseline) = self.baseline else { return Vec::new() };
        let mut gaps = Vec::new();
        let [writes, reached] = self.writes();
        let left = self.trials_left();
        if !left.is_empty() {
            gaps.push(format!("{} ({})", counted(left.len(), "further run"), names(&left)));
        }
        let missed = self.runs_with(None);
        if !missed.is_empty() {
            gaps.push(format!(
                "{} that hit nothing ({})",
                counted(missed.len(), "fault"),
                names(missed.iter().map(|run| &run.name))
            ));
        }
        if !reached.is_empty() && reached.len() < writes.len() {
            gaps.push(format!("any fault at {}", names(writes.difference(&reached).map(|write| format!("`{write}`")))));
        }
        let left_out = Vec::from_iter(FAULTS.iter().filter(|fault| !self.settings.faults.contains(fault)).map(word));
        if !left_out.is_empty() {
            gaps.push(format!("{} (not in --only)", left_out.join(", ")));
        }
        let runs = baseline.clean_runs();
        let written = runs.iter().flat_map(|run| &run.writes).map(|change| &change.object.resource.plural);
        let unwatched = BTreeSet::from_iter(written.filter(|plural| runs.iter().all(|run| !run.watched.contains(*plural))));
        if !unwatched.is_empty() {
            gaps.push(format!("a stale read of {}, which the operator does not watch", names(unwatched)));
        }
        let varying = baseline.varying_fields();
        if !varying.is_empty() {
            gaps.push(format!(
                "the values that vary between clean runs ({}), and whether one was made anew",
                Vec::from_iter(varying).join(", ")
            ));
        }
        let ignored = self.settings.ignored_by_user();
        if !ignored.is_empty() {
            gaps.push(format!("{} (--ignore)", ignored.join(", ")));
        }
        if !baseline.leaves_objects() {
            gaps.push("the objects' contents, since the steps end with all of them deleted".to_owned());
        }
        gaps.push("times, conditions' messages, the order of lists, and which node or cluster address a field has".to_owned());
        gaps.push("wrong states that are gone at the end of the steps".to_owned());
        gaps.push("whether it serves further changes after the steps".to_owned());
        gaps.push(format!("writes after {} of rest", seconds(self.quiet)));
        gaps.push("two faults in one run".to_owned());
        gaps.push("effects outside the API, such as in a database".to_owned());
        gaps
    }
}

pub fn report(experiment: &Experiment, outcome: Outcome<'_>) -> Report {
    let Operator { owner, namespace, .. } = outcome.operator;
    let mut report = Report::new(experiment, outcome.findings());
    let [writes, reached] = outcome.writes().map(|writes| writes.len());
    let headline = match (outcome.progress.failures.last(), outcome.undecided()) {
        (Some(failure), _) => failure.reason.clone(),
        (None, Some(reason)) => reason,
        (None, None) => format!(
            "{owner} ended as in the clean runs after {} of {}; {reached} of its {} were reached",
            outcome.decided(),
            counted(outcome.progress.runs.len() + outcome.trials_left().len(), "fault"),
            counted(writes, "write")
        ),
    };
    let runs_left = outcome.trials_left().len();
    let can_resume = runs_left > 0 && !outcome.progress.runs.is_empty() && outcome.settings.options.replay.is_none();
    report.subject = format!("the operator {owner} in namespace {namespace}");
    report.description = format!("Each write of {} gets each fault, in a run of its own.", report.subject);
    if report.verdict != Verdict::Fail {
        report.not_checked = outcome.not_checked();
    }
    let resume = can_resume.then_some(outcome.resume);
    report.operator = Some(Search { headline, writes, reached_writes: reached, runs: outcome.progress.runs, runs_left, resume });
    report
}
