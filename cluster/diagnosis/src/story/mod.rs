//! `story`: what happened to an object, from the observer's record.
//!
//! | what | where |
//! |---|---|
//! | the first sentence: state and cause | the diagnosis, `why/` |
//! | where the time went | `bar.rs` |
//! | the steps as lines | `lines.rs` |
//! | a pod's steps with a sentence each, which the page plays | `scenes.rs` |
//! | output for terminals and browsers | `text.rs`, `html.rs` with `templates/` |

mod bar;
mod html;
mod lines;
mod scenes;
mod text;

use jiff::Zoned;
use serde::Serialize;

use crate::content::Content;
use crate::time::{clock, span};
use crate::timeline::Timeline;
use crate::why::{Diagnosis, Finding, Verdict};

/// What happened to an object; serialized, this is `story -o json`. Times are in microseconds.
#[derive(Debug, Serialize)]
pub struct Story {
    object: String,
    pub sentence: String,
    verdict: Verdict,
    findings: Vec<Finding>,
    /// The start of `sentence`, before the cause.
    #[serde(skip)]
    lead: String,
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

/// `Story` in `addons/web/page/src/protocol.ts`.
#[derive(Debug, Serialize)]
pub struct Playback {
    sentence: String,
    remedies: Vec<String>,
    output: Vec<String>,
    totals: Vec<Total>,
    pub scenes: Vec<scenes::Scene>,
}

#[derive(Debug, Serialize)]
struct Total {
    label: &'static str,
    took: String,
    share: f64,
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
    pub fn new(diagnosis: Diagnosis, timeline: &Timeline, now: &Zoned, filter: Filter) -> Self {
        let until_us = bar::until(timeline, now.timestamp().as_microsecond());
        let Diagnosis { object, mut sentence, verdict, findings, lead, .. } = diagnosis;
        if let Some(ready_us) = timeline.first(Content::is_ready).filter(|_| {
            object.kind == "pod" && findings.is_empty() && verdict == Verdict::NoProblemFound && timeline.object().is_ready()
        }) {
            sentence = format!("{lead}; it first became ready {} after its creation.", span(ready_us - timeline.began_us));
        }
        Self {
            object: object.to_string(),
            sentence,
            verdict,
            findings,
            lead,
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
    pub fn text(&self) -> balsa_terminal::Text {
        text::render(self.verdict.headline(&self.lead, &self.sentence), &self.began, &self.segments, &self.lines)
    }

    /// A pod's story for the web page.
    pub fn playback(self, timeline: &Timeline) -> Playback {
        let first = self.findings.into_iter().next().unwrap_or_default();
        let whole = self.segments.iter().map(|segment| segment.took_us).sum::<i64>().max(1) as f64;
        let total =
            |(activity, us): (bar::Activity, i64)| Total { label: activity.label(), took: span(us), share: us as f64 / whole };
        let totals = if bar::is_informative(&self.segments) { bar::totals(&self.segments) } else { Vec::new() };
        Playback {
            sentence: self.sentence,
            remedies: first.remedies,
            output: first.output,
            totals: totals.into_iter().map(total).filter(|total| total.share >= 0.01).collect(),
            scenes: scenes::scenes(timeline),
        }
    }

    /// One page that needs no network.
    pub fn html(&self) -> askama::Result<String> {
        html::render(self)
    }
}
