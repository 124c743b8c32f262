//! The experiment for `balsa chaos deployment/web`: checks for the workload's Services, and the faults that are safe for its data.

use std::fmt::Write as _;
use std::str::FromStr;

use anyhow::{Result, bail, ensure};
use balsa_checks::record::SECOND;
use k8s_openapi::api::core::v1::{Pod, Service};

use super::ports::{self, Planned, Rank};
use super::workloads::{self, Workload};
use crate::cluster::{Cluster, Role};
use crate::experiment::{Advice, Experiment, MAX_CHECKS, NotTried};
use crate::injectors::Injector;
use crate::order::{Action, Details, Order, Reply};
use crate::pods::{Name, Owner, is_headless, service_selects};
use crate::request::Surveyed;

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
    let mut checks = String::new();
    let mut faults = String::new();
    let mut at = 2;
    for (planned, found) in ports.planned.iter().zip(&ports.surveyed) {
        match planned.line(found) {
            Ok(line) => {
                writeln!(checks, "  - name: {} answers\n    {line}", planned.label)?;
                writeln!(checks, "    expect: {{success: 95%, longestOutage: 2s}}")?;
            }
            Err(reason) => unchecked.push(format!("{} ({reason})", planned.label)),
        }
    }
    // The readiness of one workload may depend on another.
    let within = workloads.iter().map(|workload| workload.time_to_recover.div_ceil(SECOND)).max().unwrap_or(0);
    for workload in workloads {
        let owner = &workload.owner;
        writeln!(checks, "  - ready: {owner}\n    expect: {{within: {within}s}}")?;
        let left_out = workload.unsafe_deletion().filter(|_| !allows_two_writers);
        risks.extend(workload.risks(namespace, left_out.is_none()));
        let deletions = match left_out {
            Some(_) => 0,
            None if workloads.len() == 1 => 2,
            None => 1,
        };
        not_tried.extend(left_out);
        let others = [("kill", "", 12), ("pause", ", for: 8s", 14)];
        for (kind, options, time) in std::iter::repeat_n(("delete", "", 10), deletions).chain(others) {
            let waits = if faults.is_empty() { "" } else { ", afterRecovery: true" };
            writeln!(faults, "  - {{at: {at}s, fault: {kind}, target: {{owner: {owner}, pick: 1}}{options}{waits}}}")?;
            at += time;
        }
    }
    let deletes = not_tried.len() < workloads.len();
    let description = if deletes { "A pod is deleted, one crashes, and one hangs." } else { "A pod crashes, and one hangs." };
    let comments = comments(&risks, &not_tried, &unchecked);
    let text =
        format!("{comments}description: {description}\nnamespace: {namespace}\nfor: {at}s\nchecks:\n{checks}faults:\n{faults}");
    Ok(Experiment { risks, not_tried, unchecked, ..Experiment::parse(name, text.as_bytes())? })
}

/// These stand above the experiment, so that they are read before the first fault.
fn comments(risks: &[Advice], not_tried: &[NotTried], unchecked: &[String]) -> String {
    let risks = risks.iter().map(|risk| format!("# Warning: {}: {}.\n", risk.workload, risk.finding));
    let not_tried = not_tried.iter().map(|fault| format!("# Not tried: {}: {}.\n", fault.label(), fault.reason));
    risks.chain(not_tried).chain(unchecked.iter().map(|what| format!("# Not checked: {what}.\n"))).collect()
}

/// Changes nothing, but sends a few requests to the pods.
pub async fn experiment(
    cluster: &Cluster,
    subject: &Subject,
    namespace: Option<&Name>,
    allows_two_writers: bool,
) -> Result<Experiment> {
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
    let ports = Ports::plan(&workloads, &cluster.list(namespace).await?, &cluster.list(namespace).await?)?;
    generate(&name.0, namespace, &workloads, ports.survey(cluster).await?, allows_two_writers)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::super::workloads::samples::{claim, with_volume};
    use super::*;
    use crate::fault::Kind;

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
