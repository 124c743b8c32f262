//! `balsa chaos` and `balsa fault` (docs/guides/CHAOS.md).
//!
//! A run (`run.rs`) starts a recording workload (`workload/`) or the checks of a user's application (`application/`), injects the
//! faults of an experiment (`experiment/`, `nemesis.rs`), waits for the cluster to settle (`settle.rs`), reads the observer's
//! revisions (`archive.rs`), has `balsa_checks` judge the record, and writes the report (`report/`). Each fault is held by a process
//! of its own (`inject/`), which heals it whatever happens to the tool (`order.rs`). `operator/` has runs and an oracle of its own.

#![deny(unsafe_code)]
#![cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "the shared modules also serve `inject`"))]

mod application;
pub mod archive;
mod as_written;
pub mod clock;
mod clones;
pub mod cluster;
pub mod command;
mod disks;
mod exec;
pub mod experiment;
pub mod fault;
pub mod fault_command;
mod history_file;
#[cfg(target_os = "linux")]
pub mod inject;
mod injectors;
mod leftovers;
mod login;
mod machine;
pub mod menu;
pub mod naming;
mod needs;
pub mod nemesis;
mod no_effect;
mod operator;
pub mod order;
pub mod pods;
mod recorded;
pub mod report;
mod request;
pub mod run;
mod schedule;
pub mod search;
mod session;
pub mod settle;
mod side;
pub mod target;
pub mod terminal;
mod timetable;
mod traffic;
pub mod unsupported;
mod user_command;
pub mod values;
mod victims;
mod volume_path;
pub mod workload;
pub mod yaml;

pub use clones::remove_and_tell as remove_clone;
pub use cluster::Site;
