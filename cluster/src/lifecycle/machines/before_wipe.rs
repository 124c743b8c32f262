//! Takes a machine's store out of its Raft group before `down --wipe`, so that the other machines keep their quorum.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use balsa_terminal::say;
use tokio::runtime::Runtime;

use super::rest::{Rest, wait};
use super::stores::{self, Goal, Group};
use super::{address, leave, plan};
use crate::containers::{self, present};
use crate::definition::layout::Layout;
use crate::disk::folder::Content;
use crate::disk::pki;
use crate::docker::engine::Engine;
use crate::docker::images;
use crate::plan::{Facts, Stores};
use crate::state::{Request, State};
use crate::support::runtime;

/// Time for a store's start, an election and a change of the membership.
const LIMIT: Duration = Duration::from_secs(30);

/// Does nothing unless the cluster is of several machines, and this one has a member of the store.
pub fn leave_store(engine: &Engine, facts: &Facts) -> Result<()> {
    let Some(saved) = facts.saved().filter(|_| facts.in_volume) else { return Ok(()) };
    let mut layout = facts.layout();
    if saved.has_record && store_number(&layout).is_none() {
        return Ok(());
    }
    let state = State::new(engine, layout.clone());
    // A wipe has to work on a full disk too, where only the user's copy can be read.
    images::ensure_helper(engine).ok();
    if let Ok(Content::Cluster(saved)) = state.call(Request::Inspect(Default::default())) {
        layout = facts.with(saved.settings);
    }
    let Some(number) = store_number(&layout) else { return Ok(()) };
    state.update_copy().ok();
    if pki::own(&layout).is_err() {
        // The first `up` or `join` was killed before the store started.
        return Ok(());
    }
    let runtime = runtime::new()?;
    let layout = plan::with_list(&layout, address::control_planes(&runtime, &state, &layout)?.into_list());
    let machine = layout.joined()?;
    let is_listed = machine.membership.control_planes.get(&number).is_some_and(|listed| machine.has_had(*listed));
    if !is_listed || machine.membership.control_planes.len() == 1 {
        return Ok(());
    }
    remove_member(engine, &runtime, &layout, number).map_err(|cause| {
        anyhow!(
            "nothing was deleted, because the other control-plane machines could lose their quorum ({cause:#}): start them with \
             `{}`, or remove a lost one with `{}`. If you are deleting all machines, add --force",
            layout.hint("up"),
            layout.hint("leave --node NAME")
        )
    })
}

fn store_number(layout: &Layout) -> Option<u8> {
    layout.machine.as_ref()?.store_number()
}

/// Starts the machine's store for the change, if the others need it for a quorum.
fn remove_member(engine: &Engine, runtime: &Runtime, layout: &Layout, number: u8) -> Result<()> {
    if runtime.block_on(Group::find(layout)).is_ok() {
        return remove_through_leader(runtime, layout, number);
    }
    ensure!(!runtime.block_on(stores::running_elsewhere(layout))?.is_empty(), "none of their stores answers");
    let service = format!("store{number}");
    if present::processes(engine, layout)?.iter().any(|container| container.runs && container.service() == service) {
        return remove_through_leader(runtime, layout, number);
    }
    containers::set_service(engine, layout, Some(&Stores::Existing(Default::default())), &service)?;
    let removed = remove_through_leader(runtime, layout, number);
    containers::set_service(engine, layout, None, &service)?;
    removed
}

fn remove_through_leader(runtime: &Runtime, layout: &Layout, number: u8) -> Result<()> {
    let machine = layout.joined()?;
    let removed = wait(LIMIT, || {
        let group = runtime.block_on(Group::find(layout))?;
        // The others may be leaving at the same time.
        let is_last = group.members.keys().eq([&number]);
        if !is_last {
            runtime.block_on(group.reach(number, machine.address, Goal::Gone))?;
        }
        Ok(!is_last)
    });
    if removed.with_context(|| format!("store{number} cannot leave"))? {
        let listed = machine.membership.control_planes[&number];
        // `leave --node` does this too.
        wait(LIMIT, || leave::remove_from_roster(&Rest::ready(runtime, layout, Some(listed))?, listed)).ok();
        let remove_node = layout.hint(&format!("leave --node {}", machine.node));
        say!("store{number} has left the Raft group; on another control-plane machine, `{remove_node}` removes its node");
    }
    Ok(())
}
