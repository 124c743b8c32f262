//! After an image change, the kubelet stops the old container and starts the new one in one step, with no status in between.

use std::time::Duration;

use super::observed::{Op, Standing};
use super::plan::Planner;
use crate::view::{self, Unit};

/// After this time, a status says that the old container has exited.
const MAX_DELAY: Duration = Duration::from_secs(3);

/// Whether a container with this spec hash was made from another spec. An empty hash is unknown.
pub(super) fn is_outdated(hash: &str, wanted: &str) -> bool {
    !hash.is_empty() && hash != wanted
}

/// Whether the status waits for such a start. If so, the pod is requeued for the end of the wait.
pub(super) fn defers_status(planner: &mut Planner<'_>) -> bool {
    let deadline = |unit: &Unit<'_>| {
        let old = planner.seen.newest(unit.name())?;
        let Standing::Dead { finished_at, .. } = planner.seen.standing(old) else { return None };
        let start = Op::Start(unit.name().to_owned());
        let is_starting =
            planner.seen.memory.busy.contains_key(&start) || planner.actions.iter().any(|action| action.op() == start);
        (is_starting && is_outdated(&old.spec_hash, &view::spec_hash(&unit.container)))
            .then(|| view::after(finished_at, MAX_DELAY))
    };
    let Some(until) = planner.units.iter().filter_map(deadline).min().filter(|until| planner.now < *until) else { return false };
    planner.wake_at(until);
    true
}
