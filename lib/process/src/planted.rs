//! Bugs that can be switched on, to measure what the checkers find (docs/internals/SIMULATION.md#planted-bugs).
//!
//! Each site is one [`planted!`](crate::planted!) statement. Without those statements, the code is the product.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::ValueEnum;

use crate::failpoint::PLANTED_BUG;
use crate::simulation;

/// Runs a statement, or replaces a variable, if a [`Bug`] is on and a further condition holds.
///
/// ```text
/// planted!(SkipReadIndex, return Ok(()));
/// planted!(AgentDeletesByName, let uid = None);
/// planted!(FailedReconcileDropped if !error.is_conflict(), return queue.forget(key));
/// ```
#[macro_export]
macro_rules! planted {
    ($bug:ident $(if $condition:expr)?, let $name:ident = $value:expr) => {
        let $name = if $crate::planted::Bug::$bug.is_on() $(&& $condition)? { $value } else { $name };
    };
    ($bug:ident $(if $condition:expr)?, $statement:expr) => {
        if $crate::planted::Bug::$bug.is_on() $(&& $condition)? {
            $statement;
        }
    };
}

/// The comment of each is its description in `balsa sim bugs`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Bug {
    // The store's come first: their places are the values of the failpoint.
    /// in the store, reads do not ask whether the leader still leads
    #[value(name = "SkipReadIndex")]
    SkipReadIndex,
    /// in the store, now and then watchers are not told of a change
    #[value(name = "DropWatchEvent")]
    DropWatchEvent,
    /// in the store, a new leader counts leases from when they were granted
    #[value(name = "ExpireEarly")]
    ExpireEarly,
    /// in the store, the leader assumes that one follower has stored each entry
    #[value(name = "AckAtMinority")]
    AckAtMinority,
    /// in the store, a write is tried again after its answer was lost
    #[value(name = "RetryUnknown")]
    RetryUnknown,
    /// in the store, a log write is confirmed before it is synced
    #[value(name = "AckBeforeSync")]
    AckBeforeSync,
    /// in the store, a vote is answered without being stored
    #[value(name = "LoseVote")]
    LoseVote,
    /// in the store, entries that another leader overruled stay on disk
    #[value(name = "KeepTruncated")]
    KeepTruncated,
    /// in the store, after a restart the last entry is applied again
    #[value(name = "ApplyTwice")]
    ApplyTwice,
    /// in the store, the applied index is stored after the changes, not with them
    #[value(name = "SplitApplied")]
    SplitApplied,
    /// in the store, log entries are purged before the state is flushed
    #[value(name = "PurgeUnflushed")]
    PurgeUnflushed,
    /// in the store, a lease is renewed without asking whether the leader still leads
    #[value(name = "RenewUnconfirmed")]
    RenewUnconfirmed,
    /// in the store, watchers are not told that a snapshot replaced the state
    #[value(name = "SilentSnapshot")]
    SilentSnapshot,
    /// in the store, compaction removes what readers at the compacted revision still see
    #[value(name = "CompactTooMuch")]
    CompactTooMuch,
    /// in the store, a record that a crash left half-written is taken for whole
    #[value(name = "SkipTornCheck")]
    SkipTornCheck,
    /// in the store, a new member votes before it has caught up
    #[value(name = "JoinWithoutCatchUp")]
    JoinWithoutCatchUp,
    /// in the store, a membership change that its leader did not finish stays half done
    #[value(name = "LeaveJoint")]
    LeaveJoint,
    /// in the store, an uncommitted membership change is reported as committed
    #[value(name = "TellUncommitted")]
    TellUncommitted,
    /// in the store, the log is written without a sync
    #[value(name = "SkipSync")]
    SkipSync,

    // Bugs that Kubernetes had.
    /// a restarted node agent lists its pods from a stale cache
    StaleAgentList,
    /// the node agent's final delete of a pod has no UID precondition
    AgentDeletesByName,
    /// the pods of a lost node are deleted without a UID precondition
    ControllerDeletesByName,
    /// an eviction goes on after its taint is gone, if a tolerated NoExecute taint remains
    EvictionOutlivesTaint,
    /// a restarted node controller does not finish marking a lost node's pods unready
    RestartLeavesPodsReady,
    /// the node agent does not correct a pod status that a controller has changed
    AgentTrustsLastStatus,
    /// a Job is planned on a cache that lacks the controller's last write
    JobMissesOwnWrite,
    /// a finished pod is counted again while the cache still shows its finalizer
    JobCountsPodTwice,
    /// an informer that lists again keeps the objects that were deleted meanwhile
    RelistMissesDeletion,
    /// a deleted preemptor keeps its room on the nominated node
    NominationOutlivesPod,
    /// the node agent keeps waiting on a silent connection
    AgentWithoutDeadline,

    // Bugs that were chosen without knowledge of the workloads and checks.
    /// a leader goes on working after it has lost its lease
    DeposedLeaderWorksOn,
    /// the scheduler takes an unanswered binding for a successful one
    LostBindingStaysAssumed,
    /// the ReplicaSet controller starts before it has listed the pods
    ReplicasetStartsUnsynced,
    /// an API server resumes a broken watch of the store at the present revision
    WatchCacheSkipsGap,
    /// controllers retry only after a conflict
    FailedReconcileDropped,
    /// a restarted node agent removes orphans before it has listed its pods
    OrphansRemovedUnsynced,
    /// the node agent takes a new pod of the same name for an update, and leaves the old one running
    ReplacedPodRunsOn,
    /// a binding is accepted for a pod that already has a node
    LateBindingMovesPod,
    /// an eviction checks its disruption budget without decrementing it
    EvictionOnlyReadsBudget,
    /// the node agent remembers a pod status as written although the write failed
    FailedStatusNotResent,

    // Races that Kubernetes has, and Balsa has removed.
    /// the writes of a leader do not name its term
    LeaderNotFenced,
    /// the node agent writes a pod's status without its resourceVersion
    StatusWithoutVersion,
    /// a binding does not name the pod's claims
    BindingWithoutClaims,

    // The harm of these is over within seconds.
    /// a new leader's first EndpointSlices are made before it has listed the pods
    EndpointsStartEmpty,
    /// a ReplicaSet that shrinks deletes one pod too many
    ReplicasetDeletesTooMany,
    /// a finished Job is deleted without waiting for its TTL
    JobDeletedEarly,
}

/// Whether this process, outside a simulation, runs with the bug that its failpoint names.
static OBEYS_FAILPOINT: AtomicBool = AtomicBool::new(false);

/// Lets `balsa chaos --plant` switch a bug of the store on. Only a store that was built with the feature `planted-bugs` calls it.
pub fn obey_failpoint() {
    OBEYS_FAILPOINT.store(true, Ordering::Relaxed);
}

impl Bug {
    /// The bug with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::from_str(name, false).ok()
    }

    /// In the order of their declaration.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::value_variants().iter().copied()
    }

    /// Whether its sites are in the store.
    pub fn is_in_store(self) -> bool {
        self <= Self::SkipSync
    }

    /// The value of [`PLANTED_BUG`] that switches it on.
    pub fn number(self) -> i64 {
        self as i64 + 1
    }

    /// One line.
    pub fn description(self) -> String {
        self.to_possible_value().and_then(|value| value.get_help().map(ToString::to_string)).unwrap_or_default()
    }

    /// Its issue or pull request in kubernetes/kubernetes.
    pub fn issue(self) -> Option<u32> {
        match self {
            Self::StaleAgentList => Some(59848),
            Self::AgentDeletesByName => Some(25224),
            Self::ControllerDeletesByName => Some(29522),
            Self::EvictionOutlivesTaint => Some(90794),
            Self::RestartLeavesPodsReady => Some(135_206),
            Self::AgentTrustsLastStatus => Some(80968),
            Self::JobMissesOwnWrite => Some(130_103),
            Self::JobCountsPodTwice => Some(105_200),
            Self::RelistMissesDeletion => Some(55587),
            Self::NominationOutlivesPod => Some(102_339),
            Self::AgentWithoutDeadline => Some(48638),
            Self::EndpointsStartEmpty => Some(23034),
            _ => None,
        }
    }

    /// Use [`planted!`](crate::planted!) instead.
    #[doc(hidden)]
    pub fn is_on(self) -> bool {
        if let Some(process) = simulation::current() {
            return process.is_planted(self);
        }
        OBEYS_FAILPOINT.load(Ordering::Relaxed) && self.is_in_store() && self.is_chosen_by_failpoint()
    }

    fn is_chosen_by_failpoint(self) -> bool {
        let Some(number) = PLANTED_BUG.value() else { return false };
        let Some(chosen) = Self::all().find(|bug| bug.number() == number) else { return false };
        // At any site, since that of the chosen bug may not be reached before the first fault.
        PLANTED_BUG.prove(&format!("the store runs with the bug {chosen}"));
        chosen == self
    }
}

impl fmt::Display for Bug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.pad(value.get_name()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_names_and_numbers_stay() {
        assert_eq!(Bug::named("SkipReadIndex").map(Bug::number), Some(1));
        assert_eq!(Bug::named("SkipSync").map(Bug::number), Some(19));
        assert_eq!(Bug::named("replicaset-starts-unsynced"), Some(Bug::ReplicasetStartsUnsynced));
        assert!(Bug::all().all(|bug| !bug.is_on() && !bug.description().is_empty()));
    }
}
