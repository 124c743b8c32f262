//! Reaching the services of a running cluster, and asking them about its health and its machines.

pub mod access;
pub mod failures;
pub mod faults;
pub mod health;
pub mod machine_roster;
pub mod tunnel;
