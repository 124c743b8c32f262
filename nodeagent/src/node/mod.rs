//! The node itself: its object, its lease, and whether it takes a pod.

mod addresses;
pub mod admission;
pub mod agent;
pub mod allocatable;
pub mod facts;
pub mod fake_addresses;
pub mod features;
pub mod preemption;
mod proxy_health;
pub mod shutdown;
pub mod status;
pub mod traffic;
