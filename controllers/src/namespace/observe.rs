//! What is left in a namespace, by resource, read from the apiserver (not from caches: empty has to mean empty).

use balsa_api::cursor::{list as list_of, text};
use balsa_api::kinds::api_service::is_remote;
use balsa_api::meta::GroupVersionResource;
use balsa_client::{Client, ListParams};
use futures::{StreamExt as _, stream};
use serde_json::Value;

use super::plan::{Observed, Remaining};
use crate::runtime::definitions;

const PAGE: u64 = 500;
/// Concurrent lists share one revision check in the API server.
const CONCURRENT_LISTS: usize = 16;

/// Every resource of namespaces that can be listed and deleted. One of several that show the same objects is enough,
/// but to delete twice does no harm.
pub fn resources() -> Vec<GroupVersionResource> {
    let can = |verbs: &[&str], verb: &str| verbs.contains(&verb);
    balsa_api::kinds::all()
        .iter()
        .filter(|kind| kind.namespaced() && can(kind.verbs(), "list") && can(kind.verbs(), "delete"))
        // The same objects as the core group's.
        .filter(|kind| !(kind.names().plural == "events" && !kind.names().group.is_empty()))
        // The same objects as those of v2.
        .filter(|kind| (kind.names().group, kind.names().version) != ("autoscaling", "v1"))
        .map(|kind| kind.gvr())
        .collect()
}

fn remaining(object: &Value) -> Option<Remaining> {
    let meta = balsa_client::metadata_of(object).ok()?;
    Some(Remaining {
        name: meta.name?,
        uid: meta.uid.unwrap_or_default(),
        finalizers: meta.finalizers.unwrap_or_default(),
        deleting: meta.deletion_timestamp.is_some(),
    })
}

async fn list(client: &Client, resource: &GroupVersionResource, namespace: &str) -> Result<Vec<Remaining>, balsa_client::Error> {
    let mut left = Vec::new();
    let mut params = ListParams { limit: PAGE, ..ListParams::default() };
    loop {
        let page = client.list_raw(resource, namespace, &params).await?;
        left.extend(page.items.iter().filter_map(remaining));
        if page.continue_token.is_empty() {
            return Ok(left);
        }
        params.continue_token = page.continue_token;
    }
}

/// What servers in the cluster serve besides. `unknown`: versions that do not say.
async fn aggregated(client: &Client, unknown: &mut Vec<String>) -> Result<Vec<GroupVersionResource>, balsa_client::Error> {
    let services = GroupVersionResource::new("apiregistration.k8s.io", "v1", "apiservices");
    let mut found = Vec::new();
    for service in client.list_raw(&services, "", &ListParams::default()).await?.items.iter().filter(|service| is_remote(service)) {
        let (group, version) = (text(service, "spec.group"), text(service, "spec.version"));
        // Requests to an unavailable server would block this worker with retries.
        let is_down = |condition: &&Value| condition["type"] == "Available" && condition["status"] == "False";
        if let Some(condition) = list_of(service, "status.conditions").iter().find(is_down) {
            unknown.push(format!("{group}/{version}: {}", text(condition, "message")));
            continue;
        }
        match client.list_raw(&GroupVersionResource::new(group, version, ""), "", &ListParams::default()).await {
            Ok(resources) => {
                let can = |resource: &Value, verb: &str| list_of(resource, "verbs").iter().any(|own| own == verb);
                let counts = |resource: &&Value| resource["namespaced"] == true && can(resource, "list") && can(resource, "delete");
                let names = resources.items.iter().filter(counts).map(|resource| text(resource, "name"));
                found.extend(names.filter(|name| !name.contains('/')).map(|name| GroupVersionResource::new(group, version, name)));
            }
            Err(error) => unknown.push(format!("{group}/{version}: {error}")),
        }
    }
    Ok(found)
}

/// Lists everything, of custom resources and of other servers in the cluster too.
pub async fn observe(client: &Client, namespace: &str) -> Observed {
    let mut observed = Observed::default();
    let mut all = resources();
    let built_in = all.len();
    match definitions::read(client).await {
        Ok(custom) => all.extend(custom.into_iter().filter(|one| one.namespaced).map(|one| one.resource)),
        Err(error) => observed.failures.push(format!("cannot list custom resources: {error}")),
    }
    match aggregated(client, &mut observed.unknown).await {
        Ok(resources) => all.extend(resources),
        Err(error) => observed.failures.push(format!("cannot list APIServices: {error}")),
    }
    let lists = stream::iter(all).map(|resource| async move { (list(client, &resource, namespace).await, resource) });
    let mut lists = lists.buffered(CONCURRENT_LISTS).enumerate();
    while let Some((index, (listed, resource))) = lists.next().await {
        match listed {
            Ok(left) if left.is_empty() => {}
            // Its definition has gone in between, and its objects with it.
            Err(error) if index >= built_in && error.is_not_found() => {}
            Ok(left) => observed.content.push((resource, left)),
            Err(error) => observed.failures.push(format!("cannot list {resource}: {error}")),
        }
    }
    observed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_unavailable_api_service_is_reported_from_its_condition() {
        let api = balsa_client_fake::FakeApi::start().await;
        let service = serde_json::json!({"metadata": {"name": "v1.down.test"},
            "spec": {"group": "down.test", "version": "v1", "service": {"name": "s", "namespace": "default"}},
            "status": {"conditions": [{"type": "Available", "status": "False", "message": "no endpoints"}]}});
        api.put_raw(&GroupVersionResource::new("apiregistration.k8s.io", "v1", "apiservices"), service);
        assert_eq!(observe(&api.client("test"), "default").await.unknown, ["down.test/v1: no endpoints"]);
    }
}
