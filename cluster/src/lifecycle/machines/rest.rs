//! Blocking requests to one API server, and waiting.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};
use balsa_rest::{Client, Server, Tolerate as _};
use k8s_openapi::Resource;
use k8s_openapi::api::core::v1::Node;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::connect::{health, machine_roster};
use crate::definition::layout::Layout;
use crate::disk::pki;

/// Set by Ctrl-C during `join`; the next [`wait`] takes it and fails.
pub static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Repeats an attempt until it succeeds. After `limit` its last error is returned.
pub fn wait<T>(limit: Duration, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + limit;
    loop {
        ensure!(!INTERRUPTED.swap(false, Ordering::Relaxed), "interrupted");
        match attempt() {
            Err(_) if Instant::now() < deadline => std::thread::sleep(Duration::from_millis(100)),
            result => return result,
        }
    }
}

pub struct Rest<'r> {
    pub runtime: &'r Runtime,
    pub api: Client,
}

impl<'r> Rest<'r> {
    pub fn new(runtime: &'r Runtime, server: Server) -> Self {
        Self { runtime, api: Client::new([server]).with_limit(Duration::from_secs(15)) }
    }

    /// With this machine's identity: the administrator's, or on a worker the node's.
    pub fn at(runtime: &'r Runtime, layout: &Layout, address: Ipv4Addr) -> Result<Self> {
        Ok(Self::new(runtime, machine_roster::apiserver(&pki::own(layout)?, address)))
    }

    /// The nearest API server that is ready, but for that of the machine `except`.
    pub fn ready(runtime: &'r Runtime, layout: &Layout, except: Option<Ipv4Addr>) -> Result<Self> {
        let mut causes = Vec::new();
        for (number, address) in layout.joined()?.nearest_first().into_iter().filter(|(_, address)| Some(*address) != except) {
            let server = machine_roster::apiserver(&pki::own(layout)?, address);
            match runtime.block_on(health::apiserver(&server)) {
                Ok(()) => return Ok(Self::new(runtime, server)),
                Err(cause) => causes.push(format!("apiserver{number}: {cause}")),
            }
        }
        bail!("no API server is ready ({})", causes.join("; "))
    }

    /// Waits for a call of `api`.
    pub fn run<T>(&self, call: impl Future<Output = balsa_rest::Result<T>>) -> Result<T> {
        Ok(self.runtime.block_on(call)?)
    }

    pub fn get<K: Resource + DeserializeOwned>(&self, namespace: &str, name: &str) -> Result<K> {
        self.run(self.api.get(namespace, name))
    }

    pub fn nodes(&self) -> Result<Vec<Node>> {
        self.run(self.api.list(""))
    }

    /// `None` if it exists already.
    pub fn create(&self, namespace: &str, object: &Value) -> Result<Option<Value>> {
        Ok(self.runtime.block_on(self.api.create(namespace, object)).tolerate(&[409])?)
    }

    /// It may be gone already.
    pub fn delete<K: Resource>(&self, namespace: &str, name: &str) -> Result<()> {
        self.runtime.block_on(self.api.delete::<K>(namespace, name, None)).tolerate(&[404])?;
        Ok(())
    }
}
