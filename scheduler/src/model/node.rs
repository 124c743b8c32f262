//! A node, parsed for scheduling, with what is on it.

use std::collections::BTreeMap;
use std::sync::Arc;

use balsa_api::pod::{NodeTerm, tolerates};
use k8s_openapi::api::core::v1::{Node, Taint};

use super::pod::{HostPort, PodInfo};
use super::resources::{Compute, Resources};

/// A node and its pods, kept up to date change by change. What is looked at for every pod comes first.
#[derive(Debug, Clone, Default)]
#[repr(C)]
pub struct NodeInfo {
    /// Its number, which stays the same while it is known.
    pub slot: u32,
    /// Whether it takes no new pods.
    pub unschedulable: bool,
    /// Whether some of its taints can keep a pod away.
    pub repels: bool,
    /// Whether some of its taints make it less wanted.
    pub discourages: bool,
    /// What can be given to pods.
    pub allocatable: Resources,
    /// What was given.
    pub requested: Resources,
    /// What scores assume was given.
    pub assumed: Compute,
    /// Its pods, by uid.
    pub pods: BTreeMap<Arc<str>, Arc<PodInfo>>,
    /// Its name.
    pub name: Arc<str>,
    /// `None` while only pods on it are known.
    pub object: Option<Arc<Node>>,
    /// Its labels.
    pub labels: Arc<BTreeMap<String, String>>,
    /// Its taints.
    pub taints: Arc<[Taint]>,
    /// Ports that are taken.
    pub host_ports: Vec<HostPort>,
    /// Names of images that are there.
    pub(super) images: Arc<[Arc<str>]>,
}

impl NodeInfo {
    pub(super) fn named(name: &str, slot: u32) -> Self {
        Self { name: name.into(), slot, ..Self::default() }
    }

    /// Takes over what the object says, but its images; the pods stay.
    pub(super) fn set_object(&mut self, node: Arc<Node>) {
        let spec = node.spec.as_ref();
        let status = node.status.as_ref();
        self.labels = Arc::new(node.metadata.labels.clone().unwrap_or_default());
        self.taints = spec.and_then(|spec| spec.taints.as_deref()).unwrap_or_default().into();
        self.repels = self.taints.iter().any(repels);
        self.discourages = self.taints.iter().any(|taint| taint.effect == "PreferNoSchedule");
        self.unschedulable = spec.and_then(|spec| spec.unschedulable).unwrap_or(false);
        self.allocatable = Resources::from_list(status.and_then(|status| status.allocatable.as_ref()));
        self.object = Some(node);
    }

    /// For a copy of the node: as if the pod were there too.
    pub fn imagine(&mut self, pod: Arc<PodInfo>) {
        self.add(pod);
    }

    pub(super) fn add(&mut self, pod: Arc<PodInfo>) {
        self.requested.add(&pod.requests);
        self.assumed.add(pod.assumed);
        self.host_ports.extend(pod.host_ports.iter().cloned());
        if let Some(old) = self.pods.insert(pod.uid.clone(), pod) {
            self.take_off(&old);
        }
    }

    pub(super) fn remove(&mut self, uid: &str) -> Option<Arc<PodInfo>> {
        let pod = self.pods.remove(uid)?;
        self.take_off(&pod);
        Some(pod)
    }

    fn take_off(&mut self, pod: &PodInfo) {
        if self.requested.is_saturated() || self.assumed.is_saturated() {
            // Such a sum has lost a part, so subtracting would leave too little.
            self.add_up();
        } else {
            self.requested.sub(&pod.requests);
            self.assumed.sub(pod.assumed);
        }
        for port in &pod.host_ports {
            if let Some(at) = self.host_ports.iter().position(|taken| taken == port) {
                self.host_ports.swap_remove(at);
            }
        }
    }

    fn add_up(&mut self) {
        self.requested = Resources::default();
        self.assumed = Compute::default();
        for pod in self.pods.values() {
            self.requested.add(&pod.requests);
            self.assumed.add(pod.assumed);
        }
    }

    /// Whether it fulfils all conditions of a term.
    pub fn matches(&self, term: &NodeTerm) -> bool {
        term.matches(&self.labels, &self.name)
    }

    /// Whether the pod's node selector and required node affinity let it be here.
    pub fn matches_affinity_of(&self, pod: &PodInfo) -> bool {
        pod.wants.node_selector.iter().all(|(key, value)| self.labels.get(key) == Some(value))
            && pod.wants.node_terms.as_ref().is_none_or(|terms| terms.iter().any(|term| self.matches(term)))
    }

    /// The first taint that keeps the pod away.
    pub fn untolerated_taint(&self, pod: &PodInfo) -> Option<&Taint> {
        if !self.repels {
            return None;
        }
        self.untolerated_taints(pod).next()
    }

    /// All taints that keep the pod away.
    pub fn untolerated_taints(&self, pod: &PodInfo) -> impl Iterator<Item = &Taint> {
        let borne = |taint: &Taint| pod.wants.tolerations.iter().any(|toleration| tolerates(toleration, taint));
        self.taints.iter().filter(move |taint| repels(taint) && !borne(taint))
    }
}

fn repels(taint: &Taint) -> bool {
    matches!(taint.effect.as_str(), "NoSchedule" | "NoExecute")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::testing::{node, pod, requests, snapshot};

    #[test]
    fn requests_are_exact_again_after_pods_whose_sum_overflowed() {
        let huge = |name| pod(name, requests(json!({"memory": "7Ei"})));
        let (a, b) = (huge("a"), huge("b"));
        let small = pod("small", requests(json!({"memory": "1Ki"})));
        let cluster = snapshot(&[node("n", json!({}))], &[("n", &small), ("n", &a), ("n", &b)]);
        let mut node = super::NodeInfo::clone(cluster.nodes().next().expect("a node"));
        node.remove(&a.uid);
        node.remove(&b.uid);
        assert_eq!((node.requested.memory, node.assumed.memory), (1024, 1024));
    }
}
