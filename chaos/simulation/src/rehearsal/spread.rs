//! Whether a workload's replicas are apart by a rule or by luck. Pure.

use std::collections::BTreeSet;

use balsa_api::cursor::find;
use balsa_api::pod::selector_matches;
use balsa_cluster::definition::shape::ZONE;
use k8s_openapi::api::core::v1::{Pod, PodAffinityTerm};
use serde::{Deserialize, Serialize};

use super::findings::{Finding, Risk};
use super::state::{Id, State, node_of};

const HOST: &str = "kubernetes.io/hostname";

/// From the weakest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Apart {
    No,
    Luck,
    Preference,
    Rule,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Spread {
    pub workload: Id,
    pub nodes: Apart,
    /// `None` unless the cluster has several.
    pub zones: Option<Apart>,
}

/// An anti-affinity term or a spread constraint.
struct Constraint<'a> {
    name: &'static str,
    key: &'a str,
    strength: Apart,
    selects: Box<dyn Fn(&Pod) -> bool + 'a>,
}

fn of_term<'a>(own: &'a Pod, term: &'a PodAffinityTerm, strength: Apart) -> Constraint<'a> {
    let selects = move |pod: &Pod| {
        let is_in_scope = match &term.namespaces {
            _ if term.namespace_selector.is_some() => true,
            Some(listed) if !listed.is_empty() => listed.iter().any(|name| Some(name) == pod.metadata.namespace.as_ref()),
            _ => pod.metadata.namespace == own.metadata.namespace,
        };
        is_in_scope && selector_matches(term.label_selector.as_ref(), pod.metadata.labels.as_ref())
    };
    Constraint { name: "an anti-affinity", key: &term.topology_key, strength, selects: Box::new(selects) }
}

fn constraints(own: &Pod, replicas: usize) -> Vec<Constraint<'_>> {
    let mut all = Vec::new();
    let Some(spec) = &own.spec else { return all };
    if let Some(anti) = spec.affinity.as_ref().and_then(|affinity| affinity.pod_anti_affinity.as_ref()) {
        let required = anti.required_during_scheduling_ignored_during_execution.iter().flatten();
        all.extend(required.map(|term| of_term(own, term, Apart::Rule)));
        let preferred = anti.preferred_during_scheduling_ignored_during_execution.iter().flatten();
        all.extend(preferred.map(|weighted| of_term(own, &weighted.pod_affinity_term, Apart::Preference)));
    }
    for spread in spec.topology_spread_constraints.iter().flatten() {
        // A larger skew allows all replicas in one place.
        let is_rule = spread.when_unsatisfiable == "DoNotSchedule" && (spread.max_skew.unsigned_abs() as usize) < replicas;
        let selects = move |pod: &Pod| {
            pod.metadata.namespace == own.metadata.namespace
                && selector_matches(spread.label_selector.as_ref(), pod.metadata.labels.as_ref())
        };
        let strength = if is_rule { Apart::Rule } else { Apart::Preference };
        all.push(Constraint { name: "a spread constraint", key: &spread.topology_key, strength, selects: Box::new(selects) });
    }
    if spec.containers.iter().flat_map(|container| container.ports.iter().flatten()).any(|port| port.host_port.is_some()) {
        all.push(Constraint { name: "a hostPort", key: HOST, strength: Apart::Rule, selects: Box::new(|_| true) });
    }
    all
}

/// Of a workload with these pods. `None` if it has fewer than two.
pub fn judge(state: &State, workload: &Id, pods: &[&Pod]) -> Option<(Spread, Vec<Finding>)> {
    let [own, _, ..] = pods else { return None };
    let label = |node: &str, key: &str| find(state.get(&Id::new("Node", "", node)), "metadata.labels")[key].as_str();
    let places = |key: &str| BTreeSet::from_iter(state.all("Node").filter_map(|(node, _)| label(&node.name, key))).len();
    let used = |key: &str| BTreeSet::from_iter(pods.iter().filter_map(|pod| label(node_of(pod), key))).len();
    let all = constraints(own, pods.len());
    let effective = || all.iter().filter(|one| (one.selects)(own) && places(one.key) > 1);
    let apart = |key: &str, strongest: Option<Apart>| if used(key) < 2 { Apart::No } else { strongest.unwrap_or(Apart::Luck) };
    // Pods in different places of any kind are on different nodes.
    let nodes = apart(HOST, effective().map(|one| one.strength).max());
    let zones = (places(ZONE) > 1).then(|| apart(ZONE, effective().filter(|one| one.key == ZONE).map(|one| one.strength).max()));

    let mut findings = Vec::new();
    for one in &all {
        // A preference promises nothing even where it has an effect.
        let risk = if one.strength == Apart::Rule { Risk::SpreadWithoutEffect } else { Risk::SpreadByLuck };
        if !state.pods.values().any(&one.selects) {
            let message = format!("has {} that selects no pod, so it keeps nothing apart", one.name);
            findings.push(Finding::new(risk, workload, message));
        } else if places(one.key) == 0 {
            // A cluster without zones may only stand in for one that has them.
            let risk = if one.key == ZONE { Risk::SpreadByLuck } else { risk };
            findings.push(Finding::new(risk, workload, format!("is spread by the label {}, which no node has", one.key)));
        }
    }
    let message = match (nodes, zones) {
        (Apart::No, _) => Some("has all its replicas on one node"),
        (_, Some(Apart::No)) => Some("has all its replicas in one zone"),
        (Apart::Luck, _) => {
            Some("has its replicas on different nodes by luck: no anti-affinity or spread constraint asks for that")
        }
        (_, Some(Apart::Luck)) => Some("has its replicas in different zones by luck: no rule asks for that"),
        _ => None,
    };
    findings.extend(message.map(|message| Finding::new(Risk::SpreadByLuck, workload, message)));
    Some((Spread { workload: workload.clone(), nodes, zones }, findings))
}
