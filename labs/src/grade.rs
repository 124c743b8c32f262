//! Grades one program: runs the seeds, picks the smallest case, awards points and words the verdict.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Result, ensure};
use balsa_terminal::{Line, Style, Text, progress};
use clap::{Args, value_parser};
use serde::Serialize;

use crate::case::Case;
use crate::catalog::Lab;
use crate::outside::BrokenLab;
use crate::program::{Program, TIMEOUT, ensure_hidden};
use crate::results::Outcome;
use crate::session::Session;
use crate::sim::{ANSWERS_CALLS, Kind, Rule, Violation, split_mix};
use crate::terminal::{plain, printable};
use crate::{folder, sessions, steps};

/// Unless a course file sets points per rule.
const MAX_POINTS: usize = 10;
const SAFE_POINTS: usize = 3;
/// The number of failing seeds that are shrunk in search of the smallest case.
const SHRUNK: usize = 4;
/// The cache of answers is verified and emptied after this many seeds.
const BATCH: usize = 2500;
pub const MAX_SEEDS: u64 = 1_000_000;

#[derive(Args)]
pub struct SeedOptions {
    /// Run only this seed.
    #[arg(long, conflicts_with_all = ["seeds", "secret_file"])]
    seed: Option<u64>,
    /// The number of seeds to run [default: the lab's own, usually 200]
    #[arg(long, value_parser = value_parser!(u64).range(1..=MAX_SEEDS))]
    seeds: Option<u64>,
    /// Add hidden seeds to the public ones, derived from the text in this file. They appear in no output.
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// The time limit for one answer. Every 200 seeds may take 12 times as long.
    #[arg(long, value_name = "SECONDS", default_value_t = TIMEOUT.as_secs(), value_parser = value_parser!(u64).range(1..=3600))]
    timeout: u64,
    /// Run students' code as this user, who must not be able to read the secret. Needs root on Linux.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
}

/// What to record if every seed passes. A failure always gets its case.
#[derive(Clone, Copy, PartialEq)]
pub enum Record {
    /// The run of `--seed`, if the program printed something.
    Printed,
    /// The first run.
    Calls,
    /// The first run; any case gets its branches.
    Page,
}

pub struct Settings {
    seed: Option<u64>,
    count: Option<u64>,
    secret: Option<u64>,
    timeout: Duration,
    user: Option<String>,
    pub record: Record,
}

impl Default for Settings {
    fn default() -> Self {
        Self { seed: None, count: None, secret: None, timeout: TIMEOUT, user: None, record: Record::Printed }
    }
}

impl SeedOptions {
    pub fn settings(&self, record: Record) -> Result<Settings> {
        let mut secret = None;
        if let Some(file) = &self.secret_file {
            let text = folder::read(file)?;
            ensure!(!text.trim().is_empty(), "the secret file {} is empty", file.display());
            self.user.iter().try_for_each(|user| ensure_hidden(file, user))?;
            secret = Some(text.trim().bytes().fold(0, |state, byte| split_mix(&mut (state ^ u64::from(byte)))));
        }
        let (timeout, user) = (Duration::from_secs(self.timeout), self.user.clone());
        Ok(Settings { seed: self.seed, count: self.seeds, secret, timeout, user, record })
    }
}

impl Settings {
    /// The public seeds come first, so that a case is one that the student can repeat whenever there is one.
    fn seeds(&self, lab: &Lab) -> Vec<u64> {
        let count = self.count.unwrap_or(lab.seeds);
        match (self.seed, self.secret) {
            (Some(seed), _) => vec![seed],
            (None, None) => (1..=count).collect(),
            (None, Some(mut state)) => (1..=count.min(lab.seeds)).chain((0..count).map(|_| split_mix(&mut state))).collect(),
        }
    }
}

#[derive(Serialize)]
struct RuleResult {
    #[serde(flatten)]
    rule: Rule,
    failed_seeds: usize,
    /// What keeping it is worth, if a course file says so.
    #[serde(skip_serializing_if = "Option::is_none")]
    points: Option<usize>,
}

#[derive(Default, Serialize)]
pub struct Verdict {
    lab: usize,
    seeds: usize,
    rules: Vec<RuleResult>,
    /// The seed of the case or the problem, unless it is hidden.
    pub seed: Option<u64>,
    pub case: Option<Case>,
    /// Why the program could not be graded.
    pub problem: Option<String>,
    left_processes: bool,
    #[serde(skip)]
    pub max_points: usize,
}

/// Whatever goes wrong with the program becomes part of the verdict.
pub fn grade(lab: &Lab, folder: &Path, settings: &Settings) -> Verdict {
    let seeds = settings.seeds(lab);
    let _activity = progress::begin(format!("building and running lab {}", lab.number));
    let graded = Program::build_as(folder, settings.timeout, settings.user.as_deref()).and_then(|program| {
        let budget = settings.timeout * 12 * (seeds.len() as u64).div_ceil(lab.seeds.min(200)) as u32;
        let start = |_| Session::start(&program, settings.timeout, budget);
        let mut sessions = (0..sessions::count(lab.keeps_state, seeds.len())).map(start).collect::<Result<Vec<_>>>()?;
        let judged = judge(lab, &mut sessions, &seeds, settings);
        let session = sessions.swap_remove(0);
        match judged {
            Ok(verdict) => Ok(Verdict { left_processes: session.leaves_processes(), ..verdict }),
            Err(error) => {
                let Some((place, input)) = session.last.filter(|_| !error.is::<BrokenLab>()) else { return Err(error) };
                let problem = format!("{error:#}\n  The input at step {} was {input:.2000}", place.step);
                Ok(Verdict { seed: Some(place.seed), ..Verdict::undecided(lab, problem) })
            }
        }
    });
    let verdict = graded.unwrap_or_else(|error| Verdict::undecided(lab, format!("{error:#}")));
    Verdict { seed: verdict.seed.filter(|seed| settings.secret.is_none() || *seed <= lab.seeds), ..verdict }
}

fn judge(lab: &Lab, sessions: &mut [Session], seeds: &[u64], settings: &Settings) -> Result<Verdict> {
    let for_page = settings.record == Record::Page;
    let mut failures: Vec<(Rule, Vec<u64>)> = lab.simulation.rules().iter().map(|rule| (*rule, vec![])).collect();
    let failed_call = |violations: &Vec<Violation>| violations.iter().find(|violation| violation.rule == ANSWERS_CALLS).cloned();
    for (number, batch) in seeds.chunks(BATCH).enumerate() {
        if number > 0 {
            sessions[0].verify()?;
        }
        let run = |session: &mut Session, seed| lab.simulation.violations(session, seed);
        for (&seed, violations) in batch.iter().zip(sessions::run(sessions, batch, run, |found| failed_call(found).is_some())?) {
            if let Some(first) = failed_call(&violations) {
                let case = explain(lab, &mut sessions[0], seed, for_page)?;
                let problem = case.path.violation.as_ref().unwrap_or(&first).text.clone();
                return Ok(Verdict { seed: Some(seed), case: Some(case), ..Verdict::undecided(lab, problem) });
            }
            for (rule, seeds) in &mut failures {
                if violations.iter().any(|violation| violation.rule == *rule) {
                    seeds.push(seed);
                }
            }
        }
    }
    let failing = failures.iter().map(|(_, seeds)| &seeds[..]).find(|seeds| !seeds.is_empty()).unwrap_or_default();
    let public = failing.iter().take_while(|seed| settings.secret.is_some() && **seed <= lab.seeds).count();
    let shrunk = &failing[..failing.len().min(if public > 0 { public.min(SHRUNK) } else { SHRUNK })];
    let cases = sessions::run(sessions, shrunk, |session, seed| Ok((seed, explain(lab, session, seed, false)?)), |_| false)?;
    let session = &mut sessions[0];
    let mut shown = cases.into_iter().min_by_key(|(_, case)| (case.steps(), case.lanes.len()));
    if for_page || (shown.is_none() && (settings.record == Record::Calls || settings.seed.is_some())) {
        let seed = shown.map_or(seeds[0], |(seed, _)| seed);
        let case = explain(lab, session, seed, for_page)?;
        let printed = case.path.frames.iter().flat_map(|frame| &frame.calls).any(|call| !call.printed.is_empty());
        shown = (printed || settings.record != Record::Printed).then_some((seed, case));
    }
    session.verify()?;
    let result = |(at, (rule, seeds)): (usize, (Rule, Vec<u64>))| RuleResult {
        rule,
        failed_seeds: seeds.len(),
        points: lab.points.map(|points| points[at]),
    };
    let (seed, case) = shown.unzip();
    Ok(Verdict {
        seeds: seeds.len(),
        rules: failures.into_iter().enumerate().map(result).collect(),
        seed,
        case,
        ..Verdict::of(lab)
    })
}

/// A seed's case with the program's debug output.
fn explain(lab: &Lab, session: &mut Session, seed: u64, with_branches: bool) -> Result<Case> {
    let mut case = lab.simulation.explain(session, seed, with_branches)?;
    for call in case.path.frames.iter_mut().flat_map(|frame| &mut frame.calls) {
        call.printed += &session.printed(call.function, &call.input);
    }
    Ok(case)
}

impl Verdict {
    fn of(lab: &Lab) -> Self {
        Self { lab: lab.number, max_points: lab.points.map_or(MAX_POINTS, |points| points.iter().sum()), ..Self::default() }
    }

    pub fn undecided(lab: &Lab, problem: String) -> Self {
        Self { problem: Some(problem), ..Self::of(lab) }
    }

    fn broken(&self) -> Option<Rule> {
        self.rules.iter().find(|result| result.failed_seeds > 0).map(|result| result.rule)
    }

    pub fn score(&self) -> (Outcome, usize) {
        let kept = |result: &RuleResult| result.points.map(|points| if result.failed_seeds == 0 { points } else { 0 });
        let by_rule: Option<usize> = self.rules.iter().map(kept).sum();
        match self.broken().map(|rule| rule.kind) {
            _ if self.problem.is_some() => (Outcome::Undecided, 0),
            Some(Kind::Safety) => (Outcome::Wrong, by_rule.unwrap_or(0)),
            Some(Kind::Liveness) => (Outcome::Wrong, by_rule.unwrap_or(SAFE_POINTS)),
            None => (Outcome::Right, self.max_points),
        }
    }

    pub fn headline(&self) -> Line {
        let (word, reason) = match (&self.problem, self.broken()) {
            (Some(problem), _) => ("UNDECIDED", format!("Not graded: {}", problem.lines().next().unwrap_or_default())),
            (None, Some(rule)) => ("FAIL", format!("Broken rule: {}", rule.text)),
            (None, None) if self.seeds == 1 => ("PASS", "All rules hold for this one seed".into()),
            (None, None) => ("PASS", format!("All rules hold for {} seeds", self.seeds)),
        };
        let left = if self.left_processes { " Your program left processes behind; they were killed." } else { "" };
        let (outcome, points) = self.score();
        let rest = format!(", {points} of {} points. {}.{left}", self.max_points, printable(&reason));
        Style::Bold.of(format!("Lab {}: ", self.lab)).with(outcome.style(), word).plain(rest)
    }

    pub fn text(&self) -> Text {
        let mut text = Text::from(self.headline());
        self.problem.iter().flat_map(|problem| problem.lines().skip(1)).for_each(|line| text.append(plain(line)));
        let mut lines = Text::default();
        let mut rows = Vec::new();
        let width = self.rules.iter().map(|result| result.rule.text.len()).max().unwrap_or(0);
        for RuleResult { rule, failed_seeds, points } in &self.rules {
            let result: String = match failed_seeds {
                // Runs end at a broken safety rule, so the other rules were not fully tested.
                0 if self.broken().is_some_and(|rule| rule.kind == Kind::Safety) => "ok so far".into(),
                0 => "ok".into(),
                _ => format!("FAIL in {failed_seeds} of {} seeds", self.seeds),
            };
            let worth = points.map(|points| format!(" ({} of {points})", if *failed_seeds == 0 { points } else { 0 }));
            let result = if *failed_seeds == 0 { Style::Good } else { Style::Bad }.of(result + &worth.unwrap_or_default());
            let kind = if rule.kind == Kind::Safety { "safety" } else { "liveness" };
            lines.push(Line::from(format!("  {kind:10}{:width$}   ", rule.text)).then(result.clone()));
            rows.push([Style::Dim.of(format!("  {kind}")), Line::from(rule.text), result]);
        }
        if !rows.is_empty() {
            text.append(Text::either(lines, Text::table(["  KIND", "RULE", "RESULT"], rows, 2)));
        }
        self.case.iter().flat_map(steps::describe).for_each(|line| text.append(plain(&line)));
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_seeds_are_added_to_the_public_ones() {
        let lab = &crate::catalog::LABS[0];
        let seeds = |count| Settings { count, secret: Some(7), ..Settings::default() }.seeds(lab);
        assert_eq!(seeds(None)[..200], Settings::default().seeds(lab));
        assert!(seeds(None)[200..].iter().all(|seed| *seed > 200));
        assert_eq!((seeds(None).len(), seeds(Some(2000)).len()), (400, 2200));
    }
}
