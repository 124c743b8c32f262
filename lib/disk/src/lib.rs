//! Disks that can lose power: ext4 on a loop device, in place of a volume's or a store's folder.
//!
//! Once a folder has a [`Disk`], its files are in the disk's image. A folder without an image is moved into a new one when it is first
//! used, so snapshots hold plain files, and the kernel mounts only images that were made here.
//!
//! An image has at most one loop device, which goes with its last mount. Only the mounts of [`machine`] outlive their process.

#![deny(unsafe_code)]

#[cfg(target_os = "linux")]
mod linux;
mod place;

#[cfg(target_os = "linux")]
pub use linux::*;
pub use place::{Disk, MOUNTS, SECRETS};

/// What a container needs besides SYS_ADMIN: the loop devices, and their control device.
pub const DEVICE_RULES: [&str; 2] = ["b 7:* rwm", "c 10:237 rwm"];
