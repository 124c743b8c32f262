//! Keeps a claim until no pod uses it, and a volume until no claim is bound to it: takes the finalizers
//! `kubernetes.io/pvc-protection` and `kubernetes.io/pv-protection` away then. New objects get them from the apiserver;
//! older ones from here. `kubernetes.io/vac-protection` likewise keeps a VolumeAttributesClass while a claim or a volume names it.
//!
//! Before a claim is let go the pods are asked for live: one that is not in the cache yet counts too.

pub mod execute;
pub mod plan;
mod unused;

pub use execute::VolumeProtection;
pub use unused::UnusedClaims;
