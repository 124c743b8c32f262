//! `--shrink`: replays a failed experiment with fewer faults, each time on a new clone.

use anyhow::{Context as _, Result, ensure};
use balsa_checks::{Verdict, counted};

use super::groups::Group;
use super::shrink;
use crate::application::{Observed, Trace};
use crate::clones::Clones;
use crate::experiment::Experiment;
use crate::report::{self, Report};
use crate::session::{Done, Session};
use crate::terminal::{progress, verbatim};
use crate::values::shell_word;

/// How often the shortest experiment is tried in all.
const TRIES: usize = 3;

/// What a replay must show to count as the same failure.
#[derive(PartialEq, Eq)]
struct Failure {
    check: String,
    symptom: Symptom,
}

/// One history check can fail in each of these ways. The gravest comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Symptom {
    LostWrites,
    WrongAnswer,
    Other,
}

fn failures(report: &Report) -> impl Iterator<Item = Failure> {
    report.findings.iter().filter(|finding| finding.verdict() == Verdict::Fail).map(|finding| {
        let symptom = match report.application.iter().find(|observed| observed.check == finding.check) {
            Some(Observed { trace: Trace::History(history), .. }) if !history.lost().is_empty() => Symptom::LostWrites,
            Some(Observed { trace: Trace::History(_), is_late: false, .. }) => Symptom::WrongAnswer,
            _ => Symptom::Other,
        };
        Failure { check: finding.check.clone(), symptom }
    })
}

enum Outcome {
    /// With the experiment that failed, and whether its faults had to be moved to other pods.
    Failed(Box<Experiment>, bool),
    Passed,
    /// It could not be judged, or failed in another way.
    Other,
}

struct Replayer<'a> {
    session: &'a Session<'a>,
    clones: &'a Clones<'a>,
    groups: &'a [Group],
    original: &'a Done,
    failure: Failure,
    replays: usize,
}

impl Replayer<'_> {
    /// One try. The rotations share a clone, since another clone could give the role to yet another pod.
    fn attempt(&mut self, experiment: &Experiment) -> Result<Outcome> {
        ensure!(!self.session.is_interrupted(), "interrupted");
        let cluster = self.clones.fresh(self.session.runtime)?;
        let mut outcome = Outcome::Passed;
        for (step, moved) in shrink::rotations(experiment, self.groups).into_iter().enumerate() {
            self.replays += 1;
            let name = format!("{}/replay-{}", self.original.experiment.name, self.replays);
            let experiment = Experiment { name, ..moved.clone() }.written()?;
            let faults = counted(experiment.faults.len(), "fault");
            let Done { report, headline, .. } = self.session.run_with_retries(&cluster, experiment, self.original.seed, false)?;
            ensure!(!self.session.is_interrupted(), "interrupted");
            progress(format_args!("replay {} with {faults}: {}: {headline}\n", self.replays, report.verdict));
            if failures(&report).any(|failure| failure == self.failure) {
                return Ok(Outcome::Failed(moved.into(), step > 0));
            }
            match report.verdict {
                Verdict::Pass => {}
                Verdict::Unknown => outcome = Outcome::Other,
                Verdict::Fail => return Ok(Outcome::Other),
            }
        }
        Ok(outcome)
    }

    /// `None` after an error. What was found until then is still worth printing.
    fn attempt_or_stop(&mut self, experiment: &Experiment) -> Option<Outcome> {
        self.attempt(experiment).inspect_err(|error| progress(format_args!("cannot replay: {error:#}"))).ok()
    }
}

/// The lines about the tries of the shortest experiment. Its first one has failed, and `later` are the others.
fn tally(later: &[Outcome], is_original: bool) -> Vec<String> {
    let count = |is_counted: fn(&&Outcome) -> bool| later.iter().filter(is_counted).count();
    let failed = 1 + count(|outcome| matches!(outcome, Outcome::Failed(..)));
    let moved = count(|outcome| matches!(outcome, Outcome::Failed(_, true)));
    let other = count(|outcome| matches!(outcome, Outcome::Other));
    let first = if is_original { ", counting the run itself" } else { "" };
    let mut lines = vec![format!("It failed in {failed} of {} tries{first}.", later.len() + 1)];
    if moved > 0 {
        lines.push(format!(
            "In {moved} of them its faults had to be moved to other replicas: `where` can target a pod by its role."
        ));
    }
    if other > 0 {
        lines.push(format!("{other} of the tries could not be judged, or failed in another way."));
    }
    lines
}

/// Prints and saves the shortest experiment that fails as `original` did. `groups` are those of a search.
pub fn shrink(session: &Session<'_>, clones: &Clones<'_>, groups: &[Group], original: &Done) -> Result<()> {
    let Done { experiment, report, seed, page, .. } = original;
    let failure = failures(report).min_by_key(|failure| failure.symptom).context("no check has failed")?;
    progress(format_args!("shrinking {}: replays on clones, with fewer faults; Ctrl-C prints the best so far", experiment.name));
    let mut replayer = Replayer { session, clones, groups, original, failure, replays: 0 };
    let mut best = experiment.clone();
    let mut later = Vec::new();
    let mut repeats = false;
    while !repeats
        && later.len() + 1 < TRIES
        && let Some(outcome) = replayer.attempt_or_stop(experiment)
    {
        repeats = matches!(outcome, Outcome::Failed(..));
        later.push(outcome);
    }
    let mut undecided = 0;
    let (kept, is_complete) = shrink::reduce(experiment.faults.len(), shrink::MAX_SUBSETS, |kept| {
        // If the whole does not fail on a clone, its subsets would only take time.
        if !repeats {
            return None;
        }
        match replayer.attempt_or_stop(&shrink::subset(experiment, kept))? {
            Outcome::Failed(smaller, _) => {
                best = *smaller;
                later.clear();
                return Some(true);
            }
            Outcome::Passed => {}
            Outcome::Other => undecided += 1,
        }
        Some(false)
    });
    later.extend((later.len() + 1..TRIES).map_while(|_| replayer.attempt_or_stop(&best)));

    let faults = counted(experiment.faults.len(), "fault");
    let mut lines =
        vec![format!("The shortest experiment that failed {:?} has {} of {faults}.", replayer.failure.check, kept.len())];
    lines.extend(tally(&later, kept.len() == experiment.faults.len()));
    if kept.len() > 1 && (!is_complete || undecided > 0) {
        lines.push("Fewer faults may do: not every subset was tried and judged.".to_owned());
    }
    let text = String::from_iter(lines.iter().map(|line| format!("# {line}\n"))) + &best.to_yaml()?;
    let file = page.with_file_name("shortest.yaml");
    report::write(&file, &text)?;
    let command = clones.source.hint(&format!("chaos run {} --seed {seed} --clone", shell_word(&file.to_string_lossy())));
    session.print(verbatim(&format!("{text}\nrepeat: {command}")));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_failure_is_counted() {
        let lines = tally(&[Outcome::Other, Outcome::Passed, Outcome::Failed(Box::default(), true)], false);
        assert_eq!(lines[0], "It failed in 2 of 4 tries.");
        assert!(lines[1].starts_with("In 1 of them") && lines[2].starts_with("1 of the tries"), "{lines:?}");
    }
}
