//! The store's code for the repairs of `up`, which `balsa_cluster` does not link.

use std::path::Path;

use anyhow::Result;
use balsa_cluster::disk::stores::{Founder, Tools};
use balsa_cluster::support::runtime;
use balsa_store::tools::offline::{self, NewGroup, NewMember};
use balsa_store::tools::scan;

pub const TOOLS: Tools = Tools { damage_of: scan::damage_of, revision_of, found };

fn revision_of(path: &Path) -> Option<i64> {
    if path.is_file() { offline::read_backup(path, &mut |_, _| ()).ok() } else { offline::revision_of(path) }
}

fn found(source: &Path, Founder { name, peer_url, data_dir, cluster_id, revision }: Founder) -> Result<()> {
    let group = NewGroup { cluster_id, members: vec![NewMember { name, peer_url, data_dir }], revision, edits: Vec::new() };
    runtime::new()?.block_on(offline::found(source, &group))
}
