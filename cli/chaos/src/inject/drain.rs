//! `drain`: cordons nodes and evicts their pods. The injector calls the API itself, so that it also uncordons when the tool is gone.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use balsa_api::pod::{controller_of, is_terminal};
use balsa_checks::counted;
use balsa_cluster::definition::layout::Layout;
use balsa_host::machine::on_host;
use balsa_process::https::{self, Answer};
use balsa_process::tls::TlsIdentity;
use http::Method;
use k8s_openapi::List;
use k8s_openapi::api::core::v1::{Node, Pod};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::host::Hosts;
use super::{Held, Proof};
use crate::cluster::{TIMEOUT, collection};
use crate::order::{Order, Sides};

/// On a node that a drain has cordoned. A node that its user has cordoned stays so.
const ANNOTATION: &str = "balsa.dev/cordoned-by-fault";
/// Inside an API server's container.
const API_PORT: u16 = 6443;
const INTERVAL: Duration = Duration::from_secs(1);

/// The merge patch that undoes a drain's cordon, if the node has one.
pub fn uncordon(node: &Node) -> Option<Value> {
    let is_ours = node.metadata.annotations.as_ref()?.contains_key(ANNOTATION);
    is_ours.then(|| json!({"metadata": {"annotations": {ANNOTATION: null}}, "spec": {"unschedulable": null}}))
}

pub struct Drain {
    identity: TlsIdentity,
    sides: Sides,
    hosts: Hosts,
    next: Instant,
    /// The last round's error; `None` after one has succeeded.
    error: Option<String>,
    evicted: BTreeSet<String>,
    /// In the last round: the pods that a budget or a webhook kept, and those that nothing would create again.
    refused: usize,
    unowned: usize,
}

impl Drain {
    pub fn new(order: &Order) -> Result<Self> {
        let (_, identity) = balsa_cluster::disk::pki::admin(&Layout { state: on_host(&order.folder), ..Layout::default() })?;
        let (sides, error, (hosts, evicted)) = (order.sides.clone(), Some(String::new()), Default::default());
        Ok(Self { identity, sides, hosts, next: Instant::now(), error, evicted, refused: 0, unowned: 0 })
    }

    fn send(&mut self, method: &Method, path: &str, body: Option<&Value>) -> Result<Answer> {
        let api = https::Api::new(self.identity.clone(), API_PORT);
        let hosts = self.sides.peers.iter().filter_map(|server| self.hosts.of(&server.network));
        let mut answers =
            hosts.filter_map(|host| host.block_on(async || api.send(method.clone(), path, body, TIMEOUT).await).ok());
        answers.find(|answer| answer.code < 500).context("no API server answers")
    }

    fn ask<T: DeserializeOwned>(&mut self, method: &Method, path: &str, body: Option<&Value>) -> Result<T> {
        let answer = self.send(method, path, body)?;
        ensure!(answer.code == 200, "{method} {path}: {}", answer.body);
        Ok(serde_json::from_str(&answer.body)?)
    }

    /// Patches a node if `patch` says how.
    fn change(&mut self, name: &str, patch: impl Fn(&Node) -> Option<Value>) -> Result<()> {
        let path = collection("v1", "", &format!("nodes/{name}"));
        let patch = patch(&self.ask(&Method::GET, &path, None)?);
        patch.map_or(Ok(()), |patch| self.ask::<Node>(&Method::PATCH, &path, Some(&patch)).map(drop))
    }

    fn round(&mut self) -> Result<()> {
        let (mut refused, mut unowned, nodes) = (0, 0, self.sides.targets.clone());
        for node in &nodes {
            self.change(&node.name, |node| {
                let is_open = node.spec.as_ref()?.unschedulable != Some(true);
                is_open.then(|| json!({"metadata": {"annotations": {ANNOTATION: "true"}}, "spec": {"unschedulable": true}}))
            })?;
        }
        for node in &nodes {
            let path = format!("/api/v1/pods?fieldSelector=spec.nodeName%3D{}", node.name);
            let pods = self.ask::<List<Pod>>(&Method::GET, &path, None)?.items;
            for Pod { metadata, .. } in pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none() && !is_terminal(pod)) {
                let [namespace, name] = [&metadata.namespace, &metadata.name].map(|text| text.as_deref().unwrap_or_default());
                match controller_of(metadata).map(|owner| owner.kind.as_str()) {
                    None => unowned += 1,
                    Some("DaemonSet" | "Node") => {}
                    Some(_) => {
                        let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name},
                            "deleteOptions": {"preconditions": {"uid": metadata.uid}}});
                        let path = collection("v1", namespace, &format!("pods/{name}/eviction"));
                        match self.send(&Method::POST, &path, Some(&eviction))?.code {
                            200 | 201 => self.evicted.extend(metadata.uid.clone()),
                            404 | 409 => {}
                            _ => refused += 1,
                        }
                    }
                }
            }
        }
        (self.refused, self.unowned) = (refused, unowned);
        Ok(())
    }
}

impl Held for Drain {
    fn apply(&mut self, _: &Sides) -> Result<()> {
        if Instant::now() >= self.next {
            let error = self.round().err().map(|error| format!("{error:#}"));
            self.error = self.error.take().and(error);
            self.next = Instant::now() + INTERVAL;
        }
        Ok(())
    }

    fn proof(&self) -> Result<Proof> {
        let kept =
            [(self.refused, "refused, as by a disruption budget"), (self.unowned, "left, since nothing would create them again")];
        let kept: String = kept.iter().filter(|(count, _)| *count > 0).map(|(count, why)| format!("; {count} {why}")).collect();
        let text = || Proof::Measured(format!("cordoned; {} evicted{kept}", counted(self.evicted.len(), "pod")));
        Ok(self.error.clone().map_or_else(text, Proof::Pending))
    }
}

impl Drop for Drain {
    /// Another fault may keep the API away for a while.
    fn drop(&mut self) {
        let deadline = Instant::now() + Duration::from_secs(90);
        for node in self.sides.targets.clone() {
            while self.change(&node.name, uncordon).is_err() && Instant::now() < deadline {
                std::thread::sleep(INTERVAL);
            }
        }
    }
}
