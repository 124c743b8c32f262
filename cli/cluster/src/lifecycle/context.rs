//! What the steps of `up` share, and how they wait.

use std::cell::OnceCell;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use balsa_host::duration;

use crate::connect::access::Access;
use crate::containers;
use crate::definition::layout::Layout;
use crate::docker::engine::Engine;
use crate::state::{State, select};

/// What the steps of a plan work with.
pub struct Run<'a> {
    pub engine: &'a Engine,
    /// The cluster as it is to be.
    pub layout: &'a Layout,
    pub state: &'a State<'a>,
    pub access: OnceCell<Access>,
    pub runtime: tokio::runtime::Runtime,
    /// `--wait`
    pub limit: Duration,
}

impl Run<'_> {
    /// The way to the cluster, once its containers have been started.
    pub fn access(&self) -> Result<&Access> {
        let known = self.access.get().cloned().map_or_else(|| Access::open(self.layout), Ok)?;
        Ok(self.access.get_or_init(|| known))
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
