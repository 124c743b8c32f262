//! What stands between a pod and each node, with numbers and names, and the smallest change that would make it fit.
//!
//! Pure. The reasons are those of the filters; what each means and what helps against it, in words for somebody who is new to
//! Kubernetes, is in the files beside this one (`remedy.rs` knows which).

mod company;
mod remedy;
mod resources;
mod spreading;
#[cfg(test)]
mod tests;
mod volumes;
mod words;

use std::collections::BTreeSet;
use std::sync::Arc;

use self::remedy::Case;
use crate::cycle::{self, Diagnosis};
use crate::framework::{Profile, Refusal};
use crate::model::{NodeInfo, PodInfo, Snapshot};

/// One thing that stands in the way.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Finding {
    /// Who says so.
    pub plugin: &'static str,
    /// Kubernetes' phrase.
    pub reason: String,
    /// The numbers and names behind it.
    pub detail: String,
    /// What would help; empty where nothing would.
    pub fix: String,
    /// How much that is to ask for: 1 for a word in a manifest, 9 for what somebody has to build.
    pub effort: u32,
    /// Of what the pod asks for, the share that is missing, in thousandths: of two equal efforts the smaller is less.
    pub missing: u32,
}

/// What a finding says in words.
#[derive(Debug, Default)]
struct Said {
    detail: String,
    fix: String,
    effort: u32,
    missing: u32,
}

/// What is the matter, what would help, and how much that is to ask for.
fn said(detail: impl Into<String>, fix: impl Into<String>, effort: u32) -> Said {
    Said { detail: detail.into(), fix: fix.into(), effort, missing: 0 }
}

/// What is the matter where nothing would help.
fn hopeless(detail: impl Into<String>) -> Said {
    said(detail, "", 9)
}

/// Whether a refusal gives one of [`crate::plugins::reasons`].
fn gives(refusal: &Refusal, reason: &str) -> bool {
    refusal.reasons.iter().any(|given| given == reason)
}

impl Said {
    fn by(self, plugin: &'static str, reason: &str) -> Finding {
        let Self { detail, fix, effort, missing } = self;
        Finding { plugin, reason: reason.to_owned(), detail, fix, effort, missing }
    }
}

/// What stands in the way on one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Obstacles {
    /// The node; `*` for every node.
    pub node: Arc<str>,
    /// All of it.
    pub findings: Vec<Finding>,
}

/// Everything that stands in the way of a pod that fits nowhere, on the first `limit` nodes.
pub fn obstacles(
    pod: &PodInfo,
    diagnosis: &Diagnosis,
    snapshot: &mut Snapshot,
    profile: &Profile,
    limit: usize,
) -> Vec<Obstacles> {
    let (everywhere, verdicts) = cycle::verdicts(pod, snapshot, profile, limit);
    let case = Case::new(pod, snapshot);
    let mut findings = Vec::new();
    let mut volumes = false;
    for (plugin, refusal) in &everywhere {
        // Several plugins look at the same claims; the first says it best.
        let about_volumes = plugin.starts_with("Volume");
        if !(about_volumes && volumes) {
            findings.push(remedy::of_all(&case, plugin, refusal));
        }
        volumes |= about_volumes;
    }
    let nothing_everywhere = findings.is_empty();
    let mut all = Vec::new();
    if !nothing_everywhere {
        all.push(Obstacles { node: "*".into(), findings });
    }
    for (name, refusals) in verdicts {
        let Some(node) = snapshot.node(&name) else { continue };
        let findings = refusals.iter().flat_map(|(plugin, refusal)| remedy::on_node(&case, node, plugin, refusal));
        let mut findings: Vec<Finding> = findings.collect();
        if findings.is_empty() && nothing_everywhere && diagnosis.always.is_none() {
            findings.extend(promised(pod, node, snapshot));
        }
        all.push(Obstacles { node: name, findings });
    }
    all
}

/// Nothing is wrong with the node but that others were promised it.
fn promised(pod: &PodInfo, node: &NodeInfo, snapshot: &Snapshot) -> Option<Finding> {
    let others: Vec<String> = snapshot.promises.before(pod, &node.name).map(|other| other.key()).collect();
    if others.is_empty() {
        return None;
    }
    let others = others.join(", ");
    let said = said(
        format!("what is free on the node is kept for {others}, which came first"),
        format!("make more room on {}: what is free there is kept for {others}", node.name),
        4,
    );
    Some(said.by("DefaultPreemption", "node(s) are promised to pods of the same or higher priority"))
}

/// Everything that would have to be done for the pod to fit on one node.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Way {
    things: usize,
    effort: u32,
    missing: u32,
    text: String,
}

impl Way {
    /// `None` where something cannot be helped, or nothing has to be done.
    fn new<'f>(findings: impl Iterator<Item = &'f Finding>) -> Option<Self> {
        let mut texts: Vec<&str> = Vec::new();
        let (mut effort, mut missing) = (0, 0);
        for finding in findings {
            if finding.fix.is_empty() {
                return None;
            }
            // One thing may help against several.
            if !texts.contains(&finding.fix.as_str()) {
                texts.push(&finding.fix);
                effort += finding.effort;
            }
            missing += finding.missing;
        }
        (!texts.is_empty()).then(|| Self { things: texts.len(), effort, missing, text: texts.join(", and ") })
    }
}

/// The smallest changes that would make the pod fit, the smallest first: each is enough by itself. `nodes`: how many
/// nodes there are.
pub fn smallest(obstacles: &[Obstacles], nodes: usize) -> Vec<String> {
    if nodes == 0 {
        return vec!["add a node: the cluster has none".to_owned()];
    }
    let (everywhere, by_node): (Vec<_>, Vec<_>) = obstacles.iter().partition(|obstacles| &*obstacles.node == "*");
    let first = || everywhere.iter().flat_map(|obstacles| &obstacles.findings);
    let mut ways: Vec<Way> =
        by_node.iter().filter_map(|obstacles| Way::new(first().chain(&obstacles.findings))).collect();
    if ways.is_empty() {
        ways.extend(Way::new(first()));
    }
    ways.sort_unstable();
    let fewest = ways.first().map_or(0, |way| way.things);
    let mut seen = BTreeSet::new();
    // A way that asks for more things than another is no alternative to it.
    let fixes = ways.into_iter().take_while(|way| way.things == fewest).map(|way| way.text);
    let fixes: Vec<String> = fixes.filter(|text| seen.insert(text.clone())).take(3).collect();
    if fixes.is_empty() {
        return vec!["add a node that the pod may use: none of those that are there can be made to fit".to_owned()];
    }
    fixes
}
