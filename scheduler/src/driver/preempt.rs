//! Making room for a pod: its victims are told and go, the node is promised to it, and it waits until they are gone.

use std::collections::BTreeSet;
use std::sync::Arc;

use balsa_client::events::EventType;

use super::{Driver, write};
use crate::framework::Preemption;
use crate::model::PodInfo;
use crate::queue::Queued;

/// A pod for which room is being made: it is not tried again before all its victims were told to go.
pub(super) struct Preempting {
    queued: Queued,
    plugins: BTreeSet<&'static str>,
    /// Whether somebody went meanwhile.
    pub(super) changed: bool,
}

impl Driver {
    pub(super) fn preempt(&mut self, queued: Queued, plugins: BTreeSet<&'static str>, preemption: Preemption) {
        let pod = queued.pod.clone();
        let node = preemption.node.clone();
        self.out.metrics.preempted(preemption.victims.len());
        let promises = &mut self.core.snapshot.promises;
        let outbid: Vec<Arc<PodInfo>> =
            promises.on(&node).filter(|other| other.priority < pod.priority && other.uid != pod.uid).cloned().collect();
        outbid.iter().for_each(|other| promises.forget(&other.uid));
        promises.promise(pod.clone(), &node);
        self.out.explanations.promised(&pod, &node);
        self.preempting.insert(pod.uid.clone(), Preempting { queued, plugins, changed: false });
        let mut victims = Vec::new();
        for uid in &preemption.victims {
            let Some(victim) = self.core.snapshot.assigned(uid).map(|assigned| assigned.pod.clone()) else { continue };
            if victim.deleting {
                continue;
            }
            let mut message = format!("Preempted by pod {} on node {node}", pod.uid);
            if self.give_way(uid) {
                message.push_str(" (in kube-scheduler memory).");
            } else {
                victims.push(victim.clone());
            }
            self.record(&victim, EventType::Normal, "Preempted", "Preempting", message);
        }
        tracing::info!(pod = pod.key(), %node, victims = victims.len(), "preempting pods");
        self.writes.spawn(write::make_room(self.out.client.clone(), pod, outbid, victims));
    }

    /// All victims were told to go, or some could not be.
    pub(super) fn preempted(&mut self, uid: &str, ok: bool) {
        let Some(Preempting { queued, plugins, changed }) = self.preempting.remove(uid) else { return };
        let now = self.now();
        match (ok, changed) {
            (true, false) => self.queue.unschedulable(queued, plugins, now),
            (true, true) => self.queue.reconsider(queued, now),
            (false, _) => self.queue.retry(queued, now),
        }
    }

    /// The pod that room is made for has changed.
    pub(super) fn preemptor_changed(&mut self, pod: &Arc<PodInfo>) -> bool {
        match self.preempting.get_mut(&pod.uid) {
            Some(preempting) => {
                preempting.queued.pod = pod.clone();
                true
            }
            None => false,
        }
    }
}
