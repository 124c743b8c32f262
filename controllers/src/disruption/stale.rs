//! Takes back what a pod says of its disruption when it was not disrupted after all: whoever wrote the condition was to
//! delete the pod next, and did not.

use std::sync::Arc;
use std::time::Duration;

use balsa_client::{Error, Optional as _, Patch};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::plan::DELETION_TIMEOUT;
use crate::common::{Key, pods, time};
use crate::runtime::context::cause;
use crate::runtime::{Context, Reconciler, Workers, synced};

const TARGET: &str = "DisruptionTarget";

/// How long the condition may still stand; `None` where it stands for good or there is none. What a node's agent wrote may
/// take any time to become a deletion.
pub fn time_left(pod: &Pod, now: Timestamp) -> Option<Duration> {
    let condition = pods::condition(pod, TARGET).filter(|condition| condition.status == "True")?;
    if pods::is_terminating(pod) || pods::is_finished(pod) || condition.reason.as_deref() == Some("TerminationByKubelet") {
        return None;
    }
    let since = condition.last_transition_time.as_ref().map_or(Timestamp::UNIX_EPOCH, |time| time.0);
    Some(time::since(now, time::after(since, DELETION_TIMEOUT)))
}

/// The reconciler of such pods.
pub struct StaleDisruption {
    context: Context,
}

impl StaleDisruption {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [pods]).await {
            return;
        }
        let mut workers = Workers::default();
        workers.feed(&context.pods, |change| {
            let stands = |pod: &&Arc<Pod>| time_left(pod, Timestamp::UNIX_EPOCH).is_some();
            change.new.iter().filter(stands).map(|pod| Key::of(&pod.metadata)).collect()
        });
        let controller = Arc::new(Self { context: context.clone() });
        workers.run(controller, 1, &context.metrics, &stop).await;
    }
}

impl Reconciler for StaleDisruption {
    type Key = Key;
    const NAME: &'static str = "stale-disruption";

    async fn reconcile(&self, key: &Key) -> Result<Option<Duration>, Error> {
        let Some(pod) = self.context.pods.cache().get(&key.namespace, &key.name) else { return Ok(None) };
        let now = self.context.now();
        match time_left(&pod, now) {
            None => return Ok(None),
            Some(left) if !left.is_zero() => return Ok(Some(left)),
            Some(_) => {}
        }
        let condition = json!({
            "type": TARGET, "status": "False", "reason": null, "message": null, "lastTransitionTime": time::api(now),
            "observedGeneration": pod.metadata.generation,
        });
        let meta = balsa_client::preconditions(&pod.metadata);
        let patch = Patch::Strategic(json!({"metadata": meta, "status": {"conditions": [condition]}}));
        let why = cause(Self::NAME, "resetting a stale DisruptionTarget condition", &pod.metadata);
        self.context.client.patch::<Pod>(&key.namespace, &key.name, "status", patch, &why).await.optional()?;
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PodCondition;

    use super::*;
    use crate::cluster_tests::shared;
    use crate::testing::{at, pod};
    use balsa_client_fake::FakeApi;

    fn targeted(name: &str, since: Timestamp, reason: &str) -> Pod {
        let mut pod = Pod::clone(&pod(name).on("n1").phase("Running").arc());
        pod.status.get_or_insert_default().conditions.get_or_insert_default().push(PodCondition {
            type_: TARGET.to_owned(),
            status: "True".to_owned(),
            reason: Some(reason.to_owned()),
            message: Some("why".to_owned()),
            last_transition_time: time::api(since),
            ..PodCondition::default()
        });
        pod
    }

    #[test]
    fn how_long_it_stands() {
        let by_api = targeted("a", at(0), "EvictionByEvictionAPI");
        assert_eq!(time_left(&by_api, at(20)), Some(Duration::from_secs(100)));
        assert_eq!(time_left(&by_api, at(200)), Some(Duration::ZERO));
        assert_eq!(time_left(&targeted("a", at(0), "TerminationByKubelet"), at(200)), None);
        let mut going = by_api.clone();
        going.metadata.deletion_timestamp = time::api(at(1));
        assert_eq!(time_left(&going, at(200)), None);
        assert_eq!(time_left(&pod("plain").arc(), at(200)), None);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn it_is_taken_back() {
        let api = FakeApi::start().await;
        api.put(&targeted("old", at(0), "PreemptionByScheduler"));
        api.put(&targeted("young", Timestamp::now(), "PreemptionByScheduler"));
        let (context, _running) = shared(&api);
        let stop = CancellationToken::new();
        let task = tokio::spawn(StaleDisruption::run(context, stop.clone()));
        let status = |api: &FakeApi, name: &str| {
            let pod: Pod = api.get("default", name)?;
            pods::condition(&pod, TARGET).map(|condition| (condition.status.clone(), condition.reason.clone()))
        };
        api.until("the old one is taken back", |api| status(api, "old").filter(|now| *now == ("False".to_owned(), None))).await;
        assert_eq!(status(&api, "young").map(|now| now.0), Some("True".to_owned()));
        stop.cancel();
        task.await.expect("it ends");
    }
}
