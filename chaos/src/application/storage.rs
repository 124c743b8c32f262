//! Where the pods of a workload write. Pure.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PodSpec, Volume};

/// What happens to a volume's data when its pod is replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sharing {
    /// It goes with the pod.
    Temporary,
    /// The replacement gets it, and nothing says that two pods may write to it.
    OneWriter,
    /// The replacement gets it, and it is declared for several writers.
    ManyWriters,
}

/// A volume that a container may write to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Writable {
    /// `claim data`. It has no line break.
    pub label: String,
    pub sharing: Sharing,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Storage {
    pub writable: Vec<Writable>,
    /// It has a ReadWriteOncePod claim, so a second pod that needs the claim waits until the first is gone.
    pub is_exclusive: bool,
}

impl Storage {
    /// `templates` are a StatefulSet's, and `claims` those of the namespace.
    pub fn of(pod: &PodSpec, templates: &[PersistentVolumeClaim], claims: &[PersistentVolumeClaim]) -> Self {
        let mut storage = Self::default();
        for template in templates {
            let name = template.metadata.name.as_deref().unwrap_or_default();
            storage.is_exclusive |= has_mode(template, "ReadWriteOncePod");
            if is_written(pod, name) {
                storage.writable.push(writable("claim template", name, Sharing::OneWriter));
            }
        }
        // A claim template replaces the volume of its name.
        for volume in pod.volumes.iter().flatten().filter(|volume| named(templates, &volume.name).is_none()) {
            let claim = volume.persistent_volume_claim.as_ref().and_then(|source| named(claims, &source.claim_name));
            storage.is_exclusive |= claim.is_some_and(|claim| has_mode(claim, "ReadWriteOncePod"));
            if is_written(pod, &volume.name) {
                storage.writable.extend(source(volume, claim));
            }
        }
        storage
    }

    /// Of two specifications of one workload's pods.
    pub fn join(mut self, other: Self) -> Self {
        self.is_exclusive &= other.is_exclusive;
        for volume in other.writable {
            if !self.writable.contains(&volume) {
                self.writable.push(volume);
            }
        }
        self
    }

    /// `claim a and claim b`: the volumes that are shared in one of these ways, if there are any.
    pub fn labels(&self, wanted: &[Sharing]) -> Option<String> {
        let found = self.writable.iter().filter(|volume| wanted.contains(&volume.sharing));
        let labels: Vec<&str> = found.map(|volume| volume.label.as_str()).collect();
        (!labels.is_empty()).then(|| labels.join(" and "))
    }
}

fn named<'a>(claims: &'a [PersistentVolumeClaim], name: &str) -> Option<&'a PersistentVolumeClaim> {
    claims.iter().find(|claim| claim.metadata.name.as_deref() == Some(name))
}

fn has_mode(claim: &PersistentVolumeClaim, mode: &str) -> bool {
    claim.spec.iter().flat_map(|spec| spec.access_modes.iter().flatten()).any(|own| own == mode)
}

fn is_written(pod: &PodSpec, volume: &str) -> bool {
    pod.containers.iter().chain(pod.init_containers.iter().flatten()).any(|container| {
        let is_mounted =
            container.volume_mounts.iter().flatten().any(|mount| mount.name == volume && mount.read_only != Some(true));
        is_mounted || container.volume_devices.iter().flatten().any(|device| device.name == volume)
    })
}

fn writable(kind: &str, name: &str, sharing: Sharing) -> Writable {
    Writable { label: format!("{kind} {}", name.escape_debug()), sharing }
}

/// `None` if the source holds no data that a pod can change. `claim` is the one that it names, if that exists.
fn source(volume: &Volume, claim: Option<&PersistentVolumeClaim>) -> Option<Writable> {
    let name = &volume.name;
    if let Some(source) = &volume.persistent_volume_claim {
        // Access modes do not make a mount read-only, so ReadOnlyMany is no proof.
        let is_for_many = claim.is_some_and(|claim| has_mode(claim, "ReadWriteMany"));
        let sharing = if is_for_many { Sharing::ManyWriters } else { Sharing::OneWriter };
        return (source.read_only != Some(true)).then(|| writable("claim", &source.claim_name, sharing));
    }
    if let Some(source) = &volume.host_path {
        let has_data = !matches!(source.type_.as_deref(), Some("Socket" | "CharDevice"));
        return has_data.then(|| writable("hostPath", &source.path, Sharing::OneWriter));
    }
    if let Some(source) = &volume.nfs {
        return (source.read_only != Some(true)).then(|| writable("NFS volume", name, Sharing::ManyWriters));
    }
    if let Some(source) = &volume.csi {
        // Its driver decides whether it outlives the pod.
        return (source.read_only != Some(true)).then(|| writable("CSI volume", name, Sharing::OneWriter));
    }
    if volume.empty_dir.is_some() {
        return Some(writable("emptyDir", name, Sharing::Temporary));
    }
    if volume.ephemeral.is_some() {
        return Some(writable("ephemeral volume", name, Sharing::Temporary));
    }
    let is_read_only = volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.downward_api.is_some()
        || volume.projected.is_some()
        || volume.image.is_some();
    // The other sources are disks, such as iSCSI.
    (!is_read_only).then(|| writable("volume", name, Sharing::OneWriter))
}
