//! What the writes of a Lease say about its holders.

use super::faults::run_of;
use crate::record::{Change, Disturbance, Micros, Object, Part, Record, Term};

pub const SCHEDULER: &str = "kube-scheduler";
pub const CONTROLLERS: &str = "kube-controller-manager";

/// For [`crate::record::Simulated::terms`].
pub fn terms(changes: &[Change]) -> Vec<Term> {
    let mut terms = Vec::new();
    for (part, name) in [(Part::Scheduler, SCHEDULER), (Part::Controllers, CONTROLLERS)] {
        let mut previous = None;
        for write in changes.iter().filter(|write| write.name() == name) {
            let Object::Lease(lease) = &write.object else { continue };
            let Some(spec) = &lease.spec else { continue };
            let term = (&spec.holder_identity, spec.lease_transitions);
            if previous.replace(term) != Some(term) {
                let identity = spec.holder_identity.as_deref().unwrap_or_default();
                let process = identity.rsplit_once('_').map_or(identity, |(process, _)| process);
                terms.push(Term { part, process: process.to_owned(), from: write.at });
            }
        }
    }
    terms
}

/// The term that lasts at this time. A write that the store applies in one batch with the change of the Lease is of the old term:
/// the new leader has not had its answer yet.
pub fn term_at(record: &Record, part: Part, at: Micros) -> Option<&Term> {
    run_of(record).terms.iter().rfind(|term| term.part == part && term.from < at)
}

/// Whether a fault has hit a scheduler or controller manager that did not lead during it.
pub fn hits_standby(record: &Record, fault: &Disturbance) -> bool {
    if ![Part::Scheduler, Part::Controllers].contains(&fault.part) {
        return false;
    }
    let begun = run_of(record).terms.iter().filter(|term| (fault.from..=fault.to).contains(&term.from));
    let mut terms = begun.chain(term_at(record, fault.part, fault.from));
    terms.all(|term| term.process != fault.process)
}
