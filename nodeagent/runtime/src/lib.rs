//! The interface between the pod life cycle and a container runtime.
//!
//! Two implementations: Docker (`balsa-nodeagent-docker`) and [`fake`], which keeps containers in memory for tests and hollow
//! nodes. Restart policy, back-off and Kubernetes objects stay above this interface.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "tests"))]

pub mod disk;
pub mod fake;
mod node;
pub mod own_images;
pub mod ports;
pub mod reference;
pub mod sockets;
mod stall;
pub mod teardown;

pub use balsa_host::machine as host;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use jiff::Timestamp;
use thiserror::Error;
use tokio::sync::mpsc;

pub use node::{DiskIo, NodeGroup, Occupied, OwnImages, Space, Tier};
pub use stall::{Stall, Stalls, Waited};

/// The pod of a sandbox or container. Stored as labels, so that a restarted agent finds its objects.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PodRef {
    /// `metadata.namespace`
    pub namespace: String,
    /// `metadata.name`
    pub name: String,
    /// `metadata.uid`
    pub uid: String,
}

/// The pod's network, IPC and UTS namespaces, held by a pause container.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SandboxSpec {
    pub pod: PodRef,
    /// Counts sandboxes of one pod, from 0.
    pub attempt: u32,
    /// `hostname` in the pod.
    pub hostname: String,
    /// Whether the pod uses the node's network instead of its own.
    pub host_network: bool,
    /// Whether all containers share one PID namespace.
    pub share_processes: bool,
    /// Whether the containers see the processes of the engine's host.
    pub host_pid: bool,
    /// Whether the containers use the IPC namespace of the engine's host.
    pub host_ipc: bool,
    /// `net.ipv4.…` and the like.
    pub sysctls: BTreeMap<String, String>,
    /// Memory-backed emptyDirs, which live as long as the sandbox: name → size limit in bytes.
    pub memory_volumes: BTreeMap<String, Option<u64>>,
    /// The group that owns them.
    pub fs_group: Option<u32>,
    /// Limits of the pod's cgroup.
    pub resources: PodResources,
    /// The QoS cgroup of the pod.
    pub tier: Tier,
    /// Huge pages that the pod may use, bytes by page size in bytes.
    pub huge_pages: BTreeMap<u64, u64>,
    /// hostPort forwards.
    pub host_ports: Vec<HostPort>,
    /// The pod's annotations, for network plugins.
    pub annotations: BTreeMap<String, String>,
}

/// A port of the node that leads to the pod.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// Where the node listens; `None` for every address.
    pub host_ip: Option<IpAddr>,
    /// The node's port.
    pub host_port: u16,
    /// The pod's port.
    pub container_port: u16,
    /// `TCP` or `UDP`
    pub protocol: String,
}

/// Limits of the pod as a whole; 0 or `None`: no limit.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct PodResources {
    /// cgroup CPU shares (v1 scale, 2 to 262144).
    pub cpu_shares: u64,
    /// Bytes; only where every container has a limit.
    pub memory_limit: Option<u64>,
    /// Thousandths of a CPU; only where every container has a limit.
    pub cpu_limit_milli: Option<u64>,
}

/// A sandbox as the engine has it now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SandboxStatus {
    /// The engine's identifier.
    pub id: String,
    pub pod: PodRef,
    /// Counts sandboxes of one pod, from 0.
    pub attempt: u32,
    /// Its first process lives, with a network or without.
    pub running: bool,
    /// Its namespaces exist and its network is set up.
    pub ready: bool,
    /// Pod addresses, the first one is primary; empty on the host network.
    pub ips: Vec<IpAddr>,
    /// When it was created.
    pub created_at: Timestamp,
}

/// Where a mount comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MountSource {
    /// A directory or file that exists on the engine's host.
    Host(PathBuf),
    /// A host path with mount propagation.
    Propagated(PathBuf, Propagation),
    /// A memory volume of the sandbox, by name.
    Memory(String),
}

/// Which mounts below a volume are seen on the other side.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Propagation {
    /// The container sees what is mounted on the host.
    HostToContainer,
    /// Each sees what the other mounts.
    Bidirectional,
}

/// One mount of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    pub source: MountSource,
    /// Absolute path in the container.
    pub target: String,
    /// Whether the container may not write.
    pub read_only: bool,
}

/// Linux security settings of a container; `None` leaves the image's or engine's choice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Security {
    /// `UID` or `UID:GID` or an image's user name.
    pub user: Option<String>,
    /// Supplementary groups.
    pub groups: Vec<i64>,
    /// Capabilities added, without `CAP_`.
    pub add_capabilities: Vec<String>,
    /// Capabilities dropped; `ALL` for all.
    pub drop_capabilities: Vec<String>,
    /// All capabilities that the machine allows.
    pub privileged: bool,
    /// Root file system not writable.
    pub read_only_root: bool,
    /// `no_new_privs`
    pub no_new_privileges: bool,
    /// `None`: engine's default; `Some("unconfined")`; `Some(JSON)`.
    pub seccomp: Option<String>,
    /// `None`: engine's default; `Some("unconfined")`; the name of a profile that the machine has loaded.
    pub apparmor: Option<String>,
    /// Nothing of /proc is hidden or read-only.
    pub unmasked_proc: bool,
}

/// A container, ready to be made.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContainerSpec {
    pub pod: PodRef,
    /// Container name in the pod.
    pub name: String,
    /// Restart count of this instance, from 0.
    pub attempt: u32,
    /// Fingerprint of the container's spec: a change means the container must be replaced.
    pub spec_hash: String,
    /// The image as the engine knows it.
    pub image: String,
    /// ENTRYPOINT; empty leaves the image's.
    pub command: Vec<String>,
    /// CMD; empty leaves the image's (unless `command` is given).
    pub args: Vec<String>,
    /// `NAME=VALUE` in order.
    pub env: Vec<(String, String)>,
    /// Working directory; empty leaves the image's.
    pub working_dir: String,
    /// All mounts, /etc/hosts, /etc/resolv.conf and the termination log among them.
    pub mounts: Vec<Mount>,
    /// `securityContext`
    pub security: Security,
    /// cgroup CPU shares (v1 scale, 2 to 262144).
    pub cpu_shares: u64,
    /// Thousandths of a CPU.
    pub cpu_limit_milli: Option<u64>,
    /// Bytes.
    pub memory_limit: Option<u64>,
    /// −998 to 1000; clamped to what the machine allows.
    pub oom_score_adj: i64,
    /// Keep standard input open.
    pub stdin: bool,
    /// Close standard input after the first attach ends.
    pub stdin_once: bool,
    /// With a terminal.
    pub tty: bool,
    /// `STOPSIGNAL`; `None` leaves the image's.
    pub stop_signal: Option<String>,
    /// The time between signal and kill when it is stopped without the agent.
    pub stop_grace_seconds: i64,
    /// A restartable init container, which is stopped after the others.
    pub is_sidecar: bool,
    /// An init container, or a container of a Job: it is expected to end.
    pub is_task: bool,
    /// ID of the container to share a PID namespace with.
    pub process_target: Option<String>,
}

/// A container's state in the engine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ContainerState {
    /// Made, never started.
    Created,
    Running {
        started_at: Timestamp,
    },
    /// Ended.
    Exited {
        started_at: Timestamp,
        finished_at: Timestamp,
        /// Its exit code; 128+N after signal N.
        exit_code: i32,
        /// Whether the kernel killed it for memory.
        oom_killed: bool,
        /// The runtime's error if the start failed; else empty.
        error: String,
    },
}

/// A container as the engine has it now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerStatus {
    /// The engine's identifier.
    pub id: String,
    pub pod: PodRef,
    /// Container name in the pod.
    pub name: String,
    /// Restart count of this instance.
    pub attempt: u32,
    /// Fingerprint it was made from.
    pub spec_hash: String,
    /// Image as it was asked for.
    pub image: String,
    /// Image digest reference or identifier.
    pub image_id: String,
    pub state: ContainerState,
    /// Host PID of its main process, if visible.
    pub pid: Option<i32>,
    /// The file on the engine's host that its log is written to, where there is one.
    pub log: Option<PathBuf>,
    /// The engine's identifier of the sandbox that it was made in.
    pub sandbox: String,
    /// When it was made.
    pub created_at: Timestamp,
}

/// An image in the node's cache.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageInfo {
    /// The engine's identifier, `sha256:…`.
    pub id: String,
    /// `repo@sha256:…`, or the identifier where the image came from no registry.
    pub digest: String,
    /// Names.
    pub tags: Vec<String>,
    /// Bytes.
    pub size: u64,
    /// `USER` of the image; empty for root.
    pub user: String,
}

/// Credentials for a registry. `Debug` never shows the password.
#[derive(Clone, PartialEq, Eq)]
pub struct RegistryAuth {
    /// `docker.io`, `127.0.0.1:5000`
    pub server: String,
    /// User.
    pub username: String,
    /// Password or token.
    pub password: String,
}

impl std::fmt::Debug for RegistryAuth {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RegistryAuth").field("server", &self.server).field("username", &self.username).finish_non_exhaustive()
    }
}

/// An event that triggers a pod sync.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuntimeEvent {
    /// UID of the affected pod.
    pub pod_uid: String,
    /// The engine's identifier of it.
    pub container_id: String,
    /// `start`, `die`, `oom`, …
    pub what: String,
}

/// Which output of a container's log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogOptions {
    /// Stay and deliver what comes.
    pub follow: bool,
    /// Prefix every line with its time, RFC 3339 with nanoseconds.
    pub timestamps: bool,
    /// Only the last lines.
    pub tail_lines: Option<u64>,
    /// Only from then on.
    pub since: Option<Timestamp>,
    /// Standard output wanted.
    pub stdout: bool,
    /// Standard error wanted.
    pub stderr: bool,
}

/// One piece of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// From standard output (or the terminal).
    Stdout(Bytes),
    /// From standard error.
    Stderr(Bytes),
}

/// What goes into a process that is executed or attached to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Bytes for standard input.
    Data(Bytes),
    /// End of standard input.
    Eof,
    /// The terminal's new size: columns, rows.
    Resize(u16, u16),
}

/// A running exec or attach.
#[derive(Debug)]
pub struct Session {
    /// To the process. Bounded.
    pub input: mpsc::Sender<Input>,
    /// From the process; closed when it ends.
    pub output: mpsc::Receiver<Output>,
    /// Exit code, once the output is closed; an attach has none.
    pub exit: tokio::sync::oneshot::Receiver<Result<i32, RuntimeError>>,
}

/// What a command printed and how it ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecResult {
    /// Exit code.
    pub exit_code: i32,
    /// Both outputs, at most 16 KiB.
    pub output: String,
}

/// Use of resources, now.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Usage {
    /// Nanoseconds of CPU since the start.
    pub cpu_nanos: u64,
    /// Working set, bytes.
    pub memory_bytes: u64,
    /// Processes and threads.
    pub pids: u64,
    /// Memory with all caches, bytes.
    pub memory_total: u64,
    /// Anonymous memory, bytes.
    pub rss: u64,
    /// Page faults since the start.
    pub page_faults: u64,
    /// Those of them that had to read from a disk.
    pub major_page_faults: u64,
    /// Swapped out, bytes.
    pub swap_bytes: u64,
    /// How long its processes waited.
    pub stalls: Stalls,
    /// File pages that the kernel keeps for it, bytes.
    pub cache: u64,
    /// CFS periods, throttled periods, and throttled nanoseconds.
    pub throttled: [u64; 3],
}

/// Counters of one pod interface.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Traffic {
    /// `eth0`
    pub interface: String,
    /// Bytes, packets, errors, dropped: received.
    pub received: [u64; 4],
    /// Bytes, packets, errors, dropped: sent.
    pub sent: [u64; 4],
}

/// What a pod as a whole uses, now.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodUsage {
    /// Of its control group.
    pub usage: Usage,
    /// By interface; empty on the host's network.
    pub traffic: Vec<Traffic>,
}

/// An error of the container runtime.
#[derive(Debug, Clone, Error, PartialEq, Eq)]
pub enum RuntimeError {
    /// The engine cannot be reached or did not answer in time: try again later.
    #[error("container engine unavailable: {0}")]
    Unavailable(String),
    /// No such container, sandbox or image.
    #[error("{0}")]
    NotFound(String),
    /// The image reference is invalid.
    #[error("couldn't parse image name {0}")]
    InvalidImageName(String),
    /// The registry refused or failed.
    #[error("{0}")]
    Pull(String),
    /// The container could not be made.
    #[error("{0}")]
    Create(String),
    /// The container or the command could not be started. The exit code is 127 (no such program), 126 (not executable) or 128.
    #[error("{message}")]
    Start {
        /// The runtime's error message.
        message: String,
        /// As a shell would have it.
        exit_code: i32,
    },
    /// Pod network could not be set up or taken down.
    #[error("{0}")]
    Network(String),
    /// The call timed out.
    #[error("timed out after {0:?}")]
    Timeout(Duration),
    /// Any other runtime error.
    #[error("{0}")]
    Other(String),
}

/// The result of a call to the engine.
pub type RuntimeResult<T> = Result<T, RuntimeError>;

/// A container runtime with the network and cgroups of one node. Every call has a timeout and is idempotent.
#[async_trait]
pub trait Runtime: Send + Sync + 'static {
    /// Name and version as in `containerRuntimeVersion`: `docker://20.10.24`.
    async fn version(&self) -> RuntimeResult<String>;

    /// Makes cgroup, pause container and pod network.
    async fn create_sandbox(&self, spec: &SandboxSpec) -> RuntimeResult<SandboxStatus>;
    /// Stops the pause container and takes the network down; leaves the record.
    async fn stop_sandbox(&self, id: &str) -> RuntimeResult<()>;
    /// Removes the record, the memory volumes and the pod's cgroup.
    async fn remove_sandbox(&self, id: &str) -> RuntimeResult<()>;
    /// Completes a `remove_sandbox` that was interrupted after the pod's last sandbox was gone. Idempotent.
    async fn finish_removal(&self, _uid: &str) -> RuntimeResult<()> {
        Ok(())
    }

    /// Changes limits of the pod as a whole. What is `None` or 0 stays as it is.
    async fn update_sandbox(&self, id: &str, pod: &PodRef, resources: &PodResources) -> RuntimeResult<()>;

    /// Makes a container in a sandbox; returns its identifier.
    async fn create_container(&self, sandbox_id: &str, spec: &ContainerSpec) -> RuntimeResult<String>;
    /// Starts it.
    async fn start_container(&self, id: &str) -> RuntimeResult<()>;
    /// Sends the stop signal, waits `grace`, then kills. Returns once it is dead.
    async fn stop_container(&self, id: &str, grace: Duration) -> RuntimeResult<()>;
    /// Removes a dead container and its log.
    async fn remove_container(&self, id: &str) -> RuntimeResult<()>;
    /// Changes limits of a running container.
    async fn update_container(
        &self,
        id: &str,
        cpu_shares: u64,
        cpu_limit_milli: Option<u64>,
        memory_limit: Option<u64>,
    ) -> RuntimeResult<()>;

    /// Every sandbox of this node.
    async fn list_sandboxes(&self) -> RuntimeResult<Vec<SandboxStatus>>;
    /// Every container of this node, pauses excepted.
    async fn list_containers(&self) -> RuntimeResult<Vec<ContainerStatus>>;
    /// The same for one pod. It does not wait for other pods: Docker answers nothing about a container while starting it.
    async fn list_pod_containers(&self, uid: &str) -> RuntimeResult<Vec<ContainerStatus>> {
        Ok(self.list_containers().await?.into_iter().filter(|container| container.pod.uid == uid).collect())
    }
    /// One container.
    async fn inspect_container(&self, id: &str) -> RuntimeResult<ContainerStatus>;
    /// Subscribes to events. The channel is bounded; when it closes, relist and subscribe again.
    async fn events(&self) -> RuntimeResult<mpsc::Receiver<RuntimeEvent>>;

    /// The image, where it is in the cache of this node.
    async fn image(&self, name: &str) -> RuntimeResult<Option<ImageInfo>>;
    /// Pulls an image, calling `progress` periodically with a human-readable line.
    async fn pull_image(
        &self,
        name: &str,
        auth: Option<&RegistryAuth>,
        progress: &(dyn Fn(String) + Send + Sync),
    ) -> RuntimeResult<ImageInfo>;
    /// Writes the files of an image below a folder that is there and empty.
    async fn unpack_image(&self, image: &str, into: &Path) -> RuntimeResult<()> {
        Err(RuntimeError::Other(format!("this runtime cannot unpack {image} into {}", into.display())))
    }
    /// Every image.
    async fn list_images(&self) -> RuntimeResult<Vec<ImageInfo>>;

    /// Runs a command in a container and waits for it; kills it when the time is over.
    async fn exec(&self, id: &str, command: &[String], timeout: Duration) -> RuntimeResult<ExecResult>;
    /// Runs a command in a container with streams.
    async fn exec_session(&self, id: &str, command: &[String], stdin: bool, tty: bool) -> RuntimeResult<Session>;
    /// Attaches to a container's own process.
    async fn attach(&self, id: &str, stdin: bool, tty: bool) -> RuntimeResult<Session>;
    /// A container's log. The channel is bounded and closes at the end.
    async fn logs(&self, id: &str, options: &LogOptions) -> RuntimeResult<mpsc::Receiver<RuntimeResult<Output>>>;
    /// A TCP connection to a port inside the sandbox's network namespace (127.0.0.1 there).
    async fn connect(&self, sandbox_id: &str, port: u16) -> RuntimeResult<tokio::net::TcpStream>;
    /// How a probe or a hook of a container reaches a port.
    async fn route(&self, _id: &str, _port: u16) -> RuntimeResult<sockets::Route> {
        Ok(sockets::Route::Network)
    }
    /// The folder on the engine's host at which a memory volume is mounted while its sandbox runs.
    async fn memory_volume(&self, _pod: &PodRef, name: &str) -> RuntimeResult<PathBuf> {
        Err(RuntimeError::NotFound(format!("this runtime has no folder for volume {name}")))
    }
    /// Resource use of a container.
    async fn usage(&self, id: &str) -> RuntimeResult<Usage>;

    /// Sets the limits of the node's group and of the groups between it and the pods. Where an engine has no groups
    /// there is nothing to do.
    async fn shape_node(&self, _group: &NodeGroup) -> RuntimeResult<()> {
        Ok(())
    }
    /// Resource use of all pods of the node.
    async fn node_usage(&self) -> RuntimeResult<Usage> {
        Err(unmeasured())
    }
    /// Percent of the last minute in which some process of the node's pods waited for a CPU.
    async fn cpu_pressure(&self) -> RuntimeResult<f64> {
        Err(unmeasured())
    }
    /// Resource use of a sandbox with all its containers; `None` where it is not measured.
    async fn pod_usage(&self, sandbox_id: &str) -> RuntimeResult<Option<PodUsage>> {
        let _ = sandbox_id;
        Ok(None)
    }
    /// Why limits of this container are not enforced; a sentence for each.
    async fn unenforced_limits(&self, _spec: &ContainerSpec) -> RuntimeResult<Vec<String>> {
        Ok(Vec::new())
    }
    /// What a pod listens on; `None` if that is not known, as for a pod in the node's network.
    async fn listening(&self, _sandbox_id: &str) -> RuntimeResult<Option<Vec<sockets::Socket>>> {
        Ok(None)
    }
    /// What a container has written: into its own root file system, and to its log.
    async fn container_disk(&self, _id: &str) -> RuntimeResult<(Occupied, Occupied)> {
        Err(unmeasured())
    }
    /// What a container has read and written, by device.
    async fn container_io(&self, _id: &str) -> RuntimeResult<Vec<DiskIo>> {
        Err(unmeasured())
    }
    /// The file system with the engine's images and containers, and whether it is the one that `path` is on.
    async fn image_space(&self, _path: &std::path::Path) -> RuntimeResult<(Space, bool)> {
        Err(unmeasured())
    }
    /// Images that this node may remove.
    async fn own_images(&self) -> RuntimeResult<OwnImages> {
        Ok(OwnImages::default())
    }
    /// Removes an image with all its names.
    async fn remove_image(&self, id: &str) -> RuntimeResult<()> {
        Err(RuntimeError::NotFound(format!("no such image: {id}")))
    }
}

fn unmeasured() -> RuntimeError {
    RuntimeError::Other("this runtime does not provide this metric".to_owned())
}
