//! Saving, restoring and cloning a whole cluster (docs/guides/SNAPSHOTS.md, docs/internals/SNAPSHOTS.md).
//!
//! A [`command`] runs on the user's machine. It sends the requests of `protocol` to a [`worker`], a container on the engine that
//! has the cluster's state and the volume of snapshots. So no data crosses the connection, except for an export or an import.
//!
//! | module | job |
//! |---|---|
//! | [`manifest`] | a snapshot's description |
//! | `objects` | what its objects tell, and how a restore changes them (pure) |

#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "tests"))]
#![cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "the shared modules also serve `worker`"))]

mod comeback;
pub mod command;
pub mod manifest;
mod objects;
mod protocol;
#[cfg(target_os = "linux")]
pub mod worker;
