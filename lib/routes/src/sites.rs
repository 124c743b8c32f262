//! Which proxy serves which hosts and paths, where a cluster has Gateways or other ingress controllers. Pure.
//!
//! `balsa-controllers` writes the list into a ConfigMap, and the door shares the HTTP ports of localhost by it.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::gateway::matching::{covers, specificity};
use crate::route::{has_prefix, host_name};
use crate::table::ServicePort;

/// The ConfigMap, in the proxy's namespace.
pub const NAME: &str = "balsa-sites";
/// The list's key in it.
pub const FILE: &str = "sites.json";

/// Where connections go.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// To the ready endpoints of a Service.
    Endpoints(ServicePort),
    Address(SocketAddr),
}

/// One port of a Gateway or of an ingress controller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    pub target: Target,
    /// Hostnames, each with a path prefix.
    pub rules: BTreeSet<(String, String)>,
}

/// All sites. Of two that fit equally well the first counts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sites {
    pub http: Vec<Site>,
    pub https: Vec<Site>,
}

impl Sites {
    pub fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    /// Those of port 80 or 443.
    pub fn of_port(&self, port: u16) -> &[Site] {
        if port == 80 { &self.http } else { &self.https }
    }
}

/// The site with the best rule for a request, else the first. With TLS the path is unknown.
pub fn find<'a>(sites: &'a [Site], host: &str, path: Option<&str>) -> Option<&'a Target> {
    let host = host_name(host);
    let rank = |(hostname, prefix): &(String, String)| {
        let length = path.filter(|path| has_prefix(path, prefix)).map(|_| prefix.trim_end_matches('/').len());
        (length.is_some(), specificity(hostname), length)
    };
    let best = |site: &Site| site.rules.iter().filter(|(hostname, _)| covers(hostname, &host)).map(rank).max();
    sites.iter().min_by_key(|site| Reverse(best(site))).map(|site| &site.target)
}
