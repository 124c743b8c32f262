//! `snapshot`: its flags, and what it prints at the end.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use balsa_api::duration::seconds_within;
use balsa_cluster::lifecycle::up;
use balsa_cluster::state::select::Flags;
use balsa_cluster::{COMPOSE, command};
use balsa_host::duration;
use balsa_snapshot::command::restore::{self, Action, Restored};
use balsa_snapshot::command::{self as snapshots, transfer};
use balsa_snapshot::manifest::{Summary, megabytes};
use balsa_terminal::{Line, Style, Text, done, progress, say};
use clap::{Args, Subcommand};

use crate::output::{Output, report};

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Save a cluster's objects, keys, history and volumes.
    ///
    /// They are copied as of one moment, while the cluster runs.
    Save {
        /// A name for the snapshot, unique on this engine.
        name: String,
        /// Output format.
        #[arg(short, long, value_enum, default_value = "text")]
        output: Output,
        #[command(flatten)]
        cluster: Flags,
    },
    /// Replace a cluster's state with a snapshot.
    ///
    /// Waits until its pods are Ready again.
    Restore {
        /// The snapshot.
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Bring back the state that the last restore has replaced.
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
    /// Write a snapshot to a file.
    ///
    /// The file has its Secrets, but not the cluster's keys.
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
    /// Timeout for the cluster to become ready, and again for its pods: seconds, or a duration like 3m.
    #[arg(long, value_name = "DURATION", default_value_t = 180, value_parser = |text: &str| seconds_within::<u64>(text, 0..=u64::MAX))]
    wait: u64,
}

pub fn snapshot(verb: Verb) -> Result<()> {
    let _activity = progress::begin("waiting for the Docker Engine");
    match verb {
        Verb::Save { name, output, cluster } => report(output, &snapshots::save(&name, &cluster)?, saved)?,
        Verb::Restore { name, target } => restore(Action::Restore(&name), target)?,
        Verb::Undo(target) => restore(Action::Undo, target)?,
        Verb::List { output } => list(output)?,
        Verb::Delete { name } => {
            snapshots::delete(&name)?;
            done!("The snapshot {name:?} is deleted.");
        }
        Verb::Export { name, file } => {
            transfer::export(&name, &file)?;
            done!("Wrote {}. It holds the cluster's Secrets, and only you can read it.", file.display());
            say!("Not in a file: the nodes' private files, and so the data that pods keep in host paths.");
        }
        Verb::Import { file, name, allow_host_access } => {
            let name = transfer::import(&file, name, allow_host_access)?.name;
            let start = if command() == COMPOSE { "snapshot restore" } else { "up --cluster NAME --from" };
            done!("Imported {name:?}. `{} {start} {name}` starts it.", command());
        }
    }
    Ok(())
}

fn saved(Summary { name, bytes, files, frozen_seconds, .. }: &Summary) -> Text {
    let details = format!(" {} in {files} files. Pods were frozen for {frozen_seconds:.2} s.", megabytes(*bytes));
    Style::Good.of(format!("Saved {name:?}:")).plain(details).into()
}

fn restore(action: Action<'_>, Target { cluster, no_merge, wait }: Target) -> Result<()> {
    let options = up::Options::of_restore(cluster, no_merge, wait);
    let Restored { layout, took, is_running } = restore::restore(action, &options, crate::services::check_cni)?;
    done!("Balsa {:?} is restored, in {}.", layout.cluster, duration(took));
    if !is_running {
        say!("`docker compose up` starts it.");
    }
    Ok(())
}

fn list(output: Output) -> Result<()> {
    let all = snapshots::list()?;
    let row = |summary: &&Summary| {
        let created = summary.created.to_zoned(jiff::tz::TimeZone::system()).strftime("%Y-%m-%d %H:%M:%S").to_string();
        [summary.name.clone(), summary.cluster.clone(), created, megabytes(summary.bytes), summary.files.to_string()]
            .map(Line::from)
    };
    report(output, &Vec::from_iter(all.iter().flatten()), |readable| {
        Text::table(["NAME", "CLUSTER", "CREATED", "SIZE", "FILES"], readable.iter().map(row), 3)
    })?;
    let errors = Vec::from_iter(all.into_iter().filter_map(Result::err));
    ensure!(errors.is_empty(), "{}", errors.join("; "));
    Ok(())
}
