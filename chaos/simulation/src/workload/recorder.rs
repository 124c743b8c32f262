//! Follows the journal and the engines. It sends no request, and decodes each write once.

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_api::decode::lean::without_managed_fields;
use balsa_chaos::archive;
use balsa_checks::record::{Change, Container, Difference, Extended, Lapse, Micros, Object, Record, Sample};
use balsa_checks::simulated::kinds::{Kind, Other};
use balsa_checks::simulated::state::State;
use balsa_checks::simulated::wanted::{self, LOOK_EVERY, Look};
use balsa_nodeagent::runtime::fake::FakeRuntime;
use balsa_nodeagent::runtime::{ContainerState, ContainerStatus, Runtime as _};
use futures::future::join_all;
use prost::Message as _;

use super::draw::Theme;
use super::objects::NAMESPACE;
use crate::cluster::Cluster;
use crate::journal::{Write, now};

/// The resources that the checks need beyond those of `balsa chaos`.
const RESOURCES: [&str; 13] = [
    "cronjobs.batch",
    "daemonsets.apps",
    "deployments.apps",
    "endpoints",
    "endpointslices.discovery.k8s.io",
    "jobs.batch",
    "namespaces",
    "persistentvolumeclaims",
    "persistentvolumes",
    "replicasets.apps",
    "resourcequotas",
    "services",
    "statefulsets.apps",
];
/// Of a container that has done its work, or that its agent has stopped.
const ORDINARY_EXITS: [i32; 3] = [0, 137, 143];

pub struct Recorder<'a> {
    cluster: &'a Cluster,
    prefixes: Vec<String>,
    seen: RefCell<Seen>,
}

#[derive(Default)]
struct Seen {
    writes_read: usize,
    changes: Vec<Change>,
    unreadable: Option<String>,
    /// The index in `changes` of each object that exists.
    current: BTreeMap<String, usize>,
    /// When each Lease was written, by name.
    renewals: BTreeMap<String, Vec<Micros>>,
    running: Vec<Container>,
    samples: Vec<Sample>,
    interrupted: BTreeSet<String>,
    lapses: Vec<Lapse>,
    /// The index in `lapses` of each difference of the last look.
    open: BTreeMap<Difference, usize>,
}

impl Seen {
    fn state(&self) -> State<'_> {
        State(self.current.iter().map(|(key, index)| (key.as_str(), &self.changes[*index])).collect())
    }

    fn add(&mut self, change: Change) {
        if change.kind().is_none() {
            self.current.remove(&change.key);
        } else {
            self.current.insert(change.key.clone(), self.changes.len());
        }
        self.changes.push(change);
    }

    fn sample(&mut self) {
        self.samples.push(Sample { at: now(), containers: self.running.clone() });
    }

    /// A container is in a sample at its first moment and at its last.
    fn container_changed(&mut self, node: &str, id: &str, status: Option<ContainerStatus>) {
        // Each engine counts from 1.
        let id = format!("{}@{node}", id.trim_start_matches('0'));
        let known = self.running.iter().position(|container| container.id == id);
        match (known, status) {
            (None, Some(ContainerStatus { state: ContainerState::Running { .. }, pod, name, attempt, .. })) => {
                let place = balsa_keys::place(&pod.namespace, &pod.name);
                self.running.push(Container {
                    id,
                    pod: place,
                    uid: pod.uid,
                    node: node.to_owned(),
                    name,
                    restart_count: attempt,
                    is_running: true,
                });
                self.sample();
            }
            (None, _) | (_, Some(ContainerStatus { state: ContainerState::Running { .. }, .. })) => {}
            (Some(index), _) => {
                self.sample();
                self.running.remove(index);
            }
        }
    }
}

fn decode_other(write: &Write) -> Result<Object> {
    let Some(value) = &write.value else { return Ok(Object::Deleted) };
    let stored = balsa_proto::api::Object::decode(value.clone())?;
    let other = Other::decode(&stored.kind, &without_managed_fields(&stored.body));
    Ok(Object::Other(other.with_context(|| format!("the checks know no {}", stored.kind))??))
}

impl<'a> Recorder<'a> {
    pub fn new(cluster: &'a Cluster) -> Self {
        Self { cluster, prefixes: archive::prefixes(NAMESPACE), seen: RefCell::default() }
    }

    fn caught_up(&self) -> RefMut<'_, Seen> {
        let mut seen = self.seen.borrow_mut();
        let writes = self.cluster.journal.writes();
        for write in &writes[std::mem::replace(&mut seen.writes_read, writes.len())..] {
            let object = || write.value.clone().and_then(|value| balsa_keys::envelope::decode(value, 0).ok()).unwrap_or_default();
            tracing::trace!(target: "writes", at = write.at, revision = write.revision, key = write.key, object = %object(), "stored");
            let (resource, place) = balsa_keys::split_key(&write.key).unwrap_or_default();
            if resource == "leases.coordination.k8s.io" {
                seen.renewals.entry(balsa_chaos::cluster::short_name(place).to_owned()).or_default().push(write.at);
            }
            let decoded = if RESOURCES.contains(&resource) {
                decode_other(write)
            } else if self.prefixes.iter().any(|prefix| write.key.starts_with(prefix)) {
                archive::decode(&write.key, write.value.as_deref().unwrap_or_default())
            } else {
                continue;
            };
            match decoded {
                Ok(object) => seen.add(Change { revision: write.revision, at: write.at, key: write.key.clone(), object }),
                Err(error) => seen.unreadable = Some(format!("cannot read {}: {error:#}", write.key)),
            }
        }
        seen
    }

    /// Copies of the present objects that pass a test.
    pub fn select(&self, test: &dyn Fn(&Change) -> bool) -> Vec<Change> {
        let seen = self.caught_up();
        seen.current.values().map(|index| &seen.changes[*index]).filter(|object| test(object)).cloned().collect()
    }

    pub fn has_removed(&self, object: &Change) -> bool {
        let seen = self.caught_up();
        seen.current.get(&object.key).is_none_or(|index| seen.changes[*index].uid() != object.uid())
    }

    /// The newest revision with this prefix that was written before a time.
    pub fn last_revision(&self, prefix: &str, before: Micros) -> i64 {
        let seen = self.caught_up();
        seen.changes
            .iter()
            .rfind(|change| change.at < before && change.key.starts_with(prefix))
            .map_or(0, |change| change.revision)
    }

    /// When an object other than a Lease was first written, from a time on.
    pub fn first_change_since(&self, since: Micros) -> Option<Micros> {
        let seen = self.caught_up();
        let is_object = |change: &Change| change.key.starts_with(balsa_keys::ROOT) && !matches!(change.object, Object::Lease(_));
        seen.changes.iter().find(|change| change.at >= since && is_object(change)).map(|change| change.at)
    }

    /// When a Lease was last written.
    pub fn renewed(&self, lease: &str) -> Micros {
        self.caught_up().renewals.get(lease).and_then(|times| times.last().copied()).unwrap_or(0)
    }

    /// Records and returns the present differences from the wanted state.
    pub fn look(&self) -> Vec<Lapse> {
        let seen = &mut *self.caught_up();
        let at = now();
        let unix_seconds = jiff::Timestamp::now().as_second();
        let found = wanted::differences(&Look {
            state: seen.state(),
            running: &seen.running,
            renewals: &seen.renewals,
            at,
            unix_seconds,
        });
        let earlier = std::mem::take(&mut seen.open);
        for difference in found {
            let index = earlier.get(&difference).copied().unwrap_or(seen.lapses.len());
            match seen.lapses.get_mut(index) {
                Some(lapse) => lapse.to = at,
                None => seen.lapses.push(Lapse { difference: difference.clone(), from: at, to: at }),
            }
            seen.open.insert(difference, index);
        }
        seen.open.values().map(|index| seen.lapses[*index].clone()).collect()
    }

    /// Records until it is dropped.
    pub async fn run(&self) -> Infallible {
        let looks = async {
            loop {
                tokio::time::sleep(Duration::from_micros(LOOK_EVERY)).await;
                self.look();
            }
        };
        futures::future::join(looks, join_all(self.engines().map(|(node, engine)| self.follow(node, engine)))).await.0
    }

    fn engines(&self) -> impl Iterator<Item = (&'a str, &'a FakeRuntime)> {
        self.cluster.hosts.iter().filter_map(|host| Some((host.name(), host.engine()?)))
    }

    async fn follow(&self, node: &str, engine: &FakeRuntime) {
        if let Ok(mut events) = engine.events().await {
            while let Some(event) = events.recv().await {
                let status = engine.inspect_container(&event.container_id).await.ok();
                let mut seen = self.seen.borrow_mut();
                if let Some(ContainerStatus { state: ContainerState::Exited { exit_code, .. }, .. }) = &status
                    && !ORDINARY_EXITS.contains(exit_code)
                {
                    seen.interrupted.insert(event.pod_uid);
                }
                seen.container_changed(node, &event.container_id, status);
            }
        }
        self.seen.borrow_mut().unreadable = Some(format!("the events of the engine of {node} have ended"));
    }

    /// The sandboxes of pods that are gone. A container does not outlast its sandbox.
    pub async fn leftovers(&self) -> Vec<String> {
        let mut found = Vec::new();
        for (node, engine) in self.engines() {
            let sandboxes = engine.list_sandboxes().await.unwrap_or_default();
            let seen = self.caught_up();
            let state = seen.state();
            let left = sandboxes.iter().filter(|sandbox| state.with_uid(&sandbox.pod.uid).is_none());
            found.extend(left.map(|sandbox| format!("the sandbox of pod {} on {node}", sandbox.pod.name)));
        }
        found
    }

    /// Moves what it has seen into the record.
    pub fn finish(&self, record: &mut Record) {
        let mut seen = std::mem::take(&mut *self.caught_up());
        seen.sample();
        record.extended = record.has_pods.then(|| Extended { daemons: daemons(&seen, record), readings: Vec::new() });
        record.changes = seen.changes;
        record.changes_missing = seen.unreadable;
        record.samples = seen.samples;
        let simulated = record.simulated.get_or_insert_default();
        simulated.interrupted = seen.interrupted;
        simulated.lapses = seen.lapses;
        simulated.heartbeats = seen.renewals;
    }
}

/// The DaemonSet's containers on each node without a taint, if the cluster has settled.
fn daemons(seen: &Seen, record: &Record) -> BTreeMap<String, usize> {
    let state = seen.state();
    if state.all(Kind::DaemonSet).is_empty() || !record.end.unsettled.is_empty() {
        return BTreeMap::new();
    }
    let prefix = balsa_keys::place(NAMESPACE, Theme::Daemons.app());
    let count = |node: &str| seen.running.iter().filter(|found| found.node == node && found.pod.starts_with(&prefix)).count();
    state
        .all(Kind::Node)
        .iter()
        .filter(|node| node.taints().is_empty())
        .map(|node| (node.name().to_owned(), count(node.name())))
        .collect()
}
