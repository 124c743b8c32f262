//! One story per workload controller, for [`super::world`].

use std::marker::PhantomData;
use std::sync::atomic::{AtomicI64, AtomicU32, Ordering};

use balsa_client::Object;
use balsa_client_fake::{FakeApi, Written};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Node, Pod, ReplicationController};
use serde_json::{Value, json};

use super::world::{State, Story, is_active, is_of, number, stories, text};
use crate::cluster_tests::{node, run_on, typed};
use crate::common::pods;
use crate::daemonset::fit::node_of;

/// Places pods where they want to be and readies them; ends what is going.
pub(super) fn run_pods(api: &FakeApi) {
    for pod in api.list::<Pod>() {
        let (namespace, name) = (pod.metadata.namespace.clone().unwrap_or_default(), pods::name(&pod).to_owned());
        if pods::is_terminating(&pod) {
            let held = pod.metadata.finalizers.as_ref().is_some_and(|list| !list.is_empty());
            if held {
                // A Job's: what it had done it has done, and nothing has to wait for a back-off.
                end_pod(api, &name, "Succeeded");
            } else {
                api.remove::<Pod>(&namespace, &name);
            }
        } else if pods::phase(&pod) == "Pending" {
            api.change::<Pod>(&namespace, &name, |pod| {
                let node = node_of(pod).unwrap_or("n1").to_owned();
                run_on(pod, &node);
            });
        }
    }
}

fn end_pod(api: &FakeApi, name: &str, phase: &str) {
    api.change::<Pod>("default", name, |pod| {
        if !pods::is_finished(pod) {
            pod.status = typed(json!({"phase": phase}));
        }
    });
}

/// One of the pods there are.
fn some_pod(api: &FakeApi, choice: u32) -> Option<Pod> {
    let mut all = api.list::<Pod>();
    all.retain(|pod| !pods::is_terminating(pod));
    let at = usize::try_from(choice).unwrap_or(0).checked_rem(all.len())?;
    Some(all.swap_remove(at))
}

fn template(app: &str, image: &str) -> Value {
    json!({"metadata": {"labels": {"app": app}}, "spec": {"containers": [{"name": "main", "image": image}]}})
}

fn image(pod: &Value) -> &str {
    text(pod, "/spec/containers/0/image")
}

/// Ready pods that `uid` controls.
fn ready_of<'s>(state: &'s State, uid: &'s str) -> impl Iterator<Item = &'s Value> {
    let ready = |pod: &&Value| is_active(pod) && text(pod, "/status/phase") == "Running";
    state.all("pods").filter(move |pod| is_of(pod, uid)).filter(ready)
}

fn created<'c>(change: &'c Written, resource: &str) -> Option<&'c Value> {
    (change.resource.resource == resource && change.old.is_none()).then_some(change.new.as_ref()).flatten()
}

/// Pods of the owner that count as replicas.
fn active_of(state: &State, uid: &str) -> i64 {
    state.all("pods").filter(|pod| is_of(pod, uid) && is_active(pod)).count().try_into().unwrap_or(i64::MAX)
}

fn uid<'s>(state: &'s State, resource: &str, name: &str) -> &'s str {
    state.get(resource, &format!("default/{name}")).map_or("", |found| text(found, "/metadata/uid"))
}

/// The most that was ever asked for, and what is asked for last.
#[derive(Default)]
struct Wish {
    most: AtomicI64,
    last: AtomicI64,
    image: AtomicU32,
}

impl Wish {
    fn count(&self, wanted: i64) -> i32 {
        self.most.fetch_max(wanted, Ordering::Relaxed);
        self.last.store(wanted, Ordering::Relaxed);
        wanted.try_into().unwrap()
    }

    fn image(&self, choice: u32) -> String {
        self.image.store(choice, Ordering::Relaxed);
        self.newest()
    }

    fn newest(&self) -> String {
        format!("v{}", self.image.load(Ordering::Relaxed))
    }

    fn too_many(&self, state: &State, change: &Written, owner: (&str, &str), lost: usize) -> Option<String> {
        let pod = created(change, "pods")?;
        let uid = uid(state, owner.0, owner.1);
        let limit = self.most.load(Ordering::Relaxed) + i64::try_from(lost).unwrap_or(i64::MAX);
        let before = active_of(state, uid);
        (is_of(pod, uid) && before >= limit).then(|| format!("{before} pods, at most {limit} were asked for, and one more"))
    }
}

/// ReplicaSets and what there was before them.
trait Set: Object {
    const RESOURCE: &'static str;

    fn selector() -> Value;
    fn scale(&mut self, replicas: i32);
}

impl Set for ReplicaSet {
    const RESOURCE: &'static str = "replicasets";

    fn selector() -> Value {
        json!({"matchLabels": {"app": "web"}})
    }

    fn scale(&mut self, replicas: i32) {
        self.spec.replicas = Some(replicas);
    }
}

impl Set for ReplicationController {
    const RESOURCE: &'static str = "replicationcontrollers";

    fn selector() -> Value {
        json!({"app": "web"})
    }

    fn scale(&mut self, replicas: i32) {
        self.spec.get_or_insert_default().replicas = Some(replicas);
    }
}

struct Replicas<K>(Wish, PhantomData<K>);

impl<K> Default for Replicas<K> {
    fn default() -> Self {
        Self(Wish::default(), PhantomData)
    }
}

impl<K: Set> Story for Replicas<K> {
    const LATE: &'static [&'static str] = &["pods", K::RESOURCE];

    fn begin(&self, api: &FakeApi) {
        let replicas = self.0.count(3);
        for (name, phase) in [("orphan", "Running"), ("finished", "Succeeded")] {
            api.put::<Pod>(&typed(json!({"metadata": {"name": name, "namespace": "default", "labels": {"app": "web"}},
                "spec": {"nodeName": "n1", "containers": []}, "status": {"phase": phase,
                    "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": "2026-01-01T00:00:00Z"}]}})));
        }
        api.put::<K>(&typed(json!({"metadata": {"name": "web", "namespace": "default"}, "spec": {"replicas": replicas,
            "selector": K::selector(), "template": template("web", "v1")}})));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let pod = some_pod(api, choice >> 8);
        let name = pod.as_ref().map(|pod| pods::name(pod).to_owned()).unwrap_or_default();
        match choice % 5 {
            0 | 1 => {
                let replicas = self.0.count(i64::from(choice >> 4) % 6);
                api.change::<K>("default", "web", |set| set.scale(replicas));
            }
            2 => api.remove::<Pod>("default", &name),
            3 => end_pod(api, &name, "Failed"),
            _ => drop(api.change::<Pod>("default", &name, |pod| pod.metadata.labels = None)),
        }
    }

    fn nodes(&self, api: &FakeApi) {
        run_pods(api);
    }

    fn forbidden(&self, before: &State, change: &Written, lost: usize) -> Option<String> {
        self.0.too_many(before, change, (K::RESOURCE, "web"), lost)
    }

    fn missing(&self, state: &State) -> Option<String> {
        let wanted = self.0.last.load(Ordering::Relaxed);
        let set = state.get(K::RESOURCE, "default/web")?;
        let uid = text(set, "/metadata/uid");
        let (ready, active) = (ready_of(state, uid).count(), active_of(state, uid));
        let status = (number(set, "/status/replicas"), number(set, "/status/readyReplicas"));
        let right = active == wanted && i64::try_from(ready) == Ok(wanted) && status == (wanted, wanted);
        (!right).then(|| format!("{wanted} replicas: {active} active, {ready} ready, status {status:?}"))
    }
}

#[derive(Default)]
struct Deployments(Wish);

impl Story for Deployments {
    const LATE: &'static [&'static str] = &["pods", "replicasets", "deployments"];

    fn begin(&self, api: &FakeApi) {
        let (replicas, image) = (self.0.count(3), self.0.image(0));
        api.put::<Deployment>(&typed(json!({"metadata": {"name": "web", "namespace": "default"}, "spec": {"replicas": replicas,
            "progressDeadlineSeconds": 600, "revisionHistoryLimit": 10, "selector": {"matchLabels": {"app": "web"}},
            "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 1}},
            "template": template("web", &image)}})));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let name = some_pod(api, choice >> 8).map(|pod| pods::name(&pod).to_owned()).unwrap_or_default();
        let change = |change: &dyn Fn(&mut k8s_openapi::api::apps::v1::DeploymentSpec)| {
            api.change::<Deployment>("default", "web", |found| change(&mut found.spec));
        };
        match choice % 6 {
            0 | 1 => {
                let image = self.0.image((choice >> 4) % 4);
                change(&|spec| spec.template = typed(template("web", &image)));
            }
            2 => {
                let replicas = self.0.count(i64::from(choice >> 4) % 6);
                change(&|spec| spec.replicas = Some(replicas));
            }
            3 => change(&|spec| spec.paused = Some(spec.paused != Some(true))),
            4 => api.remove::<Pod>("default", &name),
            _ => end_pod(api, &name, "Failed"),
        }
    }

    fn nodes(&self, api: &FakeApi) {
        run_pods(api);
    }

    fn end(&self, api: &FakeApi) {
        api.change::<Deployment>("default", "web", |found| found.spec.paused = None);
    }

    fn forbidden(&self, before: &State, change: &Written, _: usize) -> Option<String> {
        let new = change.new.as_ref().filter(|_| change.resource.resource == "replicasets")?;
        let own = text(new, "/metadata/uid");
        let others = before.all("replicasets").filter(|set| text(set, "/metadata/uid") != own);
        let old = change.old.as_ref().map_or(0, |old| number(old, "/spec/replicas"));
        let sum = others.map(|set| number(set, "/spec/replicas")).sum::<i64>() + number(new, "/spec/replicas");
        let limit = self.0.most.load(Ordering::Relaxed) + 1;
        let grows = number(new, "/spec/replicas") > old;
        (grows && sum > limit).then(|| format!("{sum} replicas in all, {limit} allowed with the surge"))
    }

    fn missing(&self, state: &State) -> Option<String> {
        let (wanted, image_wanted) = (self.0.last.load(Ordering::Relaxed), self.0.newest());
        let deployment = state.get("deployments", "default/web")?;
        let pods: Vec<&Value> = state.all("pods").filter(|pod| is_active(pod)).collect();
        let new = pods.iter().filter(|pod| image(pod) == image_wanted && text(pod, "/status/phase") == "Running").count();
        let status = ["/status/replicas", "/status/updatedReplicas", "/status/availableReplicas"].map(|at| number(deployment, at));
        let observed = number(deployment, "/status/observedGeneration") == number(deployment, "/metadata/generation");
        let right = i64::try_from(pods.len()) == Ok(wanted) && i64::try_from(new) == Ok(wanted) && status == [wanted; 3] && observed;
        (!right).then(|| format!("{wanted} pods of {image_wanted}: {} pods, {new} of them right, status {status:?}", pods.len()))
    }
}

#[derive(Default)]
struct StatefulSets(Wish);

impl Story for StatefulSets {
    const LATE: &'static [&'static str] = &["pods", "statefulsets", "controllerrevisions"];

    fn begin(&self, api: &FakeApi) {
        let (replicas, image) = (self.0.count(2), self.0.image(0));
        api.put::<StatefulSet>(&typed(json!({"metadata": {"name": "db", "namespace": "default"}, "spec": {"replicas": replicas,
            "serviceName": "db", "podManagementPolicy": "OrderedReady", "revisionHistoryLimit": 10,
            "selector": {"matchLabels": {"app": "db"}},
            "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}],
            "template": template("db", &image)}})));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let name = some_pod(api, choice >> 8).map(|pod| pods::name(&pod).to_owned()).unwrap_or_default();
        match choice % 4 {
            0 => {
                let image = self.0.image((choice >> 4) % 3);
                let template = template("db", &image);
                api.change::<StatefulSet>("default", "db", |set| set.spec.template = typed(template));
            }
            1 => {
                let replicas = self.0.count(i64::from(choice >> 4) % 4);
                api.change::<StatefulSet>("default", "db", |set| set.spec.replicas = Some(replicas));
            }
            2 => api.remove::<Pod>("default", &name),
            _ => end_pod(api, &name, "Failed"),
        }
    }

    fn nodes(&self, api: &FakeApi) {
        run_pods(api);
    }

    fn forbidden(&self, before: &State, change: &Written, _: usize) -> Option<String> {
        if change.resource.resource == "persistentvolumeclaims" && change.new.is_none() {
            return Some("a claim was removed that is to be kept".to_owned());
        }
        let pod = created(change, "pods")?;
        let ordinal: i64 = text(pod, "/metadata/name").rsplit('-').next()?.parse().ok()?;
        let most = self.0.most.load(Ordering::Relaxed);
        if ordinal >= most {
            return Some(format!("ordinal {ordinal}, at most {most} were asked for"));
        }
        let claim = before.get("persistentvolumeclaims", &format!("default/data-db-{ordinal}"));
        claim.is_none().then(|| format!("pod {ordinal} comes before its claim"))
    }

    fn missing(&self, state: &State) -> Option<String> {
        let (wanted, newest) = (self.0.last.load(Ordering::Relaxed), self.0.newest());
        let set = state.get("statefulsets", "default/db")?;
        let up: Vec<&str> = state
            .all("pods")
            .filter(|pod| is_active(pod) && image(pod) == newest && text(pod, "/status/phase") == "Running")
            .map(|pod| text(pod, "/metadata/name"))
            .collect();
        let names: Vec<String> = (0..wanted).map(|ordinal| format!("db-{ordinal}")).collect();
        let status = (number(set, "/status/replicas"), number(set, "/status/readyReplicas"));
        let settled = text(set, "/status/currentRevision") == text(set, "/status/updateRevision");
        let right = up == names && state.all("pods").count() == names.len() && status == (wanted, wanted) && settled;
        (!right).then(|| format!("{names:?} of {newest}: {up:?}, status {status:?}, one revision: {settled}"))
    }
}

#[derive(Default)]
struct DaemonSets(Wish);

impl Story for DaemonSets {
    const LATE: &'static [&'static str] = &["pods", "nodes", "daemonsets"];

    fn begin(&self, api: &FakeApi) {
        let image = self.0.image(0);
        for name in ["n1", "n2", "n3"] {
            let mut node = node(name);
            node.metadata.labels = Some([("log".to_owned(), "yes".to_owned())].into());
            api.put(&node);
        }
        api.put::<DaemonSet>(&typed(json!({"metadata": {"name": "log", "namespace": "default"}, "spec": {
            "selector": {"matchLabels": {"app": "log"}}, "revisionHistoryLimit": 10,
            "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": 1, "maxSurge": 0}},
            "template": {"metadata": {"labels": {"app": "log"}},
                "spec": {"nodeSelector": {"log": "yes"}, "containers": [{"name": "main", "image": image}]}}}})));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        let name = some_pod(api, choice >> 8).map(|pod| pods::name(&pod).to_owned()).unwrap_or_default();
        match choice % 4 {
            0 => {
                let image = self.0.image((choice >> 4) % 3);
                api.change::<DaemonSet>("default", "log", |set| {
                    if let Some(pod) = set.spec.template.spec.as_mut() {
                        pod.containers[0].image = Some(image);
                    }
                });
            }
            1 | 2 => {
                let node = format!("n{}", 1 + (choice >> 4) % 3);
                let value = if choice >> 7 & 1 == 0 { "yes" } else { "no" };
                api.change::<Node>("", &node, |node| {
                    node.metadata.labels.get_or_insert_default().insert("log".to_owned(), value.to_owned());
                });
            }
            _ => api.remove::<Pod>("default", &name),
        }
    }

    fn nodes(&self, api: &FakeApi) {
        run_pods(api);
    }

    fn forbidden(&self, before: &State, change: &Written, lost: usize) -> Option<String> {
        let pod = created(change, "pods")?;
        let place = |pod: &Value| -> String {
            let pod: Pod = serde_json::from_value(pod.clone()).unwrap_or_default();
            node_of(&pod).unwrap_or_default().to_owned()
        };
        let node = place(pod);
        let there = before.all("pods").filter(|other| is_active(other) && place(other) == node).count();
        (there > lost).then(|| format!("a second pod for node {node}"))
    }

    fn missing(&self, state: &State) -> Option<String> {
        let newest = self.0.newest();
        let wanted: Vec<&str> = state
            .all("nodes")
            .filter(|node| text(node, "/metadata/labels/log") == "yes")
            .map(|node| text(node, "/metadata/name"))
            .collect();
        let up = |pod: &&Value| is_active(pod) && image(pod) == newest && text(pod, "/status/phase") == "Running";
        let mut there: Vec<&str> = state.all("pods").filter(up).map(|pod| text(pod, "/spec/nodeName")).collect();
        there.sort_unstable();
        let set = state.get("daemonsets", "default/log")?;
        let count = number(set, "/status/numberAvailable");
        let right = wanted == there && state.all("pods").count() == wanted.len() && i64::try_from(wanted.len()) == Ok(count);
        (!right).then(|| format!("pods of {newest} on {wanted:?}: on {there:?}, {count} available"))
    }
}

#[derive(Default)]
struct Jobs(Wish);

impl Story for Jobs {
    const LATE: &'static [&'static str] = &["pods", "jobs"];

    fn begin(&self, api: &FakeApi) {
        let parallelism = self.0.count(2);
        api.put::<Job>(&typed(json!({"metadata": {"name": "work", "namespace": "default", "creationTimestamp": "2026-01-01T00:00:00Z"},
            "spec": {"parallelism": parallelism, "completions": 5, "backoffLimit": 6, "completionMode": "NonIndexed", "suspend": false,
                "podReplacementPolicy": "TerminatingOrFailed", "selector": {"matchLabels": {"app": "work"}},
                "template": {"metadata": {"labels": {"app": "work"}},
                    "spec": {"restartPolicy": "Never", "containers": [{"name": "main", "image": "v1"}]}}}})));
    }

    fn step(&self, api: &FakeApi, choice: u32) {
        match choice % 4 {
            0 => {
                let parallelism = self.0.count(1 + i64::from(choice >> 4) % 3);
                api.change::<Job>("default", "work", |job| job.spec.get_or_insert_default().parallelism = Some(parallelism));
            }
            1 => drop(api.change::<Job>("default", "work", |job| {
                let spec = job.spec.get_or_insert_default();
                spec.suspend = Some(spec.suspend != Some(true));
            })),
            _ => {
                if let Some(pod) = some_pod(api, choice >> 8) {
                    end_pod(api, pods::name(&pod), "Succeeded");
                }
            }
        }
    }

    fn nodes(&self, api: &FakeApi) {
        run_pods(api);
        // Jobs end by themselves once the trouble is over.
        let over = api.get::<Job>("default", "work").is_some_and(|job| job.metadata.labels.is_some());
        for pod in api.list::<Pod>().iter().filter(|pod| over && pods::is_ready(pod) && !pods::is_terminating(pod)) {
            end_pod(api, pods::name(pod), "Succeeded");
        }
    }

    fn end(&self, api: &FakeApi) {
        api.change::<Job>("default", "work", |job| job.spec.get_or_insert_default().suspend = Some(false));
        api.change::<Job>("default", "work", |job| job.metadata.labels = Some([("over".to_owned(), "yes".to_owned())].into()));
    }

    fn forbidden(&self, before: &State, change: &Written, lost: usize) -> Option<String> {
        if let Some(job) = change.new.as_ref().filter(|_| change.resource.resource == "jobs") {
            let uncounted = job.pointer("/status/uncountedTerminatedPods/succeeded").and_then(Value::as_array);
            let told = number(job, "/status/succeeded") + i64::try_from(uncounted.map_or(0, Vec::len)).unwrap_or(i64::MAX);
            let done = self.0.image.load(Ordering::Relaxed);
            return (told > i64::from(done)).then(|| format!("{told} counted as succeeded, {done} have"));
        }
        if change.resource.resource == "pods" {
            let succeeded = |pod: Option<&Value>| pod.is_some_and(|pod| text(pod, "/status/phase") == "Succeeded");
            if succeeded(change.new.as_ref()) && !succeeded(change.old.as_ref()) {
                self.0.image.fetch_add(1, Ordering::Relaxed);
            }
        }
        self.0.too_many(before, change, ("jobs", "work"), lost)
    }

    fn missing(&self, state: &State) -> Option<String> {
        let job = state.get("jobs", "default/work")?;
        let conditions = job.pointer("/status/conditions").and_then(Value::as_array);
        let complete = conditions.into_iter().flatten().any(|one| one["type"] == "Complete" && one["status"] == "True");
        let held = state.all("pods").filter(|pod| pod.pointer("/metadata/finalizers/0").is_some()).count();
        let succeeded = number(job, "/status/succeeded");
        let right = complete && succeeded >= 5 && held == 0;
        (!right).then(|| format!("5 completions: {succeeded}, complete: {complete}, {held} pods held; {}", job["status"]))
    }
}

stories! {
    replica_sets: Replicas::<ReplicaSet>::default(),
    replication_controllers: Replicas::<ReplicationController>::default(),
    deployments: Deployments::default(),
    stateful_sets: StatefulSets::default(),
    daemon_sets: DaemonSets::default(),
    jobs: Jobs::default(),
}
