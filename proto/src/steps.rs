//! The vocabulary of steps: their stages, their one-line summary, and the upgrade of version 1 of the record.
//!
//! Code decides by a step's fields. `text` is for display, and only [`Step::upgrade`] reads it.

use crate::observer::{Step, Verb};

/// The `object` of every injected fault.
pub const FAULTS: &str = "cluster/faults";
/// The `object` of every [`Stage::Leader`].
pub const LEADERS: &str = "cluster/leaders";
/// The `object` of every [`Stage::Experiment`].
pub const EXPERIMENTS: &str = "cluster/experiments";

/// The `object` of the step with the report of the experiment that began at this time.
pub fn report_of(began_us: i64) -> String {
    format!("cluster/reports/{began_us}")
}

/// A store traces the deletion of this key followed by a number, with that number as the write's id.
pub const TRACED_KEY: &str = "/balsa/traced/";

/// The `object` of the [`Stage::Raft`] steps of the election for a term.
pub fn election_of(term: u64) -> String {
    format!("cluster/raft/terms/{term}")
}

/// The `object` of the [`Stage::Raft`] steps of a traced write.
pub fn write_of(id: u64) -> String {
    format!("cluster/raft/writes/{id}")
}

/// The kind of work that a step is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// An API server handled a write.
    Request,
    /// The store committed a revision.
    Commit,
    /// A controller, scheduler or node agent called the API.
    Write,
    /// A Kubernetes Event was emitted.
    Event,
    /// One scheduling attempt.
    Schedule,
    /// The node admitted or rejected the pod.
    Admit,
    /// The node mounted the volumes.
    Volumes,
    /// The node created the sandbox and its network.
    Sandbox,
    /// The node found or pulled an image.
    Image,
    /// The engine created a container.
    Create,
    /// The engine started a container.
    Start,
    /// A postStart hook ran.
    PostStart,
    /// The time until a probe changed its result.
    Probe,
    /// A container ran, from start to exit.
    Run,
    /// A preStop hook ran.
    PreStop,
    /// The node stopped a container.
    Stop,
    /// The node removed an exited container.
    Remove,
    /// The node stopped the sandbox.
    StopSandbox,
    /// The node changed the resources of a running pod.
    Resize,
    /// The node removed everything that the pod had.
    Teardown,
    /// `balsa fault` or `balsa chaos` injected a fault.
    Fault,
    /// A store learned of another leader or term.
    Leader,
    /// `balsa chaos` ran an experiment; its `reason` is the verdict, once there is one.
    Experiment,
    /// A store took part in an election, or in a traced write.
    Raft,
    /// A stage that a later version added.
    Unknown,
}

/// The names on the wire, in records and in traces. They never change.
const NAMES: [(Stage, &str); 24] = [
    (Stage::Request, "request"),
    (Stage::Commit, "commit"),
    (Stage::Write, "write"),
    (Stage::Event, "event"),
    (Stage::Schedule, "schedule"),
    (Stage::Admit, "admit"),
    (Stage::Volumes, "volumes"),
    (Stage::Sandbox, "sandbox"),
    (Stage::Image, "image"),
    (Stage::Create, "create"),
    (Stage::Start, "start"),
    (Stage::PostStart, "post-start"),
    (Stage::Probe, "probe"),
    (Stage::Run, "run"),
    (Stage::PreStop, "pre-stop"),
    (Stage::Stop, "stop"),
    (Stage::Remove, "remove"),
    (Stage::StopSandbox, "stop-sandbox"),
    (Stage::Resize, "resize"),
    (Stage::Teardown, "teardown"),
    (Stage::Fault, "fault"),
    (Stage::Leader, "leader"),
    (Stage::Experiment, "experiment"),
    (Stage::Raft, "raft"),
];

impl Stage {
    pub fn name(self) -> &'static str {
        NAMES.iter().find(|(stage, _)| *stage == self).map_or("unknown", |(_, name)| name)
    }
}

impl Verb {
    /// The name in JSON output and traces; empty for [`Verb::None`].
    pub fn name(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
            Self::MarkDeleted => "mark-deleted",
            Self::Bind => "bind",
        }
    }

    /// As a summary has it: when attempted, and when done.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::None => ("write", "written"),
            Self::Create => ("create", "created"),
            Self::Update => ("change", "changed"),
            Self::Delete => ("delete", "deleted"),
            Self::MarkDeleted => ("delete", "marked as deleted"),
            Self::Bind => ("bind", "bound"),
        }
    }
}

/// The words for verbs in the texts of version 1. Unlike [`Verb::words`], they must stay as they are.
const VERSION_1_VERBS: [(&str, Verb); 7] = [
    ("create", Verb::Create),
    ("created", Verb::Create),
    ("change", Verb::Update),
    ("changed", Verb::Update),
    ("deleted", Verb::Delete),
    ("marked as deleted", Verb::MarkDeleted),
    ("bound", Verb::Bind),
];

impl Step {
    pub fn new(stage: Stage) -> Self {
        Self { stage: stage.name().to_owned(), ..Self::default() }
    }

    pub fn stage(&self) -> Stage {
        NAMES.iter().find(|(_, name)| *name == self.stage).map_or(Stage::Unknown, |(stage, _)| *stage)
    }

    /// Whether this is an API request with that verb which succeeded.
    pub fn is_request(&self, verb: Verb) -> bool {
        self.stage() == Stage::Request && self.verb() == verb && !self.failed
    }

    /// The user, and in parentheses the cause if the client gave one.
    pub fn requester(&self) -> String {
        if self.cause.is_empty() { self.user.clone() } else { format!("{} ({})", self.user, self.cause) }
    }

    /// Sets `text` from the other fields.
    #[must_use]
    pub fn summarized(self) -> Self {
        let (attempted, done) = self.verb().words();
        let joined = |parts: &[&str]| parts.iter().filter(|part| !part.is_empty()).copied().collect::<Vec<_>>().join(": ");
        let text = match (self.stage(), self.failed) {
            (Stage::Request, false) => format!("{done} by {}", self.requester()),
            (Stage::Request, true) => format!("{attempted} by {}: refused: {}", self.requester(), self.message),
            (Stage::Write, false) => joined(&[done, &self.cause]),
            (Stage::Write, true) => joined(&[&format!("not {done}"), &self.cause, &self.message]),
            (Stage::Fault, _) => self.message.clone(),
            _ => joined(&[&self.reason, &self.message]),
        };
        Self { text, ..self }
    }

    /// Fills the fields of a step of version 1 (561612f), which had only `text`. Other steps are left as they are.
    pub fn upgrade(&mut self) {
        if self.verb() != Verb::None || !self.reason.is_empty() || !self.message.is_empty() {
            return;
        }
        let text = self.text.clone();
        if self.read_version_1(&text).is_none() {
            self.message = text;
        }
    }

    fn read_version_1(&mut self, text: &str) -> Option<()> {
        let verb = |word: &str| VERSION_1_VERBS.iter().find(|(known, _)| *known == word).map(|(_, verb)| *verb);
        match self.stage() {
            Stage::Request => {
                let (word, rest) = text.split_once(" by ")?;
                self.set_verb(verb(word)?);
                let (requester, message) = rest.split_once(": refused: ").filter(|_| self.failed).unwrap_or((rest, ""));
                let (user, cause) = requester.strip_suffix(')').and_then(|rest| rest.split_once(" (")).unwrap_or((requester, ""));
                [self.user, self.cause, self.message] = [user, cause, message].map(str::to_owned);
            }
            Stage::Write => {
                let (word, rest) = text.split_once(": ")?;
                self.set_verb(verb(word.trim_start_matches("not "))?);
                let (cause, message) = rest.split_once(": ").filter(|_| self.failed).unwrap_or((rest, ""));
                [self.cause, self.message] = [cause, message].map(str::to_owned);
            }
            Stage::Event | Stage::Admit => {
                let (reason, message) = text.split_once(": ")?;
                [self.reason, self.message] = [reason, message].map(str::to_owned);
            }
            Stage::Run => {
                self.message = text.strip_suffix(", killed for its memory")?.to_owned();
                self.reason = "OOMKilled".to_owned();
            }
            _ => return None,
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(stage: Stage, verb: Verb, failed: bool, texts: [&str; 4]) -> Step {
        let [user, cause, reason, message] = texts.map(str::to_owned);
        Step { verb: verb.into(), failed, user, cause, reason, message, ..Step::new(stage) }
    }

    /// Steps, and their texts as 561612f recorded them.
    fn samples() -> [(Step, &'static str); 9] {
        [
            (step(Stage::Request, Verb::Create, false, ["admin", "", "", ""]), "created by admin"),
            (
                step(Stage::Request, Verb::MarkDeleted, false, ["system:c", "owner (a) deleted by b", "", ""]),
                "marked as deleted by system:c (owner (a) deleted by b)",
            ),
            (
                step(Stage::Request, Verb::Update, true, ["me", "", "", "denied by policy (x)"]),
                "change by me: refused: denied by policy (x)",
            ),
            (step(Stage::Write, Verb::Bind, false, ["", "node1: best", "", ""]), "bound: node1: best"),
            (step(Stage::Write, Verb::Delete, true, ["", "surplus", "", "409: conflict"]), "not deleted: surplus: 409: conflict"),
            (step(Stage::Event, Verb::None, true, ["", "", "Failed", "Error: no"]), "Failed: Error: no"),
            (step(Stage::Admit, Verb::None, true, ["", "", "OutOfcpu", "full"]), "OutOfcpu: full"),
            (step(Stage::Schedule, Verb::None, true, ["", "", "", "0/3 nodes: full"]), "0/3 nodes: full"),
            (step(Stage::Commit, Verb::None, false, [""; 4]), ""),
        ]
    }

    #[test]
    fn summaries() {
        for (step, text) in samples() {
            assert_eq!(step.summarized().text, text);
        }
    }

    #[test]
    fn steps_of_version_1_get_their_fields_from_the_text() {
        let killed = step(Stage::Run, Verb::None, true, ["", "", "OOMKilled", "exit code 137"]);
        for (expected, text) in samples().into_iter().chain([(killed, "exit code 137, killed for its memory")]) {
            let mut old = Step { text: text.to_owned(), failed: expected.failed, ..Step::new(expected.stage()) };
            old.upgrade();
            old.upgrade();
            assert_eq!(old, Step { text: text.to_owned(), ..expected });
        }
    }

    #[test]
    fn the_text_of_a_typed_step_is_not_read() {
        let typed = Step { text: "deleted by b".to_owned(), ..step(Stage::Request, Verb::Create, false, ["a (c)", "", "", ""]) };
        let mut upgraded = typed.clone();
        upgraded.upgrade();
        assert_eq!(upgraded, typed);
    }

    #[test]
    fn a_stage_of_a_later_version_is_unknown() {
        assert!(NAMES.iter().all(|(stage, _)| Step::new(*stage).stage() == *stage));
        assert_eq!(Step { stage: "migrate".to_owned(), ..Step::default() }.stage(), Stage::Unknown);
    }
}
