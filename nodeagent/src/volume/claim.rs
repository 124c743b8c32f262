//! Mounts the volume of a claim: whether the claim may be used, then what kind of volume it has.

use std::path::{Path, PathBuf};

use balsa_api::builtin_storage::{INITIALIZED, NODE_ATTRIBUTE, SHARED, is_builtin, missing_data_remedy};
use k8s_openapi::api::core::v1::{
    CSIPersistentVolumeSource, HostPathVolumeSource, PersistentVolume, PersistentVolumeClaim, Pod,
};

use super::chaos_disks::{self, Request};
use super::csi::mount::Source;
use super::directories::Directories;
use super::host::{host_path, on_host};
use super::keeper::Directory;
use super::mount::{self, Place, PodVolumes};
use super::ownership;
use crate::files::table::Origin;
use crate::view;

/// The name of the volume that a pod may mount for a claim. Pure. An `Err` is for a person.
pub fn usable(pod: &Pod, claim: &PersistentVolumeClaim, ephemeral: bool) -> Result<String, String> {
    let namespace = view::namespace(pod);
    let name = claim.metadata.name.as_deref().unwrap_or_default();
    if ephemeral && !balsa_api::pod::is_controlled_by(&claim.metadata, view::uid(pod)) {
        let own = format!("{namespace}/{}", view::name(pod));
        return Err(format!("PVC {namespace}/{name} was not created for pod {own} (pod is not owner)"));
    }
    // A protected claim stays as long as its pod, and a restarted agent has to mount it again.
    let is_protected = claim.metadata.finalizers.iter().flatten().any(|finalizer| finalizer == "kubernetes.io/pvc-protection");
    if claim.metadata.deletion_timestamp.is_some() && !is_protected {
        return Err(format!("can't start pod because PVC {namespace}/{name} is being deleted"));
    }
    let bound = claim.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Bound");
    let volume = claim.spec.as_ref().and_then(|spec| spec.volume_name.clone()).filter(|name| bound && !name.is_empty());
    volume.ok_or_else(|| format!("error processing PVC {namespace}/{name}: PVC is not bound"))
}

/// Whether the volume is the claim's, and of a kind that can be mounted as files. Pure.
pub fn belongs(volume: &PersistentVolume, claim: &PersistentVolumeClaim) -> Result<(), String> {
    let name = volume.metadata.name.as_deref().unwrap_or_default();
    let spec = volume.spec.as_ref();
    let reference = spec.and_then(|spec| spec.claim_ref.as_ref());
    if reference.is_none_or(|reference| reference.uid != claim.metadata.uid) {
        let claim = claim.metadata.name.as_deref().unwrap_or_default();
        return Err(format!("persistentvolume {name:?} is not bound to persistentvolumeclaim {claim:?}"));
    }
    if spec.and_then(|spec| spec.volume_mode.as_deref()) == Some("Block") {
        return Err(format!("persistentvolume {name:?} is a block device: this node gives no devices to containers"));
    }
    Ok(())
}

fn is_alone(volume: &PersistentVolume) -> bool {
    let modes = volume.spec.as_ref().and_then(|spec| spec.access_modes.as_ref());
    modes.into_iter().flatten().any(|mode| mode == "ReadWriteOncePod")
}

/// The group that every container of a pod with this volume is added to.
fn group(volume: &PersistentVolume) -> Option<i64> {
    volume.metadata.annotations.as_ref()?.get("pv.beta.kubernetes.io/gid")?.parse::<u32>().ok().map(i64::from)
}

impl PodVolumes {
    /// Mounts the volume of a claim, which for an `ephemeral` volume has to be the pod's own. `known_as` is its name in the pod.
    pub(super) async fn claim(&self, pod: &Pod, known_as: &str, name: &str, read_only: bool, ephemeral: bool) -> Result<Place, String> {
        let claim = self.api.claim(view::namespace(pod), name).await.map_err(|error| error.to_string())?;
        let volume = usable(pod, &claim, ephemeral)?;
        let volume = self.api.volume(&volume).await.map_err(|error| error.to_string())?;
        belongs(&volume, &claim)?;
        self.groups.lock().extend(group(&volume));
        volume.spec.iter().for_each(|spec| self.storage.ledger.note_claim(pod, known_as, name, spec));
        let named = volume.metadata.name.clone().unwrap_or_default();
        if is_alone(&volume) {
            self.storage.take_alone(&named, view::uid(pod))?;
        }
        if let Some(csi) = volume.spec.as_ref().and_then(|spec| spec.csi.as_ref()).filter(|csi| !is_builtin(&csi.driver)) {
            let source = Source::of_volume(&volume, csi, read_only, mount::fs_group(pod));
            let place = self.driver(pod, source.clone()).await?;
            let size = volume.spec.as_ref().and_then(|spec| spec.capacity.as_ref()?.get("storage"));
            if let (Some(drivers), Some(size)) = (&self.storage.csi, size)
                && drivers.expand(self.api.as_ref(), pod, &source, &claim, size).await?
            {
                let text = format!("MountVolume.NodeExpandVolume succeeded for volume {named:?} {}", self.storage.node);
                self.api.event(pod, "", false, "FileSystemResizeSuccessful", &text);
            }
            return Ok(place);
        }
        let initialized = volume.metadata.annotations.as_ref().and_then(|annotations| annotations.get(INITIALIZED)?.parse().ok());
        let spec = volume.spec.unwrap_or_default();
        if let Some(host) = spec.host_path {
            return self.host_place(&host, read_only).await;
        }
        if let Some(local) = spec.local {
            let path = PathBuf::from(&local.path);
            let host = HostPathVolumeSource { path: local.path, type_: Some("Directory".to_owned()) };
            if self.storage.files.is_some()
                && let Place::Node(found) = self.host_place(&host, read_only).await?
            {
                self.give_to_group(pod, on_host(&found.source), found.read_only).await?;
                // A user's folder is never mounted inside the state.
                if found.origin == Origin::Node {
                    self.show_volume(pod, "local-volume", &named, &found.source).await;
                }
                return Ok(Place::Node(found));
            }
            self.disk(move || host_path(&host)).await?;
            self.give_to_group(pod, on_host(&path), read_only).await?;
            return Ok(Place::Host { path, read_only });
        }
        match spec.csi {
            Some(csi) => {
                let read_only = read_only || csi.read_only == Some(true);
                let path = self.builtin(pod, &named, &csi, initialized).await?;
                if chaos_disks::has_disk(&csi) && !self.hollow {
                    let size = crate::quantity::whole_of(spec.capacity.as_ref(), "storage").unwrap_or_default();
                    return self.on_disk(pod, known_as, Request { handle: csi.volume_handle, size }, read_only).await;
                }
                self.give_to_group(pod, path.clone(), read_only).await?;
                self.show_volume(pod, "csi", &format!("{named}/mount"), &path).await;
                Ok(Place::Host { path, read_only })
            }
            None => Err(format!(
                "persistentvolume {named:?} is of a kind that this node cannot mount: hostPath, local, csi and the built-in classes work"
            )),
        }
    }

    /// Mounts a volume of a CSI driver.
    pub(super) async fn driver(&self, pod: &Pod, source: Source) -> Result<Place, String> {
        let Some(csi) = self.storage.csi.as_ref().filter(|_| !self.hollow) else {
            return Err("this node has no CSI drivers".to_owned());
        };
        let (path, give) = csi.mount(self.api.as_ref(), pod, &source).await?;
        if give {
            // The driver mounted it where the engine sees it, which may not be where we do.
            self.give_to_group(pod, on_host(&path), source.read_only).await?;
            csi.group_applied(pod, &source);
        }
        Ok(Place::Host { path, read_only: source.read_only })
    }

    async fn on_disk(&self, pod: &Pod, known_as: &str, request: Request, read_only: bool) -> Result<Place, String> {
        let path = self.provide_disk(&request).await?;
        self.disks.lock().insert(known_as.to_owned(), request);
        let files = on_host(&path);
        self.give_to_group(pod, files.clone(), read_only).await?;
        if mount::fs_group(pod).is_some() {
            // Or a loss of power would take the volume from the group again.
            let sync = move || std::fs::File::open(files)?.sync_all();
            self.disk(move || sync().map_err(|error| format!("cannot sync the volume: {error}"))).await?;
        }
        Ok(Place::Host { path, read_only })
    }

    pub(super) async fn provide_disk(&self, request: &Request) -> Result<PathBuf, String> {
        let disks = self.storage.disks.as_ref().ok_or("this node has no chaos disks")?;
        disks.provide(request).await.map_err(|error| format!("{error:#}"))
    }

    /// The directory of a built-in volume.
    async fn builtin(
        &self,
        pod: &Pod,
        volume: &str,
        csi: &CSIPersistentVolumeSource,
        initialized: Option<bool>,
    ) -> Result<PathBuf, String> {
        let handle = &csi.volume_handle;
        let home = csi.volume_attributes.as_ref().and_then(|attributes| attributes.get(NODE_ATTRIBUTE));
        if let Some(home) = home.filter(|home| **home != self.storage.node) {
            return Err(format!("the data of {handle} is on node {home}, not on {}", self.storage.node));
        }
        let path = self.storage.directories.path(&csi.driver, handle)?;
        if let Some(keeper) = &self.storage.keeper {
            keeper.used(view::uid(pod), Some(handle));
            // A hand-written local volume that names no node has a directory on each node, and may still be new on this one.
            let is_one_directory = home.is_some() || csi.driver == SHARED;
            let is_marked = initialized.is_some();
            let initialized = initialized.filter(|initialized| is_one_directory || !initialized);
            let mut directory = keeper.provide(handle, &path, initialized).await?;
            if directory == Directory::Missing && !is_marked {
                // Version 0.1 ran such a pod, and its states have to go on running.
                let text = format!("the data of volume {volume} was gone before Balsa was upgraded: the volume starts empty");
                self.api.event(pod, "", true, "VolumeDataMissing", &text);
                directory = keeper.provide(handle, &path, Some(false)).await?;
            }
            if directory == Directory::Missing {
                let remedy = missing_data_remedy(volume);
                return Err(format!("the volume's data is missing, because the directory {} is gone: {remedy}", path.display()));
            }
        } else {
            let made = path.clone();
            self.disk(move || Directories::make(&made)).await?;
        }
        Ok(path)
    }

    /// Gives what lies below `root` to the pod's `fsGroup`, if it has one and may write.
    async fn give_to_group(&self, pod: &Pod, root: PathBuf, read_only: bool) -> Result<(), String> {
        let Some(group) = mount::fs_group(pod).filter(|_| !read_only) else { return Ok(()) };
        let spec = view::spec(pod);
        let policy = spec.security_context.as_ref().and_then(|context| context.fs_group_change_policy.as_deref());
        let on_mismatch = policy == Some("OnRootMismatch");
        let give = move |root: &Path| ownership::give(root, group, false, on_mismatch);
        self.disk(move || give(&root).map_err(|error| format!("applyFSGroup failed for vol {}: {error}", root.display()))).await
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn of<K: serde::de::DeserializeOwned>(value: Value) -> K {
        serde_json::from_value(value).unwrap()
    }

    #[test]
    fn which_claims_may_be_used() {
        let pod: Pod = of(json!({"metadata": {"name": "p", "namespace": "n", "uid": "u"}, "spec": {"containers": []}}));
        let claim = |more: Value| -> PersistentVolumeClaim {
            let mut claim = json!({"metadata": {"name": "c", "uid": "uc"}, "spec": {"volumeName": "v"}, "status": {"phase": "Bound"}});
            for (key, value) in more.as_object().unwrap() {
                claim[key] = value.clone();
            }
            of(claim)
        };
        let owned = |uid: &str| {
            let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": "p", "uid": uid, "controller": true});
            claim(json!({"metadata": {"name": "c", "ownerReferences": [owner]}}))
        };
        assert_eq!(usable(&pod, &claim(json!({})), false).unwrap(), "v");
        assert_eq!(usable(&pod, &owned("u"), true).unwrap(), "v");
        let problem = |claim: &PersistentVolumeClaim, ephemeral| usable(&pod, claim, ephemeral).unwrap_err();
        assert_eq!(problem(&owned("x"), true), "PVC n/c was not created for pod n/p (pod is not owner)");
        assert_eq!(problem(&claim(json!({"status": {"phase": "Pending"}})), false), "error processing PVC n/c: PVC is not bound");
        let going = claim(json!({"metadata": {"name": "c", "deletionTimestamp": "2026-01-01T00:00:00Z"}}));
        assert_eq!(problem(&going, false), "can't start pod because PVC n/c is being deleted");
        let mut protected = going;
        protected.metadata.finalizers = Some(vec!["kubernetes.io/pvc-protection".to_owned()]);
        assert_eq!(usable(&pod, &protected, false).unwrap(), "v");
    }

    #[test]
    fn a_volume_of_another_claim_is_not_mounted() {
        let claim: PersistentVolumeClaim = of(json!({"metadata": {"name": "c", "uid": "uc"}}));
        let volume = |uid: &str, mode: &str| -> PersistentVolume {
            of(json!({"metadata": {"name": "v"}, "spec": {"claimRef": {"uid": uid}, "volumeMode": mode}}))
        };
        assert!(belongs(&volume("uc", "Filesystem"), &claim).is_ok());
        assert!(belongs(&volume("other", "Filesystem"), &claim).unwrap_err().contains("not bound"));
        assert!(belongs(&volume("uc", "Block"), &claim).unwrap_err().contains("block device"));
    }

    #[test]
    fn a_volume_may_name_a_group() {
        let annotated = |gid: &str| -> PersistentVolume { of(json!({"metadata": {"annotations": {"pv.beta.kubernetes.io/gid": gid}}})) };
        assert_eq!((group(&annotated("1234")), group(&annotated("staff"))), (Some(1234), None));
    }
}
