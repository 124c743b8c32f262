//! Why a pod fits no node, or got the node that it has: the verdicts of the scheduler's last attempt.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use balsa_api::cursor::text;
use balsa_proto::scheduler::{ExplainResponse, NodeVerdict};
use serde_json::Value;

use crate::json::{condition, is_terminating};
use crate::terminal::table;

/// Rows that are shown; the rest is counted.
const ROWS: usize = 20;

/// Whether the pod waits for a scheduler that is not Balsa's. Balsa's also serves profiles with other names, and sets the condition.
pub fn waits_for_other_scheduler(pod: &Value) -> bool {
    condition(pod, "PodScheduled").is_null() && !matches!(text(pod, "spec.schedulerName"), "" | "default-scheduler")
}

/// The first line of every answer.
pub fn headline(pod: &Value) -> String {
    let name = format!("{}/{}", text(pod, "metadata.namespace"), text(pod, "metadata.name"));
    let phase = text(pod, "status.phase");
    let node = text(pod, "spec.nodeName");
    let scheduler = text(pod, "spec.schedulerName");
    if is_terminating(pod) {
        return format!("{name} is being deleted.");
    }
    if !node.is_empty() {
        return format!("{name} is on {node}, {phase}.");
    }
    if !matches!(scheduler, "" | "default-scheduler") {
        return format!(
            "{name} is {phase} and waits for the scheduler \"{scheduler}\" (spec.schedulerName). \
             If no such scheduler runs, recreate the pod without that field."
        );
    }
    format!("{name} is {phase}: not scheduled yet.")
}

/// The answer from the pod's own condition, for a past state that no scheduler remembers.
pub fn from_condition(pod: &Value) -> String {
    let message = text(condition(pod, "PodScheduled"), "message");
    if message.is_empty() { format!("{}\n", headline(pod)) } else { format!("{}\nScheduler message: {message}\n", headline(pod)) }
}

fn ago(milliseconds: i64) -> String {
    match milliseconds / 1000 {
        ..=1 => "just now".to_owned(),
        seconds @ 2..=119 => format!("{seconds} s ago"),
        seconds => format!("{} min ago", seconds / 60),
    }
}

/// The answer as text. `now_ms`: Unix time.
pub fn render(pod: &Value, answer: &ExplainResponse, now_ms: i64) -> String {
    let mut out = format!("{}\n", headline(pod));
    let waits = text(pod, "spec.nodeName").is_empty();
    if waits && !answer.message.is_empty() {
        writeln!(out, "Scheduler message: {}", answer.message).ok();
    }
    if answer.attempted_at_ms > 0 {
        let times = match answer.attempts {
            0 | 1 => "tried once".to_owned(),
            times => format!("tried {times} times"),
        };
        writeln!(out, "Scheduling was {times}, last {}.", ago(now_ms - answer.attempted_at_ms)).ok();
    }
    if waits && !answer.nominated_node.is_empty() {
        writeln!(
            out,
            "\nPreemption is in progress on {}: it is scheduled once lower-priority pods have terminated.",
            answer.nominated_node
        )
        .ok();
        return out;
    }
    if answer.node.is_empty() {
        obstacles(&mut out, answer);
    } else {
        scores(&mut out, answer);
    }
    if waits && !answer.fixes.is_empty() {
        let one = answer.fixes.len() == 1;
        writeln!(out, "\n{}", if one { "Suggested fix:" } else { "Suggested fixes (any one is enough), smallest first:" }).ok();
        for fix in &answer.fixes {
            writeln!(out, "  - {fix}").ok();
        }
    }
    out
}

/// Nodes, plugin and reason; nodes with the same reason share a row.
fn grouped(nodes: &[NodeVerdict]) -> Vec<(Vec<&str>, String, String)> {
    let mut order: Vec<(String, String)> = Vec::new();
    let mut names: BTreeMap<(String, String), Vec<&str>> = BTreeMap::new();
    for verdict in nodes {
        for rejection in &verdict.rejections {
            // The detail is more specific than Kubernetes' standard phrase.
            let detail = if rejection.detail.is_empty() { rejection.reason.clone() } else { rejection.detail.clone() };
            let key = (rejection.plugin.clone(), detail);
            if !names.contains_key(&key) {
                order.push(key.clone());
            }
            names.entry(key).or_default().push(&verdict.node);
        }
    }
    let mut rows: Vec<(Vec<&str>, String, String)> = Vec::new();
    for (plugin, detail) in order {
        let Some(nodes) = names.remove(&(plugin.clone(), detail.clone())) else { continue };
        match rows.iter_mut().find(|row| row.0 == nodes && row.2 == detail) {
            // Two rules for one reason, as a cordoned node's.
            Some(row) => row.1 = format!("{}, {plugin}", row.1),
            None => rows.push((nodes, plugin, detail)),
        }
    }
    rows
}

fn are_all(nodes: &[&str], total: u32) -> bool {
    nodes == ["*"] || nodes.len() > 1 && nodes.len() == total as usize
}

fn named(nodes: &[&str], total: u32) -> String {
    match nodes {
        all if are_all(all, total) => "every node".to_owned(),
        [one] => (*one).to_owned(),
        [one, two] => format!("{one}, {two}"),
        [one, two, rest @ ..] => format!("{one}, {two} and {} more", rest.len()),
        [] => String::new(),
    }
}

fn obstacles(out: &mut String, answer: &ExplainResponse) {
    let total = answer.total_nodes;
    let mut groups = grouped(&answer.nodes);
    // A reason that holds on every node comes first: no other fix helps while it holds.
    groups.sort_by_key(|(nodes, ..)| !are_all(nodes, total));
    if groups.is_empty() {
        return;
    }
    let hidden = groups.len().saturating_sub(ROWS);
    let mut rows = vec![["NODE", "REASON", "PLUGIN"].map(str::to_owned)];
    rows.extend(groups.into_iter().take(ROWS).map(|(nodes, plugin, detail)| [named(&nodes, total), detail, plugin]));
    write!(out, "\n{}", table(&rows, 2)).ok();
    if hidden > 0 {
        writeln!(out, "… and {hidden} more rows").ok();
    }
    let seen = answer.nodes.iter().filter(|verdict| verdict.node != "*").count();
    if seen < answer.total_nodes as usize && seen > 0 {
        writeln!(out, "({seen} of {} nodes are shown)", answer.total_nodes).ok();
    }
}

fn scores(out: &mut String, answer: &ExplainResponse) {
    let best: Vec<&NodeVerdict> = answer.nodes.iter().filter(|verdict| verdict.rejections.is_empty()).collect();
    writeln!(out, "\nThe scheduler chose {}. Feasible nodes by score:", answer.node).ok();
    let width = best.iter().map(|verdict| verdict.node.len()).max().unwrap_or(0).max("NODE".len());
    writeln!(out, "{:<width$}  {:>6}  PLUGIN SCORES", "NODE", "SCORE").ok();
    for verdict in best {
        let parts = verdict.plugin_scores.iter().filter(|part| part.score != 0);
        let parts: Vec<String> = parts.map(|part| format!("{} {}", part.plugin, part.score)).collect();
        writeln!(out, "{:<width$}  {:>6}  {}", verdict.node, verdict.score, parts.join(", ")).ok();
    }
    obstacles(out, answer);
}

#[cfg(test)]
mod tests {
    use balsa_proto::scheduler::{PluginScore, Rejection};
    use serde_json::json;

    use super::*;

    fn pending() -> Value {
        json!({"metadata": {"namespace": "default", "name": "web"}, "spec": {}, "status": {"phase": "Pending"}})
    }

    fn rejected(node: &str, plugin: &str, detail: &str) -> NodeVerdict {
        let rejection = Rejection { plugin: plugin.to_owned(), detail: detail.to_owned(), ..Rejection::default() };
        NodeVerdict { node: node.to_owned(), rejections: vec![rejection], ..NodeVerdict::default() }
    }

    #[test]
    fn a_pending_pod() {
        let answer = ExplainResponse {
            nodes: vec![
                rejected("node-1", "TaintToleration", "the taint dedicated=db:NoSchedule keeps out pods that do not tolerate it"),
                rejected(
                    "node-2",
                    "NodeResourcesFit",
                    "the pod requests 500m CPU; other pods have requested all but 200m of 4 CPU",
                ),
                rejected("node-3", "TaintToleration", "the taint dedicated=db:NoSchedule keeps out pods that do not tolerate it"),
            ],
            attempted_at_ms: 1_000,
            message: "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) had untolerated taint(s).".to_owned(),
            fixes: vec![
                "free 300m CPU on node-2: delete pods there, or lower their requests".to_owned(),
                "give the pod a toleration for dedicated=db (spec.tolerations)".to_owned(),
            ],
            attempts: 4,
            total_nodes: 3,
            ..ExplainResponse::default()
        };
        let expected = "\
default/web is Pending: not scheduled yet.
Scheduler message: 0/3 nodes are available: 1 Insufficient cpu, 2 node(s) had untolerated taint(s).
Scheduling was tried 4 times, last 12 s ago.

NODE            REASON                                                                      PLUGIN
node-1, node-3  the taint dedicated=db:NoSchedule keeps out pods that do not tolerate it    TaintToleration
node-2          the pod requests 500m CPU; other pods have requested all but 200m of 4 CPU  NodeResourcesFit

Suggested fixes (any one is enough), smallest first:
  - free 300m CPU on node-2: delete pods there, or lower their requests
  - give the pod a toleration for dedicated=db (spec.tolerations)
";
        assert_eq!(render(&pending(), &answer, 13_000), expected);
        let promised = ExplainResponse { nominated_node: "node-2".to_owned(), ..answer };
        let text = render(&pending(), &promised, 13_000);
        assert!(
            text.ends_with("Preemption is in progress on node-2: it is scheduled once lower-priority pods have terminated.\n"),
            "{text}"
        );
    }

    #[test]
    fn what_is_wrong_everywhere_comes_first() {
        let answer = ExplainResponse {
            nodes: vec![
                rejected("a", "TaintToleration", "tainted"),
                rejected("a", "NodeResourcesFit", "too small"),
                rejected("b", "NodeResourcesFit", "too small"),
            ],
            total_nodes: 2,
            ..ExplainResponse::default()
        };
        let text = render(&pending(), &answer, 0);
        let (everywhere, somewhere) = (text.find("every node  too small"), text.find("a           tainted"));
        assert!(everywhere.is_some() && everywhere < somewhere, "{text}");
    }

    #[test]
    fn a_scheduled_pod() {
        let pod =
            json!({"metadata": {"namespace": "d", "name": "p"}, "spec": {"nodeName": "n1"}, "status": {"phase": "Running"}});
        let score = |plugin: &str, score: i64| PluginScore { plugin: plugin.to_owned(), score };
        let chosen = NodeVerdict {
            node: "n1".to_owned(),
            score: 190,
            plugin_scores: vec![score("NodeResourcesFit", 90), score("ImageLocality", 0), score("TaintToleration", 100)],
            ..NodeVerdict::default()
        };
        let answer = ExplainResponse { node: "n1".to_owned(), nodes: vec![chosen], ..ExplainResponse::default() };
        let text = render(&pod, &answer, 0);
        assert!(text.contains("d/p is on n1, Running."), "{text}");
        assert!(text.contains("n1       190  NodeResourcesFit 90, TaintToleration 100"), "{text}");
    }

    #[test]
    fn another_scheduler_and_many_nodes() {
        let mut other = pending();
        other["spec"]["schedulerName"] = json!("mine");
        let expected = "default/web is Pending and waits for the scheduler \"mine\" (spec.schedulerName). \
                        If no such scheduler runs, recreate the pod without that field.";
        assert_eq!(headline(&other), expected);
        assert!(waits_for_other_scheduler(&other) && !waits_for_other_scheduler(&pending()));
        let many: Vec<NodeVerdict> = (0..5).map(|at| rejected(&format!("n{at}"), "P", "x")).collect();
        let answer = ExplainResponse { nodes: many, total_nodes: 9, ..ExplainResponse::default() };
        let text = render(&pending(), &answer, 0);
        assert!(text.contains("n0, n1 and 3 more") && text.contains("(5 of 9 nodes are shown)"), "{text}");
    }
}
