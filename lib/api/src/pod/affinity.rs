//! Node selectors and node affinity.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Node, NodeSelectorRequirement, NodeSelectorTerm, PodSpec};

use super::labels::set_requirement;
use crate::selector::{Operator, Requirement};

/// A node selector term, parsed once to be matched against many nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeTerm {
    /// Requirements on the node's labels.
    pub labels: Vec<Requirement>,
    /// Requirements on the node's name.
    pub name: Vec<Requirement>,
}

impl NodeTerm {
    /// Whether a node satisfies all requirements.
    #[inline]
    pub fn matches(&self, labels: &BTreeMap<String, String>, name: &str) -> bool {
        self.labels.iter().all(|requirement| requirement.matches(labels.get(&requirement.key).map(String::as_str)))
            && self.name.iter().all(|requirement| requirement.matches(Some(name)))
    }
}

fn requirement(expression: &NodeSelectorRequirement) -> Option<Requirement> {
    let operator = match (expression.operator.as_str(), expression.values.as_deref().unwrap_or_default()) {
        ("Gt", [bound]) => Operator::GreaterThan(bound.parse().ok()?),
        ("Lt", [bound]) => Operator::LessThan(bound.parse().ok()?),
        (operator, values) => return set_requirement(&expression.key, operator, values),
    };
    Some(Requirement { key: expression.key.clone(), operator })
}

/// Parses a term; `None` if it can match no node, as empty and malformed terms cannot.
pub fn node_term(term: &NodeSelectorTerm) -> Option<NodeTerm> {
    let labels: Vec<_> = term.match_expressions.iter().flatten().map(requirement).collect::<Option<_>>()?;
    let fields: Vec<_> = term.match_fields.iter().flatten().map(requirement).collect::<Option<_>>()?;
    if labels.is_empty() && fields.is_empty() {
        return None;
    }
    // Nodes have no other selectable field, so `NotIn` on one always holds.
    let (name, unknown): (Vec<_>, Vec<_>) = fields.into_iter().partition(|field| field.key == "metadata.name");
    unknown.iter().all(|field| matches!(field.operator, Operator::NotIn(_))).then_some(NodeTerm { labels, name })
}

/// Whether a node satisfies a pod's `nodeSelector` and required node affinity.
pub fn matches_node_affinity(spec: &PodSpec, node: &Node) -> bool {
    let no_labels = BTreeMap::new();
    let labels = node.metadata.labels.as_ref().unwrap_or(&no_labels);
    let name = node.metadata.name.as_deref().unwrap_or_default();
    let affinity = spec.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref());
    let required = affinity.and_then(|affinity| affinity.required_during_scheduling_ignored_during_execution.as_ref());
    spec.node_selector.iter().flatten().all(|(key, value)| labels.get(key) == Some(value))
        && required.is_none_or(|required| {
            required.node_selector_terms.iter().filter_map(node_term).any(|term| term.matches(labels, name))
        })
}
