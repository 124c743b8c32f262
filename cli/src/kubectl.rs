//! `kubectl` and `kubeconfig`: the cluster for a client, wherever its engine is.

use std::ffi::OsString;

use anyhow::Result;
use balsa_cluster::connect::access::Access;
use balsa_cluster::disk::{kubeconfig, pki};
use balsa_cluster::state::select::Flags;
use balsa_cluster::support::runtime;
use clap::Args;
use tokio::process::Command;

use crate::{child, output};

/// Flags of `kubectl`.
#[derive(Args, Debug, Clone)]
#[command(disable_help_flag = true)]
pub struct Options {
    /// Name of the cluster; before kubectl's arguments [default: balsa].
    #[arg(long, env = "BALSA_CLUSTER")]
    cluster: Option<String>,
    /// The cluster's directory; before kubectl's arguments.
    #[arg(long, env = "BALSA_STATE_DIR")]
    state: Option<std::path::PathBuf>,
    /// The arguments of kubectl.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Ends this process with kubectl's exit code.
pub fn kubectl(options: &Options) -> Result<()> {
    let Options { cluster, state, arguments } = options.clone();
    let layout = Flags::from(balsa_cluster::definition::settings::Settings { cluster, state, ..Default::default() }).find()?;
    let (access, folder) =
        (Access::open(&layout)?, balsa_cluster::support::files::temporary_folder(&std::env::temp_dir(), "balsa-kubectl-")?);
    let path = folder.path().join("kubeconfig");
    access.write_kubeconfig(&path, layout)?;
    let ended = runtime::new()?.block_on(child::run(Command::new("kubectl").args(arguments).env("KUBECONFIG", path)));
    // `exit` runs no destructors, and the folder holds the administrator's key.
    drop(folder);
    std::process::exit(ended?);
}

/// Flags of `kubeconfig`.
#[derive(Args, Debug, Clone)]
pub struct Kubeconfig {
    #[command(flatten)]
    cluster: Flags,
}

pub fn kubeconfig(options: &Kubeconfig) -> Result<()> {
    let layout = &options.cluster.find()?;
    output::print(&kubeconfig::text(layout, &pki::admin(layout)?.0)?)
}
