//! The pods in which clients run. A client stays with its pod while that is down, and moves only to the pod's replacement.

use std::cell::RefCell;
use std::collections::BTreeSet;

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::Pod;

use crate::application::Context;
use crate::cluster::Process;
use crate::pods::{By, Part, Pods};

pub struct Replicas<'a> {
    context: Context<'a>,
    pods: Pods,
    /// By the replica's number; `None` once its workload was scaled down.
    names: RefCell<Vec<Option<String>>>,
}

/// Gives the place of a pod that is gone to a new one. `is_complete` says that no pod is missing from `selected`.
fn reassign(names: &mut [Option<String>], selected: &BTreeSet<String>, is_complete: bool) {
    let mut new: Vec<&String> =
        selected.iter().rev().filter(|name| !names.iter().flatten().any(|known| known == *name)).collect();
    for name in names.iter_mut().filter(|name| name.as_ref().is_none_or(|name| !selected.contains(name))) {
        if !new.is_empty() || is_complete {
            *name = new.pop().cloned();
        }
    }
}

impl<'a> Replicas<'a> {
    pub async fn find(context: Context<'a>, pods: Pods) -> Result<Self> {
        // For its error, if no pod runs.
        pods.find(context.cluster, context.namespace, Part::Containers).await?;
        let replicas = Self { context, pods, names: RefCell::default() };
        replicas.names.replace(replicas.selected().await?.into_iter().map(Some).collect());
        Ok(replicas)
    }

    /// The pods that have the client's container, whether it runs or not.
    async fn selected(&self) -> Result<BTreeSet<String>> {
        let has_container = |pod: &Pod| {
            let mut containers =
                pod.spec.iter().flat_map(|spec| spec.containers.iter().chain(spec.init_containers.iter().flatten()));
            self.pods.container.as_ref().is_none_or(|wanted| containers.any(|container| container.name == wanted.0))
        };
        let pods = self.pods.select(self.context.cluster, self.context.namespace).await?;
        Ok(pods.into_iter().filter(has_container).filter_map(|pod| pod.metadata.name).collect())
    }

    /// Follows replacements. Returns the replicas, with the pods that were added since the start. While the API does not answer,
    /// nothing changes.
    pub async fn refresh(&self) -> BTreeSet<String> {
        let look = async {
            let selected = self.selected().await?;
            let wanted = match &self.pods.by {
                By::Owner(owner) => owner.get(self.context.cluster, self.context.namespace).await?["spec"]["replicas"].as_u64(),
                _ => None,
            };
            let is_complete = wanted.is_some_and(|wanted| (1..=selected.len() as u64).contains(&wanted));
            reassign(&mut self.names.borrow_mut(), &selected, is_complete);
            anyhow::Ok(selected)
        };
        let mut all = if matches!(self.pods.by, By::Name(_)) { BTreeSet::new() } else { look.await.unwrap_or_default() };
        all.extend(self.names());
        all
    }

    pub fn names(&self) -> BTreeSet<String> {
        self.names.borrow().iter().flatten().cloned().collect()
    }

    pub fn count(&self) -> usize {
        self.names.borrow().len()
    }

    pub fn name(&self, number: usize) -> Option<String> {
        self.names.borrow()[number].clone()
    }

    pub async fn container(&self, name: &str) -> Result<Process> {
        let names = [name.to_owned()].into();
        let running = self.pods.running(self.context.cluster, self.context.namespace, &names, Part::Containers).await?;
        running.into_iter().next().with_context(|| format!("pod {name} does not run"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_pod_keeps_its_place_until_it_is_replaced_or_not_wanted() {
        let after = |selected: &str, is_complete| {
            let mut names: Vec<_> = "abc".chars().map(|name| Some(name.to_string())).collect();
            reassign(&mut names, &selected.chars().map(String::from).collect(), is_complete);
            names.iter().map(|name| name.as_deref().unwrap_or("-")).collect::<String>()
        };
        assert_eq!(after("bc", false), "abc");
        assert_eq!(after("bcd", true), "dbc");
        assert_eq!(after("ab", true), "ab-");
        assert_eq!(after("abcd", true), "abc");
    }
}
