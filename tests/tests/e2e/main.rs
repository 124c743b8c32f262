//! The real thing: a cluster of containers, the real kubectl, clients in Go, Python and Rust, Helm, etcdctl.

mod bad_input;
mod certificates;
mod commands;
mod deployment;
mod dev;
mod envtest;
mod etcdctl;
mod everyday;
mod go_client;
mod helm;
mod history;
mod ingress;
mod metrics;
mod migration;
mod pods;
mod policies;
mod python;
mod rust_client;
mod services;
mod store_alone;
mod stores;
mod stories;
mod streams;
mod tour;
mod troubles;
mod volumes;
mod why;

/// Held by a test that takes a node out of service for a while, and by one that counts nodes.
static NODES: std::sync::Mutex<()> = std::sync::Mutex::new(());

/// Waits until nobody else holds [`NODES`]; a test that failed with it does not keep others from theirs.
fn nodes() -> std::sync::MutexGuard<'static, ()> {
    NODES.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
