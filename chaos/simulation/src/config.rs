//! `--config`: the cluster that `balsa up` would make of a file, for the simulation.
//!
//! The processes and their flags are taken from the containers of `up`, and the Node objects get the same patches.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_chaos::cluster::{Role, retry};
use balsa_cluster::containers::spec::{self, Container};
use balsa_cluster::definition::components::{self, ENCRYPTION, Setting};
use balsa_cluster::definition::layout::{DEFAULT_NAME, Layout};
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::definition::shape::{Amount, Shapes, ZONE};
use balsa_cluster::lifecycle;
use balsa_cluster::plan::{self, Facts, Stores};
use balsa_cluster::state::config_file::ConfigFile;
use balsa_terminal::{say, warning};
use serde::{Deserialize, Serialize};

use crate::cluster::Cluster;
use crate::cluster::shape::{Member, Shape};

/// A real node without a size has that of its machine, which would make a run depend on the machine.
const ASSUMED_CPUS: &str = "4";
const ASSUMED_MEMORY: &str = "8Gi";

/// Those of `up`'s own flags that are not about addresses, folders, keys or the engine.
const FLAGS_OF_UP: [&str; 9] = [
    "cluster-cidr",
    "cpu-limit",
    "eviction-hard",
    "ingress",
    "load-balancer",
    "memory",
    "register-with-taints",
    "service-cidr",
    "standard-storage-class",
];
/// The starts of the flags that would reach outside the simulation, or make its writes unreadable.
const NOT_SIMULATED: [&str; 4] = ["audit-", "oidc-", "pod-manifest-path", ENCRYPTION];
/// The starts of the controllers' flags that change when nodes are lost and pods are deleted.
const ASSUMED_BY_CHECKS: [&str; 5] =
    ["--node-", "--secondary-node-", "--large-cluster-", "--unhealthy-zone-", "--terminated-pod-"];

/// A [`Shape`], and what the flags of its processes cannot say.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Description {
    pub shape: Shape,
    nodes: Shapes,
    /// By process and flag, the text of the file that the flag names.
    files: BTreeMap<String, BTreeMap<String, String>>,
    /// What was assumed or left out.
    pub notes: Vec<String>,
    #[serde(skip)]
    pub path: Option<PathBuf>,
}

/// The cluster of `up [--config PATH] [--nodes NODES]`.
pub fn describe(path: Option<&Path>, nodes: Option<u8>) -> Result<Description> {
    let flags = Settings { nodes, ..Settings::default() };
    let Some(path) = path else { return Description::of(flags) };
    let file = ConfigFile::from(path.as_os_str().to_owned()).read(&flags, &std::env::current_dir().unwrap_or_default())?;
    file.remarks.lines().iter().for_each(|line| say!("{line}"));
    let description = Description::of(flags.or(file.settings)).with_context(|| format!("--config: {}", path.display()))?;
    Ok(Description { path: Some(path.to_owned()), ..description })
}

/// The processes alone, for a run with the built-in workloads. It prints what is assumed or left out.
pub fn shape(path: &Path) -> Result<Shape> {
    let mut description = describe(Some(path), None)?;
    let mut left_out = BTreeSet::new();
    for member in description.shape.members.iter_mut().filter(|member| member.role == Role::Controllers) {
        left_out.extend(member.flags.extract_if(.., |flag| ASSUMED_BY_CHECKS.iter().any(|start| flag.starts_with(start))));
    }
    for flag in left_out {
        warning!("--config: {flag} applies only with -f, since the checks of a run assume its default");
    }
    description.notes.iter().for_each(|note| say!("{note}"));
    let needs_patches = description.nodes.values().any(|node| !node.labels.is_empty() || !node.resources.is_empty());
    if needs_patches || !description.files.is_empty() {
        warning!("--config: labels other than the zone, extended resources and flags that name a file apply only with -f");
    }
    Ok(description.shape)
}

fn is_simulated(setting: &Setting) -> bool {
    !NOT_SIMULATED.iter().any(|start| setting.flag.starts_with(start))
}

impl Description {
    fn of(mut settings: Settings) -> Result<Self> {
        ensure!(settings.advertise.is_none(), "a cluster with `advertise` has no fixed nodes: describe them with `node-shapes`");
        let mut description = Self::default();
        if settings.etcd.take().is_some() {
            description.notes.push("Balsa's store takes the place of etcd.".to_owned());
        }
        let left_out = settings.set.get_or_insert_default().extract_if(.., |setting| !is_simulated(setting));
        description.notes.extend(left_out.map(|setting| format!("The flag {} is left out.", setting.name())));
        let nothing = Facts { name: DEFAULT_NAME.to_owned(), ..Facts::default() };
        let mut layout = plan::up(&nothing, &lifecycle::components::resolve(settings)?, None, &|_port| true)?.layout;
        lifecycle::components::check(None, &layout)?;
        description.assume_sizes(&mut layout);
        let contents = lifecycle::components::files(&layout)?;
        for container in spec::containers(&layout, &Stores::Bootstrap, "") {
            description.add(container, &layout, &contents);
        }
        Ok(Self { nodes: layout.node_shapes, ..description })
    }

    fn assume_sizes(&mut self, layout: &mut Layout) {
        let mut assumed: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for name in layout.node_names() {
            let has_memory = layout.memory_of(&name).is_some();
            let node = layout.node_shapes.entry(name.clone()).or_default();
            let mut parts = Vec::new();
            if node.cpus.is_none() {
                node.cpus = Some(Amount(ASSUMED_CPUS.to_owned()));
                parts.push(format!("{ASSUMED_CPUS} CPUs"));
            }
            if !has_memory {
                node.memory = Some(Amount(ASSUMED_MEMORY.to_owned()));
                parts.push(format!("{ASSUMED_MEMORY} of memory"));
            }
            if !parts.is_empty() {
                assumed.entry(parts.join(" and ")).or_default().push(name);
            }
        }
        for (size, nodes) in assumed {
            self.notes.push(format!("Assumed {size} for {}: `node-shapes` in --config sets a node's size.", nodes.join(", ")));
        }
    }

    fn add(&mut self, container: Container, layout: &Layout, contents: &BTreeMap<String, String>) {
        let name = container.service;
        let Some(role) = Role::of(&name).filter(|role| *role != Role::Observer) else { return };
        let settings = components::of_process(&layout.set, &name);
        let mut flags = Vec::new();
        for word in &container.command {
            let flag = word.trim_start_matches('-').split('=').next().unwrap_or_default();
            if let Some(file) = settings.get(flag).and_then(|setting| setting.file()) {
                self.files.entry(name.clone()).or_default().insert(flag.to_owned(), contents[&file.path()].clone());
            } else if settings.contains_key(flag) || FLAGS_OF_UP.contains(&flag) {
                flags.push(word.clone());
            }
        }
        let zone = layout.shape_of(&name).all_labels().remove(ZONE);
        flags.extend(zone.iter().map(|zone| format!("--node-labels={ZONE}={zone}")));
        self.shape.members.push(Member { name, role, zone, flags });
    }

    /// In the simulation. Returns when all nodes are Ready and have their shapes.
    pub async fn start(&self) -> Result<Cluster> {
        let mut shape = self.shape.clone();
        for member in &mut shape.members {
            for (flag, content) in self.files.get(&member.name).into_iter().flatten() {
                // In the child's own folder, which its parent removes.
                let path = std::env::temp_dir().join(format!("{}.{flag}", member.name));
                std::fs::write(&path, content).with_context(|| format!("cannot write {}", path.display()))?;
                member.flags.push(format!("--{flag}={}", path.display()));
            }
        }
        let cluster = Cluster::start(&shape).await?;
        for (name, node) in &self.nodes {
            // The patch can conflict with a controller's.
            retry(Duration::from_secs(10), async || lifecycle::shapes::apply_one(&cluster.api, name, node).await).await?;
        }
        Ok(cluster)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Description> {
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, text)?;
        describe(Some(file.path()), None)
    }

    fn flags(description: &Description, name: &str) -> String {
        description.shape.members.iter().find(|member| member.name == name).expect("a member").flags.join(" ")
    }

    #[test]
    fn balsas_file_gives_processes_sizes_and_flags() {
        let described = read(
            "version: 1\nnodes: 2\nstores: 1\napiservers: 1\nnode-memory: node2=1Gi\n\
             node-shapes: {node1: {zone: a, cpus: 1.5, memory: 2Gi, taints: ['a=b:NoSchedule']}}\n\
             set: {node2: {max-pods: 7}, apiserver: {audit-log-path: a.log}, scheduler: {config: {content: text}}}",
        );
        let described = described.expect("a cluster");
        let names = Vec::from_iter(described.shape.members.iter().map(|member| member.name.as_str()));
        assert_eq!(names.join(" "), "store1 apiserver1 scheduler1 scheduler2 controllers1 controllers2 node1 node2");
        let first = format!("--memory=2Gi --cpu-limit=1.5 --register-with-taints=a=b:NoSchedule --node-labels={ZONE}=a");
        assert!(flags(&described, "node1").ends_with(&first));
        assert!(flags(&described, "node2").ends_with("--memory=1Gi --cpu-limit=4 --max-pods=7"));
        assert_eq!(flags(&described, "apiserver1"), "--service-cidr=10.96.0.0/16");
        assert_eq!(described.files["scheduler2"]["config"], "text");
        assert_eq!(described.notes[0], "The flag apiserver.audit-log-path is left out.");
        assert!(described.notes[1].starts_with("Assumed 4 CPUs for node2:"));
    }

    #[test]
    fn kinds_file_gives_a_tainted_control_plane_and_its_storage_class() {
        let nodes = "[{role: control-plane}, {role: worker, labels: {topology.kubernetes.io/zone: b}}]";
        let described = read(&format!("kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\nnodes: {nodes}")).expect("a cluster");
        assert!(flags(&described, "node1").contains("control-plane:NoSchedule"));
        assert!(flags(&described, "apiserver1").contains("--standard-storage-class"));
        assert_eq!(described.shape.members.last().and_then(|node| node.zone.as_deref()), Some("b"));
    }

    #[test]
    fn a_file_without_a_fixed_and_valid_set_of_nodes_is_refused() {
        for (line, cause) in [("node-shapes: {node4: {zone: a}}", "there is no node"), ("advertise: 192.0.2.1", "no fixed nodes")]
        {
            let error = read(&format!("version: 1\n{line}")).expect_err(line);
            assert!(format!("{error:#}").contains(cause), "{error:#}");
        }
    }
}
