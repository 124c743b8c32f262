//! Removes cgroups and volumes of pods without containers, left by an agent or Docker crash during teardown.
//!
//! A resource is orphaned if two scans, a minute apart, find no container of its pod. One scan is not enough: a new sandbox has
//! them briefly before its container exists.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use balsa_nodeagent_runtime::{RuntimeResult, Tier};
use bollard::models::Volume;
use bollard::query_parameters::ListContainersOptionsBuilder;

use super::error::Op;
use super::{Docker, SHORT, cgroup, names};

/// Scan interval.
const LOOK: Duration = Duration::from_secs(60);
const TIERS: [Tier; 3] = [Tier::Guaranteed, Tier::Burstable, Tier::BestEffort];

/// The time and result of the last scan.
#[derive(Debug, Default)]
pub(super) struct Sweep {
    looked: Option<Instant>,
    idle: Idle,
}

/// What belongs to pods without containers, by name.
#[derive(Debug, Default, Clone)]
struct Idle {
    groups: BTreeSet<String>,
    volumes: BTreeSet<String>,
}

impl Docker {
    /// Called with every list and never fails it; scans at most once per interval.
    pub(super) async fn sweep(&self) {
        self.remove_kept_volumes().await;
        let now = Instant::now();
        {
            let mut sweep = self.inner.sweep.lock();
            if sweep.looked.is_some_and(|looked| now - looked < LOOK) {
                return;
            }
            sweep.looked = Some(now);
        }
        if let Err(error) = self.remove_idle().await {
            tracing::warn!(%error, "cannot remove orphaned cgroups and volumes, retrying");
        }
    }

    /// Removes what is left of one pod without containers. Its cgroup goes last, so without one there is nothing to do.
    pub(super) async fn sweep_pod(&self, uid: &str) -> RuntimeResult<()> {
        let (config, cgroups) = (&self.inner.config, &self.engine().await?.cgroups);
        for parent in TIERS.map(|tier| cgroups.parent(&config.cgroup, &config.node, tier, uid)) {
            if cgroups.is_there(&parent) {
                self.remove_volumes(uid).await?;
                self.end_strays(&parent).await?;
                cgroups.remove_with_children(&parent).await;
            }
        }
        Ok(())
    }

    async fn remove_idle(&self) -> RuntimeResult<()> {
        let found = self.find_idle().await?;
        let before = std::mem::replace(&mut self.inner.sweep.lock().idle, found.clone());
        let cgroups = &self.engine().await?.cgroups;
        for parent in found.groups.intersection(&before.groups) {
            tracing::info!(parent, "removing orphaned pod cgroup");
            self.end_strays(parent).await?;
            cgroups.remove_with_children(parent).await;
        }
        // Volumes of sandboxes that were never created, or without labels: Docker before 24 may lose labels on live-restore.
        for name in found.volumes.intersection(&before.volumes) {
            tracing::info!(volume = name, "removing orphaned pod volume");
            self.remove_volume(name).await?;
        }
        Ok(())
    }

    async fn find_idle(&self) -> RuntimeResult<Idle> {
        let (cluster, node) = (&self.inner.config.cluster, &self.inner.config.node);
        let cgroups = &self.engine().await?.cgroups;
        let cgroup = &self.inner.config.cgroup;
        let (groups, volumes) = (cgroups.pods(cgroup, node), self.pod_volumes().await?);
        let pods = self.pods_with_containers().await?;
        // A clone has the UIDs of its source, so the containers of another cluster keep nothing of this one in use.
        let owners: BTreeSet<String> = pods.iter().filter(|(of, _)| of == cluster).map(|(_, uid)| uid.clone()).collect();
        let is_idle = |volume: &Volume| match names::pod_of_volume(&volume.name) {
            // A volume that has lost its labels may be of any cluster.
            Some(uid) if volume.labels.is_empty() => pods.iter().all(|(_, other)| other != uid),
            Some(uid) => !owners.contains(uid),
            None => false,
        };
        let volumes = volumes.into_iter().filter(is_idle).map(|volume| volume.name).collect();
        Ok(Idle { groups: unowned(cgroups, (cgroup, node), groups, &owners), volumes })
    }

    /// The cluster and UID of each, on the whole engine.
    async fn pods_with_containers(&self) -> RuntimeResult<BTreeSet<(String, String)>> {
        let api = &self.engine().await?.api;
        let labelled = HashMap::from([("label".to_owned(), vec![names::POD_UID.to_owned()])]);
        let options = ListContainersOptionsBuilder::new().all(true).filters(&labelled).build();
        let containers = self.call(Op::Other, SHORT, api.list_containers(Some(options))).await?;
        let labels = containers.into_iter().filter_map(|found| found.labels);
        Ok(labels.filter_map(|mut labels| Some((labels.remove(names::CLUSTER)?, labels.remove(names::POD_UID)?))).collect())
    }
}

fn unowned(
    cgroups: &cgroup::Layout,
    (cluster, node): (&str, &str),
    there: Vec<String>,
    owners: &BTreeSet<String>,
) -> BTreeSet<String> {
    let owned: BTreeSet<String> =
        owners.iter().flat_map(|uid| TIERS.map(|tier| cgroups.parent(cluster, node, tier, uid))).collect();
    there.into_iter().filter(|parent| !owned.contains(parent)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_without_an_owner_are_found_under_every_driver() {
        for driver in ["cgroupfs", "systemd"] {
            let root = tempfile::tempdir().expect("a folder");
            let cgroups = cgroup::Layout::detect(root.path(), driver);
            for (tier, uid) in
                [(Tier::Guaranteed, "u-1"), (Tier::Burstable, "u-2"), (Tier::BestEffort, "u-3"), (Tier::BestEffort, "u-4")]
            {
                std::fs::create_dir_all(cgroups.dir("memory", &cgroups.parent("c", "n", tier, uid))).expect("a group");
            }
            let owners = ["u-1", "u-3"].map(str::to_owned).into();
            let found = unowned(&cgroups, ("c", "n"), cgroups.pods("c", "n"), &owners);
            let expected =
                [(Tier::Burstable, "u-2"), (Tier::BestEffort, "u-4")].map(|(tier, uid)| cgroups.parent("c", "n", tier, uid));
            assert_eq!(found, expected.into(), "{driver}");
        }
    }
}
