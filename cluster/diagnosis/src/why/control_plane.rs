//! Causes outside the user's objects: a control plane without a leader, and injected faults.

use balsa_proto::observer::Step;
use balsa_proto::steps::Stage;

use super::finding::Finding;
use crate::facts::Facts;
use crate::object::Object;
use crate::words::{named, quoted};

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

/// Whether the packets of a node, and so those of its pods, are being delayed or dropped.
pub fn has_network_fault(facts: &Facts, node: &Object) -> bool {
    facts.faults.iter().any(|fault| fault.is_active && matches!(&*fault.kind, "delay" | "loss") && fault.hits(&node.reference()))
}

/// Adds the command that ends all faults.
pub fn healed_by(finding: Finding, heal: &str) -> Finding {
    Finding { command: Some(heal.to_owned()), ..finding.remedy(format!("`{heal}`")) }
}

/// The finding for the faults that are in effect on a pod or a node.
pub fn active_fault(facts: &Facts, object: &Object, it: &str) -> Option<Finding> {
    let active = Vec::from_iter(facts.faults.iter().filter(|fault| fault.is_active && fault.hits(&object.reference())));
    let since = facts.age(active.iter().map(|fault| fault.from_us).max()?);
    let labels = named("fault", active.iter().map(|fault| quoted(&fault.label)));
    let mut finding = problem!("{it} has been under the injected {labels} for {since}").external();
    if let [only] = active[..]
        && let Some(until) = only.until_us.filter(|until| *until > facts.now_us())
    {
        finding = finding.remedy(format!("wait for it to end in {}", crate::time::age(until - facts.now_us())));
    }
    Some(healed_by(finding, &facts.heal))
}
