//! The runtime's settings.

use std::path::PathBuf;

use balsa_engine::Lacks;

use crate::{body, mirror};

/// Configuration of one node's Docker runtime.
#[derive(Debug, Clone)]
pub struct DockerConfig {
    /// The engine's socket.
    pub socket: PathBuf,
    /// Name of the cluster; a label on everything made.
    pub cluster: String,
    /// The cluster's name in the paths of cgroups.
    pub cgroup: String,
    /// Name of the node; a label on everything made.
    pub node: String,
    /// Container that owns the node's network namespace; `None`: the host's network is the node's.
    pub holder: Option<String>,
    /// Where control groups are mounted.
    pub cgroup_root: PathBuf,
    /// Image of the pause container.
    pub pause_image: String,
    /// How many starts run at a time.
    pub start_limit: usize,
    /// Maximum processes and threads per pod.
    pub pod_pids_limit: Option<u64>,
    /// Docker is dedicated to this node.
    pub own_engine: bool,
    /// Tried before an image's own registry.
    pub mirrors: Vec<mirror::Mirror>,
    /// File that records the images this node pulled; `None`: not persisted.
    pub pulled: Option<PathBuf>,
    /// How much of their logs containers keep.
    pub logs: body::LogLimits,
    /// How long changes of control groups take.
    pub cgroup_durations: balsa_process::metrics::Durations,
    /// What the agent has found lacking in the engine's cgroups.
    pub lacks: Lacks,
}

impl DockerConfig {
    /// Defaults: the usual socket and mounts, `balsa/pause:1`, four starts at a time, no holder.
    pub fn new(cluster: impl Into<String>, node: impl Into<String>) -> Self {
        let cluster = cluster.into();
        Self {
            socket: PathBuf::from("/var/run/docker.sock"),
            cgroup: cluster.clone(),
            cluster,
            node: node.into(),
            holder: None,
            cgroup_root: PathBuf::from("/sys/fs/cgroup"),
            pause_image: "balsa/pause:1".to_owned(),
            start_limit: 4,
            pod_pids_limit: None,
            own_engine: false,
            mirrors: Vec::new(),
            pulled: None,
            logs: body::LogLimits::default(),
            cgroup_durations: Default::default(),
            lacks: Lacks::default(),
        }
    }
}
