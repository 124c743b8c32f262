//! Fetches what a diagnosis asks for (`balsa_explain::facts`), from the API, the observer's record, schedulers, nodes and the engine.

#![forbid(unsafe_code)]

pub mod history;
pub mod logs;
mod outcomes;
pub mod processes;
pub mod simulated;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use balsa_cluster::connect::access::Access;
use balsa_cluster::connect::faults::ListActive;
use balsa_cluster::definition::layout::Layout;
use balsa_cluster::disk::folder::Content;
use balsa_cluster::docker::endpoint::Endpoint;
use balsa_cluster::docker::engine::Engine;
use balsa_cluster::state::select;
use balsa_explain::facts::{Fact, Facts, Need, Socket, Table};
use balsa_explain::health::Fault;
use balsa_explain::name::{Catalog, Named, Resource};
use balsa_explain::object::Object;
use balsa_explain::timeline::Timeline;
use balsa_explain::why::{self, Diagnosis, Survey};
use balsa_keys::{envelope, place, resource_prefix, split_key};
use balsa_proto::etcd::mvccpb::KeyValue;
use balsa_proto::observer::Moment;
use balsa_proto::observer::find_request::Wanted;
use balsa_proto::scheduler::scheduler_client::SchedulerClient;
use balsa_proto::scheduler::{ExplainRequest, ExplainResponse};
use balsa_rest::{Answer, Client, Request};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use serde_json::json;
use tokio::sync::OnceCell;
use tonic::Code;
use tonic::transport::Channel;

use crate::history::History;
use crate::simulated::Run;

/// Requests at a time.
const PARALLEL: usize = 16;
/// For everything but lists. A source that has taken so long is not asked again.
const TIMEOUT: Duration = Duration::from_secs(10);
/// For the second attempt at a list.
const LIST_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY: Duration = Duration::from_millis(100);
const OBSERVER: &str = "observer";
/// For Secrets, of which the record has a substitute.
const SECRETS_TIMEOUT: Duration = Duration::from_secs(3);
/// The newest versions of an object that are searched for a change.
const VERSIONS: i64 = 1000;
/// Pods in one question to a node.
const PODS: usize = 50;
const DEFINITIONS: &str = "CustomResourceDefinition";

/// Where the objects come from.
pub enum Objects {
    Api,
    /// The newest ones in the observer's record, which needs no API server.
    Record,
    /// The same, also for Secrets.
    RecordOnly,
    /// The record at a past moment. Logs, sockets and schedulers know only the present.
    Past(Moment),
}

pub struct Sources<'a> {
    layout: &'a Layout,
    access: &'a Access,
    api: Client,
    objects: Objects,
    /// The Unix time in milliseconds that was asked for. In an outage it is later than the last recorded moment.
    pub asked_ms: Option<i64>,
    /// Whether the cluster's folder is that of `balsa dev`.
    pub is_dev: bool,
    /// Of a simulated run, there is only the record.
    simulated: Option<Run>,
    history: OnceCell<History>,
    list_faults: ListActive,
    faults: OnceCell<Result<Vec<Fault>, String>>,
    /// The sources that have timed out, or that a fault has stopped.
    silent: RefCell<BTreeSet<String>>,
    schedulers: OnceCell<Vec<Channel>>,
    /// `None` for the user's.
    pub engine: Option<Endpoint>,
    pub ready_logs: Arc<logs::ReadyLogs>,
    ready_log_count: Cell<usize>,
    outcome_count: Cell<usize>,
}

/// An object from the record; of one that is encrypted there, only the name.
fn decoded(resource: &Arc<Resource>, entry: &KeyValue) -> Object {
    let json = envelope::outline(entry.value.clone(), entry.mod_revision.unsigned_abs());
    json.ok().and_then(|(json, _)| Object::parse(resource.clone(), &json).ok()).unwrap_or_else(|| {
        let place = std::str::from_utf8(&entry.key).ok().and_then(split_key).unwrap_or_default().1;
        let (namespace, name) = place.split_once('/').unwrap_or(("", place));
        Object::new(resource.clone(), json!({"metadata": {"namespace": namespace, "name": name}}))
    })
}

/// For what only adds detail to a finding.
async fn optional(fetch: impl Future<Output = Result<Fact>>) -> Fact {
    match tokio::time::timeout(TIMEOUT, fetch).await {
        Ok(Ok(fact)) => fact,
        Ok(Err(error)) => Fact::Unavailable(error.to_string()),
        Err(_) => Fact::Unavailable(format!("no answer within {} s", TIMEOUT.as_secs())),
    }
}

impl<'a> Sources<'a> {
    /// `at` is `--at`; without it, `present` says where the objects come from.
    pub async fn open(
        layout: &'a Layout,
        access: &'a Access,
        at: Option<&str>,
        present: Objects,
        list_faults: ListActive,
    ) -> Result<Self> {
        let simulated = Run::of(layout);
        let mut sources = Self {
            layout,
            access,
            api: access.client(layout).with_limit(TIMEOUT),
            objects: present,
            asked_ms: None,
            is_dev: simulated.is_none() && matches!(select::content(&layout.state), Ok(Content::Dev)),
            simulated,
            history: OnceCell::new(),
            list_faults,
            faults: OnceCell::new(),
            silent: RefCell::default(),
            schedulers: OnceCell::new(),
            engine: None,
            ready_logs: Arc::default(),
            ready_log_count: Cell::default(),
            outcome_count: Cell::default(),
        };
        let end_of_run = (sources.simulated.is_some() && sources.moment().is_none()).then_some("now");
        if let Some(when) = at.or(end_of_run) {
            sources.objects = Objects::Past(sources.history().await?.moment(when).await?);
            if let Wanted::AtMs(at_ms) = balsa_explain::time::parse(when, &simulated::now(sources.simulated.as_ref()))? {
                sources.asked_ms = Some(at_ms);
            }
        }
        Ok(sources)
    }

    pub fn moment(&self) -> Option<Moment> {
        if let Objects::Past(moment) = self.objects { Some(moment) } else { None }
    }

    /// The time that the answer is about.
    fn at_us(&self) -> i64 {
        let now_us = simulated::now(self.simulated.as_ref()).timestamp().as_microsecond();
        self.moment().map_or(now_us, |moment| self.asked_ms.unwrap_or(moment.at_ms).saturating_mul(1000).min(now_us))
    }

    /// Asks a source that should answer, and once more after an error.
    async fn ask<T>(&self, source: &str, attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
        let twice = Box::pin(async {
            match attempt().await {
                Err(_) if !self.is_dev => tokio::time::sleep(RETRY).await,
                result => return result,
            }
            attempt().await
        });
        let is_silent = self.silent.borrow().contains(source);
        if !is_silent && let Ok(result) = tokio::time::timeout(TIMEOUT, twice).await {
            return result;
        }
        self.silent.borrow_mut().insert(source.to_owned());
        bail!("{source} does not answer")
    }

    /// The answer of a node's agent, or why there is none.
    async fn ask_node(&self, node: &str, path: &str) -> Result<Answer, String> {
        let attempt = async || {
            let answer = self.api.send(Request::get(path)).await.ok().filter(|answer| answer.code < 500 && answer.code != 429);
            answer.with_context(|| format!("{node} does not answer"))
        };
        let answer = self.ask(node, attempt).await;
        if answer.is_err() && self.is_dev {
            self.silent.borrow_mut().insert(node.to_owned());
        }
        answer.map_err(|error| error.to_string())
    }

    /// Under `balsa dev`, a Node need not have an agent.
    fn without_node(&self, reason: String) -> Fact {
        if self.is_dev { Fact::Unavailable(reason) } else { Fact::Failed(reason) }
    }

    /// 0 for the present.
    pub fn revision(&self) -> i64 {
        self.moment().map_or(0, |moment| moment.revision)
    }

    pub async fn history(&self) -> Result<&History> {
        self.history.get_or_try_init(|| History::connect(self.layout, self.access)).await
    }

    /// Facts that know only the cluster's kinds so far.
    pub async fn facts(&self, whole_cluster: bool) -> Result<Facts> {
        let built_in = Catalog::new(&[]);
        let resource = built_in.by_id(DEFINITIONS).context("CustomResourceDefinitions are not known")?;
        let (definitions, faults) = tokio::join!(self.list(resource, ""), self.faults());
        let definitions = definitions?;
        let now = match self.moment() {
            _ if self.simulated.is_some() => Timestamp::from_microsecond(self.at_us())?.to_zoned(TimeZone::system()),
            Some(moment) => Timestamp::from_millisecond(moment.at_ms)?.to_zoned(TimeZone::system()),
            None => Zoned::now(),
        };
        let mut facts =
            Facts::new(now, Catalog::new(&Vec::from_iter(definitions.iter().map(|one| one.json().clone()))), whole_cluster);
        facts.insert(Need::List { kind: DEFINITIONS.to_owned(), namespace: String::new() }, Fact::List(Table::new(definitions)));
        let domain = self.layout.set.iter().rfind(|setting| setting.flag == "cluster-domain");
        facts.domain = domain.and_then(|setting| setting.text()).map(String::from);
        facts.faults = faults.unwrap_or_default();
        facts.is_past = self.moment().is_some();
        facts.heal = self.heal();
        Ok(facts)
    }

    /// Runs a diagnosis until it has all that it asks for.
    pub async fn run<T>(&self, facts: &mut Facts, diagnose: impl Fn(&Facts) -> T) -> Result<T> {
        loop {
            let result = diagnose(facts);
            let (mut sockets, mut others) = (BTreeMap::<String, Vec<String>>::new(), Vec::new());
            for need in facts.take_needs() {
                match need {
                    Need::Sockets { node, uid } if self.moment().is_none() => sockets.entry(node).or_default().push(uid),
                    other => others.push(other),
                }
            }
            if sockets.is_empty() && others.is_empty() {
                return Ok(result);
            }
            let known = &*facts;
            let one = |need: Need| async { self.fetch(known, &need).await.map(|fact| (need, fact)) };
            let chunks = sockets.iter().flat_map(|(node, uids)| uids.chunks(PODS).map(move |uids| self.sockets(node, uids)));
            let (others, sockets) = tokio::join!(
                stream::iter(others).map(one).buffer_unordered(PARALLEL).try_collect::<Vec<_>>(),
                stream::iter(chunks).buffer_unordered(PARALLEL).concat()
            );
            for (need, fact) in others?.into_iter().chain(sockets) {
                facts.insert(need, fact);
            }
        }
    }

    /// The problems of a namespace; with an empty one, of the cluster.
    pub async fn survey(&self, namespace: &str) -> Result<Survey> {
        let mut facts = self.facts(namespace.is_empty()).await?;
        self.run(&mut facts, |facts| balsa_explain::lookup::check_namespace(facts, namespace)).await??;
        self.run(&mut facts, |facts| why::survey(facts, namespace)).await
    }

    /// The diagnosis of the object with this history, and the time for which it holds.
    pub async fn diagnose_recorded(&self, named: &Named, timeline: &Timeline) -> Result<(Diagnosis, Zoned)> {
        let mut facts = self.facts(false).await?;
        // The object may be deleted in between; then its history has to say so.
        if timeline.deleted_us.is_some() {
            facts.insert(Need::History(named.resource.key(&named.namespace, &named.name)), Fact::History(Some(timeline.clone())));
        }
        let diagnosis = self.run(&mut facts, |facts| why::diagnose(facts, named)).await?;
        let mut diagnosis = diagnosis.context("its deletion fell into a gap of the history")?;
        if self.simulated.is_some() {
            why::drop_remedies(&mut diagnosis.findings);
        }
        Ok((diagnosis, facts.now))
    }

    /// Fails only for a list of a built-in kind: without it, objects would seem to be missing.
    async fn fetch(&self, facts: &Facts, need: &Need) -> Result<Fact> {
        Ok(match need {
            Need::List { kind, namespace } => match facts.catalog.by_id(kind) {
                Some(resource) => match self.list(resource, namespace).await {
                    Ok(items) => Fact::List(Table::new(items)),
                    Err(error) if resource.is_custom => match error.downcast_ref() {
                        // Its definition serves no version, or has just been deleted.
                        Some(balsa_rest::Error::Status { code: 404, .. }) => Fact::Unavailable(format!("{error:#}")),
                        _ => Fact::Failed(format!("{error:#}")),
                    },
                    Err(error) => return Err(error),
                },
                None => Fact::Unavailable("the cluster has no such kind".to_owned()),
            },
            Need::History(_) if self.layout.no_observer => Fact::Unavailable("the cluster has no observer".to_owned()),
            Need::History(key) => {
                let attempt = async || self.history().await?.timeline(key.clone(), self.revision(), VERSIONS).await;
                self.ask(OBSERVER, attempt).await.map_or_else(|error| Fact::Failed(error.to_string()), Fact::History)
            }
            _ if self.moment().is_some() => Fact::Unavailable("not recorded".to_owned()),
            Need::Log { .. } | Need::ReadyLog { .. } => self.log(facts, need).await,
            Need::Outcomes { namespace, pod } => self.outcomes(facts, namespace, pod).await,
            Need::Verdicts { namespace, pod } => {
                optional(async { self.verdicts(namespace, pod).await.map(Fact::Verdicts) }).await
            }
            Need::Image(image) => {
                let (image, engine) = (image.clone(), self.engine.clone());
                // The engine has a runtime of its own.
                let ask = tokio::task::spawn_blocking(move || {
                    Ok(Fact::Image(engine.map_or_else(Engine::connect, Engine::at)?.image_id(&image).is_some()))
                });
                optional(async { ask.await? }).await
            }
            Need::Sockets { .. } => Fact::Unavailable("they are fetched by node".to_owned()),
        })
    }

    async fn list(&self, resource: &Arc<Resource>, namespace: &str) -> Result<Vec<Object>> {
        match self.objects {
            Objects::Api => return self.list_live(resource, namespace).await,
            // The record has only hashes of their values.
            Objects::Record if resource.id == "Secret" => {
                if let Ok(Ok(secrets)) = tokio::time::timeout(SECRETS_TIMEOUT, self.list_live(resource, namespace)).await {
                    return Ok(secrets);
                }
            }
            Objects::Record | Objects::RecordOnly | Objects::Past(_) => {}
        }
        let prefix = resource_prefix(&resource.group, &resource.plural) + &place(namespace, "");
        Ok(self
            .history()
            .await?
            .keys(&prefix, self.revision(), 0, false)
            .await?
            .iter()
            .map(|entry| decoded(resource, entry))
            .collect())
    }

    async fn list_live(&self, resource: &Arc<Resource>, namespace: &str) -> Result<Vec<Object>> {
        let Resource { group, version, plural, .. } = &**resource;
        let group = if group.is_empty() { "api".to_owned() } else { format!("apis/{group}") };
        let scope = if namespace.is_empty() { String::new() } else { format!("/namespaces/{namespace}") };
        let path = format!("/{group}/{version}{scope}/{plural}");
        let mut answer = self.api.send(Request::get(&path)).await;
        if !answer.as_ref().is_ok_and(|answer| answer.code < 429) {
            tokio::time::sleep(RETRY).await;
            answer = self.api.clone().with_limit(LIST_TIMEOUT).send(Request::get(&path)).await;
        }
        let answer = answer.context("no API server answers")?;
        Ok(Object::parse_list(resource, &answer.success().with_context(|| format!("GET {path}"))?.text())?)
    }

    async fn sockets(&self, node: &str, uids: &[String]) -> Vec<(Need, Fact)> {
        let path = format!("/api/v1/nodes/{node}/proxy/sockets?pod={}", uids.join("&pod="));
        let mut found = self.ask_node(node, &path).await.map(Answer::json::<BTreeMap<String, Vec<Socket>>>);
        let one = |uid: &String| {
            let fact = match &mut found {
                Ok(Ok(found)) => found
                    .remove(uid)
                    .map_or_else(|| Fact::Unavailable("a pod has no network of its own".to_owned()), Fact::Sockets),
                Ok(Err(_)) => Fact::Unavailable(format!("{node} does not report them")),
                Err(reason) => self.without_node(reason.clone()),
            };
            (Need::Sockets { node: node.to_owned(), uid: uid.clone() }, fact)
        };
        uids.iter().map(one).collect()
    }

    /// Asks all schedulers: only the leader has verdicts.
    async fn verdicts(&self, namespace: &str, pod: &str) -> Result<ExplainResponse> {
        let connect = || async {
            let channels = self.layout.scheduler_ports().into_iter().map(|(_, port)| self.access.channel(port));
            futures::future::join_all(channels).await.into_iter().flatten().collect()
        };
        for channel in self.schedulers.get_or_init(connect).await {
            let request = ExplainRequest { namespace: namespace.to_owned(), pod: pod.to_owned() };
            match SchedulerClient::new(channel.clone()).explain(request).await {
                Ok(answer) => return Ok(answer.into_inner()),
                Err(status) if status.code() == Code::NotFound => bail!("the scheduler no longer has its last attempt"),
                Err(_) => {}
            }
        }
        bail!("no leading scheduler answers")
    }
}
