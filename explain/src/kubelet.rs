//! Facts that Kubernetes' API carries only inside the kubelet's and the container runtime's messages. Balsa's node agent uses
//! the same wording, and this is the only file that depends on it.

use jiff::SignedDuration;

/// The delay in `back-off 20s restarting failed container=…`.
pub fn back_off(message: &str) -> Option<SignedDuration> {
    message.strip_prefix("back-off ")?.split(' ').next()?.parse().ok()
}

/// Kind and name in `configmap "app" not found`, for ConfigMaps and Secrets.
pub fn missing_config(message: &str) -> Option<(&str, &str)> {
    let (kind, rest) = message.split_once(" \"")?;
    let (name, _) = rest.split_once('"')?;
    (matches!(kind, "configmap" | "secret") && is_not_found(message)).then_some((kind, name))
}

pub fn is_not_found(message: &str) -> bool {
    message.contains("not found")
}

/// Whether an `Unhealthy` event is about a probe whose failure kills the container.
pub fn is_fatal_probe(message: &str) -> bool {
    message.starts_with("Liveness") || message.starts_with("Startup")
}

pub fn is_missing_program(message: &str) -> bool {
    message.contains("executable file not found") || message.contains("no such file or directory")
}

pub fn is_permission_denied(message: &str) -> bool {
    message.contains("permission denied")
}
