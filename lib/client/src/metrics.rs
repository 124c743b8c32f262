//! Counts and times the requests of a client, under client-go's names and with the methods and codes of the REST API.

use std::time::Instant;

use balsa_process::metrics::seconds;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use crate::error::Error;

/// The code of a request that got no answer.
const NO_ANSWER: &str = "<error>";

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Answered {
    code: String,
    host: String,
    method: &'static str,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Sent {
    host: String,
    verb: &'static str,
}

/// Every attempt counts; a watch counts when it has started.
pub(crate) struct Metrics {
    requests: Family<Answered, Counter>,
    durations: Family<Sent, Histogram>,
}

impl Default for Metrics {
    fn default() -> Self {
        Self { requests: Family::default(), durations: Family::new_with_constructor(seconds) }
    }
}

impl Metrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        registry.register("rest_client_requests", "Requests sent to the API server", self.requests.clone());
        registry.register("rest_client_request_duration_seconds", "Time until the API server's answer", self.durations.clone());
    }

    /// A request that is sent to `url` now.
    pub(crate) fn attempt(&self, method: &'static str, url: &str) -> Attempt<'_> {
        let host = url.split_once("://").map_or(url, |(_, host)| host).to_owned();
        Attempt { metrics: self, method, host, since: Instant::now(), code: None }
    }
}

/// Counted when it is dropped, so also when the caller stops waiting.
pub(crate) struct Attempt<'a> {
    metrics: &'a Metrics,
    method: &'static str,
    host: String,
    since: Instant,
    code: Option<u16>,
}

impl Attempt<'_> {
    pub(crate) fn end(mut self, failure: Option<&Error>) {
        self.code = match failure {
            None => Some(200),
            Some(Error::Api(error)) => Some(error.code),
            Some(Error::Unavailable(_) | Error::Decode(_)) => None,
        };
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let code = self.code.map_or_else(|| NO_ANSWER.to_owned(), |code| code.to_string());
        self.metrics.requests.get_or_create(&Answered { code, host: self.host.to_owned(), method: self.method }).inc();
        let sent = Sent { host: std::mem::take(&mut self.host), verb: self.method };
        self.metrics.durations.get_or_create(&sent).observe(self.since.elapsed().as_secs_f64());
    }
}

#[cfg(test)]
mod tests {
    use balsa_api::status::ApiError;

    use super::*;

    #[test]
    fn attempts_are_counted_by_their_answer() {
        let (metrics, mut registry) = (Metrics::default(), Registry::default());
        metrics.register(&mut registry);
        let attempt = || metrics.attempt("GET", "https://a:6444");
        attempt().end(None);
        attempt().end(Some(&Error::Api(ApiError::no_such_path())));
        drop(attempt());
        let text = balsa_process::metrics::text(&registry);
        for code in ["200", "404", "<error>"] {
            let line = format!("rest_client_requests_total{{code=\"{code}\",host=\"a:6444\",method=\"GET\"}} 1\n");
            assert!(text.contains(&line), "{text}");
        }
        assert!(text.contains("rest_client_request_duration_seconds_count{host=\"a:6444\",verb=\"GET\"} 3\n"), "{text}");
    }
}
