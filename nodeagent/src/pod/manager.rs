//! All pods of the node: a worker for each, and one listing of the engine for all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use balsa_client::informer::Change;
use balsa_process::planted;
use balsa_process::task::JoinSet;
use k8s_openapi::api::core::v1::Pod;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::actuate;
use super::life::Stage;
use super::shared::Shared;
use super::source::PodSource;
use super::worker::{Desired, Inbox};
use super::{orphans, supervise, teardown};
use crate::clock;
use crate::log_files;
use crate::runtime::{ContainerStatus, RuntimeEvent, SandboxStatus};
use crate::static_pods::statics::{self, Statics};
use crate::view;
use crate::volume::mount::PodVolumes;

/// Between two listings that were asked for.
const RELIST_LEAST: Duration = Duration::from_millis(100);
/// After this many listings without an event or a pod change, listings become this many times rarer.
const QUIET_LISTINGS: u32 = 6;

/// What the engine has of one pod.
#[derive(Debug, Clone)]
pub struct Snapshot {
    /// When the listing began.
    pub began: Instant,
    /// Its sandboxes.
    pub sandboxes: Vec<SandboxStatus>,
    /// Its containers.
    pub containers: Vec<ContainerStatus>,
}

struct Handle {
    desired: watch::Sender<Desired>,
    listed: watch::Sender<Snapshot>,
    events: mpsc::Sender<RuntimeEvent>,
}

/// Keeps a worker for every pod.
pub struct Manager {
    shared: Arc<Shared>,
    handles: BTreeMap<String, Handle>,
    workers: JoinSet<String>,
    /// What the engine had at the last listing, by UID.
    last: BTreeMap<String, Snapshot>,
    cleaning: BTreeSet<String>,
    cleaners: JoinSet<String>,
    statics: Statics,
    /// Told where the containers' logs are.
    logs: Option<watch::Sender<Option<log_files::Links>>>,
}

impl Manager {
    /// Without any pod yet.
    pub fn new(shared: Arc<Shared>) -> Self {
        Self {
            statics: Statics::none(),
            logs: None,
            shared,
            handles: BTreeMap::new(),
            workers: JoinSet::new(),
            last: BTreeMap::new(),
            cleaning: BTreeSet::new(),
            cleaners: JoinSet::new(),
        }
    }

    /// With the node's own pods too.
    #[must_use]
    pub fn with_statics(self, statics: Statics) -> Self {
        Self { statics, ..self }
    }

    /// Tells after each listing where the containers' logs are.
    #[must_use]
    pub fn with_logs(self, logs: Option<watch::Sender<Option<log_files::Links>>>) -> Self {
        Self { logs, ..self }
    }

    /// Works until `stop`. Before orphans are looked for all pods must be known, so this waits for that.
    pub async fn run(mut self, mut pods: PodSource, stop: CancellationToken) {
        // Nothing is planned before it is known what runs here already.
        while !self.list().await {
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(Duration::from_secs(1)) => {}
            }
        }
        self.update_statics(&pods);
        let mut events = self.shared.runtime.events().await.ok();
        let mut next = Instant::now() + self.shared.relist_after;
        // Until the API's pods are known only the node's own are run, and nothing is taken for an orphan.
        let known = pods.known();
        tokio::pin!(known);
        let mut is_synced = false;
        // Listings in a row with nothing else happening.
        let mut quiet_listings = 0;
        loop {
            let event = async {
                match &mut events {
                    Some(events) => events.recv().await,
                    None => std::future::pending().await,
                }
            };
            let relist = self.shared.clone();
            tokio::select! {
                () = stop.cancelled() => break,
                () = &mut known, if !is_synced => {
                    is_synced = true;
                    self.count_running(&pods);
                }
                change = pods.next(), if is_synced => match change {
                    Some(change) => self.changed(change),
                    None => break,
                },
                () = self.statics.changed() => self.update_statics(&pods),
                event = event => match event {
                    Some(event) => self.route(event),
                    None => events = None,
                },
                Some(done) = self.workers.join_next() => {
                    self.ended(done);
                    self.update_statics(&pods);
                }
                Some(done) = self.cleaners.join_next() => {
                    if let Ok(uid) = done {
                        self.cleaning.remove(&uid);
                    }
                }
                () = relist.relist.notified() => next = next.min(Instant::now() + RELIST_LEAST),
                () = tokio::time::sleep_until(next) => {
                    let started = Instant::now();
                    planted!(OrphansRemovedUnsynced, let is_synced = true);
                    let is_listed = self.list().await && is_synced;
                    if is_listed {
                        self.clean_orphans(&pods);
                    }
                    quiet_listings = if is_listed && events.is_some() { QUIET_LISTINGS.min(quiet_listings + 1) } else { 0 };
                    next = started + self.shared.relist_after * if quiet_listings < QUIET_LISTINGS { 1 } else { QUIET_LISTINGS };
                    if events.is_none() {
                        events = self.shared.runtime.events().await.ok();
                    }
                    continue;
                }
            }
            quiet_listings = 0;
            next = next.min(Instant::now() + self.shared.relist_after);
        }
    }

    /// Those that run already count first.
    fn count_running(&self, pods: &PodSource) {
        for pod in pods.list().into_iter().filter(|pod| !view::is_mirror(pod)) {
            if view::status(&pod).start_time.is_some() && !view::is_terminal(&pod) {
                // With what an earlier agent gave them, not with what they ask for meanwhile.
                let kept = if self.shared.hollow { None } else { actuate::load(&self.shared.layout, &pod).allocated };
                let counted = kept.map_or_else(|| pod.clone(), |given| Arc::new(given.applied_to(&pod)));
                self.shared.note(&pod, &counted, Stage::Running);
            }
        }
    }

    /// Starts and ends the node's own pods as their files come and go.
    fn update_statics(&mut self, pods: &PodSource) {
        let working: Vec<Arc<Pod>> = self.handles.values().map(|handle| handle.desired.borrow().pod.clone()).collect();
        let (ends, starts) = self.statics.step(&working, clock::now());
        for pod in ends {
            if let Some(handle) = self.handles.get(view::uid(&pod)) {
                let _ = handle.desired.send(Desired { pod: Arc::new(pod), gone: false });
            }
        }
        for pod in starts {
            let mirror = pods.get(view::namespace(&pod), view::name(&pod));
            self.desire(Arc::new(statics::with_status(&pod, mirror.as_deref())));
        }
    }

    /// What the API shows of one of our own has changed: its status is what we said last, or nothing where it is new.
    fn mirror_changed(&mut self, mirror: &Pod) {
        let own = self.handles.values().find(|handle| statics::mirrors(mirror, &handle.desired.borrow().pod));
        let Some(handle) = own.filter(|handle| !handle.desired.borrow().pod.metadata.deletion_timestamp.is_some()) else { return };
        let pod = Arc::new(statics::with_status(&handle.desired.borrow().pod, Some(mirror)));
        let _ = handle.desired.send(Desired { pod, gone: false });
    }

    pub(super) fn changed(&mut self, change: Change<Pod>) {
        let (old, new) = (change.old, change.new);
        let old = old.filter(|old| !view::is_mirror(old));
        if let Some(mirror) = new.as_ref().filter(|new| view::is_mirror(new)) {
            return self.mirror_changed(mirror);
        }
        if let Some(old) = old {
            let replaced = new.as_ref().is_none_or(|new| view::uid(new) != view::uid(&old));
            planted!(ReplacedPodRunsOn, let replaced = new.is_none());
            if replaced && let Some(handle) = self.handles.get(view::uid(&old)) {
                // Not left to its worker, which may run after that of the next pod.
                self.shared.gone.lock().insert(view::uid(&old).to_owned());
                // Fails only where the worker has ended.
                let _ = handle.desired.send(Desired { pod: old, gone: true });
            }
        }
        if let Some(new) = new {
            self.desire(new);
        }
    }

    /// Gives a pod to its worker; makes one where there is none.
    pub fn desire(&mut self, pod: Arc<Pod>) {
        let uid = view::uid(&pod).to_owned();
        if let Some(handle) = self.handles.get(&uid) {
            let _ = handle.desired.send(Desired { pod, gone: false });
            return;
        }
        let snapshot = self.last.get(&uid).cloned();
        let nothing = Snapshot { began: Instant::now(), sandboxes: Vec::new(), containers: Vec::new() };
        let snapshot = snapshot.unwrap_or(nothing);
        let (desired, hear_desired) = watch::channel(Desired { pod, gone: false });
        let (listed, hear_listed) = watch::channel(snapshot);
        let (events, hear_events) = mpsc::channel(64);
        let shared = self.shared.clone();
        let inbox = Inbox { desired: hear_desired, listed: hear_listed, events: hear_events };
        let name = uid.clone();
        self.workers.spawn(async move {
            supervise::run(shared, inbox).await;
            name
        });
        self.handles.insert(uid, Handle { desired, listed, events });
    }

    fn ended(&mut self, done: Result<String, tokio::task::JoinError>) {
        match done {
            Ok(uid) => {
                self.handles.remove(&uid);
                self.shared.gone.lock().remove(&uid);
            }
            Err(error) => tracing::error!(%error, "pod worker exited unexpectedly"),
        }
    }

    fn route(&mut self, event: RuntimeEvent) {
        // Its log has to be found before a short-lived pod is deleted.
        if event.what == "start" && self.shared.storage.files.is_some() {
            self.shared.relist.notify_one();
        }
        // Our own doing: the action that did it has seen it.
        if matches!(event.what.as_str(), "create" | "start") {
            return;
        }
        if let Some(handle) = self.handles.get(&event.pod_uid) {
            // A full queue loses nothing that the next listing does not bring.
            let _ = handle.events.try_send(event);
        }
    }

    /// Lists what the engine has and tells each worker whose pod looks different; whether the engine answered.
    pub(super) async fn list(&mut self) -> bool {
        let (began, _timer) = (Instant::now(), self.shared.timings.listing());
        let runtime = &self.shared.runtime;
        let listed = tokio::join!(runtime.list_sandboxes(), runtime.list_containers());
        let (sandboxes, containers) = match listed {
            (Ok(sandboxes), Ok(containers)) => (sandboxes, containers),
            (Err(error), _) | (_, Err(error)) => {
                tracing::warn!(%error, "cannot list containers");
                return false;
            }
        };
        if let Some(logs) = &self.logs {
            let links = Some(log_files::plan(&containers));
            logs.send_if_modified(|known| {
                let changed = *known != links;
                *known = links;
                changed
            });
        }
        let mut all: BTreeMap<String, Snapshot> = BTreeMap::new();
        let empty = || Snapshot { began, sandboxes: Vec::new(), containers: Vec::new() };
        for sandbox in sandboxes {
            all.entry(sandbox.pod.uid.clone()).or_insert_with(empty).sandboxes.push(sandbox);
        }
        for container in containers {
            all.entry(container.pod.uid.clone()).or_insert_with(empty).containers.push(container);
        }
        let again = std::mem::take(&mut *self.shared.again.lock());
        for (uid, handle) in &self.handles {
            let (old, new) = (self.last.get(uid), all.get(uid));
            let same = match (old, new) {
                (Some(old), Some(new)) => old.sandboxes == new.sandboxes && old.containers == new.containers,
                (None, None) => true,
                _ => false,
            };
            if !same || again.contains(uid) {
                let _ = handle.listed.send(new.cloned().unwrap_or_else(empty));
            }
        }
        self.last = all;
        true
    }

    /// Takes away what belongs to no pod of this node.
    fn clean_orphans(&mut self, pods: &PodSource) {
        let mut known: BTreeSet<String> = self.handles.keys().cloned().collect();
        known.extend(pods.list().iter().map(|pod| view::uid(pod).to_owned()));
        known.extend(self.cleaning.iter().cloned());
        let sandboxes: Vec<_> = self.last.values().flat_map(|snapshot| snapshot.sandboxes.clone()).collect();
        let containers: Vec<_> = self.last.values().flat_map(|snapshot| snapshot.containers.clone()).collect();
        let mut lost = orphans::plan(&known, &sandboxes, &containers);
        let on_disk = if self.shared.hollow { Vec::new() } else { self.shared.layout.pod_uids() };
        lost.extend(self.shared.storage.mounted_pods().into_iter().chain(on_disk).filter(|uid| !known.contains(uid)));
        for uid in lost {
            tracing::info!(uid, "removing an orphaned pod");
            self.cleaning.insert(uid.clone());
            let shared = self.shared.clone();
            self.cleaners.spawn(async move {
                let volumes = PodVolumes::new(shared.layout.clone(), shared.storage.clone(), shared.api.clone(), shared.hollow);
                if let Err(problem) = teardown::run(&shared, &volumes, &uid).await {
                    tracing::warn!(uid, problem, "cannot remove orphaned pod, retrying");
                }
                uid
            });
        }
    }
}
