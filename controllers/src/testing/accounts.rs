//! Stories of identities and rights, for [`super::world`]: what every namespace has, and ClusterRoles that are sums of others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU32, Ordering};

use balsa_client_fake::{FakeApi, Written};
use balsa_process::lock::Mutex;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, ServiceAccount};
use k8s_openapi::api::rbac::v1::{AggregationRule, ClusterRole, PolicyRule};
use serde_json::{Value, json};

use super::world::{State, Story, is_going, list, stories, text};
use crate::cluster_tests::{namespace, typed};
use crate::service_account::plan::{ROOT_CA, ROOT_CA_KEY, SERVICE_ACCOUNT};

const NAMESPACES: [&str; 3] = ["a", "b", "c"];
/// A namespace that is being deleted from the beginning, and never is gone.
const ENDING: &str = "ending";

/// The ServiceAccount and the ConfigMap of every namespace, which people remove and alter.
#[derive(Default)]
struct Accounts {
    /// UIDs of what people removed.
    removed: Mutex<BTreeSet<String>>,
}

impl Accounts {
    fn remove<K: balsa_client::Object>(&self, api: &FakeApi, namespace: &str, name: &str) {
        if let Some(found) = api.get::<K>(namespace, name) {
            self.removed.lock().insert(found.metadata().uid.clone().unwrap_or_default());
            api.remove::<K>(namespace, name);
        }
    }
}

fn is_standard(change: &Written) -> bool {
    let name = change.new.as_ref().or(change.old.as_ref()).map_or("", |value| text(value, "/metadata/name"));
    matches!((change.resource.resource.as_str(), name), ("serviceaccounts", SERVICE_ACCOUNT) | ("configmaps", ROOT_CA))
}

impl Story for Accounts {
    const LATE: &'static [&'static str] = &["namespaces", "serviceaccounts", "configmaps"];

    fn begin(&self, api: &FakeApi) {
        let mut ending = namespace(ENDING);
        ending.metadata.finalizers = Some(vec!["test/held".to_owned()]);
        ending.metadata.deletion_timestamp = typed(json!("2026-01-01T00:00:00Z"));
        ending.status = typed(json!({"phase": "Terminating"}));
        api.put(&ending);
        api.put(&namespace("a"));
        let own: ServiceAccount = typed(json!({"metadata": {"name": SERVICE_ACCOUNT, "namespace": "a"}, "imagePullSecrets": [{"name": "own"}]}));
        api.put(&own);
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let name = NAMESPACES[((choice >> 4) % 3) as usize];
        match choice % 6 {
            0 if api.get::<Namespace>("", name).is_none() => drop(api.put(&namespace(name))),
            1 | 2 => self.remove::<ServiceAccount>(api, name, SERVICE_ACCOUNT),
            3 => self.remove::<ConfigMap>(api, name, ROOT_CA),
            4 => drop(api.change::<ConfigMap>(name, ROOT_CA, |map| {
                map.data.get_or_insert_default().insert("more".to_owned(), format!("{choice}"));
            })),
            _ => drop(api.change::<ConfigMap>(name, ROOT_CA, |map| {
                map.data = Some([(ROOT_CA_KEY.to_owned(), format!("altered {choice}"))].into());
            })),
        }
    }

    fn forbidden(&self, _: &State, change: &Written, _: usize) -> Option<String> {
        if !is_standard(change) {
            return None;
        }
        let value = change.new.as_ref().or(change.old.as_ref())?;
        let place = format!("{}/{}", text(value, "/metadata/namespace"), text(value, "/metadata/name"));
        let uid = |value: &Option<Value>| value.as_ref().map_or("", |value| text(value, "/metadata/uid")).to_owned();
        if change.old.is_none() && place.starts_with(ENDING) {
            return Some(format!("{place} is made in a namespace that ends"));
        }
        let gone = change.old.is_some() && uid(&change.old) != uid(&change.new);
        if gone && !self.removed.lock().contains(&uid(&change.old)) {
            return Some(format!("{place} was removed, and nobody asked for it"));
        }
        let secrets = |value: &Option<Value>| value.as_ref().and_then(|value| value.get("imagePullSecrets").cloned());
        let lost = !gone && change.old.is_some() && secrets(&change.old) != secrets(&change.new);
        lost.then(|| format!("{place} lost what somebody gave it"))
    }

    fn missing(&self, state: &State) -> Option<String> {
        for space in state.all("namespaces").filter(|space| !is_going(space)) {
            let name = text(space, "/metadata/name");
            if state.get("serviceaccounts", &format!("{name}/{SERVICE_ACCOUNT}")).is_none() {
                return Some(format!("the ServiceAccount of {name}"));
            }
            let map = state.get("configmaps", &format!("{name}/{ROOT_CA}"));
            if map.is_none_or(|map| map["data"] != json!({ROOT_CA_KEY: "ROOT CA"})) {
                return Some(format!("the right ConfigMap of {name}: {map:?}"));
            }
        }
        None
    }
}

/// Parts, a sum of some of them, and a sum of that sum and others.
#[derive(Default)]
struct Roles {
    /// Every rule that a role with the label of a sum ever had, by sum.
    granted: Mutex<BTreeMap<String, BTreeSet<String>>>,
    /// Writes of people.
    count: AtomicU32,
}

const SUMS: [&str; 2] = ["edit", "admin"];
/// What a person writes into a sum, past its parts.
const BY_HAND: &str = "by-hand";
const COUNT: &str = "test/count";

fn rule(resource: &str) -> PolicyRule {
    typed(json!({"verbs": ["get"], "apiGroups": [""], "resources": [resource]}))
}

fn rules(role: &Value) -> BTreeSet<String> {
    list(role, "/rules").iter().map(|rule| text(rule, "/resources/0").to_owned()).collect()
}

fn labels(role: &Value) -> BTreeMap<String, String> {
    role.pointer("/metadata/labels").and_then(|labels| serde_json::from_value(labels.clone()).ok()).unwrap_or_default()
}

fn selected(role: &Value, sum: &Value) -> bool {
    let labels = labels(role);
    let chosen = |one: &Value| one["matchLabels"].as_object().is_some_and(|all| all.iter().all(|(key, value)| labels.get(key).map(String::as_str) == value.as_str()));
    list(sum, "/aggregationRule/clusterRoleSelectors").iter().any(chosen)
}

impl Roles {
    fn put(&self, api: &FakeApi, name: &str, to: &str, resources: &[String]) {
        let count = self.count.fetch_add(1, Ordering::Relaxed).to_string();
        let rules: Vec<PolicyRule> = resources.iter().map(|resource| rule(resource)).collect();
        api.put::<ClusterRole>(&typed(json!({"metadata": {"name": name, "labels": {"to": to}, "annotations": {COUNT: count}}, "rules": rules})));
    }
}

impl Story for Roles {
    const LATE: &'static [&'static str] = &["clusterroles"];

    fn begin(&self, api: &FakeApi) {
        let to = |sum: &str| json!({"clusterRoleSelectors": [{"matchLabels": {"to": sum}}]});
        api.put::<ClusterRole>(&typed(json!({"metadata": {"name": "edit", "labels": {"to": "admin"}}, "aggregationRule": to("edit")})));
        api.put::<ClusterRole>(&typed(json!({"metadata": {"name": "admin"}, "aggregationRule": to("admin"), "rules": [rule(BY_HAND)]})));
        self.put(api, "part0", "edit", &["pods".to_owned()]);
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let (name, sum) = (format!("part{}", (choice >> 4) % 4), SUMS[(choice >> 7 & 1) as usize]);
        match choice % 6 {
            0..=2 => {
                let own: Vec<String> = (0..(choice >> 8) % 4).map(|number| format!("r{}", (choice >> (10 + 3 * number)) % 8)).collect();
                self.put(api, &name, ["edit", "admin", "nobody"][(choice % 3) as usize], &own);
            }
            3 => api.remove::<ClusterRole>("", &name),
            4 => drop(api.change::<ClusterRole>("", sum, |role| role.rules.get_or_insert_default().push(rule(BY_HAND)))),
            _ => drop(api.change::<ClusterRole>("", "admin", |role| {
                let rule = role.aggregation_rule.take().and_then(|rule| rule.cluster_role_selectors).unwrap_or_default();
                let other = json!({"clusterRoleSelectors": [{"matchLabels": {"to": "admin"}}, {"matchLabels": {"to": "edit"}}]});
                let one = AggregationRule { cluster_role_selectors: Some(rule.iter().take(1).cloned().collect()) };
                role.aggregation_rule = if rule.len() > 1 { Some(one) } else { typed(other) };
            })),
        }
    }

    fn forbidden(&self, _: &State, change: &Written, _: usize) -> Option<String> {
        let new = change.new.as_ref().filter(|_| change.resource.resource == "clusterroles")?;
        let (name, mut granted) = (text(new, "/metadata/name"), self.granted.lock());
        let old = change.old.as_ref();
        let wrong = if SUMS.contains(&name) {
            let known = old.map(rules).unwrap_or_default();
            let mut allowed = granted.get(name).cloned().unwrap_or_default();
            allowed.insert(BY_HAND.to_owned());
            let more = rules(new).into_iter().find(|rule| !known.contains(rule) && !allowed.contains(rule));
            let alike = old.is_none_or(|old| old.pointer("/metadata/labels") == new.pointer("/metadata/labels"));
            match more {
                Some(rule) => Some(format!("{name} grants {rule}, which no part of it ever had")),
                None => (!alike).then(|| format!("{name} has other labels")),
            }
        } else {
            let count = |role: &Value| role.pointer("/metadata/annotations").and_then(|all| all.get(COUNT).cloned());
            let ours = old.is_some_and(|old| count(old) == count(new));
            ours.then(|| format!("{name} is no sum, and was written"))
        };
        let to = labels(new).remove("to").unwrap_or_default();
        for sum in SUMS {
            // The second sum chooses the parts of the first too, at times.
            if to == sum || (sum == "admin" && to == "edit") {
                granted.entry(sum.to_owned()).or_default().extend(rules(new));
            }
        }
        wrong
    }

    fn missing(&self, state: &State) -> Option<String> {
        for name in SUMS {
            let sum = state.get("clusterroles", &format!("/{name}"))?;
            let parts = state.all("clusterroles").filter(|role| text(role, "/metadata/name") != name && selected(role, sum));
            let wanted: BTreeSet<String> = parts.flat_map(rules).collect();
            if rules(sum) != wanted || list(sum, "/rules").len() != wanted.len() {
                return Some(format!("{wanted:?} in {name}: {:?}", list(sum, "/rules")));
            }
        }
        None
    }
}

stories! {
    namespaces_have_their_defaults: Accounts::default(),
    sums_of_roles: Roles::default(),
}
