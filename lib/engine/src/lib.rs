//! What container engines differ in. Docker and Podman, with root or without, all serve Docker's API.
//!
//! No code asks for an engine's name. [`Api`] gives every engine's answers in Docker's words, a [`Capability`] is measured, and
//! [`cgroups`] and [`processes`] find a container on the engine's machine.

#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "tests"))]

mod answer;
mod api;
pub mod bridge;
mod capability;
pub mod cgroups;
pub mod names;
pub mod processes;
pub mod systemd;

pub use api::Api;
pub use capability::{Capability, Lacks};
