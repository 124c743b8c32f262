//! The images that `balsa up` makes. Their names mean repositories on Docker Hub that the project does not own, so they are
//! never pulled, with any tag.

use crate::reference::split_reference;

const NAMES: [&str; 10] =
    ["apiserver", "busybox", "controllers", "etcd", "ingress", "nodeagent", "observer", "pause", "scheduler", "store"];
const DOCKER_HUB: [&str; 4] = ["", "docker.io/", "index.docker.io/", "registry-1.docker.io/"];

fn name(image: &str) -> Option<&'static str> {
    let (repository, _) = split_reference(image).ok()?;
    let name = DOCKER_HUB.iter().find_map(|registry| repository.strip_prefix(registry)?.strip_prefix("balsa/"))?;
    NAMES.into_iter().find(|own| *own == name)
}

/// Whether a reference names one of them.
pub fn is_own(image: &str) -> bool {
    name(image).is_some()
}

/// The message for one of them that the engine lacks; `None` for any other image.
pub fn missing(image: &str) -> Option<String> {
    let name = name(image)?;
    Some(format!(
        "Container image \"{image}\" is not present, and Balsa's images are never pulled: `balsa up` makes balsa/{name}:1"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_images_are_known_under_every_name_of_docker_hub_and_no_other() {
        let by_digest = format!("balsa/pause@sha256:{}", "a".repeat(64));
        for image in
            ["balsa/pause:1", "balsa/busybox", "docker.io/balsa/ingress:1", "registry-1.docker.io/balsa/store", &by_digest]
        {
            assert!(is_own(image), "{image}");
        }
        for image in ["busybox", "balsa", "balsa/app:1", "localhost:5000/balsa/busybox:1", "me/balsa/busybox", "balsa/pause/x"] {
            assert_eq!(missing(image), None, "{image}");
        }
    }
}
