//! Runs rules on an object.
//!
//! Rules run in the order of their table, which puts deeper causes first. The first one that finds a problem in a part of the
//! object decides that part, and one that finds a problem in the whole object ends the search. Notes decide nothing. A rule that
//! asks for the findings of another object passes them on unchanged, and so the answer is the deepest cause.

use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::ops::Deref;

use super::container::Container;
use super::finding::{Finding, Severity};
use super::{accept, change};
use crate::facts::{Facts, WORKLOADS};
use crate::object::Object;

/// Objects that one chain of causes passes at most.
const MAX_DEPTH: usize = 24;
/// The rule of a failure that was examined without a log or history that should have been there.
pub const CAUSE_UNKNOWN: &str = "cause-unknown";

#[derive(Clone, Copy)]
pub enum Check {
    One(fn(&Context, &Object) -> Option<Finding>),
    Many(fn(&Context, &Object) -> Vec<Finding>),
    /// Runs for each container of a pod.
    Container(fn(&Container) -> Option<Finding>),
}

#[derive(Clone, Copy)]
pub struct Rule {
    /// Its name in JSON output, and that of its golden test in `testcases/rules/`.
    pub name: &'static str,
    /// By `Resource::id`; empty for all kinds.
    pub kinds: &'static [&'static str],
    /// What it examines, for "Checked: …"; empty if that goes without saying.
    pub checks: &'static str,
    pub check: Check,
}

pub const fn rule(name: &'static str, kinds: &'static [&'static str], checks: &'static str, check: Check) -> Rule {
    Rule { name, kinds, checks, check }
}

/// A guess, and the rule for any exit, hold only if the rules before them had their facts.
fn without_guess(finding: Finding, containers: &[Container]) -> Finding {
    // The log explains an exit, unless a signal caused that: then only the history has the sender.
    let is_signalled = containers.iter().filter_map(Container::exit).any(|exit| matches!(exit.code, 137 | 143));
    if !finding.output.is_empty() && !is_signalled {
        return finding;
    }
    if finding.severity != Severity::Problem || finding.certain && finding.rule != "exit-code" {
        return finding;
    }
    Finding {
        rule: CAUSE_UNKNOWN,
        cause: format!("{} fails for an unknown cause, because not everything could be checked", finding.origin),
        evidence: vec![finding.statement()],
        remedies: vec!["ask again when `balsa status` shows that all processes work".to_owned()],
        command: None,
        effect: None,
        ..finding
    }
}

/// What a rule can ask: the facts, and the findings of other objects.
pub struct Context<'f> {
    facts: &'f Facts,
    rules: &'static [&'static [Rule]],
    /// The uid of the object that the user asked about; `None` for a list of problems.
    subject: Option<&'f str>,
    is_thorough: bool,
    /// By uid. Empty while an object is being examined, which ends cycles.
    found: RefCell<HashMap<String, Vec<Finding>>>,
    depth: RefCell<usize>,
    checked: RefCell<Vec<&'static str>>,
}

impl Deref for Context<'_> {
    type Target = Facts;

    fn deref(&self) -> &Facts {
        self.facts
    }
}

impl<'f> Context<'f> {
    pub fn new(facts: &'f Facts, rules: &'static [&'static [Rule]], subject: Option<&'f Object>) -> Self {
        let (found, depth, checked) = Default::default();
        Self { facts, rules, subject: subject.map(Object::uid), is_thorough: subject.is_some(), found, depth, checked }
    }

    /// Whether the question is about one object, or about few pods. Then rules may fetch logs and history of healthy pods too.
    pub fn is_thorough(&self) -> bool {
        self.is_thorough
    }

    pub fn thorough(self) -> Self {
        Self { is_thorough: true, ..self }
    }

    /// Whether the question is about one object.
    pub fn has_subject(&self) -> bool {
        self.subject.is_some()
    }

    pub fn is_subject(&self, object: &Object) -> bool {
        self.subject == Some(object.uid())
    }

    /// `it`, or `service web`.
    pub fn it(&self, object: &Object) -> String {
        if self.is_subject(object) { "it".to_owned() } else { object.to_string() }
    }

    /// `its selector`, or `the selector of service web`.
    pub fn its(&self, object: &Object, noun: &str) -> String {
        if self.is_subject(object) { format!("its {noun}") } else { format!("the {noun} of {object}") }
    }

    /// What the subject's rules have examined without a gap.
    pub fn checked(&self) -> Vec<&'static str> {
        let own = self.checked.borrow().clone();
        // Kinds without rules of their own.
        if own.is_empty() { vec!["conditions", "finalizers"] } else { own }
    }

    /// The most serious first.
    pub fn findings(&self, object: &Object) -> Vec<Finding> {
        if let Some(known) = self.found.borrow().get(object.uid()) {
            return known.clone();
        }
        if *self.depth.borrow() >= MAX_DEPTH {
            return Vec::new();
        }
        self.found.borrow_mut().insert(object.uid().to_owned(), Vec::new());
        *self.depth.borrow_mut() += 1;
        let found = self.examine(object);
        *self.depth.borrow_mut() -= 1;
        self.found.borrow_mut().insert(object.uid().to_owned(), found.clone());
        found
    }

    /// The findings without notes.
    pub fn obstacles(&self, object: &Object) -> Vec<Finding> {
        self.findings(object).into_iter().filter(|finding| finding.severity != Severity::Note).collect()
    }

    fn examine(&self, object: &Object) -> Vec<Finding> {
        let (mut found, mut decided, mut noted) = (Vec::<Finding>::new(), BTreeSet::new(), BTreeSet::new());
        let containers = Container::all(self, object);
        let failures = self.failure_count();
        let applies = |rule: &&Rule| rule.kinds.is_empty() || rule.kinds.contains(&object.kind());
        // Of a pod that is gone, only its containers' exits still hold.
        let holds = |rule: &&Rule| !object.is_deleted || matches!(rule.check, Check::Container(_));
        for rule in self.rules.iter().copied().flatten().filter(applies).filter(holds) {
            let gaps = self.gap_count();
            // A finding that is passed on decides the whole object, unless it is for one container.
            let with_part =
                |finding: Finding| (if finding.rule.is_empty() { finding.part.clone() } else { String::new() }, finding);
            let results: Vec<(String, Finding)> = match rule.check {
                Check::One(check) => check(self, object).into_iter().map(with_part).collect(),
                Check::Many(check) => check(self, object).into_iter().map(with_part).collect(),
                Check::Container(check) => {
                    let open = containers.iter().filter(|one| !decided.contains(one.name()));
                    open.filter_map(|one| check(one).map(|finding| (one.name().to_owned(), one.claim(finding)))).collect()
                }
            };
            // The rules for containers have nothing to examine in a pod that has finished or has no node.
            let has_run =
                !matches!(rule.check, Check::Container(_)) || containers.iter().any(|one| one.running_since().is_some());
            if self.is_subject(object) && has_run && self.gap_count() == gaps && !self.checked.borrow().contains(&rule.checks) {
                self.checked.borrow_mut().extend(Some(rule.checks).filter(|checks| !checks.is_empty()));
            }
            let lacks_facts = self.failure_count() > failures && matches!(rule.check, Check::Container(_));
            let (mut parts, before) = (Vec::new(), !decided.is_empty());
            for (part, finding) in results {
                let (is_own, is_note) = (finding.rule.is_empty(), finding.severity == Severity::Note);
                let is_late = if part.is_empty() {
                    before && is_own && (!is_note || rule.kinds.is_empty())
                } else {
                    decided.contains(&part)
                };
                if is_late || is_note && !part.is_empty() && !noted.insert(part.clone()) {
                    continue;
                }
                // What was accepted of a pod also explains why its workload makes no progress.
                if !is_note || finding.accepted && WORKLOADS.contains(&object.kind()) {
                    parts.push(part);
                }
                let finding = if is_own { self.completed(finding, rule.name, object) } else { finding };
                let finding = accept::applied(self, object, finding);
                found.push(if is_own && lacks_facts { without_guess(finding, &containers) } else { finding });
            }
            decided.extend(parts);
            if decided.contains("") {
                break;
            }
        }
        found.sort_by_key(|finding| finding.severity);
        let mut keys = BTreeSet::new();
        found.retain(|finding| keys.insert(finding.key()));
        found
    }

    /// Gives a rule's finding its name, its object, its command and, for a pod, the change after which it began.
    pub fn completed(&self, mut finding: Finding, rule: &'static str, object: &Object) -> Finding {
        (finding.rule, finding.origin) = (rule, object.reference());
        if finding.object.name.is_empty() {
            (finding.object, finding.workload) = (object.reference(), self.workload(object).reference());
        }
        let may_follow_change = finding.severity == Severity::Problem && finding.change.is_none() && !object.is_terminating();
        if may_follow_change && object.kind() == "Pod" && !finding.is_external {
            finding.change = change::before_failure_of(self, object);
            let changed = change::culprit(self, object).map(|culprit| culprit.object);
            let config = changed.filter(|one| matches!(one.kind(), "ConfigMap" | "Secret"));
            finding.source = finding.source.or_else(|| config.map(Object::reference));
        }
        super::repair::added(self, object, finding)
    }
}
