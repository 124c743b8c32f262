//! What runs the proxy. Pure.

use balsa_ingress::table::Table;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use super::plan::CONTROLLER;

/// Name of the Deployment, the Service and the Secret.
pub const NAME: &str = "balsa-ingress";
/// Where they are.
pub const NAMESPACE: &str = "kube-system";
/// On the proxy's pods: the table that they should have. A change of it makes node agents refresh the volume at once.
pub const FINGERPRINT: &str = "balsa.dev/ingress-table";
/// The table in the Secret.
const FILE: &str = "table.json";
/// The image, which `balsa up` makes.
const IMAGE: &str = "balsa/ingress:1";

/// The class of Ingresses that name none.
pub fn class() -> Value {
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
        "metadata": {"name": "balsa", "annotations": {"ingressclass.kubernetes.io/is-default-class": "true"}},
        "spec": {"controller": CONTROLLER},
    })
}

/// What tells one table from another.
pub fn fingerprint(table: &Table) -> String {
    let digest = Sha256::digest(serde_json::to_vec(table).unwrap_or_default());
    digest.iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

fn metadata() -> Value {
    json!({"name": NAME, "namespace": NAMESPACE, "labels": {"app": NAME}})
}

/// The table for the proxy.
pub fn secret(table: &Table) -> Value {
    let text = serde_json::to_string(table).unwrap_or_default();
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata(), "stringData": {FILE: text}})
}

/// The address from outside.
pub fn service() -> Value {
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

/// The proxy.
pub fn deployment() -> Value {
    let ports = json!([{"name": "http", "containerPort": 8080}, {"name": "https", "containerPort": 8443}]);
    let container = json!({
        "name": "proxy", "image": IMAGE, "imagePullPolicy": "Never", "args": [format!("--table=/table/{FILE}")],
        "ports": ports, "volumeMounts": [{"name": "table", "mountPath": "/table"}],
        "readinessProbe": {"tcpSocket": {"port": "http"}, "periodSeconds": 2},
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
        "securityContext": {"runAsNonRoot": true, "runAsUser": 65534, "allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
    });
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata(),
        "spec": {
            "selector": {"matchLabels": {"app": NAME}},
            "template": {
                "metadata": {"labels": {"app": NAME}},
                "spec": {
                    "containers": [container], "volumes": [{"name": "table", "secret": {"secretName": NAME}}],
                    "automountServiceAccountToken": false, "priorityClassName": "system-cluster-critical",
                    "terminationGracePeriodSeconds": 5,
                },
            },
        },
    })
}
