//! Trying out what would be if some pods were gone.

use super::{Profile, Verdict};
use crate::cycle;
use crate::model::{Assigned, PodInfo, Snapshot};

/// The cluster, with pods taken away for a while. What was not put back is put back at the end.
pub struct Trial<'t> {
    snapshot: &'t mut Snapshot,
    profile: &'t Profile,
    away: Vec<Assigned>,
}

impl<'t> Trial<'t> {
    /// Starts with the cluster as it is.
    pub fn new(snapshot: &'t mut Snapshot, profile: &'t Profile) -> Self {
        Self { snapshot, profile, away: Vec::new() }
    }

    /// The cluster as it is in this trial.
    pub fn snapshot(&self) -> &Snapshot {
        self.snapshot
    }

    /// Takes a pod away.
    pub fn take(&mut self, uid: &str) {
        self.away.extend(self.snapshot.unassign(uid));
    }

    /// Puts a pod back.
    pub fn put_back(&mut self, uid: &str) {
        if let Some(at) = self.away.iter().position(|assigned| *assigned.pod.uid == *uid) {
            let Assigned { node, pod, .. } = self.away.swap_remove(at);
            self.snapshot.assign(&node, pod);
        }
    }

    /// Puts everything back.
    pub fn reset(&mut self) {
        for Assigned { node, pod, .. } in std::mem::take(&mut self.away) {
            self.snapshot.assign(&node, pod);
        }
    }

    /// Whether the pod fits on the node as things are in this trial, beside those that it was promised to.
    pub fn fits(&mut self, pod: &PodInfo, node: &str) -> Verdict {
        cycle::fits(pod, node, self.snapshot, self.profile)
    }
}

impl Drop for Trial<'_> {
    fn drop(&mut self) {
        self.reset();
    }
}
