//! What affinity between pods means on a node, and what would help.

use super::remedy::Case;
use super::{Said, gives, said, words};
use crate::framework::Refusal;
use crate::model::{Counts, Named, NodeInfo, PodInfo, Selector};
use crate::plugins::inter_pod_affinity::{takes_by_all, takes_pod};
use crate::plugins::reasons;

/// The namespaces whose pods are meant: whoever looks for the wrong ones looks there first.
fn namespaces(named: &Named) -> String {
    match &named.namespace_selector {
        None => format!(" in namespace {}", named.namespaces.join(" or ")),
        Some(selector) if selector.is_empty() => String::new(),
        Some(selector) => format!(" in a namespace{}", words::with(selector)),
    }
}

pub(super) fn affinity(case: &Case<'_>, node: &NodeInfo, refusal: &Refusal) -> Vec<Said> {
    if gives(refusal, reasons::POD_AFFINITY) {
        return lonely(case, node);
    }
    let said = if gives(refusal, reasons::EXISTING_ANTI_AFFINITY) { unwelcome(case, node) } else { unwanted(case, node) };
    said.into_iter().collect()
}

/// The pod has to be beside others that are not there.
fn lonely(case: &Case<'_>, node: &NodeInfo) -> Vec<Said> {
    let (pod, snapshot) = (case.pod, case.snapshot);
    let Some((company, first)) = pod.neighbours.company.as_ref().zip(pod.neighbours.affinity.first()) else { return Vec::new() };
    let selectors: Option<Vec<&Selector>> = pod.neighbours.affinity.iter().map(|term| term.named().selector.as_ref()).collect();
    let Some(selectors) = selectors else {
        let detail = "the pod must run beside other pods, but its podAffinity does not say which";
        return vec![said(detail, "write a labelSelector into each rule of the pod's podAffinity", 2)];
    };
    // One pod has to meet all rules.
    let them = words::with(&selectors.into_iter().cloned().fold(Selector::default(), Selector::and));
    let mut all = Vec::new();
    if let Some(term) = pod.neighbours.affinity.iter().find(|term| !node.labels.contains_key(&term.topology_key)) {
        let key = &term.topology_key;
        let detail = format!("its podAffinity requires pods{them}; the node has no label {key}, its topologyKey");
        all.push(said(detail, format!("give {} the label {key}", node.name), 3));
    }
    let there = |key: &str| snapshot.in_domains(company, key);
    if pod.neighbours.affinity.iter().all(|term| there(&term.topology_key).counts.is_empty()) {
        // The first of a group that wants to be together may start anywhere.
        if !takes_by_all(&pod.neighbours.affinity, pod, snapshot) {
            let detail = format!("its podAffinity requires pods{them}, and there are none");
            all.push(said(detail, format!("first start a pod{them}{}", namespaces(first.named())), 2));
        }
        return all;
    }
    let nobody = |key: &str| there(key).beside(node.slot) == 0;
    let keys = pod.neighbours.affinity.iter().map(|term| term.topology_key.as_str());
    let far = keys.filter(|key| nobody(key)).find_map(|key| {
        let (here, there) = (words::place(key, node, "this node")?, words::place(key, node, &node.name)?);
        let detail = format!("its podAffinity requires pods{them}; there are none {here}");
        Some(said(detail, format!("start a pod{them} {there}"), 3))
    });
    all.extend(far);
    all
}

/// The first of the pods that `which` chooses in the node's domain of `key`; `on`: how many there are on each node.
fn neighbour(
    case: &Case<'_>,
    (key, node): (&str, &NodeInfo),
    on: &Counts,
    which: impl Fn(&PodInfo) -> bool,
) -> Option<String> {
    let (topology, snapshot) = (case.snapshot.topology(key), case.snapshot);
    let here = topology.of(node.slot);
    let near = on.keys().filter(|slot| topology.of(**slot) == here).filter_map(|slot| snapshot.at(*slot));
    let nearest = near.min_by(|a, b| a.name.cmp(&b.name))?;
    nearest.pods.values().filter(|pod| which(pod)).map(|pod| pod.key()).min()
}

/// The pod keeps away from others, of which there is one.
fn unwanted(case: &Case<'_>, node: &NodeInfo) -> Option<Said> {
    let snapshot = case.snapshot;
    case.pod.neighbours.anti_affinity.iter().find_map(|term| {
        let key = term.topology_key.as_str();
        let here = words::place(key, node, "this node")?;
        let on = snapshot.on_nodes(&term.crowd);
        let other = neighbour(case, (key, node), &on, |other| takes_pod(term, other, snapshot))?;
        let them = term.named().selector.as_ref().map(words::with).unwrap_or_default();
        Some(said(
            format!("its podAntiAffinity excludes pods{them}, and {other} runs {here}"),
            "make the podAntiAffinity preferred instead of required: preferredDuringSchedulingIgnoredDuringExecution",
            3,
        ))
    })
}

/// Another pod keeps pods like this one away.
fn unwelcome(case: &Case<'_>, node: &NodeInfo) -> Option<Said> {
    let snapshot = case.snapshot;
    let mut against = snapshot.demands.anti.naming(case.pod, snapshot.namespace(&case.pod.namespace));
    against.find_map(|carried| {
        let key = carried.term.topology_key.as_str();
        let here = words::place(key, node, "this node")?;
        let carries = |other: &PodInfo| other.neighbours.anti_affinity.iter().any(|term| term.key == carried.term.key);
        let other = neighbour(case, (key, node), carried.spots.nodes(), carries)?;
        let detail = format!("pod {other} runs {here}, and its podAntiAffinity excludes this pod");
        Some(said(detail, format!("delete pod {other}, which excludes this pod"), 3))
    })
}
