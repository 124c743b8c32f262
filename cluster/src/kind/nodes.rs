//! `nodes`: roles, labels, ports and mounts as the shapes of `node1`, `node2`, …

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use balsa_api::version::{GIT_VERSION, MINOR};

use super::patches::Patches;
use super::tree::{Content, Item, Source};
use super::{Context, Translation};
use crate::definition::settings::{MAX_APISERVERS, MAX_NODES, MAX_REPLICAS, MAX_STORES};
use crate::definition::shape::{AGENT_LABELS, CONTROL_PLANE, Mount, Port, Propagation, Protocol, Shape};
use crate::definition::stand_in;

const STATIC_PODS: &str = "/etc/kubernetes/manifests";

/// Paths at which a mount changes kind's node itself, with the reason why it does not here.
const READ_BY_KIND: [(&str, &str); 5] = [
    (
        "/var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet",
        "the node agent takes its settings from kubeadm patches",
    ),
    (
        "/var/lib/containerd /etc/containerd/config.toml /etc/systemd /var/run/nvidia-container-devices",
        "the Docker Engine runs the containers and keeps their images",
    ),
    (
        "/etc/ssl/certs /usr/local/share/ca-certificates /etc/docker/certs.d",
        "the Docker Engine pulls images with its own certificates",
    ),
    ("/var/lib/etcd /var/local-path-provisioner", "objects and claims' data are in the cluster's state, which `down` keeps"),
    (
        "/etc/kubernetes/pki/ca.crt /etc/kubernetes/pki/sa.key /kind /etc/hosts /etc/resolv.conf /etc/sysctl.d /etc/sysctl.conf",
        "Balsa's services do not read this path",
    ),
];

/// The ports of a kind node that lead to its control plane.
const CONTROL_PLANE_PORTS: [u16; 5] = [2379, 2381, 6443, 10257, 10259];

pub struct Node {
    pub name: String,
    pub is_control_plane: bool,
    pub shape: Shape,
    /// The line of each of the shape's mounts.
    pub mount_lines: Vec<usize>,
    /// Its kubeadm documents by kind, after the cluster's patches and its own.
    pub documents: Item,
    /// The same from its own patches alone.
    pub own_documents: Item,
}

impl Node {
    /// The path on the host that is mounted at a path of the node.
    pub fn host_path(&self, path: &Path) -> Option<PathBuf> {
        through(self.shape.mounts.iter().map(|mount| (&mount.node_path, &mount.host_path)), path)
    }

    /// The innermost mount that covers a path of the node.
    pub fn mount_at(&self, path: &Path) -> Option<&Mount> {
        self.shape.mounts.iter().filter(|mount| path.starts_with(&mount.node_path)).max_by_key(|mount| &mount.node_path)
    }

    /// The name of its Node object.
    pub fn shown_name(&self) -> &str {
        self.shape.name.as_ref().unwrap_or(&self.name)
    }

    /// After a change of the shape by `cause`.
    pub fn check(&self, cause: &Item) -> Result<()> {
        let checked = self.shape.check_mounts("hostPath", "containerPath").and_then(|()| self.shape.check());
        checked.map_err(|error| cause.error(error))
    }
}

/// Follows the innermost of these mounts, each a target and its source, that covers a path.
pub fn through<'a>(mounts: impl IntoIterator<Item = (&'a PathBuf, &'a PathBuf)>, path: &Path) -> Option<PathBuf> {
    let (target, source) = mounts.into_iter().filter(|(target, _)| path.starts_with(target)).max()?;
    Some(source.iter().chain(path.strip_prefix(target).ok()?).collect())
}

/// `None` for kind's ways to ask for any free port.
pub fn host_port(port: &Item) -> Result<Option<u16>> {
    if ["0", "-1"].contains(&port.text()?) { Ok(None) } else { port.parse("a port from 1 to 65535") }
}

/// Why a node image or a version of Kubernetes is not in effect, unless it is empty or Balsa's.
pub fn version_problem(text: &str) -> Option<String> {
    let version = text.rsplit("kindest/node:").next().unwrap_or(text);
    let is_other = !text.is_empty() && !version.starts_with(&format!("v1.{MINOR}."));
    is_other.then(|| format!("ignored: Balsa is Kubernetes {GIT_VERSION}, and has no node images"))
}

impl Translation {
    pub(super) fn nodes(&mut self, source: &Source<'_>, cluster: &mut Item, context: &Context<'_>) -> Result<Vec<Node>> {
        let common = Patches::take_from(cluster)?;
        let list = cluster.take("nodes");
        let mut items = list.list()?;
        if items.is_empty() {
            items.push(list.beside("nodes", Content::Null));
        }
        let count = context.flags.nodes.map_or(items.len(), usize::from);
        ensure!(count <= MAX_NODES.into(), list.error(format!("a cluster has at most {MAX_NODES} nodes")));
        items.iter().skip(count).for_each(|item| self.warn(item, format!("left out by --nodes {count}")));
        items.resize(count, list.beside("nodes", Content::map([list.beside("role", Content::text("worker"))])));

        let mut nodes: Vec<Node> = Vec::new();
        for mut item in items {
            let mut node = self.node(&mut item, &nodes, context)?;
            if node.is_control_plane {
                node.shape.labels.entry(CONTROL_PLANE.to_owned()).or_default();
            }
            if node.is_control_plane && count > 1 {
                node.shape.labels.entry(balsa_api::load_balancer::EXCLUDED.to_owned()).or_default();
                node.shape.taints.push(format!("{CONTROL_PLANE}:NoSchedule"));
            }
            let own = Patches::take_from(&mut item)?;
            common.apply(source, &mut node.documents)?;
            own.apply(source, &mut node.documents)?;
            own.apply(source, &mut node.own_documents)?;
            item.finish()?;
            nodes.push(node);
        }
        let control_planes = u8::try_from(nodes.iter().filter(|node| node.is_control_plane).count())?;
        ensure!(control_planes > 0, list.error("at least one needs the role control-plane"));
        if control_planes > MAX_APISERVERS {
            self.warn(&list, format!("a cluster has at most {MAX_APISERVERS} API servers and {MAX_STORES} stores"));
        }
        self.settings.nodes = Some(u8::try_from(count)?);
        self.settings.apiservers = Some(control_planes.min(MAX_APISERVERS));
        if context.stand_in.is_some() {
            self.settings.schedulers = Some(control_planes.min(MAX_REPLICAS));
            self.settings.controllers = self.settings.schedulers;
        }
        // The number of stores is odd.
        self.settings.stores = Some((control_planes / 2 * 2 + 1).min(MAX_STORES));
        Ok(nodes)
    }

    fn node(&mut self, item: &mut Item, earlier: &[Node], context: &Context<'_>) -> Result<Node> {
        let role = item.take("role");
        ensure!(["", "control-plane", "worker"].contains(&role.text()?), role.invalid("control-plane or worker"));
        let mut node = Node {
            name: format!("node{}", earlier.len() + 1),
            is_control_plane: role.text()? != "worker",
            shape: Shape::default(),
            mount_lines: Vec::new(),
            documents: Item::default(),
            own_documents: Item::default(),
        };
        if let Some(cluster) = &self.settings.stand_in {
            let role = if node.is_control_plane { "control-plane" } else { "worker" };
            let same_role = earlier.iter().filter(|other| other.is_control_plane == node.is_control_plane);
            node.shape.name = Some(stand_in::node(&cluster.name, role, same_role.count()));
        }
        let image = item.take("image");
        if !context.stand_in.is_some_and(|flags| flags.has_image) {
            self.version(&image)?;
        }
        self.labels(&mut node, &item.take("labels").entries()?)?;
        for mapping in item.take("extraPortMappings").list()? {
            let Some(port) = self.port(mapping.clone(), node.is_control_plane)? else { continue };
            let is_taken =
                earlier.iter().chain([&node]).flat_map(|other| &other.shape.ports).any(|other| other.collides_with(&port));
            ensure!(!is_taken, mapping.error(format!("hostPort {} is mapped twice", port.host_port)));
            node.shape.ports.push(port);
        }
        for mount in item.take("extraMounts").list()? {
            node.shape.mounts.push(self.mount(&node.name, mount.clone(), context.folder)?);
            node.mount_lines.push(mount.line);
            node.check(&mount)?;
        }
        Ok(node)
    }

    /// A node image, or kubeadm's `kubernetesVersion`.
    pub(super) fn version(&mut self, item: &Item) -> Result<()> {
        if let Some(problem) = version_problem(item.text()?) {
            self.warn(item, problem);
        }
        Ok(())
    }

    pub(super) fn labels(&mut self, node: &mut Node, labels: &[Item]) -> Result<()> {
        for label in labels {
            let value = label.text()?;
            if !AGENT_LABELS.contains(&label.name.as_str()) {
                crate::definition::shape::check_label(&label.name, value).map_err(|error| label.error(error))?;
                node.shape.labels.insert(label.name.clone(), value.to_owned());
            } else if value != "linux" && value != node.shown_name() {
                self.warn(label, "ignored: the node agent sets this label");
            }
        }
        Ok(())
    }

    fn port(&mut self, mut mapping: Item, is_control_plane: bool) -> Result<Option<Port>> {
        let inner = mapping.take("containerPort");
        let node_port = host_port(&inner)?.ok_or_else(|| inner.invalid("a port from 1 to 65535"))?;
        let host_port = host_port(&mapping.take("hostPort"))?.unwrap_or(0);
        let address = mapping.take("listenAddress").parse("an IP address")?;
        if address.is_none() && self.settings.stand_in.is_some() {
            self.note(&mapping, "published on 127.0.0.1; `listenAddress: 0.0.0.0` opens a port to your network, as kind does");
        }
        let protocol = mapping.take("protocol");
        mapping.finish()?;
        let protocol = match protocol.text()?.to_uppercase().as_str() {
            "" | "TCP" => Protocol::Tcp,
            "UDP" => Protocol::Udp,
            "SCTP" => {
                self.warn(&protocol, "SCTP ports are not published");
                return Ok(None);
            }
            _ => return Err(protocol.invalid("TCP, UDP or SCTP")),
        };
        if !is_control_plane || protocol != Protocol::Tcp || !CONTROL_PLANE_PORTS.contains(&node_port) {
            return Ok(Some(Port { host_port, node_port, protocol, address }));
        }
        if node_port == 6443 && host_port != 0 && self.settings.api_port.is_none() {
            self.settings.api_port = Some(host_port);
            self.settings.api_address = address;
        } else {
            let setting = inner.beside(&format!("containerPort: {node_port}"), Content::Null);
            self.warn(&setting, "not published: the control plane runs beside the nodes; `apiServerPort` sets the API's port");
        }
        Ok(None)
    }

    fn mount(&mut self, node: &str, mut item: Item, folder: &Path) -> Result<Mount> {
        let source = item.take("hostPath");
        let target = item.take("containerPath");
        let propagation = item.take("propagation");
        let mount = Mount {
            host_path: folder.join(source.required()?).components().collect(),
            node_path: Path::new(target.required()?).components().collect(),
            read_only: item.take("readOnly").is_true()?,
            propagation: match propagation.text()? {
                "" | "None" => Propagation::None,
                "HostToContainer" => Propagation::HostToContainer,
                "Bidirectional" => Propagation::Bidirectional,
                _ => return Err(propagation.invalid("None, HostToContainer or Bidirectional")),
            },
        };
        if source.text()?.starts_with('~') || source.text()?.contains('$') {
            self.note(&source, format!("as in kind, ~ and variables are not expanded: this is {}", mount.host_path.display()));
        }
        let relabel = item.take("selinuxRelabel");
        if relabel.is_true()? {
            self.warn(&relabel, "ignored: Balsa does not change the SELinux labels of your files");
        }
        if mount.node_path == Path::new(STATIC_PODS) {
            self.flag(node, "pod-manifest-path", STATIC_PODS, &target);
        } else if mount.node_path.starts_with(STATIC_PODS) {
            self.warn(&target, format!("not run as a static pod: mount a folder at {STATIC_PODS}"));
        }
        for (paths, reason) in READ_BY_KIND {
            if paths.split(' ').any(|path| mount.node_path.starts_with(path)) {
                let setting = target.beside(&format!("containerPath: {}", mount.node_path.display()), Content::Null);
                self.warn(&setting, format!("mounted for pods only: {reason}"));
            }
        }
        item.finish()?;
        Ok(mount)
    }
}
