//! Reads and changes the list of a cluster's control-plane machines, which is a ConfigMap.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context as _, Result};
use balsa_api::machines::{API_PORT, NAMESPACE, ROSTER, Roster};
use balsa_process::tls::TlsIdentity;
use balsa_rest::{Client, Credential, Method, Request, Server, Tolerate as _};
use k8s_openapi::api::core::v1::ConfigMap;

use crate::definition::layout::Layout;

/// The API server of the control-plane machine with this address.
pub fn apiserver(identity: &TlsIdentity, address: Ipv4Addr) -> Server {
    Server::new(Credential::Certificate(identity.clone()), &address.to_string(), API_PORT)
}

pub fn path() -> String {
    format!("/api/v1/namespaces/{NAMESPACE}/configmaps/{ROSTER}")
}

pub fn parse(map: &ConfigMap) -> Result<Roster> {
    Roster::of(map).with_context(|| format!("the ConfigMap {NAMESPACE}/{ROSTER} is damaged"))
}

/// Changes it, and tries again if another command was quicker. Returns what was written.
pub async fn update(api: &Client, change: impl Fn(&mut Roster) -> Result<()>) -> Result<Roster> {
    loop {
        let mut map = api.get(NAMESPACE, ROSTER).await?;
        let mut roster = parse(&map)?;
        change(&mut roster)?;
        map.data.get_or_insert_default().insert(ROSTER.to_owned(), serde_json::to_string(&roster)?);
        let written = api.send(Request::new(Method::PUT, path(), serde_json::to_string(&map)?)).await?.success();
        if written.tolerate(&[409]).with_context(|| format!("cannot write the ConfigMap {NAMESPACE}/{ROSTER}"))?.is_some() {
            return Ok(roster);
        }
    }
}

/// The roster from the cache of the first API server that answers, which needs no quorum.
pub async fn read(layout: &Layout, identity: &TlsIdentity) -> Option<Roster> {
    let machines = layout.machine.as_ref()?.nearest_first().into_iter();
    let api = Client::new(machines.map(|(_, address)| apiserver(identity, address))).with_limit(Duration::from_secs(2));
    parse(&api.read(&(path() + "?resourceVersion=0")).await.ok()?).ok()
}

/// The layout with the control plane as it is now; as it was, if no API server answers.
pub async fn refreshed(mut layout: Layout, identity: &TlsIdentity) -> Layout {
    if let (Some(roster), Some(machine)) = (read(&layout, identity).await, &mut layout.machine) {
        machine.membership.control_planes = roster.control_planes;
        machine.store_endpoints = serde_json::from_value(roster.settings["store-endpoints"].clone()).unwrap_or_default();
    }
    layout
}
