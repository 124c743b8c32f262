//! The processes and pods of one injection, and the order for its injector.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_checks::counted;
use balsa_process::api_fault::SERVICE_ACCOUNT;
use k8s_openapi::api::core::v1::ServiceAccount;

use crate::cluster::{Cluster, ON_MACHINES, Process, Role};
use crate::fault::{Fault, Kind};
use crate::order::{Action, ApiFault, Details, Order, Sides, Stress};
use crate::pods::{By, Part, Pick, Pods, object};
use crate::target::{Choice, Target, names};
use crate::yaml::{Invalid, require};

/// One side of a fault.
#[derive(Default)]
struct Side {
    processes: Vec<Process>,
    /// For pods: their target, and the names of those that were chosen.
    pods: Option<(Pods, BTreeSet<String>)>,
}

impl Side {
    fn new(target: &Target, processes: Vec<Process>) -> Self {
        let names = processes.iter().map(|process| process.short_name().to_owned()).collect();
        Self { pods: target.pods().map(|pods| (pods.clone(), names)), processes }
    }

    /// A picked pod is followed by its name; without a pick, new pods are added. While the API is down, the known ones stay.
    async fn refresh(&mut self, cluster: &Cluster, namespace: &str, part: Part) {
        let Some((pods, names)) = &mut self.pods else { return };
        if matches!(pods.pick, None | Some(Pick::All)) {
            let selected = tokio::time::timeout(Duration::from_secs(1), pods.names(cluster, namespace)).await;
            names.extend(selected.into_iter().flatten().flatten());
        }
        if let Ok(running) = pods.running(cluster, namespace, names, part).await {
            self.processes = running;
        }
    }
}

pub struct Victims<'a> {
    cluster: &'a Cluster,
    namespace: &'a str,
    part: Part,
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

/// The peers of a fault without `from`. A store is cut from the other stores only, so that clients can ask it for stale data.
fn usual_peers(cluster: &Cluster, kind: Kind, targets: &[Process]) -> Option<Target> {
    let some_stores = targets.len() < cluster.stores.len() && targets.iter().all(|target| target.role() == Some(Role::Store));
    let role = match kind {
        _ if kind.is_api() || kind == Kind::Drain => Some(Role::Apiserver),
        _ if !kind.is_network() && kind != Kind::NodeLost => return None,
        _ if targets.iter().any(Process::is_pod) => Some(Role::Node),
        _ => some_stores.then_some(Role::Store),
    };
    Some(Target::Chosen(role, Choice::All))
}

fn stress(fault: &Fault) -> Stress {
    Stress { millicores: fault.cpu.map_or(0, |cpu| cpu.0), bytes: fault.memory.map_or(0, |memory| memory.0 / 1000) }
}

impl<'a> Victims<'a> {
    pub async fn choose(cluster: &'a Cluster, namespace: &'a str, fault: &Fault, draw: usize) -> Result<Self> {
        let target = match fault.target() {
            Target::Pods(pods) if fault.kind == Kind::Stress => Target::Pods(pods.with_one_container(cluster, namespace).await?),
            target => target,
        };
        let part = part(fault.kind);
        let targets = match target.resolve(cluster, namespace, part, draw).await {
            // An operator may be restarting, or run outside the cluster.
            Err(_) if fault.kind.is_api() => Vec::new(),
            result => result?,
        };
        let mut victims = Self { cluster, namespace, part, targets: Side::new(&target, targets), peers: Side::default() };
        if let Some(from) = fault.from.clone().or_else(|| usual_peers(cluster, fault.kind, &victims.targets.processes)) {
            victims.peers = Side::new(&from, from.resolve(cluster, namespace, part, draw / 64).await?);
            ensure!(!victims.sides().peers.is_empty(), "the target and its peers are the same");
        }
        Ok(victims)
    }

    /// Refuses a fault that has no target now, or that is too much for the machine. Changes nothing.
    pub async fn check(cluster: &Cluster, namespace: &str, fault: &Fault) -> Result<(), Invalid> {
        let on_machines = cluster.site.machines.is_some();
        require(!on_machines || matches!(fault.kind, Kind::Kill | Kind::Pause | Kind::Delete), "kind", ON_MACHINES)?;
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

    /// A pod or process that is on both sides is a target.
    pub fn sides(&self) -> Sides {
        let targets = self.targets.processes.clone();
        let peers = self.peers.processes.iter().filter(|peer| targets.iter().all(|target| target.name != peer.name));
        Sides { peers: peers.cloned().collect(), targets }
    }

    /// The sides as they are now.
    pub async fn refresh(&mut self) -> Sides {
        for side in [&mut self.targets, &mut self.peers] {
            side.refresh(self.cluster, self.namespace, self.part).await;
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
        let (cluster, has_pods) = (self.cluster, self.targets.pods.is_some());
        let details = match (fault.kind, fault.target().pods()) {
            (Kind::DnsError, _) => Details::Dns(cluster.service_address("kube-system", "kube-dns").await?),
            (Kind::Stress, _) => Details::Stress(stress(fault)),
            (kind, Some(pods @ Pods { by: By::ServiceAccount(name), .. })) if kind.is_api() => Details::Api(ApiFault {
                user: format!("{SERVICE_ACCOUNT}{}:{name}", pods.namespace(self.namespace)),
                resource: fault.resource.clone(),
                code: fault.code.unwrap_or(500),
                percent: fault.percent(),
                writes: fault.writes.unwrap_or(1),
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
