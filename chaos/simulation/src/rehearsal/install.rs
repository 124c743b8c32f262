//! Creates the planned objects in the simulated cluster.

use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_api::cursor::text;
use balsa_chaos::cluster::retry;
use balsa_process::query::percent_encoded;
use balsa_rest::{Client, Method, Request};
use serde_json::Value;

use super::plan::Planned;
use super::state::Id;

/// For the API servers' caches and the controllers to see a stage. A pod that came before its LimitRange would get no defaults.
const BETWEEN_STAGES: Duration = Duration::from_secs(1);
/// An object is also refused while its definition, its ServiceAccount or its quota is still being set up.
const RETRY_LIMIT: Duration = Duration::from_secs(10);

/// Returns the stored objects of built-in kinds.
pub async fn install(api: &Client, objects: &[Planned]) -> Result<Vec<Id>> {
    let mut stored = Vec::new();
    for stage in objects.chunk_by(|one, next| one.stage == next.stage) {
        for planned in stage {
            let object = retry(RETRY_LIMIT, async || apply(api, planned).await).await;
            let object = object.with_context(|| planned.manifest.to_string())?;
            if planned.is_built_in && !planned.is_dry_run {
                stored.push(Id::of(&object));
            }
        }
        tokio::time::sleep(BETWEEN_STAGES).await;
    }
    Ok(stored)
}

async fn apply(api: &Client, Planned { manifest, collection, is_dry_run, .. }: &Planned) -> Result<Value> {
    // As with kubectl, a misspelt field is an error. Otherwise a pod with `resource:` would fit anywhere.
    let query = if *is_dry_run { "fieldValidation=Strict&dryRun=All" } else { "fieldValidation=Strict" };
    let mut answer = api.send(Request::new(Method::POST, format!("{collection}?{query}"), &manifest.object)).await?;
    // The cluster has some objects from its start, such as the namespace `default`.
    if answer.code == 409 {
        let name = percent_encoded(text(&manifest.object, "metadata.name"), b"-.");
        answer = api.send(Request::new(Method::PATCH, format!("{collection}/{name}?{query}"), &manifest.object)).await?;
    }
    Ok(answer.json()?)
}
