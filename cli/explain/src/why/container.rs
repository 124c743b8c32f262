//! One container of a pod, as rules see it: its spec, its status, its last exit and its output.

use std::fmt;

use balsa_proto::observer::Step;
use balsa_proto::steps::Stage;
use k8s_openapi::api::core::v1;

use super::engine::Context;
use super::finding::{Finding, Severity};
use crate::facts::event_time;
use crate::object::Object;
use crate::time::age;
use crate::timeline::end;
use crate::words::{counted, quoted};

/// Seconds after which the exit of a container that runs again is no longer news.
const RECENT: i64 = 600;
/// Seconds that a restarted container has to run at least before it counts as recovered.
const RECOVERED: i64 = 10;
/// Seconds from which a run is too long to be part of a crash loop.
const LONG_RUN: i64 = 120;
/// Statuses have whole seconds, microseconds.
const ROUNDING: i64 = 2_000_000;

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
            Some(Self { cx, pod, spec, status: pod.container_statuses().find(|status| status.name == spec.name)?, role })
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

    /// The last lines of the instance that ended, or with `None` of the running one.
    pub fn output(&self, exit: Option<&Exit>) -> Vec<String> {
        let recorded = exit.and_then(|exit| self.steps(Stage::Run).rfind(|run| (end(run) - exit.finished_us).abs() < ROUNDING));
        let recorded = recorded.map(|run| run.output.as_str()).filter(|output| !output.is_empty());
        let previous = exit.is_some() && get!(self.status.state.terminated).is_none();
        let log = recorded.or_else(|| self.cx.log(self.pod, self.name(), previous).filter(|_| !self.pod.is_deleted));
        log.unwrap_or_default().lines().filter(|line| !line.trim().is_empty()).map(str::to_owned).collect()
    }

    /// Whether it runs again, and has done so for longer than a crash loop would let it.
    fn has_recovered(&self, exit: &Exit) -> bool {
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

    /// `; its last output was "…"`: the termination message, or else the last line of the output.
    pub fn last_words(&self, exit: &Exit) -> String {
        match (exit.message.lines().rfind(|line| !line.trim().is_empty()), self.output(Some(exit)).last()) {
            (Some(message), _) => format!("; its termination message is {}", quoted(message)),
            (None, Some(line)) => format!("; its last output was {}", quoted(line)),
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
        let mut finding = Finding { output: self.output(Some(exit)), ..finding.evidence([evidence]) };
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
