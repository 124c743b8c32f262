//! The recording workload: clients, watchers and lease holders at the stores and apiservers, and pods that keep changing.

mod api;
pub mod audit;
pub mod extended;
mod load;
mod member;
mod monitor;
pub mod pods;
pub mod proxy;
mod store;
pub mod writes;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_checks::history::{Call, Event, Op, Outcome};
use balsa_checks::record::{Micros, Record, Watch, WatchEvent};
use balsa_keys::{place, resource_prefix};
use balsa_rest::{Client, Request, Server, Tolerate as _};
use futures::FutureExt as _;
use futures::future::join_all;
use k8s_openapi::api::core::v1::Namespace;
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::{Value, json};
use tonic::transport::Channel;

use crate::clock::Clock;
use crate::cluster::{Cluster, TIMEOUT, collection, retry};
use crate::experiment;
use proxy::Proxy;
pub use store::revision;

/// The label of workloads' namespaces.
const LABEL: &str = "balsa.dev/chaos";
/// The prefix of all workloads' keys in the store.
pub const KEYS: &str = "/balsa-chaos/";
/// Longer than the store's own timeout: a client that cancels first would hide what the store does after an election.
const CALL_TIMEOUT: Duration = Duration::from_secs(8);
/// The pause after a failed request.
const BACKOFF: Duration = Duration::from_millis(100);
/// A watch without events for this long moves to the next server.
const WATCH_IDLE: Duration = Duration::from_secs(2);
/// Clients stop here, which keeps a run below 1 GiB.
pub const MAX_OPERATIONS: usize = 500_000;

/// A Raft term with its leader.
#[derive(Debug, Clone, Serialize)]
pub struct Term {
    pub from: Micros,
    /// When it last claimed to lead.
    pub to: Micros,
    pub term: u64,
    pub leader: String,
}

pub struct Workload<'a> {
    pub cluster: &'a Cluster,
    pub settings: &'a experiment::Workload,
    pub namespace: &'a str,
    pub seed: u64,
    pub clock: Clock,
    pub proxy: Proxy,
    pub record: Mutex<Record>,
    pub terms: Mutex<Vec<Term>>,
}

/// The part of the workload that needs only connections, and so also runs in a simulation.
pub struct Clients<'a> {
    pub stores: &'a [(String, Channel)],
    pub apiservers: &'a [(String, Server)],
    pub settings: &'a experiment::Workload,
    pub namespace: &'a str,
    pub seed: u64,
    pub clock: Clock,
    pub pace: Pace,
    pub proxy: &'a Proxy,
    pub record: &'a Mutex<Record>,
}

/// How much the clients slow down.
#[derive(Clone, Copy)]
pub struct Pace {
    /// Lengthens the pause between two operations of a store client.
    pub store_pause: fn(Duration) -> Duration,
    /// The same for the other clients.
    pub pause: fn(Duration) -> Duration,
    /// Multiplies the times after which a client asks again.
    pub patience: u32,
}

impl Pace {
    pub const FULL: Self = Self { store_pause: std::convert::identity, pause: std::convert::identity, patience: 1 };
}

/// Creates an object. Idempotent, so that it can be retried after a lost response.
pub async fn create(writer: &Client, namespace: &str, object: &Value) -> Result<()> {
    let created = writer.create(namespace, object).await.tolerate(&[409]);
    created.with_context(|| format!("cannot create the workload's {}", object["kind"].as_str().unwrap_or_default()))?;
    Ok(())
}

/// Creates the namespace, and what [`Clients`] expect to exist.
pub async fn prepare_clients(writer: &Client, store: &Channel, namespace: &str, settings: &experiment::Workload) -> Result<()> {
    let own = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace, "labels": {LABEL: "workload"}}});
    create(writer, "", &own).await?;
    if settings.absent_member {
        retry(Duration::from_secs(30), async || member::add(store).await).await?;
    }
    if settings.has_api_writes() {
        retry(Duration::from_secs(30), async || create(writer, namespace, &writes::contended()).await).await?;
    }
    Ok(())
}

/// Creates the namespace and its objects.
pub async fn install(cluster: &Cluster, namespace: &str, settings: &experiment::Workload) -> Result<()> {
    prepare_clients(&cluster.writer(), &cluster.stores[0].1, namespace, settings).await?;
    let mut objects = pods::objects();
    if settings.is_extended() {
        extended::extend(&mut objects, &extended::claim(cluster).await?);
    }
    for object in objects.iter().filter(|_| settings.pods) {
        retry(Duration::from_secs(30), async || create(&cluster.writer(), namespace, object).await).await?;
    }
    Ok(())
}

/// The namespaces of all workloads.
pub async fn namespaces(cluster: &Cluster) -> Result<Vec<String>> {
    let all = cluster.list::<Namespace>("").await?.into_iter().map(|namespace| namespace.metadata);
    Ok(all
        .filter(|metadata| metadata.labels.as_ref().is_some_and(|labels| labels.contains_key(LABEL)))
        .flat_map(|own| own.name)
        .collect())
}

/// Deletes the namespaces, keys and absent member of all workloads, without waiting for their pods.
pub async fn remove(cluster: &Cluster) -> Result<()> {
    retry(Duration::from_secs(10), async || {
        for name in namespaces(cluster).await? {
            cluster.writer().delete::<Namespace>("", &name, None).await.tolerate(&[404, 409])?;
        }
        let (_, channel) = &cluster.stores[rand::random_range(0..cluster.stores.len())];
        member::remove(channel).await?;
        store::delete_keys(channel).await
    })
    .await
}

fn read(key: &str) -> Op {
    Op::Range { from: key.to_owned(), to: format!("{key}\0") }
}

/// The prefix of the store clients' keys.
pub fn key_prefix(namespace: &str) -> String {
    format!("{KEYS}{namespace}/")
}

/// The prefix in the store of a resource in a namespace.
pub fn registry_prefix(namespace: &str, resource: &str) -> String {
    resource_prefix("", resource) + &place(namespace, "")
}

impl Workload<'_> {
    pub fn clients(&self) -> Clients<'_> {
        let Self { cluster: Cluster { stores, apiservers, .. }, settings, namespace, seed, clock, proxy, record, .. } = self;
        Clients { stores, apiservers, settings, namespace, seed: *seed, clock: *clock, pace: Pace::FULL, proxy, record }
    }

    /// The log of one of its pods.
    pub async fn log(&self, pod: &str) -> Result<String> {
        let request = Request::get(collection("v1", self.namespace, &format!("pods/{pod}/log")));
        let answer = self.cluster.api.clone().with_limit(TIMEOUT).send(request).await?;
        ensure!(answer.code == 200, "cannot read the log of pod {pod}: {}", answer.text());
        Ok(answer.text().into_owned())
    }

    /// Runs the clients, watchers and monitors until it is dropped. Watches begin after the revision `start`.
    pub async fn run(&self, start: i64) -> std::convert::Infallible {
        let clients = self.clients();
        let mut tasks = vec![monitor::terms(self).boxed_local(), clients.run(start).map(drop).boxed_local()];
        for server in 0..clients.stores.len() {
            tasks.extend(self.settings.audit.then(|| audit::claims(&clients, server).boxed_local()));
        }
        tasks.extend(self.settings.pods.then(|| monitor::containers(self).boxed_local()));
        join_all(tasks).await;
        std::future::pending().await
    }
}

impl Clients<'_> {
    /// Runs them until it is dropped. Watches begin after the revision `start`.
    pub async fn run(&self, start: i64) -> std::convert::Infallible {
        let mut tasks = Vec::from_iter((0..3).map(|holder| store::hold_leases(self, holder).boxed_local()));
        for server in 0..self.stores.len() {
            // A writer at an isolated store spends its time in timeouts, so stale reads need a client of their own.
            tasks.extend([true, false].map(|writes| store::client(self, server, writes).boxed_local()));
            tasks.push(store::watch(self, server, start).boxed_local());
            tasks.extend(self.settings.absent_member.then(|| member::follow(self, server).boxed_local()));
        }
        for server in 0..self.apiservers.len() {
            tasks.extend([api::client(self, server).boxed_local(), api::watch(self, server, "configmaps").boxed_local()]);
            tasks.extend(self.settings.pods.then(|| api::watch(self, server, "pods").boxed_local()));
        }
        tasks.extend(self.settings.has_api_writes().then(|| writes::run(self).boxed_local()));
        tasks.extend(self.settings.absent_member.then(|| member::update(self).boxed_local()));
        tasks.extend(self.settings.compact_every.map(|period| load::compact(self, period.0).boxed_local()));
        tasks.extend(self.settings.load.iter().map(|load| load::write(self, load).boxed_local()));
        join_all(tasks).await;
        std::future::pending().await
    }

    async fn pause(&self, usual: Duration) {
        tokio::time::sleep((self.pace.pause)(usual)).await;
    }

    async fn back_off(&self) {
        tokio::time::sleep(BACKOFF * self.pace.patience).await;
    }

    fn add_client(&self, name: String) -> usize {
        let clients = &mut self.record.lock().clients;
        clients.push(name);
        clients.len() - 1
    }

    /// Records a call before it is sent, so that one that is in flight at the end is in the history too.
    async fn call(&self, client: usize, call: &Call, send: impl Future<Output = Result<Outcome>>) -> Outcome {
        let event = Event { client, call: call.clone(), called: self.clock.now(), returned: u64::MAX, outcome: Outcome::Unknown };
        let index = self.record.lock().history.len();
        if index >= MAX_OPERATIONS {
            return std::future::pending().await;
        }
        self.record.lock().history.push(event);
        let Ok(Ok(outcome)) = tokio::time::timeout(CALL_TIMEOUT, send).await else {
            tokio::time::sleep(BACKOFF).await;
            return Outcome::Unknown;
        };
        let event = &mut self.record.lock().history[index];
        (event.returned, event.outcome) = (self.clock.now(), outcome.clone());
        outcome
    }

    fn add_watch(&self, watcher: &str, prefix: &str, after: i64) -> usize {
        let watches = &mut self.record.lock().watches;
        watches.push(Watch { watcher: watcher.to_owned(), prefix: prefix.to_owned(), after, events: Vec::new() });
        watches.len() - 1
    }

    fn deliver(&self, watch: usize, event: WatchEvent) {
        self.record.lock().watches[watch].events.extend(self.proxy.deliver(watch, event));
    }
}
