//! The workloads' manifests, with their details drawn by chance. Pure.

use balsa_chaos::workload::pods::UNREADY;
use balsa_checks::simulated::object::VERSION;
use serde_json::{Value, json};

use super::draw::{Dice, Theme};

pub const NAMESPACE: &str = "sim";
/// A taint that nodes keep, and that all pods tolerate.
pub const DEDICATED: &str = "sim.balsa.dev/dedicated";
/// A taint that comes and goes.
pub const MAINTENANCE: &str = "sim.balsa.dev/maintenance";
/// The label of the nodes that run the DaemonSet.
pub const DAEMON_LABEL: &str = "sim.balsa.dev/daemon";
/// A pod that the user leaves alone. It stays on a lost node for the default 300 s.
pub const UNTOUCHED: &str = "untouched";
pub const BARE_PODS: usize = 2;
const PRIORITIES: [(&str, u32); 2] = [("high", 100), ("highest", 200)];

pub fn api_version(kind: &str) -> &'static str {
    match kind {
        "Deployment" | "StatefulSet" | "DaemonSet" => "apps/v1",
        "Job" | "CronJob" => "batch/v1",
        "PodDisruptionBudget" => "policy/v1",
        "PriorityClass" => "scheduling.k8s.io/v1",
        _ => "v1",
    }
}

fn object(kind: &str, app: &str, name: &str, spec: Value) -> Value {
    let namespace = if app == Theme::Tenant.app() { app } else { NAMESPACE };
    let metadata = json!({"name": name, "namespace": namespace, "labels": {"app": app}});
    json!({"apiVersion": api_version(kind), "kind": kind, "metadata": metadata, "spec": spec})
}

fn container(name: &str, millicpus: i64) -> Value {
    json!({"name": name, "image": "app:1", "resources": {"requests": {"cpu": format!("{millicpus}m")}}})
}

fn pod_spec(millicpus: i64, dice: &mut Dice) -> Value {
    let toleration =
        |key, seconds| json!({"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds});
    let mut tolerations = vec![toleration(DEDICATED, None)];
    if dice.one_in(2) {
        tolerations.push(toleration(MAINTENANCE, dice.pick(&[Some(5), Some(20), Some(60), None])));
    }
    // The others get Kubernetes' 300 s.
    if dice.one_in(2) {
        let seconds = Some(dice.pick(&[0, 10, 60]));
        tolerations
            .extend(["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"].map(|key| toleration(key, seconds)));
    }
    let mut main = container("main", millicpus);
    if dice.one_in(2) {
        main["env"] = json!([{"name": "FAKE_IGNORE_TERM", "value": "1"}]);
    }
    if dice.one_in(3) {
        main["readinessProbe"] = json!({"tcpSocket": {"port": 80}, "initialDelaySeconds": dice.below(3), "periodSeconds": 5});
    }
    let mut spec = json!({"containers": [main], "tolerations": tolerations, "automountServiceAccountToken": dice.one_in(4),
        "terminationGracePeriodSeconds": dice.pick(&[2, 5, 15])});
    if dice.one_in(6) {
        spec["initContainers"] = json!([container("init", 0)]);
    }
    spec
}

fn template(app: &str, spec: Value) -> Value {
    json!({"metadata": {"labels": {"app": app}, "annotations": {VERSION: "0"}}, "spec": spec})
}

fn replicated(kind: &str, app: &str, replicas: usize, pod: Value, dice: &mut Dice) -> Value {
    let mut spec = json!({"selector": {"matchLabels": {"app": app}}, "template": template(app, pod), "revisionHistoryLimit": 1});
    if kind != "DaemonSet" {
        spec["replicas"] = json!(replicas);
    }
    if kind == "StatefulSet" {
        spec["podManagementPolicy"] = json!(dice.pick(&["OrderedReady", "Parallel"]));
    }
    if kind == "Deployment" {
        spec["minReadySeconds"] = json!(dice.pick(&[0, 0, 3]));
        spec["strategy"] = match dice.pick(&[(1, 0), (0, 1), (2, 1), (0, 0)]) {
            (0, 0) => json!({"type": "Recreate"}),
            (surge, unavailable) => json!({"rollingUpdate": {"maxSurge": surge, "maxUnavailable": unavailable}}),
        };
    }
    object(kind, app, app, spec)
}

pub fn service(app: &str) -> Value {
    object("Service", app, app, json!({"selector": {"app": app}, "ports": [{"port": 80}]}))
}

fn claim(dice: &mut Dice) -> Value {
    let class = dice.pick(&["node-local", "node-local", "shared"]);
    json!({"storageClassName": class, "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}})
}

fn job_spec(app: &str, seconds: usize, dice: &mut Dice) -> Value {
    let mut pod = pod_spec(10, dice);
    pod["restartPolicy"] = json!(dice.pick(&["Never", "Never", "Never", "OnFailure"]));
    pod["containers"][0]["command"] = json!(["sleep", seconds.to_string()]);
    if dice.one_in(8) {
        pod["volumes"] = json!([{"name": "scratch", "ephemeral": {"volumeClaimTemplate": {"spec": claim(dice)}}}]);
    }
    json!({"template": template(app, pod), "backoffLimit": 2})
}

pub fn job(name: &str, dice: &mut Dice) -> Value {
    let app = Theme::Jobs.app();
    let mut spec = job_spec(app, dice.pick(&[1, 3, 5, 10]), dice);
    spec["completions"] = json!(1 + dice.below(4));
    spec["parallelism"] = json!(1 + dice.below(3));
    spec["completionMode"] = json!(if dice.one_in(4) { "Indexed" } else { "NonIndexed" });
    spec["ttlSecondsAfterFinished"] = json!(dice.one_in(4).then_some(5));
    object("Job", app, name, spec)
}

pub fn bare_pod(number: usize, dice: &mut Dice) -> Value {
    let app = Theme::BarePods.app();
    let mut spec = pod_spec(10, dice);
    if dice.one_in(3) {
        spec["containers"][0]["ports"] = json!([{"containerPort": 80, "hostPort": 8000}]);
    }
    object("Pod", app, &format!("{app}-{number}"), spec)
}

/// It does not fit beside a pod of [`Theme::Priorities`].
pub fn preemptor(node_millicpus: i64, dice: &mut Dice) -> Value {
    let mut spec = pod_spec(node_millicpus * dice.pick(&[50, 70]) / 100, dice);
    spec["priorityClassName"] = json!(dice.pick(&PRIORITIES).0);
    object("Pod", "urgent", &format!("urgent-{}", dice.below(2)), spec)
}

fn tolerations_of_own_taints() -> Value {
    json!([DEDICATED, MAINTENANCE].map(|key| json!({"key": key, "operator": "Exists"})))
}

pub fn untouched() -> Value {
    let spec = json!({"containers": [container("main", 0)], "tolerations": tolerations_of_own_taints()});
    let mut pod = object("Pod", UNTOUCHED, UNTOUCHED, spec);
    // Faults choose among the pods with the label `app`.
    pod["metadata"]["labels"] = json!({});
    pod
}

/// A pod for one node.
pub fn filler(node: &str, millicpus: i64) -> Value {
    let spec = json!({"containers": [container("main", millicpus)], "nodeSelector": {"kubernetes.io/hostname": node},
        "tolerations": [{"operator": "Exists"}], "automountServiceAccountToken": false});
    object("Pod", "filler", &format!("filler-{node}"), spec)
}

/// A theme's objects, in the order of their creation.
pub fn of(theme: Theme, node_millicpus: i64, dice: &mut Dice) -> Vec<Value> {
    let app = theme.app();
    let kind = &format!("{:?}", theme.kind());
    let mut pod = pod_spec(if theme == Theme::Priorities { node_millicpus * 55 / 100 } else { 10 }, dice);
    match theme {
        Theme::Web => {
            let mut unready = object("Pod", app, UNREADY, pod.clone());
            unready["spec"]["readinessGates"] = json!([{"conditionType": "balsa.dev/never"}]);
            let mut objects = vec![service(app), replicated(kind, app, 3, pod, dice)];
            objects.extend(dice.one_in(4).then_some(unready));
            objects
        }
        Theme::Database => {
            if dice.one_in(3) {
                let term = json!({"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": "kubernetes.io/hostname"});
                pod["affinity"] = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
            }
            vec![replicated(kind, app, 2, pod, dice)]
        }
        Theme::Claims => {
            pod["containers"][0]["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
            let mut set = replicated(kind, app, 2, pod, dice);
            set["spec"]["volumeClaimTemplates"] = json!([{"metadata": {"name": "data"}, "spec": claim(dice)}]);
            vec![set]
        }
        Theme::Daemons => {
            pod["tolerations"] = tolerations_of_own_taints();
            pod["nodeSelector"] = json!({DAEMON_LABEL: "true"});
            // So it also fits on a full node.
            pod["containers"][0]["resources"] = json!({});
            vec![replicated(kind, app, 0, pod, dice)]
        }
        Theme::Cron => {
            let spec = json!({"schedule": "* * * * *", "concurrencyPolicy": dice.pick(&["Allow", "Forbid", "Replace"]),
                "successfulJobsHistoryLimit": dice.below(2), "jobTemplate": {"spec": job_spec(app, dice.pick(&[1, 20, 70]), dice)}});
            vec![object(kind, app, app, spec)]
        }
        Theme::BarePods => (0..BARE_PODS).map(|number| bare_pod(number, dice)).collect(),
        Theme::Budget => {
            let spec = json!({"minAvailable": 2, "selector": {"matchLabels": {"app": app}}});
            vec![object("PodDisruptionBudget", app, app, spec), replicated(kind, app, 3, pod, dice)]
        }
        Theme::Priorities => {
            let class = |(name, value)| json!({"apiVersion": api_version("PriorityClass"), "kind": "PriorityClass", "metadata": {"name": name}, "value": value});
            PRIORITIES.map(class).into_iter().chain([replicated(kind, app, 3, pod, dice)]).collect()
        }
        Theme::Cascades => vec![service(app), replicated(kind, app, 2, pod, dice)],
        Theme::Tenant => vec![
            json!({"apiVersion": "v1", "kind": kind, "metadata": {"name": app, "labels": {"app": app}}}),
            object("ResourceQuota", app, app, json!({"hard": {"pods": "2"}})),
            replicated("Deployment", app, dice.pick(&[2, 3]), pod, dice),
        ],
        Theme::Crowd => vec![replicated(kind, app, 10, pod, dice)],
        Theme::Taints => {
            pod["tolerations"] = tolerations_of_own_taints();
            pod["tolerations"][1] =
                json!({"key": MAINTENANCE, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 10});
            vec![replicated("Deployment", "tolerant", 2, pod, dice)]
        }
        Theme::Jobs => Vec::new(),
    }
}
