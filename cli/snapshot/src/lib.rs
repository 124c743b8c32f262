//! Saving, restoring and cloning a whole cluster (docs/guides/SNAPSHOTS.md, docs/internals/SNAPSHOTS.md).
//!
//! A [`command`] runs on the user's machine. It sends the requests of `protocol` to a [`worker`], a container on the engine that
//! has the cluster's state and the volume of snapshots. So no data crosses the connection, except for an export or an import.
//!
//! | module | job |
//! |---|---|
//! | [`manifest`] | a snapshot's description |
//! | `objects` | what its objects tell, and how a restore changes them (pure) |
//! | `copy`, `attributes` | copying folders exactly, while they change |
//! | `file` | the exported file |

#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "tests"))]

mod attributes;
mod comeback;
pub mod command;
mod copy;
mod disks;
mod file;
pub mod manifest;
mod objects;
mod protocol;
#[cfg(test)]
mod testing;
pub mod worker;

pub use disks::fill_disk;
