//! hostPath volumes on nodes that have no files of their own.

use std::path::Path;

use k8s_openapi::api::core::v1;

use super::POD;
use crate::object::Object;
use crate::why::container::Container;
use crate::why::engine::{Check, Context, Rule, rule};
use crate::why::finding::Finding;
use crate::words::named;

/// It comes after the rules that find a cause in the container's output.
pub const SHARED: Rule = rule("host-path-shared", POD, "", Check::Container(shared));
pub const ON_MACHINE: Rule = rule("host-path-on-machine", POD, "", Check::One(on_machine));

/// Every node has the first two to itself, and `--private-files` does not change the others.
const UNAFFECTED: [&str; 5] = ["/var/log", "/var/lib/kubelet", "/proc", "/sys", "/dev"];
const REMEDY: &str = "`balsa up --private-files` gives each node files of its own; then recreate the pods";

/// The boot id of the pod's machine, if its node uses that machine's files. Only with private files does an agent in a container
/// have a machine id.
fn machine<'c>(cx: &'c Context, pod: &Object) -> Option<&'c str> {
    let node = cx.get("Node", "", pod.node_name())?;
    let info = get!(node, Node.status.node_info)?;
    let shares_files = info.machine_id.is_empty() && info.container_runtime_version.starts_with("docker:");
    let is_own_machine = node.labels().contains_key(balsa_api::machines::LABEL);
    if shares_files && !is_own_machine { Some(&info.boot_id) } else { None }
}

/// The host paths that these containers of a pod can write to.
fn writable<'a>(pod: &'a Object, containers: &[v1::Container]) -> Vec<&'a str> {
    let mounts = || containers.iter().flat_map(|container| list!(container.volume_mounts));
    let is_writable = |volume: &&v1::Volume| mounts().any(|mount| mount.name == volume.name && !is_true!(mount.read_only));
    let sources = list!(pod, Pod.spec.volumes).iter().filter(is_writable).flat_map(|volume| &volume.host_path);
    let paths = sources.map(|source| source.path.as_str());
    paths.filter(|path| !UNAFFECTED.iter().any(|other| Path::new(path).starts_with(other))).collect()
}

/// A container fails while a pod of the same revision works on another node, with the same folder.
fn shared(container: &Container) -> Option<Finding> {
    let Container { cx, pod, .. } = container;
    let exit = container.exit().filter(|_| !container.is_ready())?;
    let path = *writable(pod, std::slice::from_ref(container.spec)).first()?;
    let own_machine = machine(cx, pod)?;
    let revision = |pod: &Object| pod.labels().get("controller-revision-hash").cloned();
    let is_replica = |other: &&Object| {
        pod.controller().is_some() && other.controller() == pod.controller() && revision(other) == revision(pod)
    };
    let is_beside = |other: &&Object| other.node_name() != pod.node_name() && machine(cx, other) == Some(own_machine);
    let other = cx.list("Pod", pod.namespace()).iter().filter(is_replica).filter(is_beside).find(|other| other.is_ready())?;
    let finding = problem!(
        "{container} {}, probably because {other} on {} uses the same hostPath {path}: these nodes share their machine's files",
        container.failed(&exit),
        other.node_name()
    );
    Some(container.exited(&exit, finding.likely().external().remedy(REMEDY)))
}

fn on_machine(cx: &Context, pod: &Object) -> Option<Finding> {
    let paths = writable(pod, list!(pod, Pod.spec.containers));
    if paths.is_empty() || !cx.is_thorough() || machine(cx, pod).is_none() {
        return None;
    }
    let finding = note!(
        "{} can write to the engine's machine by the {}: all nodes there share those files, and `down --wipe` leaves them",
        cx.it(pod),
        named("hostPath", paths)
    );
    Some(finding.remedy(REMEDY))
}
