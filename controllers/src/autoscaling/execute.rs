//! Looks at every autoscaler at its period, and writes what `plan` decided.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use balsa_api::selector::LabelSelector;
use balsa_client::{Cause, DynamicObject, Error};
use balsa_process::lock::Mutex;
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::behavior::Memory;
use super::observe::{self, Found};
use super::plan::{self, Decision};
use super::Settings;
use crate::common::{Key, Note};
use crate::runtime::context::cause;
use crate::runtime::{Context, Reconciler, Workers, synced};

/// How often a scale that somebody else wrote is tried again.
const TRIES: usize = 5;

/// The autoscaling controller.
pub struct Autoscaling {
    context: Context,
    settings: Settings,
    memories: Mutex<BTreeMap<Key, Memory>>,
    selectors: Mutex<BTreeMap<Key, LabelSelector>>,
}

impl Autoscaling {
    /// Runs until `stop`.
    pub async fn run(context: Context, settings: Settings, stop: CancellationToken) {
        if !synced!(context, stop, [autoscalers, pods, definitions]).await {
            return;
        }
        let controller =
            Arc::new(Self { context: context.clone(), settings, memories: Mutex::default(), selectors: Mutex::default() });
        let mut workers = Workers::default();
        workers.feed(&context.autoscalers, |change| {
            let spec = |hpa: &Option<Arc<HorizontalPodAutoscaler>>| hpa.as_ref().map(|hpa| hpa.spec.clone());
            // Its own status is no reason to look again before the period is over.
            if !change.merged && spec(&change.old) == spec(&change.new) {
                return Vec::new();
            }
            change.object().map(|hpa| Key::of(&hpa.metadata)).into_iter().collect()
        });
        workers.run(controller, 5, &context.metrics, &stop).await;
    }

    fn forget(&self, key: &Key) {
        self.memories.lock().remove(key);
        self.selectors.lock().remove(key);
    }

    /// Writes the target's scale, over others' writes in between.
    async fn rescale(&self, key: &Key, name: &str, found: &mut Found, to: i32, why: &Cause) -> Result<(), Error> {
        let client = &self.context.client;
        for _ in 1..TRIES {
            found.scale["spec"]["replicas"] = json!(to);
            match client.update_raw(&found.resource, "scale", &found.scale, why).await {
                Err(error) if error.is_conflict() => {
                    let live = client.get_subresource::<DynamicObject>(&found.resource, &key.namespace, name, "scale").await?;
                    found.scale = live.value;
                }
                other => return other.map(|_| ()),
            }
        }
        found.scale["spec"]["replicas"] = json!(to);
        client.update_raw(&found.resource, "scale", &found.scale, why).await.map(|_| ())
    }

    fn plan(&self, key: &Key, hpa: &HorizontalPodAutoscaler, observed: &Result<plan::Observed, String>) -> Decision {
        let mut memories = self.memories.lock();
        plan::plan(hpa, observed, memories.entry(key.clone()).or_default(), &self.settings, self.context.now())
    }

    async fn look(&self, key: &Key, hpa: &HorizontalPodAutoscaler) -> Result<(), Error> {
        let found = observe::target(&self.context, hpa).await;
        let mut observed = Err(String::new());
        let mut target = None;
        match found {
            Ok(found) => {
                observed = Ok(observe::observe(&self.context, hpa, observe::scale(&found.scale), &self.selectors).await);
                target = Some(found);
            }
            Err(problem) => observed = observed.map_err(|_| problem),
        }
        let mut decision = self.plan(key, hpa, &observed);
        if let (Some(rescale), Some(mut found)) = (decision.rescale.clone(), target) {
            let text = format!("{} to {} replicas: {}", rescale.from, rescale.to, rescale.reason);
            let why = cause(Self::NAME, &text, &hpa.metadata);
            let name = &hpa.spec.scale_target_ref.name;
            let outcome = self.rescale(key, name, &mut found, rescale.to, &why).await.map_err(|error| error.to_string());
            let mut memories = self.memories.lock();
            decision = plan::rescaled(hpa, decision, outcome, memories.entry(key.clone()).or_default(), self.context.now());
        }
        decision.notes.iter().for_each(|note| self.context.note(hpa, note));
        if let Some(problem) = &decision.problem {
            tracing::debug!(problem);
        }
        if hpa.status.as_ref() == Some(&decision.status) {
            return Ok(());
        }
        let why = cause(Self::NAME, "status", &hpa.metadata);
        let mut written = HorizontalPodAutoscaler { status: Some(decision.status), ..hpa.clone() };
        if decision.rescale.is_some_and(|rescale| rescale.to == 0) {
            // A conflict would lose the condition ScaledToZero, and the target would stay at zero.
            written.metadata.resource_version = None;
        }
        match self.context.client.update_status(&written, &why).await {
            Err(error) if !error.is_not_found() => {
                self.context.note(hpa, &Note::warning("FailedUpdateStatus", error.to_string()));
                Err(error)
            }
            _ => Ok(()),
        }
    }
}

impl Reconciler for Autoscaling {
    type Key = Key;
    const NAME: &'static str = "horizontal-pod-autoscaler";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Error> {
        let Some(hpa) = self.context.autoscalers.cache().get(&key.namespace, &key.name) else {
            self.forget(key);
            return Ok(None);
        };
        if let Err(error) = self.look(key, &hpa).await {
            // At the period, whatever happened: the metrics are no fresher before.
            tracing::warn!(%error, "cannot update autoscaler status");
        }
        Ok(Some(self.settings.period()))
    }
}
