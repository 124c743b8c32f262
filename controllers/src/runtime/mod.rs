//! What runs the reconcilers: shared informers, work queues, workers, memory of unconfirmed writes. No policy.

pub mod context;
pub mod definitions;
pub mod flights;
pub mod pod_control;
pub mod reconcile;
pub mod revision_control;
pub mod slow_start;
pub mod written;

pub use context::Context;
pub(crate) use context::synced;
pub use flights::Flights;
pub use pod_control::PodControl;
pub use reconcile::{Failed, Reconciler, Workers, requeue};
pub use written::Written;
