//! Puts faults and experiments into the observer's record, so that `story`, `why` and the page can show them.
//!
//! A later report replaces an earlier one, because its steps have the same key.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use balsa_checks::Verdict;
use balsa_proto::observer::observer_client::ObserverClient;
use balsa_proto::observer::{ReportRequest, Step};
use balsa_proto::steps::{EXPERIMENTS, FAULTS, Stage, report_of};
use jiff::Timestamp;

use crate::cluster::{Cluster, Process, Role};
use crate::experiment::Experiment;
use crate::fault::Kind;
use crate::order::Sides;
use crate::values::word;

/// The observer may be down, or be the fault's target.
const TIMEOUT: Duration = Duration::from_millis(500);
/// For the last report of a fault, which nothing repeats.
const LAST_TIMEOUT: Duration = Duration::from_secs(3);
/// A fault is reported at this interval, as lasting two more of them. So its record also ends if the command is killed.
const RENEWAL: Duration = Duration::from_secs(3);
/// How long an observer that the fault has hit may take to come back.
const RESTART: Duration = Duration::from_secs(15);
/// Below the limit of a gRPC message.
const MAX_REPORT_BYTES: usize = 3 << 20;

/// Whether the observer has acknowledged the steps.
async fn send(cluster: &Cluster, steps: Vec<Step>, timeout: Duration) -> bool {
    let Some(observer) = cluster.observer.clone() else { return false };
    let report = |step: Step| ReportRequest {
        process: "chaos".to_owned(),
        started_us: step.began_us,
        sent_us: Timestamp::now().as_microsecond(),
        steps: vec![step.summarized()],
        ..ReportRequest::default()
    };
    let reports: Vec<ReportRequest> = steps.into_iter().map(report).collect();
    let send = async {
        let mut answers = ObserverClient::new(observer).report(futures::stream::iter(reports)).await?.into_inner();
        while answers.message().await?.is_some() {}
        Ok::<(), tonic::Status>(())
    };
    matches!(tokio::time::timeout(timeout, send).await, Ok(Ok(())))
}

fn step(stage: Stage, began: Timestamp, took: Duration) -> Step {
    Step { began_us: began.as_microsecond(), took_us: took.as_micros().try_into().unwrap_or(0), ..Step::new(stage) }
}

/// A fault that began.
pub struct Recorded {
    kind: Kind,
    is_instant: bool,
    label: String,
    began: Timestamp,
    /// The pods and nodes that it hits, as the observer names them: `pods/default/web`.
    objects: BTreeSet<String>,
    targets: BTreeSet<String>,
    cut_from: Vec<String>,
    reported: Option<Instant>,
    /// A fault on some ports need not cut anything off.
    pub has_ports: bool,
}

impl Recorded {
    pub fn new(kind: Kind, label: &str, duration: Duration) -> Self {
        let (objects, targets, cut_from) = Default::default();
        Self {
            kind,
            is_instant: duration.is_zero(),
            label: label.to_owned(),
            began: Timestamp::now(),
            objects,
            targets,
            cut_from,
            reported: None,
            has_ports: false,
        }
    }

    /// Whether any of the targets is new.
    pub fn add(&mut self, sides: &Sides) -> bool {
        let object = |target: &Process| match target.role() {
            _ if target.is_pod() => Some(format!("pods/{}", target.name)),
            Some(Role::Node) => Some(format!("nodes/{}", target.name)),
            _ => None,
        };
        self.objects.extend(sides.targets.iter().filter_map(object));
        let (known, [targets, cut_from]) = (self.targets.len(), sides.names(self.kind));
        self.targets.extend(targets);
        self.cut_from = if self.has_ports { Vec::new() } else { cut_from };
        self.targets.len() > known
    }

    /// Reports how long the fault has lasted. An observer that it has hit is waited for.
    pub async fn end(self, cluster: &Cluster) {
        let took = Timestamp::now().duration_since(self.began).unsigned_abs();
        let is_hit = self.kind == Kind::EngineRestart || self.targets.iter().any(|name| Role::of(name) == Some(Role::Observer));
        let ended = Instant::now();
        if cluster.observer.is_some() && is_hit {
            while !send(cluster, self.steps(took), TIMEOUT).await && ended.elapsed() < RESTART {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        } else if self.reported.is_some() || !self.targets.is_empty() {
            send(cluster, self.steps(took), LAST_TIMEOUT).await;
        }
    }

    /// Reports that the fault is in effect.
    pub async fn report(&mut self, cluster: &Cluster) {
        self.reported = Some(Instant::now());
        let lasted = Timestamp::now().duration_since(self.began).unsigned_abs();
        send(cluster, self.steps(lasted + 2 * RENEWAL), TIMEOUT).await;
    }

    pub fn is_due(&self) -> bool {
        self.reported.is_none_or(|reported| reported.elapsed() >= RENEWAL)
    }

    /// Keeps reporting the fault until `work` is done.
    pub async fn during<T>(&mut self, cluster: &Cluster, work: impl Future<Output = T>) -> T {
        let renew = async {
            loop {
                self.report(cluster).await;
                tokio::time::sleep(RENEWAL).await;
            }
        };
        tokio::select! {
            biased;
            never = renew => never,
            done = work => done,
        }
    }

    fn steps(&self, duration: Duration) -> Vec<Step> {
        let took = if self.is_instant { Duration::ZERO } else { duration };
        let fault =
            Step { reason: word(&self.kind), message: self.label.clone(), failed: true, ..step(Stage::Fault, self.began, took) };
        let (targets, cut_from) = (self.targets.iter().cloned().collect(), self.cut_from.clone());
        let of_objects = self.objects.iter().map(|object| Step { object: object.clone(), ..fault.clone() });
        of_objects.chain([Step { object: FAULTS.to_owned(), targets, cut_from, ..fault.clone() }]).collect()
    }
}

/// An experiment that began.
pub struct RecordedRun(Step);

impl RecordedRun {
    pub async fn begin(cluster: &Cluster, experiment: &Experiment) -> Self {
        let planned = step(Stage::Experiment, Timestamp::now(), experiment.duration.0);
        let run = Step { object: EXPERIMENTS.to_owned(), message: experiment.name.clone(), ..planned };
        send(cluster, vec![run.clone()], TIMEOUT).await;
        Self(run)
    }

    /// `page` is the file of its report.
    pub async fn end(self, cluster: &Cluster, verdict: Verdict, page: &Path) {
        let took_us = Timestamp::now().as_microsecond() - self.0.began_us;
        let mut run = Step { took_us, reason: verdict.to_string(), ..self.0 };
        let html = std::fs::read_to_string(page).ok().filter(|html| html.len() <= MAX_REPORT_BYTES);
        let report = html.map(|output| Step { object: report_of(run.began_us), output, ..run.clone() });
        run.targets.extend(report.iter().map(|report| report.object.clone()));
        send(cluster, report.into_iter().chain([run]).collect(), crate::cluster::TIMEOUT).await;
    }
}
