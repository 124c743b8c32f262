//! Samples of what the store's revisions do not show: its leader, and the engine's containers.

use std::time::Duration;

use balsa_checks::record::{Container, Sample};
use bollard::models::{ContainerSummary, ContainerSummaryStateEnum};
use tokio::time::sleep;

use super::{Term, Workload};
use crate::cluster::{is_running, is_sandbox, label};

pub async fn terms(workload: &Workload<'_>) {
    loop {
        let from = workload.clock.now();
        if let Some((term, leader)) = workload.cluster.store_leader().await {
            let mut terms = workload.terms.lock();
            let to = workload.clock.now();
            match terms.last_mut() {
                Some(last) if last.term == term => last.to = to,
                Some(last) if last.term > term => {}
                _ => terms.push(Term { from, to, term, leader }),
            }
        }
        sleep(Duration::from_millis(200)).await;
    }
}

pub async fn containers(workload: &Workload<'_>) {
    let started = |found: &ContainerSummary| {
        let container = Container {
            id: found.id.clone()?,
            pod: format!("{}/{}", workload.namespace, label(found, "balsa.pod.name")),
            uid: label(found, "balsa.pod.uid").to_owned(),
            node: label(found, "balsa.node").to_owned(),
            name: label(found, "balsa.container").to_owned(),
            restart_count: label(found, "balsa.attempt").parse().ok()?,
            is_running: is_running(found),
        };
        let has_exited = found.state == Some(ContainerSummaryStateEnum::EXITED);
        (!is_sandbox(found) && (container.is_running || has_exited)).then_some(container)
    };
    loop {
        let at = workload.clock.now();
        if let Ok(found) = workload.cluster.containers(&workload.cluster.pod_labels(workload.namespace)).await {
            workload.record.lock().samples.push(Sample { at, containers: found.iter().filter_map(started).collect() });
        }
        sleep(Duration::from_millis(500)).await;
    }
}
