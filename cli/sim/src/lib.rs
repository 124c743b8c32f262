//! `balsa sim`: the whole cluster in virtual time (docs/guides/SIM.md, docs/internals/SIMULATION.md).
//!
//! Each run is a child process (`child.rs`), in which `balsa_simulator` carries the real services (`cluster/`).

#![forbid(unsafe_code)]

pub mod child;
mod cluster;
mod journal;
mod logs;
mod planted;
