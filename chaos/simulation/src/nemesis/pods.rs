//! `delete` and `kill` of pods.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use balsa_api::pod::controller_of;
use balsa_chaos::cluster::TIMEOUT;
use balsa_chaos::fault::Kind;
use balsa_chaos::nemesis::Injection;
use balsa_chaos::pods::{By, Pick, Pods, service_selects};
use balsa_chaos::unsupported::Missing;
use balsa_nodeagent::runtime::fake::FakeRuntime;
use balsa_nodeagent::runtime::{ContainerState, Runtime as _};
use balsa_rest::Tolerate as _;
use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use rand::SeedableRng as _;
use rand::rngs::Xoshiro256PlusPlus;
use rand::seq::IteratorRandom as _;

use super::hosts::measured;
use super::targets::stored;
use crate::cluster::Cluster;
use crate::journal::Journal;

const EXIT_AT_SIGKILL: i32 = 137;

/// A pod with the running containers that the target names.
struct Victim<'a> {
    uid: String,
    engine: &'a FakeRuntime,
    containers: Vec<String>,
}

pub async fn inject(cluster: &Cluster, pods: &Pods, namespace: &str, draw: usize, injection: &mut Injection) -> Result<String> {
    let namespace = pods.namespace(namespace);
    let all = running(cluster, pods, namespace).await?;
    ensure!(!all.is_empty(), Missing(format!("namespace {namespace} has no running {pods}")));
    let wanted = pods.pick.unwrap_or(Pick::All).count(all.len());
    let victims = all.into_iter().sample(&mut Xoshiro256PlusPlus::seed_from_u64(draw as u64), wanted);
    injection.victims = victims.iter().map(|(name, _)| format!("{namespace}/{name}")).collect();
    if !matches!(pods.by, By::Name(_)) {
        injection.label += &format!(" ({})", Vec::from_iter(victims.iter().map(|(name, _)| name.as_str())).join(", "));
    }
    let mut count = 0;
    if injection.kind == Kind::Delete {
        let api = cluster.api.clone().with_limit(TIMEOUT).repeating_writes();
        for (name, victim) in &victims {
            count += u64::from(api.delete::<Pod>(namespace, name, Some(&victim.uid)).await.tolerate(&[404, 409])?.is_some());
        }
        return measured(count, "pod", "terminating");
    }
    for (_, victim) in &victims {
        victim.containers.iter().for_each(|id| victim.engine.crash(id, EXIT_AT_SIGKILL));
        count += victim.containers.len() as u64;
    }
    measured(count, "container", "ended")
}

/// By their names, and without those that are terminating.
async fn running<'a>(cluster: &'a Cluster, pods: &Pods, namespace: &str) -> Result<BTreeMap<String, Victim<'a>>> {
    let mut found = BTreeMap::new();
    for engine in cluster.hosts.iter().filter_map(|host| host.engine()) {
        for container in engine.list_containers().await? {
            if matches!(container.state, ContainerState::Running { .. })
                && pods.container.as_ref().is_none_or(|wanted| wanted.0 == container.name)
                && let Some(pod) = stored::<Pod>(&cluster.journal, namespace, &container.pod.name)
                && pod.metadata.uid.as_ref() == Some(&container.pod.uid)
                && pod.metadata.deletion_timestamp.is_none()
                && selects(&cluster.journal, namespace, &pods.by, &pod)
            {
                let victim = Victim { uid: container.pod.uid, engine, containers: Vec::new() };
                found.entry(container.pod.name).or_insert(victim).containers.push(container.id);
            }
        }
    }
    Ok(found)
}

fn selects(journal: &Journal, namespace: &str, by: &By, pod: &Pod) -> bool {
    let labels = pod.metadata.labels.as_ref();
    match by {
        By::Name(name) => pod.metadata.name.as_ref() == Some(&name.0),
        By::Labels(wanted) => wanted.matches(labels),
        By::Service(name) => stored(journal, namespace, &name.0).is_some_and(|service| service_selects(&service, labels)),
        By::ServiceAccount(name) => pod.spec.as_ref().and_then(|spec| spec.service_account_name.as_ref()) == Some(&name.0),
        By::Owner(owner) => {
            let controls = |object: &ObjectMeta| {
                controller_of(object)
                    .is_some_and(|found| found.kind.eq_ignore_ascii_case(owner.kind) && found.name == owner.name.0)
            };
            let set = controller_of(&pod.metadata).filter(|found| found.kind == "ReplicaSet");
            let set = set.and_then(|found| stored::<ReplicaSet>(journal, namespace, &found.name));
            controls(&pod.metadata) || set.is_some_and(|set| controls(&set.metadata))
        }
    }
}
