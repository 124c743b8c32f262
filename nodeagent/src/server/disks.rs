//! What the containers and volumes of pods occupy on disk, for `/stats/summary`.
//!
//! To look takes time, so it is done once a minute at most and in the background: who asks gets what is known by then.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use balsa_process::lock::Mutex;
use balsa_process::task;
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use tokio::time::Instant;

use crate::disk;
use crate::runtime::{Occupied, Runtime};
use crate::view;
use crate::volume::Layout;

/// What was seen so lately is good enough.
pub(super) const FRESH: Duration = Duration::from_secs(60);
/// How long the first who asks waits for an answer.
pub(super) const PATIENCE: Duration = Duration::from_millis(300);
/// So many are measured at one time.
const PARALLEL: usize = 2;

/// All that was found.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Written {
    /// By the engine's identifier: what a container wrote into its own root file system, and to its log.
    pub containers: BTreeMap<String, (Occupied, Occupied)>,
    /// By the pod's UID: emptyDirs on the node's disk, by name.
    pub volumes: BTreeMap<String, BTreeMap<String, Occupied>>,
}

#[derive(Default)]
struct Known {
    looked: Option<Instant>,
    looking: bool,
    written: Arc<Written>,
}

/// Looks, and remembers.
pub struct Disks {
    runtime: Arc<dyn Runtime>,
    layout: Option<Layout>,
    known: Mutex<Known>,
}

impl Disks {
    /// Over an engine; without a layout there are no volumes.
    pub fn new(runtime: Arc<dyn Runtime>, layout: Option<Layout>) -> Self {
        Self { runtime, layout, known: Mutex::default() }
    }

    /// What is known of these containers and pods.
    pub async fn written(self: &Arc<Self>, containers: Vec<String>, pods: Vec<Arc<Pod>>) -> Arc<Written> {
        let due = {
            let mut known = self.known.lock();
            let due = !known.looking && known.looked.is_none_or(|looked| looked.elapsed() >= FRESH);
            known.looking |= due;
            due
        };
        if due {
            let own = self.clone();
            let look = task::spawn(async move {
                let written = Arc::new(own.look(containers, pods).await);
                *own.known.lock() = Known { looked: Some(Instant::now()), looking: false, written };
            });
            // It goes on when nobody waits any more.
            let _ = tokio::time::timeout(PATIENCE, look).await;
        }
        self.known.lock().written.clone()
    }

    async fn look(&self, containers: Vec<String>, pods: Vec<Arc<Pod>>) -> Written {
        let measure = |id: String| async move {
            let found = self.runtime.container_disk(&id).await.ok()?;
            Some((id, found))
        };
        let containers = futures::stream::iter(containers).map(measure).buffer_unordered(PARALLEL);
        let containers = containers.filter_map(std::future::ready).collect().await;
        let mut volumes = BTreeMap::new();
        for pod in &pods {
            let Some(layout) = &self.layout else { break };
            let paths = on_disk(pod, layout);
            let measured = task::spawn_blocking(move || {
                let each = paths.into_iter().filter_map(|(name, path)| Some((name, disk::occupied(&path).ok()?)));
                each.collect::<BTreeMap<_, _>>()
            });
            volumes.insert(view::uid(pod).to_owned(), measured.await.unwrap_or_default());
        }
        Written { containers, volumes }
    }
}

/// The emptyDirs of a pod that are on the node's disk, and where.
fn on_disk(pod: &Pod, layout: &Layout) -> Vec<(String, PathBuf)> {
    let spec = view::spec(pod);
    let names = spec.volumes.iter().flatten().filter(|volume| {
        volume.empty_dir.as_ref().is_some_and(|empty| empty.medium.as_deref().unwrap_or_default().is_empty())
    });
    names.map(|volume| (volume.name.clone(), layout.volume(view::uid(pod), &volume.name))).collect()
}

#[cfg(test)]
mod tests {
    use super::super::testing::{Engine, container};
    use super::*;

    #[tokio::test]
    async fn volumes_are_measured_and_remembered() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout::new(folder.path());
        std::fs::create_dir_all(layout.volume("u", "data")).unwrap();
        std::fs::write(layout.volume("u", "data").join("file"), vec![1; 50_000]).unwrap();
        let pod: Pod = serde_json::from_value(serde_json::json!({ "metadata": { "uid": "u" }, "spec": { "containers": [],
            "volumes": [{ "name": "data", "emptyDir": {} }, { "name": "memory", "emptyDir": { "medium": "Memory" } }] } }))
        .unwrap();
        let engine = Engine { containers: vec![container("c", 0, "running")] };
        let disks = Arc::new(Disks::new(Arc::new(engine), Some(layout.clone())));
        let ask = || disks.written(vec!["c-0".to_owned()], vec![Arc::new(pod.clone())]);
        let mut written = ask().await;
        while written.volumes.is_empty() {
            tokio::time::sleep(Duration::from_millis(5)).await;
            written = ask().await;
        }
        assert_eq!(written.volumes["u"].keys().collect::<Vec<_>>(), ["data"]);
        assert!(written.volumes["u"]["data"].bytes >= 50_000 && written.containers.is_empty(), "{written:?}");
        std::fs::remove_dir_all(layout.volume("u", "data")).unwrap();
        assert_eq!(ask().await, written, "nobody looks again so soon");
    }
}
