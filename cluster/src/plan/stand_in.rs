//! Whether a name of kind's is free, the stand-in's, or in use by something that the stand-in must leave alone; and the names of
//! the nodes that `up` adds to its clusters. Pure.

use super::Facts;
use crate::definition::layout::Layout;
use crate::definition::shape::{CONTROL_PLANE, Shape};
use crate::definition::stand_in::{self, StandIn};

/// The label of kind's own containers, with their cluster's name.
const KIND_CLUSTER: &str = "io.x-k8s.kind.cluster";

#[derive(Debug, PartialEq, Eq)]
pub enum Owner {
    None,
    StandIn,
    /// With a description.
    Other(String),
}

/// `facts` are those of [`stand_in::cluster`], and `made` are the names of the clusters that the stand-in has made.
pub fn owner(name: &str, facts: &Facts, made: &[String]) -> Owner {
    // A cluster in a folder can have the name of one in a volume.
    if made.iter().any(|own| own == name) && facts.in_volume {
        return Owner::StandIn;
    }
    if let Some(node) = facts.containers.iter().find(|container| container.label(KIND_CLUSTER) == name) {
        return Owner::Other(format!("a cluster of kind itself, with the container {}", node.name));
    }
    if let Some(other) = made.iter().find(|own| *own != name && stand_in::cluster(own) == facts.name) {
        return Owner::Other(format!("the cluster {other:?}, which Balsa calls {:?} too", facts.name));
    }
    if facts.content.is_cluster() || facts.own().next().is_some() {
        return Owner::Other(format!("the cluster {:?} of `{} up`", facts.name, crate::support::shell::command()));
    }
    Owner::None
}

/// Where the user has no way to name nodes, as in kind's file, they keep the names of the `current` cluster. In a cluster of the
/// stand-in a new one gets kind's next name.
pub(super) fn name_nodes(current: &Layout, layout: &mut Layout, is_from_kind_file: bool) {
    if current.stand_in.is_none() && !is_from_kind_file {
        return;
    }
    for node in layout.node_names() {
        let shape = layout.shape_of(&node);
        let role = if shape.labels.contains_key(CONTROL_PLANE) { "control-plane" } else { "worker" };
        let taken = [current.node_objects(current.nodes), layout.node_objects(layout.nodes)].concat();
        let next =
            |own: &StandIn| (0..).map(|earlier| stand_in::node(&own.name, role, earlier)).find(|name| !taken.contains(name));
        let exists = current.node_names().contains(&node);
        let name = if exists { current.shape_of(&node).name } else { current.stand_in.as_ref().and_then(next) };
        if shape.name.is_none() && name.is_some() {
            layout.node_shapes.insert(node, Shape { name, ..shape });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::owner::Container;
    use crate::disk::folder::Content;

    #[test]
    fn further_nodes_get_kinds_names() {
        let stand_in = Some(StandIn { name: "a".into(), network: "kind".into() });
        let current = Layout { stand_in, ..Layout::default() }.with_node_names(vec!["a-control-plane".into(), "a-worker".into()]);
        let mut from_file = Layout { nodes: 4, node_shapes: Default::default(), ..current.clone() };
        name_nodes(&current, &mut from_file, true);
        assert_eq!(from_file.node_objects(4), ["a-control-plane", "a-worker", "a-worker2", "a-worker3"]);
    }

    #[test]
    fn only_a_labelled_volume_makes_a_cluster_the_stand_ins() {
        let nothing = Facts { name: "kind-a-b".into(), in_volume: true, ..Facts::default() };
        let existing = Facts { content: Content::Cluster(Box::default()), ..nothing.clone() };
        let labels = [(KIND_CLUSTER.to_owned(), "a-b".to_owned())].into();
        let beside_kind = Facts { containers: vec![Container { labels, ..Container::default() }], ..nothing.clone() };
        let in_folder = Facts { in_volume: false, ..existing.clone() };
        for (facts, made, expected) in [
            (&nothing, "other", "None"),
            (&existing, "a-b", "StandIn"),
            (&existing, "other", "balsa up`"),
            (&in_folder, "a-b", "balsa up`"),
            (&existing, "a.b", "which Balsa calls"),
            (&beside_kind, "other", "kind itself"),
        ] {
            let found = format!("{:?}", owner("a-b", facts, &[made.to_owned()]));
            assert!(found.contains(expected), "{expected}: {found}");
        }
    }
}
