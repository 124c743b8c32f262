//! A container that does not work, with the lines that may tell why. Rules that read output start here, so that each finds its
//! cause whether the container cannot start, exits, is killed by a probe, stays unready, or is ready and keeps logging errors.

use std::sync::Arc;

use super::container::{Container, Exit, Role};
use super::finding::{Finding, Severity};
use super::settings;
use super::traffic::{calls, serving};
use crate::log::Log;
use crate::upstream;

/// Seconds after its start in which the errors of a program may still pass by themselves.
pub const STARTING: i64 = 30;
/// Errors from which a ready container keeps failing.
const REPEATED: usize = 3;

pub struct Trouble<'a> {
    /// `container app keeps failing with exit code 1`
    pub symptom: String,
    /// `None` if it is about the running instance, or about a start that failed.
    pub exit: Option<Exit<'a>>,
    /// The most telling first.
    pub lines: Vec<String>,
    pub log: Arc<Log>,
    pub is_starting: bool,
    /// Its errors are about single requests, and the others succeed.
    pub is_passing: bool,
}

pub fn owned(lines: Vec<&str>) -> Vec<String> {
    lines.into_iter().map(str::to_owned).collect()
}

/// A server that refuses some requests and serves most, or a client of which a server refuses only some.
fn is_about_single_requests(container: &Container, log: &Log, errors: &[String]) -> bool {
    let Container { cx, pod, .. } = *container;
    // Failed calls before the last refusal are retries from its start.
    let is_current = |(index, line): &(usize, &String)| *index == 0 || !upstream::is_network_error(line);
    let Some(statuses) = errors
        .iter()
        .enumerate()
        .filter(is_current)
        .map(|(_, line)| upstream::refusal_status(line))
        .collect::<Option<Vec<u16>>>()
    else {
        let is_own = |line: &String| upstream::is_network_error(line) || upstream::is_refused_login(line);
        let serving = serving::of(container);
        return serving.is_well() && serving.refuses_some() && !errors.iter().any(is_own);
    };
    let address = text!(pod, Pod.status.pod_ip);
    let has_served_it = |server: Container| {
        let log = server.log(None);
        let names_clients = log.responses().any(|(line, _)| !settings::positions(line, address).is_empty());
        let own = log.responses().filter(|(line, _)| !names_clients || !settings::positions(line, address).is_empty());
        own.take(10).any(|(_, status)| status < 400)
    };
    let is_usual = statuses.iter().all(|status| matches!(status, 404 | 409 | 429));
    let is_mostly_quiet = 2 * log.last_messages().filter(|(_, is_failure)| *is_failure).count() <= log.last_messages().count();
    let servers = calls::servers(cx, pod);
    is_usual && is_mostly_quiet || servers.into_iter().flat_map(|server| Container::all(cx, server)).any(has_served_it)
}

impl<'a> Trouble<'a> {
    pub fn of(container: &Container<'a>) -> Option<Self> {
        if let Some(error) = container.start_error() {
            let lines = vec![upstream::runtime_error(error).to_owned()];
            return Some(Self {
                symptom: format!("{container} cannot start"),
                exit: None,
                lines,
                log: Arc::default(),
                is_starting: false,
                is_passing: false,
            });
        }
        match container.exit() {
            Some(exit) if !container.has_recovered(&exit) => Self::ended(container, exit),
            exit => Self::running(container).or_else(|| Self::ended(container, exit?)),
        }
    }

    fn ended(container: &Container<'a>, exit: Exit<'a>) -> Option<Self> {
        if matches!(exit.reason, "OOMKilled" | "ContainerStatusUnknown") {
            return None;
        }
        let log = container.log(Some(&exit));
        let probe = container.killing_probe(&exit);
        // The program did not choose to fail, so an error that it went on from explains nothing.
        let has_given_up = exit.code == 0 && probe.is_none() && log.ends_with_complaint();
        if (probe.is_some() || matches!(exit.code, 0 | 137 | 143)) && !log.is_stuck() && !has_given_up {
            return None;
        }
        let symptom = match probe {
            Some(kind) => format!("{container} was killed by its {kind} probe"),
            None if exit.code == 0 => format!("{container} finishes with exit code 0"),
            None => format!("{container} {}", container.failed(&exit)),
        };
        let lines = owned([log.final_errors(), Log::new(exit.message, 0).final_errors()].concat());
        Some(Self { symptom, exit: Some(exit), lines, log, is_starting: false, is_passing: false })
    }

    fn running(container: &Container<'a>) -> Option<Self> {
        let since = container.running_since().filter(|_| !container.pod.is_terminating())?;
        let log = container.log(None);
        let errors = log.errors()?;
        let is_stuck = errors.is_last && !container.is_ready();
        if !(is_stuck || errors.is_ongoing && errors.times >= REPEATED) {
            return None;
        }
        let state = match container.role {
            Role::Init => "does not finish",
            _ if container.is_ready() => "keeps logging errors",
            _ => "is not ready",
        };
        let until = if is_stuck { container.cx.now_us() } else { errors.last_us };
        let is_starting = until - since < STARTING * 1_000_000;
        let lines = owned(errors.lines);
        let is_passing = container.is_ready() && is_about_single_requests(container, &log, &lines);
        Some(Self { symptom: format!("{container} {state}"), exit: None, lines, log, is_starting, is_passing })
    }

    /// The trouble with the first of its lines that fits.
    pub fn said(container: &Container<'a>, fits: impl Fn(&str) -> bool) -> Option<(Self, String)> {
        let trouble = Self::of(container)?;
        let line = trouble.lines.iter().find(|line| fits(line))?.clone();
        Some((trouble, line))
    }

    /// `; its output says "…"`, for a finding that does not rest on the output. Empty if that has no current error.
    pub fn clause(container: &Container<'a>) -> String {
        let said = Self::said(container, |_| true);
        said.map(|(trouble, line)| format!("; its output says {}", trouble.log.quote(&line))).unwrap_or_default()
    }

    /// Adds the exit and the output to a finding, and lowers it if the container has recovered or is only starting.
    pub fn explained(&self, container: &Container, finding: Finding) -> Finding {
        match &self.exit {
            Some(exit) => container.exited(exit, finding),
            None => Finding { output: self.log.excerpt(self.lines.first().map(String::as_str)), ..finding }
                .lowered(self.is_starting, Severity::InProgress)
                .lowered(self.is_passing, Severity::Note),
        }
    }

    /// The finding for a likely reason of a line.
    pub fn because(&self, container: &Container, line: &str, reason: &str) -> Finding {
        let finding = problem!("{}, probably because {reason}; its output says {}", self.symptom, self.log.quote(line));
        self.explained(container, finding.likely())
    }
}
