//! The commands that change a cluster: [`up`], [`down`], and those for several [`machines`].

mod attempts;
mod context;
pub mod down;
mod drain;
pub mod machines;
mod recover;
mod resize_store;
mod soundness;
pub mod up;
