//! Blocking requests to one API server, and waiting.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use balsa_api::machines::API_PORT;
use balsa_process::https::Api;
use http::Method;
use k8s_openapi::{List, ListableResource};
use serde::de::DeserializeOwned;
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::connect::health;
use crate::definition::layout::Layout;
use crate::disk::pki;

pub const NODES: &str = "/api/v1/nodes";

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
    pub api: Api,
}

impl<'r> Rest<'r> {
    /// With this machine's identity: the administrator's, or on a worker the node's.
    pub fn at(runtime: &'r Runtime, layout: &Layout, address: Ipv4Addr) -> Result<Self> {
        Ok(Self { runtime, api: Api::at(pki::own(layout)?, &address.to_string(), API_PORT) })
    }

    /// The nearest API server that is ready, but for that of the machine `except`.
    pub fn ready(runtime: &'r Runtime, layout: &Layout, except: Option<Ipv4Addr>) -> Result<Self> {
        let mut causes = Vec::new();
        for (number, address) in layout.joined()?.nearest_first().into_iter().filter(|(_, address)| Some(*address) != except) {
            let rest = Self::at(runtime, layout, address)?;
            match runtime.block_on(health::apiserver(&rest.api)) {
                Ok(()) => return Ok(rest),
                Err(cause) => causes.push(format!("apiserver{number}: {cause}")),
            }
        }
        bail!("no API server is ready ({})", causes.join("; "))
    }

    /// The answer's body; `None` for the status `absent`.
    fn send(&self, method: Method, path: &str, body: Option<&Value>, absent: u16) -> Result<Option<Value>> {
        let answer = self.runtime.block_on(self.api.send(method.clone(), path, body, Duration::from_secs(15)))?;
        let value: Value = serde_json::from_str(&answer.body).unwrap_or_default();
        match answer.code {
            ..300 => Ok(Some(value)),
            code if code == absent => Ok(None),
            _ => bail!("{method} {path}: {}", value["message"].as_str().unwrap_or(&answer.body)),
        }
    }

    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        Ok(serde_json::from_value(self.send(Method::GET, path, None, 404)?.with_context(|| format!("{path} is not found"))?)?)
    }

    pub fn list<T: ListableResource + DeserializeOwned>(&self, path: &str) -> Result<Vec<T>> {
        Ok(self.get::<List<T>>(path)?.items)
    }

    /// `None` if it exists already.
    pub fn create(&self, object: &Value) -> Result<Option<Value>> {
        self.send(Method::POST, &collection(object)?, Some(object), 409)
    }

    /// Creates an object, or merges it into the existing one.
    pub fn apply(&self, object: &Value) -> Result<()> {
        let path = format!("{}/{}", collection(object)?, balsa_api::cursor::text(object, "metadata.name"));
        self.create(object)?.map_or_else(|| self.patch(&path, object), |_| Ok(()))
    }

    pub fn patch(&self, path: &str, patch: &Value) -> Result<()> {
        self.send(Method::PATCH, path, Some(patch), 0).map(drop)
    }

    pub fn delete(&self, path: &str) -> Result<()> {
        self.send(Method::DELETE, path, None, 404).map(drop)
    }
}

fn collection(object: &Value) -> Result<String> {
    let text = |path| balsa_api::cursor::text(object, path);
    let (group, version) = balsa_api::meta::split_api_version(text("apiVersion"));
    let kind = balsa_api::kinds::find_kind(group, version, text("kind")).context("an object of an unknown kind")?;
    Ok(balsa_api::meta::collection(text("apiVersion"), text("metadata.namespace"), kind.names().plural))
}
