//! What happened on the wire, from the counters of the node agents and the proxy.
//!
//! | what | where |
//! |---|---|
//! | whether something keeps failing | `series.rs` |
//! | a pod's counters as calls, one for each destination | `calls.rs`, with `names.rs` for search domains |
//! | why a lookup or a connection fails, and how much that matters | `lookups.rs`, `connections.rs` |
//! | whether a server with errors still serves | `serving.rs` |
//! | the last hop of `--from` | `seen.rs` |

pub mod calls;
mod connections;
mod lookups;
mod names;
pub mod seen;
pub mod series;
pub mod serving;

use super::container::{Container, Role};
use super::engine::Context;
use super::finding::Finding;
use super::settings;
use crate::object::Object;
use calls::{Call, Destination};
pub use lookups::uncalled;

/// The name of the built-in proxy in `kube-system`.
pub const PROXY: &str = "balsa-ingress";

/// How much it matters that a call keeps failing. The most serious first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Weight {
    /// It is meant for something in the cluster.
    Own,
    /// It matters only if the container is in trouble.
    Unclear,
    /// An optional lookup, or a denial that a policy intends.
    Intended,
}

/// Why a call fails.
pub struct Cause {
    /// Without an effect: the caller adds that.
    pub finding: Finding,
    pub weight: Weight,
}

/// Whether the name of a host or a setting is that of something which programs do without.
fn is_optional(name: &str) -> bool {
    pattern!(
        EXTRA = r"jaeger|zipkin|otel|otlp|trac(e|ing)|telemetry|metrics|statsd|datadog|dd.agent|sentry|analytics|\bapm\b",
        r"metadata|instance-data|^169\.254\.169\.254|wpad|optional|pushgateway|update"
    );
    EXTRA.is_match(&name.to_ascii_lowercase())
}

/// `None` if what was in the way is gone.
pub fn cause(container: &Container, call: &Call) -> Option<Cause> {
    match &call.destination {
        Destination::Name { name, is_absolute } => lookups::cause(container, name, *is_absolute),
        Destination::Address { to, is_udp } => connections::cause(container, call, *to, *is_udp),
    }
}

/// The container that has probably made a call: the counters know only the pod.
pub fn caller<'a, 'c>(containers: &'a [Container<'c>], call: &Call) -> Option<&'a Container<'c>> {
    let has_run = |one: &&Container| {
        let last_us = call.series.failed.last_us();
        one.running_since().is_some_and(|since| since <= last_us) || one.exit().is_some_and(|exit| exit.started_us <= last_us)
    };
    let mentions = |one: &Container| {
        let word = call.word(one.cx);
        settings::all(one.cx, one.pod, one.spec).iter().any(|setting| setting.text().to_lowercase().contains(&word))
    };
    containers.iter().filter(has_run).min_by_key(|one| (!mentions(one), one.is_ready(), one.role == Role::Sidecar))
}

/// Whether calls of a ready container keep failing, and all of them as intended. Then its network errors prove no problem.
pub fn fails_as_intended(container: &Container) -> bool {
    let all = calls::of(container.cx, container.pod);
    let mut failing = all.iter().filter(|call| call.keeps_failing(container.cx)).peekable();
    failing.peek().is_some() && failing.all(|call| cause(container, call).is_some_and(|cause| cause.weight == Weight::Intended))
}

/// Whether a ready container says of each failed call that it goes on without it.
pub fn tolerates_failures(container: &Container) -> bool {
    let is_tolerated = |calls: crate::log::Errors| calls.lines.iter().all(|line| crate::upstream::is_tolerated(line));
    container.is_ready() && container.log(None).failed_calls().is_some_and(is_tolerated)
}

/// The pods of the built-in proxy.
pub fn proxies<'c>(cx: &'c Context) -> Vec<&'c Object> {
    cx.labelled("Pod", "kube-system", &[("app".to_owned(), PROXY.to_owned())].into())
}
