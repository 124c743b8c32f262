//! The processes and pods of one injection, and the order for its injector.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use balsa_checks::counted;
use balsa_process::api_fault::SERVICE_ACCOUNT;
use k8s_openapi::api::core::v1::ServiceAccount;

use crate::cluster::{Cluster, ON_MACHINES, Process, Role};
use crate::fault::{Fault, Kind};
use crate::order::{Action, ApiFault, Details, FileFault, Order, Sides, Stress};
use crate::pods::{By, Part, Pick, Pods, object};
use crate::side::{Scope, Side, takes_new_pods};
use crate::target::{Choice, Target, names, role_of_peers};
use crate::terminal::warn_of_no_effect;
use crate::traffic::Traffic;
use crate::unsupported::{Missing, Unsupported};
use crate::yaml::{Invalid, require};

pub struct Victims<'a> {
    scope: Scope<'a>,
    targets: Side,
    peers: Side,
}

fn part(kind: Kind) -> Part {
    match kind {
        Kind::Delete => Part::Sandbox,
        _ if kind.is_network() || kind == Kind::DnsError => Part::Network,
        _ => Part::Containers,
    }
}

fn scope<'a>(cluster: &'a Cluster, namespace: &'a str, kind: Kind) -> Scope<'a> {
    Scope { cluster, namespace, part: part(kind), is_for_containers: kind.is_for_containers() }
}

/// A `pick` of more pods than there are takes them all.
async fn check_pick(scope: Scope<'_>, pods: &Pods) -> Result<()> {
    let Some(Pick::Number(number)) = pods.pick else { return Ok(()) };
    let expected = scope.expected(pods, pods.names(scope.cluster, scope.namespace).await?.len()).await;
    if number > expected {
        warn_of_no_effect(&format!("a `pick` of {number}"), &format!("{pods} has only {}", counted(expected, "pod")));
    }
    Ok(())
}

/// The peers of a fault without `from`.
fn usual_peers(cluster: &Cluster, kind: Kind, targets: &[Process]) -> Option<Target> {
    let role = match kind {
        _ if kind.is_api() || kind == Kind::Drain => Some(Role::Apiserver),
        _ if kind.can_hold_down() && cluster.site.machines.is_none() && targets.iter().any(Process::is_pod) => Some(Role::Node),
        _ if !kind.is_network() && kind != Kind::NodeLost => return None,
        _ if targets.iter().any(Process::is_pod) => Some(Role::Node),
        _ => role_of_peers(&Vec::from_iter(targets.iter().map(Process::role)), cluster.stores.len()),
    };
    Some(Target::Chosen(role, Choice::All))
}

fn check_engine(cluster: &Cluster, fault: &Fault) -> Result<(), Unsupported> {
    crate::needs::check(fault.kind, fault.target().pods().is_some(), &cluster.lacks).map_err(Unsupported)
}

fn stress(fault: &Fault) -> Stress {
    Stress { millicores: fault.cpu.map_or(0, |cpu| cpu.0), bytes: fault.memory.map_or(0, |memory| memory.0 / 1000) }
}

impl<'a> Victims<'a> {
    pub async fn choose(cluster: &'a Cluster, namespace: &'a str, fault: &Fault, draw: usize) -> Result<Self> {
        check_engine(cluster, fault)?;
        let target = match fault.target() {
            Target::Pods(pods) if matches!(fault.kind, Kind::Stress | Kind::Exec) => {
                let pods = pods.with_one_container(cluster, namespace).await?;
                ensure!(pods.container.is_some(), Missing(format!("there is no {pods}")));
                Target::Pods(pods)
            }
            target => target,
        };
        let scope = scope(cluster, namespace, fault.kind);
        let targets = match Side::choose(scope, &target, draw).await {
            // An operator may be restarting, or run outside the cluster.
            Err(_) if fault.kind.is_api() => Side::empty(&target),
            result => result?,
        };
        let mut victims = Self { scope, targets, peers: Side::default() };
        if let Some(from) = fault.from.clone().or_else(|| usual_peers(cluster, fault.kind, &victims.targets.processes)) {
            victims.peers = Side::choose(scope, &from, draw / 64).await?;
            if let Some(lack) = &victims.peers.lack {
                ensure!(!victims.sides().peers.is_empty(), Missing(format!("of its peers, {lack}")));
            }
            ensure!(!victims.sides().peers.is_empty(), "the target and its peers are the same");
        }
        Ok(victims)
    }

    /// Refuses a fault that has no target now, or that is too much for the machine. Changes nothing.
    pub async fn check(cluster: &Cluster, namespace: &str, fault: &Fault) -> Result<(), Invalid> {
        let on_machines = cluster.site.machines.is_some();
        require(!on_machines || matches!(fault.kind, Kind::Kill | Kind::Pause | Kind::Delete), "kind", ON_MACHINES)?;
        let stays_down = fault.kind.can_hold_down() && !fault.is_instant();
        require(!on_machines || !stays_down, "for", "in a cluster of machines, a kill cannot last: leave `for` out")?;
        // A fault that was drawn at random is left out when it is due, and the report lists it as not checked.
        if !fault.is_optional {
            check_engine(cluster, fault).map_err(|refusal| Invalid::new("kind", refusal))?;
        }
        let mut count = 0;
        for (field, target) in [("from", &fault.from), ("target", &fault.target)] {
            let found = match target {
                Some(Target::Pods(pods @ Pods { by: By::ServiceAccount(name), .. })) if fault.kind.is_api() => {
                    object::<ServiceAccount>(cluster, "v1", pods.namespace(namespace), "serviceaccount", name)
                        .await
                        .map(|_| vec![])
                }
                Some(target) => target.resolve(cluster, namespace, part(fault.kind), 0).await,
                None => continue,
            };
            let found = found.map_err(|error| if on_machines { anyhow::anyhow!("{error}: {ON_MACHINES}") } else { error });
            let found = found.map_err(|error| Invalid::new(field, error))?;
            if let Some(pods) = target.as_ref().and_then(Target::pods) {
                check_pick(scope(cluster, namespace, fault.kind), pods).await.map_err(|error| Invalid::new(field, error))?;
            }
            crate::disks::check(cluster, fault, &found).await.map_err(|error| Invalid::new(field, error))?;
            count = found.iter().map(|process| &process.name).collect::<BTreeSet<_>>().len() as u64;
        }
        if fault.kind != Kind::Stress {
            return Ok(());
        }
        let engine = cluster.docker.info().await.map_err(|error| Invalid::new("", error))?;
        let [cpus, memory] = [engine.ncpu, engine.mem_total].map(|amount| amount.unwrap_or(i64::MAX).unsigned_abs());
        let (Stress { millicores, bytes }, pods) = (stress(fault), counted(count, "pod"));
        let (wanted, mib) = (millicores.saturating_mul(count) as f64 / 1000.0, bytes.saturating_mul(count) >> 20);
        require(wanted <= cpus as f64, "cpu", format_args!("{pods} would use {wanted} CPUs, and the machine has {cpus}"))?;
        let message = format!("{pods} would take {mib} MiB, more than half of the machine's {} MiB", memory >> 20);
        require(mib <= memory >> 21, "memory", message)
    }

    /// Why the fault would not reach all that its target stands for. One in the API needs no pod.
    pub fn lack(&self, kind: Kind) -> Option<&str> {
        // Other peers join when they start.
        let has_fixed_peers = self.peers.pods.as_ref().is_some_and(|pods| !takes_new_pods(pods));
        let of_peers = self.peers.lack.as_deref().filter(|_| has_fixed_peers);
        self.targets.lack.as_deref().or(of_peers).filter(|_| !kind.is_api())
    }

    /// The container of the target's pods, if the fault is limited to one.
    pub fn container(&self) -> Option<String> {
        Some(self.targets.pods.as_ref()?.container.as_ref()?.0.clone())
    }

    /// A pod or process that is on both sides is a target.
    pub fn sides(&self) -> Sides {
        let targets = self.targets.processes.clone();
        let peers = self.peers.processes.iter().filter(|peer| targets.iter().all(|target| target.name != peer.name));
        Sides { peers: peers.cloned().collect(), targets }
    }

    /// The sides as they are now.
    pub async fn refresh(&mut self) -> Sides {
        for side in [&mut self.targets, &mut self.peers] {
            side.refresh(self.scope).await;
        }
        self.sides()
    }

    /// The fault with the names of its targets.
    pub fn label(&self, fault: &Fault) -> String {
        let Sides { targets, peers } = self.sides();
        let chosen =
            if fault.target().is_exact() || fault.kind.is_api() { String::new() } else { format!(" ({})", names(&targets)) };
        let from = fault.from.as_ref().map(|_| format!(" from {}", names(&peers))).unwrap_or_default();
        let mut nodes = targets.iter().chain(&peers).filter(|process| process.role() == Some(Role::Node));
        let spares_pods = fault.kind.is_network() && nodes.any(|node| node.ranges.is_empty());
        format!("{fault}{chosen}{from}{}", if spares_pods { ", without the nodes' pods since the API is down" } else { "" })
    }

    pub async fn order(&mut self, fault: &Fault, label: String) -> Result<Order> {
        let (cluster, has_pods) = (self.scope.cluster, self.targets.pods.is_some());
        let details = match (fault.kind, fault.target().pods()) {
            (Kind::DnsError, _) => Details::Dns(cluster.service_address("kube-system", "kube-dns").await?),
            (kind, _) if kind.is_file() => Details::File(FileFault {
                path: fault.path.clone().unwrap_or_default(),
                bytes: fault.bytes.map(|bytes| bytes.0 / 1000),
            }),
            (Kind::Kill | Kind::KillAll, _) if !fault.is_instant() => Details::Down,
            (Kind::ClockSkew, Some(pods)) => Details::PodClocks { whole_pods: pods.container.is_none() },
            (Kind::PowerLoss, _) => Details::PowerLoss(crate::disks::powered_with(cluster, &self.targets.processes).await?),
            (Kind::Stress, _) => Details::Stress(stress(fault)),
            (kind, Some(pods @ Pods { by: By::ServiceAccount(name), .. })) if kind.is_api() => Details::Api(ApiFault {
                user: format!("{SERVICE_ACCOUNT}{}:{name}", pods.namespace(self.scope.namespace)),
                resource: fault.resource.clone(),
                code: fault.code.unwrap_or(500),
                percent: fault.percent(),
                writes: fault.writes.unwrap_or(1),
            }),
            (_, pods) if fault.port.is_some() || fault.address.is_some() => Details::Traffic(Traffic {
                ports: fault.port.clone(),
                address: fault.address,
                is_with_everything: pods.is_some() && fault.from.is_none(),
            }),
            (kind, Some(_)) if kind.is_network() && fault.from.is_none() => Details::Everything,
            _ => Details::None,
        };
        if fault.kind == Kind::Delay && has_pods && fault.from == Some(Target::Chosen(Some(Role::Apiserver), Choice::All)) {
            // These packets are delayed in the pod, where they still have the Service's address.
            let address = cluster.service_address("default", "kubernetes").await?;
            self.peers.processes.first_mut().context("there is no API server")?.ranges.push(address.to_string());
        }
        let order = Order::new(label, Action::Fault(fault.kind), Vec::new());
        Ok(Order { sides: self.sides(), details, amount: fault.amount(), duration: fault.duration(), ..order })
    }
}
