//! Processes keep running, nodes keep their place, and the cluster keeps moving to its wanted state.

use super::faults::{RECOVERY, longest_calm, run_of, skew};
use super::kinds::Kind;
use super::leaders::{CONTROLLERS, hits_standby, term_at};
use super::replay::{Moment, replay, set};
use super::state::State;
use super::wanted::{LOOK_EVERY, NODE_GRACE};
use crate::record::{Difference, Disturbance, Lapse, Micros, Object, Part, Record, SECOND};
use crate::{Checked, Operation, Problem, seconds};

/// Longer than a change of leader and a controller's longest back-off together.
const STANDSTILL: Micros = 90 * SECOND;
/// The same when no fault has started a back-off.
const UNDISTURBED_STANDSTILL: Micros = 25 * SECOND;
/// A node agent renews its Lease this often.
const HEARTBEAT: Micros = 10 * SECOND;
/// A node that has been able to reach the API for this long has renewed its Lease, and the controllers have seen that.
const HEARD_WITHIN: Micros = 35 * SECOND;
/// The controllers look at all nodes every 5 s.
const MARKED_WITHIN: Micros = 11 * SECOND;

pub fn no_crash(record: &Record, cases: &mut usize) -> Checked {
    let Some(run) = &record.simulated else { return Ok(()) };
    *cases = run.processes;
    let Some(first) = run.crashes.iter().min_by_key(|crash| crash.from) else { return Ok(()) };
    Err(Problem::violated(format!("{}: {}", first.lane, first.text), [first.clone()]))
}

pub fn stays(record: &Record, cases: &mut usize) -> Checked {
    let Some(run) = &record.simulated else { return Ok(()) };
    *cases = run.seconds_watched;
    let Some(last) = run.relapses.last() else { return Ok(()) };
    Err(Problem::violated(format!("after the cluster had settled: {}", last.text), run.relapses.clone()))
}

fn holds_up(record: &Record, fault: &Disturbance, difference: &Difference) -> bool {
    let run = run_of(record);
    let overlaps = |other: &&Disturbance| other.from <= fault.to && fault.from <= other.to && !other.is_skew && !other.is_mild;
    let is_alone =
        run.disturbances.iter().filter(overlaps).all(|other| other.part != fault.part || other.process == fault.process);
    // The other replicas take over from one that is down or cut off.
    let is_replaced = |replicas: usize, least: usize| (fault.is_total || fault.is_cut) && is_alone && replicas >= least;
    match fault.part {
        // `Difference::longest_wait` allows for it.
        _ if fault.is_skew || hits_standby(record, fault) => false,
        Part::Node => difference.node.as_ref() == Some(&fault.process),
        _ if fault.is_mild => false,
        Part::Store => !is_replaced(run.stores, 3),
        Part::Apiserver => !is_replaced(run.apiservers.len(), 2),
        Part::Scheduler => difference.needs_scheduler && !is_replaced(run.schedulers, 2),
        Part::Controllers => difference.restarts_with_leader || !is_replaced(run.controllers, 2),
    }
}

/// Whether work is undone during a fault of the control plane. A node with a fault of its own cannot be asked to do any.
pub fn excuses_standstill(moment: &Moment<'_, '_>) -> bool {
    let run = run_of(moment.record);
    let is_open = |lapse: &Lapse| (lapse.from + lapse.difference.wait..lapse.to + LOOK_EVERY).contains(&moment.at);
    let lasts = |fault: &&Disturbance| (fault.from..=fault.to).contains(&moment.at);
    let faults = Vec::from_iter(run.disturbances.iter().filter(lasts));
    run.lapses.iter().filter(|lapse| is_open(lapse)).any(|lapse| {
        let mut own = faults.iter().filter(|fault| holds_up(moment.record, fault, &lapse.difference)).peekable();
        own.peek().is_some() && own.all(|fault| fault.part != Part::Node)
    })
}

/// No difference lasts while the components that could end it are healthy. A later restart would hide it from the final look.
pub fn no_standstill(record: &Record, cases: &mut usize) -> Checked {
    for Lapse { difference, from, to } in record.simulated.iter().flat_map(|run| &run.lapses) {
        *cases += 1;
        let matters = |fault: &Disturbance| holds_up(record, fault, difference);
        let calm = longest_calm(record, *from, *to, &matters);
        let earlier = from.saturating_sub(STANDSTILL);
        let is_undisturbed =
            longest_calm(record, earlier, *to, &|fault| fault.part != Part::Node || matters(fault)) == to - earlier;
        let limit = if is_undisturbed { UNDISTURBED_STANDSTILL } else { STANDSTILL };
        if calm > limit + difference.longest_wait(skew(record)) {
            let reason = format!("for {} in which no fault explains it: {}", seconds(calm), difference.text);
            let problem = Problem::violated(reason, [from, to].map(|at| Operation::at(*at, "cluster", &difference.text)));
            return Err(difference.pod.as_deref().into_iter().fold(problem.since(*from), Problem::about));
        }
    }
    Ok(())
}

/// Whether the controllers' cache may be so old that every node seems silent.
pub fn excuses_lost_nodes(moment: &Moment<'_, '_>) -> bool {
    moment.oldest_view(Part::Controllers) + NODE_GRACE <= moment.at + HEARTBEAT
}

/// A case is a write of a Ready node.
pub fn nodes_kept(record: &Record, cases: &mut usize) -> Checked {
    let Some(run) = &record.simulated else { return Ok(()) };
    replay(record, &mut |step| {
        let Some(node) = step.before.filter(|node| node.is(Kind::Node) && node.is_ready()) else { return Ok(()) };
        *cases += 1;
        let at = step.after.at;
        let was_reachable = |server: &&String| {
            let matters = |fault: &Disturbance| match fault.part {
                _ if fault.is_skew => false,
                Part::Node => fault.process == node.name(),
                Part::Apiserver => fault.process == **server || !fault.is_total,
                Part::Store | Part::Controllers => !hits_standby(record, fault),
                Part::Scheduler => false,
            };
            longest_calm(record, at.saturating_sub(HEARD_WITHIN), at, &matters) == HEARD_WITHIN
        };
        if step.after.is_ready() {
            return Ok(());
        }
        let oldest = step.oldest_view(Part::Controllers);
        let seen = run.heartbeats.get(node.name()).and_then(|times| times.iter().rfind(|time| **time <= oldest));
        if let Some(silence) = seen.map(|seen| at - seen).filter(|silence| *silence < NODE_GRACE) {
            return step.violation(&format!("is no longer Ready, {} after a heartbeat", seconds(silence)), &[]);
        }
        if let Some(server) = run.apiservers.iter().find(was_reachable) {
            return step
                .violation(&format!("is no longer Ready, although it could reach {server} for {}", seconds(HEARD_WITHIN)), &[]);
        }
        Ok(())
    })
}

/// Whether the leader of the controllers has had time to mark the pods of a lost node, and no fault has held it up.
fn can_mark(record: &Record, at: Micros) -> bool {
    let Some(term) = term_at(record, Part::Controllers, at) else { return false };
    let matters = |fault: &Disturbance| [Part::Store, Part::Apiserver].contains(&fault.part) || fault.process == term.process;
    term.from + MARKED_WITHIN < at && longest_calm(record, at.saturating_sub(RECOVERY), at, &matters) == RECOVERY
}

pub fn excuses_ready_pods(moment: &Moment<'_, '_>) -> bool {
    let lost = moment.state.select(&|node| node.is(Kind::Node) && !node.is_ready());
    lost.iter().any(|node| moment.state.pods_on(node).iter().any(|pod| pod.is_ready())) && !can_mark(moment.record, moment.at)
}

/// Services lead to such a pod. It is judged whenever a healthy leader of the controllers renews its Lease.
pub fn lost_pods_marked(record: &Record, cases: &mut usize) -> Checked {
    let mut state = State::default();
    for write in record.archive()? {
        set(&mut state, &write.key, Some(write).filter(|object| object.is(Kind::Pod) || object.is(Kind::Node)));
        let is_renewal = matches!(write.object, Object::Lease(_)) && write.name() == CONTROLLERS;
        if !is_renewal || !can_mark(record, write.at) {
            continue;
        }
        let is_old = |at: Micros| at + MARKED_WITHIN < write.at;
        for node in state.select(&|node| node.is(Kind::Node) && !node.is_ready() && is_old(node.at)) {
            let pods = state.pods_on(node);
            *cases += pods.len();
            if let Some(pod) = pods.iter().find(|pod| pod.is_ready() && is_old(pod.at)) {
                let reason = format!("{} is still ready on {}, which is lost", pod.title(), node.name());
                let operations = [node.operation(format_args!("{} is not Ready", node.name())), write.operation(&reason)];
                return Err(Problem::violated(reason, operations).about(pod.pod_name().unwrap_or_default()));
            }
        }
    }
    Ok(())
}
