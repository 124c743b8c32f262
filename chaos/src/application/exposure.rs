//! Whether a check has met each fault: what it tried while the fault lasted. Pure.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use balsa_checks::application::History;
use balsa_checks::application::availability::Sample;
use balsa_checks::application::exposure::{self, Exposure};
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::{Checked, Problem};
use k8s_openapi::api::core::v1::Pod;
use serde::Serialize;

use super::AFTERMATH;
use crate::cluster::short_name;
use crate::nemesis::Injection;

/// The operations of a history during one fault.
#[derive(Debug, Clone, Serialize)]
pub struct Met {
    pub fault: String,
    pub from: Micros,
    #[serde(flatten)]
    pub exposure: Exposure,
    /// Whether a client runs in one of its victims.
    #[serde(skip)]
    hits_client: bool,
}

/// A crash takes no time of its own. It tests the writes just before it, and the operations that find its victim down.
fn time_of(fault: &Injection) -> RangeInclusive<Micros> {
    if fault.to > fault.from + AFTERMATH {
        fault.in_place.unwrap_or(fault.from)..=fault.to
    } else {
        fault.from.saturating_sub(SECOND)..=fault.from + AFTERMATH
    }
}

/// Without namespaces: its pods, and those on its nodes.
fn victims<'a>(fault: &'a Injection, pods: &'a [Pod]) -> BTreeSet<&'a str> {
    let is_on_victim = |pod: &&Pod| pod.spec.iter().flat_map(|spec| &spec.node_name).any(|node| fault.victims.contains(node));
    let on_nodes = pods.iter().filter(is_on_victim).filter_map(|pod| pod.metadata.name.as_deref());
    fault.victims.iter().map(|name| short_name(name)).chain(on_nodes).collect()
}

/// For each fault that took effect.
pub fn of_history(history: &History, injections: &[Injection], pods: &[Pod]) -> Vec<Met> {
    let met = |fault: &Injection| {
        let victims = victims(fault, pods);
        Met {
            fault: fault.label.clone(),
            from: fault.from,
            exposure: exposure::count(history, &time_of(fault), &|replica| victims.contains(replica)),
            hits_client: history.replicas.values().any(|replica| victims.contains(replica.as_str())),
        }
    };
    injections.iter().filter(|fault| fault.is_measured()).map(met).collect()
}

pub fn check(all: &[Met]) -> Checked {
    match all.iter().find(|met| met.exposure == Exposure::default()) {
        Some(met) => Err(Problem::Undecided(format!("no operation was tried during {}", met.fault))),
        None => Ok(()),
    }
}

/// `during a and 2 more faults`
fn during<'a>(mut faults: impl Iterator<Item = &'a String>) -> Option<String> {
    let first = faults.next()?;
    Some(match faults.count() {
        0 => format!("during {first}"),
        more => format!("during {first} and {}", balsa_checks::counted(more, "more fault")),
    })
}

/// The caveats of a history that met every fault, but not with every kind of operation. A set is seldom read, and may be stale.
pub fn gaps(all: &[Met], needs_reads: bool) -> Vec<String> {
    let lacks_writes = |met: &&Met| met.exposure.on_victims.writes + met.exposure.on_others.writes == 0;
    let lacks_reads = |met: &&Met| needs_reads && met.hits_client && met.exposure.on_victims.reads == 0;
    let spares_victims = |met: &&Met| met.hits_client && met.exposure.on_victims.writes == 0 && !lacks_writes(met);
    let writes = during(all.iter().filter(lacks_writes).map(|met| &met.fault));
    let reads = during(all.iter().filter(lacks_reads).map(|met| &met.fault));
    let writes_on_victims = during(all.iter().filter(spares_victims).map(|met| &met.fault));
    let gaps = [("writes", writes), ("writes on the victims", writes_on_victims), ("reads on the victims", reads)];
    gaps.into_iter().filter_map(|(what, when)| Some(format!("{what} {}, where none was tried", when?))).collect()
}

/// The caveat if another check made no attempt while a fault lasted, as when its own pod was the victim.
pub fn unobserved(what: &str, samples: &[Sample], injections: &[Injection]) -> Option<String> {
    let is_missed = |fault: &&Injection| {
        let time = time_of(fault);
        fault.is_measured() && samples.iter().all(|sample| sample.at > *time.end() || sample.at + sample.took < *time.start())
    };
    let when = during(injections.iter().filter(is_missed).map(|fault| &fault.label))?;
    Some(format!("{what} {when}, in which the check made no attempt"))
}

#[cfg(test)]
mod tests {
    use balsa_checks::application::{Access, Function};
    use serde_json::{from_value, json};

    use super::*;
    use crate::fault::Fault;
    use crate::order::Effect;

    #[test]
    fn a_fault_without_operations_is_undecided_and_one_without_reads_on_its_victims_is_named() {
        let write = Access { returned: 15 * SECOND, ..Access::new(0, Function::Write, json!(1), 9 * SECOND) };
        let history = History { replicas: [(0, "db-0".to_owned())].into(), accesses: vec![write], ..History::default() };
        let pods = [from_value(json!({"metadata": {"name": "db-0"}, "spec": {"nodeName": "node1"}})).unwrap()];
        let met = |victim: &str, from: u64, to: u64| {
            let fault = Injection {
                label: "it".to_owned(),
                victims: vec![victim.to_owned()],
                to: to * SECOND,
                effect: Effect::Measured(String::new()),
                ..Injection::new(&Fault::default(), from * SECOND)
            };
            of_history(&history, &[fault], &pods)
        };
        for victim in ["a/db-0", "node1"] {
            assert_eq!(check(&met(victim, 10, 20)), Ok(()));
            assert_eq!(gaps(&met(victim, 10, 20), true), ["reads on the victims during it, where none was tried"]);
        }
        assert!(gaps(&met("a/web", 7, 7), true).is_empty());
        let mut elsewhere = met("a/db-0", 10, 20);
        elsewhere[0].exposure.on_others = std::mem::take(&mut elsewhere[0].exposure.on_victims);
        assert_eq!(gaps(&elsewhere, false), ["writes on the victims during it, where none was tried"]);
        assert_eq!(check(&met("a/db-0", 17, 30)), Err(Problem::Undecided("no operation was tried during it".to_owned())));
    }
}
