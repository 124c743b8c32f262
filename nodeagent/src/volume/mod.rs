//! A pod's volumes and the files that the agent itself gives to containers.
//!
//! Everything lies under the agent's state directory, at the same path here and on the engine's host:
//!
//! ```text
//! STATE/pods/UID/volumes/NAME/            emptyDir, and ..data of what is projected
//! STATE/kubelet/pods/UID/volumes/…/NAME/  the same with private files, as a kubelet has them
//! STATE/pods/UID/etc/{hosts,hostname,resolv.conf}
//! STATE/pods/UID/containers/NAME/ATTEMPT  the termination message file
//! STATE/local-volumes/HANDLE/             the node's built-in volumes, see [`directories`]
//! STATE/disks/HANDLE/                     the images of those of the class `chaos`, see [`chaos_disks`]
//! ```
//!
//! Where the engine allows it, the volumes of Secrets and tokens are in `UID/NAME/` on a tmpfs instead, see [`secrets`].
//!
//! [`content`] says what is in projected volumes (pure), [`atomic`] writes it so that readers see all of it or
//! nothing, [`mount`] makes each kind of volume, [`claim`] those of claims, [`csi`] those of drivers, [`subpath`] resolves paths inside volumes
//! without being led out, [`ownership`] gives a volume to a pod's group. [`keeper`] tells the API what is held here.

pub mod atomic;
pub mod chaos_disks;
pub mod claim;
pub mod content;
pub mod csi;
pub mod directories;
pub mod host;
pub mod keeper;
pub mod ledger;
pub mod mount;
mod nested;
pub mod ownership;
mod pod_certificate;
mod private;
pub mod propagation;
pub mod secrets;
pub mod storage;
pub mod subpath;
mod trust_bundle;

use std::path::{Path, PathBuf};

use uuid::Uuid;

/// The kubelet's plugins for the volumes that are folders of one pod.
const TYPES: [&str; 5] = ["empty-dir", "configmap", "secret", "projected", "downward-api"];

/// Where the files of pods are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layout {
    state: PathBuf,
    /// The tmpfs of [`secrets`].
    secrets: Option<PathBuf>,
}

impl Layout {
    /// Below `state`.
    pub fn new(state: &Path) -> Self {
        Self { state: state.to_owned(), secrets: None }
    }

    #[must_use]
    pub fn with_secrets(self, secrets: Option<PathBuf>) -> Self {
        Self { secrets, ..self }
    }

    /// The folder of a pod's volumes in memory.
    fn in_memory(&self, uid: &str) -> Option<PathBuf> {
        Some(self.secrets.as_ref()?.join(uid))
    }

    /// The agent's state directory itself.
    pub fn state(&self) -> &Path {
        &self.state
    }

    /// A seccomp profile of the node, by the name that pods use: `localhostProfile`.
    pub fn seccomp(&self, name: &str) -> PathBuf {
        self.state.join("seccomp").join(name)
    }

    /// Everything of one pod.
    pub fn pod(&self, uid: &str) -> PathBuf {
        self.pods().join(uid)
    }

    /// All pods.
    pub fn pods(&self) -> PathBuf {
        self.state.join("pods")
    }

    /// The pods that have a directory. Skips files, links and names that are not UUIDs, which may belong to another program.
    pub fn pod_uids(&self) -> Vec<String> {
        let entries = std::fs::read_dir(self.pods()).into_iter().flatten().flatten();
        let directories = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        directories
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter(|name| Uuid::try_parse(name).is_ok())
            .collect()
    }

    /// One volume: in the kubelet's directory if it was made there, which a node with private files does.
    pub fn volume(&self, uid: &str, name: &str) -> PathBuf {
        if let Some(folder) = self.in_memory(uid).map(|pod| pod.join(name)).filter(|folder| secrets::reach(folder).is_dir()) {
            return folder;
        }
        let private = TYPES.iter().map(|plugin| self.plugin_volume(uid, plugin, name)).find(|folder| folder.is_dir());
        private.unwrap_or_else(|| self.pod(uid).join("volumes").join(name))
    }

    /// What a node with private files has as `/var/lib/kubelet/pods/UID`.
    fn kubelet_pod(&self, uid: &str) -> PathBuf {
        self.state.join("kubelet/pods").join(uid)
    }

    fn plugin_volume(&self, uid: &str, plugin: &str, name: &str) -> PathBuf {
        self.kubelet_pod(uid).join(format!("volumes/kubernetes.io~{plugin}/{name}"))
    }

    /// The volume that a kubelet would keep at `path`: `/var/lib/kubelet/pods/UID/volumes/kubernetes.io~TYPE/NAME`, or a path inside it.
    pub fn kubelet_volume(&self, path: &str) -> Option<PathBuf> {
        let parts: Vec<&str> = Path::new(path).strip_prefix(csi::KNOWN_AS).ok()?.iter().filter_map(|part| part.to_str()).collect();
        let ["pods", uid, "volumes", plugin, name, inside @ ..] = parts.as_slice() else { return None };
        let is_ours = TYPES.contains(&plugin.strip_prefix("kubernetes.io~")?) && !parts.contains(&"..");
        is_ours.then(|| inside.iter().fold(self.volume(uid, name), |path, part| path.join(part)))
    }

    /// A file of the agent's: `hosts`, `hostname`, `resolv.conf`.
    pub fn etc(&self, uid: &str, name: &str) -> PathBuf {
        self.pod(uid).join("etc").join(name)
    }

    /// The termination message of one instance.
    pub fn termination_log(&self, uid: &str, container: &str, attempt: u32) -> PathBuf {
        self.pod(uid).join("containers").join(container).join(attempt.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_named_by_a_uid_belong_to_pods() {
        let state = tempfile::tempdir().unwrap();
        let layout = Layout::new(state.path());
        assert!(layout.pod_uids().is_empty());
        let (from_api, from_file) = ("17a06af3-9568-438e-9675-dd71928b90c0", "27a06af39568438e9675dd71928b90c0");
        for name in [from_api, from_file, "lost+found", "manifests"] {
            std::fs::create_dir_all(layout.pod(name)).unwrap();
        }
        std::fs::write(layout.pod(&"3".repeat(32)), "").unwrap();
        std::os::unix::fs::symlink("manifests", layout.pod(&"4".repeat(32))).unwrap();
        let mut found = layout.pod_uids();
        found.sort();
        assert_eq!(found, [from_api, from_file]);
    }
}
