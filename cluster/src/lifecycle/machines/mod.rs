//! A cluster of several machines (docs/guides/MACHINES.md): `up --advertise`, `token`, `join` and `leave`.
//!
//! Each machine has a record and a volume of its own, so `up`, `down` and `list` treat it as a small cluster. What the machines
//! share is in the API: the roster, and the Node objects. Every step can be repeated.

pub mod address;
pub mod before_wipe;
mod discover;
pub mod join;
mod keys;
pub mod leave;
mod member;
mod network_check;
pub mod plan;
mod rest;
pub mod start;
mod stores;
pub mod token;
