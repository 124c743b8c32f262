//! The sentences of a verdict: what it is about, what it rests on, and what was not checked. Pure.

use balsa_checks::application::availability::{Sample, Summary, summary};
use balsa_checks::record::Micros;
use balsa_checks::{Counterexample, Finding, Problem, Verdict, promise_name, seconds};
use balsa_engine::{Capability, Lacks};

use super::Report;
use crate::application::advice::during;
use crate::application::{Observed, Trace};
use crate::experiment::Experiment;
use crate::fault::Kind;
use crate::nemesis::Injection;

const CONTROL_PLANE: &str = "Balsa's control plane";
/// How many faults or namespaces a sentence names.
const NAMED: usize = 3;

pub fn subject(experiment: &Experiment) -> String {
    let application = format!("the application in namespace {}", experiment.namespace().unwrap_or_default());
    match (experiment.checks.is_empty(), experiment.workload().is_some()) {
        (true, _) => CONTROL_PLANE.to_owned(),
        (false, false) => application,
        (false, true) => format!("{application} and {CONTROL_PLANE}"),
    }
}

pub fn listed(names: &[&str]) -> String {
    balsa_terminal::abridged(names, NAMED)
}

/// `namespaces` are those with a user's pods.
pub fn not_checked(experiment: &Experiment, application: &[Observed], namespaces: &[String]) -> Vec<String> {
    let checks = &experiment.checks;
    if checks.is_empty() {
        let names: Vec<&str> = namespaces.iter().map(String::as_str).collect();
        let own = names
            .first()
            .map(|first| format!("your pods in namespace {}; `chaos namespace/{first}` checks them", listed(&names)));
        return own.into_iter().collect();
    }
    let has_clients = checks.iter().any(|check| check.requests().is_some());
    let histories = Vec::from_iter(checks.iter().filter_map(|check| check.history.as_ref()));
    let lacks_deletions = !histories.is_empty() && histories.iter().all(|client| !client.has_keys());
    let gaps = [
        (lacks_deletions, "whether deleted data stays deleted (no history of registers with `keys`)"),
        (!has_clients, "whether its Services answer (no http or tcp check)"),
        (checks.iter().all(|check| check.history.is_none() && check.exec.is_none()), "its data (no history or exec check)"),
        (experiment.workload().is_none(), CONTROL_PLANE),
    ];
    let gaps = gaps.into_iter().filter(|(is_gap, _)| *is_gap).map(|(_, what)| what.to_owned());
    let mut caveats = Vec::new();
    for caveat in application.iter().flat_map(|observed| &observed.caveats) {
        if !caveats.contains(caveat) {
            caveats.push(caveat.clone());
        }
    }
    caveats.into_iter().chain(experiment.unchecked.iter().cloned()).chain(gaps).collect()
}

/// On such an engine a pod can use more than it could on Kubernetes.
pub fn limits_not_enforced(lacks: &Lacks) -> Option<String> {
    let limits = [(Capability::MemoryLimits, "memory"), (Capability::CpuLimits, "CPU")];
    let names = Vec::from_iter(limits.into_iter().filter(|(limit, _)| lacks.contains(*limit)).map(|(_, name)| name));
    (!names.is_empty()).then(|| format!("the pods' {} limits, which this engine does not enforce", names.join(" and ")))
}

/// The promises that its workload could check, and that an experiment leaves out.
pub fn promises_left_out(experiment: &Experiment) -> Option<String> {
    let left_out = &balsa_checks::promises(experiment.workload()?.pods) - &experiment.promises();
    let names = balsa_checks::PROMISES.iter().filter(|(number, _)| left_out.contains(number)).map(|(_, name)| *name);
    (!left_out.is_empty()).then(|| format!("{} (not in `promises`)", Vec::from_iter(names).join(", ")))
}

/// The kinds of fault about which a run says nothing. Power loss has an entry of its own, since a kill is easily taken for it.
pub fn faults_not_tried(experiment: &Experiment, injections: &[Injection]) -> Vec<String> {
    let lacks = |kinds: &[Kind]| !injections.iter().any(|fault| fault.is_measured() && kinds.contains(&fault.kind));
    let mut gaps = Vec::new();
    if lacks(&[Kind::PowerLoss]) {
        gaps.push("power loss (writes that were not synced survive a kill, but not the fault power-loss)".to_owned());
    }
    let families: [(&str, &[Kind]); 4] = [
        ("crashes", &[Kind::Kill, Kind::KillAfterWrite, Kind::PowerLoss]),
        ("network faults", &[Kind::Partition, Kind::PartitionOneWay, Kind::Delay, Kind::Loss, Kind::NodeLost]),
        ("full, slow or damaged disks", &[Kind::DiskFull, Kind::SlowDisk, Kind::IoError, Kind::DamageFile, Kind::TruncateFile]),
        ("clock skew", &[Kind::ClockSkew]),
    ];
    let others: Vec<&str> = families.into_iter().filter(|(_, kinds)| lacks(kinds)).map(|(name, _)| name).collect();
    if !experiment.checks.is_empty() {
        gaps.extend(others.into_iter().map(str::to_owned));
    }
    gaps
}

impl Report {
    /// The sentence after the verdict.
    pub fn headline(&self) -> String {
        if let Some(search) = &self.operator {
            return search.headline.clone();
        }
        let (count, subject) = (self.findings.len(), &self.subject);
        let Some((finding, problem)) = self.decisive() else {
            if !self.has_workload() {
                let baseline = if self.faults.is_empty() && !self.application.is_empty() { ", without any fault" } else { "" };
                return format!("all {count} checks of {subject} held{baseline}");
            }
            let (operations, end) = (self.record.history.len(), &self.record.end);
            let time = seconds(end.settled[1] - end.healed);
            // Without the promise of convergence, a run can pass unsettled.
            let state = if end.unsettled.is_empty() { "settled" } else { "NOT settled" };
            return format!(
                "all {count} checks of {subject} held over {operations} operations; {state} {time} after the experiment's end"
            );
        };
        let check = &finding.check;
        match (problem, self.observed(finding).is_some(), finding.promise) {
            (Problem::Undecided(reason), true, _) => format!("cannot confirm \"{check}\": {reason}"),
            (Problem::Undecided(reason), false, _) => format!("cannot confirm that {check}: {reason}"),
            (Problem::Violated(example), true, _) if example.began.is_none() && self.samples(finding).is_some() => {
                format!("\"{check}\" failed: {}", example.reason)
            }
            (Problem::Violated(example), true, _) => format!("\"{check}\" failed {}: {}", self.when(example), example.reason),
            (Problem::Violated(example), false, promise) => {
                let what =
                    promise.and_then(promise_name).map_or_else(|| "a threshold".to_owned(), |name| format!("the promise {name}"));
                format!("{CONTROL_PLANE} broke {what} ({check}) {}", self.when(example))
            }
        }
    }

    /// What the application's check with this finding has measured.
    pub(super) fn observed(&self, finding: &Finding) -> Option<&Observed> {
        self.findings.iter().zip(&self.application).find(|(own, _)| std::ptr::eq(*own, finding)).map(|(_, observed)| observed)
    }

    fn samples(&self, finding: &Finding) -> Option<&[Sample]> {
        if let Trace::Samples(samples) = &self.observed(finding)?.trace { Some(samples) } else { None }
    }

    /// `3 of 40 failed, outage 0.2 s`: a check's requests from a fault's start to the next one's, if any failed.
    pub(super) fn failures(&self, finding: &Finding, fault: &Injection) -> Option<String> {
        let found = summary(during(self.samples(finding).filter(|_| fault.is_measured())?, fault, self.injections()));
        let Summary { failed, requests, longest_outage, .. } = found;
        (failed > 0).then(|| format!("{failed} of {requests} failed, outage {}", seconds(longest_outage)))
    }

    /// The machine's load, if the verdict rests on a time limit.
    pub(super) fn load_note(&self) -> Option<&str> {
        let is_timed = |finding: &Finding| match self.observed(finding) {
            Some(observed) => observed.is_late || !matches!(observed.trace, Trace::History(_)),
            None => matches!(finding.promise.and_then(promise_name), None | Some("convergence" | "cleanup" | "exclusion")),
        };
        let missed = self.findings.iter().any(|finding| finding.verdict() != Verdict::Pass && is_timed(finding));
        Some(self.load.as_str()).filter(|load| missed && !load.is_empty() && self.operator.is_none())
    }

    /// `at 5.9 s, during partition store1`
    fn when(&self, example: &Counterexample) -> String {
        let at: Micros = example.began.or_else(|| Some(example.operations.last()?.to)).unwrap_or(0);
        if at == 0 {
            return "before the run".to_owned();
        }
        let active = self.injections().filter(|fault| (fault.from..=fault.to).contains(&at));
        let active: Vec<&str> = active.map(|fault| fault.label.as_str()).collect();
        let is_at_end = example.began.is_none() && self.injections().all(|fault| fault.to < at) && self.injections().count() > 1;
        let fault = match self.injections().filter(|fault| fault.to < at).max_by_key(|fault| fault.to) {
            _ if !active.is_empty() => format!(", during {}", listed(&active)),
            _ if is_at_end => format!(", after all {} faults", self.injections().count()),
            last => last.map(|fault| format!(", after {}", fault.label)).unwrap_or_default(),
        };
        // A write may be lost in a fault that comes after it.
        let shown = example.operations.last().map_or(at, |last| last.to);
        let next = self.injections().find(|fault| active.is_empty() && (at..shown).contains(&fault.from));
        let next = next.map(|fault| format!(", before {}", fault.label)).unwrap_or_default();
        format!("at {}{fault}{next}", seconds(at))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_power_loss_that_happened_counts_as_tried() {
        use crate::order::Effect;
        let is_admitted = |kind, effect: fn(String) -> Effect| {
            let injection = Injection { kind, effect: effect(String::new()), ..Injection::new(&Default::default(), 0) };
            faults_not_tried(&Experiment::default(), &[injection]).concat().starts_with("power loss")
        };
        assert!(is_admitted(Kind::Kill, Effect::Measured) && is_admitted(Kind::PowerLoss, Effect::Skipped));
        assert!(!is_admitted(Kind::PowerLoss, Effect::Measured));
    }

    #[test]
    fn limits_that_the_engine_lacks_are_named() {
        assert_eq!(limits_not_enforced(&Lacks::parse("root")), None);
        assert!(limits_not_enforced(&Lacks::parse("cgroups")).unwrap().contains("memory and CPU limits"));
    }

    #[test]
    fn only_http_and_tcp_checks_cover_the_services() {
        let gaps = |check: &str| {
            let text = format!("for: 30s\nchecks: [{check}]\nfaults: [{{at: 5s, fault: kill, target: deployment/web}}]\n");
            let mut observed = Observed::default();
            observed.trace = Trace::Samples(Vec::new());
            not_checked(&Experiment::parse("shop", text.as_bytes()).unwrap(), &[observed], &[])
        };
        let exec = gaps("{exec: {pod: web, command: [ls]}, when: during}");
        assert_eq!(exec, ["whether its Services answer (no http or tcp check)", CONTROL_PLANE]);
        for check in ["{http: {service: web}}", "{tcp: {service: web}}"] {
            assert_eq!(gaps(check), ["its data (no history or exec check)", CONTROL_PLANE]);
        }
        for (model, has_gap) in [("set", true), ("register", false)] {
            let found = gaps(&format!("{{history: {{pod: db, protocol: redis, model: {model}}}}}"));
            assert_eq!(found[0].contains("stays deleted"), has_gap, "{found:?}");
        }
    }
}
