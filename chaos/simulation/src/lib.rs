//! `balsa sim`: the whole cluster in virtual time (docs/guides/SIM.md, docs/internals/SIMULATION.md).
//!
//! Each run is a child process (`child.rs`), in which `balsa_simulator` carries the real services (`cluster/`).

#![forbid(unsafe_code)]

pub mod child;
mod cluster;
pub mod command;
mod config;
mod history;
mod incidents;
mod journal;
mod logs;
mod nemesis;
mod planted;
mod rehearsal;
mod run;
mod schedule;
mod search;
mod shrink;
mod size;
mod summary;
mod workload;

pub use balsa_simulator::EPOCH;
