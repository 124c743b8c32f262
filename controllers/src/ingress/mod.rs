//! Ingress objects of the class `balsa`: their routes and certificates go to the proxy (`balsa-ingress`), whose objects in
//! `kube-system` are made with the first such Ingress or Gateway and removed with the last.
//!
//! - [`plan`]: the proxy's table, and a warning for all that it ignores. Pure.
//! - [`gateway`]: the same for the Gateway API.
//! - [`sites`]: which proxy has which hosts, for the door. Pure.
//! - `shared_hosts`: warnings about hosts that two namespaces claim. Pure.
//! - [`objects`]: what runs the proxy. Pure.
//! - [`execute`]: reads and writes.

pub mod execute;
pub mod gateway;
pub mod objects;
pub mod plan;
mod shared_hosts;
pub mod sites;
#[cfg(test)]
mod tests;

pub use execute::Ingresses;
