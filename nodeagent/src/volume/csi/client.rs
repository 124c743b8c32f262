//! Calls to a driver, over the socket that it listens on.

use std::os::fd::AsRawFd as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use balsa_proto::csi::node_client::NodeClient;
use balsa_proto::csi::node_service_capability;
use balsa_proto::csi::node_service_capability::rpc;
use balsa_proto::csi::{
    NodeExpandVolumeRequest, NodeGetCapabilitiesRequest, NodeGetInfoRequest, NodeGetInfoResponse, NodePublishVolumeRequest, NodeStageVolumeRequest,
    NodeUnpublishVolumeRequest, NodeUnstageVolumeRequest,
};
use hyper_util::rt::TokioIo;
use rustix::fs::{Mode, OFlags};
use tokio::net::UnixStream;
use tonic::transport::{Channel, Endpoint};

/// As long as the kubelet waits.
const LIMIT: Duration = Duration::from_secs(120);

/// Connects to a socket. The path may be longer than a socket's address can be: its folder is opened first.
async fn connect(path: PathBuf) -> std::io::Result<TokioIo<UnixStream>> {
    let folder = path.parent().unwrap_or(Path::new("/"));
    let open = rustix::fs::open(folder, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
    let name = path.file_name().unwrap_or_default();
    let short = Path::new("/proc/self/fd").join(open.as_raw_fd().to_string()).join(name);
    UnixStream::connect(short).await.map(TokioIo::new)
}

/// A channel to a socket; connected with the first call, and again when it was lost.
pub fn channel(socket: &Path) -> Channel {
    let socket = socket.to_owned();
    let endpoint = Endpoint::from_static("http://driver").timeout(LIMIT);
    endpoint.connect_with_connector_lazy(tower::service_fn(move |_| connect(socket.clone())))
}

/// A driver of this node.
#[derive(Debug, Clone)]
pub struct Driver {
    /// Its name.
    pub name: String,
    node: NodeClient<Channel>,
    /// `NodeServiceCapability.RPC.Type`s.
    able: Vec<i32>,
}

/// gRPC's code and text as Kubernetes shows them.
pub fn text(status: &tonic::Status) -> String {
    format!("rpc error: code = {:?} desc = {}", status.code(), status.message())
}

impl Driver {
    /// Asks who listens there what it can do, and how it calls this node.
    pub async fn open(name: &str, socket: &Path) -> Result<(Self, NodeGetInfoResponse), String> {
        let mut node = NodeClient::new(channel(socket));
        let info = node.node_get_info(NodeGetInfoRequest {}).await.map_err(|error| text(&error))?.into_inner();
        let able = node.node_get_capabilities(NodeGetCapabilitiesRequest {}).await.map_err(|error| text(&error))?.into_inner();
        let kinds = able.capabilities.into_iter().filter_map(|one| match one.r#type {
            Some(node_service_capability::Type::Rpc(rpc)) => Some(rpc.r#type),
            None => None,
        });
        Ok((Self { name: name.to_owned(), node, able: kinds.collect() }, info))
    }

    /// Whether it can do that.
    pub fn can(&self, what: rpc::Type) -> bool {
        self.able.contains(&(what as i32))
    }

    /// NodeStageVolume.
    pub async fn stage(&self, request: NodeStageVolumeRequest) -> Result<(), String> {
        self.node.clone().node_stage_volume(request).await.map(drop).map_err(|error| text(&error))
    }

    /// NodeUnstageVolume.
    pub async fn unstage(&self, volume_id: String, staging_target_path: String) -> Result<(), String> {
        let request = NodeUnstageVolumeRequest { volume_id, staging_target_path };
        self.node.clone().node_unstage_volume(request).await.map(drop).map_err(|error| text(&error))
    }

    /// NodePublishVolume.
    pub async fn publish(&self, request: NodePublishVolumeRequest) -> Result<(), String> {
        self.node.clone().node_publish_volume(request).await.map(drop).map_err(|error| text(&error))
    }

    /// NodeExpandVolume.
    pub async fn expand(&self, request: NodeExpandVolumeRequest) -> Result<(), tonic::Status> {
        self.node.clone().node_expand_volume(request).await.map(drop)
    }

    /// NodeUnpublishVolume.
    pub async fn unpublish(&self, volume_id: String, target_path: String) -> Result<(), String> {
        let request = NodeUnpublishVolumeRequest { volume_id, target_path };
        self.node.clone().node_unpublish_volume(request).await.map(drop).map_err(|error| text(&error))
    }
}
