//! The Docker Engine: finding it, checking that it can run nodes, and giving it the images.

mod busybox;
pub mod carried;
pub mod cgroup;
pub mod credentials;
pub mod endpoint;
pub mod engine;
pub mod freezer;
pub mod host_network;
pub mod images;
mod local;
pub mod probe;
pub mod session;
pub mod tools;
pub mod upload;
