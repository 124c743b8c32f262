//! Lists and patches the objects of a migration, and writes its status.

use std::sync::Arc;
use std::time::Duration;

use balsa_api::cursor::text;
use balsa_api::meta::GroupVersionResource;
use balsa_client::informer::{Informer, Scope};
use balsa_client::{Cause, Error, ListParams, Optional as _, Patch};
use k8s_openapi::api::storagemigration::v1::StorageVersionMigration;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::plan::{self, Outcome};
use crate::common::time;
use crate::runtime::{Context, Reconciler, Workers, definitions, synced};

const PAGE: u64 = 200;
/// A migration waits this long for its resource to be defined.
const GRACE: Duration = Duration::from_secs(60);
const RETRY: Duration = Duration::from_secs(2);

/// The controller.
pub struct Migrations {
    context: Context,
}

fn migrations() -> GroupVersionResource {
    GroupVersionResource::new("storagemigration.k8s.io", "v1", "storageversionmigrations")
}

impl Migrations {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        let all: Informer<StorageVersionMigration> = Informer::start(context.client.clone(), Scope::all(), stop.clone());
        if !synced!(context, stop, [definitions]).await {
            return;
        }
        let mut workers = Workers::default();
        // Only new ones: its own writes to a status must not shorten the backoff of a retry.
        workers.feed(&all, |change| {
            let is_new =
                |new: &&Arc<StorageVersionMigration>| change.old.as_ref().is_none_or(|old| old.metadata.uid != new.metadata.uid);
            change.new.iter().filter(is_new).filter_map(|new| new.metadata.name.clone()).collect()
        });
        workers.run(Arc::new(Self { context: context.clone() }), 1, &context.metrics, &stop).await;
    }

    /// Changes the status of an object as it is now. One that is gone is skipped.
    async fn change(
        &self,
        resource: &GroupVersionResource,
        name: &str,
        why: &Cause,
        change: impl Fn(&mut Value),
    ) -> Result<(), Error> {
        let Some(mut object) = self.context.client.get_raw(resource, "", name).await.optional()? else { return Ok(()) };
        change(&mut object);
        self.context.client.update_raw(resource, "status", &object, why).await.map(drop)
    }

    /// An error is worth a retry; what the API server refuses for good is the outcome.
    async fn migrate(&self, resource: &GroupVersionResource, start: u64, why: &Cause) -> Result<Outcome, Error> {
        let mut params = ListParams { limit: PAGE, ..ListParams::default() };
        loop {
            let page = self.context.client.list_raw(resource, "", &params).await?;
            for object in page.items.iter().filter(|object| plan::needs_migration(object, start)) {
                let (namespace, name) = (text(object, "metadata.namespace"), text(object, "metadata.name"));
                let patch = Patch::Merge(json!({"metadata": {"resourceVersion": object["metadata"]["resourceVersion"]}}));
                match self.context.client.patch_raw(resource, namespace, name, "", patch, why).await {
                    // It was written or deleted meanwhile.
                    Err(error) if error.is_conflict() || error.is_not_found() => {}
                    Err(error) if error.api().is_none_or(|refusal| refusal.code >= 500) || error.is_retryable() => {
                        return Err(error);
                    }
                    Err(error) => {
                        return Ok(Err(format!(
                            "cannot migrate {}: {error}",
                            format!("{namespace}/{name}").trim_start_matches('/')
                        )));
                    }
                    Ok(_) => {}
                }
            }
            if page.continue_token.is_empty() {
                return Ok(Ok(()));
            }
            params.continue_token = page.continue_token;
        }
    }
}

impl Reconciler for Migrations {
    type Key = String;
    const NAME: &'static str = "storage-version-migrator";

    async fn reconcile(&self, name: &String) -> Result<Option<Duration>, Error> {
        let (client, now) = (&self.context.client, || self.context.now());
        let migration = match client.get_raw(&migrations(), "", name).await {
            Err(error) if error.is_not_found() => return Ok(None),
            Ok(migration) if plan::is_finished(&migration) => return Ok(None),
            found => found?,
        };
        let why = Cause::new(format!("{}: migration {name}", Self::NAME));
        let custom = self.context.definitions.cache().list();
        let Some((resource, is_custom)) = plan::resolve(&migration, custom.iter().filter_map(|one| one.served.as_ref())) else {
            if text(&migration, "metadata.creationTimestamp").parse().is_ok_and(|created| time::since(created, now()) < GRACE) {
                return Ok(Some(RETRY));
            }
            let outcome = Err("the API server has no such resource".to_owned());
            return self
                .change(&migrations(), name, &why, |migration| plan::finish(migration, &outcome, now()))
                .await
                .map(|()| None);
        };
        let definition = is_custom.then(|| format!("{}.{}", resource.resource, resource.group));
        if let Some(definition) = &definition {
            self.change(&definitions::resource(), definition, &why, |object| plan::begin_definition(object, name, now())).await?;
        }
        // A retry starts again: the storage version may have changed since the last attempt.
        let start = client.list_raw(&resource, "", &ListParams { limit: 1, ..ListParams::default() }).await?.revision;
        self.change(&migrations(), name, &why, |migration| plan::begin(migration, start, now())).await?;
        let outcome = self.migrate(&resource, start, &why).await?;
        if let Some(definition) = &definition {
            self.change(&definitions::resource(), definition, &why, |object| plan::finish_definition(object, &outcome, now()))
                .await?;
        }
        self.change(&migrations(), name, &why, |migration| plan::finish(migration, &outcome, now())).await.map(|()| None)
    }
}
