//! `chaos` and `fault`: finds the cluster for the crate `balsa-chaos`.

use std::process::ExitCode;

use anyhow::Result;
use balsa_chaos::Site;
use balsa_chaos::command::{self, ChaosOptions, Explainer, FaultOptions};
use balsa_cluster::connect::access::Access;
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::state::select::Flags;
use balsa_cluster::support::runtime;
use clap::{Arg, Args};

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
    let matters = matches!(flag.get_id().as_str(), "cluster" | "state" | "config");
    if is_layout { flag.global(true).hide(!matters) } else { flag }
}

fn site(cluster: &Flags) -> Result<Site> {
    let layout = &cluster.find()?;
    let (access, endpoint, program) = (Access::open(layout)?, Engine::connect()?.endpoint, balsa_cluster::command().to_owned());
    Ok(Site {
        name: layout.cluster.clone(),
        state: layout.state.clone(),
        access,
        endpoint,
        program,
        machines: layout.machine.as_ref().map(|_| layout.clone()),
    })
}

/// An error is not a broken promise, so it does not exit with 1.
pub fn chaos(Chaos { options, cluster }: &Chaos) -> ExitCode {
    let explainer = Explainer {
        story: &|site, pod, page| story::write_page(&cluster.find()?, &site.access, pod, page),
        problems: &|site, namespaces| why::problems(&cluster.find()?, &site.access, namespaces),
    };
    let result = runtime::new().and_then(|runtime| command::chaos(options, &runtime, || site(cluster), &explainer));
    result.unwrap_or_else(|error| {
        eprintln!("{}: {}", balsa_cluster::command(), balsa_explain::terminal::printable(&format!("{error:#}")));
        ExitCode::from(command::UNKNOWN)
    })
}

pub fn fault(Fault { options, cluster }: &Fault) -> Result<()> {
    runtime::new()?.block_on(command::fault(options, site(cluster)?))
}
