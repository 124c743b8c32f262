//! Whether a server that logs errors still serves its requests, by its access log, the proxy, or the logs of its clients.

use balsa_outcomes::{Counter, Outcome, Request};

use super::calls;
use crate::facts::has_labels;
use crate::upstream;
use crate::why::callers;
use crate::why::container::Container;
use crate::why::engine::Context;

/// Responses of an access log that count, and the seconds for which those of the proxy do.
const RESPONSES: usize = 40;
const RECENT: i64 = 120;

/// Counts of responses.
#[derive(Default)]
pub struct Serving {
    succeeded: u64,
    refused: u64,
    failed: u64,
}

impl Serving {
    fn add(&mut self, status: u16, count: u64) {
        match status {
            ..400 => self.succeeded += count,
            400..500 => self.refused += count,
            _ => self.failed += count,
        }
    }

    /// Most responses are successes, and none is an error of the server.
    pub fn is_well(&self) -> bool {
        self.succeeded > 2 && self.succeeded >= self.refused && self.failed == 0
    }

    pub fn refuses_some(&self) -> bool {
        self.refused > 0
    }
}

pub fn count(counter: &Counter) -> u64 {
    counter.slots.iter().map(|(_, count)| u64::from(*count)).sum()
}

/// The responses of the built-in proxy.
pub fn proxied<'c>(cx: &'c Context) -> impl Iterator<Item = (&'c Request, &'c Counter)> {
    let reports = super::proxies(cx).into_iter().filter_map(|proxy| cx.outcomes(proxy));
    reports.flat_map(|report| &report.counters).filter_map(|(outcome, counter)| match outcome {
        Outcome::Request(request) => Some((request, counter)),
        _ => None,
    })
}

/// From the first source that has any response.
pub fn of(server: &Container) -> Serving {
    let Container { cx, pod, .. } = *server;
    let mut serving = Serving::default();
    let is_known = |serving: &Serving| serving.succeeded + serving.refused + serving.failed > 0;
    server.log(None).responses().take(RESPONSES).for_each(|(_, status)| serving.add(status, 1));
    if is_known(&serving) {
        return serving;
    }
    for (request, counter) in proxied(cx).filter(|(_, counter)| cx.seconds_since(counter.last_ms * 1000) < RECENT) {
        let name = request.service.as_deref().and_then(|name| name.split_once('/')).filter(|(own, _)| *own == pod.namespace());
        let service = name.and_then(|(namespace, name)| cx.get("Service", namespace, name));
        // The proxy's own 503 is from before the pod was ready.
        let is_of_pod = Some(counter.last_ms * 1000) > pod.condition("Ready").changed_us.map(|ready_us| ready_us + 5_000_000);
        if is_of_pod && service.is_some_and(|service| has_labels(pod.labels(), map!(service, Service.spec.selector))) {
            serving.add(request.status, count(counter));
        }
    }
    if is_known(&serving) {
        return serving;
    }
    let is_client = |other: &&_| calls::servers(cx, other).iter().any(|one| cx.workload(one).uid() == cx.workload(pod).uid());
    let clients = callers::candidates(cx, pod.namespace()).into_iter().filter(|other| other.namespace() == pod.namespace());
    for client in clients.filter(is_client).flat_map(|client| Container::all(cx, client)) {
        for (line, is_failure) in client.log(None).last_messages() {
            let is_server_error = upstream::is_server_error(line) || is_failure;
            serving.add(upstream::refusal_status(line).unwrap_or(if is_server_error { 500 } else { 200 }), 1);
        }
    }
    serving
}
