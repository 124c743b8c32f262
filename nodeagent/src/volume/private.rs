//! The volumes of a pod on a node with private files: its host paths, and its folder in `/var/lib/kubelet/pods`.

use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{Container, HostPathVolumeSource, Pod, Volume, VolumeMount};

use super::mount::{Place, PodVolumes};
use super::{atomic, csi, host, propagation, secrets};
use crate::files::NodeFiles;
use crate::files::table::{Entry, moved};
use crate::runtime::host::mounts_below;
use crate::runtime::{Mount, MountSource, Propagation};
use crate::view;

/// Finds a hostPath or local volume, and checks or creates it as its type says.
pub(super) fn host_place(files: &NodeFiles, volume: &HostPathVolumeSource, read_only: bool) -> Result<Place, String> {
    let mut found = files.locate_volume(Path::new(&volume.path)).map_err(|error| format!("{}: {error}", volume.path))?;
    let path = files.reach(&found);
    let hint =
        if path.exists() { "" } else { " (this node has private files, and sees your computer's only through its mounts)" };
    host::check_type(&path, volume).map_err(|problem| problem + hint)?;
    found.read_only |= read_only;
    Ok(Place::Node(found))
}

/// A container's mount of such a volume at `target`, followed by those of the node's mounts below it.
pub(super) fn mounts(
    files: &NodeFiles,
    volume: &Entry,
    mount: &VolumeMount,
    sub_path: &str,
    target: &str,
) -> std::io::Result<Vec<Mount>> {
    let top = files.locate_sub_path(&volume.node_path, sub_path)?;
    let for_engine = |entry: Entry| Mount {
        target: moved(&entry.node_path, &top.node_path, Path::new(target)).display().to_string(),
        read_only: entry.read_only || volume.read_only || mount.read_only == Some(true),
        source: source(entry.source, entry.propagation),
    };
    Ok(files.mounts(&top, wanted_propagation(mount)).into_iter().map(for_engine).collect())
}

pub(super) fn wanted_propagation(mount: &VolumeMount) -> Option<Propagation> {
    match mount.mount_propagation.as_deref()? {
        "Bidirectional" => Some(Propagation::Bidirectional),
        "HostToContainer" => Some(Propagation::HostToContainer),
        _ => None,
    }
}

pub(super) fn source(path: PathBuf, propagation: Option<Propagation>) -> MountSource {
    match propagation {
        None => MountSource::Host(path),
        // From a mount that is not shared nothing would come, and the engine refuses it.
        Some(Propagation::HostToContainer) if !propagation::is_shared(&path) => MountSource::Host(path),
        Some(way) => MountSource::Propagated(path, way),
    }
}

/// The kubelet's plugin for an emptyDir or a projected volume.
pub(super) fn plugin_of(volume: &Volume) -> &'static str {
    match volume {
        Volume { config_map: Some(_), .. } => "configmap",
        Volume { secret: Some(_), .. } => "secret",
        Volume { projected: Some(_), .. } => "projected",
        Volume { downward_api: Some(_), .. } => "downward-api",
        _ => "empty-dir",
    }
}

impl PodVolumes {
    /// The mounts for a container's `volumeMounts`, in their order, and then those that the node has below them.
    pub fn resolve_all(
        &self,
        pod: &Pod,
        container: &Container,
        expand: impl Fn(&str) -> Result<String, String>,
    ) -> Result<Vec<Mount>, String> {
        let resolve = |mount| self.resolve(pod, &container.name, mount, &expand);
        let groups: Result<Vec<_>, _> = container.volume_mounts.iter().flatten().map(resolve).collect();
        Ok(flatten(&groups?))
    }

    /// Where the files of an emptyDir or projected volume go. One from before `--private-files` was set stays where it is.
    pub(super) fn directory(&self, pod: &Pod, volume: &Volume) -> PathBuf {
        let present = self.layout.volume(view::uid(pod), &volume.name);
        // A pod of an earlier release has its files on the disk mounted.
        if let Some(folder) = self.layout.in_memory(view::uid(pod))
            && secrets::belongs_in_memory(volume)
            && !atomic::is_written(&secrets::reach(&present))
        {
            return folder.join(&volume.name);
        }
        if self.storage.files.is_none() || secrets::reach(&present).exists() {
            return present;
        }
        self.layout.plugin_volume(view::uid(pod), plugin_of(volume), &volume.name)
    }

    /// Velero's node agent exits unless each pod has this folder, also one without volumes.
    pub(super) async fn create_kubelet_folder(&self, pod: &Pod) {
        if self.storage.files.is_some()
            && let Err(error) = tokio::fs::create_dir_all(self.layout.kubelet_pod(view::uid(pod)).join("volumes")).await
        {
            tracing::warn!(%error, "cannot create the pod's folder in /var/lib/kubelet");
        }
    }

    /// Mounts the folder of a claim, or of a volume in memory, where backup agents look for it. The pod itself does not depend on that.
    pub(super) async fn show_volume(&self, pod: &Pod, plugin: &str, name: &str, folder: &Path) {
        if self.storage.files.is_none() {
            return;
        }
        let point = self.layout.plugin_volume(view::uid(pod), plugin, name);
        let folder = folder.to_owned();
        if let Err(problem) = self.disk(move || propagation::bind(&folder, &point)).await {
            tracing::warn!(problem, "a volume will not appear in /var/lib/kubelet");
        }
    }

    /// Unmounts what the agent or containers have mounted in the pod's folder, so that its removal cannot delete their data.
    pub(super) async fn unmount_kubelet_folder(&self, uid: &str) -> Result<(), String> {
        let folder = self.layout.kubelet_pod(uid);
        self.disk(move || if folder.is_dir() { propagation::unmount_below(&folder, csi::mount::is_published) } else { Ok(()) })
            .await
    }
}

/// Deletes a folder, if there is one. Refuses while this process has a mount in it, which may be a claim or a user's folder.
pub(super) fn remove_unmounted(folder: &Path) -> std::io::Result<()> {
    if !folder.is_dir() {
        return Ok(());
    }
    match mounts_below(&std::fs::read("/proc/self/mountinfo")?, &folder.canonicalize()?).first() {
        Some(point) => Err(std::io::Error::other(format!("{} is still mounted", point.display()))),
        None => std::fs::remove_dir_all(folder),
    }
}

/// The first mount of each group, then the others, except those that another group's first one covers.
fn flatten(groups: &[Vec<Mount>]) -> Vec<Mount> {
    let own = Vec::from_iter(groups.iter().filter_map(|group| group.first()));
    let mut all = own.clone();
    for (first, rest) in groups.iter().filter_map(|group| group.split_first()) {
        all.extend(rest.iter().filter(|inner| {
            let around = own.iter().filter(|outer| Path::new(&inner.target).starts_with(&outer.target));
            around.max_by_key(|outer| Path::new(&outer.target).components().count()) == Some(&first)
        }));
    }
    all.into_iter().cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_containers_own_mounts_cover_those_of_the_node() {
        let mount = |target: &str| Mount { source: MountSource::Host("/".into()), target: target.into(), read_only: false };
        let groups = ["/host /host/proc /host/sys /host/var/lib/kubelet", "/host/var", "/host/sys/"];
        let groups = groups.map(|group| Vec::from_iter(group.split(' ').map(mount)));
        assert_eq!(flatten(&groups), ["/host", "/host/var", "/host/sys/", "/host/proc"].map(mount));
    }
}
