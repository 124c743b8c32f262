//! Partitions, loss and delay: filters in the namespaces that the packets pass, and probes between the two sides.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use balsa_checks::counted;

use super::filters::Filters;
use super::flows::{self, End};
use super::probes::{Pair, Probes};
use super::{Held, Proof};
use crate::fault::Kind;
use crate::order::{Order, Sides};
use crate::traffic::Traffic;

/// The most pairs that are measured in one direction.
const MAX_PAIRS: usize = 32;
/// The probes in a burst; they fit into a socket's buffer.
const BURST: usize = 100;
/// The probes before loss counts as measured.
const LOSS_PROBES: u64 = 500;

pub struct Network {
    kind: Kind,
    amount: i64,
    traffic: Traffic,
    filters: Filters,
    probes: Probes,
    /// Where probes are not enough: the other packets that the rules have matched, and when they were counted.
    hits: (u64, Instant),
    /// Some kernels refuse rules that change packets.
    can_stamp: bool,
}

/// Each sender and each receiver is in one of them, as far as [`MAX_PAIRS`] allows.
fn pairs(kind: Kind, targets: &[End], peers: &[End]) -> Vec<Pair> {
    let both = flows::directions(kind, targets, peers).into_iter().filter(|_| !targets.is_empty() && !peers.is_empty());
    let pairs = both.flat_map(|(senders, receivers)| {
        let count = senders.len().max(receivers.len()).min(MAX_PAIRS);
        senders.iter().cloned().cycle().zip(receivers.iter().cloned().cycle()).take(count)
    });
    // What a pod sends to its own node is not routed, so the node cannot delay it.
    pairs.filter(|(from, to)| kind != Kind::Delay || from.node.as_ref() != Some(&to.namespace)).collect()
}

impl Network {
    pub fn new(order: &Order, kind: Kind) -> Self {
        let mut filters = Filters::new(order, kind);
        let pairs = pairs(kind, &filters.ends(&order.sides.targets), &filters.ends(&order.sides.peers));
        let traffic = order.details.traffic();
        let port = traffic.ports.as_ref().and_then(|ports| ports.0.first()).map(|range| *range.start());
        // Nothing is sent to a user's address.
        let probes = Probes::new(&filters.hosts, if traffic.address.is_some() { &[] } else { &pairs }, port);
        Self { kind, amount: order.amount, traffic, filters, probes, hits: (0, Instant::now()), can_stamp: true }
    }

    fn by_probes(&self) -> Result<Option<String>> {
        let (sent, arrivals) = (self.probes.sent, self.probes.arrivals());
        let lost = sent.saturating_sub(arrivals.count);
        match self.kind {
            Kind::Delay => {
                let Some(quickest) = arrivals.quickest.map(|quickest| quickest.as_millis()) else { return Ok(None) };
                ensure!(quickest >= self.amount.unsigned_abs().into(), "a probe took only {quickest} ms");
                Ok(Some(format!("the quickest of {} probes took {quickest} ms", arrivals.count)))
            }
            Kind::Loss if self.amount < 100 => {
                let (share, expected) = (self.amount as f64 / 100.0, sent as f64 * self.amount as f64 / 100.0);
                let text = format!("{:.0}% of {sent} probes were lost", 100.0 * lost as f64 / sent.max(1) as f64);
                // Six standard deviations. More may be lost to another fault.
                ensure!(lost as f64 >= expected - 6.0 * (expected * (1.0 - share)).sqrt(), "only {text}");
                Ok((sent >= LOSS_PROBES && lost > 0).then_some(text))
            }
            _ => {
                ensure!(arrivals.count == 0, "{} of {sent} probes arrived", arrivals.count);
                let gap = if self.can_stamp { "" } else { "; this kernel lets packets pass through the ports of other nodes" };
                Ok((sent > 0).then(|| format!("none of {sent} probes arrived{gap}")))
            }
        }
    }
}

impl Held for Network {
    fn apply(&mut self, sides: &Sides) -> Result<()> {
        let (targets, peers) = (self.filters.ends(&sides.targets), self.filters.ends(&sides.peers));
        let placement = match self.traffic.address {
            Some(address) => flows::place_for_address(self.kind, &targets, address),
            None => flows::place(self.kind, &targets, (!self.traffic.is_with_everything).then_some(&peers)),
        };
        let mut stamped = placement.clone();
        if self.can_stamp && self.traffic.address.is_none() && !self.traffic.is_with_everything {
            flows::add_stamps(&mut stamped, self.kind, &targets, &peers);
        }
        if self.filters.apply(stamped).is_err() {
            self.filters.apply(placement)?;
            self.can_stamp = false;
        }
        let count = match self.kind {
            Kind::Loss if self.probes.sent < LOSS_PROBES => BURST,
            _ if self.probes.sent == 0 => 2 * MAX_PAIRS,
            Kind::Loss => 5,
            _ => 1,
        };
        self.probes.send(&self.filters.hosts, pairs(self.kind, &targets, &peers), count);
        let counts = !self.probes.can_measure() || self.traffic.ports.is_some();
        if counts && self.hits.1.elapsed() > Duration::from_secs(1) {
            self.hits = (self.hits.0.max(self.filters.hits()), Instant::now());
        }
        Ok(())
    }

    /// The probes pass any port, also one that the application does not use.
    fn shortfall(&self) -> Option<String> {
        let ports = self.traffic.ports.as_ref().filter(|_| self.hits.0 == 0 && self.filters.hits() == 0)?;
        Some(format!("no packet but its own probes used port {ports}: a container's port can differ from its Service's"))
    }

    fn proof(&self) -> Result<Proof> {
        if let Some(address) = self.traffic.address {
            return Ok(match self.hits.0 {
                0 => Proof::Idle(format!("no packet that it could hit went between the pods and {address}")),
                hits => Proof::Measured(format!("its rules matched {}", counted(hits, "packet"))),
            });
        }
        Ok(match (self.by_probes()?, self.probes.can_measure(), self.hits.0) {
            (Some(text), _, hits @ 1..) => {
                Proof::Measured(self.filters.with_changes(format!("{text}; its rules matched {}", counted(hits, "other packet"))))
            }
            (Some(text), ..) => Proof::Measured(self.filters.with_changes(text)),
            (None, true, _) => Proof::Pending("no probe arrived".to_owned()),
            (None, false, 0) => Proof::Idle("no packet went that way, and probes do not pass even without the fault".to_owned()),
            (None, false, hits) => {
                Proof::Measured(format!("it hit {}; probes do not pass even without the fault", counted(hits, "packet")))
            }
        })
    }
}
