//! The fields that rules read of the Gateway API's kinds, for which `k8s-openapi` has no types.

use serde::Deserialize;
use serde_json::Value;

/// The spec of a GatewayClass, a Gateway, a ListenerSet or a route.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Spec {
    pub controller_name: String,
    pub gateway_class_name: String,
    pub parent_ref: Option<Target>,
    pub parent_refs: Vec<Target>,
    pub hostnames: Vec<String>,
    pub rules: Vec<RouteRule>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RouteRule {
    matches: Vec<Value>,
    pub backend_refs: Vec<Target>,
}

impl RouteRule {
    /// The API server has filled in the defaults, so equal matches are equal as JSON.
    pub fn shares_match(&self, other: &Self) -> bool {
        self.matches == other.matches || self.matches.iter().any(|one| other.matches.contains(one))
    }
}

/// A reference to a parent or a backend.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Target {
    pub group: String,
    pub kind: Option<String>,
    pub namespace: Option<String>,
    pub name: String,
    pub section_name: Option<String>,
    pub port: Option<i32>,
    pub weight: Option<i32>,
}
