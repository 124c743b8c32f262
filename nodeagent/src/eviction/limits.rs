//! Whether a pod has written more to the node's disk than it may. Pure.
//!
//! Memory-backed emptyDirs are left out: the kernel holds them to their size, a write beyond it fails.

use balsa_api::quantity::Quantity;
use k8s_openapi::api::core::v1::{EmptyDirVolumeSource, Pod};

use super::message;
use super::usage::{Parts, PodUse};
use crate::view::{self, Role};

const STORAGE: &str = "ephemeral-storage";

/// The `sizeLimit` of a disk-backed emptyDir, where one is set.
fn size_limit(empty: &EmptyDirVolumeSource) -> Option<Quantity> {
    if empty.medium.as_deref().is_some_and(|medium| !medium.is_empty()) {
        return None;
    }
    let limit = empty.size_limit.as_ref()?.0.parse::<Quantity>().ok()?;
    (!limit.is_zero() && !limit.is_negative()).then_some(limit)
}

/// Containers' limits of local storage, by name.
fn container_limits(pod: &Pod) -> Vec<(Role, String, Quantity)> {
    let units = view::units(pod);
    let limits = units.iter().filter_map(|unit| {
        let limits = unit.container.resources.as_ref()?.limits.as_ref()?;
        let limit = limits.get(STORAGE)?.0.parse::<Quantity>().ok()?;
        Some((unit.role, unit.name().to_owned(), limit))
    });
    limits.collect()
}

/// Whether the pod's disk use has to be measured at all.
pub fn any(pod: &Pod) -> bool {
    let empty = view::spec(pod).volumes.iter().flatten().any(|volume| volume.empty_dir.as_ref().is_some_and(|e| size_limit(e).is_some()));
    empty || !container_limits(pod).is_empty()
}

/// What the pod as a whole may write: what runs together, or the largest init step; those without a limit count as
/// nothing, as in Kubernetes. `None` where no container has one.
fn total(limits: &[(Role, String, Quantity)]) -> Option<Quantity> {
    let (mut together, mut step, mut sidecars) = (Quantity::ZERO, Quantity::ZERO, Quantity::ZERO);
    for (role, _, limit) in limits {
        match role {
            Role::App => together = together.plus(limit),
            Role::Sidecar => sidecars = sidecars.plus(limit),
            Role::Init => step = larger(step, sidecars.plus(limit)),
            Role::Ephemeral => {}
        }
    }
    (!limits.is_empty()).then(|| larger(together.plus(&sidecars), step))
}

fn larger(a: Quantity, b: Quantity) -> Quantity {
    if b.nanos() > a.nanos() { b } else { a }
}

/// Why the pod has to go; `None` where it keeps to its limits. `image_disk` says that the engine has a disk of its own.
pub fn exceeded(pod: &Pod, usage: &PodUse, image_disk: bool) -> Option<String> {
    for volume in view::spec(pod).volumes.iter().flatten() {
        let Some(limit) = volume.empty_dir.as_ref().and_then(size_limit) else { continue };
        let used = usage.volumes.get(&volume.name).map_or(0, |disk| disk.bytes);
        if used > limit.units() {
            return Some(message::empty_dir(&volume.name, &limit));
        }
    }
    let limits = container_limits(pod);
    if let Some(limit) = total(&limits)
        && usage.disk(Parts { roots: true, rest: true }).bytes > limit.units()
    {
        return Some(message::pod_storage(&limit));
    }
    // Unlike in the pod's total, a container's limit of 0 is none.
    for (_, name, limit) in limits.iter().filter(|(role, _, limit)| matches!(role, Role::App | Role::Sidecar) && !limit.is_zero()) {
        let Some(container) = usage.containers.get(name) else { continue };
        let root = if image_disk { 0 } else { container.root.bytes };
        if container.log.bytes.saturating_add(root) > limit.units() {
            return Some(message::container_storage(name, limit));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sidecar_is_held_to_its_own_limit() {
        let limited = |name: &str, size: &str| json!({"name": name, "resources": {"limits": {STORAGE: size}}});
        let mut sidecar = limited("s", "1Mi");
        sidecar["restartPolicy"] = json!("Always");
        let pod = json!({"spec": {"initContainers": [sidecar], "containers": [limited("c", "1Gi")]}});
        let mut usage = PodUse::default();
        usage.containers.entry("s".to_owned()).or_default().root.bytes = 2 << 20;
        let expected = message::container_storage("s", &Quantity::lenient("1Mi"));
        assert_eq!(exceeded(&serde_json::from_value(pod).unwrap(), &usage, false), Some(expected));
    }

    #[test]
    fn a_total_of_zero_allows_nothing() {
        let limited = |name: &str, size: &str| json!({"name": name, "resources": {"limits": {STORAGE: size}}});
        let mut usage = PodUse::default();
        usage.containers.entry("c".to_owned()).or_default().root.bytes = 4096;
        let verdict = |containers| exceeded(&serde_json::from_value(json!({"spec": {"containers": containers}})).unwrap(), &usage, false);
        assert_eq!(verdict(json!([limited("c", "0")])), Some(message::pod_storage(&Quantity::ZERO)));
        assert_eq!(verdict(json!([limited("c", "0"), limited("d", "1Gi")])), None);
    }
}
