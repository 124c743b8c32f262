//! One scheduling cycle: which node a pod goes to, or why none will do. Pure: the snapshot is as before afterwards.

mod known;
mod message;
mod search;

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

pub use self::known::Known;
use self::known::{Kind, Rejection};
pub(crate) use self::message::summary;
pub use self::message::{Answers, Diagnosis, Rejected};
use self::search::{Found, Search};
use crate::framework::{Filter, PostFiltered, PreFiltered, Preemption, Profile, Refusal, Trial, Verdict};
use crate::model::{Crowd, NodeInfo, PodInfo, Snapshot};

/// So many nodes that did not pass are named where another did.
const NAMED: usize = 10;
/// Below so many nodes all of them are looked at.
const FEW_NODES: usize = 100;

/// What makes two cycles on the same snapshot differ: so that large clusters are used evenly.
#[derive(Debug, Clone, Copy, Default)]
pub struct Turn {
    /// Where in the list of nodes the search starts.
    pub start: usize,
    /// Chooses among equally good nodes.
    pub tie: u64,
}

impl Turn {
    /// The turn after this one, where the search ended at `start`: the same start gives the same row of turns.
    pub fn next(self, start: usize) -> Self {
        Self { start, tie: self.tie.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407) }
    }
}

/// The result of a cycle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// A node was found.
    Node(Choice),
    /// None will do.
    Unschedulable(Diagnosis),
}

/// Where a pod goes, and the runners-up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    /// The node.
    pub node: Arc<str>,
    /// Every node that passed the filters, by number, with the sum of its weighted scores.
    pub scores: Vec<(u32, i64)>,
    /// The weighted scores of each plugin that had a preference, in the order of `scores`.
    pub by_plugin: Vec<(&'static str, Vec<i64>)>,
    /// The first few of the nodes that were looked at and did not pass.
    pub rejected: Vec<Rejected>,
    /// Where the next search may start.
    pub next_start: usize,
}

/// How many suitable nodes are enough of `nodes`, when so many of 100 are wanted: all of up to 100; with a wish of 0, a
/// share that shrinks from 50 % to 5 %, at least 100.
fn enough(nodes: usize, percentage: usize) -> usize {
    if nodes < FEW_NODES {
        return nodes;
    }
    let percentage = if percentage == 0 { 50usize.saturating_sub(nodes / 125).max(5) } else { percentage.min(100) };
    (nodes * percentage / 100).max(FEW_NODES)
}

type Checks<'s> = Vec<(&'static str, Box<dyn Filter + 's>)>;

/// What has to be checked for a pod.
struct Prepared<'s> {
    checks: Checks<'s>,
    /// So many of the first checks look at pod and node alone.
    local: usize,
    /// Only these nodes come into question, because of these plugins.
    only: Option<(BTreeSet<String>, Vec<&'static str>)>,
}

fn prepare<'s>(
    pod: &'s PodInfo,
    snapshot: &'s Snapshot,
    profile: &'s Profile,
) -> Result<Prepared<'s>, (&'static str, Refusal)> {
    let mut prepared = Prepared { checks: Vec::with_capacity(profile.filters.len()), local: 0, only: None };
    let mut local = true;
    for plugin in &profile.filters {
        // By the plugins' places, not by who has something to say: the same for all pods of a kind.
        local &= plugin.is_local();
        match plugin.pre_filter(pod, snapshot) {
            PreFiltered::Skip => continue,
            PreFiltered::Reject(refusal) => return Err((plugin.name(), refusal)),
            PreFiltered::Check(check) => prepared.checks.push((plugin.name(), check)),
            PreFiltered::Only(names, check) => {
                prepared.checks.push((plugin.name(), check));
                prepared.only = Some(match prepared.only.take() {
                    None => (names, vec![plugin.name()]),
                    Some((known, mut plugins)) => {
                        plugins.push(plugin.name());
                        (known.intersection(&names).cloned().collect(), plugins)
                    }
                });
            }
        }
        prepared.local += usize::from(local);
    }
    Ok(prepared)
}

fn check(checks: &[(&'static str, Box<dyn Filter + '_>)], node: &NodeInfo) -> Result<(), (&'static str, Refusal)> {
    for (plugin, check) in checks {
        check.filter(node).map_err(|refusal| (*plugin, refusal))?;
    }
    Ok(())
}

/// Whether the node passes all filters as the snapshot is, and who says no.
fn check_one(pod: &PodInfo, node: &str, snapshot: &Snapshot, profile: &Profile) -> Result<(), (&'static str, Refusal)> {
    let prepared = prepare(pod, snapshot, profile)?;
    let Some(node) = snapshot.node(node) else {
        return Err(("", Refusal::unresolvable("node(s) are not known any more")));
    };
    if let Some((names, plugins)) = &prepared.only
        && !names.contains(&*node.name)
    {
        return Err((plugins.first().copied().unwrap_or_default(), outside(plugins)));
    }
    check(&prepared.checks, node)
}

fn outside(plugins: &[&str]) -> Refusal {
    Refusal::unresolvable(format!("node(s) didn't satisfy plugin(s) [{}]", plugins.join(" ")))
}

/// Whether the pod fits on a node, both with and without those to whom the node was promised before it.
fn check_with_promised(
    pod: &PodInfo,
    node: &str,
    snapshot: &mut Snapshot,
    profile: &Profile,
) -> Result<(), (&'static str, Refusal)> {
    let promised: Vec<Arc<PodInfo>> = snapshot.promises.before(pod, node).cloned().collect();
    for other in &promised {
        snapshot.assign(node, other.clone());
    }
    let crowded = check_one(pod, node, snapshot, profile);
    for other in &promised {
        snapshot.unassign(&other.uid);
    }
    if promised.is_empty() || crowded.is_err() {
        return crowded;
    }
    // What needs company must not count on those who are not there yet.
    check_one(pod, node, snapshot, profile)
}

/// Whether the pod fits on this node, with room left for those to whom the node was promised before it.
pub fn fits(pod: &PodInfo, node: &str, snapshot: &mut Snapshot, profile: &Profile) -> Verdict {
    check_with_promised(pod, node, snapshot, profile).map_err(|(_, refusal)| refusal)
}

/// What filters say, each with its name.
pub type Refusals = Vec<(&'static str, Refusal)>;

/// What every filter says about every node (of the first `limit`), not only the first that says no; and before that,
/// what they say of all nodes at once.
pub fn verdicts(
    pod: &PodInfo,
    snapshot: &mut Snapshot,
    profile: &Profile,
    limit: usize,
) -> (Refusals, Vec<(Arc<str>, Refusals)>) {
    snapshot.settle();
    let snapshot = &*snapshot;
    let mut all = Vec::new();
    let prepared: Vec<_> = profile.filters.iter().map(|plugin| (plugin.name(), plugin.pre_filter(pod, snapshot))).collect();
    let everywhere = prepared.iter().filter_map(|(plugin, prepared)| match prepared {
        PreFiltered::Reject(refusal) => Some((*plugin, refusal.clone())),
        PreFiltered::Skip | PreFiltered::Check(_) | PreFiltered::Only(..) => None,
    });
    let everywhere = everywhere.collect();
    for (_, node) in snapshot.in_order().take(limit) {
        let mut refusals = Vec::new();
        for (plugin, prepared) in &prepared {
            let verdict = match prepared {
                PreFiltered::Skip | PreFiltered::Reject(_) => Ok(()),
                PreFiltered::Check(check) | PreFiltered::Only(_, check) => check.filter(node),
            };
            refusals.extend(verdict.err().map(|refusal| (*plugin, refusal)));
        }
        all.push((node.name.clone(), refusals));
    }
    (everywhere, all)
}

/// Whether it matters to one of them where the other is, beyond what both need of a node.
fn is_touched(pod: &PodInfo, other: &PodInfo, snapshot: &Snapshot) -> bool {
    let takes = |crowd: &Arc<Crowd>, pod: &PodInfo| crowd.takes(pod, snapshot.namespace(&pod.namespace));
    let near = pod.neighbours.company.iter().chain(pod.neighbours.anti_affinity.iter().map(|term| &term.crowd));
    let mut own = near.chain(pod.wants.spread.iter().map(|constraint| &constraint.crowd));
    own.any(|crowd| takes(crowd, other))
        || other.neighbours.anti_affinity.iter().any(|term| takes(&term.crowd, pod))
        || (!pod.claims.is_empty() && !other.claims.is_empty())
}

type Tried = HashMap<Arc<str>, Result<(), Rejection>>;

/// Nodes that were promised to others who matter to the pod beyond the node itself: tried out with them there.
fn try_out(pod: &PodInfo, snapshot: &mut Snapshot, profile: &Profile) -> Tried {
    let looks_around =
        !(pod.neighbours.affinity.is_empty() && pod.neighbours.anti_affinity.is_empty() && pod.wants.spread.is_empty() && pod.claims.is_empty());
    if !looks_around && !snapshot.promises.are_shy() {
        return Tried::new();
    }
    let touched = |node: &&Arc<str>| snapshot.promises.before(pod, node).any(|other| is_touched(pod, other, snapshot));
    let nodes: Vec<Arc<str>> = snapshot.promises.nodes().filter(touched).cloned().collect();
    let verdict = |node: Arc<str>| {
        let verdict = check_with_promised(pod, &node, snapshot, profile);
        (node, verdict.map_err(|(plugin, refusal)| (plugin, Arc::new(refusal))))
    };
    nodes.into_iter().map(verdict).collect()
}

/// Finds the node for `pod`; where there is none, says why.
pub fn schedule(pod: &PodInfo, snapshot: &mut Snapshot, profile: &Profile, turn: Turn) -> Outcome {
    snapshot.settle();
    let total = snapshot.len();
    let diagnosis = Diagnosis { nodes: total, ..Diagnosis::default() };
    if total == 0 {
        return Outcome::Unschedulable(diagnosis);
    }
    let start = turn.start % total;
    // The promise is kept where it can be.
    if let Some(node) = snapshot.promises.of(&pod.uid).cloned()
        && snapshot.node(&node).is_some()
        && check_with_promised(pod, &node, snapshot, profile).is_ok()
    {
        let scores = snapshot.node(&node).map(|node| (node.slot, 0)).into_iter().collect();
        let choice = Choice { node, scores, by_plugin: Vec::new(), rejected: Vec::new(), next_start: start };
        return Outcome::Node(choice);
    }
    let tried = try_out(pod, snapshot, profile);
    // Taken out while the rest of the snapshot is only read.
    let mut known = std::mem::take(&mut snapshot.verdicts);
    let outcome = choose(pod, (&*snapshot, &tried, &mut known), profile, Turn { start, ..turn }, diagnosis);
    snapshot.verdicts = known;
    outcome
}

fn choose(
    pod: &PodInfo,
    (snapshot, tried, known): (&Snapshot, &Tried, &mut Known),
    profile: &Profile,
    turn: Turn,
    mut diagnosis: Diagnosis,
) -> Outcome {
    let prepared = match prepare(pod, snapshot, profile) {
        Ok(prepared) => prepared,
        Err((plugin, refusal)) => {
            diagnosis.reject_all(plugin, refusal);
            return Outcome::Unschedulable(diagnosis);
        }
    };
    let candidates = prepared.only.as_ref().map_or(snapshot.len(), |(names, _)| names.len());
    let wanted = if profile.scores.is_empty() { 1 } else { enough(candidates, profile.percentage_of_nodes_to_score) };
    // Where nodes are named one by one, as for DaemonSets, the next pod will name another.
    let mut kind = match prepared.only {
        None => Some(known.of(pod, profile.id, snapshot.slots())),
        Some(_) => None,
    };
    let mut search = Search { pod, snapshot, prepared: &prepared, tried, kind: kind.as_deref_mut(), wanted };
    let found = search.run(turn.start);
    let (scores, by_plugin) = score(pod, snapshot, profile, &found, kind);
    let Some(node) = pick(&scores, turn.tie).and_then(|slot| snapshot.at(slot)) else {
        diagnosis.plugins = found.answers.plugins();
        diagnosis.answers = found.answers;
        if let Some((_, plugins)) = &prepared.only {
            diagnosis.elsewhere(plugins, outside(plugins));
        }
        return Outcome::Unschedulable(diagnosis);
    };
    let rejected = found.answers.rejected(snapshot).take(NAMED).collect();
    let next_start = (turn.start + found.looked_at) % snapshot.len();
    Outcome::Node(Choice { node: node.name.clone(), scores, by_plugin, rejected, next_start })
}

type Totals = Vec<(u32, i64)>;

fn score(
    pod: &PodInfo,
    snapshot: &Snapshot,
    profile: &Profile,
    found: &Found<'_>,
    mut kind: Option<&mut Kind>,
) -> (Totals, Vec<(&'static str, Vec<i64>)>) {
    let mut totals: Totals = found.slots.iter().map(|slot| (*slot, 0)).collect();
    let mut by_plugin = Vec::new();
    if found.feasible.len() <= 1 {
        return (totals, by_plugin);
    }
    let mut local = 0;
    for (plugin, weight) in &profile.scores {
        // By the plugins' places, as for filters.
        let place = if plugin.is_local() { local } else { known::SCORES };
        local += usize::from(plugin.is_local());
        let Some(score) = plugin.pre_score(pod, snapshot, &found.feasible) else { continue };
        let nodes = found.slots.iter().zip(&found.feasible);
        let mut scores: Vec<i64> = match &mut kind {
            Some(kind) if place < known::SCORES => {
                nodes.map(|(slot, node)| kind.score(*slot, place, || score.score(node))).collect()
            }
            _ => nodes.map(|(_, node)| score.score(node)).collect(),
        };
        if let Some(extensions) = score.extensions() {
            extensions.normalize_score(&mut scores);
        }
        for ((_, total), score) in totals.iter_mut().zip(&mut scores) {
            *score *= weight;
            *total += *score;
        }
        by_plugin.push((plugin.name(), scores));
    }
    (totals, by_plugin)
}

/// One of the best.
fn pick(scores: &[(u32, i64)], tie: u64) -> Option<u32> {
    let best = scores.iter().map(|(_, score)| *score).max()?;
    let count = scores.iter().filter(|(_, score)| *score == best).count().max(1);
    let chosen = usize::try_from((tie >> 33) % count as u64).unwrap_or(0);
    scores.iter().filter(|(_, score)| *score == best).nth(chosen).map(|(slot, _)| *slot)
}

/// For a pod that fits nowhere: whether room can be made for it. What came of it is added to the diagnosis. `Err`:
/// no; with `true` where what was promised to the pod before is void.
pub fn make_room(
    pod: &Arc<PodInfo>,
    diagnosis: &mut Diagnosis,
    snapshot: &mut Snapshot,
    profile: &Profile,
) -> Result<Preemption, bool> {
    if diagnosis.nodes == 0 {
        return Err(true);
    }
    let mut void = profile.post_filters.is_empty();
    for plugin in &profile.post_filters {
        match plugin.post_filter(pod, diagnosis, Trial::new(snapshot, profile)) {
            PostFiltered::Preempt(preemption) => {
                let node = &preemption.node;
                let victims = preemption.victims.len();
                diagnosis.post_filter =
                    format!("preemption: found a potential placement for pod on node {node}, preempting {victims} victims");
                return Ok(preemption);
            }
            PostFiltered::Hopeless(why) => {
                diagnosis.post_filter = why;
                void = true;
            }
            PostFiltered::Wait(why) => diagnosis.post_filter = why,
        }
    }
    Err(void)
}

#[cfg(test)]
mod tests {
    use super::enough;

    #[test]
    fn the_share_of_nodes_that_is_looked_at_shrinks() {
        for (nodes, expected) in [(1, 1), (99, 99), (100, 100), (150, 100), (500, 230), (5000, 500), (10_000, 500)] {
            assert_eq!(enough(nodes, 0), expected, "{nodes} nodes");
        }
        assert_eq!((enough(1000, 100), enough(1000, 30), enough(1000, 1)), (1000, 300, 100));
    }
}
