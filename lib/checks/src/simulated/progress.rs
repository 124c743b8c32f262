//! Processes keep running, nodes keep their place, and the cluster keeps moving to its wanted state.

use super::faults::{RECOVERY, longest_calm, skew};
use super::leaders::CONTROLLERS;
use super::replay::{replay, set};
use super::state::State;
use crate::record::{Disturbance, Lapse, Micros, Object, Part, Record, SECOND};
use crate::{Checked, Operation, Problem, seconds};

/// Longer than a change of leader and a controller's longest back-off together.
const STANDSTILL: Micros = 90 * SECOND;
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

/// No difference lasts while the components that could end it are healthy. A later restart would hide it from the final look.
pub fn no_standstill(record: &Record, cases: &mut usize) -> Checked {
    for Lapse { difference, from, to } in record.simulated.iter().flat_map(|run| &run.lapses) {
        *cases += 1;
        let matters = |fault: &Disturbance| fault.part != Part::Node || difference.node.as_ref() == Some(&fault.process);
        let calm = longest_calm(record, *from, *to, &matters);
        if calm > STANDSTILL + difference.longest_wait(skew(record)) {
            let reason = format!("for {} in which no fault explains it: {}", seconds(calm), difference.text);
            let problem = Problem::violated(reason, [from, to].map(|at| Operation::at(*at, "cluster", &difference.text)));
            return Err(difference.pod.as_deref().into_iter().fold(problem.since(*from), Problem::about));
        }
    }
    Ok(())
}

/// A case is a write of a Ready node.
pub fn nodes_kept(record: &Record, cases: &mut usize) -> Checked {
    let Some(run) = &record.simulated else { return Ok(()) };
    replay(record, &mut |step| {
        let Some(node) = step.before.filter(|node| node.kind() == "Node" && node.is_ready()) else { return Ok(()) };
        *cases += 1;
        let at = step.after.at;
        let was_reachable = |server: &&String| {
            let matters = |fault: &Disturbance| match fault.part {
                _ if fault.is_skew => false,
                Part::Node => fault.process == node.name(),
                Part::Apiserver => fault.process == **server || !fault.is_total,
                Part::Store | Part::Controllers => true,
                Part::Scheduler => false,
            };
            longest_calm(record, at.saturating_sub(HEARD_WITHIN), at, &matters) == HEARD_WITHIN
        };
        if !step.after.is_ready()
            && let Some(server) = run.apiservers.iter().find(was_reachable)
        {
            return step
                .violation(&format!("is no longer Ready, although it could reach {server} for {}", seconds(HEARD_WITHIN)), &[]);
        }
        Ok(())
    })
}

/// Services lead to such a pod. It is judged whenever a healthy leader of the controllers renews its Lease.
pub fn lost_pods_marked(record: &Record, cases: &mut usize) -> Checked {
    let mut state = State::default();
    let mut leadership = None;
    let mut elected = 0;
    for write in record.archive()? {
        set(&mut state, &write.key, Some(write).filter(|object| ["Pod", "Node"].contains(&object.kind())));
        let Object::Lease(lease) = &write.object else { continue };
        let Some(spec) = lease.spec.as_ref().filter(|_| write.name() == CONTROLLERS) else { continue };
        let holder = spec.holder_identity.as_deref().unwrap_or_default();
        if leadership.replace((holder, &spec.acquire_time)) != Some((holder, &spec.acquire_time)) {
            elected = write.at;
        }
        let matters =
            |fault: &Disturbance| [Part::Store, Part::Apiserver].contains(&fault.part) || holder.starts_with(&fault.process);
        let is_old = |at: Micros| at + MARKED_WITHIN < write.at;
        if !is_old(elected) || longest_calm(record, write.at.saturating_sub(RECOVERY), write.at, &matters) < RECOVERY {
            continue;
        }
        for node in state.select(&|node| node.kind() == "Node" && !node.is_ready() && is_old(node.at)) {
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
