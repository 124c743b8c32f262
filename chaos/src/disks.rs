//! The tool's side of the faults on chaos disks: which victims have one, and which pods lose power with them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Result, bail};
use balsa_api::builtin_storage::CHAOS_CLASS;
use balsa_cluster::containers::spec::ON_CHAOS_DISK;
use balsa_disk::{MOUNTS, SECRETS};
use bollard::models::ContainerSummary;

use crate::cluster::{Cluster, POD_CLUSTER, Process, Role, is_running, is_sandbox, label};
use crate::fault::{Fault, Kind};
use crate::order::PodContainer;

/// Whether a fault with these targets acts on a chaos disk.
pub fn is_on_disk(kind: Kind, targets: &[Process]) -> bool {
    crate::needs::needs_disk(kind, targets.iter().any(Process::is_pod))
}

/// A container of a pod.
struct User {
    container: PodContainer,
    node: String,
    /// The mount points of its chaos volumes.
    disks: BTreeSet<PathBuf>,
}

impl User {
    fn of(found: &ContainerSummary) -> Self {
        // The cluster, the node and the handle; a `subPath` may follow.
        let point = |source: &str| Some(PathBuf::from_iter(Path::new(source).strip_prefix(MOUNTS).ok()?.iter().take(3)));
        let disk = |source: &str| point(source).filter(|point| !point.ends_with(SECRETS));
        let pod = format!("{}/{}", label(found, "balsa.pod.namespace"), label(found, "balsa.pod.name"));
        Self {
            container: PodContainer { pod, id: found.id.clone().unwrap_or_default() },
            node: label(found, "balsa.node").to_owned(),
            disks: found.mounts.iter().flatten().filter_map(|mount| disk(mount.source.as_deref()?)).collect(),
        }
    }

    fn belongs_to(&self, target: &Process) -> bool {
        target.name == self.container.pod || target.name == self.node
    }
}

async fn users(cluster: &Cluster, only_running: bool) -> Result<Vec<User>> {
    let mut all = cluster.containers(&[(POD_CLUSTER, &cluster.site.name)]).await?;
    all.retain(|found| !label(found, "balsa.pod.name").is_empty() && !is_sandbox(found) && (is_running(found) || !only_running));
    Ok(all.iter().map(User::of).collect())
}

/// The first target that lacks a disk. With a node among them, one disk anywhere is enough. Pure.
fn without_disk<'t>(targets: &'t [Process], users: &[User], stores_have_disks: bool) -> Option<&'t Process> {
    let has_disk = |target: &&Process| match target.role() {
        Some(Role::Store) => stores_have_disks,
        _ => users.iter().any(|user| user.belongs_to(target) && !user.disks.is_empty()),
    };
    match targets.iter().find(|target| target.role() == Some(Role::Node)) {
        Some(_) if targets.iter().any(|target| has_disk(&target)) => None,
        Some(node) => Some(node),
        None => targets.iter().find(|target| !has_disk(target)),
    }
}

/// Refuses victims that have no chaos disk, with the remedy.
pub async fn check(cluster: &Cluster, fault: &Fault, targets: &[Process]) -> Result<()> {
    if !is_on_disk(fault.kind, targets) {
        return Ok(());
    }
    let is_on_disk = |found: &ContainerSummary| found.command.as_ref().is_some_and(|command| command.contains(ON_CHAOS_DISK));
    let stores_have_disks = cluster.process_containers().await?.iter().any(is_on_disk);
    // `node:random` may choose a node without volumes, which then only loses its processes.
    let is_any_node = fault.target().role() == Some(Role::Node) && !fault.target().is_exact();
    let targets = if is_any_node { cluster.with_role(Role::Node).cloned().collect() } else { targets.to_vec() };
    let Some(target) = without_disk(&targets, &users(cluster, false).await?, stores_have_disks) else { return Ok(()) };
    let name = &target.name;
    let for_stores = format!("run `{} up --chaos-disks --cluster {}`", cluster.site.program, cluster.site.name);
    let for_pods = format!("use a new claim with `storageClassName: {CHAOS_CLASS}`");
    match target.role() {
        Some(Role::Store) => bail!("{name} is not on a chaos disk: {for_stores}"),
        Some(_) if fault.target().role().is_none() => bail!("nothing is on a chaos disk: {for_pods}, or {for_stores}"),
        Some(_) => bail!("no pod on {name} has a volume of the class {CHAOS_CLASS}: {for_pods}"),
        None => bail!("pod {name} has no volume of the class {CHAOS_CLASS}: {for_pods}"),
    }
}

/// The containers of the target pods, of the pods on target nodes, and of those that share a disk with any of them. Pure.
fn on_same_power(targets: &[Process], users: Vec<User>) -> Vec<PodContainer> {
    let mut hit: Vec<User> = Vec::new();
    let mut rest = users;
    loop {
        let is_hit = |user: &User| {
            targets.iter().any(|target| user.belongs_to(target))
                || hit.iter().any(|other| other.container.pod == user.container.pod || !other.disks.is_disjoint(&user.disks))
        };
        match rest.iter().position(is_hit) {
            Some(index) => hit.push(rest.remove(index)),
            None => return hit.into_iter().map(|user| user.container).collect(),
        }
    }
}

/// The pods' containers that a `power-loss` of these targets stops.
pub async fn powered_with(cluster: &Cluster, targets: &[Process]) -> Result<Vec<PodContainer>> {
    Ok(on_same_power(targets, users(cluster, true).await?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn users() -> Vec<User> {
        let user = |(id, pod, node, disk): (&str, &str, &str, Option<&str>)| User {
            container: PodContainer { pod: pod.to_owned(), id: id.to_owned() },
            node: node.to_owned(),
            disks: disk.map(PathBuf::from).into_iter().collect(),
        };
        let all = [
            ("db", "n/db", "node1", Some("a")),
            ("backup", "n/backup", "node1", Some("a")),
            ("sidecar", "n/backup", "node1", None),
            ("other", "n/other", "node1", Some("b")),
            ("web", "n/web", "node2", None),
        ];
        all.map(user).into()
    }

    fn targets(names: &str) -> Vec<Process> {
        names.split(' ').map(|name| Process { name: name.to_owned(), ..Process::default() }).collect()
    }

    #[test]
    fn each_pod_and_store_needs_a_disk_and_nodes_need_one_in_all() {
        for (names, stores_have_disks, lacking) in [
            ("n/db n/backup", false, None),
            ("n/db n/web", true, Some("n/web")),
            ("store1", false, Some("store1")),
            ("node2", true, Some("node2")),
            ("store1 node1 node2", false, None),
            ("store1 apiserver1 node2", true, None),
        ] {
            assert_eq!(without_disk(&targets(names), &users(), stores_have_disks).map(|target| &*target.name), lacking);
        }
    }

    #[test]
    fn pods_lose_power_with_their_node_and_with_their_disk() {
        let hit = |names| Vec::from_iter(on_same_power(&targets(names), users()).into_iter().map(|hit| hit.id)).join(" ");
        assert_eq!(["n/db", "node2", "store1"].map(hit), ["db backup sidecar", "web", ""]);
    }
}
