//! UDP datagrams between the two sides of a network fault, which measure it for as long as it lasts.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{SocketAddr, SocketAddrV4, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use nix::sys::socket::{self, AddressFamily, SockFlag, SockProtocol, SockType, SockaddrIn};
use nix::unistd::Pid;
use parking_lot::Mutex;

use super::flows::{End, PROBE};
use super::host::{Host, Hosts};
use crate::values::micros;

/// How long a probe may take before the fault.
const BASELINE: Duration = Duration::from_millis(500);

/// A sender and a receiver.
pub type Pair = (End, End);

#[derive(Debug, Clone, Default)]
pub struct Arrivals {
    /// The pairs with a probe that arrived before the fault. Such a probe has the number of its pair.
    before: BTreeSet<u64>,
    pub count: u64,
    pub quickest: Option<Duration>,
}

pub struct Probes {
    start: Instant,
    /// The source port of the probes, if the fault is limited to ports.
    port: Option<u16>,
    sockets: BTreeMap<Pid, Arc<UdpSocket>>,
    arrivals: Arc<Mutex<Arrivals>>,
    /// The names of the pairs that probes pass without the fault.
    open: BTreeSet<(String, String)>,
    pub sent: u64,
}

/// Counts what arrives, until the socket is dropped. A probe is its number and the time at which it was sent.
fn receive(socket: &Weak<UdpSocket>, start: Instant, arrivals: &Mutex<Arrivals>) {
    let mut probe = [0; 16];
    while let Some(socket) = socket.upgrade() {
        if socket.recv(&mut probe).ok() == Some(probe.len()) {
            let (probe, mut arrivals) = (u128::from_le_bytes(probe), arrivals.lock());
            let (number, took) = ((probe >> 64) as u64, start.elapsed().saturating_sub(Duration::from_micros(probe as u64)));
            if number == PROBE {
                arrivals.count += 1;
                arrivals.quickest = Some(arrivals.quickest.map_or(took, |quickest| quickest.min(took)));
            } else {
                arrivals.before.insert(number);
            }
        }
    }
}

/// Sends a datagram from a port without binding it, which would take the port from the application.
fn send_from(host: &Host, port: u16, payload: [u8; 16], receiver: SocketAddr) -> anyhow::Result<()> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let raw = host.enter(|| Ok(socket::socket(AddressFamily::Inet, SockType::Raw, flags, SockProtocol::Udp)?))?;
    socket::bind(raw.as_raw_fd(), &SockaddrIn::from(SocketAddrV4::new(host.address, 0)))?;
    // The UDP header: both ports, the length, and no checksum.
    let header = [port, receiver.port(), 8 + 16, 0].map(u16::to_be_bytes);
    UdpSocket::from(raw).send_to(&[header.as_flattened(), &payload].concat(), receiver).ok();
    Ok(())
}

impl Probes {
    /// Finds the pairs that can be measured: a NetworkPolicy or another fault may already keep them apart.
    pub fn new(hosts: &Hosts, pairs: &[Pair], port: Option<u16>) -> Self {
        let (sockets, arrivals, open) = Default::default();
        let mut probes = Self { start: Instant::now(), port, sockets, arrivals, open, sent: 0 };
        // Twice, since another fault may lose one.
        for (number, pair) in [(); 2].into_iter().flat_map(|()| (0..).zip(pairs)) {
            probes.send_one(hosts, pair, number);
        }
        balsa_host::wait::until(BASELINE, Duration::from_millis(5), || probes.arrivals().before.len() >= pairs.len());
        let arrived = probes.arrivals().before.into_iter().filter_map(|number| pairs.get(usize::try_from(number).ok()?));
        probes.open = arrived.map(|(from, to)| (from.name.clone(), to.name.clone())).collect();
        probes
    }

    pub fn can_measure(&self) -> bool {
        !self.open.is_empty()
    }

    pub fn arrivals(&self) -> Arrivals {
        self.arrivals.lock().clone()
    }

    fn socket(&mut self, hosts: &Hosts, end: &End) -> Option<Arc<UdpSocket>> {
        // A host that has restarted since the rules were placed has none yet.
        let host = hosts.last(&end.namespace).filter(|host| end.addresses.contains(&host.address.to_string()))?;
        if !self.sockets.contains_key(&host.pid) {
            let socket = Arc::new(host.enter(|| Ok(UdpSocket::bind((host.address, 0))?)).ok()?);
            socket.set_read_timeout(Some(Duration::from_secs(1))).ok()?;
            // A full buffer, as while a neighbour is unreachable, must not stop the injector.
            socket.set_write_timeout(Some(Duration::from_millis(1))).ok()?;
            let (weak, start, arrivals) = (Arc::downgrade(&socket), self.start, self.arrivals.clone());
            std::thread::spawn(move || receive(&weak, start, &arrivals));
            self.sockets.retain(|pid, _| super::process::is_alive(*pid));
            self.sockets.insert(host.pid, socket);
        }
        self.sockets.get(&host.pid).cloned()
    }

    fn send_one(&mut self, hosts: &Hosts, (from, to): &Pair, number: u64) -> Option<()> {
        let (sender, receiver) = (self.socket(hosts, from)?, self.socket(hosts, to)?.local_addr().ok()?);
        let probe = u128::from(number) << 64 | u128::from(micros(self.start.elapsed()));
        if let Some(port) = self.port {
            return send_from(&*hosts.last(&from.namespace)?, port, probe.to_le_bytes(), receiver).ok();
        }
        // A packet that is dropped where it is sent gives an error.
        sender.send_to(&probe.to_le_bytes(), receiver).ok();
        Some(())
    }

    /// Sends probes over the pairs in turn.
    pub fn send(&mut self, hosts: &Hosts, mut pairs: Vec<Pair>, count: usize) {
        pairs.retain(|(from, to)| self.open.contains(&(from.name.clone(), to.name.clone())));
        for pair in pairs.iter().cycle().skip(self.sent as usize % pairs.len().max(1)).take(count) {
            self.sent += u64::from(self.send_one(hosts, pair, PROBE).is_some());
        }
    }
}
