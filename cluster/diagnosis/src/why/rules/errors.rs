//! Containers that are ready, and log errors.

use super::{POD, configuration, permission, responses};
use crate::log::Errors;
use crate::object::Object;
use crate::upstream::{self, is_at_connection_limit};
use crate::why::container::{Container, Role};
use crate::why::engine::{Check, Rule, rule};
use crate::why::finding::{Finding, Severity};
use crate::why::trouble::{STARTING, Trouble, owned};
use crate::why::{change, dependency, pods, traffic};

pub const CALLS: Rule = rule("calls-fail", POD, "", Check::Container(calls_fail));
pub const REPEATED: Rule = rule("logs-errors", POD, "errors in the last log lines", Check::Container(logs_errors));

/// Workloads that are examined as clients of a server.
const CLIENTS: usize = 20;

pub fn ready_since(container: &Container) -> Option<i64> {
    container.running_since().filter(|_| container.is_ready() && container.role != Role::Init && !container.pod.is_terminating())
}

/// A failed call that the program says it does without. "Skipped" alone may be about its real work.
fn is_optional_call(line: &str) -> bool {
    pattern!(EXTRA = r"telemetry|tracing|metrics|analytics|update check|optional|continuing without");
    upstream::is_network_error(line) && upstream::is_tolerated(line) && EXTRA.is_match(&line.to_ascii_lowercase())
}

/// An error that a working program prints too: a server's answer that it has no such page, or a message that it only passes on.
fn is_inconclusive(line: &str) -> bool {
    pattern!(INCONCLUSIVE = r"\b404:? not found|returned error: 404|^(forwarded|relayed) ");
    INCONCLUSIVE.is_match(&line.to_ascii_lowercase())
}

fn calls_fail(container: &Container) -> Option<Finding> {
    let since = ready_since(container)?;
    let log = container.log(None);
    let calls = log.failed_calls()?;
    // A server calls only when it is called, so its errors may be far apart.
    let is_after_start = |last_us: i64| last_us - since > STARTING * 1_000_000;
    let has_failed_in_service = is_after_start(calls.last_us) && (calls.times > 1 || calls.is_severe);
    let has_gone_on = container.spec.readiness_probe.is_some() || calls.lines.iter().any(|line| upstream::is_tolerated(line));
    // Many programs log a failed call once, and then only its consequences.
    let is_stuck = calls.is_last || log.has_only_complaints_after(calls.last_us);
    let is_needed = !calls.lines.iter().all(|line| is_optional_call(line));
    let is_failing = is_needed && (calls.is_ongoing || is_stuck && !has_gone_on || has_failed_in_service);
    let symptom = format!("{container} {} network errors", if is_failing { "logs" } else { "has logged" });
    let finding = dependency::obstacle(container, &symptom, &log, &owned(calls.lines))?;
    let is_new = container.cx.seconds_since(since) < STARTING / 3;
    let is_failing = is_failing && !traffic::fails_as_intended(container);
    Some(finding.lowered(is_new, Severity::InProgress).lowered(!is_failing, Severity::Note))
}

/// The finding of a client with a login that this server rejects.
fn rejected_client(server: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = *server;
    let others = Vec::from_iter(cx.list("Pod", pod.namespace()).iter().filter(|other| other.uid() != pod.uid()));
    let is_rejected = |client: &Container| {
        let is_client = |trouble: Trouble| dependency::servers(client, &trouble.lines).iter().any(|one| one.uid() == pod.uid());
        configuration::login_rejected(client).is_some() && Trouble::of(client).is_some_and(is_client)
    };
    let mut clients = pods::groups(cx, &others).into_iter().take(CLIENTS).map(|group| group[0]);
    cx.obstacles(clients.find(|client| Container::all(cx, client).iter().any(is_rejected))?).into_iter().next()
}

/// An error that is not repeated does not show whether the program works.
fn last_error(container: &Container) -> Option<Finding> {
    let log = container.log(None);
    let errors = log.errors().filter(|errors| errors.is_last && container.cx.is_thorough())?;
    let error = errors.lines.first().filter(|line| upstream::forbidden(line).is_none())?;
    Some(note!("the last message of {container}, {} ago, is the error {}", container.cx.age(errors.last_us), log.quote(error)))
}

fn logs_errors(container: &Container) -> Option<Finding> {
    let cx = container.cx;
    ready_since(container)?;
    let Some(trouble) = Trouble::of(container).filter(|trouble| trouble.exit.is_none()) else { return last_error(container) };
    let Trouble { symptom, lines, log, .. } = &trouble;
    let error = lines.first()?;
    if lines.iter().filter_map(|line| upstream::forbidden(line)).any(|asked| permission::is_granted(cx, &asked)) {
        return None;
    }
    if upstream::is_refused_login(error)
        && let Some(finding) = rejected_client(container)
    {
        return Some(dependency::caused(finding, &format!("{container} rejects logins"), log, None));
    }
    let is_call = is_at_connection_limit(error) || upstream::is_network_error(error) || upstream::is_server_error(error);
    let is_refusal = upstream::refusal_status(error).is_some();
    let mut servers = if is_call || is_refusal { dependency::servers(container, lines) } else { Vec::new() };
    if servers.is_empty() && (is_refusal || upstream::is_server_error(error)) {
        servers = traffic::calls::servers(cx, container.pod);
    }
    if let Some(finding) =
        servers.iter().filter(|_| !is_at_connection_limit(error)).flat_map(|server| cx.obstacles(server)).next()
    {
        return Some(dependency::caused(finding, symptom, log, Some(error)));
    }
    let Errors { last_us, is_rare, .. } = log.errors()?;
    // A server takes a moment to listen, and nodes to route to it.
    let has_come_up = |server: &&Object| server.condition("Ready").changed_us.is_some_and(|at| at + 10_000_000 > last_us);
    let may_be_usual = lines.iter().all(|line| is_inconclusive(line)) && change::before_failure_of(cx, container.pod).is_none();
    let is_intended = lines.iter().all(|line| upstream::is_network_error(line)) && traffic::fails_as_intended(container);
    let is_minor = is_rare || is_intended || lines.iter().all(|line| is_optional_call(line));
    let is_settling = servers.iter().any(has_come_up);
    if !is_minor
        && !is_settling
        && let Some(finding) = responses::changed_server(container, &trouble)
    {
        return Some(finding);
    }
    let finding = match servers[..] {
        [server] if is_at_connection_limit(error) => {
            problem!("{symptom}, because all connections that {server} allows are in use; the error is {}", log.quote(error))
                .remedy("make the clients close or pool their connections, or raise the server's limit")
        }
        [server] if upstream::is_timeout(error) && !upstream::is_failed_lookup(error) => {
            let reason = format!("{server} answers too slowly: it is ready, and nothing was found that blocks the call");
            problem!("{symptom}, probably because {reason}; the error is {}", log.quote(error))
                .likely()
                .blaming(Some(cx.workload(server)))
                .remedy(format!("find what delays {}, or raise the client's timeout", cx.workload(server)))
        }
        [server] if upstream::is_server_error(error) => {
            problem!("{symptom} for its calls to {server}: {}", log.quote(error)).blaming(Some(cx.workload(server)))
        }
        [server] if is_refusal => {
            let finding = problem!("{symptom} for its calls to {server}: {}", log.quote(error));
            Finding { called: Some(server.reference()), ..finding }
        }
        _ => problem!("{symptom}: {}", log.quote(error)),
    };
    let origin = log.origin_of(error).map(|line| format!("; the errors began with {}", crate::log::quote(line)));
    let finding = Finding { cause: finding.cause.clone() + &origin.unwrap_or_default(), ..finding };
    let finding = finding
        .evidence([format!("the last one was {} ago", cx.age(last_us))])
        .evidence(dependency::sources(container, lines))
        .remedy(format!("fix the error above; {}", container.log_hint(false)))
        .lowered(is_minor || may_be_usual, Severity::Note);
    Some(trouble.explained(container, finding).lowered(is_settling, Severity::InProgress))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_pages_and_forwarded_errors_prove_no_failure() {
        assert!(is_inconclusive("wget: server returned error: HTTP/1.1 404 Not Found"));
        assert!(is_inconclusive("forwarded from a: ERROR connection refused"));
        assert!(!is_inconclusive("wget: server returned error: HTTP/1.1 403 Forbidden"));
        assert!(!is_inconclusive("ERROR the request was not forwarded to port 404"));
    }
}
