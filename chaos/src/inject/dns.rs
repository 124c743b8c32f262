//! Queries to the cluster's DNS server, and `dns-error`, which refuses those of pods.

use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::{Name, RecordType};
use rand::seq::IteratorRandom as _;
use tokio::net::UdpSocket;

use super::filters::Filters;
use super::{Held, Proof, flows};
use crate::fault::Kind;
use crate::order::{Order, Sides};

const INTERVAL: Duration = Duration::from_millis(500);

/// One of the IPv4 addresses of a name, at random.
pub async fn look_up(server: IpAddr, name: &str) -> Result<IpAddr> {
    let mut query = Message::new(rand::random(), MessageType::Query, OpCode::Query);
    query.add_query(Query::query(Name::from_ascii(format!("{name}."))?, RecordType::A));
    let (socket, mut answer) = (UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?, [0; 4096]);
    socket.connect((server, 53)).await?;
    socket.send(&query.to_vec()?).await?;
    let length = socket.recv(&mut answer).await?;
    let answers = Message::from_vec(&answer[..length])?.answers;
    answers.iter().filter_map(|record| record.data.ip_addr()).choose(&mut rand::rng()).context("the name has no address")
}

pub struct DnsError {
    server: IpAddr,
    filters: Filters,
    failed: usize,
    next: Instant,
}

impl DnsError {
    pub fn new(order: &Order, server: IpAddr) -> Self {
        Self { server, filters: Filters::new(order, Kind::DnsError), failed: 0, next: Instant::now() }
    }
}

impl Held for DnsError {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        let (pods, server) = (self.filters.ends(&sides.targets), self.server);
        self.filters.apply(flows::place(Kind::DnsError, &pods, None))?;
        if Instant::now() < self.next {
            return Ok(());
        }
        for pod in pods {
            let Some(host) = self.filters.hosts.last(&pod.namespace) else { continue };
            let query =
                async || Ok(tokio::time::timeout(INTERVAL, look_up(server, "kubernetes.default.svc.cluster.local")).await?);
            ensure!(!matches!(host.block_on(query), Ok(Ok(_))), "a query of {} was answered", pod.name);
            self.failed += 1;
        }
        self.next = Instant::now() + INTERVAL;
        Ok(())
    }

    fn proof(&self) -> Result<Proof> {
        Ok(match self.failed {
            0 => Proof::Pending("no pod has a network".to_owned()),
            failed => Proof::Measured(self.filters.with_changes(format!("{failed} of {failed} queries from the pods failed"))),
        })
    }
}
