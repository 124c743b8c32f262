//! `chaos` and `fault`: finds the cluster for the crate `balsa-chaos`.

use std::process::ExitCode;

use anyhow::Result;
use balsa_chaos::Site;
use balsa_chaos::command::{self, ChaosOptions, Explainer};
use balsa_chaos::fault_command::{self, FaultOptions};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::state::select::{self, Flags};
use balsa_cluster::support::runtime;
use clap::Args;

use crate::{story, why};

/// Flags of `chaos`.
#[derive(Args, Debug, Clone)]
pub struct Chaos {
    #[command(flatten)]
    options: ChaosOptions,
    #[command(flatten)]
    cluster: Flags,
}

/// Flags of `fault`.
#[derive(Args, Debug, Clone)]
pub struct Fault {
    #[command(flatten)]
    options: FaultOptions,
    #[command(flatten)]
    cluster: Flags,
}

/// Whether a value of `--port` has the form that `up` takes.
pub fn is_forwarded_port(value: &str) -> bool {
    value.is_empty() || value.contains(':')
}

/// The cluster that a run was on: the user's own, or a clone.
fn layout(cluster: &Flags, site: &Site) -> Result<Layout> {
    let own = cluster.find()?;
    if own.cluster == site.name {
        return Ok(own);
    }
    Flags::from(Settings { cluster: Some(site.name.clone()), ..Settings::default() }).find()
}

/// An error is not a broken promise, so it does not exit with 1.
pub fn chaos(Chaos { options, cluster }: &Chaos) -> ExitCode {
    let explainer = Explainer {
        story: &|site, pod, page| story::write_page(&layout(cluster, site)?, &site.access, pod, page),
        problems: &|site, namespaces| why::problems(&layout(cluster, site)?, &site.access, namespaces),
    };
    let result = runtime::new().and_then(|runtime| command::chaos(options, &runtime, cluster, &explainer));
    result.unwrap_or_else(|error| {
        balsa_terminal::error(balsa_cluster::command(), error);
        ExitCode::from(command::UNKNOWN)
    })
}

pub fn fault(Fault { options, cluster }: &Fault) -> Result<()> {
    let mut ports = cluster.settings()?.port.unwrap_or_default();
    ports.retain(|port| !is_forwarded_port(port));
    let layout = &cluster.find()?;
    runtime::new()?.block_on(fault_command::fault(options, &ports, Site::of(layout)?, &select::hint(layout, "fault heal")))
}
