//! What runs the proxy. Pure.

use balsa_routes::table::{FILE, NAME, NAMESPACE, Table};
use serde_json::{Value, json};

use super::plan::{CONTROLLER, DEFAULT_CLASS};

/// The image, which `balsa up` makes.
const IMAGE: &str = "balsa/ingress:1";

/// The class of Ingresses that name none.
pub fn class() -> Value {
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
        "metadata": {"name": "balsa", "annotations": {DEFAULT_CLASS: "true"}},
        "spec": {"controller": CONTROLLER},
    })
}

fn metadata() -> Value {
    json!({"name": NAME, "namespace": NAMESPACE, "labels": {"app": NAME}})
}

/// The table for the proxy.
pub fn secret(table: &Table) -> Value {
    let text = serde_json::to_string(table).unwrap_or_default();
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata(), "stringData": {FILE: text}})
}

/// The objects besides the Secret, each with its API group and plural. The Service comes last.
pub fn others(keeps_outcomes: bool) -> [(&'static str, &'static str, Value); 7] {
    const RBAC: &str = "rbac.authorization.k8s.io";
    let object = |kind: &str, mut rest: Value| {
        rest["apiVersion"] = format!("{RBAC}/v1").into();
        rest["kind"] = kind.into();
        rest["metadata"] = if kind.starts_with("Cluster") { json!({"name": NAME}) } else { metadata() };
        rest
    };
    let role = |kind: &str, group: &str, resource: &str, names: &[&str]| {
        object(
            kind,
            json!({"rules": [{"apiGroups": [group], "resources": [resource], "resourceNames": names, "verbs": ["list", "watch"]}]}),
        )
    };
    let binding = |role: &str| {
        let subjects = json!([{"kind": "ServiceAccount", "name": NAME, "namespace": NAMESPACE}]);
        object(
            &format!("{role}Binding"),
            json!({"roleRef": {"apiGroup": RBAC, "kind": role, "name": NAME}, "subjects": subjects}),
        )
    };
    [
        ("", "serviceaccounts", json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata()})),
        (RBAC, "roles", role("Role", "", "secrets", &[NAME])),
        (RBAC, "rolebindings", binding("Role")),
        (RBAC, "clusterroles", role("ClusterRole", "discovery.k8s.io", "endpointslices", &[])),
        (RBAC, "clusterrolebindings", binding("ClusterRole")),
        ("apps", "deployments", deployment(keeps_outcomes)),
        ("", "services", service()),
    ]
}

/// The address from outside.
fn service() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": metadata(),
        "spec": {
            "type": "LoadBalancer", "selector": {"app": NAME},
            // Clients keep their addresses.
            "externalTrafficPolicy": "Local",
            "ports": [{"name": "http", "port": 80, "targetPort": "http"}, {"name": "https", "port": 443, "targetPort": "https"}],
        },
    })
}

/// Where the proxy reports its responses to the node agent.
const OUTCOMES_PORT: &str = "8079";

/// The proxy.
fn deployment(keeps_outcomes: bool) -> Value {
    let mut args = vec![format!("--table=/table/{FILE}"), format!("--watch={NAMESPACE}/{NAME}")];
    args.extend(keeps_outcomes.then(|| format!("--outcomes-port={OUTCOMES_PORT}")));
    let ports = json!([{"name": "http", "containerPort": 8080}, {"name": "https", "containerPort": 8443}]);
    let container = json!({
        "name": "proxy", "image": IMAGE, "imagePullPolicy": "Never",
        "args": args,
        "ports": ports, "volumeMounts": [{"name": "table", "mountPath": "/table"}],
        "readinessProbe": {"tcpSocket": {"port": "http"}, "periodSeconds": 2},
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "512Mi"}},
        "securityContext": {"runAsNonRoot": true, "runAsUser": 65534, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    });
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata(),
        "spec": {
            "selector": {"matchLabels": {"app": NAME}},
            "template": {
                // A new number replaces the pod of an earlier version, which would ignore parts of the table.
                "metadata": {"labels": {"app": NAME}, "annotations": {"balsa.dev/table-version": "3", balsa_outcomes::PORT_ANNOTATION: OUTCOMES_PORT}},
                "spec": {
                    "containers": [container], "volumes": [{"name": "table", "secret": {"secretName": NAME}}],
                    "serviceAccountName": NAME, "automountServiceAccountToken": true, "priorityClassName": "system-cluster-critical",
                    "terminationGracePeriodSeconds": 5,
                },
            },
        },
    })
}
