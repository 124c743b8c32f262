//! Partitions and packet loss, by an nftables table in the target's network namespace, and the probes that measure network faults.

use std::fs::File;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use nix::sched::{CloneFlags, setns};

use super::{Injector, Unsupported, output, process};
use crate::cluster::Process;
use crate::fault::Kind;

/// A container's interface on the cluster's network.
pub const INTERFACE: &str = "eth0";
const TABLE_PREFIX: &str = "balsa_fault_";

/// The network namespace of a process.
pub struct Host {
    pub name: String,
    pub address: Ipv4Addr,
    namespace: File,
}

impl Host {
    fn find(process: &Process) -> Option<Self> {
        let namespace = File::open(format!("/proc/{}/ns/net", process::main_pid(&process.network)?)).ok()?;
        let mut host = Self { name: process.name.clone(), address: Ipv4Addr::UNSPECIFIED, namespace };
        let address = host.enter(|| {
            let mut own = nix::ifaddrs::getifaddrs()?.filter(|interface| interface.interface_name == INTERFACE);
            Ok(own.find_map(|interface| Some(interface.address?.as_sockaddr_in()?.ip())))
        });
        host.address = address.ok()??;
        Some(host)
    }

    pub(super) fn all(injector: &Injector, processes: &[Process]) -> Result<Vec<Self>> {
        processes
            .iter()
            .map(|process| injector.wait_for(&format!("the network of {}", process.name), || Self::find(process)))
            .collect()
    }

    /// Runs on a thread inside the namespace; sockets and child processes made there stay in it.
    pub fn enter<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        let inside = || {
            setns(&self.namespace, CloneFlags::CLONE_NEWNET)
                .with_context(|| format!("cannot enter the network of {}", self.name))?;
            work()
        };
        std::thread::scope(|scope| scope.spawn(inside).join()).map_err(|_| anyhow!("a thread of the injector panicked"))?
    }

    fn nft(&self, command: &str) -> Result<String> {
        self.enter(|| output("nft", &[command]))
    }
}

/// UDP datagrams from one host of the cluster to another.
pub struct Probe {
    sender: UdpSocket,
    receiver: UdpSocket,
}

impl Probe {
    /// Datagrams in one burst; they fit into a socket's buffer.
    const BURST: usize = 100;

    pub fn new(from: &Host, to: &Host) -> Result<Self> {
        let bind = |host: &Host| host.enter(|| Ok(UdpSocket::bind((host.address, 0))?));
        let probe = Self { sender: bind(from)?, receiver: bind(to)? };
        probe.sender.connect(probe.receiver.local_addr()?)?;
        Ok(probe)
    }

    /// The percentage of datagrams that do not arrive.
    fn loss(&self, bursts: usize) -> Result<f64> {
        self.receiver.set_read_timeout(Some(Duration::from_millis(30)))?;
        let mut arrived = 0;
        for _ in 0..bursts {
            let sent = (0..Self::BURST).filter(|_| self.sender.send(&[0]).is_ok()).count();
            arrived += (0..sent).take_while(|_| self.receiver.recv(&mut [0]).is_ok()).count();
        }
        Ok(100.0 - 100.0 * arrived as f64 / (bursts * Self::BURST) as f64)
    }

    /// How long the first of a few datagrams takes.
    pub fn latency(&self, limit: Duration) -> Result<Duration> {
        self.receiver.set_read_timeout(Some(limit))?;
        let sent = Instant::now();
        (0..10).try_for_each(|_| self.sender.send(&[0]).map(drop))?;
        self.receiver.recv(&mut [0]).context("no probe arrived")?;
        Ok(sent.elapsed())
    }
}

/// A table that drops packets.
pub struct Filter {
    host: Host,
    table: String,
}

impl Drop for Filter {
    fn drop(&mut self) {
        self.host.nft(&format!("delete table ip {}", self.table)).ok();
    }
}

/// The rules match through a set element with a timeout, so the kernel ends the fault even if the injector is killed.
fn ruleset(table: &str, kind: Kind, percent: i64, peers: &[Host], seconds: u64) -> String {
    let addresses = peers.iter().map(|peer| peer.address.to_string()).collect::<Vec<_>>().join(", ");
    let (incoming, outgoing) = match kind {
        Kind::NodeLost => (String::new(), Some(String::new())),
        Kind::Partition => (format!("ip saddr {{ {addresses} }}"), Some(format!("ip daddr {{ {addresses} }}"))),
        Kind::Loss if percent < 100 => (format!("ip saddr {{ {addresses} }} meta random < {}", (percent << 32) / 100), None),
        _ => (format!("ip saddr {{ {addresses} }}"), None),
    };
    let outgoing = outgoing.map(|selector| format!("oifname @armed {selector} drop;")).unwrap_or_default();
    format!(
        "table ip {table} {{
            set armed {{ type ifname; flags timeout; elements = {{ \"{INTERFACE}\" timeout {seconds}s }}; }}
            chain incoming {{ type filter hook prerouting priority -300; iifname @armed {incoming} drop; }}
            chain outgoing {{ type filter hook postrouting priority 300; {outgoing} }}
        }}"
    )
}

pub(super) fn drop_packets(injector: &Injector, kind: Kind) -> Result<(Vec<Filter>, String)> {
    let (order, table) = (&injector.order, format!("{TABLE_PREFIX}{}", injector.order.id));
    let peers = Host::all(injector, &order.peers)?;
    let peer = peers.first().context("the target has no peers")?;
    let rules = ruleset(&table, kind, order.amount, &peers, order.duration.as_secs() + 5);
    let (mut filters, mut measurement) = (Vec::new(), String::new());
    for host in Host::all(injector, &order.targets)? {
        let probes = [Probe::new(peer, &host)?, Probe::new(&host, peer)?];
        host.nft(&rules).context(Unsupported("this kernel refuses the nftables rules".to_owned()))?;
        filters.push(Filter { host, table: table.clone() });
        let (incoming, outgoing) = (probes[0].loss(if kind == Kind::Loss { 10 } else { 1 })?, probes[1].loss(1)?);
        measurement = format!("{incoming:.0}% of probes from {} lost, {outgoing:.0}% to it", peer.name);
        let works = match kind {
            Kind::Loss => incoming > 0.0,
            Kind::PartitionOneWay => incoming == 100.0,
            _ => incoming == 100.0 && outgoing == 100.0,
        };
        ensure!(works, "only {measurement}");
    }
    Ok((filters, measurement))
}

/// Removes the tables of all faults from a process's network; returns their number.
pub fn remove_tables(process: &Process) -> Result<usize> {
    let Some(host) = Host::find(process) else { return Ok(0) };
    let tables = host.nft("list tables")?;
    Ok(tables.lines().filter(|line| line.contains(TABLE_PREFIX) && host.nft(&format!("delete {line}")).is_ok()).count())
}
