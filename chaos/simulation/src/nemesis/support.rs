//! Which experiments can be simulated on a cluster of a given shape. Pure.

use balsa_chaos::cluster::Role;
use balsa_chaos::experiment::Experiment;
use balsa_chaos::fault::{Fault, Kind};
use balsa_chaos::target::Target;
use balsa_chaos::values::word;
use balsa_chaos::yaml::{Invalid, require};

use crate::cluster::shape::Shape;

pub const KINDS: [Kind; 16] = [
    Kind::Kill,
    Kind::KillAll,
    Kind::HuntLeader,
    Kind::Pause,
    Kind::Partition,
    Kind::PartitionOneWay,
    Kind::Delay,
    Kind::Loss,
    Kind::Silence,
    Kind::PowerLoss,
    Kind::ClockSkew,
    Kind::SlowDisk,
    Kind::DiskFull,
    Kind::NodeLost,
    Kind::Drain,
    Kind::Delete,
];

/// A report compares each injection with all others.
const MAX_INJECTIONS: u64 = 5000;

fn refuse(is_asked_for: bool, field: &str, what: &str) -> Result<(), Invalid> {
    require(!is_asked_for, field, format_args!("{what} cannot be simulated: use `chaos run` on a real cluster"))
}

/// Names the first field that cannot be simulated.
pub fn check(experiment: &Experiment, shape: &Shape) -> Result<(), Invalid> {
    refuse(!experiment.checks.is_empty(), "checks", "the checks of an application")?;
    refuse(experiment.namespace.is_some(), "namespace", "the namespace of an application")?;
    let steady = &experiment.steady_state;
    for (role, least) in [(Role::Store, steady.stores), (Role::Apiserver, steady.apiservers), (Role::Node, steady.nodes)] {
        let count = shape.names(role).count();
        require(count >= least, "steadyState", format_args!("it needs {least} {}s, and the cluster has {count}", word(&role)))?;
    }
    if let Some(leader) = &steady.leader {
        let exists = shape.names(Role::Store).any(|store| store == leader);
        require(exists, "steadyState.leader", format_args!("the cluster has no store {leader:?}"))?;
    }
    for (index, fault) in experiment.faults.iter().enumerate() {
        check_fault(fault, shape).map_err(|invalid| invalid.within(format_args!("faults[{index}]")))?;
    }
    let injections: u64 = experiment.faults.iter().map(|fault| u64::from(fault.repetitions())).sum();
    require(
        injections <= MAX_INJECTIONS,
        "faults",
        format_args!("with their repetitions, more than the limit of {MAX_INJECTIONS}"),
    )
}

fn check_fault(fault: &Fault, shape: &Shape) -> Result<(), Invalid> {
    let name = word(&fault.kind);
    refuse(!KINDS.contains(&fault.kind), "fault", &name)?;
    refuse(fault.port.is_some(), "port", "a fault on some ports")?;
    refuse(fault.from.as_ref().is_some_and(|from| from.pods().is_some()), "from", "the network of pods")?;
    if let Some(pods) = fault.target().pods() {
        refuse(!matches!(fault.kind, Kind::Kill | Kind::Delete), "target", &format!("{name} of pods"))?;
        refuse(pods.condition.is_some(), "target.where", "a command in a pod")?;
        refuse(!fault.is_instant(), "for", "a kill that keeps pods down")?;
    }
    for (field, target) in [("target", &fault.target), ("from", &fault.from)] {
        let Some(target) = target else { continue };
        let exists = shape.members.iter().any(|member| match target {
            Target::Named(name) => member.name == *name,
            Target::Chosen(Some(role), _) => member.role == *role,
            Target::Zone(zone) => member.zone.is_some() && (zone.is_none() || member.zone == *zone),
            _ => true,
        });
        require(exists, field, format_args!("the simulated cluster has no {target}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use balsa_chaos::values::Time;

    use super::*;

    #[test]
    fn what_cannot_be_simulated_is_refused_by_its_field() {
        let cases = [
            ("[{fault: engine-restart}]", "faults[0].fault"),
            ("[{fault: kill}, {fault: pause, target: 'pod:a'}]", "faults[1].target"),
            ("[{fault: kill, target: 'pod:a', for: 5s}]", "faults[0].for"),
            ("[{fault: kill, target: {pod: a, where: [b]}}]", "faults[0].target.where"),
            ("[{fault: kill, target: observer}]", "faults[0].target"),
            ("[{fault: loss, port: 80}]", "faults[0].port"),
            ("[{fault: loss, from: 'pod:a'}]", "faults[0].from"),
            ("[{fault: loss, from: 'zone:x'}]", "faults[0].from"),
            ("[{fault: kill, every: 1ms, for: 9s}]", "faults"),
            ("[]\nchecks: [{ready: sts/a}]", "checks"),
            ("[]\nsteadyState: {nodes: 4}", "steadyState"),
            ("[]\nsteadyState: {leader: node1}", "steadyState.leader"),
        ];
        for (text, field) in cases {
            let experiment = Experiment::parse_in(Time::Virtual, "x", format!("for: 20s\nfaults: {text}").as_bytes()).unwrap();
            assert_eq!(check(&experiment, &Shape::with_nodes(3)).unwrap_err().field, field, "{text}");
        }
    }
}
