//! Why a probe fails.

use serde_json::Value;

use super::container::Container;
use super::ports::{self, Closed};
use crate::object::Fields as _;
use crate::upstream;
use crate::words::{clipped, listed, message, named};

pub struct Failure {
    /// Begins with the probe: `readiness probe checks port 80, and …`.
    pub text: String,
    pub remedies: Vec<String>,
    /// Nothing speaks against a program that is still starting.
    pub may_be_slow: bool,
}

/// Seconds from a container's start until a probe that always fails has its effect.
pub fn patience(probe: &Value) -> i64 {
    probe.number("initialDelaySeconds") + probe.number("failureThreshold") * probe.number("periodSeconds")
}

/// The result of the last failed probe of a kind: `liveness`, `readiness` or `startup`.
pub fn last_result<'a>(container: &Container<'a>, kind: &str) -> Option<&'a str> {
    container.event("Unhealthy", |_, said| upstream::probe_result(said, kind))
}

pub fn failure(container: &Container, kind: &str) -> Failure {
    let probe = &container.spec[format!("{kind}Probe")];
    let result = last_result(container, kind).unwrap_or_default();
    let handler = ["httpGet", "tcpSocket", "grpc"].into_iter().map(|name| &probe[name]).find(|handler| handler.is_object());
    let failure = |text: String, remedy: String, may_be_slow| Failure {
        text: format!("{kind} probe {text}"),
        remedies: vec![remedy],
        may_be_slow,
    };
    let fails = if kind == "readiness" || container.status.number("restartCount") == 0 { "fails" } else { "failed" };
    let check = match handler {
        Some(handler) if probe["httpGet"].is_object() => {
            let scheme = if handler["scheme"] == "HTTPS" { "HTTPS " } else { "" };
            format!("{scheme}GET {} on port {}", handler["path"].as_str().unwrap_or("/"), handler.scalar("port"))
        }
        Some(handler) => format!("port {}", handler.scalar("port")),
        None => format!("`{}`", clipped(&probe.texts("exec.command").join(" "), 80)),
    };
    if let Some(handler) = handler.filter(|handler| handler["host"].is_null()) {
        let Some(port) = container.port(&handler["port"]) else {
            let names = listed(container.spec.list("ports").iter().filter_map(|port| port["name"].as_str()));
            let only = if names.is_empty() { names } else { format!(", only {names}") };
            let text = format!("uses the port name {}, and the container has no port of that name{only}", handler.scalar("port"));
            return failure(text, "use the name or the number of one of the container's ports".to_owned(), false);
        };
        let sockets = container.running_since().and_then(|_| container.cx.sockets(container.pod));
        let declared: Vec<i64> = container.spec.list("ports").iter().map(|port| port.number("containerPort")).collect();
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
        let text = format!("({check}) timed out after {} s (timeoutSeconds)", probe.number("timeoutSeconds"));
        return failure(text, "raise timeoutSeconds, or make the check quicker".to_owned(), false);
    }
    failure(format!("({check}) {fails}{said}"), "correct the probe, or what it checks".to_owned(), false)
}
