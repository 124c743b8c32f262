//! Nodes and pods come, go and are seen late while the clock runs: no pod that may run is removed, and in the end every pod
//! that no node agent will remove is gone.

use std::time::{Duration, Instant};

use balsa_client::ApiError;
use balsa_client_fake::FakeApi;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::jiff::Timestamp;
use proptest::prelude::*;
use serde_json::json;
use tokio_util::sync::DropGuard;

use super::PodGc;
use crate::cluster_tests::{node, shared, typed};
use crate::common::{pods, time};
use crate::testing::world::{is_going, text};

#[derive(Debug, Clone)]
enum Op {
    NewNode(u8),
    LoseNode(u8),
    /// It is shut down for good, or is no longer.
    Shut(u8, bool),
    /// A pod on a node, or on none.
    NewPod(u8, Option<u8>),
    Ask(u8),
    Hold(bool),
    Release(bool),
    /// Seconds.
    Pass(i64),
    Round,
    Fault(bool),
    NewLeader,
}

fn op() -> impl Strategy<Value = Op> {
    prop_oneof![
        2 => (0..3u8).prop_map(Op::NewNode),
        2 => (0..3u8).prop_map(Op::LoseNode),
        1 => (0..3u8, any::<bool>()).prop_map(|(node, shut)| Op::Shut(node, shut)),
        3 => (0..6u8, prop::option::of(0..3u8)).prop_map(|(pod, node)| Op::NewPod(pod, node)),
        2 => (0..6u8).prop_map(Op::Ask),
        2 => any::<bool>().prop_map(Op::Hold),
        2 => any::<bool>().prop_map(Op::Release),
        3 => (1..60i64).prop_map(Op::Pass),
        6 => Just(Op::Round),
        1 => any::<bool>().prop_map(Op::Fault),
        1 => Just(Op::NewLeader),
    ]
}

struct World {
    api: FakeApi,
    gc: PodGc,
    _stop: DropGuard,
    now: Timestamp,
}

async fn leader(api: &FakeApi) -> (PodGc, DropGuard) {
    let (context, stop) = shared(api);
    context.nodes.synced().await;
    context.pods.synced().await;
    (PodGc::new(context, 12_500), stop)
}

impl World {
    async fn step(&mut self, op: Op) {
        let held = |pods: bool| if pods { "pods" } else { "nodes" };
        match op {
            Op::NewNode(number) => {
                let name = format!("n{number}");
                if self.api.get::<Node>("", &name).is_none() {
                    self.api.put(&node(&name));
                }
            }
            Op::LoseNode(number) => self.api.remove::<Node>("", &format!("n{number}")),
            Op::Shut(number, shut) => drop(self.api.change::<Node>("", &format!("n{number}"), |found| {
                let taint = json!([{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]);
                let ready = json!({"conditions": [{"type": "Ready", "status": if shut { "Unknown" } else { "True" }}]});
                found.spec.get_or_insert_default().taints = if shut { typed(taint) } else { None };
                found.status = typed(ready);
            })),
            Op::NewPod(number, node) => {
                let (name, node) = (format!("p{number}"), node.map(|node| format!("n{node}")));
                if self.api.get::<Pod>("default", &name).is_none() {
                    self.api.put::<Pod>(&typed(json!({"metadata": {"name": name, "namespace": "default"},
                        "spec": {"nodeName": node, "containers": []}, "status": {"phase": "Running"}})));
                }
            }
            Op::Ask(number) => drop(self.api.change::<Pod>("default", &format!("p{number}"), |pod| {
                pod.metadata.deletion_timestamp = time::api(self.now);
                pod.metadata.deletion_grace_period_seconds = Some(30);
            })),
            Op::Hold(pods) => self.api.hold(held(pods)),
            Op::Release(pods) => self.api.release(held(pods)),
            Op::Pass(seconds) => {
                self.now = time::after_seconds(self.now, seconds);
                // What is not held is seen by then.
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            Op::Round => self.round().await,
            Op::Fault(true) => self.api.lose_answers("DELETE pods", 1, ApiError::unavailable("lost")),
            Op::Fault(false) => self.api.fail("PATCH pods/status", 1, ApiError::unavailable("busy")),
            Op::NewLeader => (self.gc, self._stop) = leader(&self.api).await,
        }
    }

    /// What one round writes is right, given what there is.
    async fn round(&self) {
        let known = self.api.history(0).len();
        let _ = self.gc.round(self.now).await;
        for change in self.api.history(known) {
            let Some(old) = change.old.filter(|_| change.resource.resource == "pods") else { continue };
            let node = text(&old, "/spec/nodeName");
            let lost = !node.is_empty() && self.api.get::<Node>("", node).is_none();
            assert!(lost || is_going(&old), "{} was written, and node {node:?} lives: {:?}", text(&old, "/metadata/name"), change.new);
        }
    }

    /// A pod that is left although no node agent will remove it.
    fn left(&self) -> Option<Pod> {
        let lost = |pod: &Pod| match pods::node(pod) {
            "" => pods::is_terminating(pod),
            node => self.api.get::<Node>("", node).is_none(),
        };
        self.api.list::<Pod>().into_iter().find(lost)
    }

    async fn settle(&mut self) {
        self.api.calm();
        let begun = Instant::now();
        while let Some(pod) = self.left() {
            assert!(begun.elapsed() < Duration::from_secs(20), "{} is left", pods::name(&pod));
            self.now = time::after_seconds(self.now, 20);
            self.round().await;
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let mut quiet = 0;
        while quiet < 5 {
            assert!(begun.elapsed() < Duration::from_secs(30), "it does not end");
            let known = self.api.revision();
            self.round().await;
            tokio::time::sleep(Duration::from_millis(5)).await;
            quiet = if self.api.revision() == known { quiet + 1 } else { 0 };
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, max_shrink_iters: 60, ..ProptestConfig::default() })]

    #[test]
    fn no_pod_that_may_run_is_removed(ops in prop::collection::vec(op(), 5..60)) {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        runtime.block_on(async {
            let api = FakeApi::start().await;
            let (gc, stop) = leader(&api).await;
            let mut world = World { api, gc, _stop: stop, now: Timestamp::now() };
            for op in ops {
                world.step(op).await;
            }
            world.settle().await;
        });
    }
}
