//! Keeps pods beside, or away from, pods that they or those name; prefers what is wished for.
//!
//! Two nodes are beside each other where the term's topology label has the same value on both. Where the pods are that a
//! term names is kept (`model/crowd.rs`, `model/demands.rs`), so that a cycle does not grow with the number of pods.

use super::reasons;
use crate::framework::{
    ClusterChange, EnqueueExtensions, Filter, MAX_SCORE, NormalizeScore, Plugin, PreFilter, PreFiltered, PreScore, Reach,
    Refusal, Score, Verdict,
};
use crate::model::{ByDomain, NOWHERE, NodeInfo, PodInfo, PodTerm, Snapshot};

/// The plugin with its arguments.
#[derive(Debug)]
pub(crate) struct InterPodAffinity {
    /// What a required affinity of another pod counts for as a wish: 0 to 100.
    pub hard_pod_affinity_weight: i64,
    /// Whether wishes of pods that are there already count only where the pod has wishes too.
    pub ignore_preferred_terms_of_existing_pods: bool,
}

impl Default for InterPodAffinity {
    fn default() -> Self {
        Self { hard_pod_affinity_weight: 1, ignore_preferred_terms_of_existing_pods: false }
    }
}

impl Plugin for InterPodAffinity {
    fn name(&self) -> &'static str {
        "InterPodAffinity"
    }
}

/// Whether a term names a pod.
pub(crate) fn takes_pod(term: &PodTerm, pod: &PodInfo, snapshot: &Snapshot) -> bool {
    term.named().takes(pod, snapshot.namespace(&pod.namespace))
}

/// Whether all terms, of which there are some, name a pod.
pub(crate) fn takes_by_all(terms: &[PodTerm], pod: &PodInfo, snapshot: &Snapshot) -> bool {
    !terms.is_empty() && terms.iter().all(|term| takes_pod(term, pod, snapshot))
}

struct Demand {
    /// By affinity term: where the pods are that all affinity terms together name.
    near: Vec<ByDomain>,
    /// Pods that the anti-affinity names.
    apart: Vec<ByDomain>,
    /// Pods whose anti-affinity names this one.
    refused: Vec<ByDomain>,
    /// The first of a group that wants to be together has nobody to join: it may start anywhere.
    first_of_group: bool,
}

impl PreFilter for InterPodAffinity {
    fn pre_filter<'s>(&'s self, pod: &'s PodInfo, snapshot: &'s Snapshot) -> PreFiltered<'s> {
        let refusing = snapshot.demands.anti.naming(pod, snapshot.namespace(&pod.namespace));
        let refused: Vec<ByDomain> = refusing.map(|carried| snapshot.carriers(carried)).collect();
        if refused.is_empty() && pod.neighbours.affinity.is_empty() && pod.neighbours.anti_affinity.is_empty() {
            return PreFiltered::Skip;
        }
        let company = pod.neighbours.company.iter().flat_map(|company| pod.neighbours.affinity.iter().map(move |term| (company, term)));
        let near: Vec<_> = company.map(|(company, term)| snapshot.in_domains(company, &term.topology_key)).collect();
        let apart = pod.neighbours.anti_affinity.iter().map(|term| snapshot.in_domains(&term.crowd, &term.topology_key));
        let nobody = near.iter().all(|company| company.counts.is_empty());
        let first_of_group = nobody && takes_by_all(&pod.neighbours.affinity, pod, snapshot);
        PreFiltered::Check(Box::new(Demand { apart: apart.collect(), near, refused, first_of_group }))
    }
}

impl Filter for Demand {
    fn filter(&self, node: &NodeInfo) -> Verdict {
        let beside = |company: &ByDomain| {
            let domain = company.topology.of(node.slot);
            domain != NOWHERE && (self.first_of_group || company.of(domain) > 0)
        };
        if !self.near.iter().all(beside) {
            return Err(Refusal::unresolvable(reasons::POD_AFFINITY));
        }
        if self.apart.iter().any(|others| others.beside(node.slot) > 0) {
            return Err(Refusal::resolvable("node(s) didn't match pod anti-affinity rules"));
        }
        if self.refused.iter().any(|others| others.beside(node.slot) > 0) {
            return Err(Refusal::resolvable(reasons::EXISTING_ANTI_AFFINITY));
        }
        Ok(())
    }

    fn narrow(&self, reach: &mut Reach<'_>) {
        for company in self.near.iter().filter(|_| !self.first_of_group) {
            reach.only(&company.topology, company.counts.len(), company.counts.keys().copied());
        }
    }
}

impl EnqueueExtensions for InterPodAffinity {
    fn listens(&self, _: &ClusterChange<'_>) -> bool {
        true
    }

    fn may_help(&self, pod: &PodInfo, change: &ClusterChange<'_>, snapshot: &Snapshot) -> bool {
        let by_any = |terms: &[PodTerm], other: &PodInfo| terms.iter().any(|term| takes_pod(term, other, snapshot));
        match change {
            ClusterChange::NodeAdded(_) | ClusterChange::Namespace => true,
            ClusterChange::NodeUpdated(node, old) => Some(&*node.labels) != old.metadata.labels.as_ref(),
            // One pod has to meet all terms.
            ClusterChange::PodAssigned(other) => takes_by_all(&pod.neighbours.affinity, other, snapshot),
            ClusterChange::PodRelabelled(now, before) => {
                (takes_by_all(&pod.neighbours.affinity, now, snapshot) && !takes_by_all(&pod.neighbours.affinity, before, snapshot))
                    || (!by_any(&pod.neighbours.anti_affinity, now) && by_any(&pod.neighbours.anti_affinity, before))
            }
            ClusterChange::PodFreed(other, _) => {
                by_any(&pod.neighbours.anti_affinity, other) || by_any(&other.neighbours.anti_affinity, pod)
            }
            _ => false,
        }
    }
}

struct Wishes {
    /// Each with its weight per pod.
    wished: Vec<(ByDomain, i64)>,
}

impl PreScore for InterPodAffinity {
    fn pre_score<'s>(
        &'s self,
        pod: &'s PodInfo,
        snapshot: &'s Snapshot,
        _: &[&'s NodeInfo],
    ) -> Option<Box<dyn Score + 's>> {
        let own = pod.neighbours.preferred.iter();
        let mut wished: Vec<(ByDomain, i64)> =
            own.map(|term| (snapshot.in_domains(&term.crowd, &term.topology_key), term.weight)).collect();
        if !(self.ignore_preferred_terms_of_existing_pods && pod.neighbours.preferred.is_empty()) {
            let labels = snapshot.namespace(&pod.namespace);
            let preferred = snapshot.demands.preferred.naming(pod, labels);
            let preferred = preferred.map(|carried| (carried, carried.term.weight));
            // Who demands our company is glad of it.
            let demanded = snapshot.demands.affinity.naming(pod, labels);
            let demanded = demanded.map(|carried| (carried, self.hard_pod_affinity_weight));
            wished.extend(preferred.chain(demanded).map(|(carried, weight)| (snapshot.carriers(carried), weight)));
        }
        wished.retain(|(others, weight)| !others.counts.is_empty() && *weight != 0);
        (!wished.is_empty()).then(|| Box::new(Wishes { wished }) as Box<dyn Score>)
    }
}

impl Score for Wishes {
    fn score(&self, node: &NodeInfo) -> i64 {
        self.wished.iter().map(|(others, weight)| i64::from(others.beside(node.slot)) * weight).sum()
    }

    fn extensions(&self) -> Option<&dyn NormalizeScore> {
        Some(self)
    }
}

impl NormalizeScore for Wishes {
    /// Scores may be negative: the range between the worst and the best is stretched to 0 to 100. In floating point, as
    /// Kubernetes has it: 29 of 100 come to 28.
    fn normalize_score(&self, scores: &mut [i64]) {
        let (min, max) = (scores.iter().copied().min().unwrap_or(0), scores.iter().copied().max().unwrap_or(0));
        let range = (max - min) as f64;
        for score in scores {
            *score = if max > min { (MAX_SCORE as f64 * ((*score - min) as f64 / range)) as i64 } else { 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_are_stretched_and_rounded_as_in_kubernetes() {
        let mut scores = [-50, -21, 50];
        Wishes { wished: Vec::new() }.normalize_score(&mut scores);
        assert_eq!(scores, [0, 28, 100]);
    }
}
