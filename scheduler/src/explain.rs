//! Why a pod is where it is, or nowhere: the verdicts of its last attempt, kept for a while, over gRPC.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use balsa_process::lock::Mutex;
use balsa_process::steps::{Stage, Step};
use balsa_proto::scheduler as wire;
use tonic::Status;

use crate::cycle::{Choice, Diagnosis, Outcome, Rejected};
use crate::framework::Profile;
use crate::model::{PodInfo, Snapshot};
use crate::queue::Queued;
use crate::why::{self, Finding};

/// So many pods are remembered.
const PODS: usize = 2000;
/// So many nodes are looked at for a pod that fits nowhere.
const NODES: usize = 100;
/// So many verdicts are reported of an attempt.
const VERDICTS: usize = 20;
/// So many nodes are remembered of a pod that has one: the best.
const BEST: usize = 10;

/// A node with the sum of its scores, and its share of those of each plugin.
struct Scored {
    node: Arc<str>,
    score: i64,
    of_plugins: Vec<i64>,
}

/// Where a pod went, as short as can be: this is kept for every pod that is scheduled.
struct Placed {
    node: Arc<str>,
    plugins: Vec<&'static str>,
    best: Vec<Scored>,
    rejected: Vec<Rejected>,
    at_ms: i64,
    attempts: u32,
    nodes: usize,
}

enum Remembered {
    Placed(Placed),
    Told(Box<wire::ExplainResponse>),
}

#[derive(Default)]
struct Memory {
    pods: BTreeMap<String, (u64, Remembered)>,
    order: VecDeque<(u64, String)>,
    clock: u64,
    leading: bool,
}

/// The last attempts. Clones share them.
#[derive(Clone, Default)]
pub struct Explanations {
    memory: Arc<Mutex<Memory>>,
}

fn rejection(finding: Finding) -> wire::Rejection {
    wire::Rejection {
        plugin: finding.plugin.to_owned(),
        reason: finding.reason,
        detail: finding.detail,
        fix: finding.fix,
    }
}

/// Places of the highest scores, the highest first; of equals those of the first nodes.
fn best(scores: &[(u32, i64)]) -> Vec<usize> {
    let rank = |at: usize| scores.get(at).map(|(slot, score)| (std::cmp::Reverse(*score), *slot));
    let mut best: Vec<usize> = Vec::with_capacity(BEST + 1);
    for at in 0..scores.len() {
        if best.len() < BEST || best.last().is_some_and(|last| rank(at) < rank(*last)) {
            best.insert(best.partition_point(|other| rank(*other) < rank(at)), at);
            best.truncate(BEST);
        }
    }
    best
}

impl Placed {
    fn new(choice: &Choice, snapshot: &Snapshot) -> Self {
        let scored = |at: usize| {
            let (slot, score) = choice.scores.get(at)?;
            let of_plugins = choice.by_plugin.iter().map(|(_, scores)| scores.get(at).copied().unwrap_or(0));
            Some(Scored { node: snapshot.at(*slot)?.name.clone(), score: *score, of_plugins: of_plugins.collect() })
        };
        Self {
            node: choice.node.clone(),
            plugins: choice.by_plugin.iter().map(|(plugin, _)| *plugin).collect(),
            best: best(&choice.scores).into_iter().filter_map(scored).collect(),
            rejected: choice.rejected.clone(),
            at_ms: 0,
            attempts: 0,
            nodes: snapshot.len(),
        }
    }

    fn told(&self) -> wire::ExplainResponse {
        let scored = self.best.iter().map(|scored| wire::NodeVerdict {
            node: scored.node.to_string(),
            rejections: Vec::new(),
            score: scored.score,
            plugin_scores: self
                .plugins
                .iter()
                .zip(&scored.of_plugins)
                .map(|(plugin, score)| wire::PluginScore { plugin: (*plugin).to_owned(), score: *score })
                .collect(),
        });
        let rejected = self.rejected.iter().map(|rejected| wire::NodeVerdict {
            node: rejected.node.to_string(),
            rejections: rejected
                .refusal
                .reasons
                .iter()
                .map(|reason| wire::Rejection {
                    plugin: rejected.plugin.to_owned(),
                    reason: reason.to_string(),
                    ..wire::Rejection::default()
                })
                .collect(),
            ..wire::NodeVerdict::default()
        });
        wire::ExplainResponse {
            node: self.node.to_string(),
            nodes: scored.chain(rejected).collect(),
            attempted_at_ms: self.at_ms,
            attempts: self.attempts,
            total_nodes: u32::try_from(self.nodes).unwrap_or(u32::MAX),
            ..wire::ExplainResponse::default()
        }
    }
}

fn unschedulable(
    pod: &PodInfo,
    diagnosis: &Diagnosis,
    snapshot: &mut Snapshot,
    profile: &Profile,
) -> wire::ExplainResponse {
    let obstacles = why::obstacles(pod, diagnosis, snapshot, profile, NODES);
    let fixes = why::smallest(&obstacles, diagnosis.nodes);
    let nodes = obstacles.into_iter().map(|obstacles| wire::NodeVerdict {
        node: obstacles.node.to_string(),
        rejections: obstacles.findings.into_iter().map(rejection).collect(),
        ..wire::NodeVerdict::default()
    });
    wire::ExplainResponse { nodes: nodes.collect(), message: diagnosis.message(), fixes, ..Default::default() }
}

impl Explanations {
    /// Whether this copy schedules at all.
    pub fn leading(&self, leading: bool) {
        let mut memory = self.memory.lock();
        *memory = Memory { leading, ..Memory::default() };
    }

    /// Remembers an attempt, made at `at_ms` (Unix time).
    pub fn attempt(&self, queued: &Queued, outcome: &Outcome, snapshot: &mut Snapshot, profile: &Profile, at_ms: i64) {
        let pod = &queued.pod;
        let remembered = match outcome {
            Outcome::Node(choice) => {
                Remembered::Placed(Placed { at_ms, attempts: queued.attempts, ..Placed::new(choice, snapshot) })
            }
            Outcome::Unschedulable(diagnosis) => {
                let mut response = unschedulable(pod, diagnosis, snapshot, profile);
                response.attempted_at_ms = at_ms;
                response.attempts = queued.attempts;
                response.total_nodes = u32::try_from(snapshot.len()).unwrap_or(u32::MAX);
                Remembered::Told(Box::new(response))
            }
        };
        self.remember(pod, remembered);
    }

    /// The pod was promised a node, whose pods have to end first.
    pub fn promised(&self, pod: &PodInfo, node: &str) {
        if let Some((_, Remembered::Told(response))) = self.memory.lock().pods.get_mut(&pod.key()) {
            node.clone_into(&mut response.nominated_node);
        }
    }

    /// The pod is held back before the queue.
    pub fn held(&self, pod: &PodInfo) {
        let gates: Vec<String> =
            pod.spec().and_then(|spec| spec.scheduling_gates.as_ref()).into_iter().flatten().map(|gate| gate.name.clone()).collect();
        let response = wire::ExplainResponse {
            message: "Scheduling is blocked due to non-empty scheduling gates".to_owned(),
            fixes: vec![format!(
                "wait for the responsible controller to remove this from the pod's spec.schedulingGates: {}",
                gates.join(", ")
            )],
            ..wire::ExplainResponse::default()
        };
        self.remember(pod, Remembered::Told(Box::new(response)));
    }

    /// The pod is gone.
    pub fn forget(&self, pod: &PodInfo) {
        self.memory.lock().pods.remove(&pod.key());
    }

    /// The last attempt as a step for the observer.
    pub fn step(&self, pod: &PodInfo) -> Step {
        let memory = self.memory.lock();
        let told = match memory.pods.get(&pod.key()) {
            Some((_, Remembered::Told(response))) => (**response).clone(),
            Some((_, Remembered::Placed(placed))) => placed.told(),
            None => wire::ExplainResponse::default(),
        };
        let verdict = |node: &wire::NodeVerdict| {
            let said = |one: &wire::Rejection| if one.detail.is_empty() { one.reason.clone() } else { one.detail.clone() };
            let reasons: Vec<String> = node.rejections.iter().map(said).collect();
            if reasons.is_empty() { format!("{}: score {}", node.node, node.score) } else { format!("{}: {}", node.node, reasons.join("; ")) }
        };
        let message = if told.node.is_empty() { told.message.clone() } else { format!("chose {}", told.node) };
        Step {
            object: format!("pods/{}", pod.key()),
            uid: pod.uid.to_string(),
            failed: told.node.is_empty(),
            message,
            details: told.nodes.iter().take(VERDICTS).map(verdict).collect(),
            ..Step::new(Stage::Schedule)
        }
    }

    fn remember(&self, pod: &PodInfo, remembered: Remembered) {
        let mut memory = self.memory.lock();
        memory.clock += 1;
        let clock = memory.clock;
        let key = pod.key();
        memory.pods.insert(key.clone(), (clock, remembered));
        memory.order.push_back((clock, key));
        while memory.pods.len() > PODS || memory.order.len() > 2 * PODS {
            let Some((mark, key)) = memory.order.pop_front() else { break };
            if memory.pods.get(&key).is_some_and(|(last, _)| *last == mark) {
                memory.pods.remove(&key);
            }
        }
    }
}

impl Explanations {
    /// The answer to `Explain`.
    pub fn of(&self, request: &wire::ExplainRequest) -> Result<wire::ExplainResponse, Status> {
        let memory = self.memory.lock();
        if !memory.leading {
            return Err(Status::failed_precondition(
                "this copy of the scheduler does not lead: ask the holder of the Lease kube-system/kube-scheduler",
            ));
        }
        let key = format!("{}/{}", request.namespace, request.pod);
        match memory.pods.get(&key) {
            Some((_, Remembered::Told(response))) => Ok((**response).clone()),
            Some((_, Remembered::Placed(placed))) => Ok(placed.told()),
            None => Err(Status::not_found(format!(
                "no attempt to schedule pod {key} is remembered: it was not tried since this copy leads, or long ago"
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{BEST, best};

    #[test]
    fn the_highest_scores_in_order() {
        assert_eq!(best(&[(3, 5), (0, 9), (1, 5), (2, 7)]), [1, 3, 2, 0]);
        let many: Vec<(u32, i64)> = (0..100).map(|slot| (slot, i64::from(slot * 37 % 100))).collect();
        let found: Vec<i64> = best(&many).into_iter().map(|at| many[at].1).collect();
        assert_eq!(found, (90..100).rev().collect::<Vec<i64>>());
        assert_eq!(found.len(), BEST);
    }
}
