//! PodDisruptionBudget status: how many of its pods may be disrupted now.
//!
//! `observe` finds the pods and what their controllers want, `plan` counts, `execute` writes. The eviction subresource of
//! the API server takes from `disruptionsAllowed` and notes whom it evicts; here both are put right. `stale` puts right what
//! pods say that were to be disrupted and were not.
//!
//! Limits: a scale is known of ReplicaSets, Deployments, ReplicationControllers, StatefulSets and custom resources that have
//! one; a change of the latter is seen when one of its pods changes.

pub mod evictions;
pub mod execute;
pub mod observe;
pub mod plan;
pub mod stale;

pub use execute::Disruption;
pub use stale::StaleDisruption;
