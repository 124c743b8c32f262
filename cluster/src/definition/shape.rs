//! The shapes of nodes, as `node-shapes` in a cluster's record has them, and the rules for their values. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Component, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use balsa_api::kinds::pod::resources::is_extended;
use balsa_api::pod::parse_taint;
use balsa_api::quantity::Quantity;
use balsa_api::validate::text::{label_value_problems, qualified_name_problems};
use k8s_openapi::api::core::v1::Taint;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The label that `zone` sets.
pub const ZONE: &str = "topology.kubernetes.io/zone";
/// The label and the taint of kind's control-plane nodes.
pub const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";
/// The label that marks a fake node, and the key of its taint.
pub const FAKE: &str = "balsa.dev/fake";
/// A node agent would set these back.
pub const AGENT_LABELS: [&str; 5] =
    ["kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch", "beta.kubernetes.io/os", "beta.kubernetes.io/arch"];

/// By the node's name: `node1`, …
pub type Shapes = BTreeMap<String, Shape>;

/// How one node differs from a plain one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Shape {
    /// Of its Node object, in place of `node1`.
    #[serde(skip_serializing_if = "is_default")]
    pub name: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub labels: BTreeMap<String, String>,
    /// `KEY[=VALUE]:EFFECT`, as for `kubectl taint`.
    #[serde(skip_serializing_if = "is_default")]
    pub taints: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub zone: Option<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub cpus: Option<Amount>,
    #[serde(skip_serializing_if = "is_default")]
    pub memory: Option<Amount>,
    /// Extended resources, with no device behind them.
    #[serde(skip_serializing_if = "is_default")]
    pub resources: BTreeMap<String, Amount>,
    #[serde(skip_serializing_if = "is_default")]
    pub mounts: Vec<Mount>,
    #[serde(skip_serializing_if = "is_default")]
    pub ports: Vec<Port>,
    /// Its pods are reported as running, and have no containers.
    #[serde(skip_serializing_if = "is_default")]
    pub fake: bool,
}

/// A Kubernetes quantity, which a file may give as a number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Value")]
pub struct Amount(pub String);

/// A file or folder of the engine's machine that a node has at `node_path`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Mount {
    pub host_path: PathBuf,
    pub node_path: PathBuf,
    #[serde(default, skip_serializing_if = "is_default")]
    pub read_only: bool,
    #[serde(default, skip_serializing_if = "is_default")]
    pub propagation: Propagation,
}

/// As a container's `mountPropagation`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Propagation {
    #[default]
    None,
    HostToContainer,
    Bidirectional,
}

/// A port of a node that is published on the engine's machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Port {
    /// With 0 the engine chooses one at each start.
    pub host_port: u16,
    pub node_port: u16,
    #[serde(default, skip_serializing_if = "is_default")]
    pub protocol: Protocol,
    /// 127.0.0.1 if left out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub address: Option<IpAddr>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Protocol {
    #[default]
    #[serde(alias = "tcp")]
    Tcp,
    #[serde(alias = "udp")]
    Udp,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl From<Value> for Amount {
    fn from(value: Value) -> Self {
        Self(value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    }
}

impl Amount {
    fn is(&self, fits: impl Fn(Quantity) -> bool) -> bool {
        self.0.parse().is_ok_and(fits)
    }
}

impl Port {
    /// The address that it is published on.
    pub fn host_address(&self) -> IpAddr {
        self.address.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
    }

    /// `80/tcp`, as Docker names the port inside a container.
    pub fn inside(&self) -> String {
        format!("{}/{}", self.node_port, if self.protocol == Protocol::Udp { "udp" } else { "tcp" })
    }

    /// Whether the engine could not publish both.
    pub fn collides_with(&self, other: &Self) -> bool {
        let own = self.host_address();
        let others = other.host_address();
        let one_covers_all = own.is_ipv4() == others.is_ipv4() && (own.is_unspecified() || others.is_unspecified());
        let is_same_port = self.host_port != 0 && self.host_port == other.host_port && self.protocol == other.protocol;
        is_same_port && (own == others || one_covers_all)
    }

    /// Whether it competes with the cluster's own ports, which are TCP ports of 127.0.0.1.
    pub fn is_on_loopback(&self) -> bool {
        self.collides_with(&Self { host_port: self.host_port, ..Self::default() })
    }
}

/// Reads the nodes' fields one by one, so that an error names its place.
pub fn check_fields(shapes: &Value) -> Result<()> {
    for (node, shape) in shapes.as_object().into_iter().flatten() {
        let node = node.escape_debug();
        for (key, value) in shape.as_object().with_context(|| format!("{node}: expected lines such as `zone: a`"))? {
            Shape::deserialize(serde_json::json!({key: value})).with_context(|| format!("{node}: {}", key.escape_debug()))?;
        }
    }
    Ok(())
}

pub fn check_label(key: &str, value: &str) -> Result<()> {
    match [qualified_name_problems(key), label_value_problems(value)].concat().first() {
        Some(problem) => bail!("{problem}"),
        None => Ok(()),
    }
}

impl Shape {
    /// With those that follow from `zone` and `fake`.
    pub fn all_labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.labels.clone();
        labels.extend(self.zone.clone().map(|zone| (ZONE.to_owned(), zone)));
        labels.extend(self.fake.then(|| (FAKE.to_owned(), "true".to_owned())));
        labels
    }

    /// With that of a fake node, which keeps off the pods that have to run.
    pub fn taint_texts(&self) -> Vec<String> {
        self.taints.iter().cloned().chain(self.fake.then(|| format!("{FAKE}:NoSchedule"))).collect()
    }

    /// The same as the API has them.
    pub fn all_taints(&self) -> Vec<Taint> {
        self.taint_texts().iter().filter_map(|text| parse_taint(text).ok()).collect()
    }

    /// Whether it has only what `up` takes from kind's file.
    pub fn could_be_of_kind(&self) -> bool {
        let Self { labels, taints, mounts, ports, .. } = self.clone();
        *self == Self { labels, taints, mounts, ports, ..Self::default() }
    }

    /// Refuses values that cannot work.
    pub fn check(&self) -> Result<()> {
        for (key, value) in &self.labels {
            check_label(key, value).with_context(|| format!("label {key:?}: {value:?}"))?;
            ensure!(!AGENT_LABELS.contains(&key.as_str()), "label {key:?} is set by the node agent");
        }
        if let Some(zone) = &self.zone {
            ensure!(!zone.is_empty(), "zone has no value");
            check_label(ZONE, zone).with_context(|| format!("zone {zone:?}"))?;
            ensure!(self.labels.get(ZONE).is_none_or(|label| label == zone), "zone and the label {ZONE} differ");
        }
        for text in &self.taints {
            parse_taint(text).map_err(|problem| anyhow!("taint {text:?}: {problem}"))?;
        }
        let mut seen = BTreeSet::new();
        for Taint { key, effect, .. } in &self.all_taints() {
            ensure!(seen.insert(format!("{key}:{effect}")), "the taint {key}:{effect} is set twice");
        }
        ensure!(self.ports.iter().all(|port| port.node_port > 0), "node-port cannot be 0");
        ensure!(!self.fake || (self.ports.is_empty() && self.mounts.is_empty()), "a fake node has no ports or mounts");
        self.check_amounts()?;
        self.check_mounts("host-path", "node-path")
    }

    fn check_amounts(&self) -> Result<()> {
        if let Some(cpus) = &self.cpus {
            let fits = cpus.is(|amount| (100..=4_096_000).contains(&amount.millis()));
            ensure!(fits, "cpus {:?}: use a number from 0.1 to 4096, such as 2 or 500m", cpus.0);
        }
        if let Some(memory) = &self.memory {
            // The eviction threshold keeps 100Mi free.
            let fits = memory.is(|amount| (128 << 20..=1 << 50).contains(&amount.units()));
            ensure!(fits, "memory {:?}: use a quantity from 128Mi to 1Pi, such as 2Gi", memory.0);
        }
        for (name, count) in &self.resources {
            ensure!(is_extended(name), "resource {name:?}: use a name with a domain, such as nvidia.com/gpu");
            let is_whole = count.is(|amount| !amount.is_negative() && amount.millis() % 1000 == 0);
            ensure!(is_whole, "resource {name}: {:?} is not a whole number of 0 or more", count.0);
        }
        Ok(())
    }

    /// `source` and `target` are the names of the two paths in the user's file.
    pub fn check_mounts(&self, source: &str, target: &str) -> Result<()> {
        let mut seen = BTreeSet::new();
        for Mount { host_path, node_path, .. } in &self.mounts {
            for (field, path) in [(source, host_path), (target, node_path)] {
                let is_plain = path.to_str().is_some_and(|path| !path.contains(|c: char| c == ':' || c.is_control()));
                ensure!(
                    is_plain && path.is_absolute(),
                    "{field} {path:?}: use an absolute path without `:` and control characters"
                );
            }
            let goes_up = node_path.components().any(|part| part == Component::ParentDir);
            ensure!(node_path.parent().is_some() && !goes_up, "{target} {node_path:?}: use a path below /, without `..`");
            if let Ok(below) = node_path.strip_prefix("/var/lib/kubelet") {
                let is_free =
                    below.iter().next().is_some_and(|name| name != "pods" && name != "plugins" && name != "plugins_registry");
                ensure!(is_free, "{target} {node_path:?} is the node agent's own folder, and cannot be replaced");
            }
            ensure!(seen.insert(node_path), "{target} {node_path:?} is mounted twice");
        }
        Ok(())
    }
}
