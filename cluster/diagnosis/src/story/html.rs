//! The values of `templates/story.html`, which escapes them: the sentence, where the time went, a lane per process, the steps.

use askama::Template;
use balsa_proto::steps::Stage;

use super::Story;
use super::bar::{Activity, Segment, is_informative, totals};
use super::lines::Line;
use crate::time::span;

/// Activities that the key names.
const NAMED: usize = 8;
/// Steps that are drawn in the lanes, the first ones: a page stays small.
const DRAWN: usize = 2000;

#[derive(Template)]
#[template(path = "story.html")]
struct Page<'a> {
    object: &'a str,
    /// The sentence up to its cause, and the rest.
    lead: &'a str,
    cause: &'a str,
    is_problem: bool,
    has_bar: bool,
    began: &'a str,
    segments: &'a [Segment],
    lines: &'a [Line],
    totals: Vec<(Activity, i64)>,
    /// Processes in the order of their first step.
    lanes: Vec<(&'a str, Vec<&'a Line>)>,
    bar_us: i64,
    lanes_us: i64,
}

impl Page<'_> {
    /// The CSS class: an activity has the same colour on every page. Green, orange and red are reserved for states.
    fn class(&self, activity: &Activity) -> &'static str {
        match activity {
            Activity::Unknown => "unknown",
            Activity::Ready => "ready",
            Activity::NotReady => "unready",
            Activity::BackOff | Activity::Unschedulable | Activity::Step(Stage::Fault) => "blocked",
            Activity::Step(Stage::Request | Stage::Write | Stage::Commit) => "c0",
            Activity::Step(Stage::Schedule) | Activity::AwaitingScheduler => "c1",
            Activity::Step(Stage::Admit | Stage::Sandbox) => "c2",
            Activity::Step(Stage::Image | Stage::Volumes) => "c3",
            Activity::Step(Stage::Create | Stage::Start) => "c4",
            Activity::Step(Stage::Run) => "c5",
            Activity::Step(Stage::Probe | Stage::PostStart | Stage::PreStop) => "c6",
            Activity::Step(_) | Activity::Terminated => "c7",
        }
    }

    fn span(&self, us: &i64) -> String {
        span(*us)
    }

    /// Of the lanes' width.
    fn percent(&self, us: &i64) -> String {
        format!("{:.3}%", (*us).max(0) as f64 * 100.0 / self.lanes_us as f64)
    }

    fn others_us(&self) -> i64 {
        self.totals.iter().skip(NAMED).map(|(_, us)| us).sum()
    }

    fn ticks(&self) -> Vec<String> {
        (0..=4).map(|tick| span(self.lanes_us * tick / 4)).collect()
    }
}

pub fn render(story: &Story) -> askama::Result<String> {
    let Story { object, sentence, lead, began, segments, steps, lines, .. } = story;
    let bar_us = segments.iter().map(|segment| segment.took_us).sum();
    let (mut lanes, mut lanes_us) = (Vec::<(&str, Vec<&Line>)>::new(), i64::max(bar_us, 1));
    for step in steps.iter().take(DRAWN) {
        lanes_us = lanes_us.max(step.at_us + step.took_us);
        match lanes.iter_mut().find(|(process, _)| *process == step.process) {
            Some((_, lane)) => lane.push(step),
            None => lanes.push((&step.process, vec![step])),
        }
    }
    let (cause, is_problem, has_bar) = (&sentence[lead.len()..], story.verdict.needs_attention(), is_informative(segments));
    Page { object, lead, cause, is_problem, has_bar, began, segments, lines, totals: totals(segments), lanes, bar_us, lanes_us }
        .render()
}
