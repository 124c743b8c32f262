//! The values of `templates/story.html`, which escapes them: the sentence, where the time went, a lane per process, the steps.

use askama::Template;

use super::bar::{Activity, Segment, totals};
use super::lines::Line;
use super::sentence::Sentence;
use crate::time::span;

/// Activities that the key names; there are as many neutral colours.
const NAMED: usize = 8;
/// Steps that are drawn in the lanes, the first ones: a page stays small.
const DRAWN: usize = 2000;

#[derive(Template)]
#[template(path = "story.html")]
struct Page<'a> {
    object: &'a str,
    sentence: &'a Sentence,
    began: &'a str,
    segments: &'a [Segment],
    lines: &'a [Line],
    totals: Vec<(Activity, i64)>,
    /// Processes in the order of their first step.
    lanes: Vec<(&'a str, Vec<&'a Line>)>,
    bar_us: i64,
    lanes_us: i64,
}

/// The CSS class of a state. Green, orange and red are reserved for these.
fn state_class(activity: Activity) -> Option<&'static str> {
    match activity {
        Activity::Unknown => Some("unknown"),
        Activity::Ready => Some("ready"),
        Activity::NotReady => Some("unready"),
        Activity::BackOff | Activity::Unschedulable => Some("blocked"),
        _ => None,
    }
}

impl Page<'_> {
    /// Other activities are coloured by their rank in `totals`.
    fn class(&self, activity: &Activity) -> String {
        let rank = self.totals.iter().filter(|(known, _)| state_class(*known).is_none()).position(|(known, _)| known == activity);
        state_class(*activity).map_or_else(|| format!("c{}", rank.unwrap_or(NAMED).min(NAMED - 1)), str::to_owned)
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

pub fn render(
    object: &str,
    sentence: &Sentence,
    began: &str,
    segments: &[Segment],
    steps: &[Line],
    lines: &[Line],
) -> askama::Result<String> {
    let bar_us = segments.iter().map(|segment| segment.took_us).sum();
    let (mut lanes, mut lanes_us) = (Vec::<(&str, Vec<&Line>)>::new(), i64::max(bar_us, 1));
    for step in steps.iter().take(DRAWN) {
        lanes_us = lanes_us.max(step.at_us + step.took_us);
        match lanes.iter_mut().find(|(process, _)| *process == step.process) {
            Some((_, lane)) => lane.push(step),
            None => lanes.push((&step.process, vec![step])),
        }
    }
    Page { object, sentence, began, segments, lines, totals: totals(segments), lanes, bar_us, lanes_us }.render()
}
