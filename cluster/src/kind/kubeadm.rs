//! The patched kubeadm documents as flags of the components, and as labels and taints of nodes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::json;

use super::nodes::{Node, through};
use super::tree::{Content, Item};
use super::{ReadFiles, Translation};
use crate::definition::components::translate::{self, Problem};
use crate::definition::components::{
    ADMISSION, APISERVER, AUDIT_LOG, CONTROLLERS, FILE_FLAGS, NODEAGENT, SCHEDULER, STORE, Setting,
};
use crate::definition::layout::shapes::is_server_name;

const NO_EQUAL: &str = "ignored: Balsa has no such setting";

/// The kinds that `kubeadm init` reads, on the first control-plane node. The other nodes read only [`JOIN`].
const INIT: [&str; 4] = ["InitConfiguration", "ClusterConfiguration", "KubeletConfiguration", "KubeProxyConfiguration"];
const JOIN: &str = "JoinConfiguration";

/// The fields of a KubeletConfiguration that are handled as the kubelet's flags.
const KUBELET_FLAGS: [(&str, &str); 14] = [
    ("authentication/anonymous/enabled", "anonymous-auth"),
    ("authentication/webhook/enabled", "authentication-token-webhook"),
    ("authorization/mode", "authorization-mode"),
    ("cgroupDriver", "cgroup-driver"),
    ("clusterDNS", "cluster-dns"),
    ("clusterDomain", "cluster-domain"),
    ("failCgroupV1", "fail-cgroupv1"),
    ("failSwapOn", "fail-swap-on"),
    ("kubeAPIBurst", "kube-api-burst"),
    ("kubeAPIQPS", "kube-api-qps"),
    ("readOnlyPort", "read-only-port"),
    ("registryPullQPS", "registry-qps"),
    ("serverTLSBootstrap", "rotate-server-certificates"),
    ("staticPodPath", "pod-manifest-path"),
];

fn add_taint(node: &mut Node, taint: &str, cause: &Item) -> Result<()> {
    let taint = taint.trim().replace("=:", ":");
    if !node.shape.taints.contains(&taint) {
        node.shape.taints.push(taint);
    }
    node.check(cause)
}

fn add_taints(node: &mut Node, taints: &Item) -> Result<()> {
    for mut taint in taints.list()? {
        let key = taint.take("key");
        let text = format!("{}={}:{}", key.required()?, taint.take("value").text()?, taint.take("effect").required()?);
        add_taint(node, &text, &taint)?;
        taint.finish()?;
    }
    Ok(())
}

/// The node's path for a path of a component's container. `volumes` has those of `extraVolumes`.
fn on_node(volumes: &BTreeMap<PathBuf, PathBuf>, path: &Path) -> PathBuf {
    // kubeadm mounts some of the node's folders at their own paths.
    through(volumes, path).unwrap_or_else(|| path.to_owned())
}

/// The same on this computer.
fn on_host(node: &Node, volumes: &BTreeMap<PathBuf, PathBuf>, path: &Path) -> Result<PathBuf> {
    let path = on_node(volumes, path);
    node.host_path(&path).with_context(|| format!("no entry of the extraMounts of {} provides {path:?}", node.shown_name()))
}

impl Translation {
    /// Moves a value that a patch has set to the field of `networking` that it overrides. It keeps its own name.
    fn move_to(&mut self, networking: &mut Item, field: &str, value: Item) -> Result<()> {
        if !value.is_set() {
            return Ok(());
        }
        let replaced = networking.take(field);
        let lost = Vec::from_iter(replaced.text()?.split_terminator(',').map(str::trim));
        let kept = Vec::from_iter(value.text()?.split(',').map(str::trim));
        for part in lost.into_iter().filter(|part| !kept.contains(part)) {
            self.warn(&replaced, format!("{part} is not used, because {} on line {} replaces it", value.name, value.line));
        }
        let fields = Content::Map([(field.to_owned(), value)].into());
        networking.merge(networking.beside("networking", fields), &|_| false);
        Ok(())
    }

    pub(super) fn kubeadm(&mut self, nodes: &mut [Node], networking: &mut Item, read: ReadFiles) -> Result<()> {
        let first = nodes.iter().position(|node| node.is_control_plane).unwrap_or_default();
        self.note_unread(nodes, first)?;
        let [mut init, cluster, mut kubelet, mut proxy] = INIT.map(|kind| nodes[first].documents.take(kind));
        self.move_to(networking, "kubeProxyMode", proxy.take("mode"))?;
        self.switches("feature-gates", &proxy.take("featureGates"))?;
        self.warn_of_rest(proxy, "ignored: there is no kube-proxy; the node agent routes Services");
        for phase in init.take("skipPhases").list()? {
            match phase.text()? {
                "preflight" => {}
                "addon/kube-proxy" => {
                    self.move_to(networking, "kubeProxyMode", phase.beside("skipPhases", Content::text("none")))?
                }
                "addon/coredns" => self.flag(NODEAGENT, "dns-elsewhere", "true", &phase),
                other => self.warn(&phase, format!("ignored: Balsa has no phase {other}")),
            }
        }
        self.cluster_configuration(cluster, &nodes[first], networking, read)?;
        let taints = kubelet.take("registerWithTaints");
        self.kubelet_configuration(kubelet)?;
        for (index, node) in nodes.iter_mut().enumerate() {
            let document = if index == first { init.clone() } else { node.documents.take(JOIN) };
            self.registration(node, document)?;
            add_taints(node, &taints)?;
        }
        Ok(())
    }

    /// Patches that have no effect in kind either.
    fn note_unread(&mut self, nodes: &[Node], first: usize) -> Result<()> {
        for document in nodes[first].documents.entries()? {
            if document.name != JOIN && !INIT.contains(&document.name.as_str()) {
                self.note(&document, "ignored, as in kind: kubeadm has no such document");
            }
        }
        for (index, node) in nodes.iter().enumerate() {
            for document in node.own_documents.entries()? {
                if index == first && document.name == JOIN {
                    self.note(&document, "ignored, as in kind: the first control-plane node reads InitConfiguration");
                } else if index != first && document.name != JOIN {
                    self.note(&document, format!("ignored, as in kind: a node that joins reads only {JOIN}"));
                }
            }
        }
        Ok(())
    }

    fn note_needless(&mut self, field: &Item, reason: &str) {
        if field.is_set() {
            self.note(field, format!("not needed: {reason}"));
        }
    }

    /// Passes a flag on, or says why not.
    pub(super) fn flag(&mut self, component: &str, flag: &str, value: &str, cause: &Item) {
        match (flag, value) {
            _ if format!("{component}.{flag}=").parse::<Setting>().is_err() || flag.contains('=') => {
                return self.warn(cause, "ignored: this is not the name of a flag");
            }
            ("rotate-server-certificates", "true") => {
                return self
                    .note(cause, "the cluster's CA has signed the nodes' certificates, so there is no request to approve");
            }
            ("cgroup-driver", "systemd") => return self.note(cause, "this is kind's default; Balsa uses the Docker Engine's"),
            _ => {}
        }
        if ["feature-gates", "runtime-config"].contains(&flag)
            && let Ok(entries) = cause.pairs()
            && self.switches(flag, &cause.beside(flag, Content::map(entries))).is_ok()
        {
            return;
        }
        let translate::Translation { setting, problems } = translate::flag(component, flag, value);
        if problems.is_empty() && component != APISERVER && flag == "bind-address" {
            self.note(cause, format!("pods reach the metrics at the host {component}1, not at a node's address"));
        }
        if let Some(setting) = setting {
            self.set(setting, cause);
        }
        if flag.ends_with("-admission-plugins") {
            return self.warn_of_plug_ins(component, flag, value, cause);
        }
        for problem in problems {
            match problem {
                Problem::NoEffect(reason) | Problem::Refused(reason) => self.warn(cause, format!("ignored: {reason}")),
                Problem::Unknown(_) => self.warn(cause, NO_EQUAL),
            }
        }
    }

    fn warn_of_plug_ins(&mut self, component: &str, flag: &str, list: &str, cause: &Item) {
        for plug_in in list.split(',').filter(|plug_in| !translate::flag(component, flag, plug_in).problems.is_empty()) {
            let setting = cause.beside(&format!("{flag}: {}", plug_in.trim()), Content::Null);
            self.warn(&setting, "ignored: Balsa lacks this plug-in, or cannot switch it");
        }
    }

    /// A map of feature gates or APIs.
    pub(super) fn switches(&mut self, flag: &str, map: &Item) -> Result<()> {
        for entry in map.entries()? {
            // An API without a value is switched on.
            let is_on = entry.is_true()? || (flag == "runtime-config" && entry.text()?.is_empty());
            let check = if flag == "runtime-config" { translate::runtime_config } else { translate::feature_gate };
            if let Err(reason) = check(&entry.name, is_on) {
                self.warn(
                    &entry.beside(&format!("{}.{}", map.name, entry.name), Content::Null),
                    format!("ignored: this {reason}"),
                );
            }
        }
        Ok(())
    }

    fn cluster_configuration(&mut self, mut cluster: Item, node: &Node, networking: &mut Item, read: ReadFiles) -> Result<()> {
        self.move_to(networking, "podSubnet", cluster.take("networking/podSubnet"))?;
        self.move_to(networking, "serviceSubnet", cluster.take("networking/serviceSubnet"))?;
        self.move_to(networking, "podSubnet", cluster.take("controllerManager/extraArgs/cluster-cidr"))?;
        self.move_to(networking, "serviceSubnet", cluster.take("apiServer/extraArgs/service-cluster-ip-range"))?;
        self.version(&cluster.take("kubernetesVersion"))?;
        let mut names = Vec::new();
        for item in cluster.take("apiServer/certSANs").list()? {
            let name = item.text()?.to_owned();
            if is_server_name(&name) {
                names.push(name);
            } else {
                let setting = item.beside(&format!("certSANs: {name:?}"), Content::Null);
                self.warn(&setting, "ignored: use an IP address, or a host name without `*`");
            }
        }
        let domain = cluster.take("networking/dnsDomain");
        if !["", "cluster.local"].contains(&domain.text()?) {
            let name = format!("kubernetes.default.svc.{}", domain.text()?);
            self.flag(NODEAGENT, "cluster-domain", domain.text()?, &domain);
            self.flag(APISERVER, "service-account-issuer", &format!("https://{name}"), &domain);
            names.push(name);
        }
        self.settings.api_names = Some(names);
        for path in ["imageRepository", "dns/imageRepository", "etcd/local/imageRepository"] {
            self.note_needless(&cluster.take(path), "Balsa pulls no images for its own services");
        }
        for (path, component) in
            [("apiServer", APISERVER), ("controllerManager", CONTROLLERS), ("scheduler", SCHEDULER), ("etcd/local", STORE)]
        {
            let mut volumes = BTreeMap::new();
            for mut volume in cluster.take(&format!("{path}/extraVolumes")).list()? {
                volumes.insert(volume.take("mountPath").required()?.into(), volume.take("hostPath").required()?.into());
                // The files are copied, so it does not matter how they would be mounted.
                for field in ["name", "readOnly", "pathType"] {
                    volume.take(field);
                }
                self.warn_of_rest(volume, NO_EQUAL);
            }
            let mut arguments = cluster.take(&format!("{path}/extraArgs"));
            if component == APISERVER {
                let admission = arguments.take(ADMISSION);
                if !admission.text()?.is_empty() {
                    self.admission(&admission, &|path| on_host(node, &volumes, path), read)?;
                }
            }
            self.arguments(component, &arguments, node, &volumes)?;
        }
        self.warn_of_rest(cluster, NO_EQUAL);
        Ok(())
    }

    /// `volumes` has the node's path for each path of the component's container.
    fn arguments(&mut self, component: &str, arguments: &Item, node: &Node, volumes: &BTreeMap<PathBuf, PathBuf>) -> Result<()> {
        for argument in arguments.entries()?.into_iter().filter(Item::is_set) {
            let flag = argument.name.as_str();
            let mut value = argument.text()?.to_owned();
            if FILE_FLAGS.contains(&flag) && !value.is_empty() {
                value = on_host(node, volumes, Path::new(&value)).map_err(|error| argument.error(error))?.display().to_string();
            } else if flag == AUDIT_LOG && !["", "-"].contains(&value.as_str()) {
                value = self.audit_log(&argument, node, &on_node(volumes, Path::new(&value)));
            }
            self.flag(component, flag, &value, &argument);
        }
        Ok(())
    }

    /// Sends the log to the folder that is mounted at this path of the node, if one is. Returns the value for the flag.
    fn audit_log(&mut self, flag: &Item, node: &Node, path: &Path) -> String {
        const IN_STATE: &str = "the log is in the cluster's state, not on the node: `balsa logs --audit` prints it";
        let has_several = self.settings.apiservers > Some(1);
        match node.mount_at(path).zip(node.host_path(path)) {
            Some((mount, _)) if mount.read_only => self.warn(flag, format!("its mount is readOnly, so {IN_STATE}")),
            Some((mount, _)) if has_several && mount.node_path == path => {
                self.warn(flag, format!("several API servers need a mounted folder, not a file, so {IN_STATE}"));
            }
            Some((_, file)) => {
                if has_several {
                    self.warn(flag, "all API servers write to the folder of the first control-plane node, each to its own file");
                }
                self.settings.audit_folder = file.parent().map(Path::to_owned);
                return file.display().to_string();
            }
            None => self.note(flag, IN_STATE),
        }
        flag.text().unwrap_or_default().to_owned()
    }

    fn kubelet_configuration(&mut self, mut kubelet: Item) -> Result<()> {
        self.switches("feature-gates", &kubelet.take("featureGates"))?;
        for (path, flag) in KUBELET_FLAGS {
            let field = kubelet.take(path);
            if field.is_set() {
                let value = if path == "clusterDNS" { field.texts()?.join(",") } else { field.text()?.to_owned() };
                self.flag(NODEAGENT, flag, &value, &field);
            }
        }
        let empty = json!({"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration"});
        let mut file = empty.clone();
        for field in kubelet.entries()?.into_iter().filter(Item::is_set) {
            match translate::kubelet_field(&field.name, &field.json()) {
                Ok(()) => file[&field.name] = field.json(),
                // Every field that the agent knows may be null.
                Err(problem) if translate::kubelet_field(&field.name, &json!(null)).is_ok() => return Err(field.error(problem)),
                Err(_) => self.warn_of_rest(field, "ignored: the node agent has no such setting"),
            }
        }
        if file != empty {
            self.set(Setting::inline(NODEAGENT, "config", file.to_string()), &kubelet);
        }
        Ok(())
    }

    /// An InitConfiguration or a JoinConfiguration.
    fn registration(&mut self, node: &mut Node, mut document: Item) -> Result<()> {
        let taints = document.take("nodeRegistration/taints");
        if taints.is_set() {
            // They replace a control plane's own, so an empty list opens it to all pods.
            node.shape.taints.clear();
            add_taints(node, &taints)?;
        }
        self.note_needless(&document.take("nodeRegistration/ignorePreflightErrors"), "kubeadm's checks do not run");
        let name = document.take("nodeRegistration/name");
        if !["", node.shown_name()].contains(&name.text()?) {
            if node.shape.name.is_some() {
                node.shape.name = Some(name.text()?.to_owned());
            } else {
                self.warn(&name, "ignored: with `up --config`, nodes are called node1, node2 and so on");
            }
        }
        let mut arguments = document.take("nodeRegistration/kubeletExtraArgs");
        self.labels(node, &arguments.take("node-labels").pairs()?)?;
        let more = arguments.take("register-with-taints");
        more.text()?.split_terminator(',').try_for_each(|taint| add_taint(node, taint, &more))?;
        self.arguments(&node.name, &arguments, node, &BTreeMap::new())?;
        self.warn_of_rest(document, NO_EQUAL);
        Ok(())
    }
}
