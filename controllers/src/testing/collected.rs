//! Stories of what cleans up and what counts, for [`super::world`]: garbage collection, namespaces, slices, quotas, budgets.

use std::collections::{BTreeMap, BTreeSet};

use balsa_client::{Cause, DeleteOptions};
use balsa_client_fake::{FakeApi, Written};
use balsa_process::lock::Mutex;
use k8s_openapi::api::core::v1::{ConfigMap, Namespace, Pod, ResourceQuota, Secret, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use serde_json::{Value, json};

use super::world::{State, Story, is_active, list, number, stories, text};
use crate::cluster_tests::{namespace, node, typed};

/// Somebody asks for something and does not wait for the answer.
fn ask(act: impl Future<Output = ()> + Send + 'static) {
    tokio::spawn(act);
}

/// Objects that own each other, by lower number.
#[derive(Default)]
struct Garbage {
    /// Who was deleted by hand.
    by_hand: Mutex<BTreeSet<String>>,
    /// Whose dependents are to stay, by UID. Where the other way was asked for too, they may get either.
    leaving: Mutex<BTreeMap<String, bool>>,
}

const OBJECTS: u32 = 12;

impl Garbage {
    fn name(number: u32) -> String {
        format!("m{number}")
    }
}

impl Story for Garbage {
    const LATE: &'static [&'static str] = &["configmaps"];

    fn begin(&self, api: &FakeApi) {
        let mut uids: Vec<String> = Vec::new();
        for number in 0..OBJECTS {
            let name = Self::name(number);
            // Some have no owner, some one, some two, some one that never was.
            let owners: Vec<u32> = match number % 5 {
                0 => Vec::new(),
                1 | 2 => vec![number / 2],
                3 => vec![number / 3, number - 1],
                _ => vec![number / 4, OBJECTS],
            };
            let reference = |owner: u32| {
                let uid = uids.get(owner as usize).cloned().unwrap_or_else(|| "never-was".to_owned());
                json!({"apiVersion": "v1", "kind": "ConfigMap", "name": Self::name(owner), "uid": uid, "blockOwnerDeletion": number % 2 == 0})
            };
            let owners: Vec<Value> = owners.into_iter().map(reference).collect();
            let object: ConfigMap = typed(json!({"metadata": {"name": name, "namespace": "default", "ownerReferences": owners}}));
            uids.push(api.put(&object).metadata.uid.unwrap_or_default());
        }
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let name = Self::name((choice >> 3) % OBJECTS);
        let policy = ["Background", "Foreground", "Orphan"][(choice % 3) as usize];
        self.by_hand.lock().insert(name.clone());
        let client = api.client("kubectl");
        ask(async move {
            let options = DeleteOptions { propagation: Some(policy.to_owned()), ..DeleteOptions::default() };
            let _ = client.delete::<ConfigMap>("default", &name, options, &Cause::new("test")).await;
        });
    }

    fn forbidden(&self, before: &State, change: &Written, _: usize) -> Option<String> {
        let old = change.old.as_ref().filter(|_| change.resource.resource == "configmaps")?;
        let name = text(old, "/metadata/name");
        let ends = |object: &Value| object.pointer("/metadata/deletionTimestamp").is_some();
        if let Some(new) = change.new.as_ref().filter(|new| ends(new)) {
            let has = |finalizer: &str| list(new, "/metadata/finalizers").iter().any(|own| own == finalizer);
            let mut leaving = self.leaving.lock();
            *leaving.entry(text(new, "/metadata/uid").to_owned()).or_insert(has("orphan")) &= !has("foregroundDeletion");
        }
        // The moment that counts is when its end is decided: while it waits for its dependents it may lose its last owner.
        let decided = !ends(old) && change.new.as_ref().is_none_or(ends);
        if !decided || !name.starts_with('m') || self.by_hand.lock().contains(name) {
            return None;
        }
        let owners = list(old, "/metadata/ownerReferences");
        if let Some(owner) = owners.iter().find(|owner| self.leaving.lock().get(text(owner, "/uid")) == Some(&true)) {
            return Some(format!("{name} was deleted, and its owner {} was to leave it", text(owner, "/name")));
        }
        let alive = |owner: &&Value| {
            let there = before.get("configmaps", &format!("default/{}", text(owner, "/name")));
            there.is_some_and(|there| there["metadata"]["uid"] == owner["uid"] && there.pointer("/metadata/deletionTimestamp").is_none())
        };
        let owner = owners.iter().find(alive).map(|owner| text(owner, "/name").to_owned());
        match owner {
            Some(owner) => Some(format!("{name} was deleted, and its owner {owner} lives")),
            None if owners.is_empty() => Some(format!("{name} was deleted, and nobody owned it")),
            None => None,
        }
    }

    fn missing(&self, state: &State) -> Option<String> {
        for object in state.all("configmaps") {
            let name = text(object, "/metadata/name");
            if object.pointer("/metadata/deletionTimestamp").is_some() {
                return Some(format!("the end of {name}"));
            }
            let owners = list(object, "/metadata/ownerReferences");
            let alive = |owner: &Value| {
                let there = state.get("configmaps", &format!("default/{}", text(owner, "/name")));
                there.is_some_and(|there| there["metadata"]["uid"] == owner["uid"])
            };
            if !owners.is_empty() && !owners.iter().any(alive) {
                return Some(format!("the removal of {name}, which has no owner left"));
            }
        }
        None
    }
}

/// Namespaces that are deleted with what is in them.
struct Namespaces;

impl Story for Namespaces {
    const LATE: &'static [&'static str] = &["namespaces", "configmaps"];

    fn begin(&self, api: &FakeApi) {
        for name in ["a", "b", "c"] {
            api.put(&namespace(name));
            for number in 0..6 {
                api.put::<ConfigMap>(&typed(json!({"metadata": {"name": format!("own-{number}"), "namespace": name}})));
                let held = if number == 0 { json!(["test/held"]) } else { json!([]) };
                api.put::<Secret>(&typed(json!({"metadata": {"name": format!("own-{number}"), "namespace": name, "finalizers": held}})));
            }
        }
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let name = ["a", "b"][(choice % 2) as usize];
        let client = api.client("kubectl");
        ask(async move {
            let _ = client.delete::<Namespace>("", name, DeleteOptions::default(), &Cause::new("test")).await;
        });
    }

    /// Whoever holds the secret lets go once it is to be deleted.
    fn nodes(&self, api: &FakeApi) {
        for secret in api.list::<Secret>().iter().filter(|secret| secret.metadata.deletion_timestamp.is_some()) {
            let place = (secret.metadata.namespace.as_deref().unwrap_or_default(), secret.metadata.name.as_deref().unwrap_or_default());
            api.remove::<Secret>(place.0, place.1);
        }
    }

    fn forbidden(&self, before: &State, change: &Written, _: usize) -> Option<String> {
        let old = change.old.as_ref().filter(|_| change.new.is_none())?;
        let (name, within) = (text(old, "/metadata/name"), text(old, "/metadata/namespace"));
        let own = |value: &&Value| text(value, "/metadata/name").starts_with("own-");
        if change.resource.resource == "namespaces" {
            let left = ["configmaps", "secrets"].into_iter().flat_map(|resource| before.all(resource));
            let left = left.filter(own).filter(|value| text(value, "/metadata/namespace") == name).count();
            return (left > 0).then(|| format!("namespace {name} is gone, and {left} objects in it are not"));
        }
        let ending = before.get("namespaces", &format!("/{within}")).is_some_and(|found| found.pointer("/metadata/deletionTimestamp").is_some());
        (own(&old) && !ending).then(|| format!("{within}/{name} was removed, and its namespace lives"))
    }

    fn missing(&self, state: &State) -> Option<String> {
        let ending = state.all("namespaces").find(|found| found.pointer("/metadata/deletionTimestamp").is_some());
        ending.map(|found| format!("the end of namespace {}: {}", text(found, "/metadata/name"), found["status"]))
    }
}

fn ready(pod: &Value) -> bool {
    list(pod, "/status/conditions").iter().any(|one| one["type"] == "Ready" && one["status"] == "True")
}

fn pod(number: u32, ready: bool, app: &str) -> Pod {
    let status = if ready { "True" } else { "False" };
    let address = format!("10.0.0.{}", number + 1);
    typed(json!({"metadata": {"name": format!("p{number}"), "namespace": "default", "labels": {"app": app}},
        "spec": {"nodeName": "n1", "containers": []},
        "status": {"phase": "Running", "podIP": address, "podIPs": [{"ip": address}],
            "conditions": [{"type": "Ready", "status": status, "lastTransitionTime": "2026-01-01T00:00:00Z"}]}}))
}

/// Pods come, go, and change.
fn shuffle(api: &FakeApi, choice: u32) {
    let number = (choice >> 4) % 8;
    match choice % 3 {
        0 => api.remove::<Pod>("default", &format!("p{number}")),
        _ => drop(api.put(&pod(number, choice >> 8 & 1 == 0, if choice >> 9 & 3 == 0 { "other" } else { "web" }))),
    }
}

fn service() -> Service {
    typed(json!({"metadata": {"name": "web", "namespace": "default"}, "spec": {"type": "ClusterIP", "clusterIP": "10.96.0.7",
        "clusterIPs": ["10.96.0.7"], "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack", "selector": {"app": "web"},
        "ports": [{"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}]}}))
}

/// Who is behind a Service, in slices and in Endpoints.
struct Slices;

impl Story for Slices {
    const LATE: &'static [&'static str] = &["pods", "services", "endpointslices", "endpoints"];

    fn begin(&self, api: &FakeApi) {
        api.put(&node("n1"));
        api.put(&service());
        (0..4).for_each(|number| drop(api.put(&pod(number, number % 2 == 0, "web"))));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        match choice % 8 {
            0 => api.remove::<Service>("default", "web"),
            1 => drop(api.put(&service())),
            _ => shuffle(api, choice >> 3),
        }
    }

    fn end(&self, api: &FakeApi) {
        api.put(&service());
    }

    fn forbidden(&self, _: &State, _: &Written, _: usize) -> Option<String> {
        None
    }

    fn missing(&self, state: &State) -> Option<String> {
        let web = |pod: &&Value| text(pod, "/metadata/labels/app") == "web" && is_active(pod);
        let addresses = |ready_ones: bool| -> BTreeSet<&str> {
            state.all("pods").filter(web).filter(|pod| ready(pod) == ready_ones).map(|pod| text(pod, "/status/podIP")).collect()
        };
        let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
        let mut by_slices = (BTreeSet::new(), BTreeSet::new());
        for slice in state.all("endpointslices").filter(|slice| text(slice, "/metadata/name").starts_with("web-")) {
            for endpoint in list(slice, "/endpoints") {
                let address = text(endpoint, "/addresses/0");
                *seen.entry(address).or_default() += 1;
                if endpoint["conditions"]["ready"] == true { by_slices.0.insert(address) } else { by_slices.1.insert(address) };
            }
        }
        let twice = seen.iter().find(|(_, count)| **count > 1).map(|(address, _)| *address);
        let mut by_endpoints = (BTreeSet::new(), BTreeSet::new());
        let endpoints = state.get("endpoints", "default/web");
        for subset in endpoints.map_or(&[][..], |endpoints| list(endpoints, "/subsets")) {
            by_endpoints.0.extend(list(subset, "/addresses").iter().map(|one| text(one, "/ip")));
            by_endpoints.1.extend(list(subset, "/notReadyAddresses").iter().map(|one| text(one, "/ip")));
        }
        let wanted = (addresses(true), addresses(false));
        let right = twice.is_none() && by_slices == wanted && by_endpoints == wanted && endpoints.is_some();
        (!right).then(|| format!("{wanted:?}: slices {by_slices:?} (twice: {twice:?}), endpoints {by_endpoints:?}"))
    }
}

/// What is used of a quota.
struct Quotas;

impl Story for Quotas {
    const LATE: &'static [&'static str] = &["pods", "resourcequotas"];

    fn begin(&self, api: &FakeApi) {
        api.put(&node("n1"));
        api.put::<ResourceQuota>(&typed(json!({"metadata": {"name": "q", "namespace": "default"}, "spec": {"hard": {"pods": "5"}}})));
        (0..3).for_each(|number| drop(api.put(&pod(number, true, "web"))));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        if choice % 5 == 0 {
            let hard = json!({"pods": format!("{}", 3 + (choice >> 4) % 4)});
            api.change::<ResourceQuota>("default", "q", |quota| quota.spec.get_or_insert_default().hard = typed(hard));
        } else {
            shuffle(api, choice >> 3);
        }
    }

    fn forbidden(&self, _: &State, _: &Written, _: usize) -> Option<String> {
        None
    }

    fn missing(&self, state: &State) -> Option<String> {
        let quota = state.get("resourcequotas", "default/q")?;
        let wanted = (text(quota, "/spec/hard/pods").to_owned(), state.all("pods").count().to_string());
        let told = (text(quota, "/status/hard/pods").to_owned(), text(quota, "/status/used/pods").to_owned());
        (wanted != told).then(|| format!("hard and used {wanted:?}: the status says {told:?}"))
    }
}

/// How many pods of a budget may go.
struct Budgets;

impl Story for Budgets {
    const LATE: &'static [&'static str] = &["pods", "poddisruptionbudgets"];

    fn begin(&self, api: &FakeApi) {
        api.put(&node("n1"));
        api.put::<PodDisruptionBudget>(&typed(json!({"metadata": {"name": "b", "namespace": "default"},
            "spec": {"minAvailable": 2, "selector": {"matchLabels": {"app": "web"}}}})));
        (0..4).for_each(|number| drop(api.put(&pod(number, true, "web"))));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        if choice % 5 == 0 {
            let spec = json!({"minAvailable": (choice >> 4) % 5, "selector": {"matchLabels": {"app": "web"}}});
            api.change::<PodDisruptionBudget>("default", "b", |budget| budget.spec = typed(spec));
        } else {
            shuffle(api, choice >> 3);
        }
    }

    fn forbidden(&self, _: &State, _: &Written, _: usize) -> Option<String> {
        None
    }

    fn missing(&self, state: &State) -> Option<String> {
        let budget = state.get("poddisruptionbudgets", "default/b")?;
        let web = |pod: &&Value| text(pod, "/metadata/labels/app") == "web" && is_active(pod);
        let all = i64::try_from(state.all("pods").filter(web).count()).ok()?;
        let healthy = i64::try_from(state.all("pods").filter(web).filter(|pod| ready(pod)).count()).ok()?;
        let needed = number(budget, "/spec/minAvailable");
        let allowed = if all == 0 { 0 } else { (healthy - needed).max(0) };
        let wanted = [all, healthy, needed, allowed, number(budget, "/metadata/generation")];
        let fields = ["expectedPods", "currentHealthy", "desiredHealthy", "disruptionsAllowed", "observedGeneration"];
        let told = fields.map(|field| number(budget, &format!("/status/{field}")));
        (wanted != told).then(|| format!("{fields:?} {wanted:?}: the status says {told:?}"))
    }
}

stories! {
    garbage_is_collected: Garbage::default(),
    namespaces_end: Namespaces,
    slices_follow_pods: Slices,
    quotas_are_counted: Quotas,
    budgets_are_counted: Budgets,
}
