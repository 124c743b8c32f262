//! Nodes with a name of their own. Their services, containers and folders keep the names `node1`, `node2`, … Pure.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use balsa_api::validate::text::subdomain_problems;

use super::{BALANCER, Layout};
use crate::definition::components::{ALL, service_of};
use crate::definition::settings::MAX_NODES;

/// The longest value of the label with a node's name.
const MAX_LENGTH: usize = 63;

/// Whether the cluster's network or the targets of faults may need this name for something else.
pub fn is_reserved(name: &str) -> bool {
    let service = service_of(name.strip_suffix("-net").unwrap_or(name));
    ALL.contains(&service) || [BALANCER, "door", "page", "state", "localhost", "all", "random"].contains(&service)
}

impl Layout {
    /// The name of a service's Node object. Any other service keeps its name.
    pub fn name_of<'a>(&'a self, service: &'a str) -> &'a str {
        self.node_shapes.get(service).and_then(|shape| shape.name.as_deref()).unwrap_or(service)
    }

    /// The reverse of [`Self::name_of`].
    pub fn service_of<'a>(&'a self, name: &'a str) -> &'a str {
        self.named_nodes().find(|(_, own)| *own == name).map_or(name, |(service, _)| service)
    }

    /// The service and the name of each node that has a name of its own.
    pub fn named_nodes(&self) -> impl Iterator<Item = (&str, &str)> {
        self.node_shapes.iter().filter_map(|(service, shape)| Some((service.as_str(), shape.name.as_deref()?)))
    }

    /// The names of the first `count` Node objects.
    pub fn node_objects(&self, count: u8) -> Vec<String> {
        (1..=count).map(|number| self.name_of(&format!("node{number}")).to_owned()).collect()
    }

    /// With these nodes in place of its own, unless there are none.
    #[must_use]
    pub fn with_node_names(mut self, names: Vec<String>) -> Self {
        for (number, name) in (1..=MAX_NODES).zip(names) {
            self.nodes = number;
            self.node_shapes.entry(format!("node{number}")).or_default().name = Some(name);
        }
        self
    }

    pub(super) fn check_node_names(&self) -> Result<()> {
        let mut seen = BTreeSet::new();
        for (node, name) in self.named_nodes().filter(|(node, name)| node != name) {
            let is_valid = name.len() <= MAX_LENGTH && subdomain_problems(name).is_empty();
            ensure!(is_valid, "{node} cannot be called {name:?}: use a lower-case host name of up to {MAX_LENGTH} characters");
            ensure!(!is_reserved(name), "{node} cannot be called {name:?}: Balsa's own processes have such names");
            ensure!(seen.insert(name), "two nodes are called {name:?}");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::settings::Settings;

    fn layout(shapes: &str) -> Layout {
        Layout::new(Settings::parse(format!("version: 1\nnode-shapes: {{{shapes}}}").as_bytes()).unwrap())
    }

    #[test]
    fn a_named_node_keeps_its_container() {
        let layout = layout("node2: {name: gpu.lab}");
        layout.check().unwrap();
        assert_eq!(layout.node_objects(3), ["node1", "gpu.lab", "node3"]);
        assert_eq!(["gpu.lab", "node2"].map(|name| layout.container(name)), ["balsa-node2"; 2]);
    }

    #[test]
    fn names_that_cannot_work_are_refused() {
        for (shapes, cause) in [
            ("node1: {name: A}", "lower-case host name"),
            ("node1: {name: 'a --hollow=9'}", "lower-case host name"),
            ("node1: {name: ''}", "lower-case host name"),
            ("node1: {name: node2}", "own processes"),
            ("node1: {name: store9}", "own processes"),
            ("node1: {name: node1-net}", "own processes"),
            ("node1: {name: door}", "own processes"),
            ("node1: {name: a}, node3: {name: a}", "two nodes"),
        ] {
            let error = layout(shapes).check().unwrap_err().to_string();
            assert!(error.contains(cause), "{shapes}: {error}");
        }
    }
}
