//! A cause, with its evidence and its remedies.

use std::fmt::Display;

use serde::Serialize;

use crate::object::{Object, Reference};

/// The most serious first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Severity {
    /// It stays broken unless something is changed.
    #[default]
    Problem,
    /// It is not working yet, and has not taken longer than usual.
    InProgress,
    /// It may surprise, but it may well be intended.
    Note,
}

/// Why the scheduler rejects some nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Rejection {
    pub nodes: String,
    pub reason: String,
    pub plugin: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The name of the rule that found it.
    pub rule: &'static str,
    pub severity: Severity,
    /// False if the cause is inferred from a log or from timing.
    pub certain: bool,
    /// Where the cause is.
    pub object: Reference,
    /// A clause in lower case, without a full stop.
    pub cause: String,
    /// The symptom in another object that led here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub effect: Option<String>,
    /// The change after which it began: `ann changed the image from a to b 2 min ago`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<String>,
    pub evidence: Vec<String>,
    /// The last lines of a container's log.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub output: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<Rejection>,
    /// Any one is enough; the smallest first.
    pub remedies: Vec<String>,
    /// One complete shell line that is expected to repair the cause.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// In a list of problems: the other objects that do not work because of it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub affects: Vec<Reference>,
    /// The container, port or rule of the object that it is about; empty for the whole object.
    #[serde(skip)]
    pub part: String,
    /// The object that the rule examined.
    #[serde(skip)]
    pub origin: Reference,
    /// The workload of `object`, so that the same finding in several replicas is one.
    #[serde(skip)]
    pub workload: Reference,
    /// The ConfigMap or Secret with the value that is at fault, or the workload that fails a client's calls.
    #[serde(skip)]
    pub source: Option<Reference>,
    /// The Service, pod or workload that a failing call was meant for.
    #[serde(skip)]
    pub called: Option<Reference>,
    /// The cause is outside the pod, so no change of the pod's configuration explains it.
    #[serde(skip)]
    pub is_external: bool,
    /// Of a note: the object's state is as intended for this reason, as that of a Service for a workload with no replicas.
    #[serde(skip)]
    pub explains_state: bool,
    /// It is a note only because nothing was found that calls the Service or port.
    #[serde(skip)]
    pub is_unused: bool,
    /// It is a note only because an annotation accepts it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub accepted: bool,
}

/// A problem, with the arguments of `format!` as its cause.
macro_rules! problem {
    ($($text:tt)*) => { $crate::why::Finding { cause: format!($($text)*), certain: true, ..Default::default() } };
}

/// A note, with the arguments of `format!` as its cause.
macro_rules! note {
    ($($text:tt)*) => { problem!($($text)*).severity($crate::why::Severity::Note) };
}

/// Something in progress, with the arguments of `format!` as its cause.
macro_rules! in_progress {
    ($($text:tt)*) => { problem!($($text)*).severity($crate::why::Severity::InProgress) };
}

impl Finding {
    pub(super) fn severity(self, severity: Severity) -> Self {
        Self { severity, ..self }
    }

    /// Makes a problem less serious, if the condition holds.
    pub(super) fn lowered(self, condition: bool, severity: Severity) -> Self {
        if condition { Self { severity: severity.max(self.severity), ..self } } else { self }
    }

    pub(super) fn likely(self) -> Self {
        Self { certain: false, ..self }
    }

    pub(super) fn external(self) -> Self {
        Self { is_external: true, ..self }
    }

    pub(super) fn explaining(self) -> Self {
        Self { explains_state: true, ..self }
    }

    /// For a cause that is not in the object under examination.
    pub(super) fn about(self, object: Reference) -> Self {
        Self { workload: object.clone(), object, ..self }
    }

    pub(super) fn blaming(self, source: Option<&Object>) -> Self {
        Self { source: source.map(Object::reference), ..self }
    }

    pub(super) fn part(self, part: impl Display) -> Self {
        Self { part: part.to_string(), ..self }
    }

    pub(super) fn since(self, change: Option<String>) -> Self {
        Self { change: self.change.or(change), ..self }
    }

    pub(super) fn evidence(mut self, evidence: impl IntoIterator<Item = String>) -> Self {
        self.evidence.extend(evidence);
        self
    }

    pub(super) fn remedy(mut self, remedy: impl Display) -> Self {
        self.remedies.push(remedy.to_string());
        self
    }

    /// For a rule that knows more than `repair` can see in the finding. `command.rs` has the builders.
    pub(super) fn command(self, command: impl Into<Option<String>>) -> Self {
        Self { command: self.command.or_else(|| command.into()), ..self }
    }

    /// Passes a command on, and makes what it does the first remedy.
    pub(super) fn offer(&mut self, remedy: impl Display, command: Option<String>) -> Option<String> {
        if command.is_some() {
            self.remedies.insert(0, remedy.to_string());
        }
        command
    }

    /// Findings with the same key have one root cause.
    pub(super) fn key(&self) -> (&'static str, Reference, String) {
        (self.rule, self.workload.clone(), self.part.clone())
    }

    /// The cause with its effect and its change, as one clause.
    pub fn statement(&self) -> String {
        let because = if self.certain { "because" } else { "probably because" };
        let effect = self.effect.as_ref().map(|effect| format!("{effect}, {because} ")).unwrap_or_default();
        let change = self.change.as_ref().map(|change| format!(" (after {change})")).unwrap_or_default();
        format!("{effect}{}{change}", self.cause)
    }
}
