//! An autoscaler's target, its pods and what they use, as plain data.

use std::collections::BTreeMap;

use balsa_api::cursor::{find, list, text};
use balsa_api::meta::GroupVersionResource;
use balsa_api::quantity::Quantity;
use balsa_api::selector::LabelSelector;
use balsa_client::{DynamicObject, Error, ListParams};
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

use super::adapter;
use super::plan::{Observed, Scale, Usage, is_disabled};
use crate::common::Key;
use crate::runtime::Context;

/// A target whose scale was read.
pub struct Found {
    /// Where it is served.
    pub resource: GroupVersionResource,
    /// The Scale object.
    pub scale: Value,
}

/// Which resources have this kind, as `apiVersion` and `kind` name it: any version will do. Never empty.
pub(super) fn resources(context: &Context, api_version: &str, kind: &str) -> Result<Vec<GroupVersionResource>, String> {
    if api_version.matches('/').count() > 1 {
        return Err(format!("unexpected GroupVersion string: {api_version}"));
    }
    let group = api_version.split_once('/').map_or("", |(group, _)| group);
    let built_in = balsa_api::kinds::all().iter().filter(|known| known.names().group == group && known.names().kind == kind);
    let mut found: Vec<GroupVersionResource> = built_in.map(|known| known.gvr()).collect();
    let definitions = context.definitions.cache().list();
    let custom = definitions.iter().filter_map(|definition| definition.served.as_ref());
    found.extend(custom.filter(|served| served.resource.group == group && served.kind == kind).map(|served| served.resource.clone()));
    if found.is_empty() { Err(format!("no matches for kind {kind:?} in group {group:?}")) } else { Ok(found) }
}

/// Reads the scale of the target. The error is in words for people.
pub async fn target(context: &Context, hpa: &HorizontalPodAutoscaler) -> Result<Found, String> {
    let reference = &hpa.spec.scale_target_ref;
    let namespace = hpa.metadata.namespace.as_deref().unwrap_or_default();
    let mut first = None;
    for resource in resources(context, reference.api_version.as_deref().unwrap_or_default(), &reference.kind)? {
        match context.client.get_subresource::<DynamicObject>(&resource, namespace, &reference.name, "scale").await {
            Ok(scale) => return Ok(Found { resource, scale: scale.value }),
            Err(error) => first = first.or_else(|| Some(error.to_string())),
        }
    }
    Err(first.unwrap_or_else(|| "unrecognized resource".to_owned()))
}

/// The scale as the planner needs it.
pub fn scale(found: &Value) -> Scale {
    let count = |path| i32::try_from(find(found, path).as_i64().unwrap_or(0)).unwrap_or(i32::MAX);
    Scale { replicas: count("spec.replicas"), present: count("status.replicas"), selector: text(found, "status.selector").to_owned() }
}

/// One item of the metrics API. One without a time is none.
fn usage(item: &Value) -> Option<Usage> {
    let resources = |container: &Value| -> BTreeMap<String, i64> {
        let map = find(container, "usage").as_object().into_iter().flatten();
        map.filter_map(|(name, amount)| Some((name.clone(), amount.as_str()?.parse::<Quantity>().ok()?.millis()))).collect()
    };
    let containers = list(item, "containers").iter().map(|one| (text(one, "name").to_owned(), resources(one))).collect();
    Some(Usage {
        pod: text(item, "metadata.name").to_owned(),
        at: text(item, "timestamp").parse::<Timestamp>().ok()?,
        window: balsa_api::duration::parse(text(item, "window")).unwrap_or_default(),
        containers,
    })
}

/// What the metrics API says of the pods with these labels.
async fn metrics(context: &Context, namespace: &str, selector: &str) -> Result<Vec<Usage>, String> {
    let resource = GroupVersionResource::new("metrics.k8s.io", "v1beta1", "pods");
    let params = ListParams { label_selector: selector.to_owned(), ..ListParams::default() };
    let answer: Result<_, Error> = context.client.list_raw(&resource, namespace, &params).await;
    let page = answer.map_err(|error| format!("unable to fetch metrics from resource metrics API: {error}"))?;
    Ok(page.items.iter().filter_map(usage).collect())
}

fn selects(selector: &LabelSelector, pod: &Pod) -> bool {
    let labels = pod.metadata.labels.as_ref();
    selector.matches_labels(|key| labels.and_then(|labels| labels.get(key)).map(String::as_str))
}

/// Looks at everything. `selectors`: of all autoscalers' targets, as last seen; this one's is put among them.
pub async fn observe(
    context: &Context,
    hpa: &HorizontalPodAutoscaler,
    scale: Scale,
    selectors: &balsa_process::lock::Mutex<BTreeMap<Key, LabelSelector>>,
) -> Observed {
    let key = Key::of(&hpa.metadata);
    let nothing =
        Observed { scale, selector_problem: None, pods: Vec::new(), claimants: Vec::new(), usage: Ok(Vec::new()), values: Vec::new() };
    let selector = match LabelSelector::parse(&nothing.scale.selector) {
        Ok(selector) => selector,
        Err(error) => return Observed { selector_problem: Some(error.message.clone()), ..nothing },
    };
    if selector.is_empty() || is_disabled(hpa, &nothing.scale) {
        return nothing;
    }
    let mut pods = context.pods.cache().by_namespace(&key.namespace);
    pods.retain(|pod| selects(&selector, pod));
    let claimants = {
        let mut selectors = selectors.lock();
        selectors.insert(key.clone(), selector);
        let here = selectors.iter().filter(|(other, _)| other.namespace == key.namespace);
        here.filter(|(_, selector)| pods.iter().any(|pod| selects(selector, pod))).map(|(other, _)| other.clone()).collect()
    };
    let specs = hpa.spec.metrics.as_deref().unwrap_or_default();
    let needs_usage = specs.iter().any(|spec| spec.resource.is_some() || spec.container_resource.is_some());
    let usage = if needs_usage { metrics(context, &key.namespace, &nothing.scale.selector).await } else { Ok(Vec::new()) };
    let mut values = Vec::new();
    for spec in specs {
        values.push(adapter::read(context, &key.namespace, &nothing.scale.selector, spec).await);
    }
    Observed { pods, claimants, usage, values, ..nothing }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn an_item_of_the_metrics_api() {
        let item = json!({"metadata": {"name": "web-1"}, "timestamp": "2026-01-01T00:00:00Z", "window": "1m0.5s",
            "containers": [{"name": "a", "usage": {"cpu": "1500u", "memory": "2Ki"}}, {"name": "b", "usage": {}}]});
        let found = usage(&item).expect("an item");
        assert_eq!((found.pod.as_str(), found.window), ("web-1", std::time::Duration::from_millis(60_500)));
        assert_eq!(found.containers[0].1, BTreeMap::from([("cpu".to_owned(), 2), ("memory".to_owned(), 2_048_000)]));
        assert!(usage(&json!({"metadata": {"name": "x"}})).is_none());
    }
}
