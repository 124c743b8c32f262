//! One container of a pod, as rules see it: its spec, its status, its last exit and its output.

use std::cell::OnceCell;
use std::fmt;
use std::sync::Arc;

use balsa_proto::observer::Step;
use balsa_proto::steps::Stage;
use k8s_openapi::api::core::v1;

use super::engine::Context;
use super::finding::{Finding, Severity};
use crate::facts::event_time;
use crate::log::Log;
use crate::object::Object;
use crate::time::age;
use crate::timeline::end;
use crate::upstream;
use crate::words::counted;

/// Seconds after which the exit of a container that runs again is no longer news.
const RECENT: i64 = 600;
/// Seconds that a restarted container has to run at least before it counts as recovered.
const RECOVERED: i64 = 10;
/// Seconds from which a run is too long to be part of a crash loop.
const LONG_RUN: i64 = 120;
/// Statuses have whole seconds, microseconds.
const ROUNDING: i64 = 2_000_000;
/// Recorded output of more lines or bytes may have lost its beginning.
const WHOLE_LINES: usize = 90;
const WHOLE_BYTES: usize = 2000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Init,
    Sidecar,
    App,
}

pub struct Container<'a> {
    pub cx: &'a Context<'a>,
    pub pod: &'a Object,
    pub spec: &'a v1::Container,
    pub status: &'a v1::ContainerStatus,
    pub role: Role,
    /// The output of the instance that ended, which many rules read.
    ended_log: OnceCell<Arc<Log>>,
}

/// How an instance of a container ended.
pub struct Exit<'a> {
    pub code: i64,
    pub reason: &'a str,
    pub message: &'a str,
    pub started_us: i64,
    pub finished_us: i64,
}

impl Exit<'_> {
    pub fn seconds(&self) -> i64 {
        (self.finished_us - self.started_us) / 1_000_000
    }

    /// Whether something at this time happened while the instance ran.
    pub fn includes(&self, at_us: i64) -> bool {
        (self.started_us - ROUNDING..=self.finished_us + ROUNDING).contains(&at_us)
    }
}

/// `init container setup`, with `of pod web` unless the user asked about that pod.
impl fmt::Display for Container<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = match self.role {
            Role::Init => "init container",
            Role::Sidecar => "sidecar container",
            Role::App => "container",
        };
        write!(f, "{role} {}", self.name())?;
        if self.cx.is_subject(self.pod) { Ok(()) } else { write!(f, " of {}", self.pod) }
    }
}

impl<'a> Container<'a> {
    /// Those that have a status, in the order in which they start.
    pub fn all(cx: &'a Context<'a>, pod: &'a Object) -> Vec<Self> {
        let inits = list!(pod, Pod.spec.init_containers).len();
        let container = |(index, spec): (usize, &'a v1::Container)| {
            let init_role = if balsa_api::pod::is_sidecar(spec) { Role::Sidecar } else { Role::Init };
            let role = if index < inits { init_role } else { Role::App };
            Some(Self {
                cx,
                pod,
                spec,
                status: pod.container_statuses().find(|status| status.name == spec.name)?,
                role,
                ended_log: OnceCell::new(),
            })
        };
        pod.containers().enumerate().filter_map(container).collect()
    }

    pub fn name(&self) -> &'a str {
        &self.spec.name
    }

    /// Marks a finding as the one for this container.
    pub fn claim(&self, finding: Finding) -> Finding {
        if finding.rule.is_empty() { finding.part(self.name()) } else { finding }
    }

    /// The reason for which it is waiting; empty if it is not.
    pub fn waiting(&self) -> &'a str {
        if self.pod.is_deleted { "" } else { text!(self.status.state.waiting.reason) }
    }

    /// When the running instance started.
    pub fn running_since(&self) -> Option<i64> {
        time!(self.status.state.running.started_at).filter(|_| !self.pod.is_deleted)
    }

    pub fn is_ready(&self) -> bool {
        self.status.ready
    }

    /// The newest Event about this container for which `select` has a result.
    pub fn event<T>(&self, reason: &str, select: impl Fn(i64, &'a str) -> Option<T>) -> Option<T> {
        let own = format!("{{{}}}", self.name());
        let mut events = self.cx.events(self.pod).into_iter();
        events.find_map(|event| {
            let is_wanted = text!(event.reason) == reason && text!(event.involved_object.field_path).ends_with(&own);
            is_wanted.then(|| select(event_time(event), text!(event.message)))?
        })
    }

    /// The exit that needs explaining: a failure, or an end that leads to a restart; that of a container that runs again only
    /// while it is recent.
    pub fn exit(&self) -> Option<Exit<'a>> {
        let is_current = get!(self.status.state.terminated).is_some();
        let ended = get!(self.status.state.terminated).or_else(|| get!(self.status.last_state.terminated))?;
        let finished_us = time!(ended.finished_at).unwrap_or_else(|| self.cx.now_us());
        let exit = Exit {
            code: ended.exit_code.into(),
            reason: text!(ended.reason),
            message: text!(ended.message),
            started_us: time!(ended.started_at).filter(|started| *started > 0).unwrap_or(finished_us),
            finished_us,
        };
        let policy = self.spec.restart_policy.as_deref().unwrap_or_else(|| text!(self.pod, Pod.spec.restart_policy));
        let is_expected = exit.code == 0 && (self.role == Role::Init || policy != "Always");
        // The node stops sidecars when the pod has finished, and all containers when it is deleted.
        let has_finished = self.pod.is_finished();
        let was_stopped =
            is_current && (self.role == Role::Sidecar && has_finished || self.pod.is_terminating() && !has_finished);
        let is_old = self.running_since().is_some() && self.cx.seconds_since(finished_us) > RECENT;
        let is_over = self.pod.phase() == "Succeeded";
        (!is_expected && !was_stopped && !is_old && !is_over).then_some(exit)
    }

    /// The recorded steps of this container.
    pub fn steps(&self, stage: Stage) -> impl DoubleEndedIterator<Item = &'a Step> {
        let name = self.name();
        self.cx
            .history_of(self.pod)
            .into_iter()
            .flat_map(move |timeline| timeline.steps_of(stage))
            .filter(move |step| step.part == name)
    }

    /// The end of the log of the instance that ended, or with `None` of the running one.
    pub fn log(&self, exit: Option<&Exit>) -> Arc<Log> {
        let Some(exit) = exit else {
            return match self.running_since() {
                Some(since) if self.is_ready() => self.cx.ready_log(self.pod, self.name(), since),
                Some(_) => self.cx.log(self.pod, self.name(), false),
                None => Arc::default(),
            };
        };
        let read = || {
            let run = self.steps(Stage::Run).rfind(|run| (end(run) - exit.finished_us).abs() < ROUNDING);
            let recorded = run.map_or("", |run| run.output.as_str());
            let is_whole = (1..WHOLE_BYTES).contains(&recorded.len()) && recorded.lines().count() < WHOLE_LINES;
            let previous = get!(self.status.state.terminated).is_none();
            let live = (!is_whole && !self.pod.is_deleted).then(|| self.cx.log(self.pod, self.name(), previous));
            live.filter(|log| !log.is_empty()).unwrap_or_else(|| Arc::new(Log::new(recorded, exit.finished_us)))
        };
        self.ended_log.get_or_init(read).clone()
    }

    /// How to read the whole log.
    pub fn log_hint(&self, previous: bool) -> String {
        let flag = if previous { " --previous" } else { "" };
        format!("`kubectl logs {} -n {} -c {}{flag}` has its whole output", self.pod.name(), self.pod.namespace(), self.name())
    }

    /// The runtime's error, whether the container waits with it or has ended with it.
    pub fn start_error(&self) -> Option<&'a str> {
        match self.waiting() {
            "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" | "ImageInspectError" => {
                Some(text!(self.status.state.waiting.message))
            }
            _ => {
                self.exit().filter(|exit| exit.reason == "StartError" && self.running_since().is_none()).map(|exit| exit.message)
            }
        }
    }

    /// The kind of the probe for which the node stopped the instance.
    pub fn killing_probe(&self, exit: &Exit) -> Option<&'static str> {
        ["liveness", "startup"].into_iter().find(|kind| {
            let is_recorded = || {
                self.steps(Stage::Event).any(|step| upstream::is_killed_by(&step.message, kind) && exit.includes(step.began_us))
            };
            // An Event has only the time of its last repetition.
            let last_kill = || self.event("Killing", |at, said| upstream::is_killed_by(said, kind).then_some(at));
            self.probe(kind).is_some() && (last_kill().is_some_and(|at| at >= exit.started_us - 1_000_000) || is_recorded())
        })
    }

    /// Whether it runs again, and has done so for longer than a crash loop would let it.
    pub fn has_recovered(&self, exit: &Exit) -> bool {
        let Some(since) = self.running_since() else { return false };
        let has_outlasted = self.cx.seconds_since(since) >= (2 * exit.seconds()).clamp(RECOVERED, LONG_RUN);
        // Each `down` and each restore removes the container, which is no crash.
        let was_removed = exit.reason == "ContainerStatusUnknown";
        has_outlasted || self.is_ready() && (was_removed || self.status.restart_count < 2 || exit.seconds() > RECENT)
    }

    /// `failed with exit code 1`, in the tense that fits.
    pub fn failed(&self, exit: &Exit) -> String {
        let is_looping =
            self.status.restart_count > 0 && exit.seconds() <= RECENT && !self.pod.is_deleted && !self.has_recovered(exit);
        format!("{} with exit code {}", if is_looping { "keeps failing" } else { "failed" }, exit.code)
    }

    /// `; its last output was "…"`: the error in the termination message, or else in the output.
    pub fn last_words(&self, exit: &Exit) -> String {
        let message = Log::new(exit.message, exit.finished_us);
        let log = self.log(Some(exit));
        // With FallbackToLogsOnError, the message is a shorter end of the log.
        let is_copy = message.last() == log.last();
        match (message.error().filter(|_| !is_copy), log.error()) {
            (Some(error), _) => format!("; its termination message is {}", message.quote(error)),
            (None, Some(error)) if Some(error) == log.last() => format!("; its last output was {}", log.quote(error)),
            (None, Some(error)) => format!("; its output says {}", log.quote(error)),
            (None, None) => String::new(),
        }
    }

    /// Adds to the finding about an exit its time, the restarts and the output. It is only a note once the container has recovered.
    pub fn exited(&self, exit: &Exit, finding: Finding) -> Finding {
        let (restarts, ago) = (self.status.restart_count, self.cx.age(exit.finished_us));
        let restarted = if restarts > 0 {
            format!("; it has been restarted {}", if restarts == 1 { "once".to_owned() } else { counted(restarts, "time") })
        } else {
            String::new()
        };
        let evidence = format!(
            "the container ran for {} and exited with code {} ({}) {ago} ago{restarted}",
            age(exit.finished_us - exit.started_us),
            exit.code,
            exit.reason
        );
        let log = self.log(Some(exit));
        let mut finding = Finding { output: log.excerpt(log.error()), ..finding.evidence([evidence]) };
        if self.has_recovered(exit) {
            finding.cause = format!("{ago} ago {}", finding.cause);
            finding.severity = Severity::Note;
        }
        finding
    }

    /// The probe of a kind: `liveness`, `readiness` or `startup`.
    pub fn probe(&self, kind: &str) -> Option<&'a v1::Probe> {
        match kind {
            "liveness" => self.spec.liveness_probe.as_ref(),
            "startup" => self.spec.startup_probe.as_ref(),
            _ => self.spec.readiness_probe.as_ref(),
        }
    }
}
