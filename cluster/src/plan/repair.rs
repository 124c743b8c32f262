//! Which stores `up` starts from when data is damaged, lost or split, or why it refuses. Pure.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, bail, ensure};

use super::{Facts, Step, majority, split_message, store_list};
use crate::definition::layout::Layout;
use crate::disk::folder::Saved;
use crate::disk::stores::Source;
use crate::support::shell::command;

/// A repair that may lose writes, so that the user has to ask for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Repair {
    KeepSide(u8),
    Recover(Source),
}

/// The stores that `up` starts from.
pub(super) struct Start {
    /// What has to happen first.
    pub steps: Vec<Step>,
    pub sound: BTreeSet<u8>,
    pub damaged: Vec<u8>,
    /// The least number of voters; `None` if the group was never founded.
    pub voters: Option<u8>,
}

/// `record` is the layout that `up` is about to record.
pub(super) fn choose(facts: &Facts, saved: &Saved, record: &Layout, repair: Option<&Repair>) -> Result<Start> {
    let current = facts.layout();
    let source = match repair {
        Some(Repair::Recover(source)) => check_source(facts, saved, record, source)?,
        _ => None,
    };
    if source.is_some() || saved.is_recovering {
        let mut steps = vec![Step::Stop, Step::Record(record.clone())];
        if saved.is_recovering {
            steps.push(Step::SwitchStores);
        }
        if let Some(source) = source {
            steps.extend([Step::Found(source), Step::SwitchStores]);
        }
        return Ok(Start { steps, sound: [1].into(), damaged: Vec::new(), voters: Some(1) });
    }
    let damaged = saved.damaged.keys().copied().collect();
    let mut start = Start { steps: Vec::new(), sound: sound(saved), damaged, voters: saved.least_voters() };
    let sides = saved.sides();
    if sides.len() > 1 {
        let Some(Repair::KeepSide(keep)) = repair else { bail!("{}", split_message(&current, &sides)) };
        keep_side(saved, *keep, &mut start)?;
    }
    if let Some(voters) = start.voters {
        ensure!(start.sound.len() >= majority(voters), no_quorum(&current, saved, voters));
    }
    Ok(start)
}

fn sound(saved: &Saved) -> BTreeSet<u8> {
    saved.stores.keys().copied().filter(|number| !saved.damaged.contains_key(number)).collect()
}

/// Refuses a recovery that cannot work or is not needed. `None` if an interrupted `up` has already used this source.
fn check_source(facts: &Facts, saved: &Saved, record: &Layout, source: &Source) -> Result<Option<Source>> {
    ensure!(record.etcd.is_none(), "--recover-from and --restore-store work on Balsa's store: with --etcd, use etcd's own tools");
    let Source::Store(survivor) = source else { return Ok(Some(source.clone())) };
    if saved.is_recovering {
        return Ok(None);
    }
    let current = facts.layout();
    let voters = saved.least_voters().with_context(|| format!("--recover-from: the cluster {:?} has no data", facts.name))?;
    if saved.sides().len() == 1 && sound(saved).len() >= majority(voters) && !facts.is_leaderless {
        let is_growing_again = voters == 1 && current.stores > 1;
        ensure!(
            is_growing_again,
            "--recover-from is not needed, and could lose writes: most stores have sound data ({}). `{}` starts them and rebuilds any others",
            store_list(sound(saved)),
            current.hint("up")
        );
        return Ok(None);
    }
    ensure!(
        saved.revisions.contains_key(survivor),
        "--recover-from: store{survivor} has no usable data. {}",
        remedies(&current, saved)
    );
    Ok(Some(source.clone()))
}

fn keep_side(saved: &Saved, keep: u8, start: &mut Start) -> Result<()> {
    let sides = saved.sides();
    let kept = sides.iter().find(|side| side.contains(&keep)).with_context(|| format!("--keep-side: store{keep} has no data"))?;
    let founders = kept.iter().map(|number| saved.stores[number].founders).max().unwrap_or(1).max(1);
    let voters = if kept.len() < majority(founders) { saved.voters.unwrap_or(founders).min(founders) } else { founders };
    ensure!(
        kept.len() >= majority(voters),
        "--keep-side: the side of store{keep} has no quorum and cannot start: keep another, or use --recover-from store{keep}"
    );
    let others = saved.stores.keys().copied().filter(|number| !kept.contains(number)).collect();
    start.steps = vec![Step::Stop, Step::Voters(voters), Step::SetAside(others)];
    start.sound.retain(|number| kept.contains(number));
    start.voters = Some(voters);
    Ok(())
}

fn no_quorum(current: &Layout, saved: &Saved, voters: u8) -> String {
    let missing =
        store_list((1..=voters).filter(|number| !saved.stores.contains_key(number) && !saved.damaged.contains_key(number)));
    let mut causes =
        Vec::from_iter(saved.damaged.iter().map(|(number, how)| format!("the data of store{number} is damaged ({how})")));
    if !missing.is_empty() {
        causes.push(format!("the data of {missing} is missing from {}", current.place()));
    }
    format!("{}, so the stores have no quorum. {}", causes.join(", and "), remedies(current, saved))
}

/// What helps when the stores have no quorum.
fn remedies(current: &Layout, saved: &Saved) -> String {
    if current.etcd.is_some() {
        return "Put the data back, or restore a backup with etcd's own tools".to_owned();
    }
    let mut ways = vec!["Put the data back if you have it, or use one of these:".to_owned()];
    let best = saved.revisions.iter().max_by_key(|(number, revision)| (!saved.damaged.contains_key(number), **revision));
    if let Some((number, revision)) = best {
        let verb = if saved.damaged.contains_key(number) { "tries to go on" } else { "goes on" };
        let hint = current.hint(&format!("up --recover-from store{number}"));
        ways.push(format!("`{hint}` {verb} from that store at revision {revision}, and loses any later writes"));
    }
    ways.push(format!(
        "`{}` restores a snapshot; `{} snapshot list` shows them",
        current.hint("snapshot restore NAME"),
        command()
    ));
    ways.push(format!("`{}` restores a backup of the store", current.hint("up --restore-store FILE")));
    ways.join("\n  ")
}
