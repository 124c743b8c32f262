//! All containers of a pod start over, in the same sandbox and with the same volumes, when one of them ends as a rule
//! of its own says (`restartPolicyRules` with the action `RestartAllContainers`).
//!
//! Pure. Every instance is stopped and taken away, the one whose end was the cause last, so that an agent that is
//! killed in between sees the cause again. Then the pod goes on as one whose containers never ran, with restart counts
//! that go on.

use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};

use super::observed::{Observed, Op, Standing, Why};
use super::plan::{Action, Planner};
use super::restart;
use super::termination::LEAST_GRACE;
use crate::view::{self, Role, Unit};

/// Why a container waits, and what its last state says.
pub const REASON: &str = "RestartingAllContainers";
/// The same for a person.
pub const MESSAGE: &str = "The container is removed because RestartAllContainers in place";
/// The rule's action.
const ACTION: &str = "RestartAllContainers";
/// The condition that says that it is under way.
const CONDITION: &str = "AllContainersRestarting";

/// Whether any container has such a rule.
pub fn may_happen(pod: &Pod) -> bool {
    let spec = view::spec(pod);
    let mut all = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    all.any(|container| container.restart_policy_rules.iter().flatten().any(|rule| rule.action == ACTION))
}

fn is_cause(seen: &Observed, unit: &Unit<'_>) -> bool {
    seen.newest(unit.name()).is_some_and(|newest| match seen.standing(newest) {
        Standing::Dead { exit_code, .. } => restart::rule(&unit.container, exit_code) == Some(ACTION),
        Standing::Created | Standing::Running(_) => false,
    })
}

fn takes_part(unit: &Unit<'_>) -> bool {
    unit.role != Role::Ephemeral
}

impl Observed {
    /// Whether it begins, goes on or is over.
    pub(super) fn notice_reset(&mut self, pod: &Pod) {
        let first_look = self.memory.reset.is_none();
        let was = self.memory.reset.unwrap_or(false);
        if !may_happen(pod) || self.memory.stopping.is_some() || view::is_terminal(pod) {
            self.memory.reset = Some(false);
            return;
        }
        let units: Vec<_> = view::units(pod).into_iter().filter(takes_part).collect();
        let reported = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        let reported = reported.into_iter().any(|condition| condition.type_ == CONDITION && condition.status == "True");
        let begins = !was && (first_look && reported || units.iter().any(|unit| is_cause(self, unit)));
        if first_look {
            self.remember_removed(pod, &units, begins);
        }
        if begins {
            for unit in &units {
                let attempt = self.newest(unit.name()).map(|newest| newest.attempt);
                let memory = self.memory.container_mut(unit.name());
                memory.removed = attempt.or(memory.removed);
                memory.doom = None;
            }
        }
        let left = self.containers.iter().any(|one| units.iter().any(|unit| unit.name() == one.name));
        let starting = self.memory.busy.keys().any(|op| matches!(op, Op::Start(_)));
        self.memory.reset = Some((was || begins) && (left || starting));
    }

    /// The agent was away while all start over: what it had taken away is in the API's record.
    fn remember_removed(&mut self, pod: &Pod, units: &[Unit<'_>], goes_on: bool) {
        for unit in units {
            if self.newest(unit.name()).is_some() {
                continue;
            }
            let Some(record) = view::record(pod, unit.name()) else { continue };
            let count = u32::try_from(record.restart_count).unwrap_or(0);
            let ended = record.last_state.as_ref().and_then(|state| state.terminated.as_ref());
            let told = ended.is_some_and(|ended| ended.reason.as_deref() == Some(REASON));
            let removed = match (record.container_id.is_some(), told) {
                // It went before anybody was told.
                (true, _) if goes_on => Some(count),
                (false, true) => count.checked_sub(1),
                _ => continue,
            };
            self.memory.container_mut(unit.name()).removed = removed;
        }
    }

    /// The restart count that the next instance will have where the engine knows none: where the agent or the API
    /// remembers one, its number is used up.
    pub(super) fn next_attempt(&self, pod: &Pod, name: &str) -> u32 {
        if let Some(removed) = self.memory.container(name).and_then(|memory| memory.removed) {
            return removed + 1;
        }
        let counted = view::record(pod, name).map(|record| (u32::try_from(record.restart_count).unwrap_or(0), record.container_id.is_some()));
        counted.map_or(0, |(count, was_there)| if was_there { count + 1 } else { count })
    }

    /// The last state of a container whose instance before this one was taken away.
    pub(super) fn taken_away(&self, name: &str) -> Option<ContainerStateTerminated> {
        let removed = self.memory.container(name)?.removed?;
        let follows = self.newest(name).is_none_or(|newest| newest.attempt == removed + 1);
        follows.then(|| ContainerStateTerminated {
            exit_code: 137,
            reason: Some(REASON.to_owned()),
            message: Some(MESSAGE.to_owned()),
            ..ContainerStateTerminated::default()
        })
    }
}

/// Stops and takes away what is left, the causes last.
pub(super) fn take_away(planner: &mut Planner<'_>) {
    let units: Vec<_> = planner.units.iter().filter(|unit| takes_part(unit)).cloned().collect();
    let mut causes = Vec::new();
    let mut others = false;
    for unit in units.iter().rev() {
        let instances: Vec<_> = planner.seen.instances(unit.name()).cloned().collect();
        for (index, instance) in instances.into_iter().enumerate() {
            let (container, attempt, id) = (instance.name.clone(), instance.attempt, instance.id.clone());
            let remove = Action::Remove { container: container.clone(), attempt, id: id.clone() };
            match planner.seen.standing(&instance) {
                Standing::Running(_) => {
                    others = true;
                    planner.act(Action::Stop { container, id, grace: LEAST_GRACE, why: Why::StartOver });
                }
                Standing::Dead { .. } if index == 0 && is_cause(planner.seen, unit) => causes.push(remove),
                Standing::Dead { .. } | Standing::Created => {
                    others = true;
                    planner.act(remove);
                }
            }
        }
    }
    if !others && !planner.seen.memory.starting() {
        causes.into_iter().for_each(|remove| planner.act(remove));
    }
}
