//! The steps of a story as lines: what says nothing new is left out, and repeats are one line. Pure.

use std::collections::BTreeMap;

use balsa_proto::observer::Step;

use super::bar;
use super::life::Life;

/// Events that say what a step says too, with its duration.
const REPEATED: [&str; 8] =
    ["Scheduled", "Pulled", "Created", "Started", "FailedScheduling", "Killing", "FailedMount", "FailedCreatePodSandBox"];

/// One line of a story, or several steps that say the same.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Line {
    /// When the first one began: microseconds since the object's creation was asked for.
    pub at_us: i64,
    /// How long it took.
    pub took_us: i64,
    /// Who did it.
    pub process: String,
    /// What was done.
    pub what: String,
    /// The result.
    pub result: String,
    /// Whether it failed.
    pub failed: bool,
    /// How often it happened.
    pub times: usize,
    /// When the last one began.
    pub last_us: i64,
    /// More of the result, such as the verdict on each node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<String>,
}

/// Whether a step says something that others do not.
fn is_telling(step: &Step) -> bool {
    match step.stage.as_str() {
        "commit" | "write" | "remove" => false,
        "event" => !REPEATED.contains(&step.text.split(':').next().unwrap_or_default()),
        // Node agents and controllers write down what other steps say.
        "request" => step.failed || !step.text.starts_with("changed by system:"),
        _ => true,
    }
}

/// A result without its numbers: two that differ in them alone are the same for a person.
fn shape(text: &str) -> String {
    text.chars().filter(|character| !character.is_ascii_digit()).collect()
}

/// The lines of what began after a time, in the order in which they happened first.
pub fn lines(life: &Life, all: bool, after_us: i64) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    let mut known: BTreeMap<(String, String, bool, String), usize> = BTreeMap::new();
    for step in life.steps.iter().filter(|step| step.began_us > after_us && (all || is_telling(step))) {
        let stage = if step.stage == "event" { "event".to_owned() } else { bar::name(step) };
        let what = if step.part.is_empty() { stage } else { format!("{stage} ({})", step.part) };
        let at_us = step.began_us - life.began_us;
        let key = (step.process.clone(), what.clone(), step.failed, shape(&step.text));
        if !all && let Some(line) = known.get(&key).and_then(|index| lines.get_mut(*index)) {
            line.times += 1;
            line.last_us = at_us;
            // The newest numbers.
            line.result.clone_from(&step.text);
            line.details.clone_from(&step.details);
            continue;
        }
        known.insert(key, lines.len());
        lines.push(Line {
            at_us,
            took_us: step.took_us,
            process: step.process.clone(),
            what,
            result: step.text.clone(),
            failed: step.failed,
            times: 1,
            last_us: at_us,
            details: step.details.clone(),
        });
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeats_are_one_line() {
        let step = |stage: &str, began_us, text: &str| Step {
            stage: stage.to_owned(),
            began_us,
            text: text.to_owned(),
            ..Step::default()
        };
        let steps = vec![
            step("request", 0, "created by admin"),
            step("commit", 1, ""),
            step("run", 10, "exit code 1 after 2 s"),
            step("event", 11, "Pulled: already present"),
            step("event", 12, "BackOff: 10s"),
            step("run", 20, "exit code 1 after 3 s"),
            step("request", 21, "changed by system:node:node1 (pod is running)"),
        ];
        let life = Life { steps, ..Life::default() };
        let shown: Vec<(String, usize, i64)> =
            lines(&life, false, -1).into_iter().map(|line| (line.result, line.times, line.last_us)).collect();
        let expected = [("created by admin", 1, 0), ("exit code 1 after 3 s", 2, 20), ("BackOff: 10s", 1, 12)];
        assert_eq!(shown, expected.map(|(text, times, last)| (text.to_owned(), times, last)));
        assert_eq!(lines(&life, true, -1).len(), 7);
    }
}
