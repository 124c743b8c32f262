//! What `up` does for this machine's member of the store: moves it to a new address, rebuilds it, or founds a new Raft group.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail, ensure};
use balsa_proto::etcd::etcdserverpb::Member;

use super::plan;
use super::stores::{self, Goal, Group};
use crate::containers::{self, pods};
use crate::definition::layout::Layout;
use crate::definition::machine::peer_url;
use crate::disk::folder::Saved;
use crate::lifecycle::context::Run;
use crate::lifecycle::recover::{self, Source};
use crate::plan::Stores;
use crate::state::Request;
use crate::support::progress::Progress;

/// The data of this machine's store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Data {
    Sound,
    Missing,
    Damaged,
}

/// The next change that makes the store a voter at `url`; `None` when it is one.
fn next(member: Option<&Member>, data: Data, url: &str) -> Option<Goal> {
    let Some(member) = member else { return Some(Goal::Learner) };
    // A store that has lost its data has lost its votes too, so it must not come back as the same member.
    let has_run = !member.is_learner || !member.name.is_empty();
    if data == Data::Damaged || (data == Data::Missing && has_run) {
        Some(Goal::Gone)
    } else if member.peer_ur_ls != [url] {
        Some(Goal::AtAddress)
    } else if member.is_learner {
        Some(Goal::Voter)
    } else {
        None
    }
}

/// Waits for a quorum, and makes the store a voter. Its data is set aside only once the others have removed it. Returns what was done.
pub fn make_voter(run: &Run<'_>, number: u8, mut data: Data, say: &dyn Fn(&str)) -> Result<String> {
    let Run { engine, layout, state, runtime, .. } = run;
    let address = layout.joined()?.address;
    let service = format!("store{number}");
    let url = peer_url(address);
    if data != Data::Sound {
        containers::set_service(engine, layout, None, &service)?;
        ensure!(
            layout.store_numbers().len() > 1,
            "the data of {service} is lost or damaged, and there is no other store: put it back, or restore a backup with `{}`",
            layout.hint("up --restore-store FILE")
        );
    }
    let mut note = String::new();
    run.wait(say, || {
        let group = match runtime.block_on(Group::find(layout)) {
            Ok(group) => group,
            Err(cause) => return Ok(Some(no_quorum(layout, &cause))),
        };
        // After the members: a store that has started has written to its folder before.
        if data != Data::Damaged {
            let with_data: BTreeSet<u8> = state.call(Request::StoresWithData(layout.settings()))?;
            data = if with_data.contains(&number) { Data::Sound } else { Data::Missing };
        }
        let Some(goal) = next(group.members.get(&number), data, &url) else { return Ok(None) };
        if goal == Goal::Learner {
            // A store that leads is a member, and may have the only copy.
            ensure!(group.leading != number, "{service} has an unknown peer URL: set it to {url} with `etcdctl member update`");
            containers::set_service(engine, layout, None, &service)?;
            let aside = run.set_aside([service.clone()])?;
            if !aside.is_empty() {
                note = format!("{service} is rebuilt, its old data is in {aside}");
            }
            data = Data::Missing;
        } else if goal == Goal::Voter {
            run.start_store(number, &Stores::Existing(BTreeSet::new()))?;
        }
        let refusal = runtime.block_on(group.reach(number, address, goal)).err().map(|cause| format!(" ({cause:#})"));
        Ok(Some(format!("{service} to be a voter at {address}{}", refusal.unwrap_or_default())))
    })?;
    Ok(note)
}

fn no_quorum(layout: &Layout, cause: &anyhow::Error) -> String {
    format!(
        "a quorum ({cause:#}; more than half of the control-plane machines have to be up at their addresses. If they cannot be, \
         run `{}` on one with sound data, and `{}` on the others)",
        layout.hint("up --recover-from storeN"),
        layout.hint("up --server ADDRESS")
    )
}

/// Whether the other machines have founded a new Raft group, which this one may join only if the user has `asked`.
pub fn is_left_out(run: &Run<'_>, saved: &Saved, asked: bool) -> Result<bool> {
    let machine = run.layout.joined()?;
    let Some(number) = machine.store_number() else { return Ok(false) };
    let Ok(group) = run.runtime.block_on(Group::elsewhere(run.layout)) else { return Ok(false) };
    if saved.stores.get(&number).is_some_and(|own| own.cluster_id != group.cluster_id) {
        ensure!(asked, plan::left_out(run.layout, machine.membership.control_planes.get(&group.leading)));
        return Ok(true);
    }
    Ok(asked && !group.members.contains_key(&number))
}

/// Refuses a recovery that cannot work here, or that would leave two Raft groups running.
pub fn check_recovery(run: &Run<'_>, layout: &Layout, saved: &Saved, source: &Source) -> Result<()> {
    let number = layout.joined()?.store_number();
    let number = number.context("--recover-from and --restore-store need a control-plane machine that runs Balsa's store")?;
    if let Source::Store(survivor) = source {
        ensure!(
            *survivor == number,
            "this machine has store{number}: run `up --recover-from store{survivor}` on that store's machine"
        );
        ensure!(
            saved.revisions.contains_key(&number) || saved.is_recovering,
            "store{number} has no usable data: recover on another control-plane machine, or use `{}`",
            layout.hint("up --restore-store FILE")
        );
    }
    if layout.store_numbers() != [number]
        && let Some(other) = run.runtime.block_on(stores::running_elsewhere(layout))?.first()
    {
        bail!(
            "store{other} still runs, at {}: run `{}` on the other control-plane machines first",
            layout.joined()?.membership.control_planes[other],
            layout.hint("down")
        );
    }
    Ok(())
}

/// Makes the store the only member of a new group. Without a `source` it completes a recovery that was interrupted.
pub fn found_group(run: &Run<'_>, number: u8, source: Option<&Source>, progress: &Progress) -> Result<()> {
    let Run { engine, layout, state, .. } = run;
    progress.run("stopping", |_| Ok((containers::stop(engine, layout, pods::USUAL)?, String::new())))?;
    if let Some(source) = source {
        // An interrupted recovery would be in the way.
        recover::switch(state)?;
        let url = peer_url(layout.joined()?.address);
        progress.run("a new Raft group", |_| Ok(((), recover::found(state, source, number, &url)?)))?;
    }
    progress.run("setting data aside", |_| Ok(((), recover::switch(state)?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_keeps_its_place_only_with_its_data() {
        let member = |name: &str, url: &str, is_learner| {
            Some(Member { name: name.to_owned(), peer_ur_ls: vec![url.to_owned()], is_learner, ..Member::default() })
        };
        for (member, data, goal) in [
            (member("store2", "new", false), Data::Sound, None),
            (member("store2", "old", false), Data::Sound, Some(Goal::AtAddress)),
            (member("store2", "old", false), Data::Damaged, Some(Goal::Gone)),
            (member("store2", "new", false), Data::Missing, Some(Goal::Gone)),
            (member("store2", "new", true), Data::Missing, Some(Goal::Gone)),
            (None, Data::Damaged, Some(Goal::Learner)),
            (member("", "new", true), Data::Missing, Some(Goal::Voter)),
        ] {
            assert_eq!(next(member.as_ref(), data, "new"), goal, "{member:?} with {data:?}");
        }
    }
}
