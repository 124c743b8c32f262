//! The diagnosis behind `why`, the first sentence of `story`, `status` and chaos reports (docs/guides/WHY.md).
//!
//! | what | where |
//! |---|---|
//! | the state of an object, before any cause | `state.rs` |
//! | the causes, one small function each | `rules/` |
//! | the order in which rules decide | `engine.rs` |
//! | the change after which a problem began | `change.rs` |
//! | a request from a pod to a Service | `path.rs`, with `ports.rs` and `policies.rs` |
//! | lookups, connections and requests that were seen to fail | `traffic/`, with `rules/calls.rs` and `rules/requests.rs` |
//! | Balsa's own processes, and injected faults | `own_health.rs` |
//! | from an error in a log to a setting or a Service | `trouble.rs`, `settings.rs`, `dependency.rs` |
//! | the command that repairs a cause | `repair/`, with `command.rs` |
//! | the calls between workloads, for the page | `graph.rs` |
//! | objects that no longer exist | `gone.rs` |
//! | output for terminals | `text.rs` |

#[macro_use]
mod finding;

mod accept;
mod addresses;
mod budgets;
mod callers;
mod change;
mod cluster_dns;
mod command;
mod container;
mod control_plane;
mod dependency;
mod engine;
mod gone;
mod graph;
mod own_health;
mod path;
mod pods;
mod policies;
mod ports;
mod probes;
mod references;
mod repair;
mod rules;
mod settings;
mod state;
mod text;
mod traffic;
mod trouble;
mod verdicts;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::facts::{Facts, has_labels, template_labels};
use crate::health::Outage;
use crate::name::{Named, Resource};
use crate::object::{Object, Reference};
use crate::words::{capitalized, counted};
use engine::{CAUSE_UNKNOWN, Context};
pub use finding::{Finding, Severity};
pub use graph::{CallState, Traffic, WorkloadCall, traffic};
pub use own_health::{ACTIVE_FAULT, RECENT_FAULT, drop_remedies, failing_processes};
pub use path::Hop;
#[cfg(test)]
pub(crate) use rules::RULES;
pub(crate) use state::has_converged;

/// Kinds that a list of problems leaves out: they are many, and only record what other objects do.
pub(crate) const BOOKKEEPING: [&str; 6] = ["Event", "Lease", "ControllerRevision", "Endpoints", "EndpointSlice", "IPAddress"];
/// Up to so many pods, a list examines every object as a question about it would.
const THOROUGH: usize = 60;
const NO_CAUSE_FOUND: &str = "no-cause-found";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// A cause was found.
    Problem,
    /// The object is not as its spec asks, and no rule knows why.
    NoCauseFound,
    /// Something that the answer needs could not be checked.
    Unknown,
    InProgress,
    /// In what was checked.
    NoProblemFound,
    /// The object was deleted, or its creation was refused.
    NotFound,
}

impl Verdict {
    /// The verdict of every answer. `is_unexplained`: an object is not as its spec asks, and no finding says why.
    fn of(findings: &[Finding], is_unexplained: bool, is_incomplete: bool) -> Self {
        if findings.iter().any(|finding| finding.severity == Severity::Problem && finding.rule != CAUSE_UNKNOWN) {
            Self::Problem
        } else if is_unexplained {
            Self::NoCauseFound
        } else if is_incomplete {
            Self::Unknown
        } else if findings.iter().any(|finding| finding.severity == Severity::InProgress) {
            Self::InProgress
        } else {
            Self::NoProblemFound
        }
    }

    /// For scripts: 3 if something is broken, even for an unknown cause, and 1 if there is no answer.
    pub fn exit_code(self, findings: &[Finding]) -> u8 {
        match self {
            Self::InProgress | Self::NoProblemFound => 0,
            Self::Problem | Self::NoCauseFound => 3,
            Self::Unknown if findings.iter().any(|finding| finding.severity == Severity::Problem) => 3,
            Self::Unknown | Self::NotFound => 1,
        }
    }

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
    placement: balsa_terminal::Text,
}

impl Diagnosis {
    fn new(cx: &Context, object: Reference, state: &state::State, findings: Vec<Finding>) -> Self {
        let verdict = Verdict::of(&findings, is_unexplained(state, &findings), cx.failure_count() > 0);
        let (lead, cause) = match findings.first() {
            _ if verdict == Verdict::NoCauseFound => (format!("{object} {}: ", state.text), "no cause found".to_owned()),
            Some(first) if state.is_plain => (format!("{object}: "), first.statement()),
            Some(first) if state.is_good && !first.explains_state => {
                (format!("{object} {}, but ", state.text), first.statement())
            }
            Some(first) => (format!("{object} {}: ", state.text), first.statement()),
            None if verdict == Verdict::Unknown => {
                (format!("{object} {}, but ", state.text), "not everything could be checked".to_owned())
            }
            None => (format!("{object} {}", state.text), String::new()),
        };
        let (sentence, checked, not_checked) = (format!("{lead}{cause}."), cx.checked(), cx.not_checked());
        Self { object, verdict, sentence, lead, findings, path: Vec::new(), checked, not_checked, placement: Default::default() }
    }
}

fn is_unexplained(state: &state::State, findings: &[Finding]) -> bool {
    !state.is_good && findings.iter().all(|finding| finding.severity == Severity::Note && !finding.explains_state)
}

fn no_cause_found(facts: &Facts, object: &Object, state: &state::State) -> Finding {
    let remedy = format!("`kubectl describe {}` shows its events", object.arguments());
    let finding = problem!("{object} {}: no cause found", state.text).remedy(remedy).about(object.reference());
    accept::applied(facts, object, Finding { rule: NO_CAUSE_FOUND, origin: object.reference(), ..finding })
}

/// The problems that a list would show for an object, and that only the examination of other objects finds.
fn found_elsewhere(facts: &Facts, object: &Object, own: &[Finding]) -> Vec<Finding> {
    let cx = Context::new(facts, rules::RULES, None);
    let namespace = object.namespace();
    // The logs of other pods are read only if something may be in their way.
    let may_block_calls = match object.kind() {
        "Service" => own.iter().any(|note| note.certain) || !facts.list("NetworkPolicy", namespace).is_empty(),
        "Ingress" => own.iter().any(|note| note.rule == "rerouted"),
        kind => kind == "NetworkPolicy",
    };
    let mut found = Vec::new();
    if may_block_calls {
        found = pods::findings(&cx, &callers::candidates(facts, namespace));
        found.retain(|finding| [&finding.object, &finding.origin].contains(&&object.reference()));
    } else if matches!(object.kind(), "ConfigMap" | "Secret") {
        let uses_it =
            |pod: &&Object| references::of_pod(pod).iter().any(|one| one.kind == object.kind() && one.name == object.name());
        let users = facts.list("Pod", namespace).iter().filter(uses_it).map(|pod| facts.workload(pod));
        let by_uid = BTreeMap::from_iter(users.map(|user| (user.uid(), user)));
        found.extend(by_uid.into_values().flat_map(|user| cx.findings(user)));
        found.retain(|finding| finding.object == object.reference() || finding.source == Some(object.reference()));
    } else if object.replicas() == Some(0) && object.controller().is_none() {
        let selects_it = |service: &&Object| {
            get!(service, Service.spec.selector).is_some_and(|selector| has_labels(template_labels(object), selector))
        };
        found.extend(facts.list("Service", namespace).iter().filter(selects_it).flat_map(|service| cx.findings(service)));
        found.retain(|finding| finding.rule == "workload-without-pods");
    }
    if found.is_empty() {
        found = found_by_clients(&cx, object);
    }
    if found.iter().all(|finding| finding.severity != Severity::Problem) {
        found = found_on_the_wire(&cx, object);
    }
    found.retain(|finding| finding.severity == Severity::Problem);
    let mut keys = BTreeSet::new();
    found.retain(|finding| keys.insert(finding.key()));
    found
}

/// What keeps a ready server from serving: its Service does not lead to it, or only its clients log the errors.
fn found_by_clients(cx: &Context, object: &Object) -> Vec<Finding> {
    if !matches!(object.kind(), "Service" | "Deployment" | "StatefulSet" | "DaemonSet") {
        return Vec::new();
    }
    let mut found = Vec::new();
    for service in cx.list("Service", object.namespace()) {
        let workloads = pods::behind(cx, service).into_iter().map(|pod| cx.workload(pod));
        let servers = Vec::from_iter(workloads.chain([service]).map(Object::reference));
        let rules: &[&str] = match servers.contains(&object.reference()) {
            true => &["target-port", "port-denied"],
            false if service.name() == object.name() && object.replicas() != Some(0) => &["selector"],
            false => continue,
        };
        if object.kind() != "Service" {
            found.extend(cx.findings(service).into_iter().filter(|finding| rules.contains(&finding.rule)));
        }
        if servers.contains(&object.reference()) {
            let is_blamed =
                |source: &Reference| *source == object.reference() || object.kind() == "Service" && servers.contains(source);
            let of_clients = pods::findings(cx, &callers::all(cx, service));
            found.extend(
                of_clients
                    .into_iter()
                    .filter(|finding| finding.origin == service.reference() || finding.source.as_ref().is_some_and(is_blamed)),
            );
        }
    }
    found
}

/// The calls that were meant for a Service, a workload or a pod, and were seen to fail.
fn found_on_the_wire(cx: &Context, object: &Object) -> Vec<Finding> {
    if !matches!(object.kind(), "Service" | "Deployment" | "StatefulSet" | "DaemonSet" | "Pod") {
        return Vec::new();
    }
    let is_own = |pod: &Object| [pod.uid(), cx.workload(pod).uid()].contains(&object.uid());
    let services =
        cx.list("Service", object.namespace()).iter().filter(|service| pods::behind(cx, service).into_iter().any(is_own));
    let own_pods = cx.list("Pod", object.namespace()).iter().filter(|pod| is_own(pod));
    let behind = if object.kind() == "Service" { pods::behind(cx, object) } else { Vec::new() };
    let targets = Vec::from_iter(services.chain(own_pods).chain(behind).chain([object]).map(Object::reference));
    let may_be_client = |pod: &&Object| {
        let has_failures = traffic::calls::of(cx, pod).iter().any(|call| !call.series.failed.is_empty());
        has_failures || traffic::calls::servers(cx, pod).iter().any(|server| server.namespace() == object.namespace())
    };
    let clients = Vec::from_iter(callers::candidates(cx, object.namespace()).into_iter().filter(may_be_client));
    let mut found = pods::findings(cx, &clients);
    found.retain(|finding| finding.called.as_ref().is_some_and(|called| targets.contains(called)));
    for entrance in rules::requests::objects(cx, object.namespace()) {
        let backends = Vec::from_iter(rules::requests::backends(cx, entrance).into_iter().map(Object::reference));
        let is_only = !backends.is_empty() && backends.iter().all(|backend| targets.contains(backend));
        let is_for_it = |finding: &Finding| finding.called.as_ref().map_or(is_only, |called| targets.contains(called));
        found.extend(cx.findings(entrance).into_iter().filter(is_for_it));
    }
    found
}

/// A namespace has the findings of its list, without the notes.
fn diagnose_namespace(cx: &Context, namespace: &Object) -> Diagnosis {
    let Survey { mut findings, not_checked, .. } = survey(cx, namespace.name());
    findings.retain(|finding| finding.severity != Severity::Note);
    let diagnosis = Diagnosis::new(cx, namespace.reference(), &state::of(cx, namespace), findings);
    Diagnosis { checked: vec!["its objects"], not_checked, ..diagnosis }
}

/// The diagnosis of an object, also of one that was deleted or refused. `None` if neither it nor a history of it exists.
pub fn diagnose(facts: &Facts, named: &Named) -> Option<Diagnosis> {
    let Some(object) = facts.get(&named.resource.id, &named.namespace, &named.name) else { return gone::diagnose(facts, named) };
    let cx = Context::new(facts, rules::RULES, Some(object));
    if object.kind() == "Namespace" && !object.is_terminating() {
        return Some(diagnose_namespace(&cx, object));
    }
    let state = state::of(facts, object);
    let mut findings = cx.findings(object);
    if findings.iter().all(|finding| finding.severity == Severity::Note) {
        let problems = found_elsewhere(facts, object, &findings);
        findings.retain(|note| problems.iter().all(|problem| problem.key() != note.key()));
        findings.retain(|note| note.rule != "rerouted" || problems.is_empty());
        findings.splice(..0, problems);
    }
    if is_unexplained(&state, &findings) && accept::accepts(facts, object, NO_CAUSE_FOUND) {
        findings.push(no_cause_found(facts, object, &state));
    }
    let mut diagnosis = Diagnosis::new(&cx, object.reference(), &state, findings);
    if diagnosis.verdict == Verdict::NoProblemFound {
        diagnosis.not_checked.extend(rules::route::not_checked(object));
        diagnosis.not_checked.extend(rules::generic::not_checked(object));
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
    let mut path = path::follow(&cx, client, target, port);
    let was_seen = traffic::seen::add_to(&mut path, &cx, client, target, port);
    let path::Path { hops, findings } = path;
    let is_open = findings.iter().all(|finding| finding.severity == Severity::Note);
    let text = match hops.iter().all(|hop| hop.passed == Some(true)) {
        _ if !is_open => format!("cannot be reached from {client}"),
        true => format!("can be reached from {client}"),
        false if was_seen => format!("can be reached from {client} as far as could be checked"),
        false => format!("has no obstacle on the way from {client} as far as could be checked; no call was seen to arrive"),
    };
    Diagnosis { path: hops, ..Diagnosis::new(&cx, object, &state::State::new(is_open, text), findings) }
}

/// What is wrong in a namespace or the cluster; serialized, this is `why -o json` without an object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Survey {
    /// Empty for the whole cluster.
    pub namespace: String,
    /// The plural of the one kind that was examined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    pub verdict: Verdict,
    /// The verdict in words: `2 problems in the cluster.`
    pub sentence: String,
    /// One for each root cause, the most serious first.
    pub findings: Vec<Finding>,
    /// How many objects were examined, by kind.
    pub checked: BTreeMap<String, usize>,
    pub not_checked: Vec<String>,
    #[serde(skip)]
    pub outage: Option<Outage>,
    /// Something in `not_checked` should have answered.
    #[serde(skip)]
    is_incomplete: bool,
    #[serde(skip)]
    has_unread_logs: bool,
}

impl Survey {
    /// Of no objects.
    pub fn empty(namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            kind: None,
            verdict: Verdict::Unknown,
            sentence: String::new(),
            findings: Vec::new(),
            checked: BTreeMap::new(),
            not_checked: Vec::new(),
            outage: None,
            is_incomplete: false,
            has_unread_logs: false,
        }
    }

    /// Of objects that could not be read.
    pub fn failed(namespace: &str, reason: &str) -> Self {
        Self { not_checked: vec![format!("objects ({reason})")], is_incomplete: true, ..Self::empty(namespace) }.judged()
    }

    /// Sets the verdict and its sentence.
    fn judged(mut self) -> Self {
        self.verdict = Verdict::of(&self.findings, false, self.is_incomplete);
        let place = if self.namespace.is_empty() { "the cluster".to_owned() } else { format!("namespace {}", self.namespace) };
        let place = self.kind.as_ref().map(|kind| format!("the {kind} of {place}")).unwrap_or(place);
        self.sentence = match (self.outage, self.problems().count()) {
            (Some(outage), _) => format!("{}.", capitalized(outage.text())),
            (None, 0) if self.is_incomplete => format!("The state of {place} is unknown: not everything could be checked."),
            (None, 0) if self.has_unread_logs => format!("No problems found in {place}, but not all logs were read."),
            (None, 0) => format!("No problems found in {place}."),
            (None, count) => format!("{} in {place}.", counted(count, "problem")),
        };
        if let Some(fault) = self.findings.iter().find(|finding| finding.rule == RECENT_FAULT && self.outage.is_none()) {
            let recent = capitalized(&fault.cause);
            // A count of problems stands right above them.
            self.sentence = match self.problems().count() {
                0 => format!("{} {recent}.", self.sentence),
                _ => format!("{recent}. {}", self.sentence),
            };
        }
        self
    }

    pub fn problems(&self) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(|finding| finding.severity == Severity::Problem)
    }
}

/// Within a severity: causes that reach beyond their object, then what should be running, then finished jobs and deletions.
fn rank(finding: &Finding) -> u8 {
    match &*finding.workload.kind {
        _ if rules::deletion::RULES.iter().any(|rule| rule.name == finding.rule) => 3,
        "node" | "lease" => 0,
        "job" | "cronjob" => 2,
        _ => 1,
    }
}

/// Examines every object of a namespace; with an empty one, of the cluster.
pub fn survey(facts: &Facts, namespace: &str) -> Survey {
    survey_of(facts, namespace, None)
}

/// [`survey`], optionally of only one kind.
pub fn survey_of(facts: &Facts, namespace: &str, only: Option<&Resource>) -> Survey {
    let mut cx = Context::new(facts, rules::RULES, None);
    if facts.list("Pod", namespace).len() <= THOROUGH {
        cx = cx.thorough();
    }
    let (mut roots, mut checked) = (BTreeMap::<_, Finding>::new(), BTreeMap::new());
    let kinds = facts.catalog.all().iter().filter(|kind| {
        only.map_or_else(|| !BOOKKEEPING.contains(&&*kind.id), |only| only.id == kind.id)
            && (kind.is_namespaced || namespace.is_empty())
    });
    let objects = kinds
        .flat_map(|kind| facts.list(&kind.id, namespace))
        .chain(facts.get("Namespace", "", namespace).filter(|_| only.is_none()));
    for object in objects {
        *checked.entry(object.resource.qualified()).or_default() += 1;
        // A workload's findings cover its pods.
        if only.is_none() && facts.workload(object).uid() != object.uid() && !object.is_terminating() {
            continue;
        }
        let mut findings = cx.findings(object);
        let state = state::of(facts, object);
        if is_unexplained(&state, &findings) {
            findings.push(no_cause_found(facts, object, &state));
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
    findings.sort_by_cached_key(|finding| {
        (
            finding.severity,
            rank(finding),
            Reverse(finding.affects.len()),
            finding.origin.namespace.clone(),
            finding.workload.clone(),
        )
    });
    let is_incomplete = facts.failure_count() > 0;
    Survey {
        kind: only.map(|kind| kind.plural.clone()),
        findings,
        checked,
        not_checked: facts.not_checked(),
        is_incomplete,
        has_unread_logs: facts.has_unread_logs(),
        ..Survey::empty(namespace)
    }
    .judged()
}
