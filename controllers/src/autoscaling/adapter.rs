//! Reads Pods, Object and External metrics from the adapters that serve them as aggregated APIs.

use balsa_api::apiextensions::definition::is_true;
use balsa_api::cursor::{find, text};
use balsa_api::meta::GroupVersionResource;
use balsa_api::quantity::Quantity;
use balsa_client::{Client, ListParams};
use k8s_openapi::api::autoscaling::v2::{MetricIdentifier, MetricSpec, ObjectMetricSource};
use serde_json::Value;

use super::custom::Values;
use super::observe::resources;
use crate::common::selector;
use crate::runtime::Context;

const CUSTOM: &str = "custom.metrics.k8s.io";
const EXTERNAL: &str = "external.metrics.k8s.io";

/// The values of one metric; none for a resource metric. `pods` is the selector of the target's pods.
pub async fn read(context: &Context, namespace: &str, pods: &str, spec: &MetricSpec) -> Result<Values, String> {
    let client = &context.client;
    let (api, values) = if let Some(source) = &spec.pods {
        ("custom", custom(client, namespace, "pods/*", pods, &source.metric).await)
    } else if let Some(source) = &spec.object {
        ("custom", of_object(context, namespace, source).await)
    } else if let Some(source) = &spec.external {
        // Kubernetes' client sends every resource in lower case, and adapters rely on that.
        let resource = GroupVersionResource::new(EXTERNAL, "v1beta1", &source.metric.name.to_lowercase());
        let params = ListParams { label_selector: series(&source.metric), ..ListParams::default() };
        ("external", list(client, namespace, &resource, &params).await)
    } else {
        return Ok(Values::new());
    };
    match values {
        Ok(values) if values.is_empty() => Err(format!("no metrics returned from {api} metrics API")),
        Ok(values) => Ok(values),
        Err(cause) => Err(format!("unable to fetch metrics from {api} metrics API: {cause}")),
    }
}

/// The selector of a metric's series.
fn series(metric: &MetricIdentifier) -> String {
    metric.selector.as_ref().map(selector::text).unwrap_or_default()
}

async fn of_object(context: &Context, namespace: &str, source: &ObjectMetricSource) -> Result<Values, String> {
    let object = &source.described_object;
    let resource = resources(context, object.api_version.as_deref().unwrap_or_default(), &object.kind)?.remove(0);
    let path = match (resource.group.as_str(), resource.resource.as_str()) {
        // The name is ignored, so that an autoscaler reads only the metrics of its own namespace.
        ("", "namespaces") => "metrics".to_owned(),
        ("", plural) => format!("{plural}/{}", object.name),
        (group, plural) => format!("{plural}.{group}/{}", object.name),
    };
    let values = custom(&context.client, namespace, &path, "", &source.metric).await?;
    if values.len() > 1 {
        return Err(format!("the adapter returned {} values for one object", values.len()));
    }
    Ok(values)
}

async fn custom(client: &Client, namespace: &str, path: &str, pods: &str, metric: &MetricIdentifier) -> Result<Values, String> {
    let resource = GroupVersionResource::new(CUSTOM, custom_version(client).await?, &format!("{path}/{}", metric.name));
    // In this group the API server passes the field selector on as `metricLabelSelector`.
    let params = ListParams { label_selector: pods.to_owned(), field_selector: series(metric), ..ListParams::default() };
    list(client, namespace, &resource, &params).await
}

/// The newest version that is available, else one that is registered.
async fn custom_version(client: &Client) -> Result<&'static str, String> {
    let services = GroupVersionResource::new("apiregistration.k8s.io", "v1", "apiservices");
    let mut registered = None;
    for version in ["v1beta2", "v1beta1"] {
        match client.get_raw(&services, "", &format!("{version}.{CUSTOM}")).await {
            Ok(service) if is_true(&service, "Available") => return Ok(version),
            Ok(_) => registered = Some(version),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error.to_string()),
        }
    }
    registered.ok_or_else(|| format!("no custom metrics API ({CUSTOM}) registered"))
}

async fn list(client: &Client, namespace: &str, resource: &GroupVersionResource, params: &ListParams) -> Result<Values, String> {
    let page = client.list_raw(resource, namespace, params).await;
    let page = page.map_err(|error| format!("{error} (get {}.{})", resource.resource, resource.group))?;
    page.items.iter().map(value).collect()
}

fn value(item: &Value) -> Result<(String, i64), String> {
    // A quantity is a string or a number.
    let written = find(item, "value").to_string();
    let quantity: Quantity =
        written.trim_matches('"').parse().map_err(|_| format!("the value {written:.40} is not a quantity"))?;
    Ok((text(item, "describedObject.name").to_owned(), quantity.millis()))
}
