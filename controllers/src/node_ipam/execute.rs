//! Writes the ranges, one node after the other: a single worker, so that nothing is given out twice.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use balsa_api::cidr::Cidrs;
use balsa_client::{Cause, Error, Patch};
use k8s_openapi::api::core::v1::Node;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::observe;
use super::plan::{self, Action, Given};
use crate::runtime::{Context, Reconciler, Workers, synced};

/// The address controller.
pub struct NodeIpam {
    context: Context,
    cluster: Cidrs,
    in_flight: tokio::sync::Mutex<BTreeMap<String, Given>>,
}

impl NodeIpam {
    /// Runs until `stop`.
    pub async fn run(context: Context, cluster: Cidrs, stop: CancellationToken) {
        if !synced!(context, stop, [nodes]).await {
            return;
        }
        let controller = Arc::new(Self { context: context.clone(), cluster, in_flight: tokio::sync::Mutex::default() });
        let mut workers = Workers::default();
        workers.feed(&context.nodes, |change| {
            let waits = change.new.as_ref().is_some_and(|node| node.spec.as_ref().is_none_or(|spec| spec.pod_cidr.is_none()));
            // A range that came free may be what another node waits for.
            if waits || change.new.is_none() { vec!["nodes".to_owned()] } else { Vec::new() }
        });
        workers.run(controller, 1, &context.metrics, &stop).await;
    }
}

impl Reconciler for NodeIpam {
    type Key = String;
    const NAME: &'static str = "node-ipam";

    fn objects_scanned(&self) -> usize {
        self.context.nodes.cache().len()
    }

    async fn reconcile(&self, _: &String) -> Result<Option<Duration>, Error> {
        let mut in_flight = self.in_flight.lock().await;
        let plan = plan::plan(self.cluster, &observe::observe(&self.context, &mut in_flight));
        let mut result = Ok(None);
        for action in plan.actions {
            tracing::info!(controller = Self::NAME, %action);
            match action {
                Action::Assign { node, uid, cidr } => {
                    let patch = json!({"metadata": {"uid": uid}, "spec": {"podCIDR": cidr.v4.to_string(), "podCIDRs": cidr.texts()}});
                    let why = Cause::new(format!("{}: node has no podCIDR", Self::NAME));
                    // Kept also where the answer is lost: the write may have happened.
                    in_flight.insert(uid.clone(), Given { cidr, written: false });
                    match self.context.client.patch::<Node>("", &node, "", Patch::Merge(patch), &why).await {
                        Ok(_) => drop(in_flight.insert(uid, Given { cidr, written: true })),
                        // A refusal; an apiserver that was in trouble may have written it all the same.
                        Err(error) if error.api().is_some() && !error.is_retryable() => {
                            in_flight.remove(&uid);
                            if !error.is_not_found() {
                                result = Err(error);
                            }
                        }
                        Err(error) => result = Err(error),
                    }
                }
                Action::Note { node, note } => {
                    if let Some(node) = self.context.nodes.cache().get("", &node) {
                        self.context.note(&*node, &note);
                    }
                    result = result.map(|_| Some(Duration::from_secs(30)));
                }
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use balsa_client::ApiError;
    use balsa_client_fake::FakeApi;

    use super::*;
    use crate::cluster_tests::{node, shared, two_nodes};

    #[tokio::test]
    async fn the_pause_after_a_scan_counts_all_nodes() {
        let (_api, context, _stop) = two_nodes().await;
        let cluster = "10.244.0.0/16".parse().unwrap();
        let ipam = NodeIpam { context, cluster, in_flight: tokio::sync::Mutex::default() };
        assert_eq!(ipam.objects_scanned(), 2);
    }

    #[tokio::test]
    async fn a_node_whose_range_may_have_been_written_gets_the_same_again() {
        let api = FakeApi::start().await;
        api.put(&node("a"));
        let (context, _stop) = shared(&api);
        context.nodes.synced().await;
        api.hold("nodes");
        let cluster = "10.244.0.0/16".parse().unwrap();
        let ipam = NodeIpam { context, cluster, in_flight: tokio::sync::Mutex::default() };
        let given = async || ipam.in_flight.lock().await.values().map(|given| (given.cidr.to_string(), given.written)).collect::<Vec<_>>();
        api.fail("PATCH nodes", 1, ApiError::unavailable("busy"));
        assert!(ipam.reconcile(&String::new()).await.is_err());
        api.lose_answers("PATCH nodes", 1, ApiError::unavailable("lost"));
        assert!(ipam.reconcile(&String::new()).await.is_err());
        assert_eq!(given().await, [("10.244.0.0/24".to_owned(), false)]);
        ipam.reconcile(&String::new()).await.unwrap();
        assert_eq!(given().await, [("10.244.0.0/24".to_owned(), true)], "the cache does not show it yet");
    }
}
