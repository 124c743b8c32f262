//! `http` and `tcp`: an injector sends requests to a Service from inside the cluster.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use async_trait::async_trait;
use balsa_checks::application::availability::{self, Limits, Sample};
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::{Checked, Problem};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::advice::{self, Route};
use super::workloads::{self, Workload};
use super::{Context, Monitor, Observed, POLL, STEADY, await_recovery};
use crate::clock::Clock;
use crate::cluster::{Process, Role};
use crate::experiment::check::{self, Check};
use crate::injectors::Injector;
use crate::nemesis::Injection;
use crate::order::{Action, Details, Http, Order, Reply, Sides};
use crate::pods::{Part, Pods, is_headless, object, service_selects};
use crate::values::{MAX_DURATION, micros};

/// How long requests go on after the last fault, while they fail.
const RECOVERY: Micros = 15 * SECOND;

pub struct Requests<'a> {
    context: Context<'a>,
    wanted: &'a check::Requests,
    limits: Limits,
    route: Route,
    workloads: Vec<Workload>,
    injector: Mutex<Injector<'a>>,
    /// The time from which the samples count.
    origin: Instant,
    samples: RefCell<Vec<Sample>>,
    highest_status: Cell<Option<u16>>,
    error: RefCell<Option<String>>,
}

/// Where requests start: the user's pod, or the first node that is not the target of a fault.
async fn client(context: Context<'_>, from: Option<&Pods>) -> Result<Option<Process>> {
    Ok(match from {
        Some(pods) => pods.find(context.cluster, context.namespace, Part::Sandbox).await?.into_iter().next(),
        None => context.cluster.with_role(Role::Node).find(|node| !context.disturbed.borrow().contains(&node.name)).cloned(),
    })
}

pub(super) async fn start<'a>(context: Context<'a>, check: &Check, wanted: &'a check::Requests) -> Result<Requests<'a>> {
    let Context { cluster, namespace, .. } = context;
    let service: Service = object(cluster, "v1", namespace, "service", &wanted.service).await?;
    let ports = || service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
    let found = ports().find(|port| wanted.port.is_none_or(|wanted| port.port == i32::from(wanted)));
    let port = match (found, wanted.port) {
        (Some(found), _) => u16::try_from(found.port)?,
        (None, Some(port)) if is_headless(&service) => port,
        _ => bail!("service/{} has only the ports {:?}", wanted.service, ports().map(|port| port.port).collect::<Vec<_>>()),
    };
    let http = check.http.as_ref().map(|_| Http {
        host: wanted.host.as_ref().unwrap_or(&wanted.service).to_string(),
        path: wanted.path.clone().unwrap_or_else(|| "/".to_owned()),
        status: wanted.status.map_or([200, 399], |statuses| statuses.0),
    });
    let route = Route {
        namespace: namespace.to_owned(),
        service: wanted.service.to_string(),
        target_port: found.map_or_else(|| IntOrString::Int(port.into()), advice::target_port),
        path: http.as_ref().map(|http| http.path.clone()),
    };
    let dns = cluster.service_address("kube-system", "kube-dns").await?;
    let name = format!("{}.{namespace}.svc.cluster.local", wanted.service);
    let details =
        Details::Requests(crate::order::Requests { dns, name, port, http, every: wanted.every(), timeout: wanted.timeout() });
    let from = client(context, wanted.from.as_ref().and_then(|from| from.pods())).await?.into_iter().collect();
    let order = Order { details, duration: 3 * MAX_DURATION, ..Order::new(check.name(), Action::Probe, from) };
    let mut injector = Injector::start(cluster, &order).await?;
    ensure!(matches!(injector.reply().await?, Reply::Started), "the injector did not start");
    let (origin, limits, (samples, highest_status, error)) = (Instant::now(), check.expect.limits(), Default::default());
    let mut workloads = workloads::list(cluster, namespace).await?;
    workloads.retain(|workload| service_selects(&service, workload.labels()));
    let requests = Requests {
        context,
        wanted,
        limits,
        route,
        workloads,
        injector: Mutex::new(injector),
        origin,
        samples,
        highest_status,
        error,
    };
    tokio::select! {
        result = requests.await_steady() => result?,
        Err(error) = requests.record() => return Err(error),
    }
    Ok(requests)
}

impl Requests<'_> {
    async fn record(&self) -> Result<()> {
        let mut injector = self.injector.lock().await;
        let from = self.wanted.from.as_ref().and_then(|from| from.pods());
        loop {
            let moved = async {
                sleep(if from.is_some() { 2 * POLL } else { POLL / 4 }).await;
                client(self.context, from).await.ok().flatten()
            };
            tokio::pin!(moved);
            let moved = loop {
                tokio::select! {
                    reply = injector.reply() => match reply? {
                        Reply::Sample(sample, status) => {
                            self.samples.borrow_mut().push(sample);
                            self.highest_status.set(self.highest_status.get().max(status));
                        }
                        Reply::Effect(effect) => bail!("the injector that sends the requests {effect}"),
                        _ => bail!("the injector that sends the requests was stopped"),
                    },
                    moved = &mut moved => break moved,
                }
            };
            if let Some(client) = moved {
                injector.update(&Sides { targets: vec![client], peers: Vec::new() }).await;
            }
        }
    }

    /// The requests that ended last, of about a second; `None` while there are fewer.
    fn latest(&self) -> Option<Vec<Sample>> {
        let (samples, count) = (self.samples.borrow(), (1000 / self.wanted.every().as_millis() as usize).max(2));
        let mut latest = samples.get(samples.len().checked_sub(count)?..)?.to_vec();
        latest.sort_by_key(|sample| sample.at);
        Some(latest)
    }

    async fn await_steady(&self) -> Result<()> {
        let strict = Limits { success: Some(1_000_000), ..self.limits };
        loop {
            sleep(POLL).await;
            let problem = match self.latest() {
                None => "too few requests were answered".to_owned(),
                Some(latest) => match availability::check(&latest, strict, "") {
                    // A request that hangs is reported only after its timeout.
                    Ok(()) if self.origin.elapsed() > self.wanted.timeout() + self.wanted.every() * 3 => return Ok(()),
                    Ok(()) => continue,
                    Err(problem) => {
                        latest.into_iter().find_map(|sample| sample.error).unwrap_or_else(|| problem.reason().to_owned())
                    }
                },
            };
            if self.origin.elapsed() > STEADY + self.wanted.timeout() {
                let policies = self.context.cluster.list::<NetworkPolicy>(self.context.namespace).await.unwrap_or_default();
                let is_suspect = !policies.is_empty() && self.wanted.from.is_none();
                bail!(
                    "{problem}{}",
                    if is_suspect { "; if a NetworkPolicy keeps nodes out, name a client's pod in `from`" } else { "" }
                );
            }
        }
    }
}

#[async_trait(?Send)]
impl Monitor for Requests<'_> {
    async fn observe(&self, _: Clock) {
        let error = self.record().await.err();
        *self.error.borrow_mut() = error.map(|error| format!("{error:#}"));
    }

    async fn recover(&self, clock: Clock, healed: Micros) {
        let is_served = || self.latest().is_some_and(|latest| latest.iter().all(|sample| sample.error.is_none()));
        // An outage that is still going on must get the time to pass its limit.
        let limit = RECOVERY.max(self.limits.outage.unwrap_or(0) + micros(self.wanted.timeout() + Duration::from_secs(1)));
        await_recovery(clock, healed, limit, || is_served() || self.error.borrow().is_some()).await;
    }

    async fn finish(&self, clock: Clock, _: Micros, injections: &[Injection]) -> (Observed, Checked) {
        let before = micros(clock.start - self.origin);
        let samples =
            self.samples.take().into_iter().filter_map(|sample| Some(Sample { at: sample.at.checked_sub(before)?, ..sample }));
        let mut samples: Vec<Sample> = samples.collect();
        samples.sort_by_key(|sample| sample.at);
        let route =
            Route { path: self.route.path.clone().filter(|_| self.highest_status.get() < Some(400)), ..self.route.clone() };
        let advice = self.workloads.iter().flat_map(|workload| advice::of(workload, &route, &samples, injections));
        let (advice, service) = (advice.collect(), &self.wanted.service);
        let caveat =
            self.route.path.is_none().then(|| format!("the answers of service/{service}, to which a tcp check only connects"));
        let (observed, checked) = Observed::of_samples(samples, self.limits, &format!("client of {service}"));
        let ended = self.error.take().map_or(Ok(()), |error| Err(Problem::Undecided(error)));
        (Observed { advice, caveat, ..observed }, ended.and(checked))
    }
}
