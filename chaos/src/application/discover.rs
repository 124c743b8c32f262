//! The experiment for `balsa chaos deployment/web`: checks for the workload's Services, and the faults that are safe for its data.

use std::str::FromStr;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use balsa_checks::record::SECOND;
use k8s_openapi::api::core::v1::{Pod, Service};

use super::claims::Claims;
use super::data;
use super::ports::{self, Planned, Rank};
use super::workloads::{self, Workload};
use crate::cluster::{Cluster, Role};
use crate::experiment::check::{Check, Expect};
use crate::experiment::{Experiment, MAX_CHECKS};
use crate::fault::{Fault, Kind};
use crate::injectors::Injector;
use crate::order::{Action, Details, Order, Reply};
use crate::pods::{By, Name, Owner, Pick, Pods, is_headless, service_selects};
use crate::request::Surveyed;
use crate::target::Target;
use crate::values::{Share, Span};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Subject {
    Workload(Owner),
    Namespace(Name),
}

impl FromStr for Subject {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once('/') {
            Some(("namespace" | "namespaces" | "ns", name)) => name.parse().map(Self::Namespace),
            _ => text.parse().ok().filter(|owner: &Owner| owner.kind != "replicaset").map(Self::Workload).ok_or_else(|| {
                "use deployment/NAME, statefulset/NAME, daemonset/NAME or namespace/NAME; for a file, `chaos run FILE`".to_owned()
            }),
        }
    }
}

/// The checks of the workloads' Services.
#[derive(Default)]
struct Ports {
    planned: Vec<Planned>,
    /// For each of those, what the pods answer.
    surveyed: Vec<Surveyed>,
    unchecked: Vec<String>,
}

impl Ports {
    /// Pure.
    fn plan(workloads: &[Workload], services: &[Service], pods: &[Pod]) -> Result<Self> {
        let mut ports = Self::default();
        let mut seen = Vec::new();
        for workload in workloads {
            let mut own: Vec<&Service> = services.iter().filter(|service| service_selects(service, workload.labels())).collect();
            // Beside another Service, a headless one is there for the pods' own names.
            if !own.iter().copied().all(is_headless) {
                own.retain(|service| !is_headless(service));
            }
            for service in own {
                if !seen.contains(&service) {
                    seen.push(service);
                    ports.planned.extend(ports::plan(workload, service, pods, &mut ports.unchecked));
                }
            }
        }
        let count = workloads.len() + ports.planned.iter().filter(|planned| planned.rank == Rank::FirstPort).count();
        ensure!(
            count <= MAX_CHECKS,
            "that would need {count} checks, and the limit is {MAX_CHECKS}: name one workload, like {}",
            workloads[0].owner
        );
        ports.planned.sort_by_key(|planned| planned.rank);
        let surplus = ports.planned.split_off(ports.planned.len().min(MAX_CHECKS - workloads.len()));
        ports.unchecked.extend(surplus.iter().map(|planned| format!("{} (the limit is {MAX_CHECKS} checks)", planned.label)));
        Ok(ports)
    }

    async fn survey(self, cluster: &Cluster) -> Result<Self> {
        if self.planned.is_empty() {
            return Ok(self);
        }
        let order = Order::new("survey".to_owned(), Action::Probe, cluster.with_role(Role::Node).take(1).cloned().collect());
        let details = Details::Survey(self.planned.iter().map(|planned| planned.question.clone()).collect());
        let mut injector = Injector::start(cluster, &Order { details, ..order }).await?;
        loop {
            match injector.reply().await? {
                Reply::Surveyed(surveyed) => return Ok(Self { surveyed, ..self }),
                Reply::Effect(effect) => bail!("the injector that asks the Services' ports {effect}"),
                _ => {}
            }
        }
    }
}

/// The experiment with this name. Without `allows_two_writers`, it has no fault that can put two writers on one volume. Pure.
fn generate(name: &str, namespace: &str, workloads: &[Workload], ports: Ports, allows_two_writers: bool) -> Result<Experiment> {
    let mut not_tried = Vec::new();
    let mut risks = Vec::new();
    let mut unchecked = ports.unchecked;
    let mut checks = Vec::new();
    let mut faults = Vec::new();
    let seconds = |seconds| Span(Duration::from_secs(seconds));
    let mut at = 2;
    for (planned, found) in ports.planned.iter().zip(&ports.surveyed) {
        let expect = Expect { success: Some(Share(950_000)), longest_outage: Some(seconds(2)), ..Expect::default() };
        match planned.check(found) {
            Ok(check) => checks.push(Check { expect, ..check }),
            Err(reason) => unchecked.push(format!("{} ({reason})", planned.label)),
        }
    }
    // The readiness of one workload may depend on another.
    let within = workloads.iter().map(|workload| seconds(workload.time_to_recover.div_ceil(SECOND))).max_by_key(|span| span.0);
    for workload in workloads {
        let owner = &workload.owner;
        let expect = Expect { within, pods: workload.active, ..Expect::default() };
        checks.push(Check { ready: Some(owner.clone()), expect, ..Check::default() });
        unchecked
            .extend(workload.active.map(|_| format!("the pods of {owner} that are not ready, which are taken for standbys")));
        let left_out = workload.unsafe_deletion().filter(|_| !allows_two_writers);
        risks.extend(workload.risks(namespace, left_out.is_none()));
        let deletions = match left_out {
            Some(_) => 0,
            None if workloads.len() == 1 => 2,
            None => 1,
        };
        not_tried.extend(left_out);
        let target = Some(Target::Pods(Pods { pick: Some(Pick::Number(1)), ..Pods::all(By::Owner(owner.clone())) }));
        let others = [(Kind::Kill, None, 12), (Kind::Pause, Some(seconds(8)), 14)];
        for (kind, duration, time) in std::iter::repeat_n((Kind::Delete, None, 10), deletions).chain(others) {
            let after_recovery = !faults.is_empty();
            faults.push(Fault { at: seconds(at), kind, target: target.clone(), duration, after_recovery, ..Fault::default() });
            at += time;
        }
    }
    let deletes = not_tried.len() < workloads.len();
    let description = if deletes { "A pod is deleted, one crashes, and one hangs." } else { "A pod crashes, and one hangs." };
    let experiment = Experiment {
        name: name.to_owned(),
        description: description.to_owned(),
        namespace: Some(Name(namespace.to_owned())),
        duration: seconds(at),
        checks,
        faults,
        risks,
        not_tried,
        unchecked,
        ..Experiment::default()
    };
    experiment.written()
}

/// The name for its experiment, its namespace, and its workloads with pods.
async fn find<'a>(
    cluster: &Cluster,
    subject: &'a Subject,
    namespace: Option<&'a Name>,
) -> Result<(&'a Name, &'a str, Vec<Workload>)> {
    let (name, namespace) = match subject {
        Subject::Namespace(name) => (name, name.0.as_str()),
        Subject::Workload(owner) => (&owner.name, namespace.map_or("default", |name| &name.0)),
    };
    let mut workloads = workloads::list(cluster, namespace).await?;
    let others: Vec<String> = workloads.iter().map(|workload| workload.owner.to_string()).collect();
    if let Subject::Workload(owner) = subject {
        workloads.retain(|workload| workload.owner == *owner);
        let hint =
            if others.is_empty() { "; choose another with -n".to_owned() } else { format!(", only {}", others.join(", ")) };
        ensure!(!workloads.is_empty(), "namespace {namespace} has no {owner}{hint}");
    }
    workloads.retain(|workload| workload.replicas != Some(0));
    ensure!(!workloads.is_empty(), "namespace {namespace} has no such Deployment, StatefulSet or DaemonSet with pods");
    Ok((name, namespace, workloads))
}

/// The experiment of `--data`. `no_disks` says why a clone, if there is to be one, cannot give its claims chaos disks.
pub async fn for_data(
    cluster: &Cluster,
    subject: &Subject,
    namespace: Option<&Name>,
    no_disks: Option<&str>,
) -> Result<Experiment> {
    let (_, namespace, workloads) = find(cluster, subject, namespace).await?;
    let workload = &workloads[0];
    let pods = Pods::all(By::Owner(workload.owner.clone())).select(cluster, namespace).await?;
    let claims = Claims::of(cluster).await?;
    let no_power_loss = if claims.can_lose_power(&pods, no_disks.is_none()) {
        None
    } else if claims.can_lose_power(&pods, true) {
        no_disks
    } else {
        Some("its pods have no claim of a node-local class, which could lose power")
    };
    data::experiment(workload, namespace, no_power_loss)
}

/// Changes nothing, but sends a few requests to the pods.
pub async fn experiment(
    cluster: &Cluster,
    subject: &Subject,
    namespace: Option<&Name>,
    allows_two_writers: bool,
) -> Result<Experiment> {
    let (name, namespace, workloads) = find(cluster, subject, namespace).await?;
    let ports = Ports::plan(&workloads, &cluster.list(namespace).await?, &cluster.list(namespace).await?)?;
    generate(&name.0, namespace, &workloads, ports.survey(cluster).await?, allows_two_writers)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::super::workloads::samples::{claim, with_volume};
    use super::*;
    use crate::experiment::NotTried;

    #[test]
    fn every_port_of_its_own_services_is_checked_or_named() {
        let labels = json!({"template": {"metadata": {"labels": {"a": "b"}}}});
        let workloads = [with_volume("deployment", json!({"emptyDir": {}}), labels)];
        let service = |(name, label, count)| {
            let ports: Vec<_> = (1..=count).map(|port| json!({"port": port})).collect();
            from_value(json!({"metadata": {"name": name}, "spec": {"selector": {"a": label}, "ports": ports}})).unwrap()
        };
        let mut ports =
            Ports::plan(&workloads, &[("many", "b", 19), ("one", "b", 1), ("other", "c", 1)].map(service), &[]).unwrap();
        ports.surveyed = vec![Surveyed::default(); ports.planned.len()];
        let experiment = generate("x", "shop", &workloads, ports, false).unwrap();
        assert_eq!(experiment.checks.len(), MAX_CHECKS);
        assert_eq!(experiment.unchecked, ["service/many port 19 (the limit is 20 checks)"]);
        assert_eq!(experiment.faults.iter().map(|fault| fault.after_recovery).collect::<Vec<_>>(), [false, true, true, true]);
    }

    #[test]
    fn only_the_unsafe_deletion_is_left_out_and_only_without_consent() {
        let workloads = ["deployment", "statefulset"].map(|kind| with_volume(kind, claim("ReadWriteOnce"), json!({})));
        let kinds = |experiment: &Experiment| experiment.faults.iter().map(|fault| fault.kind).collect::<Vec<_>>();
        let careful = generate("x", "a", &workloads, Ports::default(), false).unwrap();
        assert_eq!(kinds(&careful), [Kind::Kill, Kind::Pause, Kind::Delete, Kind::Kill, Kind::Pause]);
        assert_eq!(careful.not_tried.iter().map(NotTried::label).collect::<Vec<_>>(), ["delete deployment/db"]);
        let allowed = generate("x", "a", &workloads, Ports::default(), true).unwrap();
        assert_eq!(kinds(&allowed), [Kind::Delete, Kind::Kill, Kind::Pause].repeat(2));
        assert!(allowed.not_tried.is_empty());
        assert!(!allowed.risks.is_empty() && allowed.risks == careful.risks);
    }

    #[test]
    fn a_path_cannot_leave_its_comment() {
        let volume = json!({"hostPath": {"path": "/a\nworkload: {}\u{2028}workload: {}\u{85}x"}});
        let experiment = generate("x", "a", &[with_volume("deployment", volume, json!({}))], Ports::default(), false).unwrap();
        assert!(experiment.workload.is_none() && experiment.source.contains("# Not tried: delete"), "{}", experiment.source);
    }
}
