//! `diff`: the objects that were deleted, created and changed between two revisions, with the request behind each.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use balsa_terminal::{Line, Style, Text, line};
use k8s_openapi::ByteString;
use serde::{Deserialize as _, Serialize};
use serde_json::Value;

use crate::timeline::{Timeline, Version};
use crate::words::clipped;

/// Characters of a value that are shown.
const SHOWN: usize = 70;
/// Resources that change constantly; shown only with `--all`.
const NOISY: [&str; 3] = ["leases.coordination.k8s.io", "events", "events.events.k8s.io"];
/// Fields that change constantly; shown only with `--all`.
const NOISE: [&str; 8] = [
    "managedFields",
    "resourceVersion",
    "generation",
    "observedGeneration",
    "lastHeartbeatTime",
    "lastProbeTime",
    "lastTransitionTime",
    "lastUpdateTime",
];
/// Annotations that repeat other changes; shown only with `--all`.
const REPEATING: [&str; 3] =
    ["kubectl.kubernetes.io/last-applied-configuration", "deployment.kubernetes.io/", "endpoints.kubernetes.io/"];
/// The ends of the paths that sum up the status of a pod or a workload.
const SUMMARY: [&str; 6] = [".phase", "status.reason", "[Ready].status", ".restartCount", ".readyReplicas", ".numberReady"];
/// Characters that are shown before the first difference of two long values.
const CONTEXT: usize = 20;

/// What happened to an object.
pub enum Change {
    Deleted,
    Created,
    Updated(Vec<Field>),
}

/// A field with its old and its new value.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Field {
    pub path: String,
    pub from: Option<Value>,
    pub to: Option<Value>,
}

/// Whether the flags select an object. `name` includes its namespace.
pub fn is_selected(resource: &str, name: &str, namespace: Option<&str>, all: bool) -> bool {
    (all || !NOISY.contains(&resource))
        && namespace.is_none_or(|wanted| name.split_once('/').is_some_and(|(own, _)| own == wanted))
}

/// The key of a list element.
fn name_of(element: &Value) -> Option<String> {
    let keys = ["name", "type", "key", "ip", "port", "containerPort"].into_iter().map(|key| &element[key]);
    keys.filter(|key| !key.is_null()).map(plain).find(|key| !key.is_empty())
}

/// Collects what differs below a path.
fn compare(path: &str, from: Option<&Value>, to: Option<&Value>, all: bool, found: &mut Vec<Field>) {
    if from == to {
        return;
    }
    match (from, to) {
        (Some(Value::Object(old)), Some(Value::Object(new))) => {
            let keys: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
            for key in keys.into_iter().filter(|key| all || !NOISE.contains(&key.as_str())) {
                let path = if path.is_empty() { key.clone() } else { format!("{path}.{key}") };
                compare(&path, old.get(key), new.get(key), all, found);
            }
        }
        (Some(Value::Array(old)), Some(Value::Array(new))) if old.iter().chain(new).all(|element| name_of(element).is_some()) => {
            let names: BTreeSet<String> = old.iter().chain(new).filter_map(name_of).collect();
            for name in names {
                let [from, to] =
                    [old, new].map(|list| Vec::from_iter(list.iter().filter(|element| name_of(element).as_ref() == Some(&name))));
                // A name may repeat, as that of a variable.
                for index in 0..from.len().max(to.len()) {
                    compare(&format!("{path}[{name}]"), from.get(index).copied(), to.get(index).copied(), all, found);
                }
            }
        }
        _ => found.push(Field { path: path.to_owned(), from: from.cloned(), to: to.cloned() }),
    }
}

/// The fields that differ: those of the spec first, those of the status last.
pub fn fields(from: &Value, to: &Value, all: bool) -> Vec<Field> {
    let mut found = Vec::new();
    compare("", Some(from), Some(to), all, &mut found);
    found.sort_by_key(|change| (change.path.starts_with("status"), !change.path.starts_with("spec")));
    found
}

/// A value as text; a string without its quotes.
pub fn plain(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Whether a field only follows from other changes, so that `--all` is needed to see it.
pub fn is_detail(resource: &str, Field { path, .. }: &Field) -> bool {
    if let Some(annotation) = path.strip_prefix("metadata.annotations.") {
        return REPEATING.iter().any(|start| annotation.starts_with(start));
    }
    match resource {
        "pods" | "deployments.apps" | "statefulsets.apps" | "daemonsets.apps" => {
            path.starts_with("status.") && !SUMMARY.iter().any(|end| path.ends_with(end))
        }
        "replicasets.apps" => path.starts_with("status."),
        "endpoints" | "endpointslices.discovery.k8s.io" => path == "metadata.annotations",
        "nodes" => path.starts_with("status.images"),
        _ => false,
    }
}

/// The record has hashes as a Secret's values. In base64 they would look like the values themselves.
pub fn decode_hashes(secret: &mut Value) {
    for value in secret.get_mut("data").and_then(Value::as_object_mut).into_iter().flat_map(|data| data.values_mut()) {
        if let Ok(ByteString(hash)) = ByteString::deserialize(&*value) {
            *value = String::from_utf8_lossy(&hash).into();
        }
    }
}

/// The old and the new value. Long ones are cut around their first difference.
fn shown(field: &Field) -> [String; 2] {
    // As `1` and `"1"` are.
    let is_alike = field.from.as_ref().map(plain) == field.to.as_ref().map(plain);
    let [from, to] = [&field.from, &field.to].map(|value| match value {
        None => "(none)".to_owned(),
        Some(value) if is_alike || value == "" => value.to_string(),
        Some(value) => plain(value),
    });
    let common = from.chars().zip(to.chars()).take_while(|(old, new)| old == new).count();
    let is_long = from.chars().count().max(to.chars().count()) > SHOWN;
    [from, to].map(|text| {
        if is_long && common > 2 * CONTEXT {
            line(&format!("…{}", clipped(&String::from_iter(text.chars().skip(common - CONTEXT)), SHOWN)))
        } else {
            line(&clipped(&text, SHOWN))
        }
    })
}

/// For each field, the user who changed it last within `revisions`; empty if that is not recorded.
fn authors<'t>(changed: &[Field], versions: &'t [Version], revisions: &RangeInclusive<i64>) -> Vec<&'t str> {
    let mut users: Vec<Option<&str>> = vec![None; changed.len()];
    let is_within =
        |inner: &str, outer: &str| inner.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
    for (index, version) in versions.iter().enumerate().rev().filter(|(_, version)| revisions.contains(&version.revision)) {
        if users.iter().all(Option::is_some) {
            break;
        }
        // The first version is that of an object which was deleted and created again.
        let written = index.checked_sub(1).map(|before| fields(versions[before].object.json(), version.object.json(), true));
        for (user, field) in users.iter_mut().zip(changed).filter(|(user, _)| user.is_none()) {
            let touches = |one: &Field| is_within(&one.path, &field.path) || is_within(&field.path, &one.path);
            *user = written.as_ref().is_none_or(|written| written.iter().any(touches)).then_some(&version.user);
        }
    }
    users.into_iter().map(Option::unwrap_or_default).collect()
}

/// What happened to one object; serialized, this is an element of `changes` in `diff -o json`.
#[derive(Serialize)]
pub struct Entry {
    resource: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<String>,
    name: String,
    change: &'static str,
    #[serde(skip)]
    sign: Line,
    /// Empty if it is not recorded.
    user: String,
    fields: Vec<Written>,
}

#[derive(Serialize)]
struct Written {
    #[serde(flatten)]
    field: Field,
    user: String,
}

impl Entry {
    /// With the users that the object's history names for the changes within `revisions`. `name` includes its namespace.
    pub fn new(resource: &str, name: &str, change: Change, history: Option<&Timeline>, revisions: &RangeInclusive<i64>) -> Self {
        let versions = history.map_or(&[][..], |history| &history.versions);
        let mut fields = Vec::new();
        let (sign, change, user) = match change {
            Change::Deleted => (Style::Bad.of('-'), "deleted", history.and_then(Timeline::deletion).map(|step| step.requester())),
            Change::Created => {
                let first = versions.first().filter(|first| revisions.contains(&first.revision));
                (Style::Good.of('+'), "created", first.map(|first| first.user.clone()))
            }
            Change::Updated(changed) => {
                let users = authors(&changed, versions, revisions);
                fields.extend(changed.into_iter().zip(&users).map(|(field, user)| Written { field, user: (*user).to_owned() }));
                // Controllers write annotations and the status after the user's change.
                let main = users.iter().find(|user| !user.is_empty() && !user.starts_with("system:")).or_else(|| users.first());
                (Style::Warning.of('~'), "changed", main.map(|user| (*user).to_owned()))
            }
        };
        let (namespace, name) = name.split_once('/').map_or((None, name), |(namespace, name)| (Some(namespace.to_owned()), name));
        Self {
            resource: resource.to_owned(),
            namespace,
            name: name.to_owned(),
            change,
            sign,
            user: user.unwrap_or_default(),
            fields,
        }
    }

    pub fn text(&self) -> Text {
        let namespace = self.namespace.as_ref().map(|namespace| format!("{namespace}/")).unwrap_or_default();
        let mut heading =
            self.sign.clone().plain(" ").hang().with(Style::Bold, format!("{} {namespace}{}", self.resource, self.name));
        if !self.user.is_empty() {
            heading = heading.plain("  ").aside(format!("({} by {})", self.change, self.user));
        }
        let mut text = Text::from(heading);
        for Written { field, user } in &self.fields {
            let [from, to] = shown(field);
            let line = Line::from(format!("    {}: ", field.path))
                .hang_at(6)
                .with(Style::Removed, from)
                .plain(" → ")
                .with(Style::Added, to);
            text.push(if *user == self.user || user.is_empty() { line } else { line.plain("  ").aside(format!("(by {user})")) });
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use balsa_proto::observer::{Step, Verb};
    use balsa_proto::steps::Stage;
    use serde_json::json;

    use super::*;
    use crate::timeline::Recorded;

    #[test]
    fn spec_comes_before_status_and_noise_is_hidden() {
        let old = json!({"metadata": {"generation": 1}, "spec": {"replicas": 1, "containers": [{"name": "a", "image": "i:1"}]},
            "status": {"ready": 1, "conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": "1"}]}});
        let new = json!({"metadata": {"generation": 2}, "spec": {"replicas": 2, "containers": [{"name": "b"}, {"name": "a", "image": "i:2"}]},
            "status": {"ready": 0, "conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": "2"}]}});
        let text: Vec<String> =
            fields(&old, &new, false).iter().map(|change| format!("{}: {}", change.path, shown(change).join(" → "))).collect();
        let expected = [
            "spec.containers[a].image: i:1 → i:2",
            "spec.containers[b]: (none) → {\"name\":\"b\"}",
            "spec.replicas: 1 → 2",
            "status.ready: 1 → 0",
        ];
        assert_eq!(text, expected);
        assert_eq!(fields(&old, &new, true).len(), 6);
    }

    #[test]
    fn the_two_sides_never_look_equal() {
        let sides = |from, to| shown(&Field { path: String::new(), from: Some(from), to: Some(to) });
        let long = "é".repeat(100);
        let [from, to] = sides(json!(format!("{long}1{long}")), json!(format!("{long}2")));
        assert_eq!(from.chars().count(), SHOWN + 2);
        assert_eq!(to, format!("…{}2", "é".repeat(CONTEXT)));
        assert_eq!(sides(json!(1), json!("1")), ["1", "\"1\""]);
    }

    #[test]
    fn a_status_is_summed_up_and_a_hash_is_decoded() {
        let pod = |n: u8| json!({"status": {"containerStatuses": [{"name": "c", "containerID": n, "restartCount": n}]}});
        let changed = fields(&pod(1), &pod(2), false);
        assert_eq!(Vec::from_iter(changed.iter().map(|field| is_detail("pods", field))), [true, false]);
        assert!(!is_detail("caches.example.com", &changed[0]));
        let mut secret = json!({"data": {"password": "aG1hYzox"}});
        decode_hashes(&mut secret);
        assert_eq!(secret["data"]["password"], "hmac:1");
    }

    fn render(resource: &str, name: &str, change: Change, history: Option<&Timeline>, revisions: &RangeInclusive<i64>) -> String {
        Entry::new(resource, name, change, history, revisions).text().to_string()
    }

    fn history(writes: &[(Verb, &str, Value)]) -> Timeline {
        let recorded = |(revision, (.., object)): (i64, &(Verb, &str, Value))| Recorded {
            revision,
            at_ms: 0,
            object: Some(object.clone()).filter(Value::is_object),
        };
        let step = |(wrote, (verb, user, _)): (i64, &(Verb, &str, Value))| Step {
            verb: (*verb).into(),
            user: (*user).to_owned(),
            wrote,
            ..Step::new(Stage::Request)
        };
        Timeline::newest((1..).zip(writes).map(recorded).collect(), (1..).zip(writes).map(step).collect()).expect("a history")
    }

    #[test]
    fn a_change_belongs_to_the_user_who_wrote_that_field() {
        let states = [(1, 1), (2, 1), (2, 2)].map(|(spec, status)| json!({"spec": {"n": spec}, "status": {"n": status}}));
        let [first, second, third] = states.clone();
        let history = history(&[(Verb::Create, "ann", first), (Verb::Update, "bob", second), (Verb::Update, "system:c", third)]);
        let change = Change::Updated(fields(&states[0], &states[2], false));
        let expected = "~ r d/p  (changed by bob)\n    spec.n: 1 → 2\n    status.n: 1 → 2  (by system:c)\n";
        assert_eq!(render("r", "d/p", change, Some(&history), &(2..=9)), expected);
        assert_eq!(render("r", "d/p", Change::Created, Some(&history), &(1..=9)), "+ r d/p  (created by ann)\n");
    }

    #[test]
    fn a_deletion_belongs_to_the_first_request_even_before_the_period() {
        let history = history(&[(Verb::MarkDeleted, "ann", json!({})), (Verb::Delete, "system:node:node1", Value::Null)]);
        assert_eq!(render("pods", "d/p", Change::Deleted, Some(&history), &(2..=9)), "- pods d/p  (deleted by ann)\n");
    }

    #[test]
    fn a_value_cannot_forge_a_line() {
        let change = Change::Updated(fields(&json!({}), &json!({"a\nb": "\u{1b}[31m\n- secrets d/forged"}), false));
        assert_eq!(render("r", "p", change, None, &(1..=9)), "~ r p\n    a\\nb: (none) → \\x1b[31m\\n- secrets d/forged\n");
    }
}
