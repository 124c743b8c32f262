//! Containers and sandboxes whose pod the API no longer has.

use std::collections::BTreeSet;

use crate::runtime::{ContainerStatus, SandboxStatus};

/// UIDs of pods that the engine has and nobody knows.
pub fn plan(
    known: &BTreeSet<String>,
    sandboxes: &[SandboxStatus],
    containers: &[ContainerStatus],
) -> BTreeSet<String> {
    let all = sandboxes.iter().map(|sandbox| &sandbox.pod.uid).chain(containers.iter().map(|one| &one.pod.uid));
    all.filter(|uid| !known.contains(*uid)).cloned().collect()
}
