//! The processes that a target stands for now. They are read from the journal and the devices, so the API may be down.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Result, ensure};
use balsa_chaos::cluster::Role;
use balsa_chaos::fault::Fault;
use balsa_chaos::target::{Choice, Target, holder, role_of_peers};
use balsa_chaos::unsupported::Missing;
use k8s_openapi::Resource;
use k8s_openapi::api::core::v1::Pod;
use serde::de::DeserializeOwned;

use crate::cluster::{Cluster, Host};
use crate::journal::Journal;

pub struct Sides<'a> {
    pub targets: Vec<&'a Host>,
    /// The other side, if it is a network fault.
    pub peers: Vec<String>,
}

impl<'a> Sides<'a> {
    pub fn choose(cluster: &'a Cluster, fault: &Fault, namespace: &str, draw: usize) -> Result<Self> {
        let targets = resolve(cluster, &fault.target(), namespace, draw)?;
        let roles = Vec::from_iter(targets.iter().map(|host| Some(host.member.role)));
        let usual = Target::Chosen(role_of_peers(&roles, cluster.stores.len()), Choice::All);
        let mut peers = resolve(cluster, fault.from.as_ref().unwrap_or(&usual), namespace, draw / 64)?;
        peers.retain(|peer| targets.iter().all(|target| target.name() != peer.name()));
        Ok(Self { targets, peers: names(&peers) })
    }

    /// Of the targets.
    pub fn names(&self) -> Vec<String> {
        names(&self.targets)
    }
}

fn names(hosts: &[&Host]) -> Vec<String> {
    hosts.iter().map(|host| host.name().to_owned()).collect()
}

/// An object as the store has it now.
pub fn stored<K: Resource + DeserializeOwned>(journal: &Journal, namespace: &str, name: &str) -> Option<K> {
    let key = balsa_keys::resource_prefix(K::GROUP, K::URL_PATH_SEGMENT) + &balsa_keys::place(namespace, name);
    serde_json::from_value(balsa_keys::envelope::decode(journal.value(&key)?, 0).ok()?).ok()
}

/// The process that was elected last. It may be down by now.
fn leader(cluster: &Cluster, role: Role) -> Option<String> {
    if let Some(lease) = role.lease() {
        return holder(&stored(&cluster.journal, "kube-system", lease)?);
    }
    let terms = cluster.hosts.iter().filter_map(|host| Some((host.store()?.terms_led().last()?.0, host.name())));
    terms.max().map(|(_, name)| name.to_owned())
}

fn resolve<'a>(cluster: &'a Cluster, target: &Target, namespace: &str, draw: usize) -> Result<Vec<&'a Host>> {
    let mut found = Vec::from_iter(cluster.hosts.iter().map(Arc::as_ref));
    match target {
        Target::Named(name) => found.retain(|host| host.name() == name),
        Target::Chosen(None, _) => {}
        Target::Chosen(Some(role), Choice::Random | Choice::All) => found.retain(|host| host.member.role == *role),
        Target::Chosen(Some(role), choice) => {
            let leader = leader(cluster, *role).ok_or_else(|| Missing("there is no leader".to_owned()))?;
            found.retain(|host| host.member.role == *role && (host.name() == leader) == (*choice == Choice::Leader));
        }
        Target::NodeOf(pod) => {
            let (namespace, name) = pod.split_once('/').unwrap_or((namespace, pod));
            let node = stored::<Pod>(&cluster.journal, namespace, name).and_then(|pod| pod.spec?.node_name);
            found.retain(|host| Some(host.name()) == node.as_deref());
        }
        Target::Zone(zone) => {
            let zones = BTreeSet::from_iter(cluster.hosts.iter().filter_map(|host| host.member.zone.as_ref()));
            let zone = zone.as_ref().or_else(|| zones.iter().copied().nth(draw.checked_rem(zones.len())?));
            found.retain(|host| zone.is_some() && host.member.zone.as_ref() == zone);
        }
        Target::Pods(_) => found.clear(),
    }
    ensure!(!found.is_empty(), Missing(format!("there is no {target}")));
    if matches!(target, Target::Chosen(_, Choice::Random | Choice::Follower)) {
        found = vec![found[draw % found.len()]];
    }
    Ok(found)
}
