//! A container that lives for as long as this process keeps its input open, and talks to it through the engine's API.
//!
//! The engine closes the input when the connection ends, also when this process is killed. The container then exits, and is removed.

use std::collections::HashMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Result, bail};
use balsa_engine::Api;
use balsa_host::machine::MOUNTED_ROOT;
use bollard::container::LogOutput;
use bollard::errors::Error as EngineError;
use bollard::models::{ContainerCreateBody, HostConfig, HostConfigLogConfig};
use bollard::query_parameters::{AttachContainerOptionsBuilder, CreateContainerOptions};
use bytes::Bytes;
use futures::StreamExt as _;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncBufRead, AsyncBufReadExt as _, AsyncWrite};
use tokio_util::io::StreamReader;

use crate::docker::engine::force_remove;

/// Capabilities of a node agent: networks of pods, mounts, setns into pods, signals to what an exec left behind, moving the
/// engine's monitors out of a pod's cpuset. Docker gives the last two to every container, and Podman does not.
pub const NODE_CAPABILITIES: [&str; 7] = ["NET_ADMIN", "NET_RAW", "SYS_ADMIN", "SYS_PTRACE", "SYS_NICE", "MKNOD", "SYS_CHROOT"];
/// In an entry for `/etc/hosts`, the engine replaces this word by the address of its machine.
pub const HOST_GATEWAY: &str = "host-gateway";
/// SELinux would keep a container from the files that are mounted into it.
pub const NO_LABELS: &str = "label=disable";
/// AppArmor's profile for containers forbids mounts, kernel settings and signals to the engine's processes.
pub const UNCONFINED: &str = "apparmor=unconfined";

/// A container that runs `balsa WORDS` from one of our images, without a network.
pub fn helper(image: &str, words: &[&str], labels: &[(&str, &str)], host: HostConfig) -> ContainerCreateBody {
    ContainerCreateBody {
        image: Some(image.to_owned()),
        entrypoint: Some(["/balsa"].iter().chain(words).map(|word| (*word).to_owned()).collect()),
        labels: Some(labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect::<HashMap<_, _>>()),
        host_config: Some(HostConfig { network_mode: host.network_mode.clone().or_else(|| Some("none".to_owned())), ..host }),
        ..ContainerCreateBody::default()
    }
}

/// The mount of the machine's root directory, with `/` or a variable of Compose as its source.
///
/// It is the last resort, for engines that forbid the way through `/proc/PID/root`: under WSL, the proxies of Docker Desktop and Rancher
/// Desktop can unmount parts of the user's distribution for it.
pub fn root_mount(source: &str) -> String {
    format!("{source}:{MOUNTED_ROOT}")
}

/// A node agent's rights and view of the machine. An engine that runs nodes may still refuse privileged containers.
pub fn like_an_agent(mounts_root: bool) -> HostConfig {
    HostConfig {
        cap_add: Some(NODE_CAPABILITIES.map(str::to_owned).to_vec()),
        security_opt: Some([NO_LABELS, UNCONFINED].map(str::to_owned).to_vec()),
        binds: mounts_root.then(|| vec![root_mount("/")]),
        pid_mode: Some("host".to_owned()),
        ..HostConfig::default()
    }
}

/// Lets a container with a node agent's rights mount chaos disks.
pub fn with_loop_devices(mut host: HostConfig) -> HostConfig {
    host.device_cgroup_rules.get_or_insert_default().extend(balsa_disk::DEVICE_RULES.map(str::to_owned));
    host
}

/// Lets it delay packets too.
pub fn with_all_devices(mut host: HostConfig) -> HostConfig {
    const TUN: &str = "c 10:200 rwm";
    host.device_cgroup_rules.get_or_insert_default().push(TUN.to_owned());
    with_loop_devices(host)
}

/// The standard streams of a running container.
pub struct Session {
    pub id: String,
    pub input: Pin<Box<dyn AsyncWrite + Send>>,
    pub output: Pin<Box<dyn AsyncBufRead + Send>>,
    /// What it has written to its standard error.
    errors: Arc<Mutex<String>>,
    /// The line that is being read.
    line: Vec<u8>,
}

impl Session {
    /// Creates the container, attaches to it and starts it.
    pub async fn start(api: &Api, name: Option<String>, mut body: ContainerCreateBody) -> Result<Self, EngineError> {
        (body.open_stdin, body.stdin_once, body.attach_stdin) = (Some(true), Some(true), Some(true));
        let host = body.host_config.get_or_insert_default();
        (host.auto_remove, host.log_config) =
            (Some(true), Some(HostConfigLogConfig { typ: Some("none".to_owned()), config: None }));
        let id = api.create_container(Some(CreateContainerOptions { name, ..CreateContainerOptions::default() }), body).await?.id;
        let started = async {
            let options = AttachContainerOptionsBuilder::default().stream(true).stdin(true).stdout(true).stderr(true).build();
            let streams = api.attach_container(&id, Some(options)).await?;
            api.start_container(&id, None).await.map(|_| streams)
        };
        let streams = match started.await {
            Ok(streams) => streams,
            Err(error) => return force_remove(api, &id).await.and(Err(error)),
        };
        let errors = Arc::<Mutex<String>>::default();
        let noted = errors.clone();
        let output = streams.output.map(move |part| match part.map_err(io::Error::other)? {
            LogOutput::StdErr { message } => {
                noted.lock().unwrap_or_else(PoisonError::into_inner).push_str(&String::from_utf8_lossy(&message));
                io::Result::Ok(Bytes::new())
            }
            other => Ok(other.into_bytes()),
        });
        Ok(Self { id, input: streams.input, output: Box::pin(StreamReader::new(output)), errors, line: Vec::new() })
    }

    /// The next line of JSON; `None` if the container has exited without a message, or the connection is lost.
    pub async fn read<T: DeserializeOwned>(&mut self) -> Result<Option<T>> {
        if self.output.read_until(b'\n', &mut self.line).await.is_ok() && self.line.ends_with(b"\n") {
            return Ok(Some(serde_json::from_slice(&std::mem::take(&mut self.line))?));
        }
        match self.errors.lock().unwrap_or_else(PoisonError::into_inner).trim() {
            "" => Ok(None),
            message => bail!("{message}"),
        }
    }
}
