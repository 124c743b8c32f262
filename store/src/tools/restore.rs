//! `restore`: a data directory for a member of a new cluster, from a backup or a stopped member.
//!
//! The keys, their history and leases stay; the cluster is a new one (other ids, other members), so that members of
//! the old one are refused. Each member is restored by itself from the same source.

use std::path::PathBuf;

use clap::Parser as _;

use super::file;
use super::new_group::{self, Rewrite};
use crate::config::Config;
use crate::member;

/// Flags of `restore`.
#[derive(Debug, clap::Args)]
pub struct Restore {
    /// The backup, or a stopped member's data directory, which is not changed.
    pub file: PathBuf,
    /// Data directory to create; must be absent or empty.
    #[arg(long)]
    pub data_dir: PathBuf,
    /// This member's name.
    #[arg(long, default_value = "store1")]
    pub name: String,
    /// Members of a new cluster: NAME=PEER_URL,... [default: only this member].
    #[arg(long, default_value = "")]
    pub initial_cluster: String,
    /// Token that distinguishes clusters with the same member names.
    #[arg(long, default_value = "balsa")]
    pub cluster_token: String,
    /// Peer URL to advertise [default: this member's entry in --initial-cluster].
    #[arg(long, value_name = "URL")]
    pub advertise_peer: Option<String>,
    /// Whether the peer URLs are https.
    #[arg(long)]
    pub tls: bool,
    /// Amount to add to the revision, so that it does not go backwards for clients.
    #[arg(long, default_value_t = 0)]
    pub bump_revision: u32,
    /// With --bump-revision: mark the new revision as compacted, so that watchers relist.
    #[arg(long, requires = "bump_revision")]
    pub mark_compacted: bool,
    /// Restore even if the integrity hash is missing or wrong.
    #[arg(long)]
    pub skip_hash_check: bool,
}

impl Restore {
    /// Does it.
    pub async fn run(self) -> anyhow::Result<()> {
        if !self.skip_hash_check && !self.file.is_dir() {
            file::check(&self.file)?;
        }
        let identity = self.identity()?;
        let members = [(self.data_dir.clone(), identity.clone())];
        let rewrite = Rewrite { add_to_revision: self.bump_revision, mark_compacted: self.mark_compacted, ..Rewrite::default() };
        let made = tokio::task::spawn_blocking(move || new_group::make(&self.file, &members, rewrite)).await??;
        println!(
            "restored {} keys at revision {} as member {:x} of cluster {:x} to {}",
            made.keys, made.revision, identity.id, identity.cluster_id, self.data_dir.display()
        );
        Ok(())
    }

    fn identity(&self) -> anyhow::Result<member::Identity> {
        let mut config = Config::try_parse_from(["balsa-store", "--data-dir", "."])?;
        config.name.clone_from(&self.name);
        config.initial_cluster.clone_from(&self.initial_cluster);
        config.cluster_token.clone_from(&self.cluster_token);
        config.advertise_peer.clone_from(&self.advertise_peer);
        let members = config.members_by(if self.tls { "https" } else { "http" })?;
        Ok(member::of(&config, members))
    }
}
