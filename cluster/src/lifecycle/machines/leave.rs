//! `leave`: drains this machine and takes it out of its cluster, or removes a machine that is lost.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_api::duration::seconds_within;
use balsa_api::machines;
use balsa_api::pod::is_node_ready;
use clap::Args;
use k8s_openapi::api::core::v1::Node;

use super::rest::{Rest, wait};
use super::stores::{self, Goal};
use crate::connect::machine_roster;
use crate::containers::{self, pods, present};
use crate::definition::layout::Layout;
use crate::definition::settings::Settings;
use crate::disk::pki;
use crate::docker::engine::Engine;
use crate::lifecycle::context::Run;
use crate::lifecycle::{down, drain};
use crate::state::State;
use crate::state::select::Flags;
use crate::support::progress::Progress;
use crate::support::{lock, runtime};

/// Flags of `leave`.
#[derive(Args, Debug, Clone)]
pub struct Options {
    /// On a control-plane machine: remove this other node, which is lost, without draining it.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["node_name", "advertise"])]
    node: Option<String>,
    /// Timeout for the drain: seconds, or a duration like 3m.
    #[arg(long, value_name = "DURATION", default_value_t = 180, value_parser = |text: &str| seconds_within::<u64>(text, 1..=86_400))]
    wait: u64,
    #[command(flatten)]
    cluster: Flags,
}

pub fn leave(options: &Options) -> Result<()> {
    let _activity = balsa_terminal::progress::begin("leaving the cluster");
    let (layout, limit) = (&options.cluster.find()?, Duration::from_secs(options.wait));
    let (machine, progress) = (layout.joined()?, Progress::start());
    let is_meant = options.cluster.settings()?.node_name.is_none_or(|name| name == machine.node);
    ensure!(is_meant, "this machine is the node {}: name another with --node", machine.node);
    if let Some(name) = options.node.as_ref().filter(|name| **name != machine.node) {
        return progress.run("removing", |_| Ok((remove_lost(layout, name, limit)?, name.clone())));
    }
    ensure!(
        !machine.is_founder(),
        "this machine has created the cluster, and holds its history and its page: `{}` deletes it",
        layout.hint("down --wipe")
    );
    // Without an identity, `join` was killed before the cluster heard of it.
    if pki::own(layout).is_ok() {
        let (_lock, engine) = (lock::cluster(&layout.cluster)?, &Engine::connect()?);
        let run = Run {
            engine,
            layout,
            state: &State::new(engine, layout.clone()),
            access: Default::default(),
            runtime: runtime::new()?,
            limit,
        };
        let hint = || {
            let follow = layout.hint("up --server ADDRESS");
            let wipe = layout.hint("down --wipe --force");
            format!("cannot leave; if the control plane has moved, run `{follow}` first, and if it is gone for good, `{wipe}`")
        };
        let rest = Rest::ready(&run.runtime, layout, Some(machine.address)).with_context(hint)?;
        let is_others =
            |node: &Node| node.metadata.name.as_ref() == Some(&machine.node) && machines::address(node) != Some(machine.address);
        if !rest.nodes()?.iter().any(is_others) {
            let runs = !present::processes(engine, layout)?.is_empty();
            progress.run("draining", |say| {
                Ok((drain::machine(&run, rest.api.clone(), &machine.node, runs, say)?, machine.node.clone()))
            })?;
            progress.run("leaving", |_| Ok((withdraw(engine, &rest, layout, limit)?, String::new())))?;
        }
    }
    wipe(layout)
}

fn remove_lost(layout: &Layout, name: &str, limit: Duration) -> Result<()> {
    let (_admin, runtime) = (pki::admin(layout)?, runtime::new()?);
    let rest = Rest::ready(&runtime, layout, None)?;
    let node = rest.nodes()?.into_iter().find(|node| node.metadata.name.as_deref() == Some(name));
    ensure!(
        !node.as_ref().is_some_and(is_node_ready),
        "{name} is Ready: run `{}` on that machine, which drains it",
        layout.hint("leave")
    );
    let Some(node) = node else {
        // `kubectl delete node` leaves a machine in the control plane.
        let address = name.parse().ok().filter(|address| layout.joined().is_ok_and(|own| own.number_at(*address).is_some()));
        let is_unused =
            |address: &Ipv4Addr| rest.nodes().is_ok_and(|all| all.iter().all(|node| machines::address(node) != Some(*address)));
        let hint = || format!("there is no node {name}; name a control-plane machine that has lost its Node by its address");
        return leave_control_plane(&rest, layout, address.filter(is_unused).with_context(hint)?, limit);
    };
    machines::address(&node).map(|address| leave_control_plane(&rest, layout, address, limit)).transpose()?;
    rest.delete::<Node>("", name)
}

fn leave_control_plane(rest: &Rest<'_>, layout: &Layout, address: Ipv4Addr, limit: Duration) -> Result<()> {
    let own = layout.joined()?;
    let Some(number) = own.number().and_then(|_| own.number_at(address)) else { return Ok(()) };
    if own.has_store() {
        let removed = wait(limit, || rest.runtime.block_on(stores::reach(layout, number, address, Goal::Gone)));
        removed.with_context(|| format!("cannot remove store{number}"))?;
    }
    wait(limit, || remove_from_roster(rest, address))
}

pub(super) fn remove_from_roster(rest: &Rest<'_>, address: Ipv4Addr) -> Result<()> {
    let remove = |roster: &mut machines::Roster| {
        roster.control_planes.retain(|_, other| *other != address);
        Ok(())
    };
    rest.runtime.block_on(machine_roster::update(&rest.api, remove)).map(drop)
}

/// Removes this machine from the cluster. Its store runs until it is no member, and its agent stops before it could register again.
pub(super) fn withdraw(engine: &Engine, rest: &Rest<'_>, layout: &Layout, limit: Duration) -> Result<()> {
    let machine = layout.joined()?;
    leave_control_plane(rest, layout, machine.address, limit)?;
    containers::stop(engine, layout, pods::USUAL)?;
    rest.delete::<Node>("", &machine.node)
}

pub(super) fn wipe(layout: &Layout) -> Result<()> {
    let state = Some(layout.state.clone()).filter(|folder| crate::state::volume::is_copy(folder));
    let cluster = Settings { cluster: Some(layout.cluster.clone()), state, ..Settings::default() }.into();
    down::down(&down::Options { cluster, wipe: true, force: true, grace: None }, |_, _| Ok(()))
}
