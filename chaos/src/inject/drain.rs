//! `drain`: cordons nodes and evicts their pods. The injector calls the API itself, so that it also uncordons when the tool is gone.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use balsa_checks::counted;
use balsa_cluster::definition::layout::Layout;
use balsa_host::machine::on_host;
use balsa_process::tls::TlsIdentity;
use balsa_rest::drain::{Drain, Remaining};
use balsa_rest::{Client, Server};

use super::host::Hosts;
use super::{Held, Proof};
use crate::cluster::{Process, TIMEOUT};
use crate::order::{Order, Reply, Sides};

/// Inside an API server's container.
const API_PORT: u16 = 6443;
const INTERVAL: Duration = Duration::from_secs(1);

pub struct Draining {
    servers: ApiServers,
    nodes: Vec<String>,
    next: Instant,
    /// The last round's error; `None` after one has succeeded.
    error: Option<String>,
    evicted: BTreeSet<String>,
    remaining: Remaining,
}

/// The injector reaches each API server on loopback in that server's network namespace.
struct ApiServers {
    identity: TlsIdentity,
    processes: Vec<Process>,
    hosts: Hosts,
}

impl ApiServers {
    /// Runs idempotent work at one server after the other, until it succeeds.
    fn run<T: Send>(&mut self, mut work: impl AsyncFnMut(&Client) -> Result<T> + Send) -> Result<T> {
        let mut failure = anyhow!("no API server answers");
        for host in self.processes.iter().filter_map(|server| self.hosts.of(&server.network)) {
            let api = Client::new([Server::local(&self.identity, API_PORT)]).with_limit(TIMEOUT);
            match host.block_on(async || work(&api).await) {
                Err(error) => failure = error,
                done => return done,
            }
        }
        Err(failure)
    }
}

impl Draining {
    pub fn new(order: &Order) -> Result<Self> {
        let (_, identity) = balsa_cluster::disk::pki::admin(&Layout { state: on_host(&order.folder), ..Layout::default() })?;
        Ok(Self {
            servers: ApiServers { identity, processes: order.sides.peers.clone(), hosts: Hosts::default() },
            nodes: order.sides.targets.iter().map(|node| node.name.clone()).collect(),
            next: Instant::now(),
            error: Some(String::new()),
            evicted: BTreeSet::new(),
            remaining: Remaining::default(),
        })
    }

    fn round(&mut self) -> Result<()> {
        self.remaining = self.servers.run(async |api| {
            for node in &self.nodes {
                Drain::Fault.cordon(api, node).await?;
            }
            Ok(Drain::Fault.evict(api, &self.nodes, &mut self.evicted).await?)
        })?;
        super::reply(&Reply::Victims(self.remaining.terminating.clone()))
    }
}

impl Held for Draining {
    fn apply(&mut self, _: &Sides) -> Result<()> {
        if Instant::now() >= self.next {
            let error = self.round().err().map(|error| format!("{error:#}"));
            self.error = self.error.take().and(error);
            self.next = Instant::now() + INTERVAL;
        }
        Ok(())
    }

    fn is_in_place(&self) -> bool {
        self.error.is_none()
    }

    fn shortfall(&self) -> Option<String> {
        if !self.evicted.is_empty() {
            return None;
        }
        Some(match self.remaining.refused.first() {
            Some((pod, cause)) => format!("it evicted no pod; the eviction of {pod} was refused: {cause}"),
            None => "it evicted no pod".to_owned(),
        })
    }

    fn proof(&self) -> Result<Proof> {
        let kept = [
            (self.remaining.refused.len(), "refused, as by a disruption budget"),
            (self.remaining.unmanaged, "left, since nothing would create them again"),
        ];
        let kept: String = kept.iter().filter(|(count, _)| *count > 0).map(|(count, why)| format!("; {count} {why}")).collect();
        let text = || Proof::Measured(format!("cordoned; {} evicted{kept}", counted(self.evicted.len(), "pod")));
        Ok(self.error.clone().map_or_else(text, Proof::Pending))
    }
}

impl Drop for Draining {
    /// Another fault may keep the API away for a while.
    fn drop(&mut self) {
        let deadline = Instant::now() + Duration::from_secs(90);
        for node in &self.nodes {
            let uncordon = async |api: &Client| Ok(Drain::Fault.uncordon(api, &api.get("", node).await?).await?);
            while self.servers.run(uncordon).is_err() && Instant::now() < deadline {
                std::thread::sleep(INTERVAL);
            }
        }
    }
}
