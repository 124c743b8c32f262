//! Why a container exited, where the node knows: a fault, its memory limit, a hook, a probe.

use balsa_proto::steps::Stage;

use super::POD;
use crate::upstream;
use crate::why::container::Container;
use crate::why::engine::{Check, Rule, rule};
use crate::why::finding::Finding;
use crate::why::trouble::Trouble;
use crate::why::{control_plane, probes};
use crate::words::{after, message};

pub const RULES: &[Rule] = &[
    rule("killed-by-fault", POD, "", Check::Container(killed_by_fault)),
    rule("out-of-memory", POD, "exits and restarts", Check::Container(out_of_memory)),
    rule("post-start-hook", POD, "", Check::Container(post_start_hook)),
];
// These two come after the rules that find a deeper cause in the container's output.
pub const BY_PROBE: Rule = rule("killed-by-probe", POD, "", Check::Container(killed_by_probe));
pub const WITH_0: Rule = rule("exits-with-0", POD, "", Check::Container(exits_with_0));

pub const SIGKILL: i64 = 137;

fn killed_by_fault(container: &Container) -> Option<Finding> {
    let exit = container.exit().filter(|exit| exit.code == SIGKILL)?;
    let is_cause = |fault: &&balsa_proto::observer::Step| match fault.reason.as_str() {
        "kill" | "power-loss" => {
            (fault.began_us - 3_000_000..crate::timeline::end(fault) + 3_000_000).contains(&exit.finished_us)
        }
        "kill-after-write" | "stress" | "pause" | "exec" => {
            (fault.began_us..crate::timeline::end(fault) + 3_000_000).contains(&(exit.finished_us + 1_000_000))
        }
        _ => false,
    };
    let fault = control_plane::faults(container.cx, container.pod).find(is_cause)?;
    let how = if fault.reason.starts_with("kill") || fault.reason == "power-loss" { "by" } else { "during" };
    Some(container.exited(&exit, problem!("{container} was killed {how} the injected fault \"{}\"", fault.message).external()))
}

fn out_of_memory(container: &Container) -> Option<Finding> {
    let exit = container.exit().filter(|exit| exit.reason == "OOMKilled" || upstream::is_killed_at_start(exit.message))?;
    let limits = [map!(container.spec.resources.limits), map!(container.pod, Pod.spec.resources.limits)];
    let limit = limits.into_iter().find_map(|limits| Some(&limits.get("memory")?.0));
    let defaults = map!(container.pod, metadata.annotations).get("kubernetes.io/limit-ranger").map_or("", String::as_str);
    let source =
        if upstream::has_default_memory_limit(defaults, container.name()) { ", the default of a LimitRange" } else { "" };
    let finding = match limit {
        Some(limit) => problem!("{container} was OOMKilled because it exceeded its memory limit of {limit}{source}")
            .remedy("set a higher resources.limits.memory, or make the program use less"),
        None => problem!("{container} was OOMKilled although it has no memory limit, so its node probably ran out of memory")
            .likely()
            .remedy("set memory requests and limits, or add memory"),
    };
    Some(container.exited(&exit, finding))
}

fn post_start_hook(container: &Container) -> Option<Finding> {
    let exit = container.exit().filter(|_| get!(container.spec.lifecycle.post_start).is_some())?;
    let recorded = container.steps(Stage::PostStart).rfind(|step| step.failed && exit.includes(step.began_us));
    let error = recorded.map(|step| format!(": {}", message(upstream::hook_error(&step.message))));
    let error = error.or_else(|| container.event("FailedPostStartHook", |at, _| exit.includes(at).then(String::new)))?;
    let finding = problem!("{container} was killed because its postStart hook failed{error}");
    Some(container.exited(
        &exit,
        finding.remedy("correct the hook; it starts together with the program, so it must wait until the program is up"),
    ))
}

fn killed_by_probe(container: &Container) -> Option<Finding> {
    let exit = container.exit()?;
    let kind = container.killing_probe(&exit)?;
    let failure = probes::failure(container, kind);
    let mut finding = problem!("{container} was killed {} because its {}", after(exit.seconds()), failure.text);
    finding.remedies = failure.remedies;
    if failure.may_be_slow {
        let limit = probes::patience(container.probe(kind)?);
        finding.cause += &format!("; the probe allows only about {limit} s for startup");
        finding = finding.remedy(if kind == "startup" {
            "raise its failureThreshold"
        } else {
            "add a startupProbe, or raise initialDelaySeconds"
        });
    }
    finding.cause += &Trouble::clause(container);
    Some(container.exited(&exit, finding))
}

fn exits_with_0(container: &Container) -> Option<Finding> {
    let exit = container.exit().filter(|exit| exit.code == 0)?;
    let finding = problem!(
        "{container} finishes with exit code 0 {}, and restartPolicy Always restarts it every time{}",
        after(exit.seconds()),
        Trouble::clause(container)
    )
    .remedy("keep the main process in the foreground; a shell without a command or a terminal exits at once")
    .remedy("use a Job for a program that runs to completion");
    Some(container.exited(&exit, finding))
}
