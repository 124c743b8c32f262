//! The ConfigMaps and Secrets that a pod refers to, and the finding for a reference that leads nowhere.

use k8s_openapi::api::core::v1;

use super::change;
use super::finding::Finding;
use crate::facts::Facts;
use crate::object::{Object, Reference};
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

impl Config<'_> {
    pub fn uses(&self, key: &str) -> bool {
        self.keys.is_empty() || self.keys.contains(&key)
    }
}

fn config<'p>(kind: &'static str, name: &'p str, keys: Vec<&'p str>, optional: Option<bool>) -> Config<'p> {
    Config { kind, name, keys, is_optional: optional == Some(true) }
}

/// Those of a container's environment.
pub fn of_environment(container: &v1::Container) -> Vec<Config<'_>> {
    let mut all = Vec::new();
    for source in list!(container.env_from) {
        all.extend(get!(source.config_map_ref).map(|one| config("ConfigMap", &one.name, Vec::new(), one.optional)));
        all.extend(get!(source.secret_ref).map(|one| config("Secret", &one.name, Vec::new(), one.optional)));
    }
    for source in list!(container.env).iter().flat_map(|variable| &variable.value_from) {
        all.extend(get!(source.config_map_key_ref).map(|one| config("ConfigMap", &one.name, vec![&one.key], one.optional)));
        all.extend(get!(source.secret_key_ref).map(|one| config("Secret", &one.name, vec![&one.key], one.optional)));
    }
    all
}

pub fn of_volume<'p>(volume: &'p v1::Volume) -> Vec<Config<'p>> {
    let keys = |items: &'p Option<Vec<v1::KeyToPath>>| items.iter().flatten().map(|item| item.key.as_str()).collect();
    let mut all = Vec::new();
    for source in list!(volume.projected.sources) {
        all.extend(get!(source.config_map).map(|one| config("ConfigMap", &one.name, keys(&one.items), one.optional)));
        all.extend(get!(source.secret).map(|one| config("Secret", &one.name, keys(&one.items), one.optional)));
    }
    all.extend(get!(volume.config_map).map(|one| config("ConfigMap", &one.name, keys(&one.items), one.optional)));
    all.extend(get!(volume.secret).map(|one| config("Secret", text!(one.secret_name), keys(&one.items), one.optional)));
    // The API server adds this one to every pod.
    all.into_iter().filter(|config| config.name != "kube-root-ca.crt").collect()
}

/// The keys of a ConfigMap or a Secret, if they are known. Of an encrypted Secret, the record has only the name.
pub fn keys_of(config: &Object) -> Option<Vec<&str>> {
    let binary = map!(config, ConfigMap.binary_data).keys().chain(map!(config, Secret.data).keys());
    let keys = map!(config, ConfigMap.data).keys().chain(binary).map(String::as_str);
    (!config.uid().is_empty() && config.error().is_none()).then(|| keys.collect())
}

/// A key of a Secret in a container's environment that holds one line with its newline, as `echo` writes it.
pub fn ending_with_newline<'f>(facts: &'f Facts, pod: &Object, container: &v1::Container) -> Option<(&'f String, &'f Object)> {
    let mut secrets = of_environment(container).into_iter().filter(|config| config.kind == "Secret");
    secrets.find_map(|config| {
        let secret = facts.get(config.kind, pod.namespace(), config.name)?;
        let has_newline = |bytes: &[u8]| bytes.iter().position(|byte| *byte == b'\n').is_some_and(|at| at + 1 == bytes.len());
        let (key, _) = map!(secret, Secret.data).iter().find(|(key, value)| config.uses(key) && has_newline(&value.0))?;
        Some((key, secret))
    })
}

pub fn of_pod(pod: &Object) -> Vec<Config<'_>> {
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
    let present = keys_of(object)?;
    let key = keys.iter().find(|key| !present.contains(key))?;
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
