//! Which node a pod goes to.
//!
//! | what | where |
//! |---|---|
//! | the extension points | `framework/` |
//! | one pod, one decision (pure) | `cycle.rs`, with the plugins in `plugins/` |
//! | who makes room for whom (pure) | `preemption/plan.rs` |
//! | who is next, who waits for what (pure) | `queue.rs` |
//! | the cluster as the plugins see it | `model/` |
//! | profiles, weights, arguments | `config/` |
//! | what would help a pod that waits (pure) | `why/` |
//! | watches in, bindings and preemptions out | `driver/` |
//! | deciding at full speed, without IO | `core.rs` |
//!
//! Limits: resource claims (DRA) are not allocated, extenders are not called.

#![forbid(unsafe_code)]

pub mod conditions;
pub mod config;
pub mod core;
pub mod cycle;
mod driver;
mod explain;
mod explain_access;
pub mod framework;
mod metrics;
pub mod model;
mod plugins;
pub mod preemption;
pub mod queue;
mod run;
#[cfg(test)]
mod testing;
pub mod why;

pub use self::run::{Config, run};

/// This service as a process; `arguments` begin with the program's name.
///
/// # Errors
/// What ended it before it was asked to stop.
pub fn main(arguments: Vec<std::ffi::OsString>) -> anyhow::Result<()> {
    balsa_process::service::main_with_workers(arguments, |config: &Config| config.memory.profile.workers(), run)
}
