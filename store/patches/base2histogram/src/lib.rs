//! The histogram that openraft records its batch sizes in, in place of the published crate `base2histogram`.
//!
//! That crate builds 25 MiB of lookup tables in every process that creates a histogram, and openraft always creates some.
//! This one has one bucket per power of two and only the items that openraft uses. Consensus never reads the figures.

use std::marker::PhantomData;

/// Bucket `n` counts the values that have `n` significant bits.
const BUCKETS: usize = u64::BITS as usize + 1;

/// Counts values by magnitude. The parameter exists because openraft writes `Histogram::<()>`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Histogram<T = ()> {
    counts: Vec<u64>,
    parameter: PhantomData<T>,
}

impl<T> Default for Histogram<T> {
    fn default() -> Self {
        Self { counts: vec![0; BUCKETS], parameter: PhantomData }
    }
}

impl<T> Histogram<T> {
    /// An empty histogram.
    pub fn new() -> Self {
        Self::default()
    }

    /// Counts `value` once.
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Counts `value` several times.
    pub fn record_n(&mut self, value: u64, times: u64) {
        let count = &mut self.counts[(u64::BITS - value.leading_zeros()) as usize];
        *count = count.saturating_add(times);
    }

    /// Each percentile is its bucket's upper bound, so below twice the exact value; 0 without samples.
    pub fn percentile_stats(&self) -> PercentileStats {
        let samples = self.counts.iter().copied().fold(0, u64::saturating_add);
        let [p0_1, p1, p5, p10, p50, p90, p99, p99_9] =
            [1, 10, 50, 100, 500, 900, 990, 999].map(|permille| self.at_rank((u128::from(samples) * permille).div_ceil(1000)));
        PercentileStats { samples, p0_1, p1, p5, p10, p50, p90, p99, p99_9 }
    }

    fn at_rank(&self, rank: u128) -> u64 {
        let mut seen = 0;
        let reached = self.buckets().find(|(_, count)| {
            seen += u128::from(*count);
            seen >= rank
        });
        reached.map_or(0, |(bound, _)| bound)
    }

    /// Upper bound and count of each bucket in use, ascending.
    fn buckets(&self) -> impl Iterator<Item = (u64, u64)> {
        let bounds = (0..=u64::BITS).map(|bits| u64::MAX.unbounded_shr(u64::BITS - bits));
        bounds.zip(self.counts.iter().copied()).filter(|(_, count)| *count > 0)
    }
}

/// The number of samples and their percentiles, from the 0.1th to the 99.9th.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl std::fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} samples, p50 {}, p90 {}, p99 {}", self.samples, self.p50, self.p90, self.p99)
    }
}

/// Named histograms as text.
#[derive(Debug, Clone, Default)]
pub struct AsciiChart(String);

impl AsciiChart {
    /// An empty chart.
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends a histogram.
    pub fn add(mut self, name: &str, histogram: Histogram) -> Self {
        self.0.extend(histogram.buckets().map(|(bound, count)| format!("{name} <= {bound}: {count}\n")));
        self
    }

    /// One line for each bucket in use.
    pub fn detailed(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(values: impl IntoIterator<Item = u64>) -> Histogram {
        let mut histogram = Histogram::new();
        values.into_iter().for_each(|value| histogram.record(value));
        histogram
    }

    #[test]
    fn percentiles_are_upper_bounds_of_buckets() {
        let expected =
            PercentileStats { samples: 1000, p0_1: 1, p1: 15, p5: 63, p10: 127, p50: 511, p90: 1023, p99: 1023, p99_9: 1023 };
        assert_eq!(of(1..=1000).percentile_stats(), expected);
        assert_eq!(of([]).percentile_stats(), PercentileStats::default());
    }

    #[test]
    fn extreme_values_and_counts_do_not_overflow() {
        let mut histogram = of([0, u64::MAX]);
        assert_eq!(histogram.percentile_stats().p50, 0);
        histogram.record_n(u64::MAX, u64::MAX);
        let stats = histogram.percentile_stats();
        assert_eq!((stats.samples, stats.p50), (u64::MAX, u64::MAX));
    }

    #[test]
    fn a_chart_lists_the_buckets_in_use() {
        let chart = AsciiChart::new().add("a", of([0, 4, 7])).add("b", of([8]));
        assert_eq!(chart.detailed(), "a <= 0: 1\na <= 7: 2\nb <= 15: 1\n");
    }
}
