//! Which volumes of pods can lose power: those on a chaos disk, and on a clone every node-local one.

use std::collections::BTreeSet;

use anyhow::Result;
use balsa_api::builtin_storage::{CHAOS_DISK, NODE_LOCAL};
use balsa_rest::drain::full_name;
use k8s_openapi::api::core::v1::{PersistentVolume, Pod, Volume};

use super::storage::Storage;
use crate::cluster::{Cluster, short_name};
use crate::experiment::Experiment;
use crate::fault::Kind;
use crate::needs::needs_disk;
use crate::nemesis::Injection;

/// The node-local claims of a cluster, as `namespace/name`.
#[derive(Default)]
pub struct Claims {
    on_disks: BTreeSet<String>,
    plain: BTreeSet<String>,
}

fn claim_of(pod: &Pod, volume: &Volume) -> Option<String> {
    Some(format!("{}/{}", pod.metadata.namespace.as_ref()?, volume.persistent_volume_claim.as_ref()?.claim_name))
}

fn claims_of(pods: &[Pod]) -> impl Iterator<Item = String> {
    pods.iter()
        .flat_map(|pod| pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten()).filter_map(|volume| claim_of(pod, volume)))
}

impl Claims {
    pub async fn of(cluster: &Cluster) -> Result<Self> {
        let mut claims = Self::default();
        for spec in cluster.list::<PersistentVolume>("").await?.into_iter().filter_map(|volume| volume.spec) {
            let Some((csi, claim)) = spec.csi.filter(|csi| csi.driver == NODE_LOCAL).zip(spec.claim_ref) else { continue };
            let has_disk = csi.volume_attributes.unwrap_or_default().get(CHAOS_DISK).is_some_and(|value| value == "true");
            let names = if has_disk { &mut claims.on_disks } else { &mut claims.plain };
            names.insert(format!("{}/{}", claim.namespace.unwrap_or_default(), claim.name.unwrap_or_default()));
        }
        Ok(claims)
    }

    /// Whether each of these pods has a volume that can lose power, here or on a clone.
    pub fn can_lose_power(&self, pods: &[Pod], is_on_clone: bool) -> bool {
        let can_be_cut = |claim: String| self.on_disks.contains(&claim) || is_on_clone && self.plain.contains(&claim);
        pods.chunks(1).all(|pod| claims_of(pod).any(can_be_cut))
    }

    /// The volumes that a pod writes to and that are on no chaos disk. Pure.
    fn not_cut(&self, pod: &Pod) -> Vec<String> {
        let mut spec = pod.spec.clone().unwrap_or_default();
        let is_on_disk = |volume: &Volume| {
            let of_pod = volume.ephemeral.as_ref().map(|_| format!("{}-{}", full_name(pod), volume.name));
            claim_of(pod, volume).or(of_pod).is_some_and(|claim| self.on_disks.contains(&claim))
        };
        spec.volumes.get_or_insert_default().retain(|volume| !is_on_disk(volume));
        Storage::of(&spec, &[], &[]).writable.into_iter().map(|volume| volume.label).collect()
    }
}

/// The claims that a clone has to put on chaos disks for the faults of these experiments.
pub async fn needing_disks(cluster: &Cluster, experiments: &[Experiment]) -> Result<BTreeSet<String>> {
    let plain = Claims::of(cluster).await?.plain;
    let mut needed = BTreeSet::new();
    for experiment in experiments {
        let on_disks = experiment.faults.iter().filter(|fault| needs_disk(fault.kind, true));
        for pods in on_disks.filter_map(|fault| fault.target.as_ref()?.pods()) {
            let pods = pods.select(cluster, experiment.namespace().unwrap_or_default()).await?;
            needed.extend(claims_of(&pods).filter(|claim| plain.contains(claim)));
        }
    }
    Ok(needed)
}

/// For the list of what was not checked: the volumes of a power loss's victims that kept their unsynced data.
pub async fn not_cut(cluster: &Cluster, injections: &[Injection]) -> Option<String> {
    let cuts = injections.iter().filter(|fault| fault.kind == Kind::PowerLoss && fault.is_measured());
    let victims = BTreeSet::from_iter(cuts.flat_map(|fault| &fault.victims));
    victims.first()?;
    let (Ok(claims), Ok(pods)) = (Claims::of(cluster).await, cluster.list::<Pod>("").await) else {
        return Some("power loss on any volume that is on no chaos disk (the API did not list them)".to_owned());
    };
    let mut volumes = Vec::new();
    for victim in victims.into_iter().filter(|name| name.contains('/')) {
        let labels = match pods.iter().find(|pod| full_name(pod) == *victim) {
            Some(pod) => claims.not_cut(pod),
            None => vec!["any other volume".to_owned()],
        };
        volumes.extend((!labels.is_empty()).then(|| format!("{} of {}", labels.join(" and "), short_name(victim))));
    }
    (!volumes.is_empty()).then(|| format!("power loss on {:.400} (on no chaos disk, so not cut)", volumes.join(", ")))
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_a_volume_on_a_disk_is_cut_and_a_clone_can_give_one_to_a_plain_claim() {
        let claim = |name| json!({"name": name, "persistentVolumeClaim": {"claimName": name}});
        let volumes =
            [claim("data"), claim("log"), json!({"name": "tmp", "emptyDir": {}}), json!({"name": "code", "configMap": {}})];
        let mounts = ["data", "log", "tmp", "code"].map(|name| json!({"name": name}));
        let spec = json!({"containers": [{"volumeMounts": mounts}], "volumes": volumes});
        let pods: [Pod; 1] = [from_value(json!({"metadata": {"namespace": "a", "name": "db"}, "spec": spec})).unwrap()];
        let mut claims = Claims { plain: ["a/log".to_owned()].into(), ..Claims::default() };
        assert_eq!([false, true].map(|is_on_clone| claims.can_lose_power(&pods, is_on_clone)), [false, true]);
        claims.on_disks.insert("a/data".to_owned());
        assert_eq!(claims.not_cut(&pods[0]), ["claim log", "emptyDir tmp"]);
    }
}
