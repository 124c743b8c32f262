//! Addresses for Services of the type LoadBalancer, where no load balancer stands before the cluster.
//!
//! - [`pool`]: where the nodes offer a range, as those of a local cluster do, each Service gets an address of its own.
//! - [`plan`]: elsewhere it gets the address of a node on which its ports are free.
//!
//! Each node leads what comes to such an address and port to the Service. A Service that names a class (`loadBalancerClass`) is
//! left to that load balancer.

pub mod execute;
pub mod plan;
pub mod pool;

pub use execute::LoadBalancers;
