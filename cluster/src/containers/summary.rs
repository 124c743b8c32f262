//! Reading an entry of the engine's container list.

use bollard::models::{ContainerSummary, ContainerSummaryStateEnum};

pub use crate::definition::owner::POD_CLUSTER;

/// A container's label; empty if it has none.
pub fn label<'a>(container: &'a ContainerSummary, name: &str) -> &'a str {
    container.labels.as_ref().and_then(|labels| labels.get(name)).map_or("", String::as_str)
}

pub fn is_running(container: &ContainerSummary) -> bool {
    container.state == Some(ContainerSummaryStateEnum::RUNNING)
}

pub fn is_sandbox(container: &ContainerSummary) -> bool {
    label(container, "balsa.container") == "POD"
}
