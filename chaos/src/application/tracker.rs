//! Follows what all checks share: the application's pods, their logs, and the machine's load.

use std::cell::{Cell, Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use anyhow::Result;
use balsa_api::pod::{controller_of, is_terminal};
use balsa_checks::Problem;
use balsa_checks::application::availability::Sample;
use balsa_checks::record::{Micros, SECOND};
use balsa_rest::drain::full_name;
use bollard::query_parameters::LogsOptionsBuilder;
use futures::StreamExt as _;
use futures::channel::mpsc;
use k8s_openapi::api::core::v1::Pod;

use super::POLL;
use super::deletions::Deletions;
use super::lanes::{self, Lane, Log};
use super::load::Load;
use super::recovery::{Judgement, Moment, Recovered, Recovery, without_new_errors};
use super::replicas::{containers, is_serving, last_exit, time_to_recover, waiting_reason};
use crate::clock::Clock;
use crate::cluster::Cluster;
use crate::experiment::Experiment;
use crate::injectors::Injector;
use crate::nemesis::Injection;
use crate::order::{Action, Details, Order, Reply};
use crate::values::MAX_DURATION;

/// Each log that is followed takes a connection to the engine.
const MAX_FOLLOWED: usize = 100;
/// A container that writes more would keep the tool busy.
const MAX_STREAMED: usize = 32 << 20;

/// A container to follow: the engine's identifier, its pod, and the index of its log in that pod's lane.
type Followed = (String, String, usize);

pub struct Tracker<'a> {
    cluster: &'a Cluster,
    longest_recovery: Micros,
    /// That of the checks, and those of the faults' targets.
    namespaces: BTreeSet<String>,
    /// When the last look began, and the pods that have not finished.
    latest: RefCell<(Micros, Rc<Vec<Pod>>)>,
    /// How many pods were not ready at the start.
    unready_before: Cell<Option<usize>>,
    lanes: RefCell<BTreeMap<String, Lane>>,
    followed: RefCell<BTreeSet<String>>,
    /// Containers that the engine has reported as ended.
    ended: RefCell<BTreeSet<String>>,
    /// By the time at which containers ended, the last time that one of them was seen in its restart back-off.
    back_offs: RefCell<BTreeMap<Micros, Micros>>,
    deletions: RefCell<Deletions>,
    load: RefCell<Load>,
    gauge: RefCell<Option<Injector<'a>>>,
}

/// The engine's identifier, from `docker://ID`.
fn engine_id(id: Option<&String>) -> Option<&str> {
    id?.rsplit('/').next().filter(|id| !id.is_empty())
}

async fn list_pods(cluster: &Cluster, namespaces: &BTreeSet<String>) -> Result<Vec<Pod>> {
    let mut pods = Vec::new();
    for namespace in namespaces {
        pods.extend(cluster.list::<Pod>(namespace).await?);
    }
    Ok(pods)
}

impl<'a> Tracker<'a> {
    pub async fn new(cluster: &'a Cluster, experiment: &Experiment) -> Result<Self> {
        let own = experiment.namespace().unwrap_or_default();
        let targets = experiment.faults.iter().filter_map(|fault| fault.target.as_ref()?.pods());
        let namespaces = targets.map(|pods| pods.namespace(own)).chain([own]).map(str::to_owned).collect();
        let mut workloads: BTreeMap<Option<String>, Vec<Pod>> = BTreeMap::new();
        let mut deletions = Deletions::default();
        if !experiment.checks.is_empty() {
            let pods = list_pods(cluster, &namespaces).await?;
            deletions = Deletions::new(&pods);
            for pod in pods.into_iter().filter(|pod| pod.metadata.namespace.as_deref() == Some(own)) {
                workloads.entry(controller_of(&pod.metadata).map(|owner| owner.uid.clone())).or_default().push(pod);
            }
        }
        Ok(Self {
            cluster,
            longest_recovery: workloads.values().map(|pods| time_to_recover(pods)).max().unwrap_or(0),
            namespaces,
            latest: RefCell::default(),
            unready_before: Cell::default(),
            lanes: RefCell::default(),
            followed: RefCell::default(),
            ended: RefCell::default(),
            back_offs: RefCell::default(),
            deletions: deletions.into(),
            load: RefCell::default(),
            gauge: RefCell::default(),
        })
    }

    /// The time to allow for the slowest workload of the namespace, on which any other may depend.
    pub fn longest_recovery(&self) -> Micros {
        self.longest_recovery
    }

    /// Starts the injector that measures the load.
    pub async fn start(&self) -> Result<()> {
        let order = Order::new("load".to_owned(), Action::Probe, Vec::new());
        let order = Order { details: Details::Demand, duration: 3 * MAX_DURATION, ..order };
        self.gauge.replace(Some(Injector::start(self.cluster, &order).await?));
        Ok(())
    }

    /// Records until it is dropped; nothing without [`Self::start`].
    pub async fn run(&self, clock: Clock) {
        let Some(mut gauge) = self.gauge.take() else { return };
        // If it ends early, no later failure is put down to load.
        let measure = async {
            while let Ok(reply) = gauge.reply().await {
                match reply {
                    Reply::Demand(demand) => self.load.borrow_mut().0.push((clock.now(), demand)),
                    Reply::Started => {}
                    _ => break,
                }
            }
        };
        let (sender, receiver) = mpsc::unbounded();
        let look = async {
            loop {
                // The API may be a fault's target.
                for container in self.look(clock).await.unwrap_or_default() {
                    sender.unbounded_send(container).ok();
                }
                tokio::time::sleep(2 * POLL).await;
            }
        };
        tokio::join!(measure, look, receiver.for_each_concurrent(MAX_FOLLOWED, |container| self.follow(container)));
    }

    /// Returns the containers that are new.
    async fn look(&self, clock: Clock) -> Result<Vec<Followed>> {
        let at = clock.now();
        let mut pods = list_pods(self.cluster, &self.namespaces).await?;
        self.deletions.borrow_mut().look(at..clock.now(), &pods);
        let mut lanes = self.lanes.borrow_mut();
        lanes::note(&mut lanes, at, &pods);
        let mut new = Vec::new();
        for pod in &pods {
            let Some(lane) = lanes.get_mut(&full_name(pod)) else { continue };
            for container in containers(pod) {
                if let Some(id) = engine_id(container.container_id.as_ref())
                    && self.followed.borrow_mut().insert(id.to_owned())
                {
                    new.push((id.to_owned(), lane.pod.clone(), lane.logs.len()));
                    lane.logs.push(Log::new(format!("container {}, restart count {}", container.name, container.restart_count)));
                }
                if let Some(ended) = last_exit(container).and_then(|exit| exit.finished_at.as_ref())
                    && waiting_reason(container) == Some("CrashLoopBackOff")
                {
                    self.back_offs.borrow_mut().insert(clock.of_wall(ended.0.as_millisecond()), at);
                }
            }
        }
        pods.retain(|pod| !is_terminal(pod));
        self.latest.replace((at, Rc::new(pods)));
        self.unready_before.set(self.unready_before.get().or_else(|| Some(self.unready(&[]))));
        Ok(new)
    }

    /// A log is read while it is written, since the engine removes it with its container.
    async fn follow(&self, (id, pod, index): Followed) {
        let append = |bytes: &[u8]| {
            if let Some(lane) = self.lanes.borrow_mut().get_mut(&pod) {
                lane.logs[index].append(bytes);
            }
        };
        let options = LogsOptionsBuilder::default().stdout(true).stderr(true).timestamps(true).follow(true).tail("1000").build();
        let mut parts = self.cluster.docker.logs(&id, Some(options));
        let mut streamed = 0;
        while let Some(part) = parts.next().await {
            let bytes = match part {
                Ok(part) => part.into_bytes(),
                Err(error) => return append(format!("(the rest cannot be read: {error})\n").as_bytes()),
            };
            append(&bytes);
            streamed += bytes.len();
            if streamed > MAX_STREAMED {
                return append(format!("(not read beyond {} MiB)\n", MAX_STREAMED >> 20).as_bytes());
            }
        }
        if self.cluster.has_exited(&id).await {
            self.ended.borrow_mut().insert(id.clone());
        }
    }

    /// When the last look began, and its pods; `None` before the first.
    pub fn pods(&self) -> Option<(Micros, Rc<Vec<Pod>>)> {
        self.unready_before.get().map(|_| self.latest.borrow().clone())
    }

    /// Whether the API still shows a container of these pods as running that has ended. Such a status is no evidence.
    pub fn is_stale(&self, pods: &[Pod]) -> bool {
        let all = pods.iter().filter(|pod| is_serving(pod)).flat_map(containers);
        let running = all.filter(|container| container.state.as_ref().is_some_and(|state| state.running.is_some()));
        running.filter_map(|container| engine_id(container.container_id.as_ref())).any(|id| self.ended.borrow().contains(id))
    }

    fn unready(&self, except: &[Pod]) -> usize {
        let is_other = |pod: &&Pod| except.iter().all(|own| own.metadata.uid != pod.metadata.uid);
        self.latest.borrow().1.iter().filter(|pod| !is_serving(pod)).filter(is_other).count()
    }

    /// Whether, apart from these, no more pods are down than at the start.
    pub fn is_ready_except(&self, pods: &[Pod]) -> bool {
        Some(self.unready(pods)) <= self.unready_before.get() && !self.is_stale(&self.latest.borrow().1)
    }

    pub fn deletions(&self) -> Ref<'_, Deletions> {
        self.deletions.borrow()
    }

    pub fn load(&self) -> Ref<'_, Load> {
        self.load.borrow()
    }

    /// Until when a container that ended during the faults waited for its restart.
    pub fn back_off(&self, healed: Micros) -> Micros {
        self.back_offs.borrow().range(..=healed + SECOND).map(|(_, seen)| *seen).max().unwrap_or(0)
    }

    pub fn judge(&self, recovery: &Recovery, clock: Clock, healed: Micros, is_between_faults: bool, lane: &str) -> Judgement {
        let now = clock.now();
        let last_exit = self.deletions().last_exit(healed, now);
        let moment = Moment { now, healed, back_off: self.back_off(healed), last_exit, is_between_faults, load: &self.load() };
        recovery.judge(moment, lane)
    }

    /// The last word on a recovery, once all attempts of a check are known.
    pub fn confirm(
        &self,
        recovered: Recovered,
        samples: &[Sample],
        injections: &[Injection],
        healed: Micros,
    ) -> Result<Recovered, Problem> {
        let first = injections.iter().map(|fault| fault.from).min().unwrap_or(healed);
        without_new_errors(recovered, samples, first..healed, &self.load())
    }

    pub fn take_lanes(&self) -> Vec<Lane> {
        self.lanes.take().into_values().collect()
    }
}
