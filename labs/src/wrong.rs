//! Five typical mistakes per lab, each as one edit of the Python solution. They test the grader and serve as exercises.

use anyhow::{Result, ensure};

use crate::catalog::{Lab, Language};

/// Text of the solution, and its replacement. docs/course/teachers.md lists the mistakes in this order.
const EDITS: [[(&str, &str); 5]; 8] = [
    [
        // Trusts a recent heartbeat.
        (r#"return "ask""#, r#"return "yes" if replica.heard_recently else "ask""#),
        // Counts replies without looking at their terms.
        (" if reply.term == replica.term", ""),
        // Lets a follower answer.
        ("    if not replica.leader:\n        return \"no\"\n", ""),
        // Takes silence for agreement.
        ("agree > replica.members // 2", "agree > len(replica.replies)"),
        // Does not count itself.
        ("1 + sum", "sum"),
    ],
    [
        // Gives every holder the same token.
        ("token += 1", "token = 1"),
        // Lets any client release the lock.
        ("request.lock.holder == request.client", r#"request.lock.holder != """#),
        // Resets the token on release.
        (r#"request.lock.holder = """#, r#"request.lock.update(holder="", token=0)"#),
        // Renews without extending the lease.
        ("lock.expires = request.now + request.ttl", "pass"),
        // Accepts each token only once.
        (">= write.highest", "> write.highest"),
    ],
    [
        // Forgets its vote in a restart.
        (r#"role="follower", votes=[]"#, r#"role="follower", voted_for="", votes=[]"#),
        // Counts votes of an earlier term.
        (" and reply.term == node.term", ""),
        // Counts a duplicated vote twice.
        (" and reply.voter not in node.votes", ""),
        // Takes half for a majority.
        ("> reply.members", ">= reply.members"),
        // Keeps its vote in a new term.
        (r#"term=request.term, voted_for="""#, "term=request.term"),
    ],
    [
        // Does not compare the previous entry's term.
        (" or (prev > 0 and log[prev - 1].term != message.prev_term)", ""),
        // Truncates the log on every append.
        (r#""ok": True, "log": log"#, r#""ok": True, "log": log[:prev] + message.entries"#),
        // Replies before syncing.
        (r#""sync": True"#, r#""sync": False"#),
        // Commits an earlier term's entry by counting copies.
        (" and leader.log[index - 1].term == leader.term", ""),
        // Votes for the longer log.
        (
            "(ballot.last_term, ballot.last_index) >= (ballot.my_last_term, ballot.my_last_index)",
            "ballot.last_index >= ballot.my_last_index",
        ),
    ],
    [
        // Resumes at the server's newest revision.
        ("state.cache.revision", "state.server_revision"),
        // Resumes one revision too late.
        ("state.cache.revision", "state.cache.revision + 1"),
        // Takes its position from the newest cached pod.
        ("state.cache.revision", "max(state.cache.pods.values(), default=0)"),
        // Merges a list into the old cache.
        (r#""pods": listed.pods"#, r#""pods": {**listed.cache.pods, **listed.pods}"#),
        // Retries the watch after 410 Gone.
        (r#""list" if state.reason == "gone" else "watch""#, r#""watch""#),
    ],
    [
        // Ignores its own recent bindings.
        (" + view.assumed", ""),
        // Ignores memory.
        (" and memory >= 0", ""),
        // Ignores cordons.
        ("not node.cordoned and ", ""),
        // Treats terminating pods as gone.
        (r#"pod.phase != "finished""#, r#"pod.phase in ("pending", "running")"#),
        // Counts finished pods.
        (r#" and pod.phase != "finished""#, ""),
    ],
    [
        // Adds the finalizer after the pods.
        ("finalizer + changes + status", "changes + finalizer + status"),
        // Removes the finalizer before the pods.
        (r#"deletes + [call("remove_finalizer")]"#, r#"[call("remove_finalizer")] + deletes"#),
        // Writes the status before the work.
        ("finalizer + changes + status", "finalizer + status + changes"),
        // Trusts the status instead of looking at the pods.
        ("finalizer + changes + status", "finalizer + changes + status if status else []"),
        // Numbers new pods by counting the old ones.
        ("in names if name not in app.pods", "in names[len(app.pods):]"),
    ],
    [
        // Treats a timeout as a failure.
        (r#"outcome == "failed""#, r#"outcome != "ok""#),
        // Treats a timeout as a success.
        (r#"outcome == "ok""#, r#"outcome != "failed""#),
        // Expects a read to see concurrent writes.
        ("write.end < read.start", "write.end < read.end"),
        // Takes a slow watcher for a lossy one.
        ("stored[:len(history.watched)]", "stored"),
        // Checks only the last read.
        ("in history.reads:", "in history.reads[-1:]:"),
    ],
];

/// Wrong solution 1 to 5 of a lab.
pub fn source(lab: &Lab, number: usize) -> Result<String> {
    let (old, new) = EDITS[lab.number - 1][number - 1];
    let solution = lab.source(Language::Python, true);
    ensure!(solution.contains(old), "the solution of lab {} does not contain {old:?}", lab.number);
    Ok(solution.replacen(old, new, 1))
}
