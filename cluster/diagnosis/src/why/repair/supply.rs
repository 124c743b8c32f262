//! Commands that give a container what its output shows to be wrong or missing: a value, a variable, a permission.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1;
use serde_json::{Value, json};

use crate::facts::Facts;
use crate::upstream::Forbidden;
use crate::why::command::{self, quote};
use crate::why::container::Container;
use crate::why::settings::{Form, Setting, replaced};

/// Bytes of a value that a command may repeat.
const VALUE_BYTES: usize = 2000;

/// Replaces a word of a setting at the place where that is written.
pub fn correction(container: &Container, setting: &Setting, wrong: &str, right: &str) -> Option<String> {
    let Container { cx, pod, .. } = *container;
    let value = replaced(setting.text(), wrong, right).filter(|value| value.len() < VALUE_BYTES)?;
    // The command would show the password.
    if setting.may_hold_password() {
        return None;
    }
    match (setting.form, setting.source) {
        (_, Some((config, _))) if is_true!(config, ConfigMap.immutable) => None,
        (_, Some((config, key))) => {
            let restart = command::restart(cx, pod);
            let edit = command::edit(config, |json| json["data"][key] = json!(value))?;
            (restart.is_some() || !container.is_ready()).then(|| command::chain(edit, restart))
        }
        (Form::CommandLine, None) => command::edit_container(cx, pod, container.name(), |spec| {
            for list in ["/command", "/args"] {
                for word in command::items(spec, list) {
                    if let Some(corrected) = word.as_str().and_then(|text| replaced(text, wrong, right)) {
                        *word = json!(corrected);
                    }
                }
            }
        }),
        (_, None) => variable(container, &setting.name, &Setting { value: Some(value), ..setting.clone() }),
    }
}

/// Sets a variable to the value of a setting; by reference if that is in a ConfigMap or a Secret.
pub fn variable(container: &Container, name: &str, from: &Setting) -> Option<String> {
    let reference = if from.is_secret() { "secretKeyRef" } else { "configMapKeyRef" };
    let new = match from.source {
        Some((config, key)) => json!({"name": name, "valueFrom": {reference: {"name": config.name(), "key": key}}}),
        None if from.may_hold_password() => return None,
        None => json!({"name": name, "value": from.value.as_ref()?}),
    };
    command::edit_container(container.cx, container.pod, container.name(), |spec| {
        match command::items(spec, "/env").iter_mut().rfind(|old| old["name"] == name) {
            Some(old) => *old = new.clone(),
            None => command::push(&mut spec["env"], new.clone()),
        }
    })
}

pub fn host_aliases(container: &Container, aliases: &[v1::HostAlias]) -> Option<String> {
    command::set_in_pods(container.cx, container.pod, &json!({"hostAliases": aliases}))
}

/// Removes an entry of `env`, if the template has it at the same position as the pod.
pub fn without_variable(container: &Container, index: usize) -> Option<String> {
    let variable = json!(list!(container.spec.env).get(index)?);
    command::edit_container(container.cx, container.pod, container.name(), |spec| {
        if let Some(list) = spec.get_mut("env").and_then(Value::as_array_mut).filter(|list| list.get(index) == Some(&variable)) {
            list.remove(index);
        }
    })
}

pub fn memory_volume(container: &Container, path: &str) -> Option<String> {
    let name = format!("shm-{}", container.name());
    command::edit_pods(container.cx, container.pod, |spec| {
        command::push(&mut spec["volumes"], json!({"name": name, "emptyDir": {"medium": "Memory"}}));
        for own in command::containers(spec).filter(|one| one["name"] == container.name()) {
            command::push(&mut own["volumeMounts"], json!({"name": name, "mountPath": path}));
        }
    })
}

pub fn account(container: &Container, name: &str) -> Option<String> {
    command::set_in_pods(container.cx, container.pod, &json!({"serviceAccountName": name, "serviceAccount": name}))
}

/// Allows exactly these requests of one account. It creates new roles, because other accounts may share the existing ones.
pub fn permissions(facts: &Facts, requests: &[&Forbidden]) -> Option<String> {
    let Forbidden { account, account_namespace, .. } = requests.first()?;
    let mut rules = BTreeMap::<_, BTreeSet<&str>>::new();
    for asked in requests {
        let secret = if asked.resource == "secrets" { asked.name.as_str() } else { "" };
        rules.entry((&asked.namespace, &asked.resource, &asked.group, secret)).or_default().insert(&asked.verb);
    }
    let mut lines = Vec::new();
    let mut used = BTreeSet::new();
    for ((namespace, resource, group, secret), verbs) in rules {
        let kind = if namespace.is_empty() { "ClusterRole" } else { "Role" };
        let scope = if namespace.is_empty() { String::new() } else { format!(" -n {}", quote(namespace)) };
        let verbs = Vec::from_iter(verbs).join(",");
        let stem = format!("{account}-{verbs}-{resource}").replace([',', '/'], "-");
        let exists = |name: &str| [kind, &format!("{kind}Binding")].iter().any(|kind| facts.get(kind, namespace, name).is_some());
        let mut names = [stem.clone()].into_iter().chain((2..100).map(|number| format!("{stem}-{number}")));
        let name = quote(&names.find(|name| !exists(name) && used.insert(name.clone()))?);
        let (plural, subresource) = resource.split_at(resource.find('/').unwrap_or(resource.len()));
        let resource = if group.is_empty() { quote(resource) } else { quote(&format!("{plural}.{group}{subresource}")) };
        let only = if secret.is_empty() { String::new() } else { format!(" --resource-name={}", quote(secret)) };
        let kind = kind.to_lowercase();
        lines.push(format!("kubectl create {kind} {name}{scope} --verb={verbs} --resource={resource}{only}"));
        lines.push(format!(
            "kubectl create {kind}binding {name}{scope} --{kind}={name} --serviceaccount={account_namespace}:{account}"
        ));
    }
    Some(lines.join(" && "))
}
