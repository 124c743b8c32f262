//! Metrics of the API server, under the names that Kubernetes' dashboards know. Requests count alike by REST and by gRPC.

pub mod labels;
#[cfg(test)]
mod tests;
pub mod timing;

use std::collections::{BTreeMap, HashMap};
use std::fmt;

use balsa_process::lock::Mutex;
use balsa_process::metrics::Figures;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;

use labels::Labels;
use timing::Took;

/// The usual recording rules name 1, 5 and 30 seconds.
const BUCKETS: [f64; 12] = [0.005, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0];
/// With fewer sets of labels than this, those of deleted resources stay.
const FEW: usize = 512;

/// The requests with one set of labels.
#[derive(Debug, Clone)]
struct Series {
    by_code: BTreeMap<u16, u64>,
    durations: Histogram,
    sli_durations: Histogram,
}

impl Default for Series {
    fn default() -> Self {
        Self { by_code: BTreeMap::new(), durations: Histogram::new(BUCKETS), sli_durations: Histogram::new(BUCKETS) }
    }
}

#[derive(Default)]
struct Requests {
    series: HashMap<Labels, Series>,
    /// How many series were left when those of deleted resources were last dropped.
    kept: usize,
}

/// What has been counted.
#[derive(Default)]
pub struct Metrics(Mutex<Requests>);

impl Metrics {
    /// Counts a request. Whenever the series have doubled, those are dropped whose resource is no longer served.
    pub fn request(&self, labels: Labels, code: u16, took: Took, is_served: impl Fn(&Labels) -> bool) {
        let requests = &mut *self.0.lock();
        let series = requests.series.entry(labels).or_default();
        *series.by_code.entry(code).or_default() += 1;
        series.durations.observe(took.whole.as_secs_f64());
        series.sli_durations.observe(took.own.as_secs_f64());
        if requests.series.len() >= FEW.max(2 * requests.kept) {
            requests.series.retain(|labels, _| is_served(labels));
            requests.kept = requests.series.len();
        }
    }

    /// All metrics as text. `seats`: of each priority level.
    pub fn text(&self, seats: Vec<(String, u32)>) -> String {
        let requests = self.0.lock().series.iter().map(|(labels, series)| (labels.clone(), series.clone())).collect();
        let mut registry = Registry::default();
        registry.register_collector(Box::new(Scrape { requests, seats }));
        registry.register_collector(Box::new(Figures));
        balsa_process::panic::register(&mut registry);
        balsa_process::metrics::text(&registry)
    }
}

/// A copy, so that no request waits while the text is written.
#[derive(Debug)]
struct Scrape {
    requests: BTreeMap<Labels, Series>,
    seats: Vec<(String, u32)>,
}

impl Scrape {
    fn histograms(
        &self,
        encoder: &mut DescriptorEncoder<'_>,
        name: &str,
        help: &str,
        of: fn(&Series) -> &Histogram,
    ) -> fmt::Result {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Histogram)?;
        self.requests.iter().try_for_each(|(labels, series)| of(series).encode(family.encode_family(labels)?))
    }
}

impl Collector for Scrape {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut family =
            encoder.encode_descriptor("apiserver_request", "Requests that were answered.", None, MetricType::Counter)?;
        for (labels, series) in &self.requests {
            for (code, count) in &series.by_code {
                ConstCounter::new(*count).encode(family.encode_family(&([("code", *code)], labels.clone()))?)?;
            }
        }
        let help = "Request latency until the response headers.";
        self.histograms(&mut encoder, "apiserver_request_duration_seconds", help, |series| &series.durations)?;
        let help = "Request latency without the time in flow control's queues and in webhooks.";
        self.histograms(&mut encoder, "apiserver_request_sli_duration_seconds", help, |series| &series.sli_durations)?;
        let name = "apiserver_flowcontrol_nominal_limit_seats";
        let mut family = encoder.encode_descriptor(name, "Seats of each priority level.", None, MetricType::Gauge)?;
        for (level, seats) in &self.seats {
            ConstGauge::new(i64::from(*seats)).encode(family.encode_family(&[("priority_level", level.as_str())])?)?;
        }
        Ok(())
    }
}
