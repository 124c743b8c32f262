//! The scheduler's verdicts on each node, from its last attempt for a pod.

use std::collections::BTreeMap;

use balsa_proto::scheduler::{ExplainResponse, NodeVerdict};
use balsa_terminal::{Line, Style, Text};

use super::finding::Rejection;
use crate::upstream;
use crate::words::{listed, message};

/// Reasons that a sentence names.
const REASONS: usize = 3;

fn are_all(nodes: &[&str], total: u32) -> bool {
    nodes == ["*"] || nodes.len() > 1 && nodes.len() == total as usize
}

fn named(nodes: &[&str], total: u32) -> String {
    if are_all(nodes, total) { "every node".to_owned() } else { listed(nodes) }
}

/// Nodes by a key of their rejections. What holds on every node comes first: no other fix helps while it holds.
fn grouped<'a, K: Ord>(
    answer: &'a ExplainResponse,
    key: impl Fn(&'a balsa_proto::scheduler::Rejection) -> K,
) -> Vec<(K, Vec<&'a str>)> {
    let mut groups: BTreeMap<K, Vec<&str>> = BTreeMap::new();
    for verdict in &answer.nodes {
        for rejection in &verdict.rejections {
            let nodes = groups.entry(key(rejection)).or_default();
            nodes.extend((nodes.last() != Some(&&*verdict.node)).then_some(&*verdict.node));
        }
    }
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_cached_key(|(_, nodes)| (!are_all(nodes, answer.total_nodes), nodes.clone()));
    groups
}

/// One row for each reason. The detail is more specific than Kubernetes' standard phrase.
pub fn rejections(answer: &ExplainResponse) -> Vec<Rejection> {
    let mut rows: Vec<Rejection> = Vec::new();
    for ((reason, plugin), nodes) in
        grouped(answer, |one| (if one.detail.is_empty() { &one.reason } else { &one.detail }, &one.plugin))
    {
        let nodes = named(&nodes, answer.total_nodes);
        match rows.last_mut().filter(|row| row.nodes == nodes && row.reason == *reason) {
            // Two rules for one reason, as a cordoned node's.
            Some(row) => row.plugin = format!("{}, {plugin}", row.plugin),
            None => rows.push(Rejection { nodes, reason: reason.clone(), plugin: plugin.clone() }),
        }
    }
    rows
}

/// `Insufficient cpu on every node (the pod requests 100 CPU; the whole node has 2)`; empty without verdicts.
pub fn summary(answer: &ExplainResponse) -> String {
    let mut groups = grouped(answer, |one| &one.reason);
    let everywhere = groups.iter().filter(|(_, nodes)| are_all(nodes, answer.total_nodes)).count();
    groups.truncate(if everywhere > 0 { everywhere.min(REASONS) } else { REASONS });
    let clause = |(reason, nodes): &(&String, Vec<&str>)| {
        let all = answer.nodes.iter().flat_map(|verdict| verdict.rejections.iter().map(move |one| (&verdict.node, one)));
        let details: Vec<_> =
            all.filter(|(_, one)| one.reason == **reason && !one.detail.is_empty() && one.detail != one.reason).collect();
        let detail = match details.first() {
            Some((node, first)) if details.iter().any(|(other, one)| other != node && one.detail != first.detail) => {
                format!(" (on {node}: {})", message(&first.detail))
            }
            Some((_, first)) => format!(" ({})", message(&first.detail)),
            None => String::new(),
        };
        let names = listed(nodes);
        let some = (!are_all(nodes, answer.total_nodes)).then_some((names.as_str(), nodes.len()));
        format!("{}{detail}", if nodes == &["*"] { message(reason) } else { upstream::rejection(&message(reason), some) })
    };
    groups.iter().map(clause).collect::<Vec<_>>().join("; ")
}

/// The table of rejections.
pub fn rows(rejections: &[Rejection]) -> Text {
    /// Rows that are shown; the rest is counted.
    const ROWS: usize = 20;
    if rejections.is_empty() {
        return Text::default();
    }
    let row = |row: &Rejection| [Line::from(&row.nodes), Line::from(&row.reason), Style::Dim.of(&row.plugin)];
    let mut text = Text::table(["NODE", "REASON", "PLUGIN"], rejections.iter().take(ROWS).map(row), 2);
    if rejections.len() > ROWS {
        text.push(format!("… and {} more rows", rejections.len() - ROWS));
    }
    text
}

/// Why a pod got its node.
pub fn scores(answer: &ExplainResponse) -> Text {
    let row = |verdict: &NodeVerdict| {
        let parts =
            verdict.plugin_scores.iter().filter(|part| part.score != 0).map(|part| format!("{} {}", part.plugin, part.score));
        [verdict.node.clone(), verdict.score.to_string(), parts.collect::<Vec<_>>().join(", ")].map(Line::from)
    };
    let feasible = answer.nodes.iter().filter(|verdict| verdict.rejections.is_empty()).map(row);
    let mut text = Text::from(Line::from(format!("The scheduler chose {}. Feasible nodes by score:", answer.node)));
    text.append(Text::table(["NODE", "SCORE", "PLUGIN SCORES"], feasible, 2));
    text.paragraph(rows(&rejections(answer)));
    text
}
