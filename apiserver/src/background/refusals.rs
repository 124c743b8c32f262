//! Writes the refused requests of a pod as Events with the reason `Forbidden`, for `kubectl describe` and `balsa why`.

use std::sync::Arc;
use std::time::Duration;

use balsa_api::kind::Part;
use balsa_api::status::{ApiError, ApiResult};
use serde_json::{Value, json};

use crate::authz::refusals::Refusal;
use crate::pipeline::Api;
use crate::request::{Call, Target, Write};
use crate::value;

/// The least time between two writes of an Event.
const PAUSE: Duration = Duration::from_secs(10);

/// Runs until it is dropped.
pub async fn run(api: Arc<Api>) {
    loop {
        write_pending(&api).await;
        tokio::time::sleep(PAUSE).await;
    }
}

/// Waits until there are refusals.
pub async fn write_pending(api: &Api) {
    for (name, refusal) in api.authorizer.refusals.take().await {
        if let Err(error) = write(api, &name, &refusal).await {
            tracing::debug!(%error, pod = refusal.pod, "cannot record a refused request");
        }
    }
}

async fn write(api: &Api, name: &str, refusal: &Refusal) -> ApiResult<()> {
    let Refusal { namespace, pod, pod_uid, message, count } = refusal;
    let kind = balsa_api::kinds::find("", "v1", "events").ok_or_else(ApiError::no_such_path)?;
    let call = Call::internal("refusals");
    let now = value::timestamp(call.now);
    let repeated = |old: &Value| -> ApiResult<Value> {
        let mut event = old.clone();
        event["count"] = json!((old["count"].as_i64().unwrap_or(0) + count).min(i32::MAX.into()));
        event["lastTimestamp"] = json!(now);
        event["message"] = json!(message);
        Ok(event)
    };
    let target = Target { kind, namespace, name };
    if api.fetch(target).await?.is_some() {
        return api.modify(&call, Write { target, part: Part::Main, by_rules: true }, &repeated).await.map(drop);
    }
    let first = json!({
        "apiVersion": "v1", "kind": "Event", "metadata": {"name": name},
        "involvedObject": {"apiVersion": "v1", "kind": "Pod", "namespace": namespace, "name": pod, "uid": pod_uid},
        "type": "Warning", "reason": "Forbidden", "source": {"component": "kube-apiserver"}, "firstTimestamp": now,
    });
    api.create(&call, kind, namespace, repeated(&first)?.into()).await.map(drop)
}
