//! The change after which a problem began, from the recorded history: `ann changed the image from a to b 2 min ago`.
//!
//! A change is named only if the object worked before it, as far as the record shows, and has not worked since.

use std::collections::BTreeSet;

use serde_json::Value;

use super::references;
use super::state::{Replicas, has_converged};
use crate::content::Content;
use crate::diff::{Field, fields, plain};
use crate::facts::Facts;
use crate::object::Object;
use crate::timeline::{Timeline, Version};
use crate::words::{clipped, counted, listed};

/// An object that was ready for this long after a change has survived it, microseconds.
const SURVIVED: i64 = 120_000_000;
/// A change of a ConfigMap or Secret is too old to explain a later failure after this time, microseconds.
const CONFIG_TOO_OLD: i64 = 3_600_000_000;
/// Characters of an old or a new value.
const VALUE: usize = 60;

fn by(user: &str) -> &str {
    if user.is_empty() { "an unknown user" } else { user }
}

/// The JSON at a `path!`, to compare two versions. `job_template` finds `jobTemplate`.
fn part<'v>(version: &'v Version, path: &str) -> &'v Value {
    let member = |json: &'v Value, name: &str| Some(json.as_object()?.iter().find(|(key, _)| key.eq_ignore_ascii_case(name))?.1);
    path.replace('_', "").split('.').try_fold(version.object.json(), member).unwrap_or(&Value::Null)
}

/// The versions before and after the last change at a `path!`.
fn last_change<'t>(timeline: &'t Timeline, path: &str) -> Option<(&'t Version, &'t Version)> {
    timeline.versions.windows(2).map(|pair| (&pair[0], &pair[1])).rfind(|(old, new)| part(old, path) != part(new, path))
}

fn described(changes: &[Field]) -> Option<String> {
    let field = changes.iter().find(|field| field.path.ends_with(".image")).or_else(|| changes.first())?;
    let name = if field.path.ends_with(".image") { "the image" } else { field.path.trim_start_matches("spec.") };
    let value = |value: &Value| clipped(&plain(value), VALUE);
    let is_short = |value: &Value| !value.is_object() && value.as_array().is_none_or(|list| !list.iter().any(Value::is_object));
    let what = match (&field.from, &field.to) {
        (Some(from), Some(to)) if is_short(from) && is_short(to) => {
            format!("changed {name} from {} to {},", value(from), value(to))
        }
        (None, Some(to)) if is_short(to) => format!("set {name} to {},", value(to)),
        (None, _) => format!("added {name}"),
        (_, None) => format!("removed {name}"),
        _ => format!("changed {name}"),
    };
    Some(if changes.len() > 1 {
        format!("{} and changed {}", what.trim_end_matches(','), counted(changes.len() - 1, "other field"))
    } else {
        what
    })
}

/// The last change at a `path!`, if the version before it `worked`.
pub fn of_field(facts: &Facts, object: &Object, path: &str, worked: impl Fn(&Content) -> bool) -> Option<String> {
    let (old, new) = last_change(facts.history_of(object)?, path)?;
    let mut changes = fields(old.object.json(), new.object.json(), false);
    changes.retain(|field| field.path.to_lowercase().starts_with(&path.replace('_', "")));
    let what = described(&changes).filter(|_| worked(&old.object))?;
    Some(format!("{} {what} {} ago", by(&new.user), facts.age(new.at_us)))
}

/// The last change of a field, in words of its own: `ann cordoned node1 2 min ago`.
pub fn named(facts: &Facts, object: &Object, path: &str, verb: &str) -> Option<String> {
    let (_, new) = last_change(facts.history_of(object)?, path)?;
    Some(format!("{} {verb} {} ago", by(&new.user), facts.age(new.at_us)))
}

/// The last change of these NetworkPolicies, or else the creation of the first one: later ones only allow more.
pub fn of_policies(facts: &Facts, policies: &[&Object]) -> Option<String> {
    let histories = || policies.iter().filter_map(|policy| Some((*policy, facts.history_of(policy)?)));
    let changes = histories()
        .filter_map(|(policy, timeline)| Some(("changed", policy, last_change(timeline, path!(NetworkPolicy.spec))?.1)));
    let creations = histories().filter_map(|(policy, timeline)| Some(("created", policy, timeline.versions.first()?)));
    let latest =
        changes.max_by_key(|(.., version)| version.at_us).or_else(|| creations.min_by_key(|(.., version)| version.at_us));
    let (verb, policy, version) = latest.filter(|(.., version)| !version.user.is_empty())?;
    Some(format!("{} {verb} {policy} {} ago", version.user, facts.age(version.at_us)))
}

/// The deletion of an object that no longer exists.
pub fn deletion(facts: &Facts, kind: &str, namespace: &str, name: &str) -> Option<String> {
    let timeline = facts.history(kind, namespace, name)?;
    let (at_us, user) = (timeline.deleted_us?, timeline.deletion().map_or("", |request| &request.user));
    Some(format!("{} deleted it {} ago", by(user), facts.age(at_us)))
}

/// Whether the object worked for [`SURVIVED`] in a period that began after a time.
fn has_survived(facts: &Facts, timeline: &Timeline, after_us: i64, works: impl Fn(&Content) -> bool) -> bool {
    let mut since = None;
    for version in timeline.versions.iter().filter(|version| version.at_us >= after_us) {
        if since.is_some_and(|since| version.at_us - since >= SURVIVED) {
            return true;
        }
        since = works(&version.object).then(|| since.unwrap_or(version.at_us));
    }
    since.is_some_and(|since| facts.now_us() - since >= SURVIVED)
}

/// The last change of the pod template of a workload, or of the spec of a pod, with its time.
pub fn of_template(facts: &Facts, workload: &Object) -> Option<(i64, String)> {
    of_template_before(facts, workload, None)
}

/// Whether errors began soon after a change that is still recent.
pub fn is_followed(facts: &Facts, at_us: i64, onset_us: i64) -> bool {
    // The times of a log are whole seconds.
    (-1_000_000..SURVIVED).contains(&(onset_us - at_us)) && facts.now_us() - at_us < CONFIG_TOO_OLD
}

/// When the ready containers of a pod began to log the errors or the rejections that still go on.
fn onset(facts: &Facts, pod: &Object) -> Option<i64> {
    let onsets = pod.container_statuses().filter(|status| status.ready && pod.is_ready()).filter_map(|status| {
        let started_us = time!(status.state.running.started_at)?;
        let log = facts.ready_log(pod, &status.name, started_us);
        match log.errors().filter(|errors| errors.is_ongoing) {
            Some(errors) => Some(log.onset_us(errors.lines.first()?).unwrap_or(started_us)),
            None => log.rejections().map(|(first_us, _)| first_us),
        }
    });
    onsets.min()
}

/// Being ready does not show that a change worked, if errors began right after it.
pub fn of_template_before(facts: &Facts, workload: &Object, onset_us: Option<i64>) -> Option<(i64, String)> {
    let timeline = facts.history_of(workload)?;
    let spec = match workload.kind() {
        "Pod" => path!(Pod.spec),
        "CronJob" => path!(CronJob.spec.job_template.spec.template.spec),
        _ => path!(Deployment.spec.template.spec),
    };
    let (old, new) = last_change(timeline, if workload.kind() == "Pod" { path!(Pod.spec.containers) } else { spec })?;
    let succeeded = |one: &Content| time!(one, CronJob.status.last_successful_time);
    let worked = |one: &Content| one.is_ready() || Replicas::of(one).ready != 0 || succeeded(one).is_some();
    let works = |one: &Content| match workload.kind() {
        "Pod" => one.is_ready(),
        "CronJob" => succeeded(one) > Some(new.at_us),
        _ => has_converged(one),
    };
    // A crash loop is ready now and then, so a template that was down when it was replaced does not count.
    let was_down = !worked(&old.object) && old.object.replicas() != Some(0);
    let mut earlier = timeline.versions.iter().filter(|version| version.revision <= old.revision && worked(&version.object));
    let has_worked = earlier.any(|version| !was_down || part(version, spec) != part(old, spec));
    let has_errors = onset_us.is_some_and(|onset_us| is_followed(facts, new.at_us, onset_us));
    if !has_worked || !has_errors && has_survived(facts, timeline, new.at_us, works) {
        return None;
    }
    let what = described(&fields(part(old, spec), part(new, spec), false))?;
    Some((new.at_us, format!("{} {what} {} ago", by(&new.user), facts.age(new.at_us))))
}

/// The last change of these keys (empty: of any) in a ConfigMap or a Secret, with its time. Values are not shown.
pub fn of_data(facts: &Facts, config: &Object, wanted: &[&str]) -> Option<(i64, String)> {
    let versions = &facts.history_of(config)?.versions;
    versions.windows(2).rev().find_map(|pair| {
        let [old, new] = [0, 1].map(|index| part(&pair[index], path!(ConfigMap.data)));
        let keys = [old, new].into_iter().filter_map(Value::as_object).flat_map(|data| data.keys().map(String::as_str));
        let keys: BTreeSet<&str> =
            keys.filter(|key| old[key] != new[key] && (wanted.is_empty() || wanted.contains(key))).collect();
        let Version { at_us, user, .. } = &pair[1];
        (!keys.is_empty())
            .then(|| (*at_us, format!("{} changed {} in {config} {} ago", by(user), listed(keys), facts.age(*at_us))))
    })
}

/// A change of a workload, a Service, a route, a ConfigMap or a Secret.
pub struct Culprit<'f> {
    pub object: &'f Object,
    pub at_us: i64,
    pub text: String,
}

/// [`culprit`] in words.
pub fn before_failure_of(facts: &Facts, pod: &Object) -> Option<String> {
    culprit(facts, pod).map(|culprit| culprit.text)
}

/// The last change of a pod's template or configuration after which the pod began to fail.
pub fn culprit<'f>(facts: &'f Facts, pod: &'f Object) -> Option<Culprit<'f>> {
    culprit_before(facts, pod, onset(facts, pod))
}

/// The same, with the time at which the pod or its client began to log errors.
pub fn culprit_before<'f>(facts: &'f Facts, pod: &'f Object, onset_us: Option<i64>) -> Option<Culprit<'f>> {
    let (workload, timeline) = (facts.workload(pod), facts.history_of(pod)?);
    // A probe often fails while a pod starts. If it then became ready and ran on, its failure is a later one.
    let ready_us = timeline.first(Content::is_ready).unwrap_or(0);
    let mut failures = timeline.steps.iter().filter(|step| step.failed).map(crate::timeline::end);
    let first_failure = failures.find(|at_us| *at_us >= ready_us).unwrap_or_else(|| facts.now_us());
    let of_template = of_template_before(facts, workload, onset_us)
        .filter(|(at_us, _)| workload.kind() == "Pod" || timeline.began_us >= *at_us);
    let of_template = of_template.map(|(at_us, text)| Culprit { object: workload, at_us, text });
    let lacks_image = pod.container_statuses().any(|status| text!(status.state.waiting.reason).contains("Image"));
    // It has not come as far as reading its configuration.
    if lacks_image || pod.node_name().is_empty() {
        return of_template;
    }
    let changed = |one: references::Config| {
        let object = facts.get(one.kind, pod.namespace(), one.name)?;
        of_data(facts, object, &one.keys).map(|(at_us, text)| Culprit { object, at_us, text })
    };
    let of_configs = references::of_pod(pod).into_iter().filter_map(changed).filter(|Culprit { at_us, .. }| {
        let read_us = timeline.began_us.max(*at_us);
        let has_errors = onset_us.is_some_and(|onset_us| is_followed(facts, read_us, onset_us));
        *at_us > workload.created_us() + 1_000_000
            && (0..CONFIG_TOO_OLD).contains(&(first_failure - at_us))
            && (has_errors || !has_survived(facts, timeline, *at_us, Content::is_ready))
    });
    of_template.into_iter().chain(of_configs).max_by_key(|culprit| culprit.at_us)
}

/// False only if the record shows that a pod has never been ready for long.
pub fn may_have_worked(facts: &Facts, pod: &Object) -> bool {
    facts.history_of(pod).is_none_or(|timeline| has_survived(facts, timeline, 0, Content::is_ready))
}

/// The recent change of the spec of a Service, an Ingress or a route, with the version before it. A rollback does not count.
pub fn of_routing<'f>(facts: &'f Facts, object: &'f Object) -> Option<(Culprit<'f>, &'f Content)> {
    let timeline = facts.history_of(object)?;
    let (old, new) = last_change(timeline, "spec")?;
    let from = part(old, "spec");
    let to = part(new, "spec");
    let is_rollback = timeline.versions.iter().any(|one| one.revision < old.revision && part(one, "spec") == to);
    if is_rollback || facts.now_us() - new.at_us >= CONFIG_TOO_OLD {
        return None;
    }
    // Rules have no names, so they are compared by position.
    let field = |pointer: &str| Field {
        path: pointer.trim_start_matches('/').replace('/', "."),
        from: from.pointer(pointer).cloned(),
        to: to.pointer(pointer).cloned(),
    };
    let what = described(&Vec::from_iter(json_patch::diff(from, to).0.iter().map(|one| field(one.path().as_str()))))?;
    let text = format!("{} {what} {} ago", by(&new.user), facts.age(new.at_us));
    Some((Culprit { object, at_us: new.at_us, text }, &old.object))
}
