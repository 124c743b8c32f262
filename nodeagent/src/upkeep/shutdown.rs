//! The machine goes down: pods end in order of their priority, each group with its own time.
//!
//! [`groups`] decides, [`carry_out`] does it. There is no login manager in a node's container that would say so: the
//! agent is told by SIGPWR (or by SIGTERM with `--shutdown-on-term`). The kubelet asks systemd-logind instead.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use tokio::time::Instant;

use crate::eviction::usage::priority;
use crate::settings::ShutdownClass;
use crate::upkeep::agent::NodeAgent;
use crate::verdict::Kill;
use crate::view;

const REASON: &str = "Terminated";
const MESSAGE: &str = "Pod was terminated in response to imminent node shutdown.";

/// Pods that end together.
#[derive(Debug, Clone, PartialEq)]
pub struct Group {
    /// How long they get at most, seconds.
    pub seconds: i64,
    /// Who.
    pub pods: Vec<Arc<Pod>>,
}

/// Pods by class, lowest first. A pod belongs to the highest class that is not above its priority, and to the lowest
/// where all are. Classes without pods are left out.
pub fn groups(classes: &[ShutdownClass], pods: &[Arc<Pod>]) -> Vec<Group> {
    let mut groups: Vec<Group> = classes.iter().map(|class| Group { seconds: class.seconds, pods: Vec::new() }).collect();
    for pod in pods {
        let above = classes.partition_point(|class| class.priority <= priority(pod));
        if let Some(group) = groups.get_mut(above.saturating_sub(1)) {
            group.pods.push(pod.clone());
        }
    }
    groups.retain(|group| !group.pods.is_empty());
    groups
}

/// How a pod of a group is told to end.
pub fn kill(pod: &Pod, group: &Group) -> Kill {
    let grace = view::spec_grace_seconds(pod).min(group.seconds);
    Kill { reason: REASON.to_owned(), message: MESSAGE.to_owned(), grace_seconds: Some(grace), disruption: true }
}

/// Says that the node goes down, ends its pods, and returns when none is left or the time is over.
pub async fn carry_out(agent: &NodeAgent) {
    let shared = &agent.shared;
    tracing::warn!("graceful node shutdown started");
    shared.set_facts(|facts| facts.shutting_down = true);
    agent.changed.notify_one();
    for group in groups(&agent.settings.shutdown, &shared.active()) {
        for pod in &group.pods {
            shared.orders.give(view::uid(pod), kill(pod, &group));
        }
        let until = Instant::now() + balsa_api::time::seconds(group.seconds);
        let left = || group.pods.iter().any(|pod| !shared.is_over(view::uid(pod)));
        while left() && Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        tracing::info!(pods = group.pods.len(), all_ended = !left(), "shutdown of a pod priority group finished");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn critical_pods_come_last() {
        let pod = |name: &str, priority: i32, grace: i64| -> Arc<Pod> {
            let value = serde_json::json!({ "metadata": { "name": name },
                "spec": { "containers": [], "priority": priority, "terminationGracePeriodSeconds": grace } });
            Arc::new(serde_json::from_value(value).unwrap())
        };
        let class = |priority, seconds| ShutdownClass { priority, seconds };
        let classes = [class(0, 20), class(1000, 5), class(2_000_000_000, 10)];
        let pods = [pod("critical", 2_000_001_000, 30), pod("low", -5, 30), pod("plain", 999, 3), pod("mid", 1000, 30)];
        let found = groups(&classes, &pods);
        let names: Vec<Vec<&str>> = found.iter().map(|group| group.pods.iter().map(|pod| view::name(pod)).collect()).collect();
        assert_eq!(names, [vec!["low", "plain"], vec!["mid"], vec!["critical"]]);
        assert_eq!(kill(&pods[2], &found[0]).grace_seconds, Some(3));
        assert_eq!(kill(&pods[0], &found[2]).grace_seconds, Some(10));
        assert!(groups(&[], &pods).is_empty());
    }
}
