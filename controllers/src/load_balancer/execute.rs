//! Looks at Services, nodes and endpoints, and writes addresses into `status.loadBalancer`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use balsa_api::cidr::Cidr;
use balsa_api::load_balancer::{is_eligible, is_local, is_ours, ranges};
use balsa_client::{Error, Optional as _, Patch};
use k8s_openapi::api::core::v1::{Node, Pod, Service};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::plan::{self, Action, Observed, Place, Port};
use super::pool;
use crate::common::endpoints::SERVICE_NAME;
use crate::common::{Key, pods};
use crate::runtime::context::{cause, on_node};
use crate::runtime::{Context, Reconciler, Workers, synced};

/// All Services are planned together: they share the nodes' ports.
const ALL: &str = "services";

/// The load balancer controller.
pub struct LoadBalancers {
    context: Context,
    /// Some Service has the policy `Local`, so endpoints matter.
    follows_endpoints: Arc<AtomicBool>,
}

impl LoadBalancers {
    /// Runs until `stop`.
    pub async fn run(context: Context, stop: CancellationToken) {
        if !synced!(context, stop, [services, nodes, endpoint_slices, pods]).await {
            return;
        }
        let follows_endpoints = Arc::new(AtomicBool::new(true));
        let follows = follows_endpoints.clone();
        let mut workers = Workers::default();
        let all = |counts: bool| if counts { vec![ALL.to_owned()] } else { Vec::new() };
        workers.feed(&context.services, move |change| all(change.old.iter().chain(&change.new).any(|service| is_ours(service))));
        let seen = |node: &Node| (place(node), ranges(node));
        workers.feed(&context.nodes, move |change| all(change.old.as_deref().map(seen) != change.new.as_deref().map(seen)));
        workers.feed(&context.endpoint_slices, move |_| all(follows.load(Ordering::Relaxed)));
        workers.run(Arc::new(Self { context: context.clone(), follows_endpoints }), 1, &context.metrics, &stop).await;
    }

    /// The ranges that the nodes offer. After a restart those that are not ready may still name an earlier subnet.
    fn ranges(&self) -> Vec<Cidr> {
        let nodes = self.context.nodes.cache().list();
        let offers = nodes.iter().map(|node| (balsa_api::pod::is_node_ready(node), ranges(node)));
        offers.filter(|(_, ranges)| !ranges.is_empty()).max().unwrap_or_default().1
    }

    fn observe(&self, services: Vec<Arc<Service>>) -> Observed {
        if services.is_empty() {
            self.follows_endpoints.store(false, Ordering::Relaxed);
            return Observed::default();
        }
        let with_ports = |node: &Arc<Node>| {
            let mut place = place(node)?;
            let pods = self.context.pods.cache().by_index(&on_node(&place.node));
            place.taken = pods.iter().filter(|pod| pods::is_active(pod)).flat_map(|pod| host_ports(pod)).collect();
            if balsa_api::machines::address(node).is_some() {
                place.taken.extend(balsa_api::machines::RESERVED_PORTS.map(|port| ("TCP".to_owned(), port.into())));
            }
            Some(place)
        };
        let places = self.context.nodes.cache().list().iter().filter_map(with_ports).collect();
        let local: BTreeSet<Key> =
            services.iter().filter(|service| is_local(service)).map(|service| Key::of(&service.metadata)).collect();
        self.follows_endpoints.store(!local.is_empty(), Ordering::Relaxed);
        let endpoints = if local.is_empty() { BTreeMap::new() } else { self.endpoints(local) };
        Observed { services, places, endpoints }
    }

    /// The nodes that have ready endpoints of these Services; where none is ready, those that have any.
    fn endpoints(&self, services: BTreeSet<Key>) -> BTreeMap<Key, BTreeSet<String>> {
        let mut found: BTreeMap<Key, [BTreeSet<String>; 2]> = services.into_iter().map(|key| (key, Default::default())).collect();
        for slice in self.context.endpoint_slices.cache().list() {
            let service = slice.metadata.labels.as_ref().and_then(|labels| labels.get(SERVICE_NAME));
            let key = Key::new(slice.metadata.namespace.as_deref().unwrap_or_default(), service.map_or("", String::as_str));
            let Some([ready, all]) = found.get_mut(&key) else { continue };
            for endpoint in slice.endpoints.iter().flatten() {
                let is_ready = endpoint.conditions.as_ref().and_then(|conditions| conditions.ready).unwrap_or(true);
                all.extend(endpoint.node_name.clone());
                ready.extend(endpoint.node_name.clone().filter(|_| is_ready));
            }
        }
        found.into_iter().map(|(key, [ready, all])| (key, if ready.is_empty() { all } else { ready })).collect()
    }
}

/// A node that may give its address.
fn place(node: &Node) -> Option<Place> {
    let status = node.status.as_ref()?;
    let mut internal = status.addresses.iter().flatten().filter(|own| own.type_ == "InternalIP").map(|own| own.address.clone());
    let (address, secondary) = (internal.next()?, internal.find(|address| address.contains(':')));
    let is_ready = balsa_api::pod::is_node_ready(node);
    let name = node.metadata.name.clone()?;
    is_eligible(node).then(|| Place { node: name, address, secondary, is_ready, taken: BTreeSet::new() })
}

fn host_ports(pod: &Pod) -> Vec<Port> {
    let containers = pod.spec.iter().flat_map(|spec| spec.containers.iter().chain(spec.init_containers.iter().flatten()));
    let ports = containers.flat_map(|container| container.ports.iter().flatten());
    ports.filter_map(|port| Some((port.protocol.clone().unwrap_or_else(|| "TCP".to_owned()), port.host_port?))).collect()
}

impl Reconciler for LoadBalancers {
    type Key = String;
    const NAME: &'static str = "service-load-balancer";

    fn objects_scanned(&self) -> usize {
        self.context.nodes.cache().len()
    }

    async fn reconcile(&self, _: &String) -> Result<Option<Duration>, Error> {
        let services: Vec<_> = self.context.services.cache().list().into_iter().filter(|service| is_ours(service)).collect();
        let plan = match self.ranges() {
            ranges if ranges.is_empty() => plan::plan(&self.observe(services)),
            ranges => {
                self.follows_endpoints.store(false, Ordering::Relaxed);
                pool::plan(&services, &ranges)
            }
        };
        let reasons = plan.cause();
        for action in plan.actions {
            tracing::debug!(controller = Self::NAME, %action);
            let key = match &action {
                Action::Publish { service, .. } | Action::Note { service, .. } => service,
            };
            let Some(service) = self.context.services.cache().get(&key.namespace, &key.name) else { continue };
            match action {
                Action::Publish { service: key, uid, addresses } => {
                    let ingress: Vec<_> = addresses.iter().map(|address| json!({"ip": address, "ipMode": "VIP"})).collect();
                    let metadata = json!({"uid": uid, "resourceVersion": service.metadata.resource_version});
                    let patch = json!({"metadata": metadata, "status": {"loadBalancer": {"ingress": ingress}}});
                    let why = cause(Self::NAME, &reasons, &service.metadata);
                    let client = &self.context.client;
                    client.patch::<Service>(&key.namespace, &key.name, "status", Patch::Merge(patch), &why).await.optional()?;
                }
                Action::Note { note, .. } => self.context.note(&*service, &note),
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::cluster_tests::two_nodes;

    #[tokio::test]
    async fn the_pause_after_a_scan_counts_all_nodes() {
        let (_api, context, _stop) = two_nodes().await;
        let controller = LoadBalancers { context, follows_endpoints: Arc::default() };
        assert_eq!(controller.objects_scanned(), 2);
    }
}
