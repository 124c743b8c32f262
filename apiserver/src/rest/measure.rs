//! Counts the requests of both front ends, under the labels of what is served.

use super::Rest;
use crate::authz::rbac::Attributes;
use crate::metrics::labels::{Labels, Served};
use crate::metrics::timing::Took;
use crate::resource_metrics;

impl Rest {
    /// The labels of a request. `applies`: its body is a server-side apply.
    pub(crate) fn labels(&self, asked: &Attributes, applies: bool) -> Labels {
        let kind = self.api.kinds.find(&asked.group, &asked.version, &asked.resource);
        let served = match &kind {
            Some(kind) => Served::Kind(&**kind),
            None if self.is_aggregated(&asked.group, &asked.version) => Served::Version,
            None => Served::Nothing,
        };
        Labels::of(asked, applies, &served)
    }

    /// Counts a request that was answered.
    pub(crate) fn count(&self, labels: Labels, code: u16, took: Took) {
        self.metrics.request(labels, code, took, |Labels { group, version, resource, .. }| {
            version.is_empty() || self.api.kinds.find(group, version, resource).is_some() || self.is_aggregated(group, version)
        });
    }

    fn is_aggregated(&self, group: &str, version: &str) -> bool {
        resource_metrics::is_ours(group, version) || self.remote(group, version).is_some()
    }
}
