//! Network delay without netem, which some kernels lack: the routes to the peers lead into a TUN device, and the injector sends
//! each packet on when its time has come. The device and its routes vanish with the injector.

use std::fs::{self, File};
use std::io::Read as _;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use nix::libc;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn, sendto, setsockopt, socket, sockopt,
};
use nix::sys::stat::{Mode, SFlag, makedev, mknod};

use super::network::{Host, INTERFACE, Probe};
use super::{Injector, Unsupported, output};

/// Packets in flight; further ones are dropped, as by a full router.
const QUEUE: usize = 20_000;

/// The delay line of one host.
pub struct Line {
    host: Host,
    device: String,
    /// The setting before: strict reverse path filtering would drop the peers' packets.
    rp_filter: String,
}

fn rp_filter_path() -> String {
    format!("/proc/sys/net/ipv4/conf/{INTERFACE}/rp_filter")
}

impl Drop for Line {
    fn drop(&mut self) {
        let undo = || {
            output("ip", &["link", "set", &self.device, "down"]).ok();
            Ok(fs::write(rp_filter_path(), &self.rp_filter)?)
        };
        self.host.enter(undo).ok();
    }
}

#[allow(unsafe_code, reason = "a TUN device is made by an ioctl")]
fn open_tun(name: &str) -> Result<File> {
    // The container may use the device, but the engine would refuse to mount it on a machine that lacks it.
    let path = "/dev/tun";
    mknod(path, SFlag::S_IFCHR, Mode::S_IRUSR | Mode::S_IWUSR, makedev(10, 200)).ok();
    let tun = File::options().read(true).write(true).open(path)?;
    let flags = libc::__c_anonymous_ifr_ifru { ifru_flags: (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short };
    let mut request = libc::ifreq { ifr_name: [0; libc::IFNAMSIZ], ifr_ifru: flags };
    for (place, byte) in request.ifr_name[..libc::IFNAMSIZ - 1].iter_mut().zip(name.bytes()) {
        *place = byte as libc::c_char;
    }
    // SAFETY: the descriptor is open, and TUNSETIFF accesses one `ifreq`, which outlives the call.
    nix::errno::Errno::result(unsafe { libc::ioctl(tun.as_raw_fd(), libc::TUNSETIFF, &raw mut request) })?;
    Ok(tun)
}

/// Forwards IPv4 packets from the device until the process exits.
fn forward(mut tun: File, out: OwnedFd, delay: Duration) {
    let (queue, queued) = mpsc::sync_channel::<(Instant, Vec<u8>)>(QUEUE);
    std::thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length) = tun.read(&mut buffer) {
            queue.try_send((Instant::now() + delay, buffer[..length].to_vec())).ok();
        }
    });
    std::thread::spawn(move || {
        for (due, packet) in queued {
            let Some(&[a, b, c, d]) = packet.get(16..20).filter(|_| packet[0] >> 4 == 4) else { continue };
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            sendto(out.as_raw_fd(), &packet, &SockaddrIn::new(a, b, c, d, 0), MsgFlags::empty()).ok();
        }
    });
}

impl Line {
    fn open(host: Host, device: String, peers: &[Host], delay: Duration) -> Result<Self> {
        let line = Self { rp_filter: host.enter(|| Ok(fs::read_to_string(rp_filter_path())?))?, host, device };
        line.host.enter(|| {
            let tun = open_tun(&line.device).context(Unsupported("this kernel has no TUN devices".to_owned()))?;
            // Bound to the real interface, the socket ignores the routes below.
            let out = socket(AddressFamily::Inet, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::Raw)?;
            setsockopt(&out, sockopt::BindToDevice, &INTERFACE.into())?;
            forward(tun, out, delay);
            fs::write(rp_filter_path(), "2")?;
            output("ip", &["link", "set", &line.device, "up"])?;
            let source = line.host.address.to_string();
            let route =
                |peer: &Host| output("ip", &["route", "add", &peer.address.to_string(), "dev", &line.device, "src", &source]);
            peers.iter().try_for_each(|peer| route(peer).map(drop))
        })?;
        Ok(line)
    }
}

pub(super) fn delay(injector: &Injector) -> Result<(Vec<Line>, String)> {
    let (order, device) = (&injector.order, format!("fault{}", injector.order.id));
    let (peers, delay) = (Host::all(injector, &order.peers)?, Duration::from_millis(order.amount.unsigned_abs()));
    let lines = Host::all(injector, &order.targets)?.into_iter().map(|host| Line::open(host, device.clone(), &peers, delay));
    let lines = lines.collect::<Result<Vec<_>>>()?;
    let (line, peer) = lines.first().zip(peers.first()).context("the target has no peers")?;
    let latency = Probe::new(&line.host, peer)?.latency(delay + Duration::from_secs(2))?;
    let measurement = format!("{} ms delay to {}", latency.as_millis(), peer.name);
    ensure!(latency >= delay, "only {measurement}");
    Ok((lines, measurement))
}
