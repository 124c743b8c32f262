//! Which of the manifests are applied, in what order, and which cannot work without their code. Pure.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail, ensure};
use balsa_api::cursor::{find, list, set_default_text, text};
use balsa_api::kinds;
use balsa_api::meta::{collection, split_api_version};
use balsa_process::query::percent_encoded;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::findings::{Finding, Unchecked};
use super::manifests::Manifest;
use super::review;
use super::state::{Id, WORKLOADS};

const MAX_PODS: u64 = 5000;
const DEFINITION: &str = "CustomResourceDefinition";
const BUILT_IN_NAMESPACES: [&str; 4] = ["default", "kube-node-lease", "kube-public", "kube-system"];
/// In the output of `kubectl get`, these refer to the other cluster.
const EXPORTED_FIELDS: [&str; 4] = ["managedFields", "ownerReferences", "resourceVersion", "uid"];

/// Each stage needs the ones before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stage {
    Definitions,
    Rules,
    Others,
    /// Their pods can go to one node only, so they get their room first.
    DaemonSets,
    Workloads,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Planned {
    #[serde(flatten)]
    pub manifest: Manifest,
    pub collection: String,
    pub stage: Stage,
    pub is_built_in: bool,
    /// The API server checks it, and does not store it.
    pub is_dry_run: bool,
}

#[derive(Debug, Default)]
pub struct Plan {
    pub objects: Vec<Planned>,
    /// What could change the answers, and does not run. With any of these, no verdict is PASS.
    pub not_checked: Vec<Unchecked>,
    pub notes: Vec<String>,
    pub findings: Vec<Finding>,
}

struct Resource {
    plural: String,
    is_namespaced: bool,
    is_built_in: bool,
}

pub fn plan(manifests: Vec<Manifest>) -> Result<Plan> {
    let mut plan = Plan::default();
    let uids = BTreeSet::from_iter(manifests.iter().filter_map(|one| find(&one.object, "metadata.uid").as_str()));
    for manifest in &manifests {
        let owners = list(&manifest.object, "metadata.ownerReferences");
        let is_made_again = |owner: &Value| WORKLOADS.contains(&text(owner, "kind")) && uids.contains(text(owner, "uid"));
        // `kubectl get all` prints a Deployment together with its ReplicaSets and pods.
        if owners.iter().any(is_made_again) {
            continue;
        }
        let hooks = find(&manifest.object, "metadata.annotations")["helm.sh/hook"].as_str();
        if hooks.is_some_and(|hooks| !hooks.contains("-install")) {
            plan.notes.push(format!("{manifest} is left out: `helm install` does not run this hook."));
        } else if let Some(resource) = resource_of(manifest, &manifests)? {
            plan.add(manifest.clone(), &resource);
        } else {
            let sentence = format!("{manifest} is left out: the manifests have no {DEFINITION} for it.");
            plan.not_checked.push(Unchecked::new(&Id::of(&manifest.object), sentence));
        }
    }
    plan.drop_replaced();
    plan.add_namespaces();
    plan.follow_autoscalers();
    plan.review_jobs();
    plan.find_webhook_services();
    plan.check_size()?;
    plan.objects.sort_by_key(|planned| planned.stage);
    Ok(plan)
}

/// `None` for a custom resource without its definition.
fn resource_of(manifest: &Manifest, all: &[Manifest]) -> Result<Option<Resource>> {
    let api_version = text(&manifest.object, "apiVersion");
    let (group, version) = split_api_version(api_version);
    let kind = text(&manifest.object, "kind");
    if let Some(found) = kinds::find_kind(group, version, kind) {
        let plural = found.names().plural.to_owned();
        return Ok(Some(Resource { plural, is_namespaced: found.namespaced(), is_built_in: true }));
    }
    // The group of a custom resource has a dot.
    if !group.contains('.') || kinds::all().iter().any(|known| known.names().group == group) {
        bail!("{manifest}: the API has no kind {kind} in version {api_version}");
    }
    let mut definitions = all.iter().filter(|one| one.object["kind"] == DEFINITION).map(|one| &one.object["spec"]);
    Ok(definitions.find(|spec| spec["group"] == group && text(spec, "names.kind") == kind).map(|spec| Resource {
        plural: text(spec, "names.plural").to_owned(),
        is_namespaced: spec["scope"] == "Namespaced",
        is_built_in: false,
    }))
}

/// Without a name if the webhook has a URL.
pub fn service_of(webhook: &Value) -> Id {
    Id::new("Service", text(webhook, "clientConfig.service.namespace"), text(webhook, "clientConfig.service.name"))
}

pub fn webhooks(planned: &Planned) -> &[Value] {
    if planned.is_built_in { list(&planned.manifest.object, "webhooks") } else { &[] }
}

/// The Services that webhooks call.
pub fn webhook_services(objects: &[Planned]) -> BTreeSet<Id> {
    objects.iter().flat_map(webhooks).map(service_of).filter(|service| !service.name.is_empty()).collect()
}

fn stage_of(kind: &str) -> Stage {
    match kind {
        "Namespace" | DEFINITION => Stage::Definitions,
        "LimitRange" | "ResourceQuota" | "ServiceAccount" | "PersistentVolume" => Stage::Rules,
        _ if kind.ends_with("Class") => Stage::Rules,
        "DaemonSet" => Stage::DaemonSets,
        _ if WORKLOADS.contains(&kind) => Stage::Workloads,
        _ => Stage::Others,
    }
}

impl Plan {
    fn add(&mut self, mut manifest: Manifest, resource: &Resource) {
        let metadata = &mut manifest.object["metadata"];
        set_default_text(metadata, "namespace", "default");
        if let Some(fields) = metadata.as_object_mut() {
            fields.retain(|name, _| !EXPORTED_FIELDS.contains(&name.as_str()) && (resource.is_namespaced || name != "namespace"));
        }
        let id = Id::of(&manifest.object);
        let mut stage = Stage::Others;
        let mut is_dry_run = false;
        if resource.is_built_in {
            stage = stage_of(&id.kind);
            is_dry_run = self.leaves_out(&manifest);
        } else {
            self.not_checked.push(Unchecked::new(&id, format!("{manifest} is stored, but no operator runs for it.")));
        }
        if id.kind == DEFINITION && text(&manifest.object, "spec.conversion.strategy") == "Webhook" {
            manifest.object["spec"]["conversion"] = json!({"strategy": "None"});
            self.notes.push(format!("{manifest} is applied without its conversion webhook."));
        }
        if id.kind == "Ingress" {
            self.notes.push(format!("{manifest}: the availability of the proxy in front of its Services is not measured."));
        }
        let path = collection(text(&manifest.object, "apiVersion"), &id.namespace, &resource.plural);
        let collection = percent_encoded(&path, b"/-.");
        self.objects.push(Planned { manifest, collection, stage, is_built_in: resource.is_built_in, is_dry_run });
    }

    /// Whether an object of a built-in kind must not take effect. If so, the report says why.
    fn leaves_out(&mut self, manifest: &Manifest) -> bool {
        let (is_unchecked, reason) = match text(&manifest.object, "kind") {
            "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => (true, "no webhook runs"),
            "APIService" => (true, "its server does not run"),
            "Node" => (true, "the nodes are those of --config"),
            "CronJob" => (false, "the rehearsal takes place between its Jobs"),
            "HorizontalPodAutoscaler" => (false, "there is no load, so its target gets a fixed size within its bounds"),
            _ => return false,
        };
        let sentence = format!("{manifest} is left out: {reason}.");
        if is_unchecked {
            self.not_checked.push(Unchecked::new(&Id::of(&manifest.object), sentence));
        } else {
            self.notes.push(sentence);
        }
        true
    }

    /// As with `kubectl apply`, the last version of an object counts.
    fn drop_replaced(&mut self) {
        let mut places: BTreeMap<String, usize> = BTreeMap::new();
        for planned in std::mem::take(&mut self.objects) {
            let name = text(&planned.manifest.object, "metadata.name");
            let index = *places.entry(format!("{}/{name}", planned.collection)).or_insert(self.objects.len());
            match self.objects.get_mut(index).filter(|_| !name.is_empty()) {
                None => self.objects.push(planned),
                Some(earlier) if earlier.manifest.object == planned.manifest.object => {}
                Some(earlier) => {
                    self.notes.push(format!("{} replaces that of {}.", planned.manifest, earlier.manifest.source));
                    *earlier = planned;
                }
            }
        }
    }

    /// Helm's output names its namespace, and does not have it.
    fn add_namespaces(&mut self) {
        let all = Vec::from_iter(self.objects.iter().map(|one| (Id::of(&one.manifest.object), one.manifest.source.clone())));
        let mut known = BTreeSet::from(BUILT_IN_NAMESPACES);
        known.extend(all.iter().filter(|(id, _)| id.kind == "Namespace").map(|(id, _)| id.name.as_str()));
        let resource = Resource { plural: "namespaces".to_owned(), is_namespaced: false, is_built_in: true };
        for (Id { namespace, .. }, source) in &all {
            if !namespace.is_empty() && known.insert(namespace) {
                let object = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}});
                self.add(Manifest { source: source.clone(), object }, &resource);
                self.notes.push(format!("The namespace {namespace} is not in the manifests, and was created."));
            }
        }
    }

    /// Charts leave out `replicas` where an autoscaler sets it.
    fn follow_autoscalers(&mut self) {
        let objects = self.objects.iter().map(|planned| &planned.manifest.object);
        for autoscaler in Vec::from_iter(objects.filter(|object| object["kind"] == "HorizontalPodAutoscaler").cloned()) {
            let bounds = &autoscaler["spec"];
            let target = Id::referred(&bounds["scaleTargetRef"], text(&autoscaler, "metadata.namespace"));
            let least = bounds["minReplicas"].as_i64().unwrap_or(1);
            let most = bounds["maxReplicas"].as_i64().unwrap_or(least);
            let found = self.objects.iter_mut().find(|one| one.is_built_in && Id::of(&one.manifest.object) == target);
            self.findings.extend(found.iter().flat_map(|one| review::autoscaler(&autoscaler, &one.manifest.object)));
            let Some(spec) = found.and_then(|one| one.manifest.object.get_mut("spec")?.as_object_mut()) else {
                let id = Id::of(&autoscaler);
                self.not_checked.push(Unchecked::new(&id, format!("{id} scales {target}, which is not among the workloads.")));
                continue;
            };
            let replicas = spec.get("replicas").and_then(Value::as_i64).unwrap_or(1);
            // An autoscaler leaves a target with 0 replicas alone.
            if replicas > 0 {
                spec.insert("replicas".to_owned(), replicas.min(most).max(least).into());
            }
        }
    }

    fn find_webhook_services(&mut self) {
        for service in webhook_services(&self.objects) {
            if !self.objects.iter().any(|planned| Id::of(&planned.manifest.object) == service) {
                let sentence = format!("A webhook calls {service}, which is not in the manifests.");
                self.not_checked.push(Unchecked::new(&service, sentence));
            }
        }
    }

    fn review_jobs(&mut self) {
        let built_in = || self.objects.iter().filter(|planned| planned.is_built_in).map(|planned| &planned.manifest.object);
        for job in built_in().filter(|object| ["CronJob", "Job"].contains(&text(object, "kind"))) {
            let neighbours = built_in().filter(|other| other["metadata"]["namespace"] == job["metadata"]["namespace"]);
            self.findings.extend(review::batch(job, &Vec::from_iter(neighbours)));
        }
    }

    fn check_size(&self) -> Result<()> {
        let mut pods: u64 = 0;
        for Planned { manifest, .. } in self.objects.iter().filter(|planned| planned.stage == Stage::Workloads) {
            let spec = &manifest.object["spec"];
            pods = pods.saturating_add(spec["replicas"].as_u64().or_else(|| spec["parallelism"].as_u64()).unwrap_or(1));
            ensure!(pods <= MAX_PODS, "{manifest}: the manifests ask for more than {MAX_PODS} pods, the most for a rehearsal");
        }
        Ok(())
    }
}
