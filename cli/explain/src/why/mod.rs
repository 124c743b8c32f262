//! The diagnosis behind `why`, the first sentence of `story`, `status` and chaos reports (docs/guides/WHY.md).
//!
//! | what | where |
//! |---|---|
//! | the state of an object, before any cause | `state.rs` |
//! | the causes, one small function each | `rules/` |
//! | the order in which rules decide | `engine.rs` |
//! | the change after which a problem began | `change.rs` |
//! | a request from a pod to a Service | `path.rs`, with `ports.rs` and `policies.rs` |
//! | objects that no longer exist | `gone.rs` |
//! | output for terminals | `text.rs` |

#[macro_use]
mod finding;

mod addresses;
mod budgets;
mod change;
mod container;
mod control_plane;
mod dependency;
mod engine;
mod gone;
mod path;
mod pods;
mod policies;
mod ports;
mod probes;
mod references;
mod rules;
mod state;
mod text;
mod verdicts;

use std::collections::BTreeMap;

use serde::Serialize;

use crate::facts::Facts;
use crate::name::Named;
use crate::object::{Object, Reference};
use engine::Context;
pub use finding::{Finding, Severity};
pub use path::Hop;
#[cfg(test)]
pub(crate) use rules::RULES;
pub(crate) use state::has_converged;

/// Kinds that a list of problems leaves out: they are many, and only record what other objects do.
const BOOKKEEPING: [&str; 6] = ["Event", "Lease", "ControllerRevision", "Endpoints", "EndpointSlice", "IPAddress"];

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// A cause was found.
    Problem,
    /// The object is not as its spec asks, and no rule knows why.
    NoCauseFound,
    InProgress,
    /// In what was checked.
    NoProblemFound,
    /// The object was deleted, or its creation was refused.
    NotFound,
}

impl Verdict {
    pub fn needs_attention(self) -> bool {
        matches!(self, Self::Problem | Self::NoCauseFound)
    }
}

/// The answer about one object; serialized, this is `why -o json`.
#[derive(Debug, Clone, Serialize)]
pub struct Diagnosis {
    pub object: Reference,
    pub verdict: Verdict,
    /// The state and the first cause.
    pub sentence: String,
    /// The start of `sentence`, before the cause.
    #[serde(skip)]
    pub lead: String,
    /// The most serious first.
    pub findings: Vec<Finding>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub path: Vec<Hop>,
    pub checked: Vec<&'static str>,
    pub not_checked: Vec<String>,
    /// For a ready pod: why the scheduler chose its node.
    #[serde(skip)]
    placement: String,
}

impl Diagnosis {
    fn new(cx: &Context, object: Reference, state: &state::State, findings: Vec<Finding>) -> Self {
        let verdict = match findings.first().map(|first| first.severity) {
            Some(Severity::Problem) => Verdict::Problem,
            Some(Severity::InProgress) => Verdict::InProgress,
            _ if state.is_good || findings.iter().any(|note| note.explains_state) => Verdict::NoProblemFound,
            _ => Verdict::NoCauseFound,
        };
        let (lead, cause) = match findings.first() {
            _ if verdict == Verdict::NoCauseFound => (format!("{object} {}: ", state.text), "no cause found".to_owned()),
            Some(first) if state.is_plain => (format!("{object}: "), first.statement()),
            Some(first) if state.is_good && !first.explains_state => {
                (format!("{object} {}, but ", state.text), first.statement())
            }
            Some(first) => (format!("{object} {}: ", state.text), first.statement()),
            None => (format!("{object} {}", state.text), String::new()),
        };
        let (sentence, checked, not_checked) = (format!("{lead}{cause}."), cx.checked(), cx.not_checked());
        Self { object, verdict, sentence, lead, findings, path: Vec::new(), checked, not_checked, placement: String::new() }
    }
}

/// The diagnosis of an object, also of one that was deleted or refused. `None` if neither it nor a history of it exists.
pub fn diagnose(facts: &Facts, named: &Named) -> Option<Diagnosis> {
    let Some(object) = facts.get(&named.resource.id, &named.namespace, &named.name) else { return gone::diagnose(facts, named) };
    let cx = Context::new(facts, rules::RULES, Some(object));
    let mut diagnosis = Diagnosis::new(&cx, object.reference(), &state::of(facts, object), cx.findings(object));
    if diagnosis.verdict == Verdict::NoProblemFound {
        diagnosis.not_checked.extend(rules::route::not_checked(object));
    }
    Some(diagnosis)
}

/// [`diagnose`], and for a ready pod without findings the scheduler's scores.
pub fn explain(facts: &Facts, named: &Named) -> Option<Diagnosis> {
    let mut diagnosis = diagnose(facts, named)?;
    let pod = facts.get(&named.resource.id, &named.namespace, &named.name).filter(|one| one.kind() == "Pod" && one.is_ready());
    if let Some(verdicts) = pod.filter(|_| diagnosis.findings.is_empty()).and_then(|pod| facts.verdicts(pod)) {
        diagnosis.placement = verdicts::scores(verdicts);
    }
    Some(diagnosis)
}

/// Follows a request from a pod, or from a pod of a workload, to a Service or a pod.
pub fn follow(facts: &Facts, client: &Object, target: &Named, port: Option<&str>) -> Diagnosis {
    let cx = Context::new(facts, rules::RULES, None).thorough();
    let object =
        Reference { kind: target.resource.singular.clone(), namespace: target.namespace.clone(), name: target.name.clone() };
    let path::Path { hops, findings } = path::follow(&cx, client, target, port);
    let is_open = findings.iter().all(|finding| finding.severity == Severity::Note);
    let text = match hops.iter().all(|hop| hop.passed == Some(true)) {
        _ if !is_open => format!("cannot be reached from {client}"),
        true => format!("can be reached from {client}"),
        false => format!("can be reached from {client} as far as could be checked"),
    };
    Diagnosis { path: hops, ..Diagnosis::new(&cx, object, &state::State::new(is_open, text), findings) }
}

/// What is wrong in a namespace or the cluster; serialized, this is `why -o json` without an object.
#[derive(Debug, Clone, Serialize)]
pub struct Survey {
    /// Empty for the whole cluster.
    pub namespace: String,
    /// One for each root cause, the most serious first.
    pub findings: Vec<Finding>,
    /// How many objects were examined, by kind.
    pub checked: BTreeMap<String, usize>,
    pub not_checked: Vec<String>,
}

impl Survey {
    pub fn problems(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.severity == Severity::Problem)
    }
}

/// Examines every object of a namespace; with an empty one, of the cluster.
pub fn survey(facts: &Facts, namespace: &str) -> Survey {
    let cx = Context::new(facts, rules::RULES, None);
    let (mut roots, mut checked) = (BTreeMap::<_, Finding>::new(), BTreeMap::new());
    let kinds = facts
        .catalog
        .all()
        .iter()
        .filter(|kind| !BOOKKEEPING.contains(&&*kind.id) && (kind.is_namespaced || namespace.is_empty()));
    let objects = kinds.flat_map(|kind| facts.list(&kind.id, namespace)).chain(facts.get("Namespace", "", namespace));
    for object in objects {
        *checked.entry(object.resource.qualified()).or_default() += 1;
        // A workload's findings cover its pods.
        if facts.workload(object).uid() != object.uid() && !object.is_terminating() {
            continue;
        }
        let mut findings = cx.findings(object);
        let state = state::of(facts, object);
        if !state.is_good && findings.iter().all(|finding| finding.severity == Severity::Note && !finding.explains_state) {
            let remedy = format!("`kubectl describe {}` shows its events", object.arguments());
            let unexplained = problem!("{object} {}: no cause found", state.text).remedy(remedy).about(object.reference());
            findings.push(Finding { rule: "no-cause-found", origin: object.reference(), ..unexplained });
        }
        for finding in findings {
            let is_affected = finding.origin != object.reference();
            let root = roots.entry(finding.key()).or_insert_with(|| finding.clone());
            if (finding.severity, finding.effect.is_some()) < (root.severity, root.effect.is_some()) {
                let mut affects = std::mem::take(&mut root.affects);
                affects.retain(|other| *other != finding.origin);
                *root = Finding { affects, ..finding };
            }
            root.affects.extend(is_affected.then(|| object.reference()));
        }
    }
    let mut findings: Vec<Finding> = roots.into_values().collect();
    findings.sort_by_cached_key(|finding| (finding.severity, finding.origin.namespace.clone(), finding.workload.clone()));
    Survey { namespace: namespace.to_owned(), findings, checked, not_checked: facts.not_checked() }
}
