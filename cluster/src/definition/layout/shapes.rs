//! What the nodes' shapes and the API's address mean for a whole cluster: its further ports, and what it refuses. Pure.

use std::net::IpAddr;

use anyhow::{Context as _, Result, ensure};
use balsa_api::load_balancer::NodePortMapping;
use balsa_api::validate::text::subdomain_problems;

use super::Layout;
use crate::definition::shape::{Port, Shape};

/// Whether a TLS client can ask for it.
pub fn is_server_name(name: &str) -> bool {
    let ends_in_number = name.rsplit('.').next().unwrap_or_default().bytes().all(|byte| byte.is_ascii_digit());
    name.parse::<IpAddr>().is_ok() || (subdomain_problems(&name.to_ascii_lowercase()).is_empty() && !ends_in_number)
}

impl Layout {
    /// A plain one if `node-shapes` has none.
    pub fn shape_of(&self, node: &str) -> Shape {
        self.node_shapes.get(node).cloned().unwrap_or_default()
    }

    /// The published ports of all nodes.
    pub fn node_ports(&self) -> impl Iterator<Item = (&String, &Port)> {
        self.node_shapes.iter().flat_map(|(node, shape)| shape.ports.iter().map(move |port| (node, port)))
    }

    /// The TCP ports of 127.0.0.1 that these take.
    pub fn loopback_ports_of_nodes(&self) -> Vec<u16> {
        self.node_ports().filter(|(_, port)| port.is_on_loopback()).map(|(_, port)| port.host_port).collect()
    }

    /// Those of `--port` that lead to a NodePort.
    pub fn node_port_mappings(&self) -> Vec<NodePortMapping> {
        self.port.iter().filter_map(|word| word.parse().ok()).collect()
    }

    pub(super) fn check_shapes(&self) -> Result<()> {
        for (node, shape) in &self.node_shapes {
            ensure!(
                self.node_names().contains(node),
                "node-shapes: there is no node {node:?}. Nodes are called node1, node2 and so on, and `nodes` is {}",
                self.nodes
            );
            shape.check().with_context(|| format!("node-shapes: {node}"))?;
            let has_flag = self.node_memory.iter().any(|word| word.starts_with(&format!("{node}=")));
            ensure!(
                shape.memory.is_none() || !has_flag,
                "both node-shapes and --node-memory set the memory of {node}: remove one (`--node-memory=` unsets the flag)"
            );
        }
        ensure!(!self.shape_of("node1").fake, "node-shapes: node1 cannot be fake: the cluster's own pods need a real node");
        ensure!(
            self.private_files || !self.settings().needs_private_files(),
            "private-files cannot be false with mounts or no-pod-network"
        );
        let ports = Vec::from_iter(self.node_ports());
        for (index, (node, port)) in ports.iter().enumerate() {
            for (other, earlier) in &ports[..index] {
                ensure!(!earlier.collides_with(port), "host port {} is published by {other} and again by {node}", port.host_port);
            }
        }
        for name in &self.api_names {
            ensure!(is_server_name(name), "--api-names {name:?}: use an IP address, or a host name without `*`");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::definition::settings::Settings;

    fn read(lines: &str) -> Result<Layout> {
        let layout = Layout::new(Settings::parse(format!("version: 1\n{lines}").as_bytes())?.relative_to(Path::new("/project")));
        layout.check()?;
        Ok(layout)
    }

    #[test]
    fn a_shape_is_read_back_from_the_record_and_left_out_while_unset() {
        let layout = read(
            "node-memory: 2Gi\nnode-shapes: {node3: {}, node2: {labels: {a: 'true', b: ''}, taints: ['a=b:NoExecute'], zone: '1', \
             cpus: 0.5, memory: 1Gi, resources: {a.io/gpu: 2}, mounts: [{host-path: src, node-path: /src}], \
             ports: [{host-port: 53, node-port: 30053}, {host-port: 53, node-port: 30053, protocol: UDP}]}}",
        );
        let layout = Layout { state: "/s".into(), ..layout.unwrap() };
        assert_eq!(Layout::new(Settings::parse(layout.settings().to_yaml().unwrap().as_bytes()).unwrap()), layout);
        assert_eq!(layout.shape_of("node2").mounts[0].host_path, Path::new("/project/src"));
        assert_eq!([layout.memory_of("node1"), layout.memory_of("node2")], [Some("2Gi"), Some("1Gi")]);
        let unset =
            "node-shapes: {node1: {}}\napi-address: 127.0.0.1\napi-names: []\nprivate-files: false\nno-pod-network: false";
        let record = read(unset).unwrap().settings().to_yaml().unwrap();
        assert!(unset.lines().all(|line| !record.contains(line.split(':').next().unwrap())), "{record}");
    }

    #[test]
    fn errors_name_the_node_and_the_field() {
        for (shape, cause) in [
            ("cpu: 1", "node1: cpu: unknown field"),
            ("labels: {a: true}", "node1: labels: invalid type"),
            ("labels: {'a b': c}", "node1: label \"a b\""),
            ("labels: {kubernetes.io/os: windows}", "set by the node agent"),
            ("zone: a, labels: {topology.kubernetes.io/zone: b}", "differ"),
            ("taints: [gpu]", "use KEY=VALUE:EFFECT"),
            ("taints: ['gpu:Never']", "one of NoSchedule"),
            ("taints: ['a=1:NoSchedule', 'a=2:NoSchedule']", "set twice"),
            ("cpus: 0", "from 0.1"),
            ("cpus: '1 --hollow=9'", "from 0.1"),
            ("memory: 512m", "from 128Mi"),
            ("resources: {gpu: 1}", "a name with a domain"),
            ("resources: {a.io/gpu: 0.5}", "whole number"),
            ("mounts: [{host-path: /a, node-path: b}]", "node-path \"b\""),
            ("mounts: [{host-path: /a, node-path: /b/..}]", "without `..`"),
            ("ports: [{host-port: 6443, node-port: 1}]", "--api-port and host-port both lead to port 6443"),
            ("ports: [{host-port: 1, node-port: 1}, {host-port: 1, node-port: 2, address: 0.0.0.0}]", "again by node1"),
            ("ports: [{host-port: 1, node-port: 1, protocol: SCTP}]", "unknown variant `SCTP`"),
            ("fake: true, ports: [{host-port: 1, node-port: 1}]", "a fake node has no ports"),
            ("fake: true", "node1 cannot be fake"),
        ] {
            let error = format!("{:#}", read(&format!("node-shapes: {{node1: {{{shape}}}}}")).unwrap_err());
            assert!(error.contains(cause), "{shape}: {error}");
        }
        for (lines, cause) in [
            ("node-shapes: {node4: {zone: a}}", "`nodes` is 3"),
            ("node-memory: node1=1Gi\nnode-shapes: {node1: {memory: 2Gi}}", "remove one"),
            ("port: '81:20000'\nset: {apiserver: {service-node-port-range: 20000-20010}}", "30000 to 32767; `node-shapes`"),
            ("api-names: ['a b']", "--api-names"),
            ("api-names: [10.0.1]", "--api-names"),
        ] {
            assert!(format!("{:#}", read(lines).unwrap_err()).contains(cause), "{lines}");
        }
    }
}
