//! What an operator does with a store besides running it: `balsa-store backup | restore | verify | dump`.

pub mod dump;
pub mod file;
mod new_group;
pub mod offline;
pub mod restore;
pub mod scan;
mod stopped;
pub mod verify;

use balsa_store_backup::{self as backup, scratch};
use clap::{Parser, Subcommand};

/// `balsa-store TOOL …`.
#[derive(Debug, Parser)]
#[command(name = "balsa-store", about = "Balsa's store: tools", version)]
pub struct Tools {
    /// The tool to run.
    #[command(subcommand)]
    pub tool: Tool,
}

/// One of them.
#[derive(Debug, Subcommand)]
pub enum Tool {
    /// Save a running member's state to a file.
    Backup(backup::Backup),
    /// Create a member's data directory for a new cluster from a backup or a stopped member; run once per member with the same source.
    Restore(restore::Restore),
    /// Check the integrity of a backup or of a stopped member's data directory.
    Verify(verify::Verify),
    /// Print a backup's, or a stopped member's, keys or log as lines of JSON.
    Dump(dump::Dump),
}

/// Whether the program is called as one of the tools.
pub fn is_called(first: Option<&str>) -> bool {
    matches!(first, Some("backup" | "restore" | "verify" | "dump"))
}

/// Does what was asked for.
pub async fn run(tools: Tools) -> anyhow::Result<()> {
    match tools.tool {
        Tool::Backup(backup) => backup.run().await,
        Tool::Restore(restore) => restore.run().await,
        Tool::Verify(verify) => tokio::task::spawn_blocking(move || verify.run()).await?,
        Tool::Dump(dump) => tokio::task::spawn_blocking(move || dump.run()).await?,
    }
}
