//! Which drivers there are: sockets that come and go in the registry directory.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use balsa_process::lock::RwLock;
use balsa_proto::registration::registration_client::RegistrationClient;
use balsa_proto::registration::{InfoRequest, PluginInfo, RegistrationStatus};
use k8s_openapi::api::storage::v1::{CSINodeDriver, VolumeNodeResources};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::client::{self, Driver};
use super::folder_watch::FolderWatch;
use super::objects::CsiApi;
use super::Paths;
use crate::volume::keeper::Keeper;

/// Between a change and the look at it: a driver creates its socket before it listens. Without inotify, between two looks.
const PERIOD: Duration = Duration::from_secs(1);
/// A socket that could not be registered is tried again after this long.
const RETRY: Duration = Duration::from_secs(10);

/// A socket file: its path, inode and modification time. A restarted driver's socket often gets the inode of the old one.
type Socket = (PathBuf, u64, Option<SystemTime>);

/// The drivers of this node.
pub struct Registry {
    paths: Paths,
    keeper: Option<Arc<Keeper>>,
    api: Arc<dyn CsiApi>,
    drivers: RwLock<BTreeMap<String, Driver>>,
}

/// What became of each socket.
#[derive(Default)]
pub struct Known {
    /// Registered: the driver's name, if it is one.
    done: BTreeMap<Socket, Option<String>>,
    /// Not before.
    later: BTreeMap<Socket, Instant>,
}

/// Why a plug-in is not taken. Pure.
fn refusal(info: &PluginInfo) -> Option<String> {
    if info.kind() != "CSIPlugin" {
        return Some(format!("plug-ins of type {:?} are not used by this node", info.kind()));
    }
    let fits = |version: &String| version.trim_start_matches('v').split('.').next() == Some("1");
    (!info.supported_versions.iter().any(fits)).then(|| {
        format!("versions {:?} of driver {:?} are not compatible: this node speaks 1.0.0", info.supported_versions, info.name)
    })
}

trait Kind {
    fn kind(&self) -> &str;
}

impl Kind for PluginInfo {
    fn kind(&self) -> &str {
        &self.r#type
    }
}

impl Registry {
    /// No driver yet.
    pub fn new(paths: Paths, keeper: Option<Arc<Keeper>>, api: Arc<dyn CsiApi>) -> Self {
        Self { paths, keeper, api, drivers: RwLock::default() }
    }

    /// A driver by its name. An `Err` is the kubelet's text.
    pub fn driver(&self, name: &str) -> Result<Driver, String> {
        let known = self.drivers.read().get(name).cloned();
        known.ok_or_else(|| format!("driver name {name} not found in the list of registered CSI drivers"))
    }

    /// Looks again and again, until `stop`.
    pub async fn run(&self, stop: CancellationToken) {
        let mut known = Known::default();
        let watch = FolderWatch::new(&self.paths.registry());
        loop {
            self.look(&mut known).await;
            if let Ok(watch) = &watch {
                // The timeout covers failed registrations, and a directory that was replaced.
                stop.run_until_cancelled(tokio::time::timeout(RETRY, watch.changed())).await;
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(PERIOD) => {}
            }
        }
    }

    /// One look: takes what is new, drops what went.
    pub async fn look(&self, known: &mut Known) {
        let present = sockets(&self.paths.registry());
        known.later.retain(|socket, _| present.contains(socket));
        let gone: Vec<Socket> = known.done.keys().filter(|socket| !present.contains(*socket)).cloned().collect();
        for socket in gone {
            if let Some(Some(name)) = known.done.remove(&socket) {
                self.drop_driver(&name);
            }
        }
        for socket in present {
            let waits = known.later.get(&socket).is_some_and(|at| *at > Instant::now());
            if known.done.contains_key(&socket) || waits {
                continue;
            }
            match self.register(&socket.0).await {
                Ok(name) => drop(known.done.insert(socket, name)),
                Err(problem) => {
                    tracing::warn!(socket = %socket.0.display(), problem, "cannot register plugin, retrying");
                    known.later.insert(socket, Instant::now() + RETRY);
                }
            }
        }
    }

    fn drop_driver(&self, name: &str) {
        tracing::info!(driver = name, "CSI driver unregistered");
        self.drivers.write().remove(name);
        if let Some(keeper) = &self.keeper {
            keeper.driver(name, None);
        }
    }

    /// `None`: it is nothing for us, and was told so.
    async fn register(&self, socket: &Path) -> Result<Option<String>, String> {
        let mut plugin = RegistrationClient::new(client::channel(socket));
        let info = plugin.get_info(InfoRequest {}).await.map_err(|error| error.to_string())?.into_inner();
        let outcome = match refusal(&info) {
            Some(why) => Err(why),
            None => self.take(&info, socket).await,
        };
        let error = outcome.clone().err().unwrap_or_default();
        let status = RegistrationStatus { plugin_registered: outcome.is_ok(), error };
        plugin.notify_registration_status(status).await.map_err(|error| error.to_string())?;
        match outcome {
            Ok(()) => Ok(Some(info.name)),
            Err(why) if refusal(&info).is_some() => {
                tracing::warn!(socket = %socket.display(), why, "plugin registration rejected");
                Ok(None)
            }
            Err(why) => Err(why),
        }
    }

    async fn take(&self, info: &PluginInfo, socket: &Path) -> Result<(), String> {
        let endpoint = match info.endpoint.as_str() {
            "" => socket.to_owned(),
            named => self.paths.of_host_path(Path::new(named.trim_start_matches("unix://"))),
        };
        let (driver, node) = Driver::open(&info.name, &endpoint).await?;
        let segments: BTreeMap<String, String> = node.accessible_topology.map(|topology| topology.segments.into_iter().collect()).unwrap_or_default();
        if !segments.is_empty() {
            self.api.label_node(&segments).await.map_err(|error| error.to_string())?;
        }
        let count = i32::try_from(node.max_volumes_per_node).ok().filter(|count| *count > 0);
        if let Some(keeper) = &self.keeper {
            let entry = CSINodeDriver {
                name: info.name.clone(),
                node_id: node.node_id,
                topology_keys: Some(segments.into_keys().collect()),
                allocatable: count.map(|count| VolumeNodeResources { count: Some(count) }),
            };
            keeper.driver(&info.name, Some(entry));
        }
        tracing::info!(driver = info.name, "CSI driver registered");
        self.drivers.write().insert(info.name.clone(), driver);
        Ok(())
    }
}

fn sockets(folder: &Path) -> BTreeSet<Socket> {
    let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
    let found = entries.filter_map(|entry| {
        let meta = entry.metadata().ok()?;
        meta.file_type().is_socket().then(|| (entry.path(), meta.ino(), meta.modified().ok()))
    });
    found.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_newer_socket_with_the_same_path_and_inode_is_another_socket() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("reg.sock");
        let _listener = std::os::unix::net::UnixListener::bind(&path).unwrap();
        let newer = sockets(folder.path());
        assert_eq!(sockets(folder.path()), newer);
        let earlier = nix::sys::time::TimeVal::new(1, 0);
        nix::sys::stat::utimes(&path, &earlier, &earlier).unwrap();
        assert_ne!(sockets(folder.path()), newer);
    }
}
