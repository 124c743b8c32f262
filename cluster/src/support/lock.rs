//! Locks between commands on one machine. The kernel frees a lock when its process exits.

use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use balsa_terminal::say;
use sha2::{Digest as _, Sha256};

use crate::support::system;

/// The longest wait for another command.
const TIMEOUT: Duration = Duration::from_secs(600);

/// Held until it is dropped.
pub struct Lock {
    _held: OwnedFd,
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
    let name = format!("balsa-{}", hex::encode(Sha256::digest(subject)));
    let (started, mut announced) = (Instant::now(), false);
    loop {
        if let Some(held) = system::try_lock(&name).with_context(|| format!("cannot lock {subject}"))? {
            return Ok(Lock { _held: held });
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
