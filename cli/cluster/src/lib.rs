//! A local cluster on a Docker Engine. No service is linked here: the services are images that this crate starts.
//!
//! | job | modules |
//! |---|---|
//! | what a cluster is | [`settings`], [`layout`], [`published`] |
//! | where it is | [`folder`], [`volume`], [`index`], [`locate`], [`select`] |
//! | what `up`, `down` and Compose may do to it (pure) | [`plan`], [`members`], [`owner`], [`subnet`] |
//! | doing it | [`up`], [`down`], [`containers`], [`state`], [`leftovers`], [`in_compose`], [`pod_stopper`] |
//! | the engine, wherever it is | [`endpoint`], [`engine`], [`probe`], [`session`] |
//! | reaching its services | [`access`], [`tunnel`] |
//! | several machines | [`machine`], [`roster`], [`machines`], [`host_network`] |
//! | what it needs | [`images`], [`tools`], [`pki`], [`kubeconfig`], [`compose`] |
//!
//! `sequence_tests` runs the plans on a model of the engine.

#![forbid(unsafe_code)]

pub mod access;
pub mod adopt;
pub mod archive;
mod busybox;
pub mod compose;
pub mod containers;
mod context;
pub mod down;
mod drain;
pub mod endpoint;
pub mod engine;
pub mod files;
pub mod folder;
pub mod health;
pub mod host_network;
pub mod images;
pub mod in_compose;
pub mod index;
pub mod kubeconfig;
pub mod layout;
pub mod leftovers;
pub mod locate;
pub mod lock;
pub mod machine;
pub mod machines;
pub mod members;
mod membership;
pub mod owner;
pub mod page;
pub mod pki;
pub mod plan;
pub mod pod_stopper;
mod preflight;
pub mod probe;
pub mod progress;
pub mod published;
pub mod roster;
pub mod runtime;
pub mod select;
pub mod session;
pub mod settings;
mod shell;
pub mod state;
pub mod subnet;
pub mod tools;
pub mod tunnel;
pub mod up;
pub mod volume;
pub mod wipe;

#[cfg(test)]
mod sequence_tests;

pub use shell::{COMPOSE, command, shell_word};
