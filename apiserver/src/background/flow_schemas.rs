//! Tells in each FlowSchema whether its level is there: the condition `Dangling`.
//!
//! Every apiserver does it, without a leader: a write that changes nothing is none.

use std::sync::Arc;
use std::time::Duration;

use balsa_api::status::ApiResult;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use crate::flow::{GROUP, RESOURCES};
use crate::pipeline::Api;
use crate::request::Target;
use crate::value;
use crate::watch_cache::changes::Changes;

/// Pause before a round: a burst of changes is one round.
const LOOK: Duration = Duration::from_millis(200);
/// The field manager, as in Kubernetes.
const MANAGER: &str = "api-priority-and-fairness-config-consumer-v1";

/// Keeps the conditions until `stop`.
pub async fn run(api: Arc<Api>, stop: CancellationToken) {
    let mut seen = Vec::new();
    let mut changes =
        Changes::new(RESOURCES.iter().filter_map(|plural| api.caches.resource(GROUP, plural)).map(|cache| cache.subscribe()));
    while !stop.is_cancelled() {
        let versions: Vec<(u64, u64)> =
            RESOURCES.iter().filter_map(|plural| api.caches.resource(GROUP, plural)).map(|cache| cache.version()).collect();
        let is_settled = versions == seen;
        if api.caches.is_loaded() && !is_settled {
            match once(&api).await {
                Ok(()) => seen = versions,
                Err(error) => tracing::debug!(%error, "cannot write the conditions of FlowSchemas"),
            }
        }
        if api.caches.is_loaded() && is_settled {
            stop.run_until_cancelled(changes.wait(Duration::MAX)).await;
        }
        let _ = tokio::time::timeout(LOOK, stop.cancelled()).await;
    }
}

fn own_condition(schema: &Value) -> Option<&Value> {
    balsa_api::cursor::list(schema, "status.conditions").iter().find(|one| one["type"] == "Dangling")
}

/// The schema with its condition, where that is to be changed. Pure.
fn judged(schema: &Value, has_level: impl Fn(&str) -> bool, now: Timestamp) -> Option<Value> {
    let level = value::text(schema, "/spec/priorityLevelConfiguration/name");
    let (status, reason, end) = match has_level(level) {
        true => ("False", "Found", "and it exists"),
        false => ("True", "NotFound", "but there is no such object"),
    };
    let message = format!("This FlowSchema references the PriorityLevelConfiguration object named \"{level}\" {end}");
    if own_condition(schema).is_some_and(|known| known["status"] == status && known["message"] == message.as_str()) {
        return None;
    }
    let mut schema = schema.clone();
    value::set_condition(&mut schema, json!({"type": "Dangling", "status": status, "reason": reason, "message": message}), now);
    Some(schema)
}

async fn once(api: &Api) -> ApiResult<()> {
    let [schemas, levels] = RESOURCES.map(|plural| api.caches.resource(GROUP, plural));
    let (Some(schemas), Some(levels)) = (schemas, levels) else { return Ok(()) };
    let Some(kind) = balsa_api::kinds::find(GROUP, "v1", RESOURCES[0]) else { return Ok(()) };
    let has_level = |name: &str| levels.get("", name).is_some();
    for schema in schemas.list("") {
        let Some(judged) = judged(&schema.value(), has_level, balsa_process::clock::now()) else { continue };
        let status = json!({"conditions": [own_condition(&judged)]});
        let target = Target { kind, namespace: "", name: &schema.name };
        match api.apply_status(MANAGER, "flow control: looked for the schema's level", target, status).await {
            Err(error) if error.is_not_found() => {}
            outcome => drop(outcome?),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_without_its_level_dangles_until_there_is_one() {
        let schema = json!({"spec": {"priorityLevelConfiguration": {"name": "p"}}});
        let dangling = judged(&schema, |_| false, Timestamp::UNIX_EPOCH).expect("a change");
        assert_eq!(
            (&dangling["status"]["conditions"][0]["status"], judged(&dangling, |_| false, Timestamp::now())),
            (&json!("True"), None)
        );
        let found = judged(&dangling, |name| name == "p", Timestamp::now()).expect("a change");
        assert_eq!(found["status"]["conditions"][0]["reason"], "Found");
        assert_eq!(found["status"]["conditions"].as_array().map(Vec::len), Some(1));
    }
}
