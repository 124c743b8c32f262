//! `http`, `tcp` and `grpc`: an injector sends requests to a Service from inside the cluster, and to each pod behind it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use async_trait::async_trait;
use balsa_api::pod::is_terminal;
use balsa_checks::application::availability::{self, Limits, Sample};
use balsa_checks::record::{Micros, SECOND};
use balsa_checks::{Checked, Problem, counted};
use balsa_rest::drain::full_name;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::advice::{self, Route};
use super::recovery::{Judgement, Recovery, Trouble, counting};
use super::replicas::{Replicas, is_serving, time_to_recover};
use super::tracker::Tracker;
use super::workloads::{self, Workload};
use super::{AFTERMATH, Context, Monitor, Observed, POLL, STEADY, unobserved};
use crate::clock::Clock;
use crate::cluster::{Process, short_name};
use crate::experiment::check::{self, Check};
use crate::fault::Kind;
use crate::injectors::Injector;
use crate::nemesis::Injection;
use crate::order::{Action, Details, Order, Reply, Sides};
use crate::pods::{Part, Pods, is_headless, object, service_selects};
use crate::request::{Protocol, Sent};
use crate::values::{MAX_DURATION, micros};

/// The statuses of a server that is starting or overloaded.
const NOT_YET: [u16; 5] = [408, 429, 502, 503, 504];
/// After this many other wrong answers of a pod in a row, one a second, a slow machine is not their cause.
const CERTAIN: usize = 15;
/// No container is back sooner after a kill.
const QUICKEST_RESTART: Micros = SECOND / 4;

pub struct Requests<'a> {
    context: Context<'a>,
    tracker: Rc<Tracker<'a>>,
    wanted: &'a check::Requests,
    limits: Limits,
    service: Service,
    route: Route,
    workloads: Vec<Workload>,
    /// The Service's pods before the first fault.
    before: Vec<Pod>,
    injector: Mutex<Injector<'a>>,
    /// The time from which the samples count.
    origin: Instant,
    /// The requests to the Service, in the order in which they ended.
    samples: RefCell<Vec<Sample>>,
    /// The requests to each pod, by `namespace/name`.
    direct: RefCell<BTreeMap<String, Direct>>,
    /// When the experiment's own time was over.
    end: Cell<Micros>,
    recovery: RefCell<Recovery>,
    highest_status: Cell<Option<u16>>,
    error: RefCell<Option<String>>,
}

#[derive(Default)]
struct Direct {
    last_success: Option<Micros>,
    /// Since then.
    failures: Vec<Sent>,
}

/// Where a pod that is ready serves a Service's target port.
pub fn address(pod: &Pod, port: &IntOrString) -> Option<SocketAddr> {
    let spec = pod.spec.as_ref().filter(|_| is_serving(pod))?;
    let port = spec.containers.iter().chain(spec.init_containers.iter().flatten()).find_map(|own| advice::number(own, port))?;
    Some(SocketAddr::new(pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()?, port.try_into().ok()?))
}

/// The pods that a Service selects, ready or not.
pub fn selected(service: &Service, pods: &[Pod]) -> Vec<Pod> {
    let live = pods.iter().filter(|pod| pod.metadata.namespace == service.metadata.namespace && !is_terminal(pod));
    live.filter(|pod| service_selects(service, pod.metadata.labels.as_ref())).cloned().collect()
}

/// Where requests start: the user's pod, or the first node that is not the target of a fault.
async fn client(context: Context<'_>, from: Option<&Pods>) -> Result<Option<Process>> {
    Ok(match from {
        Some(pods) => pods.find(context.cluster, context.namespace, Part::Sandbox).await?.into_iter().next(),
        None => context.cluster.real_nodes().find(|node| !context.disturbed.borrow().contains(&node.name)).cloned(),
    })
}

pub(super) async fn start<'a>(
    context: Context<'a>,
    tracker: Rc<Tracker<'a>>,
    check: &Check,
    wanted: &'a check::Requests,
) -> Result<Requests<'a>> {
    let Context { cluster, namespace, .. } = context;
    let service: Service = object(cluster, "v1", namespace, "service", &wanted.service).await?;
    let ports = || service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
    let found = ports().find(|port| wanted.port.is_none_or(|wanted| port.port == i32::from(wanted)));
    let port = match (found, wanted.port) {
        (Some(found), _) => u16::try_from(found.port)?,
        (None, Some(port)) if is_headless(&service) => port,
        _ => bail!("service/{} has only the ports {:?}", wanted.service, ports().map(|port| port.port).collect::<Vec<_>>()),
    };
    let route = Route {
        namespace: namespace.to_owned(),
        service: wanted.service.to_string(),
        target_port: found.map_or_else(|| IntOrString::Int(port.into()), advice::target_port),
        request: wanted.request(check),
        suits_probe: true,
    };
    let mut workloads = workloads::list(cluster, namespace).await?;
    workloads.retain(|workload| service_selects(&service, workload.labels()));
    let pods = cluster.list::<Pod>(namespace).await?;
    let before = selected(&service, &pods);
    // The name of a headless Service leads to the pods themselves, so nothing translates the port.
    let own_port = before.iter().find_map(|pod| address(pod, &route.target_port)).filter(|_| is_headless(&service));
    let details = Details::Requests(crate::request::Requests {
        dns: cluster.service_address("kube-system", "kube-dns").await?,
        service: format!("{}.{namespace}.svc.cluster.local", wanted.service),
        port: own_port.map_or(port, |address| address.port()),
        request: route.request.clone(),
        status: wanted.status.map_or([200, 399], |statuses| statuses.0),
        body: wanted.body_patterns(),
        keep_alive: wanted.keep_alive,
        every: wanted.every(),
        timeout: wanted.timeout(),
    });
    let from = client(context, wanted.from.as_ref().and_then(|from| from.pods())).await?.into_iter().collect();
    let order = Order { details, duration: 3 * MAX_DURATION, ..Order::new(check.name(), Action::Probe, from) };
    let mut injector = Injector::start(cluster, &order).await?;
    ensure!(matches!(injector.reply().await?, Reply::Started), "the injector did not start");
    let limits = check.expect.limits();
    // An outage that is still going on must get the time to pass its limit.
    let outage = limits.outage.unwrap_or(0) + micros(wanted.timeout()) + SECOND;
    let needed = time_to_recover(&before).max(tracker.longest_recovery()).max(outage);
    let requests = Requests {
        context,
        tracker,
        wanted,
        limits,
        service,
        route,
        workloads,
        before,
        injector: Mutex::new(injector),
        origin: Instant::now(),
        samples: RefCell::default(),
        direct: RefCell::default(),
        end: Cell::default(),
        recovery: Recovery::new(&check.expect, needed).allowing_relapses().into(),
        highest_status: Cell::default(),
        error: RefCell::default(),
    };
    tokio::select! {
        result = requests.await_steady() => result?,
        Err(error) = requests.record() => return Err(error),
    }
    Ok(requests)
}

impl Requests<'_> {
    fn pods(&self) -> Vec<Pod> {
        self.tracker.pods().map_or_else(|| self.before.clone(), |(_, pods)| selected(&self.service, &pods))
    }

    /// The pods that are asked directly.
    fn backends(&self) -> Vec<Process> {
        let backend = |pod: &Pod| {
            let ranges = vec![address(pod, &self.route.target_port)?.to_string()];
            Some(Process { name: full_name(pod), ranges, ..Process::default() })
        };
        self.pods().iter().filter_map(backend).collect()
    }

    fn note(&self, sent: Sent) {
        let has_failed = sent.sample.error.is_some();
        if !has_failed {
            self.highest_status.set(self.highest_status.get().max(sent.status));
        }
        let Some(pod) = sent.pod.clone() else { return self.samples.borrow_mut().push(sent.sample) };
        let mut all = self.direct.borrow_mut();
        let direct = all.entry(pod).or_default();
        if has_failed {
            direct.failures.push(sent);
        } else {
            *direct = Direct { last_success: Some(sent.sample.at), failures: Vec::new() };
        }
    }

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
                        Reply::Sample(sent) => self.note(sent),
                        Reply::Effect(effect) => bail!("the injector that sends the requests {effect}"),
                        _ => bail!("the injector that sends the requests was stopped"),
                    },
                    moved = &mut moved => break moved,
                }
            };
            if let Some(client) = moved {
                injector.update(&Sides { targets: vec![client], peers: self.backends() }).await;
            }
        }
    }

    /// The requests that ended last, of about this time; `None` while there are fewer.
    fn latest(&self, time: Duration) -> Option<Vec<Sample>> {
        let samples = self.samples.borrow();
        let count = (time.div_duration_f64(self.wanted.every()).round() as usize).max(2);
        let mut latest = samples.get(samples.len().checked_sub(count)?..)?.to_vec();
        latest.sort_by_key(|sample| sample.at);
        Some(latest)
    }

    /// A pod that is ready, and has failed at least this many requests in a row.
    fn broken_pod(&self, least: usize) -> Option<Trouble> {
        let direct = self.direct.borrow();
        let failures = self.backends().into_iter().filter_map(|pod| Some((&direct.get(&pod.name)?.failures, pod.name)));
        let (failures, pod) =
            failures.filter(|(failures, _)| failures.len() >= least).max_by_key(|(failures, _)| failures.len())?;
        let trouble = Trouble::of_request(&failures.last()?.sample, &format!("pod {} was ready but failed", short_name(&pod)));
        let wrong = failures.iter().filter(|sent| sent.status.is_some_and(|status| !NOT_YET.contains(&status))).count();
        Some(Trouble { pods: vec![pod], is_certain: wrong >= CERTAIN && self.tracker.is_ready_except(&[]), ..trouble })
    }

    /// The latest time since which the Service and each of its pods have answered.
    fn all_answered(&self) -> Option<Micros> {
        let service = self.samples.borrow().iter().rfind(|sample| sample.error.is_none())?.at;
        let direct = self.direct.borrow();
        self.backends().iter().try_fold(service, |since, pod| Some(since.min(direct.get(&pod.name)?.last_success?)))
    }

    async fn await_steady(&self) -> Result<()> {
        let strict = Limits { success: Some(1_000_000), ..self.limits };
        loop {
            sleep(POLL).await;
            let problem = match self.latest(Duration::from_secs(1)) {
                None => "too few requests were answered".to_owned(),
                Some(latest) => match availability::check(&latest, strict, "") {
                    Ok(()) if self.all_answered().is_none() => {
                        self.broken_pod(1).map_or_else(|| "a pod did not answer".to_owned(), |trouble| trouble.text)
                    }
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

    /// Notes again and again whether the Service and all its pods work.
    async fn follow_recovery(&self, clock: Clock) {
        let in_run = |at: Micros| at.saturating_sub(micros(clock.start - self.origin));
        let mut replicas = Replicas::default();
        let mut ready_before = None;
        loop {
            sleep(POLL).await;
            let Some((at, _)) = self.tracker.pods() else { continue };
            let pods = self.pods();
            let ready_before = *ready_before.get_or_insert_with(|| pods.iter().filter(|pod| is_serving(pod)).count());
            // A standby need not be ready, and nothing replaces a pod without a controller.
            let down = replicas.look(at, &pods, ready_before.min(pods.len()), self.tracker.is_ready_except(&pods));
            let failing = self.broken_pod(2).or_else(|| Trouble::of_latest(&self.latest(Duration::from_secs(3))?, self.limits));
            let mut recovery = self.recovery.borrow_mut();
            if let Some(trouble) = down.or_else(|| failing.map(|trouble| Trouble { at: in_run(trouble.at), ..trouble })) {
                recovery.failed(trouble);
            } else if let Some(answered) = self.all_answered() {
                recovery.succeeded(in_run(answered).min(at));
            }
        }
    }

    fn lane(&self) -> String {
        format!("client of {}", self.wanted.service)
    }

    fn judge(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> Judgement {
        match self.error.borrow().clone() {
            Some(error) => Judgement { result: Err(Problem::Undecided(error)), is_final: true },
            None => self.tracker.judge(&self.recovery.borrow(), clock, healed, is_between_faults, &self.lane()),
        }
    }

    /// How many of the Service's pods a fault has hit.
    fn hits(&self, fault: &Injection) -> usize {
        fault.victims.iter().filter(|victim| fault.is_measured() && self.direct.borrow().contains_key(*victim)).count()
    }

    /// Whether a fault stopped every pod that could have answered.
    fn stops_all(&self, fault: &Injection) -> bool {
        // Without a workload the Service selects a label that moves, such as that of a primary.
        let has_no_spare = !self.workloads.is_empty() && self.hits(fault) >= self.before.len().max(1);
        matches!(fault.kind, Kind::Pause | Kind::Kill | Kind::PowerLoss) && has_no_spare
    }

    fn caveats(&self, samples: &[Sample], injections: &[Injection]) -> Vec<String> {
        let service = &self.wanted.service;
        let request = &self.route.request;
        let mut caveats = Vec::from_iter(unobserved(&format!("service/{service}"), samples, injections));
        if request.protocol == Protocol::Tcp {
            caveats.push(format!("the answers of service/{service}, to which a tcp check only connects"));
            if !request.tls && injections.iter().any(|fault| fault.kind == Kind::Pause && self.hits(fault) > 0) {
                caveats.push("the pause, since the kernel accepts connections for a frozen pod".to_owned());
            }
        }
        caveats
    }
}

#[async_trait(?Send)]
impl Monitor for Requests<'_> {
    async fn observe(&self, clock: Clock) {
        tokio::select! {
            Err(error) = self.record() => *self.error.borrow_mut() = Some(format!("{error:#}")),
            () = self.follow_recovery(clock) => {}
        }
    }

    async fn recover(&self, clock: Clock, healed: Micros) {
        self.end.set(clock.now().max(healed + AFTERMATH));
    }

    fn recovery(&self, clock: Clock, healed: Micros, is_between_faults: bool) -> Judgement {
        self.judge(clock, healed, is_between_faults)
    }

    async fn finish(&self, clock: Clock, healed: Micros, injections: &[Injection]) -> (Observed, Checked) {
        let before = micros(clock.start - self.origin);
        let samples =
            self.samples.take().into_iter().filter_map(|sample| Some(Sample { at: sample.at.checked_sub(before)?, ..sample }));
        let mut samples: Vec<Sample> = samples.collect();
        samples.sort_by_key(|sample| sample.at);
        let route = Route { suits_probe: self.highest_status.get() < Some(400), ..self.route.clone() };
        let advice = self.workloads.iter().flat_map(|workload| advice::of(workload, &route, &samples, injections)).collect();
        let stops: Vec<&Injection> = injections.iter().filter(|fault| self.stops_all(fault)).collect();
        let is_forced =
            |sample: &Sample| stops.iter().any(|fault| (fault.from..fault.to + QUICKEST_RESTART).contains(&sample.at));
        // A share of the requests of half a run says nothing.
        let is_complete = self.error.borrow().is_none();
        let checked = if is_complete {
            self.tracker.load().check(counting(&samples, self.end.get()), self.limits, &self.lane(), is_forced)
        } else {
            Ok(())
        };
        let recovered = self.judge(clock, healed, false).result;
        let recovered = recovered.and_then(|recovered| self.tracker.confirm(recovered, &samples, injections, healed));
        let observed =
            Observed { advice, caveats: self.caveats(&samples, injections), ..Observed::of_requests(samples, self.end.get()) };
        let what = format!("the Service and {} answered", counted(self.backends().len(), "pod"));
        observed.with_recovery(checked, recovered, &what)
    }
}
