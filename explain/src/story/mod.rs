//! `story`: what happened to an object, from the observer's record.
//!
//! | what | where |
//! |---|---|
//! | versions and steps of the newest object with a name | `timeline.rs` |
//! | the first sentence: state, cause, what comes next | `sentence.rs` |
//! | where the time went | `bar.rs` |
//! | the steps as lines | `lines.rs` |
//! | output for terminals and browsers | `text.rs`, `html.rs` with `templates/` |

mod bar;
mod html;
mod lines;
mod sentence;
mod text;
mod timeline;

use jiff::Zoned;
use serde::Serialize;
use serde_json::Value;

use crate::time::clock;
pub use sentence::Sentence;
pub use timeline::{Recorded, Timeline};

/// What happened to an object; serialized, this is `story -o json`. Times are in microseconds.
#[derive(Debug, Serialize)]
pub struct Story {
    object: String,
    pub sentence: Sentence,
    /// Unix time of the request that created the object.
    began_us: i64,
    segments: Vec<bar::Segment>,
    lines: Vec<lines::Line>,
    /// `began_us` as a time of day.
    #[serde(skip)]
    began: String,
    /// One line per step, for the page.
    #[serde(skip)]
    steps: Vec<lines::Line>,
}

/// Which steps get a line.
#[derive(Debug, Clone, Copy, Default)]
pub struct Filter {
    /// Also repeats, store commits and routine status updates.
    pub all: bool,
    /// Only steps that began after this Unix time, and no time bar; for `--follow`.
    pub after_us: Option<i64>,
}

impl Story {
    /// `object` is `pod default/web`. `node` is the newest state of the pod's node, or null.
    pub fn new(object: &str, timeline: &Timeline, node: &Value, now: &Zoned, filter: Filter) -> Self {
        let until_us = bar::until(timeline, now.timestamp().as_microsecond());
        Self {
            object: object.to_owned(),
            sentence: sentence::sentence(object, timeline, node, now),
            began_us: timeline.began_us,
            segments: if filter.after_us.is_none() { bar::segments(timeline, until_us) } else { Vec::new() },
            lines: lines::lines(timeline, filter.all, filter.after_us),
            began: clock(timeline.began_us, now.time_zone()),
            steps: lines::lines(timeline, true, filter.after_us),
        }
    }

    /// The Unix time at which the newest step with a line began.
    pub fn newest_us(&self) -> Option<i64> {
        self.lines.iter().map(|line| self.began_us + line.last_us).max()
    }

    /// For a terminal.
    pub fn text(&self) -> String {
        text::render(&self.sentence, &self.began, &self.segments, &self.lines)
    }

    /// One page that needs no network.
    pub fn html(&self) -> askama::Result<String> {
        html::render(&self.object, &self.sentence, &self.began, &self.segments, &self.steps, &self.lines)
    }
}
