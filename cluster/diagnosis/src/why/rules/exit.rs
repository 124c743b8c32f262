//! Why a container exited, where the node knows: a fault, its memory limit, a hook, a probe.

use balsa_proto::steps::Stage;

use super::POD;
use crate::upstream;
use crate::why::container::Container;
use crate::why::engine::{Check, Rule, rule};
use crate::why::finding::Finding;
use crate::why::trouble::Trouble;
use crate::why::{control_plane, probes, settings};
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

/// Without an option, the JVM takes a quarter of the container's memory limit as its heap.
pub fn java_heap(container: &Container) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = *container;
    let trouble = Trouble::of(container)?;
    let line = trouble.log.find(upstream::is_heap_exhausted)?;
    let all = settings::all(cx, pod, spec);
    let is_option = |word: &&str| ["-Xmx", "-XX:MaxRAM", "--max-old-space-size"].iter().any(|start| word.contains(start));
    let option = all.iter().find_map(|setting| Some((setting.text().split_whitespace().find(is_option)?, setting)));
    let limit = map!(spec.resources.limits).get("memory").filter(|_| line.contains("java.lang"));
    let (reason, remedy) = match (option, limit) {
        (Some((option, setting)), _) if !setting.is_secret() => {
            (format!("{option} in {setting} limits its heap"), "raise that option, and the memory limit with it")
        }
        (None, Some(limit)) => (
            format!("no option sizes its heap, so the JVM takes only a quarter of the memory limit of {}", limit.0),
            "set JAVA_TOOL_OPTIONS to -XX:MaxRAMPercentage=75, or raise the limit",
        ),
        _ => return None,
    };
    Some(trouble.because(container, line, &reason).remedy(remedy))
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
    let ends = format!(
        "{container} finishes with exit code 0 {}, and restartPolicy Always restarts it every time",
        after(exit.seconds())
    );
    // Many programs exit with 0 after an error.
    let said = Trouble::clause(container);
    if !said.is_empty() {
        let finding = problem!("{ends}{said}").remedy(format!("fix the error above; {}", container.log_hint(true)));
        return Some(container.exited(&exit, finding));
    }
    let finding = problem!("{ends}")
        .remedy("keep the main process in the foreground; a shell without a command or a terminal exits at once")
        .remedy("use a Job for a program that runs to completion");
    Some(container.exited(&exit, finding))
}
