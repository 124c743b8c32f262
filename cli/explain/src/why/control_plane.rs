//! Causes outside the user's objects: a control plane without a leader, and injected faults.

use balsa_proto::observer::Step;
use balsa_proto::steps::Stage;

use super::finding::Finding;
use crate::facts::Facts;
use crate::object::Object;
use crate::timeline::end;

/// The finding if the Lease of the schedulers or the controllers has expired.
pub fn leaderless(facts: &Facts, lease: &str, component: &str) -> Option<Finding> {
    let lease = facts.get("Lease", "kube-system", lease)?;
    let renewed = time!(lease, Lease.spec.renew_time)?;
    (facts.seconds_since(renewed) > number!(lease, Lease.spec.lease_duration_seconds).max(15)).then(|| {
        let finding = problem!("no {component} is active: {lease} was last renewed {} ago", facts.age(renewed));
        finding
            .remedy("`balsa status` shows which processes are down, and `balsa up` starts them")
            .external()
            .about(lease.reference())
    })
}

/// The faults that were injected into a pod or a node, the newest first.
pub fn faults<'f>(facts: &'f Facts, object: &Object) -> impl Iterator<Item = &'f Step> + use<'f> {
    facts.history_of(object).into_iter().flat_map(|timeline| timeline.steps_of(Stage::Fault).rev())
}

/// The finding for a fault that is in effect now.
pub fn active_fault(facts: &Facts, object: &Object, it: &str) -> Option<Finding> {
    let fault = faults(facts, object).find(|fault| end(fault) > facts.now_us())?;
    let (since, left) = (facts.age(fault.began_us), crate::time::age(end(fault) - facts.now_us()));
    let finding = problem!("{it} has been under the injected fault \"{}\" for {since}", fault.message);
    Some(finding.remedy(format!("wait for it to end in {left}")).remedy("`balsa fault heal`").external())
}
