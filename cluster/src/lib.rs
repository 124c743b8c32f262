//! A local cluster on a Docker Engine. No service is linked here: the services are images that this crate starts.
//!
//! Each folder imports only those below it in this table.
//!
//! | folder | job |
//! |---|---|
//! | [`lifecycle`] | `up`, `down`, `token`, `join` and `leave`; creating and deleting a cluster in kind's place |
//! | [`compose`] | the Compose files, and the verbs that they run in containers |
//! | [`state`] | finding, changing and removing a cluster's state, in a folder or in a volume |
//! | [`connect`] | reaching the services of a running cluster |
//! | [`containers`] | the cluster's containers: their specification, starting and stopping them |
//! | [`docker`] | the engine and the images |
//! | [`plan`] | what a command does to a cluster, or why it refuses (pure) |
//! | [`disk`] | the record, the keys and the kubeconfigs as files |
//! | [`kind`] | kind's config file as settings (pure) |
//! | [`definition`] | settings and layout: what a cluster is |
//! | [`support`] | files, archives, locks and terminal output |
//!
//! `sequence_tests` runs the plans on a model of the engine.

#![forbid(unsafe_code)]

pub mod compose;
pub mod connect;
pub mod containers;
pub mod definition;
pub mod disk;
pub mod docker;
pub mod kind;
pub mod lifecycle;
pub mod plan;
pub mod state;
pub mod support;

#[cfg(test)]
mod sequence_tests;

pub use support::shell::{COMPOSE, command, shell_word};
