//! One side of a fault: which pods are chosen when it starts, and which join it later.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use tokio::time::timeout;

use crate::cluster::{Cluster, Process, is_running, label};
use crate::pods::{By, Name, Part, Pick, Pods};
use crate::target::Target;
use crate::unsupported::Missing;
use crate::user_command;
use crate::values::Words;

/// For a call that the fault can do without, since the API may be down.
const API_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the command of `where` may take.
const CONDITION_TIMEOUT: Duration = Duration::from_secs(15);

/// What both sides of a fault look for.
#[derive(Clone, Copy)]
pub struct Scope<'a> {
    pub cluster: &'a Cluster,
    pub namespace: &'a str,
    pub part: Part,
    /// Whether a target's `container` limits the fault. Otherwise it only says where the command of `where` runs.
    pub is_for_containers: bool,
}

#[derive(Default)]
pub struct Side {
    pub processes: Vec<Process>,
    /// Why it has fewer pods or containers than its target stands for.
    pub lack: Option<String>,
    pub pods: Option<Pods>,
    members: Members,
}

/// The pods of a side. A pod is judged once, so a later change of its labels neither adds nor removes it. Pure.
#[derive(Default)]
struct Members {
    names: BTreeSet<String>,
    /// The UIDs of the pods that have been judged.
    judged: BTreeSet<String>,
}

/// The pods of a namespace, and those of them that a target selects.
#[derive(Default)]
struct Listing {
    all: Vec<Pod>,
    selected: Vec<Pod>,
}

impl Members {
    fn admit(&mut self, listing: &Listing) {
        let is_new = |pod: &&Pod| pod.metadata.uid.as_ref().is_some_and(|uid| !self.judged.contains(uid));
        self.names.extend(listing.selected.iter().filter(is_new).filter_map(|pod| pod.metadata.name.clone()));
        self.judged.extend(listing.all.iter().filter_map(|pod| pod.metadata.uid.clone()));
    }
}

fn names_of(processes: &[Process]) -> BTreeSet<String> {
    processes.iter().map(|process| process.short_name().to_owned()).collect()
}

/// Whether pods that are created during the fault get it too.
pub fn takes_new_pods(pods: &Pods) -> bool {
    matches!(pods.pick, None | Some(Pick::All)) && pods.condition.is_none() && !matches!(pods.by, By::Name(_))
}

/// The containers of a pod that should run: not those that have finished for good.
fn due_containers<'p>(pod: &'p Pod, only: Option<&'p Name>) -> Vec<&'p str> {
    let Some(spec) = &pod.spec else { return Vec::new() };
    if let Some(only) = only {
        return vec![&only.0];
    }
    let has_finished = |name: &str| {
        let mut statuses = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
        let exit = statuses.find(|status| status.name == name).and_then(|status| status.state.as_ref()?.terminated.as_ref());
        matches!(
            (spec.restart_policy.as_deref(), exit.map(|exit| exit.exit_code)),
            (Some("Never"), Some(_)) | (Some("OnFailure"), Some(0))
        )
    };
    spec.containers.iter().map(|container| container.name.as_str()).filter(|name| !has_finished(name)).collect()
}

impl Scope<'_> {
    async fn list(self, pods: &Pods) -> Result<Listing> {
        let all: Vec<Pod> = self.cluster.list(pods.namespace(self.namespace)).await?;
        Ok(Listing { selected: pods.select_among(self.cluster, self.namespace, all.clone()).await?, all })
    }

    /// How many pods a target stands for before `pick`: its workload may be about to replace some.
    pub async fn expected(self, pods: &Pods, selected: usize) -> usize {
        let By::Owner(owner) = &pods.by else { return selected };
        let object = owner.get(self.cluster, pods.namespace(self.namespace)).await.unwrap_or_default();
        let desired = object["spec"]["replicas"].as_u64().or_else(|| object["status"]["desiredNumberScheduled"].as_u64());
        selected.max(desired.unwrap_or(0) as usize)
    }

    /// The pods in which a container is starting, or waits for its restart.
    async fn starting(self, pods: &Pods, selected: &[Pod]) -> Result<BTreeSet<String>> {
        if self.part != Part::Containers {
            return Ok(BTreeSet::new());
        }
        let containers = self.cluster.containers(&self.cluster.pod_labels(pods.namespace(self.namespace))).await?;
        let running = containers.iter().filter(|found| is_running(found));
        let running: BTreeSet<_> =
            running.map(|found| (label(found, "balsa.pod.uid"), label(found, "balsa.container"))).collect();
        let is_starting = |pod: &&Pod| {
            let uid = pod.metadata.uid.as_deref().unwrap_or_default();
            due_containers(pod, pods.container.as_ref()).into_iter().any(|name| !running.contains(&(uid, name)))
        };
        Ok(selected.iter().filter(is_starting).filter_map(|pod| pod.metadata.name.clone()).collect())
    }

    /// Those of the pods in which the command exits with 0.
    async fn matching(self, pods: &Pods, names: &BTreeSet<String>, condition: &Words) -> Result<BTreeSet<String>> {
        let pods = pods.clone().with_one_container(self.cluster, self.namespace).await?;
        let containers = pods.running(self.cluster, self.namespace, names, Part::Containers).await?;
        let ask = |container| user_command::run(self.cluster, container, condition, CONDITION_TIMEOUT);
        let mut matching = BTreeSet::new();
        let mut example = "none runs".to_owned();
        for (container, answer) in containers.iter().zip(join_all(containers.iter().map(ask)).await) {
            match answer {
                Ok(()) => matching.extend([container.short_name().to_owned()]),
                Err(error) => example = format!("{error:#}"),
            }
        }
        ensure!(!matching.is_empty(), Missing(format!("the command of `where` succeeds in no pod: {example}")));
        Ok(matching)
    }
}

impl Side {
    /// A side that has no pod yet.
    pub fn empty(target: &Target) -> Self {
        Self { pods: target.pods().cloned(), ..Self::default() }
    }

    /// What a target stands for now; `draw` decides a random choice. Fails with [`Missing`] if no pod runs.
    pub async fn choose(scope: Scope<'_>, target: &Target, draw: usize) -> Result<Self> {
        let Scope { cluster, namespace, part, .. } = scope;
        let Target::Pods(pods) = target else {
            return Ok(Self { processes: target.resolve(cluster, namespace, part, draw).await?, ..Self::default() });
        };
        let mut members = Members::default();
        let listing = if let By::Name(name) = &pods.by {
            // A pod that is named needs no API server, and can be hit while it terminates.
            members.names.insert(name.0.clone());
            timeout(API_TIMEOUT, scope.list(pods)).await.ok().and_then(Result::ok).unwrap_or_default()
        } else {
            scope.list(pods).await.map_err(|error| Missing(format!("cannot look for {pods}: {error:#}")))?
        };
        members.admit(&listing);
        let mut expected = scope.expected(pods, members.names.len()).await;
        let existing = expected;
        if let Some(condition) = &pods.condition {
            members.names = scope.matching(pods, &members.names, condition).await?;
            expected = members.names.len();
        }
        let pods = Pods { container: pods.container.clone().filter(|_| scope.is_for_containers), ..pods.clone() };
        // In this order, a container that starts between the two calls is not taken for one that was chosen.
        let starting = scope.starting(&pods, &listing.selected).await?;
        let mut processes = pods.running(cluster, namespace, &members.names, part).await?;
        ensure!(!processes.is_empty(), Missing(format!("namespace {} has no running {pods}", pods.namespace(namespace))));
        let started = &names_of(&processes) - &starting;
        let needed = match pods.pick.unwrap_or(Pick::All) {
            Pick::Number(number) => number.min(existing),
            // The pods of other machines cannot be reached.
            pick if cluster.site.machines.is_some() => pick.count(names_of(&processes).len()),
            pick => pick.count(expected),
        };
        let mut lack = None;
        if started.len() >= needed {
            processes.retain(|process| started.contains(process.short_name()));
        } else {
            let absent: String = members.names.difference(&started).map(|name| format!(", not {name}")).collect();
            lack = Some(format!("only {} of {needed} pods run{absent}", started.len()));
        }
        if !takes_new_pods(&pods) {
            Pods { pick: Some(Pick::Number(needed)), ..pods.clone() }.pick(&mut processes, draw);
            members.names = names_of(&processes);
        }
        Ok(Self { processes, lack, pods: Some(pods), members })
    }

    /// A pod is followed by its name. While the API is down, no new one is added. Cancel safe.
    pub async fn refresh(&mut self, scope: Scope<'_>) {
        let Some(pods) = &self.pods else { return };
        if takes_new_pods(pods)
            && let Ok(Ok(listing)) = timeout(API_TIMEOUT, scope.list(pods)).await
        {
            self.members.admit(&listing);
        }
        if let Ok(running) = pods.running(scope.cluster, scope.namespace, &self.members.names, scope.part).await {
            self.processes = running;
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_new_pod_joins_and_one_that_gets_the_label_does_not() {
        let pods = |names: &str| {
            let pod = |name| serde_json::from_value(json!({"metadata": {"name": name, "uid": name}})).unwrap();
            names.split(' ').map(pod).collect()
        };
        let mut members = Members::default();
        for (all, selected) in [("a b", "a"), ("a b", "b"), ("a b c d", "b c"), ("a b c d", "d")] {
            members.admit(&Listing { all: pods(all), selected: pods(selected) });
        }
        assert_eq!(Vec::from_iter(members.names), ["a", "c"]);
    }
}
