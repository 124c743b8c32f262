//! Takes the cases of one sample through their life: creation, the controllers, status, reads, an update and deletion.

use balsa_api::kind::Kind;
use balsa_api::meta::split_api_version;
use balsa_api::schema::schema;
use balsa_tests::wait_for;
use http::Method;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use serde_json::{Value, json};

use crate::cases::{self, Case};
use crate::client::{Client, PATIENCE};

/// Further objects of a sample, each with several of the extremes that were accepted alone.
const COMBINATIONS: usize = 10;
/// The quota of a sample's namespace, which stops two billion replicas. The nodes have room for more.
const MAX_PODS: usize = 300;

/// What was tried, and what went wrong.
#[derive(Debug, Default)]
pub struct Tally {
    pub tried: usize,
    pub accepted: usize,
    /// Pods that were seen running.
    pub running: usize,
    /// Requests that the server could not answer.
    pub failures: Vec<String>,
}

pub struct Life<'a> {
    client: &'a Client,
    sample: &'a Value,
    kind: &'static dyn Kind,
    namespace: String,
    tally: &'a mut Tally,
    /// The paths of the objects that exist.
    objects: Vec<String>,
}

pub fn kind_of(sample: &Value) -> &'static dyn Kind {
    let (group, version) = split_api_version(sample["apiVersion"].as_str().unwrap());
    balsa_api::kinds::find_kind(group, version, sample["kind"].as_str().unwrap()).unwrap()
}

pub fn cases_of(sample: &Value) -> Vec<Case> {
    let names = kind_of(sample).names();
    cases::of(sample, schema().of_kind(names.group, names.version, names.kind).unwrap())
}

pub fn deployment(name: &str) -> Value {
    let container =
        json!({"name": "c", "image": "balsa/busybox:1", "command": ["sleep", "3600"], "resources": {"requests": {"cpu": "1m"}}});
    let template =
        json!({"metadata": {"labels": {"a": "b"}}, "spec": {"terminationGracePeriodSeconds": 1, "containers": [container]}});
    json!({"metadata": {"name": name}, "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": template}})
}

/// Runs a new Deployment, which needs the controllers, the scheduler and a node. They have then seen all earlier writes.
pub fn assert_cluster_works(client: &Client) {
    let name = format!("witness-{}", rand::random::<u32>());
    let deployments = "/apis/apps/v1/namespaces/default/deployments";
    client.create(deployments, &deployment(&name));
    client.wait_until(&format!("{deployments}/{name}"), "/status/availableReplicas", &json!(1));
    client.send(Method::DELETE, &format!("{deployments}/{name}"), None);
}

impl<'a> Life<'a> {
    pub fn new(client: &'a Client, sample: &'a Value, namespace: &str, tally: &'a mut Tally) -> Self {
        Self { client, sample, kind: kind_of(sample), namespace: namespace.to_owned(), tally, objects: Vec::new() }
    }

    /// Ends by deleting the namespace. The caller waits until it is gone.
    pub fn run(mut self, cases: &[Case], random: &mut StdRng) {
        self.prepare_namespace();
        self.check_sample();
        let (of_status, of_spec): (Vec<&Case>, Vec<&Case>) = cases.iter().partition(|case| case.is_of_status());
        let accepted: Vec<&Case> = of_spec.into_iter().filter(|case| self.create(&[case]).is_some()).collect();
        for _ in 0..COMBINATIONS.min(accepted.len() / 4) {
            self.create(&accepted.sample(random, 3).copied().collect::<Vec<_>>());
        }
        // The target of the autoscalers, budgets, quotas and limit ranges among the cases.
        let deployments = format!("/apis/apps/v1/namespaces/{}/deployments", self.namespace);
        self.client.create(&deployments, &deployment("d"));
        assert_cluster_works(self.client);
        self.count_running_pods();
        for case in of_status {
            self.write_status(case);
        }
        self.read_and_update();
        assert_cluster_works(self.client);
        self.delete_all();
    }

    fn prepare_namespace(&self) {
        let path = format!("/api/v1/namespaces/{}", self.namespace);
        self.client.create("/api/v1/namespaces", &json!({"metadata": {"name": self.namespace}}));
        let quota = json!({"metadata": {"name": "pods"}, "spec": {"hard": {"pods": MAX_PODS}}});
        self.client.create(&format!("{path}/resourcequotas"), &quota);
        self.client.wait_until(&format!("{path}/resourcequotas/pods"), "/status/used/pods", &json!("0"));
        self.client.wait_until(&format!("{path}/serviceaccounts/default"), "/kind", &json!("ServiceAccount"));
    }

    /// If the sample itself were refused, every case would be too, and none would get past validation.
    fn check_sample(&mut self) {
        let mut object = self.sample.clone();
        if !object["metadata"]["name"].is_string() {
            object["metadata"]["name"] = json!("sample");
        }
        let answer = self.client.send(Method::POST, &format!("{}?dryRun=All", self.collection()), Some(&object));
        if answer.code >= 300 {
            self.tally.failures.push(format!("the sample of {} is refused: {}", self.namespace, answer.text()));
        }
    }

    fn collection(&self) -> String {
        let names = self.kind.names();
        let root = if names.group.is_empty() { "/api".to_owned() } else { format!("/apis/{}", names.group) };
        let namespace = if self.kind.namespaced() { format!("/namespaces/{}", self.namespace) } else { String::new() };
        format!("{root}/{}{namespace}/{}", names.version, names.plural)
    }

    /// Whether the request was accepted. A refusal is fine, and a server error is noted.
    fn send(&mut self, method: Method, path: &str, body: Option<&Value>) -> bool {
        let answer = self.client.send(method.clone(), path, body);
        // Kubernetes too answers 500 if it cannot allocate this port.
        let is_as_upstream = body.is_some_and(|body| body["spec"]["healthCheckNodePort"].is_number());
        if answer.code >= 500 && !is_as_upstream {
            self.tally.failures.push(format!("{method} {path} with {}: {}", body.unwrap_or(&Value::Null), answer.text()));
        }
        answer.code < 300
    }

    /// The path of a new object with these cases, if it was accepted.
    fn create(&mut self, cases: &[&Case]) -> Option<String> {
        let mut object = self.sample.clone();
        cases.iter().for_each(|case| case.put_into(&mut object));
        if self.sample["metadata"]["name"].is_string() {
            // The kind dictates the name, so only one exists at a time.
            self.read_and_update();
            self.delete_objects();
        } else {
            object["metadata"]["name"] = json!(format!("case-{}", self.tally.tried));
        }
        self.tally.tried += 1;
        if !self.send(Method::POST, &self.collection(), Some(&object)) {
            return None;
        }
        self.tally.accepted += 1;
        let path = format!("{}/{}", self.collection(), object["metadata"]["name"].as_str().unwrap());
        self.objects.push(path.clone());
        Some(path)
    }

    /// Writes it to each of the objects in turn.
    fn write_status(&mut self, case: &Case) {
        if self.objects.is_empty() {
            self.create(&[]);
        }
        self.tally.tried += 1;
        let Some(path) = self.objects.get(self.tally.tried % self.objects.len().max(1)).cloned() else { return };
        let Ok(mut object) = self.client.get(&path) else { return };
        case.put_into(&mut object);
        if self.send(Method::PATCH, &format!("{path}/status"), Some(&json!({"status": object["status"]}))) {
            self.tally.accepted += 1;
        }
    }

    fn count_running_pods(&mut self) {
        let path = format!("/api/v1/namespaces/{}/pods?fieldSelector=status.phase%3DRunning", self.namespace);
        self.tally.running += self.client.get(&path).unwrap()["items"].as_array().map_or(0, Vec::len);
    }

    fn read_and_update(&mut self) {
        if self.objects.is_empty() {
            return;
        }
        let names = self.kind.names();
        let resource = format!("{}.{}.{}", names.plural, names.version, names.group);
        let table = self.client.cluster.kubectl(&["get", &resource, "-n", &self.namespace, "-o", "wide"]);
        if !table.success {
            self.tally.failures.push(format!("kubectl get {resource}: {}", table.err));
        }
        let changed = json!({"metadata": {"annotations": {"changed": "yes"}}});
        let has_template = self.sample["spec"]["template"].is_object() && names.kind != "Job";
        // A changed template starts a rollout.
        let patch = if has_template { json!({"spec": {"template": changed}}) } else { changed };
        for path in self.objects.clone() {
            self.send(Method::PATCH, &path, Some(&patch));
        }
    }

    fn delete_objects(&mut self) {
        let objects = std::mem::take(&mut self.objects);
        for path in &objects {
            self.send(Method::DELETE, path, None);
        }
        if self.kind.names().kind == "Pod" {
            self.shorten_grace_periods();
        }
        objects.iter().for_each(|path| self.client.wait_until_gone(path));
    }

    /// Some pods were given centuries to stop. Their nodes first see that, and then one second.
    fn shorten_grace_periods(&mut self) {
        assert_cluster_works(self.client);
        let pods = format!("/api/v1/namespaces/{}/pods", self.namespace);
        wait_for(&format!("the pods of {} are gone", self.namespace), PATIENCE, || {
            self.send(Method::DELETE, &format!("{pods}?gracePeriodSeconds=1"), None);
            let left = self.client.get(&pods)?;
            left["items"].get(0).map_or(Ok(()), |pod| Err(pod.to_string()))
        });
    }

    fn delete_all(&mut self) {
        self.send(Method::DELETE, &format!("/apis/apps/v1/namespaces/{}/deployments/d", self.namespace), None);
        self.delete_objects();
        self.send(Method::DELETE, &format!("/api/v1/namespaces/{}", self.namespace), None);
        if self.sample.to_string().contains("\"containers\"") {
            self.shorten_grace_periods();
        }
    }
}
