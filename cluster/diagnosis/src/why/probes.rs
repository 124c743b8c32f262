//! Why a probe fails.

use balsa_outcomes::Outcome;
use k8s_openapi::api::core::v1;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::container::Container;
use super::ports::{self, Closed};
use crate::upstream;
use crate::words::{clipped, listed, message, named, scalar};

pub struct Failure {
    /// Begins with the probe: `readiness probe checks port 80, and …`.
    pub text: String,
    pub remedies: Vec<String>,
    /// Nothing speaks against a program that is still starting.
    pub may_be_slow: bool,
}

/// Seconds from a container's start until a probe that always fails has its effect.
pub fn patience(probe: &v1::Probe) -> i64 {
    number!(probe.initial_delay_seconds) + number!(probe.failure_threshold) * number!(probe.period_seconds)
}

/// The result of the last failed probe of a kind: `liveness`, `readiness` or `startup`.
pub fn last_result<'a>(container: &Container<'a>, kind: &str) -> Option<&'a str> {
    container.event("Unhealthy", |_, said| upstream::probe_result(said, kind))
}

/// Where the last response to a probe of a kind has sent it.
fn redirect<'a>(container: &Container<'a>, kind: &str) -> Option<&'a str> {
    let all = container.cx.outcomes(container.pod)?.counters.iter().filter_map(|(outcome, counter)| match outcome {
        Outcome::Probe(probe) if probe.container == container.name() && probe.kind == kind => Some((probe, counter.last_ms)),
        _ => None,
    });
    all.max_by_key(|(_, last_ms)| *last_ms)?.0.redirect.as_deref()
}

pub fn failure(container: &Container, kind: &str) -> Failure {
    let probe = container.probe(kind);
    let result = last_result(container, kind).unwrap_or_default();
    let grpc_port = get!(probe.grpc.port).copied().map(IntOrString::Int);
    let port = get!(probe.http_get.port).or_else(|| get!(probe.tcp_socket.port)).or(grpc_port.as_ref());
    let written = scalar(port);
    let failure = |text: String, remedy: String, may_be_slow| Failure {
        text: format!("{kind} probe {text}"),
        remedies: vec![remedy],
        may_be_slow,
    };
    let fails = if kind == "readiness" || container.status.restart_count == 0 { "fails" } else { "failed" };
    let check = match get!(probe.http_get) {
        Some(http) => {
            let scheme = if text!(http.scheme) == "HTTPS" { "HTTPS " } else { "" };
            format!("{scheme}GET {} on port {written}", http.path.as_deref().unwrap_or("/"))
        }
        None if port.is_some() => format!("port {written}"),
        None => format!("`{}`", clipped(&texts!(probe.exec.command).join(" "), 80)),
    };
    if let Some(to) = redirect(container, kind).filter(|_| !result.is_empty()) {
        let text = format!("({check}) is redirected to {}, and {fails} there: {}", clipped(to, 80), message(result));
        return failure(text, "probe a path that is not redirected, or exempt this one from the redirect".to_owned(), false);
    }
    if let Some(port) = port.filter(|_| get!(probe.http_get.host).is_none() && get!(probe.tcp_socket.host).is_none()) {
        let Some(port) = ports::resolve(port, list!(container.spec.ports).iter()) else {
            let names = listed(list!(container.spec.ports).iter().filter_map(|port| get!(port.name)));
            let only = if names.is_empty() { names } else { format!(", only {names}") };
            let text = format!("uses the port name {written}, and the container has no port of that name{only}");
            return failure(text, "use the name or the number of one of the container's ports".to_owned(), false);
        };
        let sockets = container.running_since().and_then(|_| container.cx.sockets(container.pod));
        let declared: Vec<i64> = list!(container.spec.ports).iter().map(|port| i64::from(port.container_port)).collect();
        match sockets
            .map(|sockets| ports::closed(sockets, "TCP", port))
            .filter(|_| result.is_empty() || upstream::is_refused(result))
        {
            Some(Some(closed)) if !matches!(&closed, Closed::Others(others) if others.is_empty()) => {
                let may_be_slow = matches!(closed, Closed::Others(_)) && declared.contains(&port);
                let text = format!("checks port {port}, and the pod {}", closed.text(port));
                return failure(text, closed.remedy(port, "the probe's port"), may_be_slow);
            }
            _ if upstream::is_refused(result) && !declared.is_empty() && !declared.contains(&port) => {
                let text = format!(
                    "checks port {port}, where the connection is refused; the container declares {}",
                    named("port", &declared)
                );
                return failure(text, "correct the probe's port".to_owned(), false);
            }
            _ if upstream::is_refused(result) => {
                let idle = if sockets.is_some_and(<[_]>::is_empty) { "; the pod is not listening on any port" } else { "" };
                let text = format!("({check}) {fails} with connection refused{idle}");
                return failure(text, format!("check that the program listens on port {port}, and not only on 127.0.0.1"), true);
            }
            _ => {}
        }
    }
    let said = if result.is_empty() { String::new() } else { format!(": {}", message(result)) };
    if upstream::is_timeout(result) {
        let text = format!("({check}) timed out after {} s (timeoutSeconds)", number!(probe.timeout_seconds));
        return failure(text, "raise timeoutSeconds, or make the check quicker".to_owned(), false);
    }
    if matches!(upstream::refusal_status(result), Some(401 | 403)) && list!(probe.http_get.http_headers).is_empty() {
        let text = format!("({check}) {fails}{said}; that path needs a login, and a probe sends none");
        return failure(text, "probe a path without a login, or use tcpSocket".to_owned(), false);
    }
    failure(format!("({check}) {fails}{said}"), "correct the probe, or what it checks".to_owned(), false)
}
