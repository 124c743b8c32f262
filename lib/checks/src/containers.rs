//! Promises 3 to 6 over what the engine ran for the workload.

use std::collections::HashMap;

use crate::pods::Version;
use crate::record::{Change, Container, Micros, Record, SECOND, short};
use crate::{Checked, Operation, Problem};

/// The observer gives changes that follow each other closely the time of the first.
const ARCHIVE_PRECISION: Micros = SECOND / 2;

pub fn sightings(record: &Record) -> impl Iterator<Item = (Micros, &Container)> {
    record.samples.iter().flat_map(|sample| sample.containers.iter().map(|container| (sample.at, container)))
}

pub fn operation((at, container): (Micros, &Container)) -> Operation {
    let Container { id, pod, node, restart_count, .. } = container;
    Operation::at(at, node, format!("runs container {id:.12} of {}, restart count {restart_count}", short(pod)))
}

pub fn started_once(record: &Record, cases: &mut usize) -> Checked {
    let mut starts = HashMap::new();
    for (at, container) in sightings(record) {
        let first = *starts.entry((&container.uid, &container.name, container.restart_count)).or_insert((at, container));
        *cases = starts.len();
        if first.1.id != container.id {
            let reason = format!("a container of {} was started twice for one restart count", container.pod);
            return Err(Problem::violated(reason, [first, (at, container)].map(operation)).about(&container.pod));
        }
    }
    Ok(())
}

/// The workload's containers never fail, so any restart is the cluster's doing. A simulation knows those that did fail.
pub fn not_restarted(record: &Record, cases: &mut usize) -> Checked {
    if record.containers_stopped {
        return Err(Problem::Undecided("the engine has no live restore: its restart stopped every container".to_owned()));
    }
    let is_interrupted = |uid| record.simulated.as_ref().is_some_and(|run| run.interrupted.contains(uid));
    let mut firsts = HashMap::new();
    for (at, container) in sightings(record).filter(|(_, container)| !is_interrupted(&container.uid)) {
        let first = *firsts.entry((&container.uid, &container.name)).or_insert((at, container));
        *cases = firsts.len();
        if first.1.is_running && container.restart_count > first.1.restart_count {
            let reason = format!("a running container of {} was restarted", container.pod);
            return Err(Problem::violated(reason, [first, (at, container)].map(operation)).about(&container.pod));
        }
    }
    Ok(())
}

pub fn logs_complete(record: &Record, cases: &mut usize) -> Checked {
    for (pod, log) in &record.end.logs {
        for (number, line) in (1u64..).zip(log.lines()) {
            *cases += 1;
            if line.parse() != Ok(number) {
                let read = Operation::at(record.end.at, "log reader", format!("line {number} of {} → {line:?}", short(pod)));
                return Err(
                    Problem::violated(format!("{pod} numbers its lines, but its log lacks line {number}"), [read]).about(pod)
                );
            }
        }
    }
    Ok(())
}

/// The workload's deleted pods by UID. Forced deletion, which has no grace period from the start, promises nothing.
fn deletions(record: &Record) -> Result<HashMap<&str, &Change>, Problem> {
    let (mut graceful, mut deleted) = (HashMap::new(), HashMap::new());
    for change in record.archive()? {
        let Some(version) = Version::of(change) else {
            deleted.extend(graceful.remove(&change.key).map(|uid| (uid, change)));
            continue;
        };
        let metadata = &version.pod.metadata;
        if metadata.namespace.as_ref() == Some(&record.namespace) && metadata.deletion_grace_period_seconds > Some(0) {
            graceful.insert(&change.key, version.uid());
        }
    }
    deleted.retain(|uid, _| record.simulated.as_ref().is_none_or(|run| !run.forced.contains(*uid)));
    Ok(deleted)
}

pub fn stopped_with_pod(record: &Record, cases: &mut usize) -> Checked {
    let deleted = deletions(record)?;
    *cases = deleted.len();
    for (at, container) in sightings(record).filter(|(_, container)| container.is_running) {
        if let Some(deletion) = deleted.get(container.uid.as_str()).filter(|deletion| deletion.at + ARCHIVE_PRECISION < at) {
            let operations = [deletion.operation(format_args!("{} is gone", short(&container.pod))), operation((at, container))];
            return Err(
                Problem::violated(format!("a container of {} outlived its pod", container.pod), operations).about(&container.pod)
            );
        }
    }
    Ok(())
}

pub fn nothing_left(record: &Record, cases: &mut usize) -> Checked {
    *cases = deletions(record)?.len();
    let Some(last) = record.end.leftovers.last() else { return Ok(()) };
    let operations = record.end.leftovers.iter().map(|what| Operation::at(record.end.at, "machine", what));
    Err(Problem::violated(format!("left behind by a deleted pod: {last}"), operations))
}

/// Pods of one ordinal have one name and different UIDs.
pub fn one_per_ordinal(record: &Record, cases: &mut usize) -> Checked {
    let is_stateful = |version: &Version<'_>| {
        balsa_api::pod::controller_of(&version.pod.metadata).is_some_and(|owner| owner.kind == "StatefulSet")
    };
    let stateful = record.archive()?.iter().filter_map(Version::of).filter(is_stateful);
    let mut was_seen: HashMap<&str, bool> = stateful.map(|version| (version.uid(), false)).collect();
    for sample in &record.samples {
        let mut running = HashMap::new();
        for container in sample.containers.iter().filter(|container| container.is_running) {
            let Some(was_seen) = was_seen.get_mut(container.uid.as_str()) else { continue };
            *cases += usize::from(!std::mem::replace(was_seen, true));
            let other = *running.entry(&container.pod).or_insert(container);
            if other.uid != container.uid {
                let operations = [other, container].map(|container| operation((sample.at, container)));
                return Err(
                    Problem::violated(format!("two pods run as {} at once", container.pod), operations).about(&container.pod)
                );
            }
        }
    }
    Ok(())
}
