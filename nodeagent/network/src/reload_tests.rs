//! A node's network while its CNI configuration changes, with plugins that log their calls.
//!
//! Each test has a network namespace of its own. That needs root and `nft`; without them it says so and passes.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use balsa_nodeagent_runtime::{PodRef, RuntimeResult};
use nix::sched::{CloneFlags, unshare};
use serde_json::{Value, json};

use super::{Attachment, Network, NetworkConfig};

const RANGE: &str = "10.244.1.0/24";
const PLUGIN: &str = r#"#!/bin/sh
cat > "$0.input"
echo "$CNI_COMMAND ${0##*/} $CNI_CONTAINERID" >> "${0%/*}/calls"
echo '{"ips":[{"address":"10.244.1.5/24"}]}'
"#;

struct Node {
    dir: tempfile::TempDir,
    network: Network,
}

impl Node {
    fn new() -> Option<Self> {
        if unshare(CloneFlags::CLONE_NEWNET).is_err() || std::process::Command::new("nft").arg("-v").output().is_err() {
            balsa_skip::skip("needs root and nft");
            return None;
        }
        let dir = tempfile::tempdir().expect("temp dir");
        for plugin in ["ptp", "first", "second"].map(|name| dir.path().join(name)) {
            fs::write(&plugin, PLUGIN).expect("written");
            fs::set_permissions(&plugin, fs::Permissions::from_mode(0o755)).expect("chmod");
        }
        let mut config = NetworkConfig::new(dir.path().join("state"));
        (config.cni_bin, config.cni_conf) = (vec![dir.path().to_owned()], Some(dir.path().to_owned()));
        Some(Self { dir, network: Network::new(config) })
    }

    fn write(&self, text: &str) {
        fs::write(self.dir.path().join("10.conf"), text).expect("written");
    }

    fn configure(&self, plugin: &str) {
        self.write(&json!({"name": plugin, "type": plugin}).to_string());
    }

    async fn restart(&mut self) -> RuntimeResult<()> {
        self.network = Network::new(self.network.config().clone());
        self.network.start(RANGE).await
    }

    async fn attach(&self, id: &str, annotations: Value) -> RuntimeResult<()> {
        let pod = PodRef { namespace: "ns".into(), name: id.into(), uid: id.into() };
        let annotations = serde_json::from_value(annotations).expect("annotations");
        self.network.attach(&Attachment { id: id.into(), pod, pid: 0, host_ports: Vec::new(), annotations }).await.map(drop)
    }

    async fn start_with_pod(&mut self) {
        self.restart().await.expect("started");
        self.attach("old", json!({})).await.expect("attached");
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.dir.path().join(file)).expect("a plugin was called")
    }

    fn input(&self, plugin: &str) -> Value {
        serde_json::from_str(&self.read(&format!("{plugin}.input"))).expect("JSON")
    }
}

#[tokio::test]
async fn without_the_built_in_network_pods_wait_for_a_configuration() {
    let Some(mut node) = Node::new() else { return };
    node.network = Network::new(NetworkConfig { has_built_in: false, ..node.network.config().clone() });
    assert!(node.restart().await.unwrap_err().to_string().contains("cni config uninitialized"));
    assert!(node.attach("early", json!({})).await.is_err());
    node.configure("first");
    node.network.check().await.expect("loaded");
    node.attach("late", json!({})).await.expect("attached");
    assert_eq!(node.read("calls"), "ADD first late\n");
}

#[tokio::test]
async fn a_configuration_that_appears_is_used_and_earlier_pods_are_moved() {
    let Some(mut node) = Node::new() else { return };
    node.start_with_pod().await;
    node.configure("first");
    node.network.check().await.expect("reloaded");
    node.attach("new", json!({})).await.expect("attached");
    assert_eq!(node.read("calls"), "ADD ptp old\nDEL ptp old\nADD first new\n");
    assert_eq!(node.network.addresses("old"), None, "so its sandbox is not ready, and is replaced");
}

#[tokio::test]
async fn an_unusable_configuration_is_reported_and_moves_no_pod() {
    let Some(mut node) = Node::new() else { return };
    node.start_with_pod().await;
    for (text, words) in [("{", "10.conf"), (r#"{"name":"n","type":"absent"}"#, "failed to find plugin \"absent\"")] {
        node.write(text);
        assert!(node.network.check().await.expect_err("unusable").to_string().contains(words));
        assert!(node.network.addresses("old").is_some());
    }
}

#[tokio::test]
async fn a_configuration_that_vanishes_does_not_bring_the_built_in_network_back() {
    let Some(mut node) = Node::new() else { return };
    node.configure("first");
    node.start_with_pod().await;
    fs::remove_file(node.dir.path().join("10.conf")).expect("removed");
    for outcome in [node.network.check().await, node.restart().await] {
        assert!(outcome.expect_err("not ready").to_string().contains("cni config uninitialized"));
    }
    assert!(node.network.addresses("old").is_some());
    node.network.detach("old", None).await.expect("a pod can still be deleted");
}

#[tokio::test]
async fn a_pod_is_released_by_the_plugins_that_attached_it_while_they_are_installed() {
    let Some(mut node) = Node::new() else { return };
    node.configure("first");
    node.start_with_pod().await;
    node.attach("other", json!({})).await.expect("attached");
    node.configure("second");
    node.restart().await.expect("started");
    node.network.detach("old", None).await.expect("detached");
    fs::remove_file(node.dir.path().join("first")).expect("removed");
    node.network.detach("other", None).await.expect("detached");
    assert_eq!(node.read("calls"), "ADD first old\nADD first other\nDEL first old\nDEL second other\n");
}

#[tokio::test]
async fn a_plugin_gets_the_capabilities_that_it_declares() {
    let Some(mut node) = Node::new() else { return };
    let plugins = json!([{"type": "first", "capabilities": {"ipRanges": true, "bandwidth": false}},
        {"type": "second", "capabilities": {"bandwidth": true, "io.kubernetes.cri.pod-annotations": true}}]);
    node.write(&json!({"name": "n", "plugins": plugins}).to_string());
    node.restart().await.expect("started");
    let annotations = json!({"kubernetes.io/ingress-bandwidth": "10M"});
    node.attach("pod", annotations.clone()).await.expect("attached");
    let bandwidth = json!({"ingressRate": 10_000_000, "ingressBurst": u32::MAX});
    let expected = json!({"bandwidth": bandwidth, "io.kubernetes.cri.pod-annotations": annotations});
    assert_eq!(node.input("second")["runtimeConfig"], expected);
    assert_eq!(node.input("first")["runtimeConfig"], json!({"ipRanges": [[{"subnet": RANGE}]]}));
    for rate in ["fast", "1", "-1M", "2P"] {
        let error = node.attach("bad", json!({"kubernetes.io/egress-bandwidth": rate})).await.expect_err("refused");
        assert!(error.to_string().contains("kubernetes.io/egress-bandwidth"), "{error}");
    }
}
