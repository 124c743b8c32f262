//! Reads and changes the list of a cluster's control-plane machines, which is a ConfigMap.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use balsa_api::machines::{API_PORT, NAMESPACE, ROSTER, Roster};
use balsa_process::https::Api;
use balsa_process::tls::TlsIdentity;
use http::Method;
use serde_json::Value;

use crate::definition::layout::Layout;

pub fn path() -> String {
    format!("/api/v1/namespaces/{NAMESPACE}/configmaps/{ROSTER}")
}

pub fn parse(map: Value) -> Result<Roster> {
    Roster::of(&serde_json::from_value(map)?).with_context(|| format!("the ConfigMap {NAMESPACE}/{ROSTER} is damaged"))
}

/// Changes it, and tries again if another command was quicker. Returns what was written.
pub async fn update(api: &Api, change: impl Fn(&mut Roster) -> Result<()>) -> Result<Roster> {
    loop {
        let mut map = api.get(&path()).await?;
        let mut roster = parse(map.clone())?;
        change(&mut roster)?;
        map["data"][ROSTER] = serde_json::to_string(&roster)?.into();
        let answer = api.send(Method::PUT, &path(), Some(&map), Duration::from_secs(10)).await?;
        if answer.code != 409 {
            ensure!(answer.code == 200, "cannot write the ConfigMap {NAMESPACE}/{ROSTER}: {}", answer.body);
            return Ok(roster);
        }
    }
}

/// The roster from the cache of the first API server that answers, which needs no quorum.
pub async fn read(layout: &Layout, identity: &TlsIdentity) -> Option<Roster> {
    for (_, address) in layout.machine.as_ref()?.nearest_first() {
        let (api, path) = (Api::at(identity.clone(), &address.to_string(), API_PORT), path() + "?resourceVersion=0");
        if let Ok(Ok(map)) = tokio::time::timeout(Duration::from_secs(2), api.get(&path)).await {
            return parse(map).ok();
        }
    }
    None
}

/// The layout with the control plane as it is now; as it was, if no API server answers.
pub async fn refreshed(mut layout: Layout, identity: &TlsIdentity) -> Layout {
    if let (Some(roster), Some(machine)) = (read(&layout, identity).await, &mut layout.machine) {
        machine.membership.control_planes = roster.control_planes;
        machine.store_endpoints = serde_json::from_value(roster.settings["store-endpoints"].clone()).unwrap_or_default();
    }
    layout
}
