//! Locks between commands on one machine, of any user. A lock is a socket in Linux's abstract namespace: it leaves no file, and
//! the kernel frees it when its process exits.

use std::io::ErrorKind;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use balsa_terminal::say;
use sha2::{Digest as _, Sha256};

/// The longest wait for another command.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Held until it is dropped.
pub struct Lock {
    _socket: UnixListener,
}

/// The right to change the cluster with this name.
pub fn cluster(name: &str) -> Result<Lock> {
    take(&format!("the cluster {name:?}"))
}

/// The right to claim a folder and ports, until the engine has published the ports: other users do not see the record.
pub fn claims() -> Result<Lock> {
    take("the choice of folders and ports")
}

/// Says so where it has to wait for more than a moment.
fn take(subject: &str) -> Result<Lock> {
    let address = SocketAddr::from_abstract_name(format!("balsa-{:x}", Sha256::digest(subject)))?;
    let (started, mut announced) = (Instant::now(), false);
    loop {
        match UnixListener::bind_addr(&address) {
            Ok(socket) => return Ok(Lock { _socket: socket }),
            Err(error) if error.kind() == ErrorKind::AddrInUse => {}
            Err(error) => return Err(error).with_context(|| format!("cannot lock {subject}")),
        }
        if started.elapsed() > TIMEOUT {
            bail!("another `up` or `down` has held {subject} for ten minutes: end it and try again");
        }
        if !announced && started.elapsed() > Duration::from_secs(1) {
            say!("waiting for another `up` or `down`, which holds {subject}");
            announced = true;
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}
