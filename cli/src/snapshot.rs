//! `snapshot`: its flags, and what it prints at the end.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use balsa_cluster::lifecycle::up;
use balsa_cluster::state::select::Flags;
use balsa_cluster::{COMPOSE, command};
use balsa_explain::terminal::{line, table};
use balsa_host::duration;
use balsa_snapshot::command::restore::{self, Action, Restored};
use balsa_snapshot::command::{self as snapshots, transfer};
use balsa_snapshot::manifest::{Summary, megabytes};
use clap::{Args, Subcommand};

use crate::chaos::layout_flag;
use crate::output::Output;

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Save a cluster's objects, keys, history and volumes as of one moment, while it runs.
    #[command(mut_args = layout_flag)]
    Save {
        /// A name for the snapshot, which no other on this engine has.
        name: String,
        /// Output format.
        #[arg(short, long, value_enum, default_value = "text")]
        output: Output,
        #[command(flatten)]
        cluster: Flags,
    },
    /// Replace a cluster's state by a snapshot, and wait until its pods are Ready again.
    #[command(mut_args = layout_flag)]
    Restore {
        /// The snapshot.
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Bring back the state that the last restore has replaced.
    #[command(mut_args = layout_flag)]
    Undo(Target),
    /// List the snapshots on this engine.
    List {
        /// Output format.
        #[arg(short, long, value_enum, default_value = "text")]
        output: Output,
    },
    /// Delete a snapshot. Clusters that were made from it stay.
    Delete {
        /// The snapshot.
        name: String,
    },
    /// Write a snapshot to a file, with its Secrets and without the cluster's keys.
    Export {
        /// The snapshot.
        name: String,
        /// The file to create.
        file: PathBuf,
    },
    /// Check a file from `export`, and add it to this engine's snapshots.
    Import {
        /// The file.
        file: PathBuf,
        /// A name for the snapshot [default: the one that it was exported with].
        name: Option<String>,
        /// Accept a file with pods that are privileged or mount paths of the engine's machine.
        #[arg(long)]
        allow_host_access: bool,
    },
}

/// Flags of `restore` and `undo`.
#[derive(Args, Debug)]
pub struct Target {
    #[command(flatten)]
    cluster: Flags,
    /// Do not add a context to the user's kubeconfig.
    #[arg(long)]
    no_merge: bool,
    /// Timeout in seconds for the cluster to become ready, and again for its pods.
    #[arg(long, default_value_t = 180)]
    wait: u64,
}

pub fn snapshot(verb: Verb) -> Result<()> {
    match verb {
        Verb::Save { name, output, cluster } => output.print(&snapshots::save(&name, &cluster)?, saved)?,
        Verb::Restore { name, target } => restore(Action::Restore(&name), target)?,
        Verb::Undo(target) => restore(Action::Undo, target)?,
        Verb::List { output } => list(output)?,
        Verb::Delete { name } => {
            snapshots::delete(&name)?;
            eprintln!("The snapshot {name:?} is deleted.");
        }
        Verb::Export { name, file } => {
            transfer::export(&name, &file)?;
            eprintln!("Wrote {}. It holds the cluster's Secrets, and only you can read it.", line(&file.to_string_lossy()));
        }
        Verb::Import { file, name, allow_host_access } => {
            let name = transfer::import(&file, name, allow_host_access)?.name;
            let start = if command() == COMPOSE { "snapshot restore" } else { "up --cluster NAME --from" };
            eprintln!("Imported {name:?}. `{} {start} {name}` starts it.", command());
        }
    }
    Ok(())
}

fn saved(Summary { name, bytes, files, frozen_seconds, .. }: &Summary) -> String {
    format!("Saved {name:?}: {} in {files} files. Pods were frozen for {frozen_seconds:.2} s.\n", megabytes(*bytes))
}

fn restore(action: Action<'_>, Target { cluster, no_merge, wait }: Target) -> Result<()> {
    let options = up::Options::of_restore(cluster, no_merge, wait);
    let Restored { layout, took, is_running } = restore::restore(action, &options, crate::up::check_cni)?;
    eprintln!("Balsa {:?} is restored, in {}.", layout.cluster, duration(took));
    if !is_running {
        eprintln!("`docker compose up` starts it.");
    }
    Ok(())
}

fn list(output: Output) -> Result<()> {
    let all = snapshots::list()?;
    let row = |summary: &&Summary| {
        let created = summary.created.to_zoned(jiff::tz::TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S").to_string();
        [summary.name.clone(), line(&summary.cluster), created, megabytes(summary.bytes), summary.files.to_string()]
    };
    output.print(&Vec::from_iter(all.iter().flatten()), |readable| {
        let header = ["NAME", "CLUSTER", "CREATED", "SIZE", "FILES"].map(str::to_owned);
        table(&Vec::from_iter([header].into_iter().chain(readable.iter().map(row))), 3)
    })?;
    let errors = Vec::from_iter(all.into_iter().filter_map(Result::err));
    ensure!(errors.is_empty(), "{}", errors.join("; "));
    Ok(())
}
