//! Running containers and pods that are not ready.

use balsa_proto::steps::Stage;

use super::POD;
use crate::log::Log;
use crate::object::Object;
use crate::upstream;
use crate::why::container::{Container, Role};
use crate::why::engine::{Check, Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::trouble::{STARTING, Trouble, owned};
use crate::why::{dependency, probes};
use crate::words::{named, quoted};

pub const RULES: &[Rule] = &[
    rule("init-running", POD, "init containers", Check::Container(init_running)),
    rule("post-start-running", POD, "", Check::Container(post_start_running)),
    rule("probe-failing", POD, "probes", Check::Container(probe_failing)),
    rule("probe-cannot-run", POD, "", Check::Container(probe_cannot_run)),
    rule("readiness-gates", POD, "", Check::One(readiness_gates)),
];

/// Seconds for which an init container counts as doing its work.
const INITIALIZING: i64 = 600;
/// The same for one without output, after a change of a workload that worked.
const SILENT: i64 = 120;
/// Seconds for which an event counts as current: one that keeps repeating is written only every five minutes.
const CURRENT: i64 = 360;

/// Those that the program has not gone on from.
fn failed_calls(log: &Log) -> Vec<String> {
    let calls =
        log.failed_calls().filter(|calls| calls.is_ongoing || calls.is_last || log.last() == calls.lines.first().copied());
    calls.map(|calls| owned(calls.lines)).unwrap_or_default()
}

fn init_running(container: &Container) -> Option<Finding> {
    let since = container.running_since().filter(|_| container.role == Role::Init)?;
    let cx = container.cx;
    let log = container.log(None);
    let errors = failed_calls(&log);
    let running = format!("{container} has been running for {} and has not finished", cx.age(since));
    if let Some(obstacle) = dependency::obstacle(container, &running, &log, &errors) {
        return Some(obstacle.lowered(cx.seconds_since(since) < STARTING / 3, Severity::InProgress));
    }
    let mut said = Trouble::clause(container);
    let has_errors = !said.is_empty() || !errors.is_empty();
    if said.is_empty() {
        said.extend(log.last().map(|line| format!("; its last output is {}", quoted(line))));
    }
    let has_sidecars = list!(container.pod, Pod.spec.init_containers).iter().any(balsa_api::pod::is_sidecar);
    let port = cx.sockets(container.pod).and_then(<[_]>::first).filter(|_| !has_sidecars).map(|socket| socket.port);
    let server = port.map(|port| format!("; it listens on port {port}, like a server")).unwrap_or_default();
    // A migration may take long; a server or a loop of failed calls never ends.
    let is_stuck = port.is_some() || has_errors;
    let limit = if is_stuck {
        STARTING
    } else if log.is_silent_for(SILENT) && crate::why::change::culprit(cx, container.pod).is_some() {
        SILENT
    } else {
        INITIALIZING
    };
    let finding = problem!("{running}, so the containers after it cannot start{server}{said}")
        .remedy("find what it is waiting for")
        .remedy("if it is meant to keep running, make it a sidecar: restartPolicy: Always");
    Some(Finding { output: log.excerpt(log.error()), ..finding }.lowered(cx.seconds_since(since) < limit, Severity::InProgress))
}

/// Until the hook ends, the status says that the container is being created.
fn post_start_running(container: &Container) -> Option<Finding> {
    let is_held = matches!(container.waiting(), "ContainerCreating" | "PodInitializing")
        || container.running_since().is_some() && !container.is_ready();
    (is_held && get!(container.spec.lifecycle.post_start).is_some()).then_some(())?;
    let started = container.steps(Stage::Start).rfind(|step| !step.failed)?.began_us;
    container.steps(Stage::PostStart).all(|hook| hook.began_us < started).then(|| {
        problem!("the postStart hook of {container} has been running for {}, and the container does not count as started until it ends", container.cx.age(started))
            .remedy("make the hook end, or move its work into the container's command")
            .lowered(container.cx.seconds_since(started) < STARTING, Severity::InProgress)
    })
}

fn probe_failing(container: &Container) -> Option<Finding> {
    let since = container.running_since().filter(|_| container.role != Role::Init && !container.is_ready())?;
    let awaits_startup = container.status.started == Some(false) && container.spec.startup_probe.is_some();
    let kind = if awaits_startup { "startup" } else { "readiness" };
    let cx = container.cx;
    let probe = container.probe(kind)?;
    let (seconds, delay) = (cx.seconds_since(since), number!(probe.initial_delay_seconds));
    if seconds < delay {
        return Some(in_progress!(
            "the {kind} probe of {container} begins only after {delay} s (initialDelaySeconds); {seconds} s have passed"
        ));
    }
    let failure = probes::failure(container, kind);
    let has_failed = probes::last_result(container, kind).is_some();
    let was_ready = container.pod.condition("Ready").changed_us.is_some_and(|changed| changed > since + 2_000_000);
    let is_starting = !was_ready && seconds < probes::patience(probe).max(STARTING);
    if !has_failed && is_starting {
        return Some(in_progress!("the {kind} probe of {container} has not succeeded yet"));
    }
    let log = container.log(None);
    let state = format!("{container} {}", if kind == "startup" { "has not finished starting" } else { "is not ready" });
    let errors = failed_calls(&log);
    let is_server_error = probes::last_result(container, kind).is_some_and(upstream::is_server_error) && !log.is_stuck();
    let may_wait = !errors.is_empty() || failure.may_be_slow || probe.exec.is_some() || is_server_error;
    let obstacle = may_wait.then(|| dependency::obstacle(container, &state, &log, &errors)).flatten();
    let output = log.excerpt(log.error());
    let own = || Finding {
        remedies: failure.remedies.clone(),
        output,
        ..problem!("{state} because its {}{}", failure.text, Trouble::clause(container))
    };
    Some(obstacle.unwrap_or_else(own).lowered(is_starting, Severity::InProgress))
}

/// Such a probe counts neither as a success nor as a failure, so the container stays ready.
fn probe_cannot_run(container: &Container) -> Option<Finding> {
    let since = container.running_since().filter(|_| container.is_ready())?;
    let cx = container.cx;
    ["liveness", "readiness"].into_iter().find_map(|kind| {
        let missing = |at, said| Some((at, upstream::missing_program(upstream::probe_result(said, kind)?)?));
        let (at, program) = container.event("Unhealthy", missing)?;
        (at >= since && cx.seconds_since(at) < CURRENT).then_some(())?;
        let finding = problem!(
            "the {kind} probe of {container} checks nothing: its program {} was not found {} ago",
            quoted(program),
            cx.age(at)
        );
        Some(finding.remedy("correct the probe's command, or add the program to the image"))
    })
}

fn readiness_gates(cx: &Context, pod: &Object) -> Option<Finding> {
    (!pod.is_ready() && pod.has_condition("ContainersReady")).then_some(())?;
    let gates = list!(pod, Pod.spec.readiness_gates).iter().map(|gate| gate.condition_type.as_str());
    let closed: Vec<&str> = gates.filter(|gate| !pod.has_condition(gate)).collect();
    closed.first()?;
    let finding = problem!(
        "{} are ready, but no controller has set the {} to True",
        cx.its(pod, "containers"),
        named("readiness gate", closed)
    );
    let since = pod.condition("ContainersReady").changed_us.unwrap_or(0);
    Some(
        finding
            .remedy("start the controller that sets it, or remove the gate")
            .lowered(cx.seconds_since(since) < STARTING, Severity::InProgress),
    )
}
