//! The availability of requests.

use super::availability::{self, Limits, Sample};
use super::*;

#[test]
fn an_outage_lasts_from_its_first_request_to_the_next_that_succeeds() {
    let sample = |(at, mark): (Micros, char)| Sample { at: at * 100, took: 10, error: (mark == 'x').then(String::new) };
    let samples: Vec<Sample> = (0..).zip("..x.xxx..x".chars()).map(sample).collect();
    let summary = availability::summary(&samples);
    assert_eq!((summary.failed, summary.longest_outage, summary.p99_latency), (5, 300, 10));
    let holds = |success, outage, latency| availability::check(&samples, Limits { success, outage, latency }, "").is_ok();
    assert!(holds(Some(500_000), Some(300), Some(10)));
    assert!(!holds(Some(500_001), None, None) && !holds(None, Some(299), None) && !holds(None, None, Some(9)));
}
