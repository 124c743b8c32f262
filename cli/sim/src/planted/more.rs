//! Bugs that were chosen without knowledge of the workloads and checks.

use super::Bug;

pub(super) const BUGS: &[Bug] = &[
    Bug { name: "deposed-leader-works-on", issue: None, description: "a leader goes on working after it has lost its lease" },
    Bug {
        name: "lost-binding-stays-assumed",
        issue: None,
        description: "the scheduler takes an unanswered binding for a successful one",
    },
    Bug {
        name: "replicaset-starts-unsynced",
        issue: None,
        description: "the ReplicaSet controller starts before it has listed the pods",
    },
    Bug {
        name: "watch-cache-skips-gap",
        issue: None,
        description: "an API server resumes a broken watch of the store at the present revision",
    },
    Bug { name: "failed-reconcile-dropped", issue: None, description: "controllers retry only after a conflict" },
    Bug {
        name: "orphans-removed-unsynced",
        issue: None,
        description: "a restarted node agent removes orphans before it has listed its pods",
    },
    Bug {
        name: "replaced-pod-runs-on",
        issue: None,
        description: "the node agent takes a new pod of the same name for an update, and leaves the old one running",
    },
    Bug { name: "late-binding-moves-pod", issue: None, description: "a binding is accepted for a pod that already has a node" },
    Bug {
        name: "eviction-only-reads-budget",
        issue: None,
        description: "an eviction checks its disruption budget without decrementing it",
    },
    Bug {
        name: "failed-status-not-resent",
        issue: None,
        description: "the node agent remembers a pod status as written although the write failed",
    },
];
