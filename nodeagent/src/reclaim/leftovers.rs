//! What pods that have ended leave on the node's disk, and what of it may go before their objects go. Pure.
//!
//! The content of their emptyDirs goes at once: nothing can read it any more. Their dead containers, and with them the
//! logs, stay until the disk runs low.

use std::path::PathBuf;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;

use crate::runtime::{ContainerState, ContainerStatus};
use crate::view;
use crate::volume::Layout;

/// Directories that `ended` pods no longer need.
pub fn empty_dirs(ended: &[Arc<Pod>], layout: &Layout) -> Vec<PathBuf> {
    let of_pod = |pod: &Arc<Pod>| {
        let uid = view::uid(pod).to_owned();
        let spec = view::spec(pod).into_owned();
        let on_disk = spec.volumes.unwrap_or_default().into_iter().filter(|volume| {
            volume.empty_dir.as_ref().is_some_and(|empty| empty.medium.as_deref().unwrap_or_default().is_empty())
        });
        on_disk.map(|volume| layout.volume(&uid, &volume.name)).collect::<Vec<_>>()
    };
    ended.iter().flat_map(of_pod).collect()
}

/// Dead containers of `ended` pods.
pub fn containers(ended: &[Arc<Pod>], all: &[ContainerStatus]) -> Vec<String> {
    let dead = all.iter().filter(|container| matches!(container.state, ContainerState::Exited { .. }));
    dead.filter(|container| ended.iter().any(|pod| view::uid(pod) == container.pod.uid))
        .map(|container| container.id.clone())
        .collect()
}
