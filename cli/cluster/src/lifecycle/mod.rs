//! The commands that change a cluster: [`up`], [`down`], and those for several [`machines`].

mod context;
pub mod down;
mod drain;
pub mod machines;
mod resize_store;
pub mod up;
