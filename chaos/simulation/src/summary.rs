//! The results of one or many runs as JSON, text and JUnit. Pure.

use std::collections::BTreeMap;
use std::path::PathBuf;

use balsa_chaos::experiment::Experiment;
use balsa_chaos::report::{Report, junit};
use balsa_chaos::terminal::{coloured, headline, verbatim};
use balsa_checks::{Finding, Problem, Verdict, counted};
use balsa_terminal::{Line, Style, Text};
use serde::Serialize;
use sha2::{Digest as _, Sha256};

use crate::history;
use crate::journal::short_digest;
use crate::run::{Summary, describe_shares};
use crate::workload::Counts;

/// A run, and what was done after it.
#[derive(Serialize)]
pub struct Done {
    #[serde(flatten)]
    pub summary: Summary,
    /// With its report and history.
    pub folder: Option<PathBuf>,
    /// Of a failure: whether a second run had the same hash and the same failed checks.
    pub repeats: Option<bool>,
    pub shrunk: Option<Shrunk>,
    /// The report, rendered for the terminal.
    #[serde(skip)]
    pub text: Option<String>,
}

#[derive(Serialize)]
pub struct Shrunk {
    #[serde(flatten)]
    pub summary: Summary,
    pub faults: usize,
    /// How many runs shrinking took.
    pub runs: usize,
    pub file: PathBuf,
    pub folder: PathBuf,
    pub source: String,
}

impl Done {
    pub fn new(summary: Summary) -> Self {
        Self { summary, folder: None, repeats: None, shrunk: None, text: None }
    }

    pub fn row(&self) -> Line {
        coloured(self.summary.verdict).pad(9).hang().plain(format!("{}: {}", self.summary.name, self.summary.headline))
    }

    /// What follows the report.
    pub fn epilogue(&self) -> Text {
        let mut text = Text::default();
        if self.text.is_none() {
            text.append(headline(self.summary.verdict, &self.summary.headline));
        }
        if self.repeats == Some(false) {
            text.paragraph(
                Style::Warning.of("A second run of this seed was different, so the failure is not shrunk. Please report this."),
            );
        }
        if let Some(Shrunk { summary, faults, runs, source, .. }) = &self.shrunk {
            let title = format!("Shrunk to {} in {}: ", counted(faults, "fault"), counted(runs, "run"));
            text.paragraph(Style::Bold.of(title).plain(&summary.headline));
            text.paragraph(verbatim(source));
            text.paragraph(Line::from("repeat: ").hang().with(Style::Command, &summary.command));
        }
        let folder = self.shrunk.as_ref().map(|shrunk| &shrunk.folder).or(self.folder.as_ref());
        if let Some(folder) = folder.filter(|_| self.summary.hash.is_some()) {
            text.paragraph(history::hint(folder));
        }
        text
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Totals {
    pub verdict: Verdict,
    /// Over the runs' hashes, in their order.
    hash: String,
    passed: usize,
    failed: usize,
    unknown: usize,
    not_run: usize,
    least_faults_with_effect: usize,
    runs_outlasting_eviction: usize,
    virtual_seconds: f64,
    seconds: f64,
    counts: Counts,
    /// How many cases each check has examined.
    cases: BTreeMap<String, usize>,
    /// The median of [`Summary::judged`], over the runs in which the check had a case.
    judged: BTreeMap<String, f64>,
    pub runs: Vec<Done>,
}

fn median_shares<'a>(runs: impl Iterator<Item = &'a Summary>) -> BTreeMap<String, f64> {
    let mut all: BTreeMap<&str, Vec<f64>> = BTreeMap::new();
    for (check, share) in runs.flat_map(|run| &run.judged) {
        all.entry(check).or_default().push(*share);
    }
    let mut medians = BTreeMap::new();
    for (check, mut shares) in all {
        shares.sort_by(f64::total_cmp);
        medians.insert(check.to_owned(), shares[(shares.len() - 1) / 2]);
    }
    medians
}

impl Totals {
    pub fn of(runs: Vec<Done>, planned: usize, cases: BTreeMap<String, usize>, seconds: f64) -> Self {
        let all = || runs.iter().map(|done| &done.summary);
        let count = |verdict| all().filter(|run| run.verdict == verdict).count();
        let mut counts = Counts::default();
        all().for_each(|run| counts += run.counts);
        let not_run = planned - runs.len();
        let at_best = if not_run == 0 { Verdict::Pass } else { Verdict::Unknown };
        let hashes = String::from_iter(all().map(|run| run.hash.as_deref().unwrap_or("-")));
        Self {
            verdict: all().map(|run| run.verdict).fold(at_best, Verdict::max),
            hash: short_digest(Sha256::new_with_prefix(hashes)),
            passed: count(Verdict::Pass),
            failed: count(Verdict::Fail),
            unknown: count(Verdict::Unknown),
            not_run,
            least_faults_with_effect: all().map(|run| run.faults_with_effect).min().unwrap_or(0),
            runs_outlasting_eviction: all().filter(|run| run.outlasts_eviction).count(),
            virtual_seconds: all().map(|run| run.virtual_seconds).sum(),
            seconds,
            counts,
            cases,
            judged: median_shares(all()),
            runs,
        }
    }

    pub fn text(&self) -> Text {
        let mut sentence = format!("{} passed", counted(self.passed, "run"));
        for (count, what) in [(self.failed, "failed"), (self.unknown, "undecided"), (self.not_run, "not run")] {
            if count > 0 {
                sentence += &format!(", {count} {what}");
            }
        }
        let mut text = headline(self.verdict, &sentence);
        for done in self.runs.iter().filter(|done| done.summary.verdict != Verdict::Pass) {
            text.push(done.row());
        }
        let faults = format!(
            "at least {} took effect in each run; {} lasted past the eviction of a lost node's pods",
            self.least_faults_with_effect,
            counted(self.runs_outlasting_eviction, "run")
        );
        let lines = [
            ("ran:", format!("{:.0} min of virtual time with {}", self.virtual_seconds / 60.0, self.counts)),
            ("faults:", faults),
            ("judged:", format!("in the median, {}", describe_shares(&self.judged))),
            ("hash:", self.hash.clone()),
            ("took:", format!("{:.0} s", self.seconds)),
        ];
        text.paragraph(Text::from_iter(lines.map(|(title, value)| Line::from(title).pad(8).hang().plain(value))));
        text
    }

    /// One suite, with a case for each run.
    pub fn junit(&self) -> String {
        let case = |name: &str, problem| Finding { promise: None, check: name.to_owned(), cases: 1, problem };
        let mut cases = Vec::new();
        for Summary { name, verdict, headline, command, .. } in self.runs.iter().map(|done| &done.summary) {
            let reason = format!("{headline}; repeat: {command}");
            let problem = match verdict {
                Verdict::Pass => None,
                Verdict::Unknown => Some(Problem::Undecided(reason)),
                Verdict::Fail => Some(Problem::violated(reason, [])),
            };
            cases.push(case(name, problem));
        }
        if self.not_run > 0 && self.failed == 0 {
            cases.push(case("the other runs", Some(Problem::Undecided("interrupted".to_owned()))));
        }
        let suite = Report::new(&Experiment { name: "sim".to_owned(), ..Experiment::default() }, cases);
        junit::render([&Report { seconds: self.seconds, ..suite }])
    }
}

#[cfg(test)]
mod tests {
    use balsa_checks::Verdict::{Fail, Pass, Unknown};

    use super::*;

    fn done(verdict: Verdict) -> Done {
        let summary = serde_json::json!({"name": "a", "seed": 1, "size": "small", "verdict": verdict, "headline": "",
            "virtualSeconds": 1, "averagePods": 1, "faultsWithEffect": 5, "outlastsEviction": false,
            "counts": Counts::default(), "failedChecks": [], "command": ""});
        Done::new(serde_json::from_value(summary).unwrap())
    }

    #[test]
    fn a_search_passes_only_if_all_its_runs_took_place_and_passed() {
        for (second, planned, expected) in [(Pass, 2, Pass), (Pass, 3, Unknown), (Unknown, 2, Unknown), (Fail, 3, Fail)] {
            let totals = Totals::of(vec![done(Pass), done(second)], planned, BTreeMap::new(), 0.0);
            assert_eq!(totals.verdict, expected);
            assert_eq!(totals.junit().contains(r#"failures="0" errors="0""#), expected == Pass);
        }
    }

    #[test]
    fn a_failure_that_does_not_repeat_says_so() {
        let says_so = |repeats| Done { repeats, ..done(Fail) }.epilogue().to_string().contains("was different");
        assert_eq!([Some(false), Some(true), None].map(says_so), [true, false, false]);
    }
}
