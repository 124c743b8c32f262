//! What a replica is told when it starts, and the identities that follow from it.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use balsa_process::tls::TlsFiles;

use crate::disk::sizes::Sizes;
use crate::raft::{Members, Peer};
use crate::{compaction, duration};

/// Flags of `balsa-store`; each is also an environment variable.
#[derive(Debug, Clone, clap::Parser)]
#[command(name = "balsa-store", about = "A replica of Balsa's store: etcd v3 over Raft and RocksDB", version)]
#[command(after_help = "Tools: balsa-store backup | restore | verify | dump, each with --help")]
pub struct Config {
    /// This replica's name; must be in --initial-cluster.
    #[arg(long, env = "BALSA_NAME", default_value = "store1")]
    pub name: String,
    /// Data directory.
    #[arg(long, env = "BALSA_DATA_DIR")]
    pub data_dir: PathBuf,
    /// Listen address for clients (etcd v3 gRPC).
    #[arg(long, env = "BALSA_LISTEN_CLIENT", default_value = "127.0.0.1:2379")]
    pub listen_client: SocketAddr,
    /// Listen address for Raft peers.
    #[arg(long, env = "BALSA_LISTEN_PEER", default_value = "127.0.0.1:2380")]
    pub listen_peer: SocketAddr,
    /// Listen address for /metrics and /health.
    #[arg(long, env = "BALSA_LISTEN_METRICS", default_value = "127.0.0.1:2381")]
    pub listen_metrics: SocketAddr,
    /// Client URL to advertise [default: the listen address].
    #[arg(long, env = "BALSA_ADVERTISE_CLIENT", value_name = "URL")]
    pub advertise_client: Option<String>,
    /// Peer URL to advertise [default: this member's entry in --initial-cluster].
    #[arg(long, env = "BALSA_ADVERTISE_PEER", value_name = "URL")]
    pub advertise_peer: Option<String>,
    /// Members of a new cluster: NAME=PEER_URL,... [default: only this member].
    #[arg(long, env = "BALSA_INITIAL_CLUSTER", default_value = "")]
    pub initial_cluster: String,
    /// Whether to bootstrap a new cluster or join an existing one after `member add`.
    #[arg(long, env = "BALSA_INITIAL_CLUSTER_STATE", default_value = "new")]
    pub initial_cluster_state: ClusterState,
    /// Token that distinguishes clusters with the same member names.
    #[arg(long, env = "BALSA_CLUSTER_TOKEN", default_value = "balsa")]
    pub cluster_token: String,
    /// Where it reports what it does.
    #[command(flatten)]
    pub steps: balsa_process::steps::Flags,
    /// Memory against speed.
    #[command(flatten)]
    pub memory: balsa_process::memory::Flags,
    /// Identity; without it everything is plaintext and only loopback addresses are listened on.
    #[command(flatten)]
    pub tls: Option<TlsFiles>,
    /// Users and groups that may connect as clients, comma-separated [default: every certificate of the CA].
    #[arg(long, env = "BALSA_ALLOWED_CLIENTS", value_delimiter = ',', requires = "ca")]
    pub allowed_clients: Vec<String>,
    /// Heartbeat interval, milliseconds. While all members answer, heartbeats are sent only after two thirds of the election
    /// timeout without other messages.
    #[arg(long, env = "BALSA_HEARTBEAT_INTERVAL", default_value_t = 150)]
    pub heartbeat_interval: u64,
    /// Election timeout, milliseconds; randomized up to twice this value.
    #[arg(long, env = "BALSA_ELECTION_TIMEOUT", default_value_t = 800)]
    pub election_timeout: u64,
    /// Number of log entries that triggers a snapshot and log truncation.
    #[arg(long, env = "BALSA_SNAPSHOT_COUNT", default_value_t = 50_000)]
    pub snapshot_count: u64,
    /// Number of log entries kept before a snapshot, so that slow followers can catch up.
    #[arg(long, env = "BALSA_SNAPSHOT_CATCHUP_ENTRIES", default_value_t = 5_000)]
    pub snapshot_catchup_entries: u64,
    /// Log size in bytes that triggers a snapshot and truncation to half that size. A quarter of the state's size applies if that
    /// is larger [default: 16 MiB; 1 GiB with --memory-profile server].
    #[arg(long, env = "BALSA_MAX_LOG_BYTES", value_parser = clap::value_parser!(u64).range(1 << 20..))]
    pub max_log_bytes: Option<u64>,
    /// Maximum request size, bytes.
    #[arg(long, env = "BALSA_MAX_REQUEST_BYTES", default_value_t = 1_572_864)]
    pub max_request_bytes: usize,
    /// Maximum number of operations in a transaction.
    #[arg(long, env = "BALSA_MAX_TXN_OPS", default_value_t = 128)]
    pub max_txn_ops: usize,
    /// Database size in bytes above which the NOSPACE alarm is raised and only reads, deletes and compactions are accepted; 0: 2
    /// GiB, negative: no limit.
    #[arg(long, env = "BALSA_QUOTA_BACKEND_BYTES", default_value_t = 0, allow_negative_numbers = true)]
    pub quota_backend_bytes: i64,
    /// Maximum number of learners.
    #[arg(long, env = "BALSA_MAX_LEARNERS", default_value_t = 1)]
    pub max_learners: usize,
    /// Reject membership changes that would lose quorum.
    #[arg(long, env = "BALSA_STRICT_RECONFIG_CHECK", default_value_t = true, action = clap::ArgAction::Set)]
    pub strict_reconfig_check: bool,
    /// Interval for checkpointing the remaining TTL of long leases, seconds; 0 disables it.
    #[arg(long, env = "BALSA_LEASE_CHECKPOINT_INTERVAL", default_value_t = 300)]
    pub lease_checkpoint_interval: u64,
    /// How --auto-compaction-retention is interpreted.
    #[arg(long, env = "BALSA_AUTO_COMPACTION_MODE", default_value = "periodic")]
    pub auto_compaction_mode: compaction::plan::Mode,
    /// Old revisions that auto-compaction keeps: a duration (10m; a bare number is hours) or a number of revisions; 0 disables it.
    #[arg(long, env = "BALSA_AUTO_COMPACTION_RETENTION", default_value = "0")]
    pub auto_compaction_retention: String,
    /// Compare data hashes with the peers before serving clients, and refuse to start on a mismatch.
    #[arg(long, alias = "experimental-initial-corrupt-check", env = "BALSA_INITIAL_CORRUPT_CHECK",
          default_value_t = false, default_missing_value = "true", num_args = 0..=1, require_equals = true,
          action = clap::ArgAction::Set)]
    pub initial_corrupt_check: bool,
    /// Interval of the leader's corruption check, such as 1h; a mismatch raises the CORRUPT alarm; 0 disables it.
    #[arg(long, alias = "experimental-corrupt-check-time", env = "BALSA_CORRUPT_CHECK_TIME", default_value = "0",
          value_parser = duration::parse)]
    pub corrupt_check_time: Duration,
    /// Auth token type: simple, or jwt,sign-method=METHOD,priv-key=FILE,pub-key=FILE,ttl=10m. Must be the same on all members.
    #[arg(long, env = "BALSA_AUTH_TOKEN", default_value = "simple")]
    pub auth_token: String,
    /// bcrypt cost for passwords, 4 to 31; each step doubles the time.
    #[arg(long, env = "BALSA_BCRYPT_COST", default_value_t = 10, value_parser = clap::value_parser!(u32).range(4..=31))]
    pub bcrypt_cost: u32,
    /// Maximum number of uncommitted writes; more are rejected.
    #[arg(long, env = "BALSA_MAX_PENDING_WRITES", default_value_t = 10_000)]
    pub max_pending_writes: usize,
    /// Timeout for a request to find a leader and commit, milliseconds.
    #[arg(long, env = "BALSA_REQUEST_TIMEOUT", default_value_t = 7_000)]
    pub request_timeout: u64,
    /// Interval of watch progress notifications; a bare number is seconds.
    #[arg(long, env = "BALSA_WATCH_PROGRESS_NOTIFY_INTERVAL", default_value = "10m", value_parser = duration::parse_or_seconds)]
    pub watch_progress_notify_interval: Duration,
}

/// Whether there is a cluster already.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum ClusterState {
    /// Bootstrap a cluster from --initial-cluster.
    New,
    /// Join the running members in --initial-cluster.
    Existing,
}

/// etcd's quota where none is asked for, bytes.
const DEFAULT_QUOTA: i64 = 2 << 30;

impl Config {
    /// The quota in bytes as clients are shown it; `None` for no limit.
    pub fn quota(&self) -> Option<u64> {
        let asked = if self.quota_backend_bytes == 0 { DEFAULT_QUOTA } else { self.quota_backend_bytes };
        u64::try_from(asked).ok()
    }

    /// What is kept when history is compacted by itself; `None`: it is not.
    pub fn retention(&self) -> anyhow::Result<Option<compaction::plan::Retention>> {
        let read = compaction::plan::Retention::of(self.auto_compaction_mode, &self.auto_compaction_retention);
        read.map_err(|problem| anyhow::anyhow!("--auto-compaction-retention: {problem}"))
    }

    /// For tests and the all-in-one process: a cluster of one on free loopback ports.
    pub fn single(data_dir: impl Into<PathBuf>) -> Self {
        let args = ["balsa-store", "--data-dir", "."];
        let mut config = <Self as clap::Parser>::parse_from(args);
        config.data_dir = data_dir.into();
        for address in [&mut config.listen_client, &mut config.listen_peer, &mut config.listen_metrics] {
            *address = SocketAddr::from(([127, 0, 0, 1], 0));
        }
        config
    }

    /// The sizes of caches and buffers.
    pub fn sizes(&self) -> Sizes {
        Sizes::of(self.memory.profile)
    }

    /// `--max-log-bytes`, or the profile's default.
    pub fn max_log_bytes(&self) -> u64 {
        self.max_log_bytes.unwrap_or_else(|| self.sizes().max_log)
    }

    /// How long a request may take.
    pub fn request_timeout(&self) -> Duration {
        Duration::from_millis(self.request_timeout)
    }

    /// The members of a new cluster, by id.
    pub fn members(&self) -> anyhow::Result<Members> {
        self.members_by(if self.tls.is_some() { "https" } else { "http" })
    }

    /// The same, with the scheme that their URLs must have.
    pub fn members_by(&self, scheme: &str) -> anyhow::Result<Members> {
        let mut members = Members::new();
        for part in self.initial_cluster.split(',').map(str::trim).filter(|part| !part.is_empty()) {
            let (name, url) =
                part.split_once('=').with_context(|| format!("--initial-cluster: {part:?} is not NAME=URL"))?;
            ensure!(!name.is_empty(), "--initial-cluster: {part:?} has no name");
            ensure!(
                url.starts_with(&format!("{scheme}://")),
                "--initial-cluster: {url} of {name} must begin with {scheme}:// ({})",
                if scheme == "https" { "an identity is given" } else { "no identity is given" }
            );
            let peer = Peer { name: name.to_owned(), peer_url: url.to_owned(), ..Peer::default() };
            if members.insert(member_id(name), peer).is_some() {
                bail!("--initial-cluster names {name} twice");
            }
        }
        if members.is_empty() {
            let peer_url = self.advertise_peer.clone().unwrap_or_else(|| format!("{scheme}://{}", self.listen_peer));
            let peer = Peer { name: self.name.clone(), peer_url, ..Peer::default() };
            members.insert(member_id(&self.name), peer);
        }
        ensure!(members.contains_key(&member_id(&self.name)), "--name {} is not in --initial-cluster", self.name);
        Ok(members)
    }

    /// Refuses what would be unsafe or could not work.
    pub fn check(&self) -> anyhow::Result<()> {
        ensure!(
            self.heartbeat_interval > 0 && self.election_timeout >= 3 * self.heartbeat_interval,
            "--election-timeout {} must be at least three times --heartbeat-interval {}",
            self.election_timeout,
            self.heartbeat_interval
        );
        ensure!(self.snapshot_count > 0, "--snapshot-count must not be 0");
        self.retention()?;
        if self.tls.is_none() {
            for address in [self.listen_client, self.listen_peer, self.listen_metrics] {
                ensure!(
                    address.ip().is_loopback(),
                    "without --tls-ca, --tls-cert and --tls-key only loopback addresses are listened on, not {address}"
                );
            }
        }
        Ok(())
    }
}

/// FNV-1a, 64 bits: spreads names over ids, and is the same everywhere and always.
fn hash(parts: &[&str]) -> u64 {
    let bytes = parts.iter().flat_map(|part| part.bytes().chain([0]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// A member's id: from its name alone, so that addresses may change. Never 0, and positive as a signed number.
pub fn member_id(name: &str) -> u64 {
    (hash(&["member", name]) >> 1).max(1)
}

/// The id of a member that is added later: from its URLs and what else tells it from others. Above those of
/// [`member_id`] by chance only, so callers mix in a place in the log that is never used twice.
pub fn added_member_id<'a>(parts: impl Iterator<Item = &'a str>) -> u64 {
    let parts: Vec<&str> = std::iter::once("added").chain(parts).collect();
    (hash(&parts) >> 1).max(1)
}

/// The cluster's id: from its token and the names of its first members.
pub fn cluster_id(token: &str, members: &Members) -> u64 {
    let mut parts = vec!["cluster", token];
    parts.extend(members.values().map(|peer| peer.name.as_str()));
    (hash(&parts) >> 1).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_is_read_from_one_flag_and_nonsense_is_refused() {
        let mut config = Config::single("/nowhere");
        assert_eq!(config.members().unwrap().len(), 1);
        for (cluster, members) in [
            ("store1=http://a:1,store2=http://b:1, store3=http://c:1", Some(3)),
            ("store2=http://b:1", None),
            ("store1=https://a:1", None),
            ("store1", None),
            ("store1=http://a:1,store1=http://b:1", None),
        ] {
            config.initial_cluster = cluster.to_owned();
            assert_eq!(config.members().ok().map(|members| members.len()), members, "{cluster}");
        }
    }

    #[test]
    fn plaintext_stays_on_the_machine() {
        let mut config = Config::single("/nowhere");
        config.check().unwrap();
        config.listen_client = SocketAddr::from(([0, 0, 0, 0], 2379));
        assert!(config.check().unwrap_err().to_string().contains("loopback"));
    }
}
