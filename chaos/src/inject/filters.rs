//! The nftables tables of one fault, kept in place while their namespaces come and go.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use balsa_checks::counted;

use super::delay::{self, Line};
use super::flows::{self, End, Flow, Placement};
use super::host::{Host, Hosts};
use super::process;
use crate::cluster::{Process, Role};
use crate::fault::Kind;
use crate::order::Order;
use crate::traffic::Ports;
use crate::unsupported::Unsupported;

const TABLE_PREFIX: &str = "balsa_fault_";
const RENEWAL: Duration = Duration::from_secs(flows::LEASE_SECONDS / 6);

/// The table in one namespace.
struct Filter {
    host: Arc<Host>,
    table: String,
    flows: Vec<Flow>,
    line: Option<Line>,
    armed: Instant,
}

impl Filter {
    /// Keeps its rules from expiring.
    fn renew(&mut self) -> Result<()> {
        if self.armed.elapsed() < RENEWAL {
            return Ok(());
        }
        self.armed = Instant::now();
        let set = format!("{} armed", self.table.trim_start_matches("table "));
        match self.host.run("nft", &[&format!("flush set {set}; add element {set} {}", flows::armed_elements())]) {
            Err(error) if process::is_alive(self.host.pid) => Err(error),
            _ => Ok(()),
        }
    }

    /// The packets that its rules have matched.
    fn hits(&self) -> u64 {
        let listed = self.host.run("nft", &[&format!("list {}", self.table)]).unwrap_or_default();
        listed.split("counter packets ").skip(1).filter_map(|rest| rest.split(' ').next()?.parse::<u64>().ok()).sum()
    }
}

impl Drop for Filter {
    fn drop(&mut self) {
        self.host.run("nft", &[&format!("delete {}", self.table)]).ok();
    }
}

pub struct Filters {
    kind: Kind,
    amount: i64,
    table: String,
    ports: Option<Ports>,
    pub hosts: Hosts,
    filters: BTreeMap<String, Filter>,
    /// How often the rules had to follow a restart or a new pod.
    changes: usize,
}

impl Filters {
    pub fn new(order: &Order, kind: Kind) -> Self {
        let table = format!("table inet {TABLE_PREFIX}{}", order.id);
        let ports = order.details.traffic().ports;
        Self { kind, amount: order.amount, table, ports, hosts: Hosts::default(), filters: BTreeMap::new(), changes: 0 }
    }

    /// Those of the processes that have a network now.
    pub fn ends(&mut self, processes: &[Process]) -> Vec<End> {
        let end = |process: &Process| {
            let host = self.hosts.of(&process.network)?;
            let addresses = host.addresses.iter().chain(&host.other_addresses).map(ToString::to_string).collect();
            let (Process { name, ranges, network, node, gateway, .. }, is_node) =
                (process.clone(), process.role() == Some(Role::Node));
            Some(End { name, addresses, ranges, namespace: network, node, is_node, gateway })
        };
        processes.iter().filter_map(end).collect()
    }

    /// Makes the tables match these flows.
    pub fn apply(&mut self, mut placement: Placement) -> Result<()> {
        let (is_first, mut has_added) = (self.filters.is_empty() && self.changes == 0, false);
        self.filters.retain(|_, filter| process::is_alive(filter.host.pid));
        // A table without flows stays, with its delay line.
        for namespace in self.filters.keys() {
            placement.entry(namespace.clone()).or_default();
        }
        for (namespace, flows) in placement {
            let known = self.filters.get(&namespace).map(|filter| &filter.flows);
            let Some(host) = self.hosts.of(&namespace).filter(|_| known != Some(&flows)) else { continue };
            has_added |= known.is_none_or(|known| size(&flows) >= size(known));
            let pid = host.pid;
            if let Err(error) = self.install(namespace, host, flows)
                && process::is_alive(pid)
            {
                return Err(error);
            }
        }
        self.changes += usize::from(has_added && !is_first);
        self.filters.values_mut().try_for_each(Filter::renew)
    }

    fn install(&mut self, namespace: String, host: Arc<Host>, flows: Vec<Flow>) -> Result<()> {
        let table = &self.table;
        let filter = self.filters.entry(namespace).or_insert_with(|| Filter {
            host,
            table: table.clone(),
            flows: vec![],
            line: None,
            armed: Instant::now(),
        });
        if self.kind == Kind::Delay && filter.line.is_none() {
            filter.line = Some(Line::open(filter.host.clone(), Duration::from_millis(self.amount.unsigned_abs()))?);
        }
        let slot = filter.line.as_ref().map(|line| line.slot).unwrap_or_default();
        let body = flows::table(self.kind, self.amount, slot, &flows, self.ports.as_ref());
        // One transaction replaces the old rules.
        let replaced = filter.host.run("nft", &[&format!("add {table}; delete {table}; {table} {{\n{body}}}")]);
        replaced.context(Unsupported("this kernel refuses the nftables rules".to_owned()))?;
        filter.flows = flows;
        Ok(())
    }

    /// The packets that the present rules have matched.
    pub fn hits(&self) -> u64 {
        self.filters.values().map(Filter::hits).sum()
    }

    /// A measurement, and whether the rules had to follow their targets.
    pub fn with_changes(&self, measurement: String) -> String {
        match self.changes {
            0 => measurement,
            changes => format!("{measurement}; the rules followed restarts and new pods {}", counted(changes, "time")),
        }
    }
}

/// The number of flows and addresses.
fn size(flows: &[Flow]) -> usize {
    flows.iter().map(|flow| 1 + flow.from.iter().chain(&flow.to).map(Vec::len).sum::<usize>()).sum()
}

/// Removes the tables of all faults from a process's network; returns their number.
pub fn remove_all(process: &Process) -> Result<usize> {
    let Some(host) = Hosts::default().of(&process.network) else { return Ok(0) };
    let tables = host.run("nft", &["list tables"])?;
    let removed =
        tables.lines().filter(|line| line.contains(TABLE_PREFIX) && host.run("nft", &[&format!("delete {line}")]).is_ok());
    let count = removed.count();
    if count > 0 {
        (0..flows::Slot::COUNT).for_each(|slot| delay::remove_rules(&host, flows::Slot(slot)));
    }
    Ok(count)
}
