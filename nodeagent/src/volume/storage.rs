//! What the node has for the volumes of claims: its built-in directories, who keeps them, and which pod has a volume to
//! itself.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use balsa_process::lock::Mutex;

use super::chaos_disks::ChaosDisks;
use super::csi::mount::Csi;
use super::directories::Directories;
use super::keeper::Keeper;
use super::ledger::Ledger;
use super::propagation;
use crate::files::{KUBELET, NodeFiles};
use crate::log_files;

/// Shared by all pods of the node.
pub struct Storage {
    /// Name of the node.
    pub node: String,
    /// Built-in volumes.
    pub directories: Directories,
    /// Tells the API what is held; `None` for a node without one (tests, hollow nodes).
    pub keeper: Option<Arc<Keeper>>,
    /// Volumes of CSI drivers; `None` for a node without them.
    pub csi: Option<Arc<Csi>>,
    /// `None` for a node without real containers.
    pub disks: Option<ChaosDisks>,
    /// `None` where a hostPath is a path of the machine.
    pub files: Option<Arc<NodeFiles>>,
    /// What is mounted, for the metrics.
    pub ledger: Ledger,
    /// Paths of which the node has a copy of its own, and where that is.
    own_paths: Vec<(PathBuf, PathBuf)>,
    /// Volumes of mode ReadWriteOncePod: the UID of the pod that has each.
    alone: Mutex<BTreeMap<String, String>>,
}

impl Storage {
    /// Nothing is mounted yet.
    pub fn new(node: &str, directories: Directories, keeper: Option<Arc<Keeper>>) -> Self {
        let (ledger, alone) = (Ledger::default(), Mutex::default());
        Self { node: node.to_owned(), directories, keeper, csi: None, disks: None, files: None, ledger, own_paths: Vec::new(), alone }
    }

    /// With volumes of CSI drivers.
    pub fn with_csi(mut self, csi: Option<Arc<Csi>>) -> Self {
        self.csi = csi;
        self
    }

    /// With volumes of the class `chaos`.
    pub fn with_disks(mut self, disks: Option<ChaosDisks>) -> Self {
        self.disks = disks;
        self
    }

    /// With private files.
    pub fn with_files(mut self, files: Option<Arc<NodeFiles>>) -> Self {
        self.files = files;
        self
    }

    /// A file in `/var/lib/kubelet`, if the node has private files and this is one of them. It may come from a mount.
    pub fn kubelet_file(&self, name: &str) -> Option<PathBuf> {
        Some(self.files.as_ref()?.path(Path::new(KUBELET).join(name))).filter(|path| path.is_file())
    }

    /// With a log folder of the node's own.
    pub fn with_logs(mut self, logs: Option<PathBuf>) -> Self {
        self.own_paths.extend(logs.map(|logs| (log_files::KNOWN_AS.into(), logs)));
        self
    }

    /// With copies of its own of these paths, below `root`.
    pub fn with_own_paths(mut self, paths: &[PathBuf], root: &Path) -> Self {
        let absolute = paths.iter().filter_map(|path| Some((path.clone(), root.join(path.strip_prefix("/").ok()?))));
        self.own_paths.extend(absolute);
        self
    }

    /// A path that a hostPath volume names, as it is on the engine's host.
    pub fn host_path(&self, path: &str) -> PathBuf {
        let path = Path::new(path);
        let climbs = path.components().any(|part| part == std::path::Component::ParentDir);
        for (known_as, own) in &self.own_paths {
            if let (Ok(below), false) = (path.strip_prefix(known_as), climbs) {
                return own.components().chain(below.components()).collect();
            }
        }
        self.csi.as_ref().map_or_else(|| path.to_owned(), |csi| csi.paths.of_host_path(path))
    }

    /// Gives a volume to one pod, unless another has it.
    pub fn take_alone(&self, volume: &str, pod: &str) -> Result<(), String> {
        let mut alone = self.alone.lock();
        let owner = alone.entry(volume.to_owned()).or_insert_with(|| pod.to_owned());
        if owner == pod {
            return Ok(());
        }
        Err("volume uses the ReadWriteOncePod access mode and is already in use by another pod".to_owned())
    }

    /// What is mounted below a path of the drivers' is to be seen by others. Where the machine does not let us, the engine
    /// says what is wrong when it is asked to mount.
    pub fn share(&self, path: &Path) {
        let Some(root) = self.csi.as_ref().map(|csi| csi.paths.root()).filter(|root| path.starts_with(root)) else { return };
        if let Err(problem) = propagation::share(root) {
            tracing::warn!(problem, "CSI mounts will not propagate to other containers");
        }
    }

    /// Unmounts what a pod has of drivers, and gives free what it had to itself.
    pub async fn take_back(&self, pod: &str) -> Result<(), String> {
        if let Some(csi) = &self.csi {
            csi.unmount_all(pod).await?;
        }
        self.release(pod);
        Ok(())
    }

    /// UIDs of pods with volumes of drivers.
    pub fn mounted_pods(&self) -> Vec<String> {
        self.csi.as_ref().map(|csi| csi.paths.pods()).unwrap_or_default()
    }

    /// A pod has nothing mounted any more.
    fn release(&self, pod: &str) {
        self.ledger.forget(pod);
        self.alone.lock().retain(|_, owner| owner != pod);
        if let Some(keeper) = &self.keeper {
            keeper.used(pod, None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_has_logs_of_its_own() {
        let storage = Storage::new("n1", Directories::new(Path::new("/state"), None), None);
        assert_eq!(storage.host_path("/var/log"), Path::new("/var/log"));
        let storage = storage.with_logs(Some("/state/log".into())).with_own_paths(&["/etc/cni".into()], Path::new("/state/host"));
        for (path, place) in [
            ("/etc/cni/net.d", "/state/host/etc/cni/net.d"),
            ("/var/log", "/state/log"),
            ("/var/log/pods/", "/state/log/pods"),
            ("/var/logs", "/var/logs"),
            ("/var/log/../x", "/var/log/../x"),
            ("/var", "/var"),
        ] {
            assert_eq!(storage.host_path(path), Path::new(place), "{path}");
        }
    }

    #[test]
    fn a_pods_volumes_are_found_at_the_kubelets_paths() {
        let layout = crate::volume::Layout::new(Path::new("/state"));
        for (path, place) in [
            ("kubernetes.io~empty-dir/v", Some("/state/pods/u/volumes/v")),
            ("kubernetes.io~secret/v/key/", Some("/state/pods/u/volumes/v/key")),
            ("kubernetes.io~csi/v/mount", None),
            ("kubernetes.io~empty-dir", None),
            ("kubernetes.io~empty-dir/v/../w", None),
        ] {
            assert_eq!(layout.kubelet_volume(&format!("/var/lib/kubelet/pods/u/volumes/{path}")), place.map(PathBuf::from), "{path}");
        }
    }

    #[test]
    fn one_pod_at_a_time() {
        let storage = Storage::new("n1", Directories::new(std::path::Path::new("/state"), None), None);
        storage.take_alone("v", "one").unwrap();
        storage.take_alone("v", "one").unwrap();
        assert!(storage.take_alone("v", "two").is_err());
        storage.release("one");
        storage.take_alone("v", "two").unwrap();
    }
}
