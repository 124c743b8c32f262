//! The commands that change a cluster: [`up`], [`down`], and those for several [`machines`].

mod attempts;
pub mod components;
mod context;
pub mod down;
mod drain;
mod engine_checks;
pub mod machines;
mod mounts;
mod recover;
mod resize_store;
pub mod shapes;
mod soundness;
pub mod stand_in;
pub mod up;
