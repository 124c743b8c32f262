//! The workload at the apiservers: a ConfigMap as a register, and watches.

use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_checks::history::{Answer, Call, Compare, Op, Outcome, Seen};
use balsa_checks::record::WatchEvent;
use balsa_rest::{Error, Event, Method, Request, Server};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::store::key_revision;
use super::{CALL_TIMEOUT, Clients, WATCH_IDLE, read, registry_prefix};
use crate::cluster::{TIMEOUT, collection};

const INTERVAL: Duration = Duration::from_millis(150);

fn resource_version(object: &Value) -> Result<i64> {
    object["metadata"]["resourceVersion"].as_str().and_then(|text| text.parse().ok()).context("no resourceVersion")
}

/// Writes a ConfigMap of its own through one apiserver, and reads those of all clients there. With one writer each there are no
/// conflicts, which a client could not tell from a retry of its own write.
pub async fn client(clients: &Clients<'_>, server: usize) {
    let servers = clients.apiservers;
    let (own, api) = &servers[server];
    let client = clients.add_client(format!("client at {own}"));
    let path = collection("v1", clients.namespace, "configmaps");
    let key = |name: &str| registry_prefix(clients.namespace, "configmaps") + name;
    let mut known = None;
    for (turn, (name, _)) in servers.iter().cycle().enumerate() {
        let outcome = clients.call(client, &Call::one(read(&key(name))), list_one(api, &path, name, key(name))).await;
        if name == own {
            known = key_revision(&outcome);
        }
        if let Some(revision) = known {
            let value = format!("a{}-{turn}", server + 1);
            let then = vec![Op::Put { key: key(own), value: value.clone(), lease: 0 }];
            let call = Call::Txn { compare: vec![Compare::Modified(key(own), revision)], then, otherwise: Vec::new() };
            known = key_revision(&clients.call(client, &call, write(api, &path, own, revision, &value)).await);
        }
        clients.pause(INTERVAL).await;
    }
}

/// A consistent list, which the apiserver serves from its cache.
async fn list_one(api: &Server, path: &str, name: &str, key: String) -> Result<Outcome> {
    let list: Value = api.send(&Request::get(path), CALL_TIMEOUT).await?.json()?;
    let mut found = Vec::new();
    if let Some(item) = list["items"].as_array().into_iter().flatten().find(|item| item["metadata"]["name"] == name) {
        let value = item["data"]["value"].as_str().unwrap_or_default().to_owned();
        found.push((key, Seen { value, modified: resource_version(item)?, create: 0, version: 0, lease: 0 }));
    }
    Ok(Outcome::Done { revision: resource_version(&list)?, succeeded: true, answers: vec![Answer::Range(found)] })
}

async fn write(api: &Server, path: &str, name: &str, revision: i64, value: &str) -> Result<Outcome> {
    let (method, path) = if revision == 0 { (Method::POST, path.to_owned()) } else { (Method::PUT, format!("{path}/{name}")) };
    let metadata = json!({"name": name, "resourceVersion": (revision > 0).then(|| revision.to_string())});
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"value": value}});
    let written = api.send(&Request::new(method, path, object), TIMEOUT).await?.json()?;
    Ok(Outcome::Done { revision: resource_version(&written)?, succeeded: true, answers: vec![Answer::Put] })
}

/// A list and watch, as an informer does it.
struct Watcher<'a> {
    clients: &'a Clients<'a>,
    name: String,
    resource: &'a str,
    /// The recorded watch and its last revision; `None` when a list is due.
    position: Option<(usize, i64)>,
}

impl Watcher<'_> {
    /// Follows one apiserver until it fails or is silent.
    async fn follow(&mut self, api: &Server) -> Result<()> {
        let clients = self.clients;
        let (path, prefix) =
            (collection("v1", clients.namespace, self.resource), registry_prefix(clients.namespace, self.resource));
        let (watch, last) = match self.position {
            Some(position) => position,
            None => {
                let listed = resource_version(&api.send(&Request::get(&path), TIMEOUT).await?.json()?)?;
                *self.position.insert((clients.add_watch(&self.name, &prefix, listed), listed))
            }
        };
        let mut events = api.watch(&format!("{path}?watch=true&resourceVersion={last}"), WATCH_IDLE).await?;
        while let Some(event) = timeout(WATCH_IDLE * clients.pace.patience, events.next::<Value>()).await?? {
            let (Event::Written(object) | Event::Deleted(object)) = event else { continue };
            let text = |pointer| object.pointer(pointer).and_then(Value::as_str).map(str::to_owned);
            let revision = resource_version(&object)?;
            let key = format!("{prefix}{}", text("/metadata/name").unwrap_or_default());
            self.position = Some((watch, revision));
            let placement = text("/metadata/uid").zip(text("/spec/nodeName"));
            clients.deliver(watch, WatchEvent { at: clients.clock.now(), revision, key, placement });
        }
        Ok(())
    }
}

/// Watches a resource of the namespace, and resumes at the next apiserver when one fails.
pub async fn watch(clients: &Clients<'_>, server: usize, resource: &str) {
    let mut watcher = Watcher { clients, name: format!("{resource} watcher {}", server + 1), resource, position: None };
    for (_, api) in clients.apiservers.iter().cycle().skip(server) {
        if let Err(error) = watcher.follow(api).await
            && let Some(Error::Status { code: 410, .. }) = error.downcast_ref()
        {
            watcher.position = None;
        }
        clients.back_off().await;
    }
}
