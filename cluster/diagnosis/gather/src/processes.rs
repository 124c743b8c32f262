//! Balsa's own processes and the injected faults, as an input of a diagnosis. The engine knows restarts, errors and active faults.
//! Asking the processes themselves finds those that are frozen, cut off or on another machine.

use std::time::Duration;

use anyhow::{Result, anyhow};
use balsa_cluster::connect::failures::{self, Failure};
use balsa_cluster::connect::faults::Active;
use balsa_cluster::connect::health::{self, Unserved};
use balsa_cluster::definition::layout::{BALANCER, Layout};
use balsa_cluster::definition::role::Role;
use balsa_cluster::docker::endpoint::Endpoint;
use balsa_cluster::state::select;
use balsa_explain::health::{Fault, Health, Process, State, last_report};
use balsa_explain::time::age;
use balsa_proto::observer::{Moment, Step};
use balsa_proto::steps::{FAULTS, LEADERS};
use futures::FutureExt as _;
use futures::future::join_all;
use tokio::time::timeout;

use crate::{OBSERVER, Sources, TIMEOUT};

/// The engine does not answer about a container while it starts that one, which takes long on a busy machine.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(30);
/// A running cluster renews its Leases far more often.
const UNRECORDED_US: i64 = 30_000_000;

pub struct Processes {
    pub health: Health,
    /// As the engine reports them.
    pub failures: Vec<Failure>,
}

/// A cluster of which nothing is known yet.
pub fn unchecked(layout: &Layout, at_us: i64, faults: Vec<Fault>) -> Health {
    let heal = layout.hint("fault heal");
    Health { at_us, faults, heal, stores: layout.store_names(), apiservers: layout.apiserver_names(), ..Health::default() }
}

/// A process in a state of which the engine does not know the cause.
pub fn process(layout: &Layout, service: &str, state: State) -> Process {
    let remedy = if layout.machine.is_some() {
        format!("check that its machine runs, can be reached and has kept its address, then run `{}` there", layout.hint("up"))
    } else {
        format!("see `docker logs {}`", layout.container(service))
    };
    Process { state, node: None, remedy }
}

/// The fault of a running injector.
pub fn fault(active: Active) -> Fault {
    let Active { kind, label, targets, cut_from, from, until, until_healed } = active;
    let until_us = if until_healed { None } else { Some(until * 1000) };
    Fault { kind, label, targets, cut_from, from_us: from * 1000, until_us, is_active: until > from }
}

impl Sources<'_> {
    /// The command that ends all faults. The page does not know the cluster's folder.
    pub(crate) fn heal(&self) -> String {
        if self.engine.is_some() { self.layout.hint("fault heal") } else { select::hint(self.layout, "fault heal") }
    }

    fn endpoint(&self) -> Result<Endpoint> {
        self.engine.clone().map_or_else(Endpoint::of_user, Ok)
    }

    async fn running_faults(&self) -> Result<Vec<Fault>> {
        let active = (self.list_faults)(self.layout, self.access.clone(), self.endpoint()?).await?;
        Ok(active.into_iter().map(fault).collect())
    }

    async fn steps(&self, object: &str) -> Result<Vec<Step>> {
        if self.layout.no_observer {
            return Ok(Vec::new());
        }
        self.ask(OBSERVER, async || self.history().await?.steps(object).await).await
    }

    async fn fetch_faults(&self) -> Result<Vec<Fault>> {
        if self.is_dev {
            return Ok(Vec::new());
        }
        let recorded = async || self.steps(FAULTS).await.map(|steps| Fault::recorded(&steps, self.at_us()));
        if self.moment().is_some() {
            return recorded().await;
        }
        let Ok(Ok(running)) = timeout(TIMEOUT, self.running_faults()).await else { return recorded().await };
        for fault in &running {
            self.silent.borrow_mut().extend(fault.targets.iter().filter(|target| fault.stops(target)).cloned());
        }
        let recorded = recorded().await.unwrap_or_default();
        // The injectors of other machines are only in the record.
        let is_remote = |fault: &Fault| self.layout.machine.is_some() && running.iter().all(|own| own.label != fault.label);
        let (remote, local): (Vec<Fault>, Vec<Fault>) = recorded.into_iter().partition(is_remote);
        Ok([remote, Fault::merged(running, local)].concat())
    }

    /// The active and the recent ones, or why they are not known.
    pub(crate) async fn faults(&self) -> Result<Vec<Fault>, String> {
        let fetch = || self.fetch_faults().map(|faults| faults.map_err(|error| error.to_string())).boxed_local();
        self.faults.get_or_init(fetch).await.clone()
    }

    /// Of the processes, the record has only what each store reported of its leader.
    async fn add_recorded(&self, health: &mut Health, moment: Moment) {
        let written_us = moment.at_ms * 1000;
        health.last_write_us = Some(written_us);
        if health.at_us - written_us > UNRECORDED_US {
            health.fail(format!("the last {} (no write is recorded)", age(health.at_us - written_us)));
        }
        let leaders = match self.steps(LEADERS).await {
            Ok(leaders) => leaders,
            Err(error) => return health.fail(format!("the stores' leaders ({error})")),
        };
        for store in self.layout.store_names() {
            if last_report(&leaders, &store, health.at_us).is_some_and(|step| step.targets.is_empty()) {
                health.processes.insert(store.clone(), process(self.layout, &store, State::Leaderless));
            }
        }
    }

    async fn failures(&self) -> Result<Vec<Failure>> {
        let mut all = failures::ask(&self.endpoint()?.connect().await?, self.layout).await?;
        // The page does not know which nodes and add-ons the cluster should have.
        if self.engine.is_some() {
            all.retain(|one| {
                one.state != failures::State::Missing || Role::of(&one.service).is_some_and(|role| role != Role::Node)
            });
        }
        Ok(all)
    }

    /// Asks the processes of which neither the engine nor a fault has told, all at once.
    async fn probe(&self, known: &Health) -> Vec<(String, Process)> {
        let Self { layout, access, .. } = *self;
        let ask = async |asked: health::Process| {
            let service = asked.service(layout);
            if known.is_stopped(&service) || known.is_disabled(&service) {
                return None;
            }
            let state = match asked.serves(layout, access).await {
                Ok(()) => State::Serving,
                Err(Unserved::Silent) => State::Silent,
                Err(Unserved::Leaderless) => State::Leaderless,
                Err(Unserved::Error(error)) => State::Refusing(error),
            };
            let node = if let health::Process::Agent(node) = asked { Some(node) } else { None };
            let found = Process { node, ..process(layout, &service, state) };
            Some((service, found))
        };
        let control_plane = join_all(health::Process::control_plane(layout).into_iter().map(&ask));
        let agents = async { join_all(health::ready_agents(layout, access).await.into_iter().map(&ask)).await };
        let (control_plane, agents) = tokio::join!(control_plane, agents);
        let mut all = Vec::from_iter(control_plane.into_iter().chain(agents).flatten());
        // The balancer only passes on the API servers' answers.
        if !all.iter().any(|(name, found)| known.apiservers.contains(name) && matches!(found.state, State::Serving)) {
            all.retain(|(name, _)| name != BALANCER);
        }
        all
    }

    async fn add_present(&self, health: &mut Health) -> Vec<Failure> {
        let gap = |reason: &str| format!("the cluster's processes ({reason})");
        let mut failures = Vec::new();
        match timeout(ENGINE_TIMEOUT, self.failures()).await {
            Ok(Ok(all)) => failures = all,
            // A user need not have access to the engine.
            Ok(Err(error)) => health.not_checked.push(gap(&error.to_string())),
            Err(_) => health.fail(gap("the Docker Engine does not answer")),
        }
        if failures.iter().filter(|one| one.state == failures::State::Missing).count() == self.layout.services().len() {
            health.not_checked.push(gap("the engine has no container of this cluster"));
            return Vec::new();
        }
        for failure in &failures {
            let state = State::Down { summary: failure.summary(self.layout), last_error: failure.last_error.clone() };
            let name = self.layout.name_of(&failure.service).to_owned();
            health.processes.insert(name, Process { state, node: None, remedy: failure.repair(self.layout) });
        }
        // A proven outage is told without waiting for timeouts.
        if health.outage().is_none() {
            let answers = self.probe(health).await;
            health.processes.extend(answers);
        }
        failures
    }

    /// The state of Balsa itself, at the time of these sources.
    pub async fn processes(&self) -> Processes {
        let faults = self.faults().await;
        let mut health = unchecked(self.layout, self.at_us(), faults.clone().unwrap_or_default());
        health.heal = self.heal();
        health.is_simulated = self.simulated.is_some();
        if let Err(reason) = faults {
            health.fail(format!("injected faults ({reason})"));
        }
        let mut failures = Vec::new();
        match self.moment() {
            // One process, without containers.
            _ if self.is_dev => {}
            Some(moment) => self.add_recorded(&mut health, moment).boxed_local().await,
            None => failures = self.add_present(&mut health).boxed_local().await,
        }
        Processes { health, failures }
    }

    /// Checks the processes beside a diagnosis. That is given up in an outage, in which the API would only time out.
    pub async fn beside_processes<T>(&self, diagnosis: impl Future<Output = Result<T>>) -> (Result<T>, Processes) {
        let mut diagnosis = Box::pin(diagnosis);
        let mut processes = Box::pin(self.processes());
        let processes = tokio::select! {
            result = &mut diagnosis => return (result, processes.await),
            processes = &mut processes => processes,
        };
        match processes.health.outage().filter(|_| self.moment().is_none()) {
            Some(outage) => (Err(anyhow!(outage.text())), processes),
            None => (diagnosis.await, processes),
        }
    }
}
