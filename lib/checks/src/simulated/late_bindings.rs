//! Bindings that arrive after the state on which they were decided has changed. As in Kubernetes, the API server accepts them.

use super::faults::{LAG, oldest_view};
use super::leaders::{SCHEDULER, term_start};
use crate::record::{Change, Object, Part, Record};

/// Whether one of two pods on a node may have been placed in the term before the other's, and one of them never started.
/// A leader must know every binding that was stored before its term.
pub fn may_have_crossed(record: &Record, binding: &Change, other: &Change) -> bool {
    let Some(start) = term_start(record, SCHEDULER, binding.at) else { return false };
    let versions = |pod: &Change| Vec::from_iter(record.changes.iter().filter(|version| version.uid() == pod.uid()));
    let pods = [versions(binding), versions(other)];
    let before_term = Vec::from_iter(pods.iter().flatten().filter(|version| version.at < start));
    let was_pending = !before_term.is_empty() && before_term.iter().all(|version| version.node_name().is_none());
    let was_held_up = oldest_view(record, Part::Scheduler, binding.at) + LAG < start;
    was_pending && was_held_up && pods.iter().any(|pod| ended_before_start(pod))
}

/// Whether a pod was refused by its node, or deleted first: a node that is cut off may never see it.
fn ended_before_start(versions: &[&Change]) -> bool {
    let was_refused =
        versions.iter().any(|version| version.status().reason.as_ref().is_some_and(|reason| reason.starts_with("OutOf")));
    let was_deleted = versions.iter().any(|version| version.is_deleting());
    let has_run = versions.iter().any(|version| ["Running", "Succeeded"].contains(&version.phase()));
    was_refused || (was_deleted && !has_run)
}

/// Whether a pod's claim was removed while its binding was on the way. The claim's successor waits for a scheduler's choice, so the
/// pod never starts.
pub fn is_stranded(changes: &[Change], pod: &Change) -> bool {
    if pod.phase() != "Pending" || pod.is_deleting() || pod.claims().is_empty() {
        return false;
    }
    let versions = || changes.iter().filter(|version| version.uid() == pod.uid());
    let Some(created) = versions().next() else { return false };
    let Some(bound) = versions().find(|version| version.node_name().is_some()) else { return false };
    pod.claims().iter().any(|name| {
        let is_named = |claim: &&Change| {
            claim.kind() == "PersistentVolumeClaim" && claim.namespace() == pod.namespace() && claim.name() == name
        };
        let Some(claim) = changes.iter().rfind(is_named) else { return false };
        let mut removals = changes.iter().filter(|write| write.key == claim.key && matches!(write.object, Object::Deleted));
        claim.text("spec.volumeName").is_empty() && removals.any(|removal| (created.at..=bound.at + LAG).contains(&removal.at))
    })
}
