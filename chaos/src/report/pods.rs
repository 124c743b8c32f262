//! Which of the application's pods a report shows, and the files with their logs and stories. Pure.

use super::Report;
use crate::application::lanes::Lane;
use crate::nemesis::Injection;

/// How many pods get a lane in the timeline and a row on the page; `result.json` has all.
const MAX_SHOWN: usize = 30;
/// Each story takes several requests to the observer.
const MAX_STORIES: usize = 10;

pub fn story_file(pod: &str) -> String {
    format!("story-{}.html", pod.replace('/', "_"))
}

pub fn log_file(pod: &str) -> String {
    format!("log-{}.txt", pod.replace('/', "_"))
}

/// At most this many lines of each of its containers.
pub fn log(lane: &Lane, lines: usize) -> String {
    lane.logs.iter().map(|log| log.text(lines)).collect()
}

impl Report {
    /// The faults that hit a pod.
    pub(super) fn hits<'a>(&'a self, lane: &'a Lane) -> impl Iterator<Item = &'a Injection> {
        self.injections().filter(|fault| fault.victims.contains(&lane.pod))
    }

    fn is_involved(&self, lane: &Lane) -> bool {
        lane.has_changed() || self.hits(lane).next().is_some()
    }

    /// In the order of their appearance. Of too many, those of counterexamples are kept, then those to which something happened.
    pub(super) fn shown_pods(&self) -> Vec<&Lane> {
        let blamed = |lane: &Lane| self.counterexamples().any(|(_, example)| example.pods.contains(&lane.pod));
        let mut lanes: Vec<&Lane> = self.pods.iter().collect();
        lanes.sort_by_key(|lane| (!blamed(lane), !self.is_involved(lane)));
        lanes.truncate(MAX_SHOWN);
        lanes.sort_by_key(|lane| (lane.states.first().map(|(at, _)| *at), &lane.pod));
        lanes
    }

    /// The pods that get a story although no counterexample names them, victims first.
    pub(super) fn involved_pods(&self) -> impl Iterator<Item = String> {
        let mut lanes: Vec<&Lane> = self.pods.iter().filter(|lane| self.is_involved(lane)).collect();
        lanes.sort_by_key(|lane| self.hits(lane).next().is_none());
        lanes.into_iter().take(MAX_STORIES).map(|lane| lane.pod.clone())
    }
}
