//! The network namespaces of processes and pods.

use std::collections::HashMap;
use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow};
use nix::sched::{CloneFlags, setns};
use nix::unistd::Pid;

use super::process::Pids;

/// A container's interface on the cluster's network, and a pod's on its node.
pub const INTERFACE: &str = "eth0";

pub struct Host {
    /// The process in it; another one after a restart.
    pub pid: Pid,
    pub address: Ipv4Addr,
    /// Also the IPv6 ones, without the link-local.
    pub addresses: Vec<IpAddr>,
    namespace: File,
}

impl Host {
    /// `None` until it has an address.
    fn of(pid: Pid) -> Option<Self> {
        let namespace = File::open(format!("/proc/{pid}/ns/net")).ok()?;
        let host = Self { pid, address: Ipv4Addr::UNSPECIFIED, addresses: Vec::new(), namespace };
        let all = host.enter(|| Ok(nix::ifaddrs::getifaddrs()?.collect::<Vec<_>>())).ok()?;
        let own =
            || all.iter().filter(|interface| interface.interface_name == INTERFACE).filter_map(|interface| interface.address);
        let address = own().find_map(|address| Some(address.as_sockaddr_in()?.ip()))?;
        let others = own().filter_map(|address| Some(address.as_sockaddr_in6()?.ip())).filter(|ip| !ip.is_unicast_link_local());
        Some(Self { address, addresses: others.map(IpAddr::from).chain([address.into()]).collect(), ..host })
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
