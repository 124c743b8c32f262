//! Store members and API servers in this process, on loopback ports.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use balsa_proto::etcd::etcdserverpb::kv_client::KvClient;
use clap::Parser as _;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::transport::Channel;

use super::client::Client;
use crate::Config;
use crate::storage::etcd::Timeouts;

/// How long a test waits for a condition.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// Waits until `holds`.
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let waiting = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(tokio::time::timeout(PATIENCE, waiting).await.is_ok(), "timed out waiting until {what}");
}

/// The URLs in `BALSA_WRITE_STORE`. They name an empty store, such as a real etcd, which serves one test.
pub fn given_store() -> Vec<String> {
    let urls = std::env::var("BALSA_WRITE_STORE").unwrap_or_default();
    urls.split_terminator(',').map(str::to_owned).collect()
}

pub fn free_address() -> SocketAddr {
    balsa_process::ports::free_address().expect("a free port")
}

pub fn channel(url: &str) -> Channel {
    Channel::from_shared(url.to_owned()).expect("a URL").connect_lazy()
}

pub fn kv(url: &str) -> KvClient<Channel> {
    KvClient::new(channel(url))
}

/// A store member. It stops when dropped.
pub struct Member {
    pub address: SocketAddr,
    pub url: String,
    _stop: DropGuard,
}

impl Member {
    pub async fn start(config: balsa_store::Config) -> Self {
        let stop = CancellationToken::new();
        let handle = balsa_store::start(config, stop.clone()).await.expect("a store member");
        let address = handle.client_addr;
        tokio::spawn(handle.finished());
        Self { address, url: format!("http://{address}"), _stop: stop.drop_guard() }
    }

    /// A cluster of one. Its cluster id follows from `token`.
    pub async fn single(folder: &Path, token: &str) -> Self {
        Self::start(balsa_store::Config { cluster_token: token.to_owned(), ..balsa_store::Config::single(folder) }).await
    }

    pub async fn three(folder: &Path) -> Vec<Self> {
        let peers = ["store1", "store2", "store3"].map(|name| (name, free_address()));
        let initial_cluster = peers.map(|(name, address)| format!("{name}=http://{address}")).join(",");
        let members = peers.map(|(name, listen_peer)| {
            let single = balsa_store::Config::single(folder.join(name));
            Self::start(balsa_store::Config {
                name: name.to_owned(),
                listen_peer,
                initial_cluster: initial_cluster.clone(),
                ..single
            })
        });
        futures::future::join_all(members).await
    }
}

/// An API server. It stops when dropped.
pub struct ApiServer {
    pub client: Client,
    pub running: JoinHandle<anyhow::Result<()>>,
    _stop: DropGuard,
}

impl ApiServer {
    /// Does not wait until it is ready.
    pub fn spawn(endpoints: &[String], store_timeouts: Timeouts) -> Self {
        let flags = Config::parse_from(["apiserver", "--store-endpoints", &endpoints.join(",")]);
        let config = Config { listen: free_address(), listen_grpc: free_address(), store_timeouts, ..flags };
        let (client, stop) = (Client::new(config.listen, config.listen_grpc), CancellationToken::new());
        Self { client, running: tokio::spawn(crate::run(config, stop.clone())), _stop: stop.drop_guard() }
    }

    pub async fn start(endpoints: &[String], store_timeouts: Timeouts) -> Self {
        let server = Self::spawn(endpoints, store_timeouts);
        server.until_ready().await;
        server
    }

    pub async fn until_ready(&self) {
        until("/readyz is ok", async || self.client.readyz().await.lines().any(|line| line == "ok")).await;
    }

    /// Waits until the store's check fails with these words.
    pub async fn until_readyz_has(&self, words: &str) {
        let matches = |line: &str| line.starts_with("[-]store failed") && line.contains(words);
        until(&format!("/readyz has {words:?}"), async || self.client.readyz().await.lines().any(matches)).await;
    }
}
