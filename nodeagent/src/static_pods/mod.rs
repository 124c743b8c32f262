//! Static pods: pods from files on the node, which run without any API server, and their mirrors, which show them there.
//!
//! ```text
//! files ─→ [`manifest`] ─→ static pods ─→ [`statics`] ─→ the manager's workers, as any other pod
//!                              └─→ [`plan`] ─→ mirrors made and removed in the API
//! worker's status, events ─→ [`api`] ─→ the mirror
//! ```
//!
//! A static pod is named `NAME-NODE`; its UID is a hash of what its file says, where the file is, and the node, so it is
//! the same after a restart of the agent and another after a change of the file. Deleting the mirror deletes nothing: it
//! is made again. Removing the file ends the pod, with its own grace, and then its mirror.
//!
//! # Limits
//! Files are looked at every second (name, size, time of change) and read in any case as often as `fileCheckFrequency`
//! says; `staticPodURL` is not there.

pub mod api;
pub mod manifest;
pub mod plan;
pub mod statics;
