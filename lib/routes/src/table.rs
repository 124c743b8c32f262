//! What the controller tells the proxy.

use serde::{Deserialize, Serialize};

use crate::gateway::table::Gateways;

/// Name of the table's Secret, and of the proxy's other objects.
pub const NAME: &str = "balsa-ingress";
/// Where they are.
pub const NAMESPACE: &str = "kube-system";
/// The table's key in its Secret.
pub const FILE: &str = "table.json";

/// All Ingresses and Gateways together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Table {
    /// The routes. Of two that say the same the first counts.
    pub routes: Vec<Route>,
    /// `HOST:PORT` for requests that no route fits.
    pub default: Option<String>,
    /// Certificates.
    pub certificates: Vec<Certificate>,
    /// The fields above are about Ingresses.
    #[serde(default)]
    pub gateways: Gateways,
}

/// Which requests go to a backend.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// `shop.example.com`, `*.example.com`; empty for every host.
    pub host: String,
    /// `/cart`
    pub path: String,
    /// The path alone, and not what lies below it.
    pub exact: bool,
    /// `HOST:PORT`; with `service`, used only until the endpoints are known.
    pub backend: String,
    /// The Service whose ready endpoints get the requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServicePort>,
    /// The namespace of a Service of type ExternalName.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub external_namespace: String,
    /// A default backend: only for requests that fit no other route.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fallback: bool,
    /// The backend speaks HTTP/2 without TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub h2c: bool,
    /// Why there is no backend; clients get this with a 503.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

impl Route {
    /// That of its Service.
    pub fn namespace(&self) -> &str {
        let of_service = self.service.as_ref().and_then(|service| service.name.split_once('/'));
        of_service.map_or(&self.external_namespace, |(namespace, _)| namespace)
    }
}

/// One port of a Service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServicePort {
    /// `NAMESPACE/NAME`
    pub name: String,
    /// The port's name, which may be empty.
    pub port: String,
}

/// A certificate for some hosts.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// Hosts that it is shown for; none: for all that have none of their own.
    pub hosts: Vec<String>,
    /// The chain, PEM.
    pub chain: String,
    /// The key, PEM.
    pub key: String,
}

impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificate").field("hosts", &self.hosts).finish_non_exhaustive()
    }
}
