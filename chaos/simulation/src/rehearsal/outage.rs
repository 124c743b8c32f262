//! How long a Service has no endpoint that works. Pure.

use std::collections::BTreeSet;

use balsa_api::cursor::{find, list, text};
use balsa_api::pod::is_ready;
use balsa_checks::record::Micros;
use k8s_openapi::api::core::v1::Pod;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::state::{Id, State, is_on};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Health {
    Up,
    /// Some of its connections go to a lost node.
    Degraded,
    Down,
}

pub fn slices<'a>(state: &'a State, service: &'a Id) -> impl Iterator<Item = &'a Value> {
    let slices = state.all("EndpointSlice").filter(|(id, slice)| {
        id.namespace == service.namespace && find(slice, "metadata.labels")["kubernetes.io/service-name"] == service.name
    });
    slices.map(|(_, slice)| slice)
}

/// The pods of a Service's ready endpoints.
pub fn backends<'a>(state: &'a State, service: &'a Id) -> Vec<&'a Pod> {
    let endpoints = slices(state, service).flat_map(|slice| list(slice, "endpoints"));
    let ready = endpoints.filter(|endpoint| endpoint["conditions"]["ready"] == true);
    // A pod is in one slice for each address family and set of ports.
    let ids = BTreeSet::from_iter(ready.map(|endpoint| Id::referred(&endpoint["targetRef"], &service.namespace)));
    ids.iter().filter_map(|id| state.pods.get(id)).collect()
}

/// Of the endpoints that get connections, those work that have a Ready pod on a node that is not lost.
pub fn health(state: &State, service: &Id, lost: &[String]) -> Health {
    let endpoints = Vec::from_iter(slices(state, service).flat_map(|slice| list(slice, "endpoints")));
    let is = |endpoint: &Value, condition: &str| endpoint["conditions"][condition] == true;
    // Without a ready endpoint the proxy uses terminating ones that still serve. DNS, for a headless Service, does not.
    let is_headless = text(state.get(service), "spec.clusterIP") == "None";
    let condition = if is_headless || endpoints.iter().any(|endpoint| is(endpoint, "ready")) { "ready" } else { "serving" };
    let used = endpoints.iter().filter(|endpoint| is(endpoint, condition));
    let pods = Vec::from_iter(used.filter_map(|one| state.pods.get(&Id::referred(&one["targetRef"], &service.namespace))));
    if !pods.iter().any(|pod| is_ready(pod) && !is_on(pod, lost)) {
        Health::Down
    } else if pods.iter().any(|pod| is_on(pod, lost)) {
        Health::Degraded
    } else {
        Health::Up
    }
}

/// One Service from the fault on.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Outage {
    pub service: Id,
    pub down: Micros,
    pub degraded: Micros,
    pub at_end: Health,
    #[serde(skip)]
    seen_at: Micros,
}

impl Outage {
    pub fn new(service: Id, at: Micros) -> Self {
        Self { service, down: 0, degraded: 0, at_end: Health::Up, seen_at: at }
    }

    /// The Service has this health from now on.
    pub fn see(&mut self, at: Micros, health: Health) {
        match self.at_end {
            Health::Up => {}
            Health::Degraded => self.degraded += at - self.seen_at,
            Health::Down => self.down += at - self.seen_at,
        }
        self.at_end = health;
        self.seen_at = at;
    }

    pub fn was_down(&self) -> bool {
        self.down > 0 || self.at_end == Health::Down
    }
}
