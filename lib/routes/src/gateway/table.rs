//! The Gateways' part of the proxy's table. Matches and filters have the JSON form of the Gateway API.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::table::{Certificate, Route};

/// All Gateways together.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gateways {
    /// By the port on which the proxy listens.
    pub ports: BTreeMap<u16, Port>,
    /// The rules of each route, the oldest route first.
    pub routes: Vec<Vec<Rule>>,
    /// By `NAMESPACE/NAME` of the Secret.
    pub certificates: BTreeMap<String, Certificate>,
}

/// One port of one Gateway.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Port {
    /// `NAMESPACE/NAME`
    pub gateway: String,
    /// The port at the Gateway's address.
    pub number: u16,
    pub is_secure: bool,
    pub listeners: Vec<Listener>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listener {
    /// A name, a wildcard, or empty for all.
    pub hostname: String,
    /// Keys of [`Gateways::certificates`].
    pub certificates: Vec<String>,
    /// The hostnames of each attached route, by its index in [`Gateways::routes`].
    pub routes: BTreeMap<usize, Vec<String>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rule {
    /// A request has to fit one of them.
    pub matches: Vec<Match>,
    pub filters: Vec<Filter>,
    pub backends: Vec<Backend>,
    pub timeout: Option<Duration>,
    pub is_grpc: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Match {
    pub path: Comparison,
    pub method: Option<String>,
    pub headers: Vec<Comparison>,
    pub query_params: Vec<Comparison>,
}

/// A condition on the path, or on the header or query parameter `name`. The default fits every path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Comparison {
    #[serde(rename = "type")]
    pub operator: Operator,
    pub name: String,
    pub value: String,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operator {
    Exact,
    #[default]
    PathPrefix,
    RegularExpression,
    /// For a gRPC method of any service.
    Suffix,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Backend {
    pub weight: u32,
    /// Without host and path.
    pub route: Route,
    pub filters: Vec<Filter>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Filter {
    RequestHeaders(HeaderChanges),
    ResponseHeaders(HeaderChanges),
    Redirect(UrlChanges),
    Rewrite(UrlChanges),
    Cors(Cors),
    Mirror {
        route: Route,
        numerator: u32,
        denominator: u32,
    },
    /// A filter that is not supported may be one for authentication, so requests fail with this text.
    Fail(String),
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HeaderChanges {
    pub set: Vec<Header>,
    pub add: Vec<Header>,
    pub remove: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub name: String,
    pub value: String,
}

/// A redirect; or a rewrite, which has only a hostname and a path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct UrlChanges {
    pub scheme: Option<String>,
    pub hostname: Option<String>,
    pub port: Option<u16>,
    pub path: PathChange,
    pub status_code: Option<u16>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PathChange {
    pub replace_full_path: Option<String>,
    pub replace_prefix_match: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Cors {
    pub allow_origins: Vec<String>,
    pub allow_credentials: bool,
    pub allow_methods: Vec<String>,
    pub allow_headers: Vec<String>,
    pub expose_headers: Vec<String>,
    pub max_age: u32,
}
