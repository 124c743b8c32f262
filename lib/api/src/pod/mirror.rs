//! Mirror pods: how a node shows its static pods in the API.

use k8s_openapi::api::core::v1::Pod;

use crate::kinds::pod::annotations::MIRROR;

/// Whether it only shows a pod that comes from a file on its node.
pub fn is_mirror(pod: &Pod) -> bool {
    pod.metadata.annotations.as_ref().is_some_and(|annotations| annotations.contains_key(MIRROR))
}
