//! How old the entries of `disruptedPods` are, by this process's monotonic clock.
//!
//! Their own times come from an API server's clock. If that is behind, an entry would expire before its pod is deleted, and the
//! budget would allow one eviction too many.

use std::collections::BTreeMap;
use std::time::Duration;

use balsa_process::lock::Mutex;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::jiff::Timestamp;
use tokio::time::Instant;

use crate::common::Key;

/// A pod's name, and the time that tells two evictions of that name apart.
type Entry = (String, Timestamp);

/// When each budget's entries were first seen.
#[derive(Debug, Default)]
pub struct Evictions(Mutex<BTreeMap<Key, BTreeMap<Entry, Instant>>>);

impl Evictions {
    /// Notes the budget's entries, and returns their ages by the pod's name.
    pub fn ages(&self, budget: &PodDisruptionBudget, now: Instant) -> BTreeMap<String, Duration> {
        let mut budgets = self.0.lock();
        let seen = budgets.entry(Key::of(&budget.metadata)).or_default();
        let earlier = std::mem::take(seen);
        for (pod, at) in budget.status.iter().flat_map(|status| &status.disrupted_pods).flatten() {
            let entry = (pod.clone(), at.0);
            let since = earlier.get(&entry).copied().unwrap_or(now);
            seen.insert(entry, since);
        }
        seen.iter().map(|((pod, _), since)| (pod.clone(), now - *since)).collect()
    }

    /// For a budget that is gone.
    pub fn forget(&self, budget: &Key) {
        self.0.lock().remove(budget);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::testing::at;

    #[test]
    fn each_eviction_ages_from_when_it_is_first_seen() {
        let evictions = Evictions::default();
        let start = Instant::now();
        for (evicted_at, now, age) in [(0, 0, 0), (0, 30, 30), (1, 40, 0), (1, 45, 5)] {
            let budget = from_value(json!({"status": {"disruptedPods": {"p": at(evicted_at).to_string()}}})).unwrap();
            assert_eq!(evictions.ages(&budget, start + Duration::from_secs(now))["p"].as_secs(), age);
        }
    }
}
