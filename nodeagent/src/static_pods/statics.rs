//! Which of the node's own pods start and end now. The decision is pure; only [`Statics::changed`] waits.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use tokio::sync::watch;

use super::manifest::MIRROR;
use crate::view;

/// The node's own pods, as their files say.
#[derive(Debug)]
pub struct Statics {
    wanted: Option<watch::Receiver<Vec<Arc<Pod>>>>,
}

impl Statics {
    /// None, for ever.
    pub fn none() -> Self {
        Self { wanted: None }
    }

    /// Those that come through the channel; what is in it already counts.
    pub fn new(wanted: watch::Receiver<Vec<Arc<Pod>>>) -> Self {
        Self { wanted: Some(wanted) }
    }

    /// Returns when they may have changed.
    pub async fn changed(&mut self) {
        let changed = match &mut self.wanted {
            Some(wanted) => wanted.changed().await.is_ok(),
            None => false,
        };
        if !changed {
            // There are none, or whoever read the files has stopped.
            std::future::pending::<()>().await;
        }
    }

    /// Which of those that are worked on have to end (as they look then), and which start.
    pub fn step(&self, working: &[Arc<Pod>], now: Timestamp) -> (Vec<Pod>, Vec<Arc<Pod>>) {
        let wanted = self.wanted.as_ref().map(|wanted| wanted.borrow().clone()).unwrap_or_default();
        plan(&wanted, working, now)
    }
}

/// A pod whose file has gone ends with its own grace. One whose file has changed waits for its forerunner of that name.
fn plan(wanted: &[Arc<Pod>], working: &[Arc<Pod>], now: Timestamp) -> (Vec<Pod>, Vec<Arc<Pod>>) {
    let statics = working.iter().filter(|pod| view::is_static(pod) && !view::is_deleted(pod));
    let gone = statics.filter(|pod| !wanted.iter().any(|other| view::uid(other) == view::uid(pod)));
    let ends = gone.map(|pod| {
        let mut pod = Pod::clone(pod);
        pod.metadata.deletion_timestamp = Some(Time(now));
        pod.metadata.deletion_grace_period_seconds = Some(view::spec_grace_seconds(&pod));
        pod
    });
    let same_name = |a: &Pod, b: &Pod| view::name(a) == view::name(b) && view::namespace(a) == view::namespace(b);
    let free = |pod: &&Arc<Pod>| !working.iter().any(|other| same_name(other, pod));
    (ends.collect(), wanted.iter().filter(free).cloned().collect())
}

/// Whether `mirror` shows `pod`.
pub fn mirrors(mirror: &Pod, pod: &Pod) -> bool {
    let hash = mirror.metadata.annotations.as_ref().and_then(|notes| notes.get(MIRROR));
    view::is_static(pod) && hash.map(String::as_str) == Some(view::uid(pod))
}

/// The pod with what the API shows of it.
pub fn with_status(pod: &Pod, mirror: Option<&Pod>) -> Pod {
    let status = mirror.filter(|mirror| mirrors(mirror, pod)).and_then(|mirror| mirror.status.clone());
    Pod { status, ..pod.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(name: &str, uid: &str) -> Arc<Pod> {
        let value = serde_json::json!({ "metadata": { "name": name, "namespace": "ns", "uid": uid,
            "annotations": { "kubernetes.io/config.source": "file" } }, "spec": { "containers": [], "terminationGracePeriodSeconds": 7 } });
        Arc::new(serde_json::from_value(value).unwrap())
    }

    #[test]
    fn a_changed_file_ends_the_old_pod_before_the_new_one_starts() {
        let now = Timestamp::UNIX_EPOCH;
        let (old, new) = (pod("a", "1"), pod("a", "2"));
        let (ends, starts) = plan(std::slice::from_ref(&new), std::slice::from_ref(&old), now);
        assert_eq!((ends.len(), starts.len()), (1, 0));
        assert_eq!(ends[0].metadata.deletion_grace_period_seconds, Some(7));
        let (ends, starts) = plan(std::slice::from_ref(&new), &[], now);
        assert_eq!((ends.len(), starts.len()), (0, 1));
        assert_eq!(plan(std::slice::from_ref(&new), &[new.clone()], now), (vec![], vec![]), "nothing to do");
        let ending = Arc::new(plan(&[], std::slice::from_ref(&old), now).0.remove(0));
        assert_eq!(plan(&[], &[ending], now), (vec![], vec![]), "it ends already");
    }
}
