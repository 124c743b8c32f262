//! What the writes of a Lease say about its holders.

use std::ops::RangeInclusive;

use k8s_openapi::api::coordination::v1::LeaseSpec;

use crate::record::{Micros, Object, Record};

pub const SCHEDULER: &str = "kube-scheduler";
pub const CONTROLLERS: &str = "kube-controller-manager";

/// A leader steps down if it cannot renew its Lease for this long.
const RENEW_DEADLINE_SECONDS: i64 = 10;

fn writes<'a>(record: &'a Record, name: &'a str) -> impl Iterator<Item = (Micros, &'a LeaseSpec)> {
    record.changes.iter().filter_map(move |write| match &write.object {
        Object::Lease(lease) if write.name() == name => Some((write.at, lease.spec.as_ref()?)),
        _ => None,
    })
}

/// When the newest term began, up to `until`. `None` in the first term.
pub fn term_start(record: &Record, lease: &str, until: Micros) -> Option<Micros> {
    let mut start = None;
    let mut previous = None;
    for (at, spec) in writes(record, lease).take_while(|(at, _)| *at <= until) {
        let holder = spec.holder_identity.as_deref();
        let renewed = spec.renew_time.as_ref().map_or(0, |time| time.0.as_second());
        if previous.is_some_and(|(old_holder, old_time)| old_holder != holder || renewed - old_time >= RENEW_DEADLINE_SECONDS) {
            start = Some(at);
        }
        previous = Some((holder, renewed));
    }
    start
}

/// Whether the Lease named a process as its holder at any of these times.
pub fn has_led(record: &Record, lease: &str, process: &str, times: &RangeInclusive<Micros>) -> bool {
    let before = writes(record, lease).take_while(|(at, _)| at < times.start()).last();
    let within = writes(record, lease).filter(|(at, _)| times.contains(at));
    within.chain(before).any(|(_, spec)| spec.holder_identity.as_ref().is_some_and(|holder| holder.starts_with(process)))
}
