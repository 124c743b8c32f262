//! Network delay without netem, which some kernels lack: marked packets are routed into a TUN device, and the injector sends each
//! on when its time has come. The device and its routes vanish with the injector.

use std::fs::File;
use std::io::Read as _;
use std::net::{SocketAddrV4, SocketAddrV6};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use balsa_host::machine::on_host;
use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrStorage, sendto, setsockopt, socket, sockopt,
};
use nix::sys::stat::{Mode, SFlag, makedev, mknod};

use super::flows::Slot;
use super::host::Host;
use super::output;
use crate::unsupported::Unsupported;

/// Packets in flight; further ones are dropped, as by a full router.
const QUEUE: usize = 20_000;

/// A delay line in one namespace.
pub struct Line {
    host: Arc<Host>,
    pub slot: Slot,
}

fn ip(command: &str) -> Result<String> {
    output("ip", &command.split(' ').collect::<Vec<_>>())
}

fn routing_table(slot: Slot) -> u32 {
    200 + slot.0
}

fn routing_rule(slot: Slot) -> String {
    format!("priority {} fwmark {1:#x}/{1:#x} table {2}", 100 + slot.0, slot.wanted(), routing_table(slot))
}

/// Without its device a rule has no effect.
pub fn remove_rules(host: &Host, slot: Slot) {
    host.enter(|| Ok(["-4", "-6"].map(|family| ip(&format!("{family} rule del {}", routing_rule(slot)))))).ok();
}

impl Drop for Line {
    fn drop(&mut self) {
        remove_rules(&self.host, self.slot);
    }
}

/// A new TUN device in this thread's network.
#[allow(unsafe_code, reason = "a TUN device is made by an ioctl")]
pub fn open_tun(name: &str) -> Result<File> {
    // The container may use the device, but the engine would refuse to mount it on a machine that lacks it.
    let path = "/dev/tun";
    mknod(path, SFlag::S_IFCHR, Mode::S_IRUSR | Mode::S_IWUSR, makedev(10, 200)).ok();
    let open = |path: &Path| File::options().read(true).write(true).open(path);
    // Without root no device file can be made, but the machine's is open to all users.
    let tun = open(Path::new(path)).or_else(|_| open(&on_host(Path::new("/dev/net/tun"))))?;
    let flags = libc::__c_anonymous_ifr_ifru { ifru_flags: (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short };
    let mut request = libc::ifreq { ifr_name: [0; libc::IFNAMSIZ], ifr_ifru: flags };
    for (place, byte) in request.ifr_name[..libc::IFNAMSIZ - 1].iter_mut().zip(name.bytes()) {
        *place = byte as libc::c_char;
    }
    // SAFETY: the descriptor is open, and TUNSETIFF accesses one `ifreq`, which outlives the call.
    Errno::result(unsafe { libc::ioctl(tun.as_raw_fd(), libc::TUNSETIFF, &raw mut request) })?;
    Ok(tun)
}

/// Where a packet goes, and the index of its family: 0 for IPv4, 1 for IPv6.
fn destination(packet: &[u8]) -> Option<(usize, SockaddrStorage)> {
    match packet.first()? >> 4 {
        4 => Some((0, SocketAddrV4::new(<[u8; 4]>::try_from(packet.get(16..20)?).ok()?.into(), 0).into())),
        _ => Some((1, SocketAddrV6::new(<[u8; 16]>::try_from(packet.get(24..40)?).ok()?.into(), 0, 0, 0).into())),
    }
}

/// Forwards packets from the device until the process exits.
fn forward(mut tun: File, sockets: Vec<OwnedFd>, delay: Duration) {
    let (queue, queued) = mpsc::sync_channel::<(Instant, Vec<u8>)>(QUEUE);
    std::thread::spawn(move || {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length) = tun.read(&mut buffer) {
            queue.try_send((Instant::now() + delay, buffer[..length].to_vec())).ok();
        }
    });
    std::thread::spawn(move || {
        for (due, packet) in queued {
            let Some((out, address)) = destination(&packet).and_then(|(family, to)| Some((sockets.get(family)?, to))) else {
                continue;
            };
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            sendto(out.as_raw_fd(), &packet, &address, MsgFlags::empty()).ok();
        }
    });
}

/// A slot belongs to the injector that has the device of its name.
fn claim_slot() -> Result<(Slot, String, File)> {
    for slot in 0..Slot::COUNT {
        let device = format!("fault{slot}");
        match open_tun(&device) {
            Err(error) if error.downcast_ref() == Some(&Errno::EBUSY) => {}
            tun => return Ok((Slot(slot), device, tun.context(Unsupported("this kernel has no TUN devices".to_owned()))?)),
        }
    }
    bail!("at most {} delays can be active at one process or node", Slot::COUNT)
}

impl Line {
    pub fn open(host: Arc<Host>, delay: Duration) -> Result<Self> {
        let (slot, device, tun) = host.enter(claim_slot)?;
        // Those of an injector that was killed.
        remove_rules(&host, slot);
        let line = Self { host, slot };
        line.host.enter(|| {
            let link = ip(&format!("link show {}", line.host.interface))?;
            let mtu = link.split(' ').skip_while(|word| *word != "mtu").nth(1).context("the interface has no MTU")?;
            ip(&format!("link set {device} mtu {mtu} up"))?;
            // What is masqueraded on its way into the device gets this address.
            ip(&format!("address add {}/32 dev {device}", line.host.address))?;
            let families = [("-4", AddressFamily::Inet), ("-6", AddressFamily::Inet6)];
            let mut sockets = Vec::new();
            for (option, family) in families.into_iter().take(line.host.addresses.len()) {
                let out = socket(family, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::Raw)?;
                setsockopt(&out, sockopt::Mark, &slot.leaving())?;
                sockets.push(out);
                ip(&format!("{option} route add default dev {device} table {}", routing_table(slot)))?;
                let ruled = ip(&format!("{option} rule add {}", routing_rule(slot)));
                ruled.context(Unsupported("this kernel does not route by packet marks".to_owned()))?;
            }
            forward(tun, sockets, delay);
            Ok(())
        })?;
        Ok(line)
    }
}
