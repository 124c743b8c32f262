//! Checks and cleans the network of the engine's machine, from a container in that network.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_api::cidr::Cidr;
use balsa_api::machines::VXLAN_PORT;
use balsa_api::route_table;
use bollard::models::HostConfig;
use clap::Args;

use crate::definition::layout::Layout;
use crate::definition::machine::Machine;
use crate::docker::engine::Engine;
use crate::docker::session::{helper, like_an_agent};
use crate::docker::{images, probe};

/// Flags of `host-network`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// The range of pods.
    pub pods: Cidr,
    /// The range of Services.
    pub services: Cidr,
    /// Print what keeps a node with this address from starting. Without it, remove a node's routes and rules.
    #[arg(long)]
    pub check: Option<Ipv4Addr>,
    /// TCP ports that have to be free.
    #[arg(long)]
    port: Vec<u16>,
    /// Check only that the machine has the address.
    #[arg(long)]
    address_only: bool,
}

fn run(engine: &Engine, layout: &Layout, flags: &[String]) -> Result<String> {
    let words = ["host-network", &layout.pod_cidr, &layout.service_cidr].into_iter().chain(flags.iter().map(String::as_str));
    let host = HostConfig { network_mode: Some("host".to_owned()), ..like_an_agent(probe::needs_root_mount(engine, &[])?) };
    engine.run_to_end(helper(&images::helper_image(), &Vec::from_iter(words), &[], host))
}

/// Refuses a machine on which the cluster's processes could not start.
pub fn check(engine: &Engine, layout: &Layout, machine: &Machine) -> Result<()> {
    let ports = machine.ports().into_iter().chain(layout.ports()).map(|port| format!("--port={port}"));
    let problem = run(engine, layout, &Vec::from_iter(ports.chain([format!("--check={}", machine.address)])))?;
    ensure!(problem.is_empty(), "{}", problem.trim());
    Ok(())
}

/// The message for an address that the engine's machine does not have.
pub fn missing_address(engine: &Engine, layout: &Layout, address: Ipv4Addr) -> Result<Option<String>> {
    // The command usually runs on that machine, and then needs no container.
    if is_local(address) {
        return Ok(None);
    }
    let problem = run(engine, layout, &[format!("--check={address}"), "--address-only".to_owned()])?;
    Ok(Some(problem.trim().to_owned()).filter(|problem| !problem.is_empty()))
}

fn is_local(address: Ipv4Addr) -> bool {
    UdpSocket::bind((address, 0)).is_ok()
}

pub fn clean(engine: &Engine, layout: &Layout) -> Result<()> {
    images::ensure_helper(engine)?;
    run(engine, layout, &[]).map(drop).context("cannot remove the node's routes and rules")
}

/// The container's end of [`check`].
pub fn examine(options: &Options, address: Ipv4Addr) -> Result<()> {
    ensure!(
        is_local(address),
        "the engine's machine does not have the address {address}: give --advertise one from `ip address`, on a Linux machine with its own engine"
    );
    if options.address_only {
        return Ok(());
    }
    if let Some(port) = options.port.iter().find(|port| TcpListener::bind((Ipv4Addr::UNSPECIFIED, **port)).is_err()) {
        bail!("TCP port {port} is in use on this machine: stop the program or the other cluster that has it");
    }
    // After an engine's crash the device and the routes of this node are still there.
    let table = std::fs::read_to_string("/proc/net/route")?;
    let routes = route_table::routes(&table);
    if table.lines().any(|line| line.starts_with('*') && route_table::routes(line) == [options.pods]) {
        return Ok(());
    }
    ensure!(
        UdpSocket::bind((Ipv4Addr::UNSPECIFIED, VXLAN_PORT)).is_ok(),
        "UDP port {VXLAN_PORT} is in use on this machine: stop the overlay network that has it"
    );
    for (flag, range) in [("--pod-cidr", options.pods), ("--service-cidr", options.services)] {
        let is_in_the_way =
            |route: &&Cidr| range.contains(address.into()) && route.contains(address.into()) || route.prefix() >= range.prefix();
        if let Some(route) = routes.iter().filter(|route| route.overlaps(range)).find(is_in_the_way) {
            bail!(
                "this machine has a route to {route}, and the cluster uses {range}: remove it, or create the cluster with another {flag}"
            );
        }
    }
    Ok(())
}
