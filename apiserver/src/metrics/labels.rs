//! The labels of a request, as Kubernetes has them. Each value is a constant or names something that is served, so a client
//! cannot make up series. Pure.

use balsa_api::kind::Kind;
use prometheus_client::encoding::EncodeLabelSet;

use crate::authz::rbac::Attributes;

/// The paths that get series of their own, with the path as the subresource.
const PATHS: [&str; 9] = ["/api", "/apis", "/healthz", "/livez", "/metrics", "/openapi/v2", "/openapi/v3", "/readyz", "/version"];
/// Subresources that lead to a stream.
const CONNECT: [&str; 5] = ["attach", "exec", "log", "portforward", "proxy"];

/// What tells the series of requests apart.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, EncodeLabelSet)]
pub struct Labels {
    component: &'static str,
    /// API group.
    pub group: String,
    /// Empty for a resource that is unknown, or that an aggregated server has.
    pub resource: String,
    scope: &'static str,
    subresource: &'static str,
    verb: &'static str,
    /// Empty for a request about nothing that is served.
    pub version: String,
}

/// What is served at the group, version and resource of a request.
pub enum Served<'a> {
    /// A kind of this server.
    Kind(&'a dyn Kind),
    /// The group and version; only their server knows which resources exist.
    Version,
    /// Nothing.
    Nothing,
}

impl Labels {
    /// `applies`: the request's body is a server-side apply.
    pub fn of(asked: &Attributes, applies: bool, served: &Served<'_>) -> Self {
        let mut labels = Self { scope: scope(asked), ..Self::default() };
        match served {
            Served::Kind(kind) => {
                (labels.component, labels.resource) = ("apiserver", asked.resource.clone());
                labels.subresource =
                    kind.subresources().iter().map(|known| known.name).find(|name| *name == asked.subresource).unwrap_or("");
            }
            Served::Version => labels.component = "aggregator",
            Served::Nothing => labels.subresource = PATHS.into_iter().find(|path| *path == asked.path).unwrap_or(""),
        }
        if !matches!(served, Served::Nothing) {
            (labels.group, labels.version) = (asked.group.clone(), asked.version.clone());
        }
        labels.verb = if CONNECT.contains(&labels.subresource) { "CONNECT" } else { verb(&asked.verb, applies) };
        labels
    }
}

/// From a verb of authorization, which for a path is the method.
fn verb(verb: &str, applies: bool) -> &'static str {
    match verb {
        "get" | "head" => "GET",
        "list" => "LIST",
        "watch" => "WATCH",
        "create" | "post" => "POST",
        "update" | "put" => "PUT",
        "patch" if applies => "APPLY",
        "patch" => "PATCH",
        "delete" | "deletecollection" => "DELETE",
        _ => "other",
    }
}

fn scope(asked: &Attributes) -> &'static str {
    if asked.resource.is_empty() {
        ""
    } else if !asked.name.is_empty() || asked.verb == "create" {
        "resource"
    } else if asked.namespace.is_empty() {
        "cluster"
    } else {
        "namespace"
    }
}
