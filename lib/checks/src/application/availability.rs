//! Success rate, outages and latency of requests that were sent at an even rate.

use serde::{Deserialize, Serialize};

use crate::record::Micros;
use crate::{Checked, Operation, Problem, seconds};

/// One request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    pub at: Micros,
    pub took: Micros,
    pub error: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Limits {
    /// The least share of requests that succeed, in millionths.
    pub success: Option<u32>,
    pub outage: Option<Micros>,
    /// Of the 99th percentile of the successful requests.
    pub latency: Option<Micros>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    pub requests: usize,
    pub failed: usize,
    /// The longest time in which every request failed: from the first of them to the next that succeeded.
    pub longest_outage: Micros,
    pub median_latency: Micros,
    pub p99_latency: Micros,
}

impl std::fmt::Display for Summary {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { requests, failed, .. } = self;
        let (outage, [median, p99]) = (seconds(self.longest_outage), [self.median_latency, self.p99_latency].map(millis));
        write!(f, "{failed} of {requests} requests failed, longest outage {outage}, latency {median} (median) and {p99} (p99)")
    }
}

fn millis(time: Micros) -> String {
    format!("{} ms", time.div_ceil(1000))
}

/// The longest run of failed requests, and the time until which it lasted.
fn longest_outage(samples: &[Sample]) -> Option<(&[Sample], Micros)> {
    let mut seen = 0;
    let outages = samples.chunk_by(|a, b| a.error.is_some() == b.error.is_some()).filter_map(|run| {
        seen += run.len();
        let last = run.last().filter(|last| last.error.is_some())?;
        Some((run, samples.get(seen).map_or(last.at + last.took, |next| next.at)))
    });
    outages.max_by_key(|(run, end)| end - run[0].at)
}

/// `samples` are in the order of `at`.
pub fn summary(samples: &[Sample]) -> Summary {
    let mut latencies: Vec<Micros> = samples.iter().filter(|sample| sample.error.is_none()).map(|sample| sample.took).collect();
    latencies.sort_unstable();
    let percentile =
        |percent: usize| latencies.get((latencies.len() * percent).div_ceil(100).saturating_sub(1)).copied().unwrap_or(0);
    Summary {
        requests: samples.len(),
        failed: samples.len() - latencies.len(),
        longest_outage: longest_outage(samples).map_or(0, |(run, end)| end - run[0].at),
        median_latency: percentile(50),
        p99_latency: percentile(99),
    }
}

/// `lane` names the client in a counterexample.
pub fn check(samples: &[Sample], limits: Limits, lane: &str) -> Checked {
    let Summary { requests, failed, longest_outage: outage, p99_latency, .. } = summary(samples);
    if requests == 0 {
        return Err(Problem::Undecided("no request was sent".to_owned()));
    }
    let operation = |sample: &Sample| {
        let text = sample.error.clone().unwrap_or_else(|| format!("answered in {}", millis(sample.took)));
        Operation { lane: lane.to_owned(), text, from: sample.at, to: sample.at + sample.took }
    };
    let (mut reasons, succeeded) = (Vec::new(), (requests - failed) as u64);
    if let Some(least) = limits.success.filter(|least| succeeded * 1_000_000 < u64::from(*least) * requests as u64) {
        let (share, least) = ((succeeded * 10_000 / requests as u64) as f64 / 100.0, f64::from(least) / 1e4);
        reasons.push(format!("{failed} of {requests} requests failed: {share}% succeeded, and {least}% must"));
    }
    if let Some(limit) = limits.outage.filter(|limit| outage > *limit) {
        reasons.push(format!("every request failed for {}, and the limit is {}", seconds(outage), seconds(limit)));
    }
    let is_outage = limits.outage.is_some_and(|limit| outage > limit);
    let ends = longest_outage(samples).filter(|_| !reasons.is_empty());
    let mut shown: Vec<&Sample> = ends.into_iter().flat_map(|(run, _)| run.iter().take(1).chain(run[1..].last())).collect();
    if let Some(limit) = limits.latency.filter(|limit| p99_latency > *limit) {
        reasons.push(format!("the 99th percentile of latency is {}, and the limit is {}", millis(p99_latency), millis(limit)));
        shown.extend(samples.iter().filter(|sample| sample.error.is_none()).max_by_key(|sample| sample.took));
    }
    let Some(first) = shown.first() else { return Ok(()) };
    let problem = Problem::violated(reasons.join("; "), shown.iter().copied().map(operation));
    // A rate or a percentile has no single moment.
    Err(if is_outage { problem.since(first.at + first.took) } else { problem })
}
