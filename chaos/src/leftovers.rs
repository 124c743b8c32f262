//! What the machine still has of the workload's deleted pods: containers, sandboxes with their networks, volumes and cgroups.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use anyhow::Result;
use bollard::query_parameters::ListVolumesOptionsBuilder;
use k8s_openapi::api::core::v1::Pod;

use crate::cluster::{label, label_filter};
use crate::target::Role;
use crate::workload::Workload;

/// Where pods' cgroups are: v1, v2, and v2 under systemd.
const CGROUP_ROOTS: [&str; 3] = ["/sys/fs/cgroup/memory/balsa", "/sys/fs/cgroup/balsa", "/sys/fs/cgroup/balsa.slice"];

/// Folders down to a depth, as far as this user may read them.
fn folders(root: &Path, depth: usize) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(root).into_iter().flatten().flatten();
    let children = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path());
    children.flat_map(|child| [if depth > 1 { folders(&child, depth - 1) } else { Vec::new() }, vec![child]].concat()).collect()
}

pub async fn find(workload: &Workload<'_>, existing: &[Pod]) -> Result<Vec<String>> {
    let (cluster, labels) = (workload.cluster, workload.cluster.pod_labels(workload.namespace));
    let is_gone = |uid: &str| !existing.iter().any(|pod| pod.metadata.uid.as_deref() == Some(uid));
    let mut found = Vec::new();
    for container in cluster.containers(&labels).await?.iter().filter(|container| is_gone(label(container, "balsa.pod.uid"))) {
        found.push(format!("container {} of pod {}", label(container, "balsa.container"), label(container, "balsa.pod.name")));
    }
    let volumes =
        cluster.docker.list_volumes(Some(ListVolumesOptionsBuilder::default().filters(&label_filter(&labels)).build())).await?;
    let volumes =
        volumes.volumes.into_iter().flatten().filter(|volume| volume.labels.get("balsa.pod.uid").is_some_and(|uid| is_gone(uid)));
    found.extend(volumes.map(|volume| format!("volume {}", volume.name)));

    let record = workload.record.lock();
    let placed = record.watches.iter().flat_map(|watch| &watch.events).filter_map(|event| event.placement.as_ref());
    let gone: HashSet<&str> = placed.map(|(uid, _)| uid.as_str()).filter(|uid| is_gone(uid)).collect();
    let cgroups = CGROUP_ROOTS.iter().flat_map(|root| folders(Path::new(root), 4));
    let directories = cluster
        .with_role(Role::Node)
        .flat_map(|node| folders(&cluster.site.state.join("nodes").join(&node.name).join("pods"), 1));
    for path in cgroups.chain(directories) {
        // systemd's names have underscores for dashes.
        let name = path.file_name().unwrap_or_default().to_string_lossy().replace('_', "-");
        found.extend(gone.iter().any(|uid| name.contains(uid)).then(|| path.display().to_string()));
    }
    Ok(found)
}
