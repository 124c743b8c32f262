//! The plugins, one file each, and by which names a configuration finds them.

mod coscheduling;
mod default_binder;
mod dynamic_resources;
mod image_locality;
pub(crate) mod inter_pod_affinity;
pub(crate) mod node_affinity;
mod node_declared_features;
mod node_name;
mod node_ports;
pub(crate) mod node_resources_balanced;
pub(crate) mod node_resources_fit;
mod node_unschedulable;
mod node_volume_limits;
pub(crate) mod pod_topology_spread;
mod priority_sort;
pub(crate) mod reasons;
mod registry;
mod scheduling_gates;
mod taint_toleration;
#[cfg(test)]
mod tests;
pub(crate) mod volume_binding;
mod volume_restrictions;
mod volume_zone;

pub(crate) use self::registry::{DEFAULTS, build};
