//! The Gateway API. Its kinds are watched only once their CustomResourceDefinitions exist.
//!
//! Gateways share the proxy of Ingresses. Each gets a Service of type LoadBalancer that leads to ports of its own in that proxy.
//! All files but `execute` are pure.

pub mod api;
pub mod attach;
pub mod execute;
mod listeners;
pub mod objects;
pub mod plan;
mod rules;
mod status;
#[cfg(test)]
mod tests;
