//! What a command does differently on Linux and on macOS. Both modules have the same items, which `linux` describes.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(target_os = "macos", test))]
#[cfg_attr(test, allow(dead_code, reason = "its tests run on Linux too"))]
mod macos;

#[cfg(target_os = "linux")]
pub use linux::*;
#[cfg(target_os = "macos")]
pub use macos::*;
