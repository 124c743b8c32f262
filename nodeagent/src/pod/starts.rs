//! The order in which a pod's containers start: one at a time, each with its postStart hook.
//!
//! The kubelet gets this order by blocking. Manifests rely on it, such as a proxy that holds the application back with its hook.
//! Ephemeral containers stand outside the order, so that a hook that hangs can be debugged. Pure.

use super::observed::{Observed, Op, Why, has_post_start};
use super::plan::{Action, Planner};
use crate::runtime::ContainerStatus;
use crate::view::{Role, Unit};

impl Observed {
    /// Whether a container has an instance in the sandbox that is good now.
    pub fn has_run(&self, unit: &Unit<'_>) -> bool {
        self.newest(unit.name()).is_some_and(|newest| self.is_current(newest))
    }

    /// Whether an instance has no postStart hook, or its hook has succeeded.
    pub fn is_past_post_start(&self, unit: &Unit<'_>, instance: &ContainerStatus) -> bool {
        let hook = self.memory.container(unit.name()).and_then(|memory| memory.post_start.as_ref());
        !has_post_start(unit) || matches!(hook, Some((id, Ok(()))) if *id == instance.id)
    }
}

/// Runs the hook of a running instance, once.
pub(super) fn post_start(planner: &mut Planner<'_>, unit: &Unit<'_>, id: &str) {
    let hook = planner.seen.memory.container(unit.name()).and_then(|memory| memory.post_start.as_ref());
    let has_run = hook.is_some_and(|(of, _)| of == id);
    if has_post_start(unit) && !has_run {
        planner.act(Action::PostStart { container: unit.name().to_owned(), id: id.to_owned() });
    }
}

/// Keeps the first of the planned starts, or none while another container is starting.
pub(super) fn one_at_a_time(planner: &mut Planner<'_>) {
    let seen = planner.seen;
    let ordered: Vec<&str> = planner.units.iter().filter(|unit| unit.role != Role::Ephemeral).map(Unit::name).collect();
    let planned: Vec<Op> = planner.actions.iter().map(Action::op).collect();
    let is_starting = |name: &str| {
        let hook = Op::PostStart(name.to_owned());
        let doom = seen.memory.container(name).and_then(|memory| memory.doom.as_ref());
        seen.memory.busy.contains_key(&Op::Start(name.to_owned()))
            || seen.memory.busy.contains_key(&hook)
            || planned.contains(&hook)
            || doom.is_some_and(|doom| doom.why == Why::PostStart)
    };
    let is_blocked = ordered.iter().any(|name| is_starting(name));
    let due = ordered.iter().filter(|name| !is_blocked && planned.contains(&Op::Start((**name).to_owned())));
    // Every container gets its first turn before one that has failed gets a second.
    let was_tried = |name: &str| {
        let has_failed = seen.memory.container(name).is_some_and(|memory| memory.failure.is_some());
        has_failed || seen.newest(name).is_some_and(|newest| seen.is_current(newest))
    };
    let next = due.copied().min_by_key(|name| was_tried(name));
    planner.actions.retain(|action| match action {
        Action::Start { container, .. } => !ordered.contains(&container.as_str()) || next == Some(container.as_str()),
        _ => true,
    });
}
