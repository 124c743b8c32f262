//! Commands for a reference to an object or a key that does not exist.

use serde_json::{Value, json};

use super::{only, services, storage, undo};
use crate::facts::Facts;
use crate::object::Object;
use crate::why::finding::{Finding, Severity};
use crate::why::{command, references};
use crate::words::similar;

/// The fields that name an object of a kind: the key of the parent, if that matters, and their own.
const FIELDS: [(&str, &str, &str); 12] = [
    ("ConfigMap", "configMap", "name"),
    ("ConfigMap", "configMapKeyRef", "name"),
    ("ConfigMap", "configMapRef", "name"),
    ("PersistentVolumeClaim", "", "claimName"),
    ("PriorityClass", "", "priorityClassName"),
    ("Secret", "", "secretName"),
    ("Secret", "imagePullSecrets", "name"),
    ("Secret", "secret", "name"),
    ("Secret", "secretKeyRef", "name"),
    ("Secret", "secretRef", "name"),
    ("Service", "backendRefs", "name"),
    ("ServiceAccount", "", "serviceAccountName"),
];

/// Calls `visit` for each map in a value, with the key under which it or its list stands.
pub fn walk(value: &mut Value, key: &str, visit: &mut dyn FnMut(&str, &mut Value)) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| walk(item, key, visit)),
        Value::Object(fields) => {
            fields.iter_mut().for_each(|(key, field)| walk(field, key, visit));
            visit(key, value);
        }
        _ => {}
    }
}

/// Edits each reference of `user` to an object. `change` gets the map, and its field that has the name.
fn edit_references(facts: &Facts, user: &Object, kind: &str, name: &str, change: &dyn Fn(&mut Value, &str)) -> Option<String> {
    let edit = |spec: &mut Value| {
        walk(spec, "", &mut |key, map| {
            for (_, _, field) in FIELDS.iter().filter(|(own, parent, _)| *own == kind && ["", key].contains(parent)) {
                if map[field] == name {
                    change(map, field);
                }
            }
        });
    };
    if user.kind() == "Pod" || user.template().is_some() {
        command::edit_pods(facts, user, edit)
    } else {
        command::edit(user, edit)
    }
}

/// The candidate that is meant, if no other one is as close.
pub fn meant<'a>(name: &str, candidates: &[&'a str]) -> Option<&'a str> {
    let plain = |text: &str| text.to_lowercase().replace(['-', '_', '.'], "");
    let within =
        |edits| only(candidates.iter().copied().filter(|one| strsim::damerau_levenshtein(&plain(name), &plain(one)) <= edits));
    let is_similar = |one: &&str| similar(&plain(name), [plain(one).as_str()]).is_some();
    within(0).or_else(|| within(1).filter(is_similar)).or_else(|| only(candidates.iter().copied().filter(is_similar)))
}

/// The names of the objects that a reference could mean.
pub fn existing<'f>(facts: &'f Facts, kind: &str, namespace: &str) -> Vec<&'f str> {
    facts.list(kind, namespace).iter().map(Object::name).collect()
}

fn missing_key(facts: &Facts, pod: &Object, config: &Object) -> Option<String> {
    let present = references::keys_of(config)?;
    let uses = references::of_pod(pod).into_iter().filter(|one| one.kind == config.kind() && one.name == config.name());
    let used = Vec::from_iter(uses.filter(|one| !one.is_optional).flat_map(|one| one.keys));
    let missing = Vec::from_iter(used.iter().filter(|key| !present.contains(key)));
    missing.first()?;
    let had_keys =
        undo::field(facts, config, "data", |old| missing.iter().all(|key| map!(old, ConfigMap.data).contains_key(**key)));
    had_keys.or_else(|| {
        // A key that the pod reads already has another meaning.
        let unused = Vec::from_iter(present.iter().copied().filter(|key| !used.contains(key)));
        let renames: Vec<(&str, &str)> = missing.iter().map(|key| Some((**key, meant(key, &unused)?))).collect::<Option<_>>()?;
        edit_references(facts, pod, config.kind(), config.name(), &|reference, _| {
            walk(reference, "", &mut |_, map| {
                if let Some((_, right)) = renames.iter().find(|(wrong, _)| map["key"] == *wrong) {
                    map["key"] = json!(right);
                }
            });
        })
    })
}

/// For a finding about an object other than `user`.
pub fn repair(facts: &Facts, user: &Object, finding: &mut Finding) -> Option<String> {
    let wanted =
        Some(finding.object.clone()).filter(|object| *object != user.reference() && finding.severity == Severity::Problem)?;
    let kind = facts.catalog.all().iter().find(|kind| kind.singular == wanted.kind)?.id.as_str();
    let namespace = wanted.namespace.as_str();
    let name = wanted.name.as_str();
    if let Some(config) = facts.get(kind, namespace, name) {
        return missing_key(facts, user, config);
    }
    if undo::deleted(facts, kind, namespace, name).is_some() {
        return undo::deletion(facts, &wanted);
    }
    if kind == "Service" && user.kind() == "Pod" {
        return services::undo_mention(facts, user, name);
    }
    if let Some(command) = user.template().and_then(|_| undo::failed_rollout(facts, user)) {
        return finding.offer(format!("undo the change of {user}"), Some(command));
    }
    let rename = |right: Option<&str>| edit_references(facts, user, kind, name, &|map, field| map[field] = json!(right));
    let mut candidates = existing(facts, kind, namespace);
    candidates.retain(|other| facts.get(kind, namespace, other).is_some_and(|other| could_serve(facts, user, name, other)));
    match (kind, meant(name, &candidates)) {
        // Another account may have wider permissions, so only a typo leads to it.
        ("ServiceAccount", right) if right.is_none_or(|right| strsim::damerau_levenshtein(name, right) > 3) => {
            Some(format!("kubectl create serviceaccount {} -n {}", command::quote(name), command::quote(namespace)))
        }
        (_, Some(right)) => rename(Some(right)),
        ("Secret", None) if user.kind() == "Ingress" => rename(Some(only(candidates)?)),
        ("PriorityClass", None) => finding.offer("remove priorityClassName", rename(None)),
        ("PersistentVolumeClaim", None) if finding.rule == "pod-claims" => storage::new_claim(facts, user, name),
        // It was applied without `-n`. In any other namespace it is the configuration of something else.
        ("ConfigMap", None) => {
            let stray = facts.get(kind, "default", name).filter(|stray| could_serve(facts, user, name, stray))?;
            let is_used = |pod: &Object| references::of_pod(pod).iter().any(|one| one.kind == kind && one.name == name);
            (!facts.list("Pod", "default").iter().any(is_used)).then(|| command::create_from(stray, namespace))
        }
        _ => None,
    }
}

/// Whether an object has what `user` expects of the missing one.
fn could_serve(facts: &Facts, user: &Object, missing: &str, other: &Object) -> bool {
    let keys = references::keys_of(other).unwrap_or_default();
    // Objects of one application are created together.
    let is_sibling = (other.created_us() - facts.workload(user).created_us()).abs() < 60_000_000;
    let digits = |name: &str| name.replace(|c: char| !c.is_ascii_digit(), "");
    match other.kind() {
        "Secret" | "PersistentVolumeClaim" if digits(missing) != digits(other.name()) => false,
        "Secret" if user.kind() == "Ingress" => keys.contains(&"tls.crt"),
        // Two programs on one volume may destroy its data.
        "PersistentVolumeClaim" => is_sibling && crate::why::pods::using(facts, other).next().is_none(),
        "Secret" if !is_sibling && strsim::damerau_levenshtein(missing, other.name()) > 2 => false,
        "PriorityClass" => !other.name().starts_with("system-"),
        kind => {
            let uses = references::of_pod(user).into_iter().filter(|one| one.kind == kind && one.name == missing);
            uses.flat_map(|one| one.keys).all(|key| keys.contains(&key))
        }
    }
}

pub fn scale_target(facts: &Facts, scaler: &Object) -> Option<String> {
    let name = text!(scaler, HorizontalPodAutoscaler.spec.scale_target_ref.name);
    let all = Vec::from_iter(["Deployment", "StatefulSet"].iter().flat_map(|kind| facts.list(kind, scaler.namespace())));
    let names = Vec::from_iter(all.iter().map(|one| one.name()));
    let right = meant(name, &names)?;
    let kind = all.iter().find(|one| one.name() == right)?.kind();
    command::set(scaler, &json!({"scaleTargetRef": {"apiVersion": "apps/v1", "kind": kind, "name": right}}))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_meant_only_if_no_other_is_as_close() {
        assert_eq!(meant("db-password", &["DB_PASSWORD", "db-passwords"]), Some("DB_PASSWORD"));
        assert_eq!(meant("wbe", &["web", "db"]), Some("web"));
        assert_eq!(meant("db", &["db-read", "db-write"]), None);
        assert_eq!(meant("cart", &["shop"]), None);
    }
}
