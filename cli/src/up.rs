//! `up`: brings a cluster up and suggests what to try next.

use anyhow::Result;
use balsa_cluster::connect::access;
use balsa_cluster::definition::components::AUDIT_LOG;
use balsa_cluster::disk::page_link;
use balsa_cluster::kind::Translation;
use balsa_cluster::lifecycle::up;
use balsa_cluster::shell_word;
use balsa_cluster::state::select;
use balsa_host::{duration, run};
use balsa_nodeagent::network::cni_config;
use balsa_snapshot::command::restore::{Action, restore};
use clap::Args;

use crate::door;

/// Flags of `up`.
#[derive(Args, Debug, Clone)]
#[group(skip)]
pub struct Options {
    #[command(flatten)]
    up: up::Options,
    /// Create the cluster as a clone of this snapshot, on ports of its own.
    #[arg(long, value_name = "SNAPSHOT", conflicts_with_all = ["keep_side", "recover_from", "restore_store"])]
    from: Option<String>,
    /// Print the settings of the flags and of --config as a file of Balsa's, check them as for a new cluster, and start nothing.
    #[arg(long, conflicts_with_all = ["from", "advertise"])]
    dry_run: bool,
    /// Build profile (in a checkout).
    // `cargo balsa` has read it.
    #[arg(long, default_value = "dev", value_parser = ["dev", "release", "dist"])]
    profile: String,
}

pub fn check_cni(folder: &std::path::Path) -> Result<(), String> {
    cni_config::first_in(folder).map(drop)
}

pub fn up(options: &Options) -> Result<()> {
    let Translation { settings, remarks } = options.up.cluster.translation()?;
    remarks.iter().for_each(|remark| eprintln!("{remark}"));
    if options.dry_run {
        up::check_for_new_cluster(&settings)?;
        return crate::output::print(&settings.to_yaml()?);
    }
    let (layout, took) = match &options.from {
        Some(snapshot) => restore(Action::Clone(snapshot), &options.up, check_cni).map(|clone| (clone.layout, clone.took))?,
        None => up::up(&options.up, check_cni)?,
    };
    if layout.is_worker() {
        eprintln!("\nUp in {}.", duration(took));
        return Ok(());
    }
    eprintln!("\n{}\nUp in {}. Try:\n", door::text(&layout, &[]), duration(took));
    if !access::has_local_ports(&layout) {
        eprintln!("  {} &    # its ports are on the engine's machine", select::hint(&layout, "forward"));
    }
    if layout.machine.is_some() {
        eprintln!("  {}    # prints the command that adds another machine", select::hint(&layout, "token"));
    }
    eprintln!("  export KUBECONFIG={}", shell_word(&layout.kubeconfig().to_string_lossy()));
    eprintln!("  kubectl get nodes -o wide");
    eprintln!("  kubectl run hello --image=balsa/busybox:1 -- sh -c 'while true; do date; sleep 1; done'");
    eprintln!("  kubectl logs -f hello");
    if layout.set.iter().any(|setting| setting.flag == AUDIT_LOG && setting.text() != Some("-")) {
        eprintln!("  {}    # the audit log is kept in the cluster's state", select::hint(&layout, "logs --audit"));
    }
    eprintln!("  {}\n", select::hint(&layout, "status"));
    if !run::exists("kubectl") {
        eprintln!("kubectl is not installed: https://kubernetes.io/docs/tasks/tools\n");
    }
    if layout.served_page_port().is_some() {
        eprintln!("Watch the cluster at {}\n", page_link::link(&layout)?);
    }
    Ok(())
}
