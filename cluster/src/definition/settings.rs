//! What a person can choose about a cluster: as flags, as a file for `--config`, and as the cluster's record.
//!
//! All three have the same names, and any value may be left out. The record is such a file with every value.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser as _};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::definition::components::{self, Setting};
use crate::definition::kind_file::KindFile;
use crate::definition::shape::{self, Shapes};
use crate::definition::stand_in::StandIn;

/// The format of the file.
const VERSION: u64 = 1;
/// The largest file that is read, bytes.
const MAX_SIZE: u64 = 64 << 10;

pub const MAX_NODES: u8 = 50;
pub const MAX_STORES: u8 = 5;
pub const MAX_APISERVERS: u8 = 5;
/// Of the schedulers, and of the controller managers.
pub const MAX_REPLICAS: u8 = 5;
pub const DEFAULT_REPLICAS: u8 = 2;

/// Selects a cluster and, for `up`, changes it. A flag that is left out keeps the cluster's value.
#[derive(Args, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct Settings {
    /// Name of the cluster [default: balsa].
    ///
    /// Also the name of its kubectl context, and the prefix of its containers.
    #[arg(long, env = "BALSA_CLUSTER")]
    pub cluster: Option<String>,
    /// Keep a new cluster's record, certificates and data in this empty directory, which the engine has to see [default: in the
    /// volume CLUSTER_state, with the kubeconfig in .balsa of a checkout, elsewhere in ~/.local/share/balsa/CLUSTER].
    #[arg(long, env = "BALSA_STATE_DIR")]
    pub state: Option<PathBuf>,
    /// Number of nodes, up to 50 [default: 3].
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=i64::from(MAX_NODES)))]
    pub nodes: Option<u8>,
    /// Number of store replicas: 1, 3 or 5 [default: 3].
    #[arg(long, value_parser = parse_stores)]
    pub stores: Option<u8>,
    /// Number of API servers, up to 5 [default: 2].
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=i64::from(MAX_APISERVERS)))]
    pub apiservers: Option<u8>,
    /// Number of schedulers, up to 5; one leads [default: 2].
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=i64::from(MAX_REPLICAS)))]
    pub schedulers: Option<u8>,
    /// Number of controller managers, up to 5; one leads [default: 2].
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=i64::from(MAX_REPLICAS)))]
    pub controllers: Option<u8>,
    /// Port of the first apiserver on 127.0.0.1; the second one's is 10000 higher, and so on [default: 6443, or a free one].
    #[arg(long)]
    pub api_port: Option<u16>,
    /// Port of the balancer in front of several API servers, which the kubeconfig names [default: 6442, or a free one].
    #[arg(long)]
    pub api_balancer_port: Option<u16>,
    /// Publish the apiservers on this address of the engine's machine too; 0.0.0.0 is all of them [default: 127.0.0.1].
    #[arg(long, value_name = "ADDRESS")]
    pub api_address: Option<std::net::IpAddr>,
    /// Further host names and addresses in the apiservers' certificates; comma-separated.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub api_names: Option<Vec<String>>,
    /// Client port of the first store on 127.0.0.1; the others' are 20000, 30000, … higher [default: 2379, or a free one].
    #[arg(long)]
    pub store_port: Option<u16>,
    /// Port of Ingresses and Gateways for HTTP on 127.0.0.1 [default: 8080, or a free one].
    #[arg(long)]
    pub http_port: Option<u16>,
    /// Port of Ingresses and Gateways for HTTPS on 127.0.0.1 [default: 8443, or a free one].
    #[arg(long)]
    pub https_port: Option<u16>,
    /// Port of the web page on 127.0.0.1 [default: 10270, or a free one].
    #[arg(long)]
    pub page_port: Option<u16>,
    /// Forward a TCP port on 127.0.0.1 to a Service.
    ///
    /// `5432:db:5432`, or `30080:30080` for a NodePort. The given list replaces the cluster's.
    #[arg(long, value_name = "HOST:[NAMESPACE/]SERVICE:PORT", value_delimiter = ',')]
    pub port: Option<Vec<String>>,
    /// IPv4 range of pods. A cluster keeps it until its data is deleted [default: 10.244.0.0/16].
    #[arg(long, value_name = "CIDR")]
    pub pod_cidr: Option<String>,
    /// IPv4 range of Services. A cluster keeps it until its data is deleted [default: 10.96.0.0/16].
    #[arg(long, value_name = "CIDR")]
    pub service_cidr: Option<String>,
    /// IPv4 range of the Docker network, for nodes and load balancers [default: 172.16.213.0/24, or a free one].
    #[arg(long, value_name = "CIDR")]
    pub node_cidr: Option<String>,
    /// Memory limit for the pods of each node, or of one: `1Gi`, `node2=512Mi`. Lets you test memory pressure
    /// without exhausting the host [default: the host's memory].
    #[arg(long, value_name = "[NODE=]AMOUNT", value_delimiter = ',')]
    pub node_memory: Option<Vec<String>>,
    /// Only in a file: names, labels, taints, sizes, mounts and ports by node. The map that is given replaces the cluster's.
    #[arg(skip)]
    pub node_shapes: Option<Shapes>,
    /// Give each node files of its own: a hostPath is private to its node, and is deleted by `down --wipe`.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub private_files: Option<bool>,
    /// Disable the built-in pod network. Nodes are not Ready until you install another, so `up` does not wait for that.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub no_pod_network: Option<bool>,
    /// Disable the built-in load balancer, to use another such as MetalLB.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub no_load_balancer: Option<bool>,
    /// Disable the built-in controller of Ingresses and Gateways, to use another such as ingress-nginx or Traefik.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub no_ingress: Option<bool>,
    /// Use a custom pod network: every node gets the CNI configuration in DIR and the plugins in DIR/bin. DIR may be
    /// empty if a DaemonSet installs them, as Flannel's does.
    #[arg(long, value_name = "DIR", value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub cni_conf: Option<PathBuf>,
    /// Give nodes, pods and Services IPv6 addresses too. A cluster keeps this choice until its data is deleted.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub dual_stack: Option<bool>,
    /// Disable the observer, which records the history for `story`, `at` and `diff`.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub no_observer: Option<bool>,
    /// Disable the web page, which shows the cluster and injects faults. --no-observer does so too.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub no_page: Option<bool>,
    /// Let the observer record the values of Secrets in clear text, which `at -- helm list` needs.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub keep_secrets: Option<bool>,
    /// Put the stores on disks that `fault power-loss` can cut. A cluster keeps them until its data is deleted.
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub chaos_disks: Option<bool>,
    /// Send traces of pods by OTLP over gRPC to this address, which has to be reachable from containers: http://HOST:4317.
    #[arg(long, value_name = "URL")]
    pub otlp_endpoint: Option<String>,
    /// Run this etcd program in place of Balsa's store: static, 3.5 or newer. A cluster keeps this choice until its data is deleted.
    #[arg(long, value_name = "PROGRAM", env = "BALSA_ETCD")]
    pub etcd: Option<PathBuf>,
    /// Pass a flag to store, apiserver, scheduler, controllers, observer, nodeagent or one node: `node2.max-pods=50`. May be
    /// repeated. A file that it names is copied into the cluster; an empty value removes the setting.
    #[arg(long, value_name = "COMPONENT.FLAG=VALUE")]
    #[serde(with = "components::by_component")]
    pub set: Option<Vec<Setting>>,
    /// Only in a file: the folder of the engine's machine that gets the audit log, in place of the cluster's state.
    #[arg(skip)]
    pub audit_folder: Option<PathBuf>,
    /// Set if these are from kind's file. That has no way to remove a flag, so `set` then replaces the cluster's list.
    #[arg(skip)]
    #[serde(skip)]
    pub kind_file: Option<KindFile>,
    /// Set in a cluster that `kind create cluster` has made.
    #[arg(skip)]
    pub stand_in: Option<StandIn>,
    /// Create a cluster that other machines can join, at this IPv4 address of this machine.
    #[arg(long, value_name = "ADDRESS")]
    pub advertise: Option<std::net::Ipv4Addr>,
    /// With --advertise: the name of this machine's node [default: the host name].
    #[arg(long, value_name = "NAME")]
    pub node_name: Option<String>,
    /// With --advertise: use this etcd cluster in place of Balsa's store; comma-separated.
    #[arg(long, value_name = "https://HOST:PORT", value_delimiter = ',')]
    pub store_endpoints: Option<Vec<String>>,
    /// By service, the ports that do not follow from `api_port` and `store_port`. Compose cannot add, so it has a variable for each.
    #[arg(skip)]
    pub moved_ports: Option<BTreeMap<String, u16>>,
    #[arg(skip)]
    pub membership: Option<crate::definition::machine::Membership>,
}

/// Accepts the numbers of stores that a cluster can have.
pub fn parse_stores(text: &str) -> Result<u8, String> {
    match text {
        "1" => Ok(1),
        "3" => Ok(3),
        "5" => Ok(5),
        _ => Err("must be 1, 3 or 5: an even number of replicas adds no fault tolerance".to_owned()),
    }
}

/// The content of a config file.
pub fn read_limited(file: impl Read) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    file.take(MAX_SIZE + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= MAX_SIZE, "larger than {} KiB", MAX_SIZE >> 10);
    Ok(bytes)
}

impl Settings {
    /// These values, and `other`'s where they are left out.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        Self {
            cluster: self.cluster.or(other.cluster),
            state: self.state.or(other.state),
            nodes: self.nodes.or(other.nodes),
            stores: self.stores.or(other.stores),
            apiservers: self.apiservers.or(other.apiservers),
            schedulers: self.schedulers.or(other.schedulers),
            controllers: self.controllers.or(other.controllers),
            api_port: self.api_port.or(other.api_port),
            api_balancer_port: self.api_balancer_port.or(other.api_balancer_port),
            api_address: self.api_address.or(other.api_address),
            api_names: self.api_names.or(other.api_names),
            store_port: self.store_port.or(other.store_port),
            http_port: self.http_port.or(other.http_port),
            https_port: self.https_port.or(other.https_port),
            page_port: self.page_port.or(other.page_port),
            port: self.port.or(other.port),
            pod_cidr: self.pod_cidr.or(other.pod_cidr),
            service_cidr: self.service_cidr.or(other.service_cidr),
            node_cidr: self.node_cidr.or(other.node_cidr),
            node_memory: self.node_memory.or(other.node_memory),
            node_shapes: self.node_shapes.or(other.node_shapes),
            private_files: self.private_files.or(other.private_files),
            no_pod_network: self.no_pod_network.or(other.no_pod_network),
            no_load_balancer: self.no_load_balancer.or(other.no_load_balancer),
            no_ingress: self.no_ingress.or(other.no_ingress),
            cni_conf: self.cni_conf.or(other.cni_conf),
            dual_stack: self.dual_stack.or(other.dual_stack),
            no_observer: self.no_observer.or(other.no_observer),
            no_page: self.no_page.or(other.no_page),
            keep_secrets: self.keep_secrets.or(other.keep_secrets),
            chaos_disks: self.chaos_disks.or(other.chaos_disks),
            otlp_endpoint: self.otlp_endpoint.or(other.otlp_endpoint),
            etcd: self.etcd.or(other.etcd),
            set: components::merge(self.set, other.set.filter(|_| self.kind_file.is_none())),
            audit_folder: self.audit_folder.or_else(|| other.audit_folder.filter(|_| self.kind_file.is_none())),
            kind_file: self.kind_file.or(other.kind_file),
            stand_in: self.stand_in.or(other.stand_in),
            advertise: self.advertise.or(other.advertise),
            node_name: self.node_name.or(other.node_name),
            store_endpoints: self.store_endpoints.or(other.store_endpoints),
            moved_ports: self.moved_ports.or(other.moved_ports),
            membership: self.membership.or(other.membership),
        }
    }

    /// Mounts go into a node's own files, and a pod network is installed there.
    pub fn needs_private_files(&self) -> bool {
        self.no_pod_network == Some(true) || self.node_shapes.iter().flatten().any(|(_, shape)| !shape.mounts.is_empty())
    }

    /// With relative paths taken from `base`. An empty path unsets a value, and stays.
    #[must_use]
    pub fn relative_to(mut self, base: &Path) -> Self {
        self.set.iter_mut().flatten().for_each(|setting| setting.make_absolute(base));
        // An absolute one stays as it is: it is a path of the engine's machine, where links may differ.
        let mounts = self.node_shapes.iter_mut().flatten().flat_map(|(_, shape)| &mut shape.mounts);
        let mounted = mounts.map(|mount| &mut mount.host_path).filter(|path| path.is_relative());
        for path in
            [&mut self.state, &mut self.cni_conf, &mut self.etcd, &mut self.audit_folder].into_iter().flatten().chain(mounted)
        {
            if !path.as_os_str().is_empty() {
                *path = crate::support::files::resolve(&base.join(&*path));
            }
        }
        self
    }

    /// Reads a file; paths in it are relative to its folder.
    pub fn read(path: &Path) -> Result<Self> {
        let read = || {
            let bytes = read_limited(File::open(path)?)?;
            let absolute = std::path::absolute(path)?;
            anyhow::Ok(Self::parse(&bytes)?.relative_to(absolute.parent().unwrap_or(&absolute)))
        };
        read().with_context(|| path.display().to_string())
    }

    /// From YAML or JSON, in any encoding that kubectl reads.
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let decoded = balsa_api::decode::yaml(bytes).map_err(|error| anyhow!("{}", error.escape_debug()))?;
        if let Some(key) = decoded.duplicates.first() {
            bail!("{key:?} is set twice");
        }
        let Value::Object(mut fields) = decoded.value else {
            bail!("expected `version: {VERSION}` and lines such as `nodes: 3`")
        };
        match fields.remove("version").map(|version| version.as_u64().ok_or(version)) {
            Some(Ok(VERSION)) => {}
            Some(Ok(later)) if later > VERSION => bail!("version {later} is of a later Balsa; this one reads version {VERSION}"),
            Some(Err(other)) => bail!("version: {other} is not the number {VERSION}"),
            _ => bail!("the line `version: {VERSION}` is missing"),
        }
        let known = Self::default().fields();
        let mut settings = Self::default();
        // One by one, so that an error names its field.
        for (key, value) in fields {
            let names = known.keys().map(String::as_str);
            ensure!(known.contains_key(&key), "unknown field {key:?}; the fields are {}", names.collect::<Vec<_>>().join(", "));
            let value = match (key.as_str(), value) {
                ("api-names" | "node-memory" | "port" | "store-endpoints", Value::String(list)) => list.split(',').collect(),
                ("cluster", Value::Number(_) | Value::Bool(_)) => bail!("cluster: put this name in quotes"),
                // The last entry was deleted.
                ("node-shapes", Value::Null) => json!({}),
                ("node-shapes", shapes) => {
                    shape::check_fields(&shapes).context("node-shapes")?;
                    shapes
                }
                // It would select the default cluster.
                ("cluster" | "state", value) if value.is_null() || value == "" => bail!("{key} has no value"),
                (_, value) => value,
            };
            settings = settings.or(serde_json::from_value(json!({&key: value})).context(key)?);
        }
        Ok(settings)
    }

    /// Every value by its flag's name; null where it is left out.
    pub fn fields(&self) -> Map<String, Value> {
        match serde_json::to_value(self) {
            Ok(Value::Object(fields)) => fields,
            _ => Map::new(),
        }
    }

    /// As a file.
    pub fn to_yaml(&self) -> Result<String> {
        let mut fields = self.fields();
        ensure!(!fields.is_empty(), "a path is not valid UTF-8");
        fields.retain(|_, value| !value.is_null());
        // Last, so that a truncated file is refused.
        fields.insert("version".to_owned(), VERSION.into());
        let text = balsa_api::decode::to_yaml(&Value::Object(fields)).context("cannot write YAML")?;
        ensure!(text.len() as u64 <= MAX_SIZE, "the cluster's record would be larger than {} KiB", MAX_SIZE >> 10);
        Ok(text)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::definition::layout::Layout;

    #[test]
    fn files_are_read_however_they_were_saved() {
        let text = "version: 1\ncluster: \"2026\"\nnodes: 2\nnode-memory: 1Gi,node2=512Mi\nno-observer: yes\n";
        let expected = Settings {
            cluster: Some("2026".into()),
            nodes: Some(2),
            node_memory: Some(vec!["1Gi".into(), "node2=512Mi".into()]),
            no_observer: Some(true),
            ..Settings::default()
        };
        let utf16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for bytes in [text.into(), windows.into_bytes(), utf16, expected.to_yaml().unwrap().into_bytes()] {
            assert_eq!(Settings::parse(&bytes).unwrap(), expected);
        }
    }

    #[test]
    fn errors_name_their_cause() {
        for (text, cause) in [
            ("", "expected `version: 1`"),
            ("nodes: 2", "`version: 1` is missing"),
            ("version: 2\nshards: 4", "version 2 is of a later Balsa"),
            ("version: 1\napiPort: 1", "unknown field \"apiPort\"; the fields are advertise, api-address, "),
            ("version: 1\nnodes: 1\nnodes: 2", "\"nodes\" is set twice"),
            ("version: 1\nnodes: many", "nodes: invalid type"),
            ("version: 1\ncluster: 1e3", "put this name in quotes"),
            ("version: 1\ncluster:", "cluster has no value"),
            ("version: '1'", "is not the number 1"),
            ("version: 1\nnodes: [", "line 3"),
        ] {
            let error = format!("{:#}", Settings::parse(text.as_bytes()).unwrap_err());
            assert!(error.contains(cause), "{text:?}: {error}");
        }
        assert!(format!("{:#}", Settings::read(Path::new("/dev/zero")).unwrap_err()).contains("larger than 64 KiB"));
    }

    proptest! {
        #[test]
        fn a_truncated_record_is_refused(cut in 1_usize..200) {
            let text = Layout::default().settings().to_yaml().unwrap();
            let kept = text.trim_end().len().saturating_sub(cut);
            prop_assert!(Settings::parse(&text.as_bytes()[..kept]).is_err());
        }

        #[test]
        fn any_name_is_read_back(name in "[a-z0-9-]{1,6}|null|true|no|1e3|0x1f") {
            let settings = Settings { cluster: Some(name), ..Settings::default() };
            prop_assert_eq!(Settings::parse(settings.to_yaml().unwrap().as_bytes()).unwrap(), settings);
        }
    }
}
