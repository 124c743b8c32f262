//! What the metrics of several services share: the process's own figures, histograms of durations, and the text format.

mod figures;

use std::time::Instant;

use prometheus_client::encoding::text::encode_registry;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

pub use figures::Figures;
pub(crate) use figures::bytes as status_bytes;

/// The media type of [`text`].
pub const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";

/// A histogram of seconds, for work that takes between milliseconds and minutes.
pub fn seconds() -> Histogram {
    Histogram::new([0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0, 120.0, 600.0])
}

/// Durations by the label `operation_type`. Clones share them.
#[derive(Debug, Clone)]
pub struct Durations(Family<[(&'static str, &'static str); 1], Histogram>);

impl Default for Durations {
    fn default() -> Self {
        Self(Family::new_with_constructor(seconds))
    }
}

impl Durations {
    /// Times an operation until the result is dropped.
    pub fn start(&self, operation: &'static str) -> Timer {
        Timer::start(self.0.get_or_create_owned(&[("operation_type", operation)]))
    }

    /// Shows them in `registry`.
    pub fn register(&self, registry: &mut Registry, name: &str, help: &str) {
        registry.register(name, help, self.0.clone());
    }
}

/// Adds its lifetime to a histogram.
#[must_use]
pub struct Timer {
    histogram: Histogram,
    since: Instant,
}

impl Timer {
    /// From now.
    pub fn start(histogram: Histogram) -> Self {
        Self { histogram, since: Instant::now() }
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        self.histogram.observe(self.since.elapsed().as_secs_f64());
    }
}

/// A registry in Prometheus' text format, which Kubernetes serves. The library writes OpenMetrics, where the name of a
/// counter's family lacks the `_total` of its samples.
pub fn text(registry: &Registry) -> String {
    let mut open_metrics = String::new();
    if let Err(error) = encode_registry(&mut open_metrics, registry) {
        return format!("# {error}\n");
    }
    let mut text = String::with_capacity(open_metrics.len());
    let mut lines = open_metrics.split_inclusive('\n').peekable();
    while let Some(line) = lines.next() {
        match lines.peek().copied().and_then(|next| next.strip_prefix("# TYPE ")?.strip_suffix(" counter\n")) {
            Some(name) => {
                let head = [line].into_iter().chain(lines.next());
                text.extend(head.map(|line| line.replacen(&format!(" {name} "), &format!(" {name}_total "), 1)));
            }
            None => text.push_str(line),
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use prometheus_client::metrics::counter::Counter;

    use super::*;

    #[test]
    fn a_family_has_the_name_of_its_samples() {
        let (mut registry, durations) = (Registry::default(), Durations::default());
        registry.register("calls", "Counts calls made", Counter::<u64>::default());
        durations.register(&mut registry, "call_seconds", "Times");
        drop(durations.start("get"));
        let text = text(&registry);
        assert!(text.starts_with("# HELP calls_total Counts calls made.\n# TYPE calls_total counter\ncalls_total 0\n"), "{text}");
        assert!(text.contains("# TYPE call_seconds histogram\n"), "{text}");
        assert!(text.contains("call_seconds_count{operation_type=\"get\"} 1\n"), "{text}");
    }
}
