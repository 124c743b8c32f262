//! What is known of an instance from its probes. Pure.

use k8s_openapi::api::core::v1::Pod;

use crate::runtime::ContainerStatus;
use crate::view;

/// What the probes of one instance say. `None`: not yet known.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Probes {
    /// Which instance.
    pub id: String,
    /// `startupProbe`
    pub startup: Option<bool>,
    /// `readinessProbe`
    pub readiness: Option<bool>,
    /// `livenessProbe`
    pub liveness: Option<bool>,
}

impl Probes {
    /// What the API says of an instance that an earlier agent probed. It holds until there are answers again: the
    /// traffic of a pod that serves must not stop because its agent was started anew.
    pub fn reported(pod: &Pod, instance: &ContainerStatus) -> Self {
        let is_it = |id: &str| id.rsplit("://").next() == Some(instance.id.as_str());
        let told = view::record(pod, &instance.name).filter(|record| record.container_id.as_deref().is_some_and(is_it));
        Self {
            id: instance.id.clone(),
            startup: told.and_then(|told| told.started).filter(|started| *started),
            readiness: told.map(|told| told.ready).filter(|ready| *ready),
            liveness: None,
        }
    }
}
