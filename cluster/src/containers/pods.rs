//! Stopping the pods of nodes that have no agent any more: each container gets its stop signal and a bounded grace period.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use balsa_engine::Api;
use balsa_terminal::say;
use bollard::errors::Error as EngineError;
use bollard::models::ContainerSummary;
use bollard::query_parameters::{
    ListContainersOptionsBuilder, ListVolumesOptionsBuilder, RemoveVolumeOptions, StopContainerOptionsBuilder,
};
use futures::future::{join_all, try_join_all};

use super::summary::{POD_CLUSTER, is_running, is_sandbox, label};
use crate::definition::layout::Layout;
use crate::docker::engine::{Engine, by_label, force_remove, ignore_missing};

const POD_UID: &str = "balsa.pod.uid";
/// The default limit of a pod's grace period, seconds: Kubernetes' default period.
pub const GRACE: u16 = 30;
pub const USUAL: Grace<'_> = Grace::Seconds(GRACE);
pub const NONE: Grace<'_> = Grace::Seconds(0);
/// What sidecars get at least, after the other containers have taken all the time.
const SIDECAR_GRACE: Duration = Duration::from_secs(2);
/// What a pod gets before its cluster is deleted, unless it mounts the user's files.
const WIPE_GRACE: u16 = 2;

/// How long pods get after their stop signal, unless their own grace period is shorter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grace<'a> {
    Seconds(u16),
    /// `WIPE_GRACE` or [`GRACE`]. With the folders on the engine's machine that are deleted with the cluster.
    Wipe(&'a [PathBuf]),
}

impl Grace<'_> {
    /// The seconds for each of these containers. Pure.
    fn of_each(self, containers: &[&ContainerSummary]) -> Vec<u16> {
        let folders = match self {
            Self::Seconds(seconds) => return vec![seconds; containers.len()],
            Self::Wipe(folders) => folders,
        };
        let is_deleted = |source: &str| folders.iter().any(|folder| Path::new(source).starts_with(folder));
        let mut patient = BTreeSet::new();
        for container in containers {
            let pod = label(container, POD_UID);
            // Only volumes have a name. A subPath of a pod's memory volume is a bind, with the pod's UID in its source.
            let binds = container.mounts.iter().flatten().filter(|mount| mount.name.as_deref().is_none_or(str::is_empty));
            if binds.filter_map(|mount| mount.source.as_deref()).any(|source| !is_deleted(source) && !source.contains(pod)) {
                patient.insert(pod);
            }
        }
        containers.iter().map(|container| if patient.contains(label(container, POD_UID)) { GRACE } else { WIPE_GRACE }).collect()
    }
}

/// Waits for the container's own grace period, or `limit` if that is shorter.
async fn stop(api: &Api, id: &str, limit: Duration) -> Result<(), EngineError> {
    let limit = i32::try_from(limit.as_secs()).unwrap_or(i32::MAX);
    let own = api.inspect_container(id, None).await?.config.and_then(|config| config.stop_timeout?.try_into().ok());
    let options = StopContainerOptionsBuilder::default().t(own.map_or(limit, |own: i32| own.clamp(0, limit))).build();
    api.stop_container(id, Some(options)).await.map(drop)
}

/// Those that the engine refuses are tried again after the others.
async fn remove(api: &Api, ids: Vec<&str>) -> Result<(), EngineError> {
    let mut refused = Vec::new();
    for some in ids.chunks(20) {
        let results = join_all(some.iter().map(|id| force_remove(api, id))).await;
        refused.extend(some.iter().zip(results).filter(|(_, result)| result.is_err()).map(|(id, _)| id));
    }
    try_join_all(refused.into_iter().map(|id| force_remove(api, id))).await.map(drop)
}

/// Stops and removes the containers and memory volumes of the cluster's pods, on one node or on all. With all go the publishers of
/// load balancers, and the containers of running commands.
pub fn remove_all(engine: &Engine, layout: &Layout, node: Option<&str>, grace: Grace<'_>) -> Result<()> {
    let mut filter = by_label(POD_CLUSTER, &layout.cluster);
    filter.values_mut().for_each(|labels| labels.extend(node.map(|node| format!("balsa.node={node}"))));
    engine.call("cannot remove pod containers", async |api| {
        let all = api.list_containers(Some(ListContainersOptionsBuilder::default().all(true).filters(&filter).build())).await?;
        let running = Vec::from_iter(all.iter().filter(|found| is_running(found) && !label(found, POD_UID).is_empty()));
        let graces = running.iter().zip(grace.of_each(&running));
        let signalled = graces.filter(|(found, seconds)| *seconds > 0 && !is_sandbox(found));
        let (sidecars, others): (Vec<_>, Vec<_>) = signalled.partition(|(found, _)| label(found, "balsa.sidecar") == "true");
        if let Some(longest) = others.iter().map(|(_, seconds)| seconds).max() {
            say!("  … stopping pod containers ({}): they get up to {longest} s (--grace)", others.len());
        }
        let started = Instant::now();
        for (wave, is_last) in [(others, false), (sidecars, true)] {
            let stops = wave.into_iter().map(async |(found, seconds)| {
                let mut limit = Duration::from_secs(seconds.into());
                if is_last {
                    limit = limit.saturating_sub(started.elapsed()).max(SIDECAR_GRACE);
                }
                ignore_missing(stop(api, found.id.as_deref().unwrap_or_default(), limit).await)
            });
            try_join_all(stops).await?;
        }
        if grace == NONE {
            // A forced removal on Podman would wait for the container's own grace period. An error here shows in the removal.
            join_all(running.iter().filter_map(|found| found.id.as_deref()).map(|id| api.kill_container(id, None))).await;
        }
        // Podman keeps a container while others are in its namespaces: a sandbox, or the target of `kubectl debug`.
        let (sandboxes, others): (Vec<_>, Vec<_>) = all.iter().partition(|found| is_sandbox(found));
        for wave in [others, sandboxes] {
            remove(api, wave.iter().filter_map(|found| found.id.as_deref()).collect()).await?;
        }
        Ok(())
    })?;
    let held = engine.call("cannot remove pod volumes", async |api| {
        let own = ListVolumesOptionsBuilder::default().filters(&filter).build();
        let volumes = api.list_volumes(Some(own)).await?.volumes.unwrap_or_default();
        let removed = join_all(volumes.iter().map(|volume| api.remove_volume(&volume.name, None::<RemoveVolumeOptions>))).await;
        Ok(removed
            .into_iter()
            .filter_map(|result| ignore_missing(result).err())
            .map(|error| error.to_string())
            .collect::<Vec<_>>())
    })?;
    // An engine before 24 that died and came back (nodeagent/docker/src/volume.rs): empty, and a name only.
    if let Some(other) = held.iter().find(|error| !error.contains("volume has active mounts")) {
        bail!("a pod's volume cannot be removed: {other}");
    }
    if !held.is_empty() {
        say!("Docker reports some empty volumes as in use: `docker volume prune` removes them after Docker restarts");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wipe_waits_only_for_pods_that_mount_the_users_files() {
        let deleted = [PathBuf::from("/state/nodes")];
        for (source, seconds) in [("/state/nodes/a", WIPE_GRACE), ("/volumes/uid-1/a", WIPE_GRACE), ("/state/mine", GRACE)] {
            let container = serde_json::json!({"Labels": {POD_UID: "uid-1"}, "Mounts": [{"Source": source}]});
            let container = serde_json::from_value(container).expect("a container");
            assert_eq!(Grace::Wipe(&deleted).of_each(&[&container]), [seconds], "{source}");
        }
    }
}
