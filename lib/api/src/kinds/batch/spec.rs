//! What may be wrong with a Job, and with the Job that a CronJob's template is, in the words of Kubernetes'
//! `pkg/apis/batch/validation`.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::cursor::At;
use crate::field::{FieldError, FieldErrorKind};
use crate::kinds::pod;
use crate::validate::{at_most, domain_and_path, each, label_selector, not_negative, text};

/// Pods of an indexed Job at a time, failed indexes of one: else the status would grow without end.
const MAX_INDEXED: i64 = 100_000;
/// Above so many completions, retries by index need tighter limits.
const MANY_COMPLETIONS: i64 = 100_000;
/// These limits.
const MAX_WITH_MANY: i64 = 10_000;
/// Rules of a pod failure policy, or of a success policy.
const MAX_RULES: usize = 20;
/// Exit codes of a rule.
const MAX_EXIT_CODES: usize = 255;
/// Pod conditions of a rule.
const MAX_CONDITIONS: usize = 20;
/// Bytes of `managedBy`.
const MAX_MANAGER: usize = 63;
/// Bytes of `succeededIndexes`.
const MAX_INDEXES_TEXT: usize = 64 << 10;

/// Labels of a Job's pods whose values are its UID.
pub const UID_LABELS: [&str; 2] = ["controller-uid", "batch.kubernetes.io/controller-uid"];
/// And those whose values are its name.
pub const NAME_LABELS: [&str; 2] = ["job-name", "batch.kubernetes.io/job-name"];

/// A finding about a value that is not shown.
pub(super) fn invalid_whole(path: impl Into<String>, detail: &str) -> FieldError {
    FieldError { kind: FieldErrorKind::Invalid, field: path.into(), message: format!("Invalid value: {detail}") }
}

/// A Job, without its metadata.
pub fn job(object: &Value) -> Vec<FieldError> {
    let root = At::root(object);
    let spec = root.get("spec");
    let mut findings = Vec::new();
    job_spec(&mut findings, &spec);
    let selector = spec.get("selector");
    if selector.is_set() {
        label_selector(&mut findings, &selector);
        let labels = spec.at("template.metadata.labels");
        if !pod::spec::selects(selector.value, labels.value) {
            findings.push(labels.invalid("`selector` does not match template `labels`"));
        }
    } else {
        findings.push(selector.required(""));
    }
    if let Some(completions) = spec.get("completions").int().filter(|count| *count > 0 && is_indexed(&spec)) {
        let name = root.at("metadata.name");
        let last = format!("{}-{}", name.str(), completions - 1);
        if !text::label_problems(&last).is_empty() {
            findings.push(name.invalid(&format!("will not able to create pod with invalid DNS label: {last}")));
        }
    }
    findings
}

pub(super) fn is_indexed(spec: &At<'_>) -> bool {
    spec.get("completionMode").str() == "Indexed"
}

/// The labels that make a Job's pods its own, where it did not choose a selector itself.
pub(super) fn generated_selector(findings: &mut Vec<FieldError>, root: &At<'_>) {
    let spec = root.get("spec");
    let selector = spec.get("selector");
    if spec.get("manualSelector").is_true() || !selector.is_set() {
        return;
    }
    let (uid, name) = (root.at("metadata.uid"), root.at("metadata.name"));
    if uid.is_empty() {
        findings.push(uid.required(""));
    }
    let labels = spec.at("template.metadata.labels");
    let uids = UID_LABELS.map(|key| (key, uid.str()));
    let expected = uids.into_iter().chain(NAME_LABELS.map(|key| (key, name.str())));
    let mut set = serde_json::Map::new();
    for (key, value) in expected {
        let detail = format!("must be '{value}'");
        match labels.value.get(key).and_then(Value::as_str) {
            None => findings.push(FieldError::required(labels.key(key), &detail)),
            Some(other) if other != value => findings.push(FieldError::invalid(labels.key(key), labels.value.clone(), &detail)),
            Some(_) => {}
        }
        set.insert(key.to_owned(), value.into());
    }
    if !pod::spec::selects(selector.value, &Value::Object(set)) {
        findings.push(selector.invalid("`selector` not auto-generated"));
    }
}

/// A Job's spec, without the selector (which a CronJob's template does not have).
pub fn job_spec(findings: &mut Vec<FieldError>, spec: &At<'_>) {
    let numbers = ["parallelism", "completions", "activeDeadlineSeconds", "backoffLimit", "ttlSecondsAfterFinished", "backoffLimitPerIndex", "maxFailedIndexes"];
    for field in numbers {
        not_negative(findings, &spec.get(field));
    }
    let per_index = spec.get("backoffLimitPerIndex");
    if spec.get("maxFailedIndexes").is_set() && !per_index.is_set() {
        findings.push(per_index.required("when maxFailedIndexes is specified"));
    }
    managed_by(findings, &spec.get("managedBy"));
    completion_mode(findings, spec);
    let failure = spec.get("podFailurePolicy");
    if failure.is_set() {
        failure_policy(findings, spec, &failure);
    }
    let success = spec.get("successPolicy");
    if success.is_set() && !is_indexed(spec) {
        findings.push(success.invalid("requires indexed completion mode"));
    } else if success.is_set() {
        success_policy(findings, spec, &success);
    }
    let replacement = spec.get("podReplacementPolicy");
    let known: &[&str] = if failure.is_set() { &["Failed"] } else { &["Failed", "TerminatingOrFailed"] };
    if replacement.is_set() && !known.contains(&replacement.str()) {
        findings.push(replacement.not_supported(known));
    }
    let template = spec.get("template");
    pod::spec::template(findings, &template);
    let policy = template.at("spec.restartPolicy");
    match policy.str() {
        "" | "Always" => findings.push(policy.required("valid values: \"OnFailure\", \"Never\"")),
        "OnFailure" if failure.is_set() => findings.push(policy.invalid("only \"Never\" is supported when podFailurePolicy is specified")),
        "OnFailure" | "Never" => {}
        _ => findings.push(policy.not_supported(&["OnFailure", "Never"])),
    }
}

/// `acme.io/controller`
fn managed_by(findings: &mut Vec<FieldError>, at: &At<'_>) {
    if !at.is_set() {
        return;
    }
    domain_and_path(findings, at);
    if at.str().len() > MAX_MANAGER {
        findings.push(FieldError::too_long(at.path.clone(), MAX_MANAGER));
    }
}

fn completion_mode(findings: &mut Vec<FieldError>, spec: &At<'_>) {
    let mode = spec.get("completionMode");
    if mode.is_set() && !matches!(mode.str(), "NonIndexed" | "Indexed") {
        findings.push(mode.not_supported(&["NonIndexed", "Indexed"]));
    }
    let (per_index, failed) = (spec.get("backoffLimitPerIndex"), spec.get("maxFailedIndexes"));
    if !is_indexed(spec) {
        if !mode.is_set() || mode.str() == "NonIndexed" {
            let needless = [&per_index, &failed].into_iter().filter(|at| at.is_set());
            findings.extend(needless.map(|at| at.invalid("requires indexed completion mode")));
        }
        return;
    }
    let (completions, parallelism) = (spec.get("completions"), spec.get("parallelism"));
    if !completions.is_set() {
        findings.push(completions.required("when completion mode is Indexed"));
    }
    let above = |at: &At<'_>, limit: i64| at.int().is_some_and(|number| number > limit);
    if above(&parallelism, MAX_INDEXED) {
        findings.push(parallelism.invalid(&format!("must be less than or equal to {MAX_INDEXED} when completion mode is Indexed")));
    }
    if completions.int().is_some_and(|completions| above(&failed, completions)) {
        findings.push(failed.invalid("must be less than or equal to completions"));
    }
    if above(&failed, MAX_INDEXED) {
        findings.push(failed.invalid(&format!("must be less than or equal to {MAX_INDEXED}")));
    }
    if above(&completions, MANY_COMPLETIONS) && per_index.is_set() {
        if !failed.is_set() {
            findings.push(failed.required(&format!("must be specified when completions is above {MANY_COMPLETIONS}")));
        }
        let detail = format!(
            "must be less than or equal to {MAX_WITH_MANY} when completions are above {MANY_COMPLETIONS} and used with backoff limit per index"
        );
        let too_many = [&parallelism, &failed].into_iter().filter(|at| above(at, MAX_WITH_MANY));
        findings.extend(too_many.map(|at| at.invalid(&detail)));
    }
}

const ACTIONS: [&str; 4] = ["Count", "FailIndex", "FailJob", "Ignore"];

fn failure_policy(findings: &mut Vec<FieldError>, spec: &At<'_>, policy: &At<'_>) {
    let rules = policy.get("rules");
    at_most(findings, &rules, MAX_RULES);
    let pod = spec.at("template.spec");
    let containers: BTreeSet<&str> =
        pod.get("containers").items().chain(pod.get("initContainers").items()).map(|container| container.get("name").str()).collect();
    for rule in rules.items().take(MAX_RULES) {
        let action = rule.get("action");
        match action.str() {
            "" => findings.push(action.required("valid values: [\"Count\" \"FailIndex\" \"FailJob\" \"Ignore\"]")),
            "FailIndex" if !spec.get("backoffLimitPerIndex").is_set() => {
                findings.push(action.invalid("requires the backoffLimitPerIndex to be set"));
            }
            known if ACTIONS.contains(&known) => {}
            _ => findings.push(action.not_supported(&ACTIONS)),
        }
        let (codes, conditions) = (rule.get("onExitCodes"), rule.get("onPodConditions"));
        if codes.is_set() {
            exit_codes(findings, &codes, &containers);
        }
        if conditions.len() > 0 {
            pod_conditions(findings, &conditions);
        }
        match (codes.is_set(), conditions.len() > 0) {
            (true, true) => findings.push(invalid_whole(rule.path, "specifying both OnExitCodes and OnPodConditions is not supported")),
            (false, false) => findings.push(invalid_whole(rule.path, "specifying one of OnExitCodes and OnPodConditions is required")),
            _ => {}
        }
    }
}

fn pod_conditions(findings: &mut Vec<FieldError>, conditions: &At<'_>) {
    at_most(findings, conditions, MAX_CONDITIONS);
    for pattern in conditions.items().take(MAX_CONDITIONS) {
        let (r#type, status) = (pattern.get("type"), pattern.get("status"));
        each(findings, &r#type, &text::qualified_name_problems(r#type.str()));
        match status.str() {
            "" => findings.push(status.required("valid values: [\"False\" \"True\" \"Unknown\"]")),
            "False" | "True" | "Unknown" => {}
            _ => findings.push(status.not_supported(&["False", "True", "Unknown"])),
        }
    }
}

fn exit_codes(findings: &mut Vec<FieldError>, at: &At<'_>, containers: &BTreeSet<&str>) {
    let operator = at.get("operator");
    match operator.str() {
        "" => findings.push(operator.required("valid values: [\"In\" \"NotIn\"]")),
        "In" | "NotIn" => {}
        _ => findings.push(operator.not_supported(&["In", "NotIn"])),
    }
    let container = at.get("containerName");
    if container.is_set() && !containers.contains(container.str()) {
        findings.push(container.invalid("must be one of the container or initContainer names in the pod template"));
    }
    let values = at.get("values");
    if values.len() == 0 {
        findings.push(values.invalid("at least one value is required"));
    }
    at_most(findings, &values, MAX_EXIT_CODES);
    let (mut seen, mut last, mut ordered) = (BTreeSet::new(), i64::MIN, true);
    for value in values.items().take(MAX_EXIT_CODES) {
        let number = value.int().unwrap_or_default();
        if operator.str() == "In" && number == 0 {
            findings.push(value.invalid("must not be 0 for the In operator"));
        }
        if !seen.insert(number) {
            findings.push(value.duplicate());
        }
        ordered &= number >= last;
        last = number;
    }
    if !ordered {
        findings.push(values.invalid("must be ordered"));
    }
}

fn success_policy(findings: &mut Vec<FieldError>, spec: &At<'_>, policy: &At<'_>) {
    let rules = policy.get("rules");
    if rules.len() == 0 {
        findings.push(rules.required("at least one rules must be specified when the successPolicy is specified"));
    }
    at_most(findings, &rules, MAX_RULES);
    // Without completions the Job is refused for that.
    let Some(completions) = spec.get("completions").int() else { return };
    for rule in rules.items().take(MAX_RULES) {
        let (count, listed) = (rule.get("succeededCount"), rule.get("succeededIndexes"));
        if !count.is_set() && !listed.is_set() {
            findings.push(FieldError::required(rule.path.clone(), "at least one of succeededCount or succeededIndexes must be specified"));
        }
        let mut total = 0;
        if listed.is_set() {
            if listed.str().len() > MAX_INDEXES_TEXT {
                findings.push(FieldError::too_long(listed.path.clone(), MAX_INDEXES_TEXT));
            }
            match indexes(listed.str(), completions) {
                Ok(number) => total = number,
                Err(why) => findings.push(listed.invalid(&format!("error parsing succeededIndexes: {why}"))),
            }
        }
        let Some(wanted) = count.int() else { continue };
        not_negative(findings, &count);
        if wanted > completions {
            findings.push(count.invalid(&format!("must be less than or equal to {completions} (the number of specified completions)")));
        }
        if listed.is_set() && wanted > total {
            let detail = format!("must be less than or equal to {total} (the number of indexes in the specified succeededIndexes field)");
            findings.push(count.invalid(&detail));
        }
    }
}

/// `3` or `3-5`, both below `completions`.
pub(super) fn interval(text: &str, completions: i64) -> Result<(i64, i64), String> {
    let number = |text: &str| -> Result<i64, String> {
        let number = text.parse::<i64>().map_err(|_| format!("cannot convert string to integer for index: {text:?}"))?;
        if number >= completions { Err(format!("too large index: {text:?}")) } else { Ok(number) }
    };
    let Some((first, last)) = text.split_once('-') else {
        let one = number(text)?;
        return Ok((one, one));
    };
    if last.contains('-') {
        return Err(format!("the fragment {text:?} violates the requirement that an index interval can have at most two parts separated by '-'"));
    }
    let (first, last) = (number(first)?, number(last)?);
    if first >= last {
        return Err(format!("non-increasing order, previous: {first}, current: {last}"));
    }
    Ok((first, last))
}

/// How many indexes `1,3-5` are; the error says what is wrong with it.
pub(super) fn indexes(text: &str, completions: i64) -> Result<i64, String> {
    if text.is_empty() {
        return Ok(0);
    }
    let (mut total, mut previous) = (0, None);
    for part in text.split(',') {
        let (first, last) = interval(part, completions)?;
        if let Some(previous) = previous.filter(|previous| *previous >= first) {
            return Err(format!("non-increasing order, previous: {previous}, current: {first}"));
        }
        total += last - first + 1;
        previous = Some(last);
    }
    Ok(total)
}
