//! The steps of a story as lines: redundant steps are left out, and repeats share a line.

use std::collections::BTreeMap;

use balsa_proto::observer::{Step, Verb};
use balsa_proto::steps::Stage;
use serde::Serialize;

use super::bar::Activity;
use crate::time::span;
use crate::timeline::Timeline;

/// Reasons of Events that duplicate a step.
const DUPLICATED: [&str; 8] =
    ["Scheduled", "Pulled", "Created", "Started", "FailedScheduling", "Killing", "FailedMount", "FailedCreatePodSandBox"];

/// One step, or several that differ only in numbers. Times are microseconds since the object's creation was requested.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Line {
    /// When the first one began.
    pub at_us: i64,
    /// How long the first one took.
    pub took_us: i64,
    pub process: String,
    /// The activity's JSON name, with the container.
    what: String,
    pub result: String,
    pub failed: bool,
    pub times: usize,
    /// When the last one began.
    pub last_us: i64,
    /// More of the result, such as the scheduler's verdict on each node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<String>,
    /// Of a container that failed: the last lines of its log.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    exit_code: Option<i32>,
    stage: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    container: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    verb: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    user: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    reason: String,
    #[serde(skip)]
    pub activity: Activity,
}

fn with_container(name: &str, container: &str) -> String {
    if container.is_empty() { name.to_owned() } else { format!("{name} ({container})") }
}

impl Line {
    fn new(step: &Step, at_us: i64) -> Self {
        let activity = Activity::Step(step.stage());
        Self {
            at_us,
            took_us: step.took_us,
            process: step.process.clone(),
            what: with_container(activity.json_name(), &step.part),
            result: step.text.clone(),
            failed: step.failed,
            times: 1,
            last_us: at_us,
            details: step.details.clone(),
            output: crate::log::excerpt(&step.output),
            exit_code: step.exit_code,
            stage: step.stage().name(),
            container: step.part.clone(),
            verb: step.verb().name(),
            user: step.user.clone(),
            reason: step.reason.clone(),
            activity,
        }
    }

    /// `start container (web)`
    pub fn label(&self) -> String {
        with_container(self.activity.label(), &self.container)
    }

    /// The duration; empty for a step without one, such as an Event.
    pub fn took(&self) -> String {
        if self.took_us > 0 && self.stage != Stage::Event.name() { span(self.took_us) } else { String::new() }
    }
}

/// Whether other steps already show what this one does.
pub fn is_redundant(step: &Step) -> bool {
    match step.stage() {
        Stage::Commit | Stage::Write | Stage::Remove => true,
        Stage::Event => DUPLICATED.contains(&step.reason.as_str()),
        // Status updates by node agents and controllers.
        _ => step.is_request(Verb::Update) && step.user.starts_with("system:"),
    }
}

/// The lines of the steps that began after a Unix time, in the order of their first occurrence.
pub fn lines(timeline: &Timeline, all: bool, after_us: Option<i64>) -> Vec<Line> {
    let mut lines: Vec<Line> = Vec::new();
    let mut index_of = BTreeMap::new();
    let is_shown = |step: &&Step| after_us.is_none_or(|after| step.began_us > after) && (all || !is_redundant(step));
    for step in timeline.steps.iter().filter(is_shown) {
        let at_us = step.began_us - timeline.began_us;
        let key = (
            &step.process,
            step.stage(),
            &step.part,
            step.failed,
            step.exit_code,
            step.text.replace(|c: char| c.is_ascii_digit(), ""),
        );
        match index_of.get(&key).filter(|_| !all).and_then(|index: &usize| lines.get_mut(*index)) {
            Some(line) => {
                *line = Line { at_us: line.at_us, took_us: line.took_us, times: line.times + 1, ..Line::new(step, at_us) }
            }
            None => {
                index_of.insert(key, lines.len());
                lines.push(Line::new(step, at_us));
            }
        }
    }
    lines
}
