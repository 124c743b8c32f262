//! What happened to each pod during a run: its readiness, restarts and labels, and the logs of its containers. Pure.

use std::collections::{BTreeMap, VecDeque};

use balsa_api::pod::{is_ready, is_terminal};
use balsa_checks::record::Micros;
use balsa_rest::drain::full_name;
use k8s_openapi::api::core::v1::Pod;
use serde::Serialize;

use super::replicas::{containers, last_exit};

/// How much of the end of a container's log is kept.
const MAX_LOG: usize = 256 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum State {
    Ready,
    NotReady,
    Terminating,
    /// Deleted or finished.
    Gone,
}

/// The pods of one name: a StatefulSet's replacement continues the lane.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Lane {
    /// `namespace/name`
    pub pod: String,
    /// Each lasts until the next.
    pub states: Vec<(Micros, State)>,
    /// Restarts, replacements and changed labels.
    pub events: Vec<(Micros, String)>,
    #[serde(skip)]
    pub logs: Vec<Log>,
    #[serde(skip)]
    last: Option<Pod>,
}

/// The output of one run of a container.
#[derive(Debug, Clone, Default)]
pub struct Log {
    pub title: String,
    end: VecDeque<u8>,
    is_cut: bool,
}

impl Log {
    pub fn new(title: String) -> Self {
        Self { title, ..Self::default() }
    }

    pub fn append(&mut self, bytes: &[u8]) {
        self.end.extend(bytes);
        self.is_cut |= self.end.len() > MAX_LOG;
        self.end.drain(..self.end.len().saturating_sub(MAX_LOG));
    }

    /// Its title, and at most this many of its last lines.
    pub fn text(&self, most: usize) -> String {
        let bytes = Vec::from(self.end.clone());
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.lines().collect();
        let cut = if self.is_cut || lines.len() > most { " (the end)" } else { "" };
        let shown = lines[lines.len().saturating_sub(most)..].iter().flat_map(|line| [*line, "\n"]);
        format!("== {}{cut}\n{}", self.title, shown.collect::<String>())
    }
}

fn changes(old: &Pod, new: &Pod) -> Vec<String> {
    let mut changes = Vec::new();
    if old.metadata.uid != new.metadata.uid {
        changes.push("replaced".to_owned());
    }
    for container in containers(new) {
        if containers(old).any(|old| old.name == container.name && old.restart_count < container.restart_count) {
            let code = last_exit(container).map(|exit| format!(" (exit {})", exit.exit_code)).unwrap_or_default();
            changes.push(format!("restart of {}{code}", container.name));
        }
    }
    let before = old.metadata.labels.clone().unwrap_or_default();
    let after = new.metadata.labels.clone().unwrap_or_default();
    changes
        .extend(after.iter().filter(|(key, value)| before.get(*key) != Some(value)).map(|(key, value)| format!("{key}={value}")));
    changes.extend(before.keys().filter(|key| !after.contains_key(*key)).map(|key| format!("label {key} removed")));
    changes
}

impl Lane {
    fn note(&mut self, at: Micros, pod: Option<&Pod>) {
        let state = match pod.filter(|pod| !is_terminal(pod)) {
            None => State::Gone,
            Some(pod) if pod.metadata.deletion_timestamp.is_some() => State::Terminating,
            Some(pod) if is_ready(pod) => State::Ready,
            Some(_) => State::NotReady,
        };
        if self.states.last().is_none_or(|(_, last)| *last != state) {
            self.states.push((at, state));
        }
        if let Some(pod) = pod
            && let Some(old) = self.last.replace(pod.clone())
        {
            self.events.extend(changes(&old, pod).into_iter().map(|change| (at, change)));
        }
    }

    pub fn has_changed(&self) -> bool {
        self.states.len() > 1 || !self.events.is_empty()
    }
}

/// Adds a look at all pods to the lanes, which are kept by `namespace/name`.
pub fn note(lanes: &mut BTreeMap<String, Lane>, at: Micros, pods: &[Pod]) {
    let pods: BTreeMap<String, &Pod> = pods.iter().map(|pod| (full_name(pod), pod)).collect();
    for (name, _) in pods.iter().filter(|(_, pod)| !is_terminal(pod)) {
        lanes.entry(name.clone()).or_insert_with(|| Lane { pod: name.clone(), ..Lane::default() });
    }
    for (name, lane) in lanes {
        lane.note(at, pods.get(name).copied());
    }
}

#[cfg(test)]
mod tests {
    use super::super::replicas::tests::pod;
    use super::*;

    #[test]
    fn a_lane_has_restarts_labels_and_replacements() {
        let mut promoted = pod(1, 137);
        promoted.metadata.labels = Some([("role".to_owned(), "primary".to_owned())].into());
        let mut replacement = pod(0, 0);
        replacement.metadata.uid = Some("2".into());
        let mut lanes = BTreeMap::new();
        for (at, pods) in (0..).zip([vec![pod(0, 0)], vec![promoted], vec![], vec![replacement]]) {
            note(&mut lanes, at, &pods);
        }
        let lane = &lanes["a/db-0"];
        assert_eq!(lane.states, [(0, State::Ready), (2, State::Gone), (3, State::Ready)]);
        let events: Vec<&str> = lane.events.iter().map(|(_, text)| text.as_str()).collect();
        assert_eq!(events, ["restart of c (exit 137)", "role=primary", "replaced", "label role removed"]);
    }

    #[test]
    fn a_long_log_keeps_its_end() {
        let mut log = Log::new("c".into());
        log.append(&vec![b'x'; MAX_LOG]);
        log.append(b"\nlast\n");
        assert_eq!(log.end.len(), MAX_LOG);
        assert_eq!(log.text(1), "== c (the end)\nlast\n");
    }
}
