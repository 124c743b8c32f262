//! What the node decides about a pod. Admission and eviction produce these, and the pod's worker acts on them.

/// What the node said to the pod.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Admission {
    /// Nothing yet.
    #[default]
    Pending,
    /// It may run.
    Accepted,
    /// It may not.
    Rejected {
        /// `OutOfcpu`, `NodeAffinity`, …
        reason: String,
        /// For a person.
        message: String,
    },
}

/// The node's word on a resize.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// It fits.
    Fits,
    /// Not now.
    Deferred {
        /// `OutOfcpu`, …
        reason: String,
        /// For a person.
        message: String,
    },
}

/// The node ends the pod by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Kill {
    /// `DeadlineExceeded`, `Evicted`, …
    pub reason: String,
    /// For a person.
    pub message: String,
    /// Instead of the pod's own grace, seconds.
    pub grace_seconds: Option<i64>,
    /// Whether the condition DisruptionTarget is set.
    pub disruption: bool,
}
