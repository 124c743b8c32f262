//! `balsa chaos` and `balsa fault` (docs/guides/CHAOS.md).
//!
//! A run (`run.rs`) starts a recording workload (`workload/`) or the checks of a user's application (`application/`), injects the
//! faults of an experiment (`experiment/`, `nemesis.rs`), waits for the cluster to settle (`settle.rs`), reads the observer's
//! revisions (`archive.rs`), has `balsa_checks` judge the record, and writes the report (`report/`). Each fault is held by a process
//! of its own (`inject/`), which heals it whatever happens to the tool (`order.rs`).

#![deny(unsafe_code)]

mod application;
mod archive;
mod clock;
mod cluster;
pub mod command;
mod experiment;
mod fault;
pub mod inject;
mod injectors;
mod leftovers;
pub mod menu;
mod nemesis;
mod order;
mod pods;
mod recorded;
mod report;
mod run;
mod schedule;
mod settle;
mod target;
mod terminal;
mod unsupported;
mod values;
mod victims;
mod workload;
mod yaml;

pub use cluster::Site;
