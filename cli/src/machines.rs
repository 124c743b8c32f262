//! `join`, and the container's end of the checks of a machine's network.

use anyhow::{Result, anyhow};
use balsa_cluster::docker::host_network;
use balsa_cluster::lifecycle::machines::join;
use balsa_cluster::support::runtime;
use balsa_host::duration;
use balsa_terminal::{done, say};

use crate::output::print;

pub fn join(options: &join::Options) -> Result<()> {
    let (layout, took) = join::join(options)?;
    let machine = layout.joined()?;
    done!(
        "Joined {:?} as the node {} in {}. `{}` undoes it.",
        layout.cluster,
        machine.node,
        duration(took),
        layout.hint("leave")
    );
    if machine.has_store() && machine.membership.control_planes.len() == 2 {
        say!("A quorum of two stores needs both machines: add a third, so that the cluster survives the loss of one.");
    }
    Ok(())
}

pub fn host_network(options: &host_network::Options) -> Result<()> {
    if let Some(address) = options.check {
        return host_network::examine(options, address).or_else(|problem| print(&format!("{problem:#}")));
    }
    runtime::new()?
        .block_on(balsa_nodeagent::network::machine::remove(options.pods, options.services))
        .map_err(|error| anyhow!(error))
}
