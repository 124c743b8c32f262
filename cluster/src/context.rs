//! What the steps of `up` share, and how they wait.

use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use balsa_host::duration;
use balsa_process::tls::TlsIdentity;

use crate::engine::Engine;
use crate::layout::Layout;
use crate::{containers, pki, select};

/// What the steps of a plan work with.
pub struct Run<'a> {
    pub engine: &'a Engine,
    /// The cluster as it is to be.
    pub layout: &'a Layout,
    pub runtime: tokio::runtime::Runtime,
    /// `--wait`
    pub limit: Duration,
}

impl Run<'_> {
    /// The administrator's identity.
    pub fn identity(&self) -> Result<TlsIdentity> {
        Ok(pki::admin(self.layout)?.1)
    }

    /// Repeats `attempt` until it names nothing more to wait for, for up to `--wait` seconds.
    pub fn wait(&self, say: &dyn Fn(&str), mut attempt: impl FnMut() -> Result<Option<String>>) -> Result<()> {
        let (started, mut revived) = (Instant::now(), Instant::now());
        while let Some(missing) = attempt()? {
            if started.elapsed() > self.limit {
                return Err(anyhow!(
                    "not ready after {}: {missing}. See `{}` and the containers' logs; `{}` is safe to retry",
                    duration(self.limit),
                    select::hint(self.layout, "status"),
                    select::hint(self.layout, "up"),
                ));
            }
            say(&format!("waiting for {missing}"));
            if revived.elapsed() > Duration::from_secs(3) {
                containers::revive(self.engine, self.layout)?;
                revived = Instant::now();
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    }
}
