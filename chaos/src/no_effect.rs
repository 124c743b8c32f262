//! The options of `chaos` that have nothing to act on. Scripts may pass them, so they get a warning and no error. Pure.

use crate::experiment::Experiment;
use crate::fault::{Fault, Kind};
use crate::run::RunOptions;
use crate::target::Target;
use crate::values::word;

/// Options, each with the reason.
pub type Unused = Vec<(String, &'static str)>;

/// When experiments are only listed or printed.
pub fn without_run(options: &RunOptions, uses_seed: bool) -> Unused {
    let flags = [
        ("--seed", options.seed.is_some() && !uses_seed),
        ("--keep", options.keep),
        ("--report", options.report.is_some()),
        ("--lie", options.lie.is_some()),
        ("--plant", options.plant.is_some()),
        ("--shared-engine", options.engine.shared_engine),
    ];
    flags.into_iter().filter(|(_, is_given)| *is_given).map(|(flag, _)| (flag.to_owned(), "nothing is run")).collect()
}

/// Of one fault.
pub fn of_fault(fault: &Fault) -> Unused {
    let kind = word(&fault.kind);
    let mut unused = Unused::new();
    if fault.ignores_duration() {
        unused.push((format!("`for` of {kind}"), "it happens once, and leaves nothing to heal"));
    }
    if fault.every.is_some() && fault.times.is_none() && fault.duration.is_none() && fault.repetitions() == 1 {
        unused.push((format!("`every` of {kind}"), "nothing is repeated within the default of 10s; add `times` or `for`"));
    }
    unused
}

/// Of a run of these experiments.
pub fn in_run(options: &RunOptions, experiments: &[Experiment], has_clone: bool) -> Unused {
    let mut unused = Unused::new();
    if options.keep && !has_clone && experiments.iter().all(|experiment| experiment.workload().is_none()) {
        unused.push(("--keep".to_owned(), "there is no workload"));
    }
    let mut faults = experiments.iter().flat_map(|experiment| &experiment.faults);
    if options.engine.shared_engine && !faults.any(|fault| fault.kind == Kind::EngineRestart) {
        unused.push(("--shared-engine".to_owned(), "it is for engine-restart"));
    }
    let uses_namespace =
        |experiment: &Experiment| !experiment.checks.is_empty() || experiment.faults.iter().any(Fault::lacks_namespace);
    if experiments.iter().any(|experiment| experiment.namespace.is_some()) && !experiments.iter().any(uses_namespace) {
        unused.push(("the namespace".to_owned(), "no check or target needs one"));
    }
    unused
}

/// The values of `--only` and `--target` that a random schedule lacks.
pub fn not_drawn(only: &[Kind], targets: &[Target], faults: &[Fault]) -> Unused {
    let kinds = only.iter().filter(|kind| faults.iter().all(|fault| fault.kind != **kind));
    let kinds = kinds.map(|kind| (format!("--only {}", word(kind)), "--for is too short for all kinds"));
    let targets = targets.iter().filter(|target| faults.iter().all(|fault| fault.target.as_ref() != Some(target)));
    kinds.chain(targets.map(|target| (format!("--target {target}"), "no fault was drawn for it"))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_or_target_that_was_not_drawn_is_named() {
        let targets = ["store1", "node1"].map(|name| name.parse::<Target>().unwrap());
        let fault = Fault { kind: Kind::Pause, target: Some(targets[0].clone()), ..Fault::default() };
        let unused = not_drawn(&[Kind::Pause, Kind::Loss], &targets, &[fault]);
        assert_eq!(Vec::from_iter(unused.into_iter().map(|(option, _)| option)), ["--only loss", "--target node1"]);
    }

    #[test]
    fn released_options_without_effect_are_accepted_and_named() {
        for (fields, expected) in [
            ("delete, target: 'pod:a', for: 5s", &["`for` of delete"][..]),
            ("engine-restart, for: 5s", &["`for` of engine-restart"]),
            ("kill, every: 10s", &["`every` of kill"]),
            ("kill, every: 5s", &[]),
            ("kill, for: 5s", &[]),
        ] {
            let fault: Fault = serde_yaml_ng::from_str(&format!("{{fault: {fields}}}")).unwrap();
            assert_eq!(fault.validate(), Ok(()), "{fields}");
            assert_eq!(Vec::from_iter(of_fault(&fault).into_iter().map(|(option, _)| option)), expected, "{fields}");
        }
    }
}
