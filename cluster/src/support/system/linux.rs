//! Linux, where this process may be on the engine's machine, or in one of its containers.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, TcpListener};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::Path;

use anyhow::{Context as _, Result};
pub use balsa_disk::machine::unmount_all as unmount_disks;
use balsa_host::machine::mounts_below;
use nix::mount::{MntFlags, umount2};
use nix::sched::{CloneFlags, setns};
use rustix::fs::{AtFlags, CWD, Mode, OFlags};

/// Whether an engine can run on this kernel, and not only in a virtual machine.
pub const RUNS_CONTAINERS: bool = true;

/// The program that holds the namespaces of pods and nodes, where it is compiled with this one.
pub const PAUSE: Option<&[u8]> = Some(include_bytes!(concat!(env!("OUT_DIR"), "/pause")));

/// Takes a lock until the descriptor is closed; `None` if it is taken. A socket in the abstract namespace counts for all users, and
/// leaves no file.
pub fn try_lock(name: &str) -> io::Result<Option<OwnedFd>> {
    match UnixListener::bind_addr(&SocketAddr::from_abstract_name(name)?) {
        Ok(socket) => Ok(Some(socket.into())),
        Err(error) if error.kind() == ErrorKind::AddrInUse => Ok(None),
        Err(error) => Err(error),
    }
}

/// Whether a program has this port of 127.0.0.1.
pub fn is_port_taken(port: u16) -> bool {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_err_and(|error| error.kind() == ErrorKind::AddrInUse)
}

/// A file that only its owner can read, and that has no name until [`give_name`].
pub fn create_unnamed(folder: &Path) -> io::Result<File> {
    Ok(rustix::fs::open(folder, OFlags::TMPFILE | OFlags::WRONLY, Mode::RUSR | Mode::WUSR)?.into())
}

pub fn give_name(file: &File, path: &Path) -> io::Result<()> {
    let unnamed = format!("/proc/self/fd/{}", file.as_raw_fd());
    Ok(rustix::fs::linkat(CWD, unnamed, CWD, path, AtFlags::SYMLINK_FOLLOW)?)
}

/// Moves this thread into the namespace of a file in `/proc/PID/ns`.
pub fn enter_namespace(namespace: &File) -> io::Result<()> {
    Ok(setns(namespace, CloneFlags::empty())?)
}

/// Takes away what node agents and storage drivers have mounted there: nothing of it is to be removed with the folder.
pub fn unmount_below(folder: &Path) -> Result<()> {
    let Ok(folder) = folder.canonicalize() else { return Ok(()) };
    // One unmount can take other mounts with it by propagation, so the table is read again each time.
    while let Some(point) = mounts_below(&fs::read("/proc/self/mountinfo").context("cannot list the mounts")?, &folder).first() {
        umount2(point, MntFlags::MNT_DETACH).with_context(|| format!("cannot unmount {}", point.display()))?;
    }
    Ok(())
}
