//! The findings about Balsa itself, and how they enter the answer about objects.

use super::finding::{Finding, Severity};
use super::{Diagnosis, Survey, Verdict, control_plane};
use crate::health::{Fault, Health, Outage, Process, State};
use crate::object::Reference;
use crate::time::age;
use crate::words::{listed, named, quoted};

pub const ACTIVE_FAULT: &str = "active-fault";
pub const RECENT_FAULT: &str = "recent-fault";
/// How long the target of a kill counts as starting again.
const RESTART_US: i64 = 3_000_000;
const UNRECORDED_PROCESSES: &str = "the cluster's processes (only faults and leaders are recorded)";

fn placed(finding: Finding, rule: &'static str, kind: &str, name: &str) -> Finding {
    let object = Reference { kind: kind.to_owned(), namespace: String::new(), name: name.to_owned() };
    Finding { rule, origin: object.clone(), ..finding.about(object) }
}

fn of_outage(health: &Health, outage: Outage) -> Finding {
    let (rule, name, members) = match outage {
        Outage::NoQuorum => ("no-quorum", "stores", &health.stores),
        Outage::NoLeader => ("no-leader", "stores", &health.stores),
        Outage::NoApiServer => ("no-api-server", "apiservers", &health.apiservers),
    };
    let faults = health.faults.iter().filter(|fault| members.iter().any(|member| fault.disables(member)));
    let labels = Vec::from_iter(faults.map(|fault| quoted(&fault.label)));
    let mut finding = problem!("{}", outage.text());
    if !labels.is_empty() {
        finding.cause += &format!(", because of the injected {}", named("fault", labels));
        finding = control_plane::healed_by(finding, &health.heal);
    }
    placed(finding, rule, "component", name)
}

fn of_process(name: &str, process: &Process) -> Option<Finding> {
    let not_serving = |finding| placed(finding, "process-not-serving", "process", name);
    let mut finding = match (&process.state, &process.node) {
        (State::Unknown | State::Serving | State::Slow, _) => return None,
        (State::Down { summary, .. }, _) => placed(problem!("{summary}"), "process-failing", "process", name),
        (_, Some(node)) => placed(problem!("the agent of node {node} cannot be reached"), "agent-unreachable", "node", node),
        (State::Silent, None) => not_serving(problem!("{name} does not answer")),
        (State::Leaderless, None) => not_serving(problem!("{name} has lost contact with the leader")),
        (State::Refusing(_), None) => not_serving(problem!("{name} does not serve requests")),
    };
    match &process.state {
        State::Down { last_error, .. } if !last_error.is_empty() => finding.evidence.push(format!("last error: {last_error}")),
        State::Refusing(error) => finding.evidence.push(error.clone()),
        _ => {}
    }
    Some(finding.remedy(&process.remedy))
}

fn of_fault(health: &Health, fault: &Fault) -> Finding {
    let label = quoted(&fault.label);
    if fault.is_active {
        let finding = control_plane::healed_by(problem!("the injected fault {label} is active"), &health.heal);
        return placed(finding, ACTIVE_FAULT, "fault", &fault.label);
    }
    let since_us = fault.until_us.map_or(0, |until| (health.at_us - until).max(0));
    let verb = if fault.until_us == Some(fault.from_us) { "was injected" } else { "ended" };
    let severity = if fault.kills() && since_us < RESTART_US { Severity::InProgress } else { Severity::Note };
    placed(note!("the fault {label} {verb} {} ago", age(since_us)).severity(severity), RECENT_FAULT, "fault", &fault.label)
}

/// An outage, and each process that does not work and that neither the outage nor a fault explains.
pub fn failing_processes(health: &Health) -> Vec<Finding> {
    let outage = health.outage();
    let is_explained = |name: &String, state: &State| match state {
        _ if health.faults.iter().any(|fault| fault.stops(name)) => true,
        State::Down { .. } => false,
        _ if health.is_disabled(name) => true,
        State::Leaderless => outage.is_some(),
        _ => health.apiservers.contains(name) && matches!(outage, Some(Outage::NoQuorum | Outage::NoLeader)),
    };
    let mut own = Vec::from_iter(health.processes.iter().filter(|(name, process)| !is_explained(name, &process.state)));
    // The engine's reports have the causes.
    own.sort_by_key(|(_, process)| !matches!(process.state, State::Down { .. }));
    let of_processes = own.into_iter().filter_map(|(name, process)| of_process(name, process));
    outage.map(|outage| of_outage(health, outage)).into_iter().chain(of_processes).collect()
}

/// The faults on Balsa's processes and on the pods of a namespace that no finding names yet, the newest first.
fn unnamed_faults<'h>(health: &'h Health, namespace: &str, found: &[Finding]) -> Vec<&'h Fault> {
    let mut faults: Vec<&Fault> = Vec::new();
    for fault in health.faults.iter().rev() {
        let is_elsewhere = !namespace.is_empty() && is_on_pods(fault) && fault.pods().all(|(own, _)| own != namespace);
        let names_it = |finding: &Finding| match finding.rule {
            "pod-fault" | "node-fault" => fault.is_active && fault.hits(&finding.origin),
            _ => false,
        };
        let is_repeated = faults.iter().any(|newer| newer.label == fault.label && (newer.is_active || !fault.is_active));
        if !is_elsewhere && !is_repeated && !found.iter().any(names_it) {
            faults.push(fault);
        }
    }
    faults
}

fn is_on_pods(fault: &Fault) -> bool {
    fault.pods().next().is_some()
}

/// Adds what could not be checked. Returns whether any of it should have answered.
fn add_gaps(health: &Health, not_checked: &mut Vec<String>) -> bool {
    let slow = listed(health.slow());
    if !slow.is_empty() {
        not_checked.push(format!("{slow} (no answer yet)"));
    }
    not_checked.extend(health.not_checked.iter().cloned());
    if health.is_simulated {
        not_checked.push("programs and their traffic (a simulation runs none)".to_owned());
    }
    health.is_incomplete || !slow.is_empty() || health.processes.values().any(|process| process.state == State::Unknown)
}

/// For a simulated run: nothing can be done about it, and a command would reach the user's real cluster.
pub fn drop_remedies(findings: &mut [Finding]) {
    for finding in findings {
        finding.remedies.clear();
        finding.command = None;
    }
}

impl Survey {
    /// Balsa's own problems come first, because they may cause the others.
    pub fn with_health(mut self, health: &Health) -> Self {
        let mut own = failing_processes(health);
        own.extend(unnamed_faults(health, &self.namespace, &self.findings).into_iter().map(|fault| of_fault(health, fault)));
        self.findings.splice(..0, own);
        self.findings.sort_by_key(|finding| finding.severity);
        self.is_incomplete |= add_gaps(health, &mut self.not_checked);
        if health.last_write_us.is_some() {
            self.not_checked.push(UNRECORDED_PROCESSES.to_owned());
        }
        if health.is_simulated {
            drop_remedies(&mut self.findings);
        }
        self.outage = health.outage();
        self.judged()
    }
}

impl Diagnosis {
    /// The object's own problems stay first. Without any, its status may still be out of date.
    pub fn with_health(mut self, health: &Health) -> Self {
        let is_incomplete = add_gaps(health, &mut self.not_checked) || self.verdict == Verdict::Unknown;
        if self.verdict == Verdict::NotFound {
            return self;
        }
        let is_namespace = self.object.kind == "namespace";
        let namespace = if is_namespace { &self.object.name } else { &self.object.namespace };
        let mut added = failing_processes(health);
        for fault in unnamed_faults(health, namespace, &self.findings) {
            // The rules have found the faults on the object's own pods and nodes.
            let disables_process = !is_on_pods(fault) && fault.targets.iter().any(|target| fault.disables(target));
            let is_near = if is_on_pods(fault) { !namespace.is_empty() } else { fault.is_active };
            if is_namespace && fault.is_active || disables_process {
                added.push(of_fault(health, fault));
            } else if is_near || fault.hits(&self.object) {
                added.push(of_fault(health, fault).severity(Severity::Note));
            }
        }
        if health.is_simulated {
            self.not_checked.push(UNRECORDED_PROCESSES.to_owned());
            drop_remedies(&mut self.findings);
            drop_remedies(&mut added);
        }
        added.sort_by_key(|finding| finding.severity);
        // The sentence has to state the first finding.
        if let Some(first) = added.first().filter(|first| self.findings.iter().all(|own| first.severity < own.severity)) {
            let joint = if first.severity == Severity::Problem { "But" } else { "Note:" };
            self.sentence += &format!(" {joint} {}.", first.cause);
        }
        self.findings.extend(added);
        self.findings.sort_by_key(|finding| finding.severity);
        self.verdict = Verdict::of(&self.findings, self.verdict == Verdict::NoCauseFound, is_incomplete);
        self
    }
}

#[cfg(test)]
mod tests {
    use balsa_proto::observer::Step;

    use super::*;

    const SECOND: i64 = 1_000_000;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    /// `partition store1 | store2`, from second 100 on.
    fn step(line: &str, seconds: i64) -> Step {
        let (label, peers) = line.split_once(" | ").unwrap_or((line, ""));
        let mut targets = words(label);
        Step {
            reason: targets.remove(0),
            message: label.to_owned(),
            targets,
            cut_from: words(peers),
            began_us: 100 * SECOND,
            took_us: seconds * SECOND,
            ..Step::default()
        }
    }

    /// At second 110.
    fn health(faults: &[&str], states: &[(&str, State)]) -> Health {
        let process = |(name, state): &(&str, State)| (name.to_string(), Process { state: state.clone(), ..Process::default() });
        Health {
            at_us: 110 * SECOND,
            stores: words("store1 store2 store3"),
            apiservers: words("apiserver1"),
            processes: states.iter().map(process).collect(),
            faults: Fault::recorded(&Vec::from_iter(faults.iter().map(|line| step(line, 60))), 110 * SECOND),
            heal: "balsa fault heal".to_owned(),
            ..Health::default()
        }
    }

    fn answer(health: &Health) -> Survey {
        Survey::empty("shop").with_health(health)
    }

    #[test]
    fn faults_prove_a_lost_quorum_if_no_store_reaches_a_majority() {
        for (faults, is_lost) in [
            (&["pause store1"][..], false),
            (&["pause store1", "kill store2"], true),
            (&["delay store1 store2 store3"], false),
            (&["partition store1 | store2 store3"], false),
            (&["partition store1 store2 | store3"], false),
            (&["partition-one-way store1 | store2", "pause store3"], true),
            (&["partition store1 | apiserver1", "pause store3"], false),
        ] {
            assert_eq!(health(faults, &[]).outage() == Some(Outage::NoQuorum), is_lost, "{faults:?}");
        }
    }

    #[test]
    fn a_lost_quorum_comes_first_with_its_faults_unless_a_write_refutes_it() {
        let lost = health(&["pause store1", "pause store2"], &[("apiserver1", State::Silent)]);
        let survey = answer(&lost);
        assert_eq!(survey.sentence, "The stores have no quorum, so nothing can be written.");
        assert_eq!(Vec::from_iter(survey.problems().map(|one| one.rule)), ["no-quorum", ACTIVE_FAULT, ACTIVE_FAULT]);
        assert_eq!(survey.findings[0].command.as_deref(), Some("balsa fault heal"));
        assert_eq!(Health { last_write_us: Some(109 * SECOND), ..lost }.outage(), None);
    }

    #[test]
    fn timeouts_alone_are_neither_an_outage_nor_an_all_clear() {
        for (state, verdict) in [(State::Slow, Verdict::Unknown), (State::Silent, Verdict::Problem)] {
            let survey = answer(&health(&[], &["store1", "store2", "store3", "apiserver1"].map(|name| (name, state.clone()))));
            assert_eq!((survey.verdict, survey.outage), (verdict, None));
        }
        let confirmed = [("store1", State::Silent), ("store2", State::Silent), ("store3", State::Leaderless)];
        assert_eq!(health(&[], &confirmed).outage(), Some(Outage::NoQuorum));
        assert_eq!(health(&["pause store1"], &confirmed[2..]).outage(), Some(Outage::NoLeader));
        assert_eq!(answer(&Health::default()).verdict, Verdict::NoProblemFound);
    }

    #[test]
    fn a_fault_on_pods_counts_only_in_their_namespace() {
        assert_eq!(answer(&health(&["delay pod:shop/web"], &[])).verdict, Verdict::Problem);
        assert_eq!(answer(&health(&["delay pod:other/web"], &[])).verdict, Verdict::NoProblemFound);
    }

    #[test]
    fn a_fault_without_a_duration_is_named_for_a_minute() {
        let at = |second| {
            let faults = Fault::recorded(&[step("kill store1", 0)], second * SECOND);
            answer(&Health { at_us: second * SECOND, faults, ..Health::default() })
        };
        assert_eq!([at(100).verdict, at(110).verdict], [Verdict::InProgress, Verdict::NoProblemFound]);
        assert_eq!([99, 110, 161].map(|second| at(second).sentence.contains("kill store1")), [false, true, false]);
    }

    #[test]
    fn the_engine_decides_whether_a_recorded_fault_is_still_active() {
        let recorded = health(&["pause store1", "pause store2"], &[]).faults;
        let merged = Fault::merged(recorded[1..].to_vec(), recorded);
        assert_eq!(Vec::from_iter(merged.iter().map(|fault| fault.is_active)), [false, true]);
    }
}
