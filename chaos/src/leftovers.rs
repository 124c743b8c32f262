//! What the machine still has of the workload's deleted pods: containers, sandboxes with their networks, volumes and cgroups.

use std::collections::HashSet;

use anyhow::{Context as _, Result};
use bollard::query_parameters::ListVolumesOptionsBuilder;
use k8s_openapi::api::core::v1::Pod;

use crate::cluster::{label, label_filter};
use crate::injectors;
use crate::workload::Workload;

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

    let folders = injectors::folders_of_pods(cluster).await.context("cannot look for leftovers on the engine's machine")?;
    let record = workload.record.lock();
    let placed = record.watches.iter().flat_map(|watch| &watch.events).filter_map(|event| event.placement.as_ref());
    let gone: HashSet<&str> = placed.map(|(uid, _)| uid.as_str()).filter(|uid| is_gone(uid)).collect();
    for path in folders {
        // systemd's names have underscores for dashes.
        let name = path.file_name().unwrap_or_default().to_string_lossy().replace('_', "-");
        found.extend(gone.iter().any(|uid| name.contains(uid)).then(|| path.display().to_string()));
    }
    Ok(found)
}
