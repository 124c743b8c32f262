//! The last hop of `why --from`: the calls that the client was seen to make.

use super::calls::{self, Call};
use crate::health::Fault;
use crate::name::Named;
use crate::object::{Object, Reference};
use crate::why::engine::Context;
use crate::why::finding::{Finding, Severity};
use crate::why::path::{Hop, Path};
use crate::why::pods;
use crate::words::{counted, listed};

/// Pods of a workload that are asked.
const ASKED: usize = 12;
/// How long after its start a fault may not be in effect yet.
const FAULT_US: i64 = 3_000_000;

fn is_to_port(call: &Call, target: &Object, port: Option<&str>) -> bool {
    let by_name = list!(target, Service.spec.ports).iter().find(|one| one.name.as_deref() == port).map(|one| one.port);
    let number = port.and_then(|port| port.parse().ok().or(by_name));
    call.address().is_some_and(|to| number.is_none_or(|number| number == i32::from(to.port())))
}

/// Adds the hop to a path without obstacles, and the client's findings if its calls fail. Returns whether one has arrived.
pub fn add_to(path: &mut Path, cx: &Context, from: &Object, target: &Named, port: Option<&str>) -> bool {
    let Some(target) = cx.get(&target.resource.id, &target.namespace, &target.name) else { return false };
    if path.findings.iter().any(|finding| finding.severity != Severity::Note) {
        return false;
    }
    let clients = Vec::from_iter(pods::of(cx, from).into_iter().filter(|pod| pods::is_active(pod)).take(ASKED));
    let mut seen = Vec::from_iter(clients.iter().flat_map(|pod| calls::of(cx, pod)));
    seen.retain(|call| call.goes_to(cx, target) && is_to_port(call, target, port));
    let accepted: u64 = seen.iter().map(|call| call.series.succeeded.count()).sum();
    let has_arrived = seen.iter().any(|call| call.series.works());
    let found = pods::findings(cx, &clients).into_iter().filter(|finding| finding.severity != Severity::Note);
    let is_running = clients.iter().any(|pod| pod.is_ready() && pod.container_statuses().all(|one| one.restart_count == 0));
    let last_success_us = seen.iter().map(|call| call.series.succeeded.last_us()).max().unwrap_or_default();
    let began_later = |fault: &Fault| fault.is_active && fault.from_us + FAULT_US > last_success_us;
    let is_faulty = clients.iter().any(|pod| cx.faults.iter().any(|fault| fault.hits(&pod.reference()) && began_later(fault)));
    let is_own =
        |pod: &Reference| pods::behind(cx, target).iter().any(|one| target.kind() == "Service" && one.reference() == *pod);
    let is_obstacle = |finding: &Finding| match &finding.called {
        Some(called) => (*called == target.reference() || is_own(called)) && (port.is_none() || !has_arrived),
        None if finding.rule == "pod-fault" => is_faulty && !seen.is_empty(),
        // Without any call, a client that fails for another reason is what ends the request.
        None => seen.is_empty() && !is_running,
    };
    let mut own = Vec::from_iter(found.filter(is_obstacle));
    if let Some(call) = seen.iter().find(|call| own.is_empty() && !has_arrived && call.series.always_fails(cx.now_us())) {
        let finding = problem!("{}", call.failures(cx, &from.to_string())).evidence([call.period(cx)]).external();
        own.push(cx.completed(finding, "connection-fails", from));
    }
    let failed = Vec::from_iter(seen.iter().filter(|call| !call.series.failed.is_empty()).map(|call| call.failures(cx, "it")));
    let (passed, text) = if !own.is_empty() {
        (Some(false), "the request ends here".to_owned())
    } else if !failed.is_empty() {
        (has_arrived.then_some(true), listed(&failed))
    } else if has_arrived {
        (Some(true), format!("{} accepted in the last minutes; responses are not seen", counted(accepted, "connection")))
    } else {
        (None, "no connection to it was seen in the last minutes".to_owned())
    };
    path.hops.push(Hop { step: "calls", passed, text });
    path.findings.splice(..0, own.into_iter().take(1));
    has_arrived
}
