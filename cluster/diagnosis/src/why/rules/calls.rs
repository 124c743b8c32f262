//! Lookups and connections that were seen to fail. The log only confirms them.

use super::POD;
use crate::object::Object;
use crate::upstream;
use crate::why::container::{Container, Role};
use crate::why::engine::{Check, Context, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::repair::supply;
use crate::why::settings::{self, Setting};
use crate::why::traffic::calls::{self, Call};
use crate::why::traffic::{self, Cause, Weight};
use crate::why::trouble::{STARTING, Trouble};
use crate::why::{addresses, ports, probes};

pub const FAILING: Rule = rule("failing-call", POD, "lookups and connections", Check::Container(failing));
pub const PROXIED: Rule = rule("http-proxy", POD, "", Check::Container(http_proxy));
pub const LOCAL: Rule = rule("localhost-setting", POD, "", Check::Container(localhost_setting));
pub const DOWNSTREAM: Rule = rule("server-fails", POD, "", Check::One(downstream));
pub const STRAY: Rule = rule("stray-call", POD, "", Check::Many(stray));

/// Calls of one pod that are examined.
const EXAMINED: usize = 8;

/// The symptom of a container that may be waiting for a call, or may have ended because of one.
fn symptom(container: &Container) -> Option<String> {
    let may_wait = |kind: &str| {
        let is_server_error = probes::last_result(container, kind).is_some_and(upstream::is_server_error);
        let is_exec = container.probe(kind).is_some_and(|probe| probe.exec.is_some());
        let is_timeout = probes::last_result(container, kind).is_some_and(upstream::is_timeout);
        is_server_error || is_exec || is_timeout || probes::failure(container, kind).may_be_slow
    };
    if let Some(exit) = container.exit().filter(|exit| !container.has_recovered(exit)) {
        return match container.killing_probe(&exit) {
            Some(kind) => may_wait(kind).then(|| format!("{container} was killed by its {kind} probe")),
            None => Some(format!("{container} {}", container.failed(&exit))),
        };
    }
    container.running_since()?;
    if container.role == Role::Init {
        return Some(format!("{container} has not finished"));
    }
    let kind = if container.status.started == Some(false) { "startup" } else { "readiness" };
    (!container.is_ready() && may_wait(kind)).then(|| format!("{container} is not ready"))
}

fn of_call(container: &Container, call: &Call, symptom: Option<&str>) -> Option<(Weight, Finding)> {
    let cx = container.cx;
    let exit = container.exit().filter(|exit| !container.has_recovered(exit));
    let has_ended_with_it = exit.as_ref().is_some_and(|exit| call.series.failed.last_us() >= exit.started_us - 1_000_000);
    // A probe that fails for a reason of its own comes first: peers and clients fail because of it.
    if symptom.is_none() && !container.is_ready() {
        return None;
    }
    if !(call.keeps_failing(cx) || has_ended_with_it && call.series.has_failed_last()) {
        return None;
    }
    let Cause { finding, weight } = traffic::cause(container, call)?;
    let log = container.log(exit.as_ref());
    let word = call.word(cx);
    let line = log.find(upstream::is_network_error);
    let line = log.find(|line| upstream::is_network_error(line) && line.contains(&word)).or(line);
    let has_other_error = line.is_none() && log.ends_with_error() && log.error().is_some_and(|error| !error.contains(&word));
    // The server may be down because of this container, which has an error of its own.
    let is_of_server =
        finding.rule == "path-endpoints" || finding.origin.kind == "pod" && finding.origin != container.pod.reference();
    let counts = match weight {
        Weight::Own => !(has_other_error && is_of_server && exit.is_some()),
        Weight::Unclear => symptom.is_some() && !has_other_error,
        Weight::Intended => false,
    };
    if !counts {
        return None;
    }
    let effect = match symptom {
        Some(symptom) => format!("{symptom}, and {}", call.failures(cx, "its pod")),
        None => call.failures(cx, &cx.it(container.pod)),
    };
    let between = finding.effect.clone();
    let output = if finding.output.is_empty() && line.is_some() { log.excerpt(line) } else { finding.output.clone() };
    let certain = finding.certain && symptom.is_none();
    let finding = Finding { effect: Some(effect), output, certain, ..finding.evidence([call.period(cx)]).evidence(between) };
    let is_new = exit.is_none() && container.running_since().is_some_and(|since| cx.seconds_since(since) < STARTING);
    Some((weight, finding.lowered(is_new, Severity::InProgress)))
}

fn failing(container: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = *container;
    if pod.is_deleted || pod.is_terminating() || container.running_since().is_none() && container.exit().is_none() {
        return None;
    }
    let all = calls::of(cx, pod);
    let containers = Container::all(cx, pod);
    let is_own = |call: &&Call| traffic::caller(&containers, call).is_some_and(|caller| caller.name() == container.name());
    let failed = Vec::from_iter(all.iter().filter(|call| !call.series.failed.is_empty()).take(EXAMINED).filter(is_own));
    failed.first()?;
    let symptom = symptom(container);
    let found = failed.into_iter().filter_map(|call| of_call(container, call, symptom.as_deref()));
    found.min_by_key(|(weight, finding)| (*weight, finding.severity)).map(|(_, finding)| finding)
}

/// A pod that works, and calls a ready server that has a problem. A list has the server only: the pod may well do without it.
fn downstream(cx: &Context, pod: &Object) -> Option<Finding> {
    (pod.is_ready() && cx.has_subject()).then_some(())?;
    calls::servers(cx, pod).into_iter().filter(|server| server.is_ready()).take(EXAMINED).find_map(|server| {
        let finding = cx.obstacles(server).into_iter().find(|finding| finding.severity == Severity::Problem)?;
        let between = finding.effect.as_ref().map(|effect| format!(", and {effect}"));
        let calls = format!("{} calls {server}", cx.it(pod));
        Some(match between {
            Some(between) => Finding { effect: Some(calls + &between), ..finding },
            None => Finding { effect: Some(format!("the calls of {} to {server} may fail", cx.it(pod))), ..finding },
        })
    })
}

/// Each failure that is no problem, so that the pod's own answer names it.
fn stray(cx: &Context, pod: &Object) -> Vec<Finding> {
    if pod.is_terminating() || pod.node_name().is_empty() || pod.phase() == "Succeeded" {
        return Vec::new();
    }
    let all = calls::of(cx, pod);
    let containers = Container::all(cx, pod);
    let mut notes = Vec::new();
    for call in all.iter().filter(|call| !call.series.failed.is_empty()).take(EXAMINED) {
        let failures = call.failures(cx, &cx.it(pod));
        let caller = traffic::caller(&containers, call);
        if caller.is_some_and(|one| of_call(one, call, symptom(one).as_deref()).is_some()) {
            continue;
        }
        let note = match caller.filter(|_| call.series.has_failed_last()).and_then(|one| traffic::cause(one, call)) {
            Some(Cause { finding, weight: Weight::Own }) => note!("{failures}, because {}", finding.cause),
            Some(Cause { finding, .. }) => note!("{failures}, which may be intended: {}", finding.cause),
            None if call.series.has_failed_last() => note!("{failures}"),
            None => note!("{failures}; the last one succeeded"),
        };
        notes.push(note.evidence([call.period(cx)]).part(format!("call {}", call.target(cx))));
    }
    notes
}

/// Calls within a pod are not seen. What shows is a setting with a local port that is closed, and a Service that gets no call.
fn localhost_setting(container: &Container) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = *container;
    let is_silent = cx.is_thorough() && container.running_since().is_some_and(|since| cx.seconds_since(since) >= STARTING);
    let has_ended = container.exit().is_some_and(|exit| !container.has_recovered(&exit));
    (is_silent || has_ended).then_some(())?;
    let all = settings::all(cx, pod, spec);
    addresses::in_settings(&all).into_iter().filter(|(address, _)| address.is_local()).find_map(|(address, index)| {
        let port = address.port.filter(|port| ports::declared(pod).all(|own| i64::from(own.container_port) != *port))?;
        let service = traffic::uncalled(container, Some(port))?;
        let is_closed = cx.sockets(pod)?.iter().all(|socket| socket.port != port) && cx.outcomes(pod)?.gaps.is_empty();
        let is_explained = has_ended && container.log(container.exit().as_ref()).ends_with_error();
        let setting = (is_closed && !is_explained).then_some(&all[index])?;
        let finding = problem!(
            "{container} probably calls {}:{port}, as in {setting}, which is its own pod and not {service}; nothing listens there",
            address.host
        );
        let correction = supply::correction(container, setting, &address.host, service.name());
        let finding = finding.likely().remedy(format!("use the host name {}", service.name())).command(correction);
        Some(Finding { called: Some(service.reference()), ..finding })
    })
}

/// Whether `NO_PROXY` has a host, as most programs read it.
fn is_exempt(exemptions: &str, host: &str) -> bool {
    let mut entries = exemptions.split(',').map(|entry| entry.trim().trim_start_matches(['*', '.']));
    let covers = |entry: &str| {
        let name = entry.split(':').next().unwrap_or_default();
        host == name || host.ends_with(&format!(".{name}"))
    };
    exemptions.trim() == "*" || entries.any(covers)
}

/// Calls to a Service that go to the proxy of `HTTP_PROXY` instead.
fn http_proxy(container: &Container) -> Option<Finding> {
    let Container { cx, pod, spec, .. } = *container;
    let is_named = |setting: &Setting, names: &[&str]| names.contains(&setting.name.to_ascii_lowercase().as_str());
    let is_proxy = |setting: &Setting| is_named(setting, &["http_proxy", "https_proxy", "all_proxy"]);
    let variables = settings::variables(cx, pod, spec);
    let proxy = variables.iter().find(|setting| is_proxy(setting) && !setting.text().is_empty())?;
    let exemptions = Vec::from_iter(variables.iter().filter(|setting| is_named(setting, &["no_proxy"])).map(Setting::text));
    let all = settings::all(cx, pod, spec);
    let (host, service) = addresses::in_settings(&all).into_iter().find_map(|(address, index)| {
        let setting = &all[index];
        let is_url = ["http", "https"].iter().any(|scheme| setting.text().contains(&format!("{scheme}://{}", address.host)));
        let (namespace, name) = addresses::service(cx, &address.host, pod.namespace())?;
        let service = cx.get("Service", namespace, name).filter(|service| !calls::reaches(cx, pod, service))?;
        let is_proxied = is_url && !is_proxy(setting) && !exemptions.iter().any(|list| is_exempt(list, &address.host));
        is_proxied.then_some((address.host, service))
    })?;
    let cause = format!("{} is set, and NO_PROXY lacks {host}, so its calls to {service} go to that proxy", proxy.name);
    let targets = addresses::in_text(proxy.text());
    let seen = calls::of(cx, pod);
    let uses_proxy = seen.iter().any(|call| targets.iter().any(|target| target.host.split('.').next() == Some(&call.word(cx))));
    let finding = match Trouble::of(container) {
        Some(trouble) if uses_proxy || seen.is_empty() => {
            let finding = problem!("{}, probably because {cause}{}", trouble.symptom, Trouble::clause(container));
            trouble.explained(container, finding.likely())
        }
        // A proxy may well reach the Service. Then the Service gets calls from there.
        _ => {
            let is_cut_off = uses_proxy && !calls::others_reach(cx, pod, service);
            problem!("in {container}, {cause}").lowered(!is_cut_off, Severity::Note)
        }
    };
    let remedy = format!("add {host} and {} to NO_PROXY", cx.service_suffix());
    Some(Finding { called: Some(service.reference()), ..finding.remedy(remedy) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exemption_covers_a_host_and_what_is_below_it() {
        for list in ["*", "a,stock.shop", " .shop", "*.shop", "shop", "stock.shop:8080"] {
            assert!(is_exempt(list, "stock.shop"), "{list}");
        }
        for list in ["", "localhost,127.0.0.1", "stock", "hop", ".svc.cluster.local"] {
            assert!(!is_exempt(list, "stock.shop"), "{list}");
        }
    }
}
