//! A member's log and state without consensus: whether they fit together, and what the whole log makes of the state.

use std::collections::BTreeSet;
use std::sync::Arc;

use openraft::EntryPayload;

use super::log_store::{decode_entry, decode_log_id};
use super::state_machine::{StateMachine, Unobserved, applied_of, membership_of};
use super::{Entry, LogId, codec};
use crate::command::Command;
use crate::disk::log::LogDisk;
use crate::disk::state::{APPLIED, LEDGER, META, State};
use crate::disk::view::DiskView;
use crate::error::{Cause, Fault};
use crate::ledger::Ledger;
use crate::mvcc::writer::Writer;

/// Entries in memory at a time. Each may be as large as a request.
const STEP: u64 = 32;

/// Refuses a member that has lost one of its two databases, which opening has replaced by an empty one.
pub fn check_fit(state: &State, log: &LogDisk) -> Result<(), Fault> {
    let applied = applied_of(state)?;
    let purged = log.purged()?.map(|stored| decode_log_id(&stored)).transpose()?;
    if purged > applied {
        return Err(Cause::DamagedData.fault("the state lacks entries that the raft log no longer has"));
    }
    if applied.is_some() && purged.is_none() && log.vote()?.is_none() && log.bounds()?.is_none() {
        return Err(Cause::DamagedData.fault("the state has data, but the raft log is gone"));
    }
    Ok(())
}

fn last_in(log: &LogDisk) -> Result<Option<LogId>, Fault> {
    let Some((_, last)) = log.bounds()? else { return Ok(None) };
    log.read(last, last + 1)?.pop().map(|stored| Ok(decode_entry(stored)?.log_id)).transpose()
}

/// Term and index of the newest entry. After a snapshot, the state may be ahead of the log.
pub fn last_entry(state: &State, log: &LogDisk) -> Result<(u64, u64), Fault> {
    let last = last_in(log)?.max(applied_of(state)?);
    let id = last.as_ref().map(codec::wire_log_id).unwrap_or_default();
    Ok((id.term, id.index))
}

fn entries_after(
    applied: Option<LogId>,
    log: &LogDisk,
    mut visit: impl FnMut(Vec<Entry>) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let Some(last) = last_in(log)?.filter(|last| Some(*last) > applied) else { return Ok(()) };
    let mut next = applied.map_or(0, |id| id.index() + 1);
    while next <= last.index() {
        let entries = log.read(next, next + STEP)?;
        if entries.is_empty() {
            return Err(Cause::DamagedData.fault(format!("the raft log has a hole at {next}")));
        }
        next += entries.len() as u64;
        visit(entries.into_iter().map(decode_entry).collect::<Result<_, _>>()?)?;
    }
    Ok(())
}

/// Applies every entry, committed or not, and flushes the state.
pub fn apply_all(state: &State, log: &LogDisk) -> Result<(), Fault> {
    let mut machine = StateMachine::open(state.clone(), Arc::new(Unobserved))?;
    entries_after(applied_of(state)?, log, |entries| {
        machine.apply_batch(entries.into_iter().map(|entry| (entry, None)).collect())
    })?;
    state.flush(applied_of(state)?.map_or(0, |id| id.index()))
}

/// The revision that [`apply_all`] would reach. Writes nothing: it keeps in memory what the member has not flushed.
pub fn final_revision(view: &DiskView, log: &LogDisk) -> Result<i64, Fault> {
    let applied = view.get(META, APPLIED)?.map(|stored| decode_log_id(&stored)).transpose()?;
    let ledger = view.get(META, LEDGER)?.map(|stored| Ledger::decode(&stored)).transpose()?;
    let mut writer = Writer::with_ledger(view, view.position()?, Arc::new(ledger.unwrap_or_default()));
    entries_after(applied, log, |entries| {
        for entry in entries {
            if let EntryPayload::Normal(command) = entry.payload {
                Command::decode(command.0)?.apply(&mut writer)?;
            }
        }
        Ok(())
    })?;
    Ok(writer.position().revision)
}

/// Whether these members are a majority of the state's voters; during a change, of both the old and the new ones.
pub fn is_quorum(state: &State, members: &BTreeSet<u64>) -> Result<bool, Fault> {
    let membership = membership_of(state)?;
    let sets = membership.get_joint_config();
    Ok(!sets.is_empty() && sets.iter().all(|voters| voters.intersection(members).count() > voters.len() / 2))
}
