//! Bugs that a run can switch on, to measure what the simulation finds.
//!
//! Their sites in the services call [`balsa_process::simulation::is_planted`] with the name.

mod more;
#[cfg(test)]
mod tests;

#[derive(Debug)]
pub struct Bug {
    pub name: &'static str,
    /// The issue or pull request in kubernetes/kubernetes.
    pub issue: Option<u32>,
    pub description: &'static str,
}

pub fn all() -> impl Iterator<Item = &'static Bug> {
    KUBERNETES.iter().chain(more::BUGS)
}

/// Bugs that Kubernetes had.
const KUBERNETES: &[Bug] = &[
    Bug { name: "stale-agent-list", issue: Some(59848), description: "a restarted node agent lists its pods from a stale cache" },
    Bug {
        name: "agent-deletes-by-name",
        issue: Some(25224),
        description: "the node agent's final delete of a pod has no UID precondition",
    },
    Bug {
        name: "controller-deletes-by-name",
        issue: Some(29522),
        description: "the pods of a lost node are deleted without a UID precondition",
    },
    Bug {
        name: "eviction-outlives-taint",
        issue: Some(90794),
        description: "an eviction goes on after its taint is gone, if a tolerated NoExecute taint remains",
    },
    Bug {
        name: "restart-leaves-pods-ready",
        issue: Some(135206),
        description: "a restarted node controller does not finish marking a lost node's pods unready",
    },
    Bug {
        name: "agent-trusts-last-status",
        issue: Some(80968),
        description: "the node agent does not correct a pod status that a controller has changed",
    },
    Bug {
        name: "job-misses-own-write",
        issue: Some(130103),
        description: "a Job is planned on a cache that lacks the controller's last write",
    },
    Bug {
        name: "job-counts-pod-twice",
        issue: Some(105200),
        description: "a finished pod is counted again while the cache still shows its finalizer",
    },
    Bug {
        name: "relist-misses-deletion",
        issue: Some(55587),
        description: "an informer that lists again keeps the objects that were deleted meanwhile",
    },
    Bug {
        name: "nomination-outlives-pod",
        issue: Some(102339),
        description: "a deleted preemptor keeps its room on the nominated node",
    },
    Bug {
        name: "agent-without-deadline",
        issue: Some(48638),
        description: "the node agent keeps waiting on a silent connection",
    },
];
