//! Whether the pods that were Ready in a snapshot are back after a restore. Pure.

use std::collections::{BTreeMap, BTreeSet};

use balsa_api::owners::controller_of;
use balsa_api::pod::{is_ready, is_terminal};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use serde::{Deserialize, Serialize};

/// A pod that was Ready in the snapshot.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Saved {
    name: String,
    /// The UID of its controller.
    controller: Option<String>,
    containers: Vec<String>,
}

impl Saved {
    pub fn new(pod: &Pod) -> Self {
        Self { name: name(pod), controller: controller(pod).cloned(), containers: container_ids(pod) }
    }
}

/// What has become of the saved pods, by name.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Comeback {
    /// Those that are Ready again, or their replacements, with the ids of their containers.
    pub ready: Vec<(String, Vec<String>)>,
    pub awaited: BTreeSet<String>,
    /// Waiting longer is unlikely to help these.
    pub failed: BTreeSet<String>,
    /// They have completed, or their controller has not replaced them after a deletion, as at the end of a rollout.
    pub ended: BTreeSet<String>,
}

impl Comeback {
    /// `saved` is by UID; `pods` are all that exist now. `replicas` says how many a controller wants, by its UID.
    pub fn of(saved: &BTreeMap<String, Saved>, pods: &[Pod], replicas: &BTreeMap<String, i32>) -> Self {
        let mut present = BTreeMap::new();
        let mut replacements: BTreeMap<&String, Vec<&Pod>> = BTreeMap::new();
        for pod in pods {
            if let Some(uid) = pod.metadata.uid.as_ref().filter(|uid| saved.contains_key(*uid)) {
                present.insert(uid, pod);
            } else if let Some(controller) = controller(pod).filter(|_| !has_ended(pod)) {
                replacements.entry(controller).or_default().push(pod);
            }
        }
        // Ready ones are taken first: the others may not have been Ready in the snapshot either.
        replacements.values_mut().for_each(|pods| pods.sort_by_key(|pod| is_ready(*pod)));

        let mut missing = replicas.clone();
        for uid in pods.iter().filter(|pod| !has_ended(pod)).filter_map(controller) {
            missing.entry(uid.clone()).and_modify(|count| *count -= 1);
        }

        let mut comeback = Self::default();
        for (uid, saved) in saved {
            let own = present.get(uid).copied();
            let replacement = || replacements.get_mut(saved.controller.as_ref()?)?.pop();
            match own.filter(|pod| !has_ended(pod)).or_else(replacement) {
                Some(pod) => comeback.add_live(saved, pod),
                None if saved.controller.as_ref().and_then(|uid| missing.get(uid)).is_some_and(|count| *count > 0) => {
                    comeback.awaited.insert(format!("a replacement of {}", saved.name));
                }
                None => comeback.add_ended(saved, own.and_then(|pod| pod.status.as_ref()?.phase.as_deref())),
            }
        }
        comeback
    }

    fn add_live(&mut self, saved: &Saved, pod: &Pod) {
        let containers = container_ids(pod);
        // The saved status proves nothing.
        let is_stale = containers.iter().any(|id| saved.containers.contains(id));
        if is_ready(pod) && !is_stale {
            self.ready.push((name(pod), containers));
        } else if lacks_image(pod) {
            self.failed.insert(name(pod));
        } else {
            self.awaited.insert(name(pod));
        }
    }

    fn add_ended(&mut self, saved: &Saved, phase: Option<&str>) {
        let name = &saved.name;
        match (phase, &saved.controller) {
            (Some("Failed"), Some(_)) => self.awaited.insert(format!("{name} (failed)")),
            (Some("Failed"), None) => self.failed.insert(format!("{name} (failed)")),
            (Some("Succeeded"), _) | (_, Some(_)) => self.ended.insert(name.clone()),
            (_, None) => self.failed.insert(format!("{name} (deleted)")),
        };
    }
}

pub fn statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten())
}

pub fn has_ended(pod: &Pod) -> bool {
    is_terminal(pod) || pod.metadata.deletion_timestamp.is_some()
}

fn name(pod: &Pod) -> String {
    pod.metadata.name.clone().unwrap_or_default()
}

fn controller(pod: &Pod) -> Option<&String> {
    controller_of(&pod.metadata).map(|owner| &owner.uid)
}

fn container_ids(pod: &Pod) -> Vec<String> {
    statuses(pod).filter_map(|status| status.container_id.clone()).collect()
}

fn lacks_image(pod: &Pod) -> bool {
    let initial = pod.status.iter().flat_map(|status| status.init_container_statuses.iter().flatten());
    let mut reasons =
        statuses(pod).chain(initial).filter_map(|status| status.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
    reasons.any(|reason| ["ErrImageNeverPull", "ImagePullBackOff"].contains(&reason))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// `state` is a phase, or `Ready`.
    fn pod(name: &str, container: &str, state: &str, is_controlled: bool) -> Pod {
        let ready = if state == "Ready" { "True" } else { "False" };
        let metadata = json!({"name": name, "uid": name, "ownerReferences": [{"uid": "set", "controller": is_controlled}]});
        let status = json!({
            "phase": state.replace("Ready", "Running"),
            "conditions": [{"type": "Ready", "status": ready}],
            "containerStatuses": [{"name": "c", "containerID": container}],
        });
        serde_json::from_value(json!({"metadata": metadata, "status": status})).unwrap()
    }

    /// What has become of the saved pod `a`, if these pods exist now.
    fn outcome(is_controlled: bool, now: &[[&str; 3]]) -> String {
        let saved = [("a".to_owned(), Saved::new(&pod("a", "old", "Ready", is_controlled)))].into();
        let pods = Vec::from_iter(now.iter().map(|[name, container, state]| pod(name, container, state, is_controlled)));
        let Comeback { ready, awaited, failed, ended } = Comeback::of(&saved, &pods, &BTreeMap::new());
        let ready = ready.into_iter().map(|(name, _)| name).collect();
        let groups = [("ready", ready), ("awaited", awaited), ("failed", failed), ("ended", ended)];
        groups.iter().flat_map(|(group, names)| names.iter().map(move |name| format!("{group} {name}"))).collect()
    }

    #[test]
    fn a_saved_status_does_not_count_as_ready() {
        assert_eq!(outcome(false, &[["a", "old", "Ready"]]), "awaited a");
        assert_eq!(outcome(false, &[["a", "new", "Running"]]), "awaited a");
        assert_eq!(outcome(false, &[["a", "new", "Ready"]]), "ready a");
    }

    #[test]
    fn a_pod_without_a_controller_may_only_complete() {
        assert_eq!(outcome(false, &[["a", "new", "Succeeded"]]), "ended a");
        assert_eq!(outcome(false, &[["a", "new", "Failed"]]), "failed a (failed)");
        assert_eq!(outcome(false, &[["b", "new", "Ready"]]), "failed a (deleted)");
    }

    #[test]
    fn a_deleted_pod_is_awaited_while_its_controller_lacks_one() {
        let saved = [("a".to_owned(), Saved::new(&pod("a", "old", "Ready", true)))].into();
        let awaited = |replicas| Comeback::of(&saved, &[], &[("set".to_owned(), replicas)].into()).awaited.len();
        assert_eq!([0, 1].map(awaited), [0, 1]);
    }

    #[test]
    fn a_replacement_has_to_be_ready() {
        assert_eq!(outcome(true, &[["a", "new", "Failed"]]), "awaited a (failed)");
        assert_eq!(outcome(true, &[["a", "new", "Failed"], ["b", "new", "Pending"]]), "awaited b");
        assert_eq!(outcome(true, &[["b", "new", "Ready"], ["c", "new", "Pending"]]), "ready b");
        assert_eq!(outcome(true, &[]), "ended a");
    }
}
