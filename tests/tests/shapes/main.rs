//! Clusters that are described in a file: Balsa's own or kind's. Each test starts its own with [`harness::Shaped`].

mod dns;
mod files;
mod gateways;
mod harness;
mod kind;
mod metrics;
mod nodes;
mod settings;
mod zones;
