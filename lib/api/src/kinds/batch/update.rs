//! What may change of a Job: of its spec, whoever asks; of its status, whichever controller keeps it.

use serde_json::Value;

use super::spec::{indexes, interval, invalid_whole, is_indexed};
use crate::conditions::is_finished;
use crate::cursor::{At, find, list, make_object, text};
use crate::field::FieldError;
use crate::validate::{IMMUTABLE, not_negative, unchanged};

/// A change of the spec.
pub fn spec(new: &Value, old: &Value) -> Vec<FieldError> {
    let mut findings = Vec::new();
    let (new_spec, old_spec) = (At::root(new).get("spec"), At::root(old).get("spec"));
    completions(&mut findings, &new_spec, &old_spec);
    unchanged(&mut findings, &new_spec.get("selector"), &old_spec.get("selector"));
    template(&mut findings, &new_spec, old);
    for field in ["completionMode", "podFailurePolicy", "backoffLimitPerIndex", "managedBy", "successPolicy"] {
        unchanged(&mut findings, &new_spec.get(field), &old_spec.get(field));
    }
    findings
}

/// An indexed Job may be made larger or smaller as long as it stays as wide as it is long.
fn completions(findings: &mut Vec<FieldError>, new: &At<'_>, old: &At<'_>) {
    let (wanted, present) = (new.get("completions"), old.get("completions"));
    if !is_indexed(new) {
        unchanged(findings, &wanted, &present);
    } else if wanted.is_set() && wanted.value != present.value && wanted.int() != new.get("parallelism").int() {
        findings.push(wanted.invalid("can only be modified in tandem with spec.parallelism"));
    }
}

/// While a Job is suspended and runs nothing, others may say where its pods shall run and what they get.
fn template(findings: &mut Vec<FieldError>, new: &At<'_>, old: &Value) {
    let suspended = find(old, "spec.suspend") == &Value::Bool(true);
    let fresh = find(old, "status.startTime").is_null() || is_true(old, "Suspended");
    let idle = find(old, "status.active").as_i64().unwrap_or(0) == 0;
    let new_template = new.get("template");
    if !(suspended && fresh && idle) {
        let old_template = find(old, "spec.template");
        if new_template.value != old_template {
            findings.push(new_template.invalid(IMMUTABLE));
        }
        return;
    }
    let mut allowed = find(old, "spec.template").clone();
    directives(&mut allowed, new_template.value);
    let (new_pod, allowed_pod) = (new_template.get("spec"), make_object(&mut allowed, "spec"));
    for name in ["containers", "initContainers"] {
        resources(allowed_pod, new_pod.value, name);
    }
    if new_pod.value != allowed_pod {
        findings.push(new_pod.invalid(IMMUTABLE));
    }
}

/// Puts a member there as it is in the other object, or takes it away.
fn take(object: &mut Value, from: &Value, name: &str) {
    let Value::Object(map) = object else { return };
    match from.get(name).filter(|value| !value.is_null()) {
        Some(value) => drop(map.insert(name.to_owned(), value.clone())),
        None => drop(map.remove(name)),
    }
}

/// What decides where pods run: node affinity, selector, tolerations, gates; labels and annotations too.
fn directives(allowed: &mut Value, new: &Value) {
    for name in ["labels", "annotations"] {
        take(make_object(allowed, "metadata"), find(new, "metadata"), name);
    }
    let (pod, new_pod) = (make_object(allowed, "spec"), find(new, "spec"));
    for name in ["nodeSelector", "tolerations", "schedulingGates"] {
        take(pod, new_pod, name);
    }
    let wanted = find(new_pod, "affinity");
    if wanted.is_null() && find(pod, "affinity").is_null() {
        return;
    }
    take(make_object(pod, "affinity"), wanted, "nodeAffinity");
    if wanted.is_null() && find(pod, "affinity").as_object().is_some_and(serde_json::Map::is_empty) {
        take(pod, new_pod, "affinity");
    }
}

/// Containers of equal names may get other resources.
fn resources(allowed: &mut Value, new: &Value, name: &str) {
    let wanted = list(new, name);
    let Some(Value::Array(present)) = allowed.get_mut(name) else { return };
    if present.len() != wanted.len() {
        return;
    }
    for (present, wanted) in present.iter_mut().zip(wanted) {
        if text(present, "name") == text(wanted, "name") {
            take(present, wanted, "resources");
        }
    }
}

fn has(object: &Value, r#type: &str, status: &str) -> bool {
    list(object, "status.conditions").iter().any(|one| text(one, "type") == r#type && text(one, "status") == status)
}

fn is_true(object: &Value, r#type: &str) -> bool {
    has(object, r#type, "True")
}

/// Two states of a Job, and what of them differs.
struct Change<'a> {
    new: &'a Value,
    old: &'a Value,
}

impl Change<'_> {
    fn of(&self, path: &str) -> bool {
        find(self.new, path) != find(self.old, path)
    }

    fn of_condition(&self, r#type: &str) -> bool {
        is_true(self.new, r#type) != is_true(self.old, r#type)
    }

    fn finished(&self) -> bool {
        is_finished(self.new) != is_finished(self.old)
    }
}

/// A change of the status. What was wrong before and did not change is let be.
pub fn status(new: &Value, old: &Value) -> Vec<FieldError> {
    let mut findings = Vec::new();
    let at = At::root(new).get("status");
    for field in ["active", "succeeded", "failed", "ready", "terminating"] {
        not_negative(&mut findings, &at.get(field));
    }
    uncounted(&mut findings, &at.get("uncountedTerminatedPods"));
    let change = Change { new, old };
    conditions(&mut findings, &at, &change);
    times(&mut findings, &at, &change);
    finished(&mut findings, &at, &change);
    counted_indexes(&mut findings, &at, &change);
    counters(&mut findings, &at, &change);
    findings
}

fn uncounted(findings: &mut Vec<FieldError>, at: &At<'_>) {
    let mut seen = std::collections::BTreeSet::new();
    for uid in at.get("succeeded").items().chain(at.get("failed").items()) {
        if uid.str().is_empty() {
            findings.push(uid.invalid("must not be empty"));
        } else if !seen.insert(uid.str()) {
            findings.push(uid.duplicate());
        }
    }
}

fn conditions(findings: &mut Vec<FieldError>, at: &At<'_>, change: &Change<'_>) {
    let (new, old) = (change.new, change.old);
    let mut refuse = |detail: &str| findings.push(invalid_whole(at.sub("conditions"), detail));
    let [complete, failed, target, met] = ["Complete", "Failed", "FailureTarget", "SuccessCriteriaMet"].map(|one| is_true(new, one));
    let [complete_changed, failed_changed, target_changed, met_changed] =
        ["Complete", "Failed", "FailureTarget", "SuccessCriteriaMet"].map(|one| change.of_condition(one));
    if (complete_changed || failed_changed) && complete && failed {
        refuse("cannot set Complete=True and Failed=true conditions");
    }
    if (complete_changed || target_changed) && complete && target {
        refuse("cannot set Complete=True and FailureTarget=true conditions");
    }
    if (failed_changed || change.of("status.failedIndexes")) && failed && !target {
        refuse("cannot set Failed=True condition without the FailureTarget=true condition");
    }
    if (complete_changed || met_changed) && complete && !met {
        refuse("cannot set Complete=True condition without the SuccessCriteriaMet=true condition");
    }
    if met && failed {
        refuse("cannot set SuccessCriteriaMet=True and Failed=true conditions");
    }
    if met && target {
        refuse("cannot set SuccessCriteriaMet=True and FailureTarget=true conditions");
    }
    if !find(new, "spec.successPolicy").is_null() && !met && complete {
        refuse("cannot set Complete=True for Job with SuccessPolicy unless SuccessCriteriaMet=True");
    }
    for r#type in ["Failed", "Complete", "FailureTarget"] {
        if is_true(old, r#type) && !is_true(new, r#type) {
            refuse(&format!("cannot disable the terminal {type}=True condition"));
        }
    }
    if is_true(old, "SuccessCriteriaMet") && !met {
        refuse("cannot disable the SuccessCriteriaMet=True condition");
    }
    if is_true(old, "Complete") && !is_true(old, "SuccessCriteriaMet") && met {
        refuse("cannot set SuccessCriteriaMet=True for Job already has Complete=true conditions");
    }
}

fn times(findings: &mut Vec<FieldError>, at: &At<'_>, change: &Change<'_>) {
    let (start, end) = (at.get("startTime"), at.get("completionTime"));
    let (started, ended) = (change.of("status.startTime"), change.of("status.completionTime"));
    let complete = is_true(change.new, "Complete");
    if (change.of_condition("Complete") || ended) && end.is_set() && !complete {
        findings.push(end.invalid("cannot set completionTime when there is no Complete=True condition"));
    }
    if (change.of_condition("Complete") || ended) && !end.is_set() && complete {
        findings.push(end.required("completionTime is required for Complete jobs"));
    }
    let parsed = |at: &At<'_>| crate::duration::timestamp(at.str());
    if (started || ended) && parsed(&start).zip(parsed(&end)).is_some_and(|(start, end)| end < start) {
        findings.push(end.invalid("must be equal to or after `startTime`"));
    }
    if ended && end.is_set() && !find(change.old, "status.completionTime").is_null() {
        findings.push(end.invalid(IMMUTABLE));
    }
    // Resumed: the controller says so after somebody has changed the spec.
    let resuming = is_true(change.old, "Suspended") && has(change.new, "Suspended", "False");
    let was_set = !find(change.old, "status.startTime").is_null();
    if started && was_set && !resuming && find(change.new, "spec.suspend") != &Value::Bool(true) {
        findings.push(start.invalid("field is immutable for unsuspended job once set"));
    }
    let never_starts = find(change.new, "spec.suspend") == &Value::Bool(true) && find(change.new, "spec.completions").as_i64() == Some(0);
    if (change.finished() || started) && !never_starts && !start.is_set() && is_finished(change.new) {
        findings.push(start.required("startTime is required for finished job"));
    }
}

/// A finished Job has no pods left.
fn finished(findings: &mut Vec<FieldError>, at: &At<'_>, change: &Change<'_>) {
    let (active, ready, terminating, uncounted) =
        (at.get("active"), at.get("ready"), at.get("terminating"), at.get("uncountedTerminatedPods"));
    let count = |at: &At<'_>| at.int().unwrap_or(0);
    let is_finished = is_finished(change.new);
    if is_finished && (change.finished() || change.of("status.active")) && count(&active) > 0 {
        findings.push(active.invalid("active>0 is invalid for finished job"));
    }
    let left = uncounted.get("succeeded").len() + uncounted.get("failed").len();
    if is_finished && (change.finished() || change.of("status.uncountedTerminatedPods")) && left > 0 {
        findings.push(uncounted.invalid("must be empty for finished job"));
    }
    if is_finished && (change.finished() || change.of("status.terminating")) && count(&terminating) > 0 {
        findings.push(terminating.invalid("terminating>0 is invalid for finished job"));
    }
    if (change.of("status.ready") || change.of("status.active")) && ready.is_set() && count(&ready) > count(&active) {
        findings.push(ready.invalid("cannot set more ready pods than active"));
    }
}

fn counted_indexes(findings: &mut Vec<FieldError>, at: &At<'_>, change: &Change<'_>) {
    let (completed, failed) = (at.get("completedIndexes"), at.get("failedIndexes"));
    let (completed_changed, failed_changed) = (change.of("status.completedIndexes"), change.of("status.failedIndexes"));
    let spec = At::root(change.new).get("spec");
    let (completions, per_index) = (spec.get("completions").int(), spec.get("backoffLimitPerIndex").is_set());
    if let Some(completions) = completions {
        if completed_changed && let Err(why) = indexes(completed.str(), completions) {
            findings.push(completed.invalid(&format!("error parsing completedIndexes: {why}")));
        }
        if failed_changed && per_index && failed.is_set() && let Err(why) = indexes(failed.str(), completions) {
            findings.push(failed.invalid(&format!("error parsing failedIndexes: {why}")));
        }
        if (completed_changed || failed_changed) && let Some(index) = overlap(completed.str(), failed.str(), completions) {
            findings.push(failed.invalid(&format!("failedIndexes and completedIndexes overlap at index: {index}")));
        }
    }
    if completed_changed && !completed.str().is_empty() && !is_indexed(&spec) {
        findings.push(completed.invalid("cannot set non-empty completedIndexes when non-indexed completion mode"));
    }
    if failed_changed && !per_index && failed.is_set() {
        findings.push(failed.invalid("cannot set non-null failedIndexes when backoffLimitPerIndex is null"));
    }
}

/// The first index that is in both; what cannot be read is left to the check of the format.
fn overlap(completed: &str, failed: &str, completions: i64) -> Option<i64> {
    let read = |text: &str| -> Vec<(i64, i64)> { text.split(',').filter_map(|part| interval(part, completions).ok()).collect() };
    let (completed, failed) = (read(completed), read(failed));
    let (mut left, mut right) = (completed.iter().peekable(), failed.iter().peekable());
    while let (Some(one), Some(other)) = (left.peek(), right.peek()) {
        if one.0 <= other.1 && other.0 <= one.1 {
            return Some(one.0.max(other.0));
        }
        if one.0 <= other.0 { left.next() } else { right.next() };
    }
    None
}

/// Pods that were counted stay counted, unless an indexed Job was made smaller.
fn counters(findings: &mut Vec<FieldError>, at: &At<'_>, change: &Change<'_>) {
    let less = |name: &str| {
        let count = |object: &Value| find(object, &format!("status.{name}")).as_i64().unwrap_or(0);
        count(change.new) < count(change.old)
    };
    if less("failed") {
        findings.push(at.get("failed").invalid("cannot decrease the failed counter"));
    }
    let spec = At::root(change.new).get("spec");
    let elastic = is_indexed(&spec) && spec.get("completions").int() == spec.get("parallelism").int();
    if less("succeeded") && !elastic {
        findings.push(at.get("succeeded").invalid("cannot decrease the succeeded counter"));
    }
}
