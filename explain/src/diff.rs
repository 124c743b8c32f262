//! `diff`: the objects that were deleted, created and changed between two revisions, with the request behind each.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use balsa_proto::observer::{Step, Verb};
use serde_json::Value;

/// Characters of a value that are shown.
const SHOWN: usize = 80;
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

/// What happened to an object.
pub enum Change {
    Deleted,
    Created,
    Updated(Vec<Field>),
}

/// A field with its old and its new value.
#[derive(Debug, PartialEq, Eq)]
pub struct Field {
    path: String,
    from: Option<Value>,
    to: Option<Value>,
}

/// Whether the flags select an object. `name` includes its namespace.
pub fn is_selected(resource: &str, name: &str, namespace: Option<&str>, all: bool) -> bool {
    (all || !NOISY.contains(&resource))
        && namespace.is_none_or(|wanted| name.split_once('/').is_some_and(|(own, _)| own == wanted))
}

/// The key of a list element.
fn name_of(element: &Value) -> Option<&str> {
    ["name", "type", "key", "ip"].iter().find_map(|key| element.get(key)?.as_str())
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
            let names: BTreeSet<&str> = old.iter().chain(new).filter_map(name_of).collect();
            for name in names {
                let [from, to] = [old, new].map(|list| list.iter().find(|element| name_of(element) == Some(name)));
                compare(&format!("{path}[{name}]"), from, to, all, found);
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

fn shown(value: Option<&Value>) -> String {
    let text = match value {
        None => return "nothing".to_owned(),
        Some(Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
    };
    if text.chars().count() <= SHOWN { text } else { format!("{}…", text.chars().take(SHOWN).collect::<String>()) }
}

/// The lines about one object. `steps` is its history, in which the request within `revisions` is looked up.
pub fn render(resource: &str, name: &str, change: &Change, steps: &[Step], revisions: &RangeInclusive<i64>) -> String {
    let (sign, verbs, fields): (char, &[Verb], &[Field]) = match change {
        Change::Deleted => ('-', &[Verb::Delete, Verb::MarkDeleted], &[]),
        Change::Created => ('+', &[Verb::Create], &[]),
        Change::Updated(fields) => ('~', &[Verb::Update, Verb::MarkDeleted], fields),
    };
    let mut requests =
        steps.iter().filter(|step| revisions.contains(&step.wrote) && verbs.iter().any(|verb| step.is_request(*verb)));
    // The first request deletes an object; later ones only finish that.
    let request = if matches!(change, Change::Deleted) { requests.next() } else { requests.next_back() };
    let mut out = format!("{sign} {resource} {name}{}\n", request.map(|step| format!("  ({})", step.text)).unwrap_or_default());
    out.extend(
        fields.iter().map(|Field { path, from, to }| format!("    {path}: {} → {}\n", shown(from.as_ref()), shown(to.as_ref()))),
    );
    out
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn spec_comes_before_status_and_noise_is_hidden() {
        let old = json!({"metadata": {"generation": 1}, "spec": {"replicas": 1, "containers": [{"name": "a", "image": "i:1"}]},
            "status": {"ready": 1, "conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": "1"}]}});
        let new = json!({"metadata": {"generation": 2}, "spec": {"replicas": 2, "containers": [{"name": "b"}, {"name": "a", "image": "i:2"}]},
            "status": {"ready": 0, "conditions": [{"type": "Ready", "status": "True", "lastHeartbeatTime": "2"}]}});
        let text: Vec<String> = fields(&old, &new, false)
            .iter()
            .map(|change| format!("{}: {} → {}", change.path, shown(change.from.as_ref()), shown(change.to.as_ref())))
            .collect();
        let expected = [
            "spec.containers[a].image: i:1 → i:2",
            "spec.containers[b]: nothing → {\"name\":\"b\"}",
            "spec.replicas: 1 → 2",
            "status.ready: 1 → 0",
        ];
        assert_eq!(text, expected);
        assert_eq!(fields(&old, &new, true).len(), 6);
        assert!(shown(Some(&json!("é".repeat(100)))).chars().count() == SHOWN + 1);
    }

    #[test]
    fn the_request_is_found_by_its_verb_and_revision() {
        let request = |verb: Verb, user: &str, cause: &str, wrote| {
            let (user, cause) = (user.to_owned(), cause.to_owned());
            Step { verb: verb.into(), user, cause, wrote, ..Step::new(balsa_proto::steps::Stage::Request) }.summarized()
        };
        let steps = [request(Verb::Create, "ann", "", 4), request(Verb::Update, "bob", "created by mistake", 5)];
        let line = |revisions| render("pods", "d/p", &Change::Created, &steps, &revisions);
        assert_eq!([line(1..=9), line(5..=9)], ["+ pods d/p  (created by ann)\n", "+ pods d/p\n"]);
        let steps = [request(Verb::MarkDeleted, "ann", "", 4), request(Verb::Delete, "system:node:node1", "", 5)];
        assert_eq!(render("pods", "d/p", &Change::Deleted, &steps, &(1..=9)), "- pods d/p  (marked as deleted by ann)\n");
    }
}
