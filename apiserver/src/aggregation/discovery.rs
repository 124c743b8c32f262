//! Finds the aggregated API server of a group version, and adds aggregated groups to discovery.

use std::sync::Arc;

use serde_json::Value;

use super::{Remote, Table, ask, merge};
use crate::rest::Rest;

impl Rest {
    /// The APIServices as the cache has them now.
    pub(crate) fn api_services(&self) -> Arc<Table> {
        let Some(cache) = self.api.caches.resource("apiregistration.k8s.io", "apiservices") else { return Arc::default() };
        let version = cache.version();
        let mut table = self.aggregation.table.lock();
        if table.version != version || table.objects.is_empty() {
            let objects: Vec<Value> = cache.list("").iter().map(|object| object.value()).collect();
            let remotes = objects.iter().filter_map(Remote::of);
            let remotes = remotes.map(|remote| ((remote.group.clone(), remote.version.clone()), Arc::new(remote))).collect();
            *table = Arc::new(Table { version, objects, remotes });
        }
        table.clone()
    }

    /// The server in the cluster that serves this version of a group, if one does. The core group is always ours.
    pub(crate) fn remote(&self, group: &str, version: &str) -> Option<Arc<Remote>> {
        if group.is_empty() {
            return None;
        }
        let table = self.api_services();
        if table.remotes.is_empty() {
            return None;
        }
        table.remotes.get(&(group.to_owned(), version.to_owned())).cloned()
    }

    /// `/apis`, with the groups of others.
    pub(crate) fn aggregated_groups(&self, own: Value) -> Value {
        merge::groups(own, &self.api_services().objects)
    }

    /// `/apis/GROUP`, with the versions of others.
    pub(crate) fn aggregated_group(&self, group: &str, own: Option<Value>) -> Option<Value> {
        merge::group(group, own, &self.api_services().objects)
    }

    /// The aggregated form of `/apis`. Available servers that were not queried yet are queried first, so that every version
    /// that answers requests is listed.
    pub(crate) async fn aggregated_document(&self, own: Value) -> Value {
        ask::missing(self).await;
        merge::document(own, &self.api_services().objects, &self.aggregation.discovered())
    }
}
