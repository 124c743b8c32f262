//! The network namespaces of processes and pods.

use std::collections::HashMap;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, OnceLock};

use anyhow::{Context as _, Result, anyhow};
use balsa_api::cidr::Cidr;
use nix::ifaddrs::InterfaceAddress;
use nix::sched::{CloneFlags, setns};
use nix::unistd::Pid;

use super::process::Pids;

/// A pod's interface, and that of a container with one network.
const FIRST_INTERFACE: &str = "eth0";

/// The subnet of the cluster's network, from the order. A node that is on kind's network too may have that one as `eth0`.
pub static SUBNET: OnceLock<Cidr> = OnceLock::new();

pub struct Host {
    /// A container's interface on the cluster's network, or a pod's on its node.
    pub interface: String,
    /// The process in it; another one after a restart.
    pub pid: Pid,
    pub address: Ipv4Addr,
    /// Also the IPv6 ones, without the link-local.
    pub addresses: Vec<IpAddr>,
    /// The IPv4 ones on further networks.
    pub other_addresses: Vec<IpAddr>,
    namespace: File,
}

/// The name and the address of an interface that the engine or a CNI plugin has added, unless that is link-local.
fn address_of_engine(interface: InterfaceAddress) -> Option<(String, IpAddr)> {
    let address = interface.address.filter(|_| interface.interface_name.starts_with("eth"))?;
    let v6 = || Some(address.as_sockaddr_in6()?.ip()).filter(|ip| !ip.is_unicast_link_local()).map(IpAddr::from);
    Some((interface.interface_name, address.as_sockaddr_in().map(|v4| v4.ip().into()).or_else(v6)?))
}

impl Host {
    /// `None` until it has an address.
    fn of(pid: Pid) -> Option<Self> {
        let namespace = File::open(format!("/proc/{pid}/ns/net")).ok()?;
        let all = on_own_thread(|| {
            setns(&namespace, CloneFlags::CLONE_NEWNET)?;
            Ok(Vec::from_iter(nix::ifaddrs::getifaddrs()?.filter_map(address_of_engine)))
        });
        let all = all.ok()?;
        let on_cluster = all.iter().find(|(_, address)| SUBNET.get().is_some_and(|subnet| subnet.contains(*address)));
        let interface = on_cluster.map_or(FIRST_INTERFACE, |(name, _)| name).to_owned();
        let (own, others): (Vec<_>, Vec<_>) = all.into_iter().partition(|(name, _)| *name == interface);
        let mut addresses = Vec::from_iter(own.iter().map(|(_, address)| *address).filter(IpAddr::is_ipv6));
        let address = own.iter().find_map(|(_, address)| if let IpAddr::V4(own) = address { Some(*own) } else { None })?;
        addresses.push(address.into());
        let other_addresses = others.into_iter().map(|(_, address)| address).filter(IpAddr::is_ipv4).collect();
        Some(Self { interface, pid, address, addresses, other_addresses, namespace })
    }

    /// Moves this thread into the namespace.
    pub fn join(&self) -> Result<()> {
        setns(&self.namespace, CloneFlags::CLONE_NEWNET).with_context(|| format!("cannot enter the network of {}", self.address))
    }

    /// Runs on a thread inside the namespace; sockets and child processes made there stay in it.
    pub fn enter<T: Send>(&self, work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
        on_own_thread(|| self.join().and_then(|()| work()))
    }

    /// [`Self::enter`] for async work.
    pub fn block_on<T: Send>(&self, work: impl AsyncFnOnce() -> Result<T> + Send) -> Result<T> {
        self.enter(|| tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(work()))
    }

    /// Runs a program inside the namespace.
    pub fn run(&self, program: &str, arguments: &[&str]) -> Result<String> {
        self.enter(|| super::output(program, arguments))
    }
}

/// For work that changes its thread's namespaces.
pub fn on_own_thread<T: Send>(work: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    std::thread::scope(|scope| scope.spawn(work).join()).map_err(|_| anyhow!("a thread of the injector panicked"))?
}

/// Finds hosts by their containers, and again after a restart.
#[derive(Default)]
pub struct Hosts {
    pids: Pids,
    known: HashMap<String, Arc<Host>>,
}

impl Hosts {
    /// What [`Self::of`] has found last.
    pub fn last(&self, container: &str) -> Option<Arc<Host>> {
        self.known.get(container).cloned()
    }

    pub fn of(&mut self, container: &str) -> Option<Arc<Host>> {
        let pid = self.pids.of(container);
        let known = self.known.remove(container).filter(|host| Some(host.pid) == pid);
        let host = known.or_else(|| Host::of(pid?).map(Arc::new))?;
        self.known.insert(container.to_owned(), host.clone());
        Some(host)
    }
}
