//! Whether this machine still has its address, and where the control-plane machines are.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, ensure};
use balsa_api::machines::{ControlPlanes, NAMESPACE, ROSTER};
use tokio::runtime::Runtime;

use super::plan::{self, Known};
use super::rest::Rest;
use crate::connect::machine_roster;
use crate::definition::layout::Layout;
use crate::disk::pki;
use crate::docker::engine::Engine;
use crate::docker::host_network;
use crate::state::{Request, State};

/// Fails on a machine that has lost the address in its record.
pub fn check(layout: &Layout) -> Result<()> {
    let Some(machine) = &layout.machine else { return Ok(()) };
    let problem = Engine::connect().and_then(|engine| host_network::missing_address(&engine, layout, machine.address));
    // An engine that does not answer is reported by the caller's next step.
    ensure!(
        !matches!(problem, Ok(Some(_))),
        "this machine no longer has the address {}: `{}` moves its node to the new one, with its data",
        machine.address,
        layout.hint("up --advertise ADDRESS")
    );
    Ok(())
}

/// The control-plane machines, from the best source that there is.
pub(super) fn control_planes(runtime: &Runtime, state: &State<'_>, layout: &Layout) -> Result<Known> {
    // The record lacks the machines that have joined or moved since the last `up`.
    let of_agent = state.call::<ControlPlanes>(Request::ControlPlanes).unwrap_or_default();
    let remembered = if of_agent.is_empty() { layout.joined()?.membership.control_planes.clone() } else { of_agent };
    let layout = plan::with_list(layout, remembered.clone());
    Ok(match runtime.block_on(machine_roster::read(&layout, &pki::own(&layout)?)) {
        Some(roster) => Known::Current(roster.control_planes),
        None => Known::Remembered(remembered),
    })
}

/// The control-plane machines as `--server` has them.
pub(super) fn control_planes_at(runtime: &Runtime, layout: &Layout, server: Ipv4Addr) -> Result<Known> {
    ensure!(server != layout.joined()?.address, "--server {server} is this machine: name another, or leave the flag out");
    let map = Rest::at(runtime, layout, server)?.get(NAMESPACE, ROSTER);
    let map = map.with_context(|| format!("no API server of this cluster answers at {server}"))?;
    Ok(Known::Named(machine_roster::parse(&map)?.control_planes))
}
