//! `chaos` and `fault`: finds the cluster for the crate `balsa-chaos`.

use std::process::ExitCode;

use anyhow::Result;
use balsa_chaos::Site;
use balsa_chaos::command::{self, ChaosOptions, Explainer};
use balsa_chaos::fault_command::{self, FaultOptions};
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::definition::settings::Settings;
use balsa_cluster::state::select::Flags;
use balsa_cluster::support::runtime;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args};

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

/// The flags of `up` are accepted after a subcommand too. Only those that select the cluster matter: the engine knows the cluster's size and ports.
pub fn layout_flag(flag: Arg) -> Arg {
    let is_layout = Flags::augment_args(clap::Command::new("")).get_arguments().any(|known| known.get_id() == flag.get_id());
    let matters = selects_cluster(&flag);
    if is_layout { flag.global(true).hide(!matters) } else { flag }
}

fn selects_cluster(flag: &Arg) -> bool {
    matches!(flag.get_id().as_str(), "cluster" | "state" | "config")
}

/// [`layout_flag`] for `fault`, which has a use of its own for `--port`.
pub fn fault_flag(flag: Arg) -> Arg {
    if flag.get_id() != "port" {
        return layout_flag(flag);
    }
    let help = "Limit a network fault to these TCP and UDP ports, on either side: 5432, 80,443, 8000-8100";
    flag.global(true).value_name("PORTS").help(help)
}

/// Whether a value of `--port` has the form that `up` takes.
fn is_forwarded_port(value: &str) -> bool {
    value.is_empty() || value.contains(':')
}

/// Names the flags of `up` that `chaos` or `fault` got and does not use.
pub fn warn_of_layout_flags(matches: &ArgMatches) {
    let Some((verb @ ("chaos" | "fault"), matches)) = matches.subcommand() else { return };
    let mut ports = matches.get_many::<String>("port").into_iter().flatten();
    let uses_port = verb == "fault" && !ports.any(|port| is_forwarded_port(port));
    let is_used = |flag: &Arg| selects_cluster(flag) || (uses_port && flag.get_id() == "port");
    let is_given = |flag: &Arg| matches.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine);
    let layout = Flags::augment_args(clap::Command::new(""));
    let unused: Vec<&str> =
        layout.get_arguments().filter(|flag| is_given(flag) && !is_used(flag)).filter_map(Arg::get_long).collect();
    if !unused.is_empty() {
        eprintln!("warning: flags of `up` have no effect on `{verb}`: --{}", unused.join(", --"));
    }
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
        eprintln!("{}: {}", balsa_cluster::command(), balsa_explain::terminal::printable(&format!("{error:#}")));
        ExitCode::from(command::UNKNOWN)
    })
}

pub fn fault(Fault { options, cluster }: &Fault) -> Result<()> {
    let mut ports = cluster.settings()?.port.unwrap_or_default();
    ports.retain(|port| !is_forwarded_port(port));
    runtime::new()?.block_on(fault_command::fault(options, &ports, Site::of(&cluster.find()?)?))
}
