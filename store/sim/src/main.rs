//! The store under simulated faults (docs/internals/STORE.md#simulation).
//!
//! Replicas run as processes of `balsa_simulator`, and clients call them over gRPC. [`checks`] and [`truth`] judge a run, and
//! [`mutations`] shows that they find bugs.

#![allow(clippy::unwrap_used, reason = "tests")]

mod calls;
mod checks;
mod clients;
mod cluster;
mod inspector;
mod links;
mod liveness;
mod mutations;
mod nemesis;
mod operator;
mod run;
mod scenario;
mod tests;
mod truth;
mod watchers;
mod world;
