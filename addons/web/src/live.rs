//! What all open pages share. The loops here run from the first open page until the last one is closed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use balsa_chaos::menu::{Active, EngineView, Role};
use balsa_cluster::connect::health;
use balsa_explain::why;
use balsa_proto::etcd::etcdserverpb::StatusRequest;
use balsa_proto::etcd::etcdserverpb::maintenance_client::MaintenanceClient;
use balsa_proto::steps::{EXPERIMENTS, FAULTS, LEADERS};
use futures::StreamExt as _;
use futures::future::{join_all, join4};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::cluster::{Cluster, now, on_thread};
use crate::guard::Token;
use crate::marks::{self, Mark, Marks};
use crate::messages::{Control, FaultError, Process};
use crate::stores::{self, Answers, Health};
use crate::summary::Checked;

/// Between two status requests to a store; half of it is the usual delay until a new leader is shown.
const STORE_POLL: Duration = Duration::from_millis(100);
const POLL: Duration = Duration::from_secs(1);
/// A store that takes longer does not answer.
const STORE_TIMEOUT: Duration = Duration::from_secs(1);
/// The diagnosis is repeated after a change, and after this time without one.
const DIAGNOSIS: Duration = Duration::from_secs(5);
const KEPT_ERRORS: usize = 3;

/// The latest answers of the processes and the engine.
#[derive(Default)]
pub struct Observed {
    stores: Vec<Answers>,
    /// By name: whether its container runs. Empty while the engine does not answer.
    running: BTreeMap<String, bool>,
    /// By name: whether an API server is ready, and whether the observer answers.
    answers: BTreeMap<String, bool>,
    faults: Vec<Active>,
    errors: Vec<FaultError>,
}

impl Observed {
    pub fn control(&self, cluster: &Cluster) -> Control {
        let process = |(name, runs): (&String, &bool)| {
            let is_stopped = |fault: &Active| ["pause", "node-lost"].contains(&&*fault.kind) && fault.targets.contains(name);
            let is_silent = self.answers.get(name) == Some(&false) || self.faults.iter().any(is_stopped);
            // The container of a process that is held down runs, and waits.
            let holds_down = |fault: &Active| fault.holds_down(name);
            Process::new(
                name,
                if !runs || self.faults.iter().any(holds_down) {
                    Health::Down
                } else if is_silent {
                    Health::Unresponsive
                } else {
                    Health::Up
                },
            )
        };
        // Of other machines' processes, only stores and API servers are asked.
        let mut all = self.running.clone();
        for name in cluster.layout.machine.iter().flat_map(|_| cluster.layout.apiserver_names()) {
            all.entry(name).or_insert(true);
        }
        Control {
            stores: stores::present(&cluster.layout.store_names(), &self.stores),
            processes: all.iter().filter_map(process).filter(|process| process.role != Role::Store).collect(),
            faults: self.faults.clone(),
            errors: self.errors.clone(),
        }
    }

    pub fn revision(&self) -> Option<i64> {
        stores::revision(&self.stores)
    }

    pub fn no_store_answers(&self) -> bool {
        !self.stores.is_empty() && self.stores.iter().all(|store| store.health.is_silent())
    }

    pub fn observer_answers(&self) -> bool {
        self.answers.get("observer") != Some(&false)
    }
}

pub struct Shared {
    cluster: Arc<Cluster>,
    pub observed: watch::Sender<Observed>,
    pub checked: watch::Sender<Checked>,
    pub marks: watch::Sender<Option<Marks>>,
    warnings: watch::Sender<Vec<Mark>>,
    /// Tells that a pod or a node has changed.
    pub changed: Notify,
}

/// The loops run until this is dropped.
pub struct Live {
    pub shared: Arc<Shared>,
    _stop: DropGuard,
}

fn publish<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|known| std::mem::replace(known, value) != *known);
}

impl Live {
    pub fn start(cluster: Arc<Cluster>, token: Token) -> Self {
        let stores = vec![Answers::default(); cluster.layout.store_numbers().len()];
        let (checked, marks, warnings, changed) = Default::default();
        let observed = watch::Sender::new(Observed { stores, ..Observed::default() });
        let (shared, stop) =
            (Arc::new(Shared { cluster, observed, checked, marks, warnings, changed }), CancellationToken::new());
        let (own, until) = (shared.clone(), stop.clone());
        on_thread(async move || until.run_until_cancelled(own.diagnose()).await);
        let (own, until) = (shared.clone(), stop.clone());
        on_thread(async move || {
            let layout = &own.cluster.layout;
            let stores =
                join_all(layout.store_numbers().into_iter().enumerate().map(|(index, number)| own.poll_store(index, number)));
            let apiservers = join_all(layout.apiserver_ports().into_iter().map(|(name, port)| own.poll_apiserver(name, port)));
            until.run_until_cancelled(join4(stores, apiservers, own.poll_record(&token), own.keep_following_engine())).await;
        });
        Self { shared, _stop: stop.drop_guard() }
    }
}

impl Shared {
    pub fn add_error(&self, text: String) {
        self.observed.send_modify(|Observed { errors, .. }| {
            errors.push(FaultError { at: now(), text });
            errors.drain(..errors.len().saturating_sub(KEPT_ERRORS));
        });
    }

    fn set_answers(&self, name: &str, answers: bool) {
        self.observed.send_if_modified(|observed| observed.answers.insert(name.to_owned(), answers) != Some(answers));
    }

    /// The name of a container that is down is not looked up: the engine would pass the query on to the machine's DNS server.
    fn is_down(&self, name: &str) -> bool {
        self.observed.borrow().running.get(name) == Some(&false)
    }

    async fn poll_store(&self, index: usize, number: u8) {
        let (Cluster { layout, access, .. }, name) = (&*self.cluster, format!("store{number}"));
        let mut connection = None;
        loop {
            let ask = async {
                let mut client = match connection.take() {
                    Some(client) => client,
                    None => MaintenanceClient::new(health::connect(layout, access, number).await.ok()?),
                };
                let status = client.status(StatusRequest {}).await.ok()?.into_inner();
                connection = Some(client);
                Some(status)
            };
            let status = if self.is_down(&name) { None } else { timeout(STORE_TIMEOUT, ask).await.ok().flatten() };
            let answer = status.ok_or_else(|| if self.is_down(&name) { Health::Down } else { Health::Unresponsive });
            self.observed.send_if_modified(|observed| observed.stores[index].add(answer));
            sleep(STORE_POLL).await;
        }
    }

    async fn poll_apiserver(&self, name: String, port: u16) {
        let api = self.cluster.access.api(port);
        let mut was_ready = false;
        loop {
            // One failure is usual while the stores elect a leader.
            let is_ready = !self.is_down(&name) && health::apiserver(&api).await.is_ok();
            self.set_answers(&name, std::mem::replace(&mut was_ready, is_ready) || is_ready);
            sleep(POLL).await;
        }
    }

    async fn poll_record(&self, token: &Token) {
        let mut connection = None;
        loop {
            let read = async {
                let history = match connection.take() {
                    Some(history) => history,
                    None => self.cluster.history().await?,
                };
                let (first, faults, leaders, experiments) =
                    tokio::try_join!(history.start(), history.steps(FAULTS), history.steps(LEADERS), history.steps(EXPERIMENTS))?;
                let (marks, runs) =
                    (marks::marks(&faults, &leaders, &self.warnings.borrow()), marks::runs(&experiments, token, now()));
                publish(&self.marks, Some(Marks { first: first.map_or_else(now, |first| first.at_ms), marks, runs }));
                connection = Some(history);
                anyhow::Ok(())
            };
            self.set_answers("observer", !self.is_down("observer") && matches!(timeout(2 * POLL, read).await, Ok(Ok(()))));
            sleep(POLL).await;
        }
    }

    async fn keep_following_engine(&self) {
        loop {
            let Err(error) = self.follow_engine().await;
            tracing::warn!(error = format!("{error:#}"), "cannot follow the engine");
            self.observed.send_modify(|observed| (observed.running, observed.faults) = Default::default());
            sleep(POLL).await;
        }
    }

    async fn follow_engine(&self) -> Result<Infallible> {
        let engine = EngineView::connect(self.cluster.site()?).await?;
        let mut changes = std::pin::pin!(engine.changes().ready_chunks(1000));
        loop {
            let (running, faults) = tokio::try_join!(engine.processes(), engine.faults())?;
            self.observed.send_modify(|observed| (observed.running, observed.faults) = (running, faults));
            // The engine's list may still be the old one when it sends an event.
            match timeout(2 * POLL, changes.next()).await {
                Ok(None) => bail!("the engine has ended its events"),
                _ => sleep(STORE_POLL).await,
            }
        }
    }

    /// After each diagnosis it pauses three times as long as that took, up to 6 s.
    async fn diagnose(&self) {
        // The first picture comes first.
        timeout(POLL, self.changed.notified()).await.ok();
        loop {
            let began = Instant::now();
            let survey = async {
                let sources = self.cluster.sources(None).await?;
                let mut facts = sources.facts(true).await?;
                let survey = sources.run(&mut facts, |facts| why::survey(facts, "")).await?;
                publish(&self.warnings, sources.run(&mut facts, |facts| marks::warnings(facts.list("Event", ""))).await?);
                Ok(survey)
            };
            publish(&self.checked, survey.await.into());
            // Waiting for a process that does not answer costs nothing.
            let took = began.elapsed().min(2 * POLL);
            sleep((3 * took).max(POLL / 4)).await;
            timeout(DIAGNOSIS.max(6 * took), self.changed.notified()).await.ok();
        }
    }
}
