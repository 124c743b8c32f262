//! What is known about a cluster. Asking for something that is not known yet records a [`Need`]; the caller fetches the needs and
//! runs the diagnosis again, until there are none. So rules do no IO, and only what they ask for is fetched.

use std::cell::{Cell, OnceCell, RefCell};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

pub use balsa_outcomes::Report;
use balsa_proto::scheduler::ExplainResponse;
use jiff::Zoned;
use k8s_openapi::api::core::v1;
use serde::Deserialize;

use crate::health::Fault;
use crate::log::Log;
use crate::name::Catalog;
use crate::object::{Labels, Object};
use crate::time::age;
use crate::timeline::Timeline;
use crate::words::message;

/// Owner references that are followed at most; they may form a cycle.
const MAX_OWNERS: usize = 8;

/// Something to fetch.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// By [`crate::name::Resource::id`]; in all namespaces if that is empty.
    List {
        kind: String,
        namespace: String,
    },
    /// By [`crate::name::Resource::key`].
    History(String),
    Log {
        namespace: String,
        pod: String,
        container: String,
        previous: bool,
    },
    /// The log of a ready container, for which fewer lines and an answer of a few seconds ago will do.
    ReadyLog {
        namespace: String,
        pod: String,
        container: String,
        started_us: i64,
    },
    Sockets {
        node: String,
        uid: String,
    },
    /// What became of a pod's lookups, connections and probes.
    Outcomes {
        namespace: String,
        pod: String,
    },
    /// The scheduler's last attempt.
    Verdicts {
        namespace: String,
        pod: String,
    },
    /// Whether the engine has this image.
    Image(String),
}

/// The answer to the [`Need`] of the same name.
#[derive(Debug)]
pub enum Fact {
    List(Table),
    History(Option<Timeline>),
    /// The last lines.
    Log(Arc<Log>),
    Sockets(Vec<Socket>),
    Outcomes(Report),
    Verdicts(ExplainResponse),
    Image(bool),
    /// It does not exist by design, as history without an observer. With the reason.
    Unavailable(String),
    /// Its source should have answered, and did not. With the reason.
    Failed(String),
}

/// A socket that a pod listens on.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Socket {
    pub protocol: String,
    pub port: i64,
    pub address: IpAddr,
}

/// Positions in a table, by some key.
type Index = OnceCell<HashMap<String, Vec<usize>>>;

/// The objects of a list by namespace and name, with indexes that are built on first use.
#[derive(Debug)]
pub struct Table {
    objects: Vec<Object>,
    /// By the uid of an owner; Events by that of their object.
    by_owner: Index,
    /// By `NAMESPACE KEY=VALUE`, and again with an empty namespace.
    by_label: Index,
    /// The same for the labels of their pod templates.
    by_template_label: Index,
}

impl Table {
    pub fn new(mut objects: Vec<Object>) -> Self {
        objects.sort_by(|a, b| (a.namespace(), a.name()).cmp(&(b.namespace(), b.name())));
        Self { objects, by_owner: OnceCell::new(), by_label: OnceCell::new(), by_template_label: OnceCell::new() }
    }

    fn index(&self, keys: impl Fn(&Object) -> Vec<String>) -> HashMap<String, Vec<usize>> {
        let mut index: HashMap<String, Vec<usize>> = HashMap::new();
        for (position, object) in self.objects.iter().enumerate() {
            keys(object).into_iter().for_each(|key| index.entry(key).or_default().push(position));
        }
        index
    }
}

fn label_keys(namespace: &str, labels: &Labels) -> Vec<String> {
    labels.iter().map(|(key, value)| format!("{namespace} {key}={value}")).collect()
}

/// Whether labels include all of a selector without expressions, such as a Service's.
pub fn has_labels(labels: &Labels, selector: &Labels) -> bool {
    selector.iter().all(|(key, value)| labels.get(key) == Some(value))
}

#[derive(Debug)]
pub struct Facts {
    pub now: Zoned,
    pub catalog: Catalog,
    /// The cluster domain, if the cluster sets one.
    pub domain: Option<String>,
    /// The injected faults that are active or have just ended.
    pub faults: Vec<Fault>,
    /// `balsa fault heal` for this cluster.
    pub heal: String,
    /// `now` is a past moment, so no command would fit the objects as they are.
    pub is_past: bool,
    /// Each kind is fetched for all namespaces at once.
    whole_cluster: bool,
    known: BTreeMap<Need, Fact>,
    needs: RefCell<BTreeSet<Need>>,
    /// What was asked for and is unavailable, once for each question.
    gaps: RefCell<Vec<String>>,
    failures: Cell<usize>,
}

impl Facts {
    pub fn new(now: Zoned, catalog: Catalog, whole_cluster: bool) -> Self {
        Self {
            now,
            catalog,
            domain: None,
            is_past: false,
            faults: Vec::new(),
            heal: "balsa fault heal".to_owned(),
            whole_cluster,
            known: BTreeMap::new(),
            needs: RefCell::default(),
            gaps: RefCell::default(),
            failures: Cell::default(),
        }
    }

    /// What follows the name and the namespace in the full name of a Service: `.svc.cluster.local`.
    pub fn service_suffix(&self) -> String {
        format!(".svc.{}", self.domain.as_deref().unwrap_or("cluster.local").trim_end_matches('.'))
    }

    pub fn insert(&mut self, need: Need, fact: Fact) {
        self.known.insert(need, fact);
    }

    /// What to fetch before the next run. Lists come first: without them, rules ask about problems that do not exist.
    pub fn take_needs(&mut self) -> Vec<Need> {
        self.gaps.take();
        self.failures.take();
        let (lists, others): (Vec<Need>, Vec<Need>) =
            self.needs.take().into_iter().partition(|need| matches!(need, Need::List { .. }));
        if lists.is_empty() { others } else { lists }
    }

    fn ask(&self, need: Need) -> Option<&Fact> {
        let fact = self.known.get(&need);
        if matches!(fact, Some(Fact::Failed(_))) {
            self.failures.set(self.failures.get() + 1);
        }
        match fact {
            None => drop(self.needs.borrow_mut().insert(need)),
            Some(Fact::Unavailable(reason) | Fact::Failed(reason)) => self.gaps.borrow_mut().push(match need {
                Need::List { kind, .. } => format!("objects of kind {kind} ({reason})"),
                Need::History(_) => format!("history ({reason})"),
                Need::Log { .. } | Need::ReadyLog { .. } => format!("logs ({reason})"),
                Need::Sockets { .. } => format!("listening ports ({reason})"),
                Need::Outcomes { .. } => format!("calls ({reason})"),
                Need::Verdicts { .. } => format!("the scheduler's reason for each node ({reason})"),
                Need::Image(_) => format!("local images ({reason})"),
            }),
            Some(Fact::Outcomes(report)) => self.gaps.borrow_mut().extend(gaps_in(report)),
            Some(_) => {}
        }
        fact
    }

    /// How many questions had no answer so far.
    pub fn gap_count(&self) -> usize {
        self.gaps.borrow().len()
    }

    /// How many of those were [`Fact::Failed`].
    pub fn failure_count(&self) -> usize {
        self.failures.get()
    }

    /// Whether the logs of some ready containers were left out: of the past, or beyond the limit.
    pub fn has_unread_logs(&self) -> bool {
        let logs = || self.known.iter().filter(|(need, _)| matches!(need, Need::ReadyLog { .. })).map(|(_, fact)| fact);
        // Where no log can be read, as under `balsa dev`, no program runs.
        let has_logs = self.is_past || logs().any(|fact| matches!(fact, Fact::Log(_)));
        has_logs && logs().any(|fact| matches!(fact, Fact::Unavailable(_)))
    }

    /// What could not be checked, with the reasons.
    pub fn not_checked(&self) -> Vec<String> {
        let mut gaps = BTreeSet::from_iter(self.gaps.borrow().iter().cloned());
        for (need, fact) in &self.known {
            match (need, fact) {
                (_, Fact::List(table)) => gaps.extend(table.objects.iter().filter_map(|one| {
                    one.error_so_far().map(|error| format!("the fields of {} ({})", one.reference(), message(error)))
                })),
                (Need::History(key), Fact::History(Some(timeline))) => {
                    let error = timeline.versions.iter().find_map(|version| version.object.error_so_far());
                    gaps.extend(error.map(|error| format!("a recorded version of {key} ({})", message(error))));
                }
                _ => {}
            }
        }
        gaps.into_iter().collect()
    }

    /// The part of [`Self::not_checked`] that is about outcomes.
    pub fn traffic_gaps(&self) -> Vec<String> {
        let gaps = self.known.iter().flat_map(|known| match known {
            (Need::Outcomes { .. }, Fact::Outcomes(report)) => gaps_in(report),
            (Need::Outcomes { .. }, Fact::Unavailable(reason) | Fact::Failed(reason)) => vec![format!("calls ({reason})")],
            _ => Vec::new(),
        });
        BTreeSet::from_iter(gaps).into_iter().collect()
    }

    pub fn now_us(&self) -> i64 {
        self.now.timestamp().as_microsecond()
    }

    /// Whole seconds since a Unix time in microseconds.
    pub fn seconds_since(&self, us: i64) -> i64 {
        (self.now_us() - us) / 1_000_000
    }

    /// `2 min`
    pub fn age(&self, since_us: i64) -> String {
        age(self.now_us() - since_us)
    }

    fn table(&self, kind: &str, namespace: &str) -> Option<&Table> {
        let is_scoped = !self.whole_cluster && self.catalog.by_id(kind)?.is_namespaced;
        match self.ask(Need::List { kind: kind.to_owned(), namespace: if is_scoped { namespace } else { "" }.to_owned() }) {
            Some(Fact::List(table)) => Some(table),
            _ => None,
        }
    }

    /// The objects of a kind by name; with an empty namespace, of all namespaces.
    pub fn list(&self, kind: &str, namespace: &str) -> &[Object] {
        let all = self.table(kind, namespace).map_or(&[][..], |table| &table.objects);
        if namespace.is_empty() || all.first().is_some_and(|first| !first.resource.is_namespaced) {
            return all;
        }
        &all[all.partition_point(|one| one.namespace() < namespace)..all.partition_point(|one| one.namespace() <= namespace)]
    }

    pub fn get(&self, kind: &str, namespace: &str, name: &str) -> Option<&Object> {
        let all = self.list(kind, namespace);
        all.binary_search_by(|one| one.name().cmp(name)).ok().map(|position| &all[position])
    }

    /// The objects of a kind that an object owns.
    pub fn owned(&self, owner: &Object, kind: &str) -> Vec<&Object> {
        let Some(table) = self.table(kind, owner.namespace()) else { return Vec::new() };
        let owners = |one: &Object| one.owner_uids().map(str::to_owned).collect();
        let positions = table.by_owner.get_or_init(|| table.index(owners)).get(owner.uid());
        positions.into_iter().flatten().map(|position| &table.objects[*position]).collect()
    }

    /// The objects of [`Self::list`] that have all these labels.
    pub fn labelled(&self, kind: &str, namespace: &str, labels: &Labels) -> Vec<&Object> {
        self.select(kind, namespace, labels, |table| &table.by_label, Object::labels)
    }

    /// The workloads with all these labels in their pod template.
    pub fn with_template(&self, namespace: &str, labels: &Labels) -> Vec<&Object> {
        let of_kind = |kind: &&str| self.select(kind, namespace, labels, |table| &table.by_template_label, template_labels);
        WORKLOADS.iter().flat_map(of_kind).collect()
    }

    fn select(
        &self,
        kind: &str,
        namespace: &str,
        labels: &Labels,
        index: fn(&Table) -> &Index,
        labels_of: fn(&Object) -> &Labels,
    ) -> Vec<&Object> {
        let Some(table) = self.table(kind, namespace) else { return Vec::new() };
        let index = index(table).get_or_init(|| {
            table.index(|one| {
                BTreeSet::from([one.namespace(), ""]).into_iter().flat_map(|scope| label_keys(scope, labels_of(one))).collect()
            })
        });
        let candidates = label_keys(namespace, labels).into_iter().map(|key| index.get(&key).map_or(&[][..], Vec::as_slice));
        let Some(fewest) = candidates.min_by_key(|positions| positions.len()) else {
            return self.list(kind, namespace).iter().collect();
        };
        fewest.iter().map(|position| &table.objects[*position]).filter(|one| has_labels(labels_of(one), labels)).collect()
    }

    /// The Events about an object, the newest first.
    pub fn events(&self, object: &Object) -> Vec<&v1::Event> {
        let mut events = Vec::from_iter(self.owned(object, "Event").into_iter().filter_map(|event| get!(event, Event)));
        events
            .sort_by_cached_key(|event| Reverse((event_time(event), text!(event.metadata.resource_version).parse::<u64>().ok())));
        events
    }

    /// The newest Event with this reason.
    pub fn event(&self, object: &Object, reason: &str) -> Option<&v1::Event> {
        self.events(object).into_iter().find(|event| text!(event.reason) == reason)
    }

    /// The outermost built-in workload that controls an object, or else the object itself.
    pub fn workload<'a>(&'a self, object: &'a Object) -> &'a Object {
        let owner = |one: &&'a Object| {
            let reference = one.controller()?;
            let kind = self.catalog.of(&reference.api_version, &reference.kind).filter(|kind| WORKLOADS.contains(&&*kind.id))?;
            self.get(&kind.id, one.namespace(), &reference.name).filter(|owner| owner.uid() == reference.uid)
        };
        std::iter::successors(Some(object), owner).take(MAX_OWNERS).last().unwrap_or(object)
    }

    /// The recorded versions and steps of the newest object with this name.
    pub fn history(&self, kind: &str, namespace: &str, name: &str) -> Option<&Timeline> {
        match self.ask(Need::History(self.catalog.by_id(kind)?.key(namespace, name)))? {
            Fact::History(timeline) => timeline.as_ref(),
            _ => None,
        }
    }

    pub fn history_of(&self, object: &Object) -> Option<&Timeline> {
        self.history(object.kind(), object.namespace(), object.name()).filter(|timeline| timeline.uid() == object.uid())
    }

    pub fn log(&self, pod: &Object, container: &str, previous: bool) -> Arc<Log> {
        let (namespace, pod, container) = (pod.namespace().to_owned(), pod.name().to_owned(), container.to_owned());
        self.ask_log(Need::Log { namespace, pod, container, previous })
    }

    /// A hollow node runs no program, and reports port 0.
    fn is_hollow(&self, pod: &Object) -> bool {
        let node = self.get("Node", "", pod.node_name());
        node.and_then(|node| get!(node, Node.status.daemon_endpoints.kubelet_endpoint)).is_some_and(|agent| agent.port == 0)
    }

    pub fn outcomes(&self, pod: &Object) -> Option<&Report> {
        let has_run = pod.container_statuses().any(|one| get!(one.state.waiting).is_none() || one.restart_count > 0);
        if !has_run || pod.is_deleted || self.is_hollow(pod) {
            return None;
        }
        match self.ask(Need::Outcomes { namespace: pod.namespace().to_owned(), pod: pod.name().to_owned() })? {
            Fact::Outcomes(report) => Some(report),
            _ => None,
        }
    }

    pub fn ready_log(&self, pod: &Object, container: &str, started_us: i64) -> Arc<Log> {
        if self.is_hollow(pod) {
            return Arc::default();
        }
        let namespace = pod.namespace().to_owned();
        self.ask_log(Need::ReadyLog { namespace, pod: pod.name().to_owned(), container: container.to_owned(), started_us })
    }

    /// Empty if it is not known.
    fn ask_log(&self, need: Need) -> Arc<Log> {
        match self.ask(need) {
            Some(Fact::Log(log)) => log.clone(),
            _ => Arc::default(),
        }
    }

    pub fn sockets(&self, pod: &Object) -> Option<&[Socket]> {
        match self.ask(Need::Sockets { node: pod.node_name().to_owned(), uid: pod.uid().to_owned() })? {
            Fact::Sockets(sockets) => Some(sockets),
            _ => None,
        }
    }

    pub fn verdicts(&self, pod: &Object) -> Option<&ExplainResponse> {
        match self.ask(Need::Verdicts { namespace: pod.namespace().to_owned(), pod: pod.name().to_owned() })? {
            Fact::Verdicts(verdicts) => Some(verdicts),
            _ => None,
        }
    }

    pub fn has_image(&self, image: &str) -> bool {
        matches!(self.ask(Need::Image(image.to_owned())), Some(Fact::Image(true)))
    }
}

fn gaps_in(report: &Report) -> Vec<String> {
    let rare = report.is_partial.then(|| "rare calls (a pod has more destinations than are counted)".to_owned());
    report.gaps.iter().cloned().chain(rare).collect()
}

/// The kinds that run pods from a template.
pub const WORKLOADS: [&str; 7] =
    ["Deployment", "StatefulSet", "DaemonSet", "CronJob", "Job", "ReplicaSet", "ReplicationController"];

/// The labels of a workload's pod template.
pub fn template_labels(workload: &Object) -> &Labels {
    let template = workload.template();
    map!(template.metadata.labels)
}

/// When an Event last happened.
pub fn event_time(event: &v1::Event) -> i64 {
    let repeated = time!(event.series.last_observed_time).or_else(|| time!(event.last_timestamp));
    repeated.or_else(|| time!(event.event_time)).or_else(|| time!(event.metadata.creation_timestamp)).unwrap_or(0)
}
