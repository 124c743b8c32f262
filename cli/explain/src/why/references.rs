//! The ConfigMaps and Secrets that a pod refers to, and the finding for a reference that leads nowhere.

use serde_json::Value;

use super::change;
use super::finding::Finding;
use crate::facts::Facts;
use crate::object::{Fields as _, Object, Reference};
use crate::words::{listed, named, similar};

/// Other namespaces with an object of the same name are a hint only if there are at most so many.
const ELSEWHERE: usize = 2;

/// A reference to a ConfigMap or a Secret.
pub struct Config<'p> {
    pub kind: &'static str,
    pub name: &'p str,
    /// Empty for all keys.
    pub keys: Vec<&'p str>,
    pub is_optional: bool,
}

fn config<'p>(kind: &'static str, source: &'p Value) -> Option<Config<'p>> {
    let name = source["name"].as_str().or_else(|| source["secretName"].as_str())?;
    let keys = source.list("items").iter().chain([source]).filter_map(|one| one["key"].as_str()).collect();
    Some(Config { kind, name, keys, is_optional: source["optional"] == true })
}

/// Those of a container's environment.
pub fn of_environment(container: &Value) -> Vec<Config<'_>> {
    let whole =
        container.list("envFrom").iter().flat_map(|one| [("ConfigMap", &one["configMapRef"]), ("Secret", &one["secretRef"])]);
    let sources = container.list("env").iter().map(|variable| &variable["valueFrom"]);
    let single = sources.flat_map(|one| [("ConfigMap", &one["configMapKeyRef"]), ("Secret", &one["secretKeyRef"])]);
    whole.chain(single).filter_map(|(kind, source)| config(kind, source)).collect()
}

pub fn of_volume(volume: &Value) -> Vec<Config<'_>> {
    let sources = volume.list("projected.sources").iter().chain([volume]);
    let sources = sources.flat_map(|one| [("ConfigMap", &one["configMap"]), ("Secret", &one["secret"])]);
    // The API server adds this one to every pod.
    sources.filter_map(|(kind, source)| config(kind, source)).filter(|config| config.name != "kube-root-ca.crt").collect()
}

pub fn of_pod(pod: &Value) -> Vec<Config<'_>> {
    pod.containers().flat_map(of_environment).chain(pod.mounted_volumes().into_iter().flat_map(of_volume)).collect()
}

/// `USER refers to KIND NAME, which was not found`, with what may have been meant and who deleted it. `None` if it exists.
pub fn missing(facts: &Facts, user_and_verb: &str, kind: &str, namespace: &str, name: &str) -> Option<Finding> {
    let resource = facts.catalog.by_id(kind)?;
    if facts.get(kind, namespace, name).is_some() {
        return None;
    }
    let namespace = if resource.is_namespaced { namespace } else { "" };
    let object = Reference { kind: resource.singular.clone(), namespace: namespace.to_owned(), name: name.to_owned() };
    let deletion = change::deletion(facts, kind, namespace, name);
    let meant = similar(name, facts.list(kind, namespace).iter().map(Object::name)).filter(|_| deletion.is_none());
    let is_elsewhere = |one: &&Object| one.name() == name;
    let elsewhere: Vec<&str> = facts.list(kind, "").iter().filter(is_elsewhere).map(Object::namespace).collect();
    let hint = match meant {
        Some(meant) => format!("; there is one named {meant}"),
        None if deletion.is_none() && (1..=ELSEWHERE).contains(&elsewhere.len()) => {
            format!(" in namespace {namespace}; there is one in namespace {}", listed(&elsewhere))
        }
        None => String::new(),
    };
    let finding = problem!("{user_and_verb} {} {name}, which was not found{hint}", resource.singular).since(deletion);
    let create = format!("create {object}");
    Some(
        match meant {
            Some(meant) => finding.remedy(format!("use the name {meant}")).remedy(create),
            None => finding.remedy(format!("{create}, or correct the name")),
        }
        .about(object),
    )
}

/// The finding for a ConfigMap or Secret that is missing, or lacks a key.
pub fn unresolved(facts: &Facts, user: &str, namespace: &str, config: &Config) -> Option<Finding> {
    let Config { kind, name, keys, .. } = config;
    let Some(object) = facts.get(kind, namespace, name) else {
        return missing(facts, &format!("{user} needs"), kind, namespace, name);
    };
    let data = [object.at("data"), object.at("binaryData")].into_iter().filter_map(Value::as_object);
    let present: Vec<&str> = data.flat_map(|data| data.keys().map(String::as_str)).collect();
    // Of an encrypted Secret, the record has only the name.
    let key = keys.iter().find(|key| !present.contains(key) && !object.uid().is_empty())?;
    let others = if present.is_empty() {
        "which has no keys".to_owned()
    } else {
        format!("which has only the {}", named("key", &present))
    };
    let remedy = similar(key, present.iter().copied())
        .map_or_else(|| format!("add the key {key}"), |meant| format!("use the key {meant}"));
    let change = change::of_data(facts, object, &[key]).map(|(_, change)| change);
    Some(problem!("{user} needs the key {key} in {object}, {others}").remedy(remedy).since(change).about(object.reference()))
}
