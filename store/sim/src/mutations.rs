//! The store's planted bugs, each of which the general scenario has to find. `planted!` marks their sites.

use crate::run::{self, number};
use crate::world::Kind;

/// After so many seeds the checks count as blind to a bug.
const MOST: u64 = 300;
/// The seeds for a bug in [`NOT_DEMANDED`].
const SOME: u64 = 10;
/// These can need more seeds than a test has time for.
const NOT_DEMANDED: [&str; 3] = ["KeepTruncated", "RenewUnconfirmed", "TellUncommitted"];

/// The bug must show as a broken promise.
const PROMISE: Option<Kind> = Some(Kind::Promise);
/// A store that cannot go on counts too.
const ANY: Option<Kind> = None;

const MUTATIONS: [(&str, Option<Kind>); 19] = [
    // A log write is confirmed before it is synced.
    ("AckBeforeSync", PROMISE),
    // Reads do not ask whether the leader still leads.
    ("SkipReadIndex", PROMISE),
    // Votes are not stored before they are answered; only an elected leader is.
    ("LoseVote", PROMISE),
    // Entries that another leader overruled stay on disk.
    ("KeepTruncated", PROMISE),
    // Now and then watchers are not told of a change.
    ("DropWatchEvent", PROMISE),
    // After a restart the last entry is applied again.
    ("ApplyTwice", ANY),
    // The applied index is stored after the changes, not with them.
    ("SplitApplied", PROMISE),
    // Log entries are purged before the state is flushed.
    ("PurgeUnflushed", ANY),
    // A new leader counts leases from when they were granted.
    ("ExpireEarly", PROMISE),
    // A lease is renewed without asking whether the leader still leads.
    ("RenewUnconfirmed", PROMISE),
    // The leader takes one follower's word for granted.
    ("AckAtMinority", PROMISE),
    // A write is tried again after its answer was lost.
    ("RetryUnknown", PROMISE),
    // Watchers are not told that a snapshot replaced the state.
    ("SilentSnapshot", PROMISE),
    // Compaction removes what readers at the compacted revision still see.
    ("CompactTooMuch", PROMISE),
    // What a crash left of a half-written record is taken for whole.
    ("SkipTornCheck", ANY),
    // A new member votes before it has caught up.
    ("JoinWithoutCatchUp", ANY),
    // A change of the membership that its leader did not finish stays half done.
    ("LeaveJoint", ANY),
    // A change of the membership that is not committed is told as one that is.
    ("TellUncommitted", PROMISE),
    // The log is written without a sync.
    ("SkipSync", ANY),
];

#[test]
fn a_store_that_is_broken_on_purpose_is_found_out() {
    let only = run::mutation();
    let from = number("BALSA_SIM_FROM").unwrap_or(1);
    let mut missed = Vec::new();
    for (name, kind) in MUTATIONS.into_iter().filter(|(name, _)| only.as_ref().is_none_or(|only| only == name)) {
        let is_demanded = !NOT_DEMANDED.contains(&name);
        let most = number("BALSA_SIM_MOST").unwrap_or(if is_demanded { MOST } else { SOME });
        match (from..from + most).find_map(|seed| Some((seed, run::seed(seed, Some(name)).wrong(kind)?.text.clone()))) {
            Some((seed, text)) => eprintln!("{name}: seed {seed}: {:.160}", text.lines().next().unwrap_or_default()),
            None if is_demanded => missed.push(name),
            None => eprintln!("{name}: not found in {most} seeds"),
        }
    }
    assert!(missed.is_empty(), "not found: {missed:?}");
}

#[test]
fn chaos_can_plant_every_mutation() {
    let mut mutations = MUTATIONS.map(|(name, _)| name);
    let mut plantable = balsa_process::failpoint::PLANTED_BUGS;
    mutations.sort_unstable();
    plantable.sort_unstable();
    assert_eq!(mutations, plantable);
}
