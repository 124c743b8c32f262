//! What nobody needs any more: unused images, dead containers, emptyDirs of pods that have ended.
//!
//! [`images`] decides which images go, [`leftovers`] which containers and directories; [`crate::upkeep::reclaimer`] has them removed, every
//! few minutes and at once when the disk runs low ([`crate::eviction`]).

pub mod images;
pub mod leftovers;
