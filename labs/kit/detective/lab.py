"""Lab 8: find the planted bug. The task is in README.md.

Keep no state between calls. Debug with print().
Records are dicts that also allow a dot: x.name is x["name"]. You may change and return them.

Write
    value: int                 Appended to the store's list. No two writes have the same value.
    outcome: str               "ok" | "failed" | "timeout"
    end: int                   The time at which the client got this outcome.

Read
    start: int                 The time at which the client sent the read.
    end: int                   The time at which it got the reply.
    seen: list of int          The list in the reply.

History
    writes: list of Write
    reads: list of Read
    watched: list of int       The values that a watcher has received so far, in order.
    stored: list of int        The store's true list at the end, after all faults.
"""


def diagnose(history):
    """History -> "none" | "ack_before_sync" | "apply_twice" | "keep_truncated" | "skip_read_index" | "drop_watch_event"

    Return the bug that this history proves, or none if a correct store could have produced it.
    """
    # solution:
    stored = history.stored
    acknowledged = [write for write in history.writes if write.outcome == "ok"]
    if any(write.value not in stored for write in acknowledged):
        return "ack_before_sync"
    if len(set(stored)) < len(stored):
        return "apply_twice"
    if any(write.outcome == "failed" and write.value in stored for write in history.writes):
        return "keep_truncated"
    for read in history.reads:
        if any(write.end < read.start and write.value not in read.seen for write in acknowledged):
            return "skip_read_index"
    if history.watched != stored[:len(history.watched)]:
        return "drop_watch_event"
    return "none"
    # skeleton:
    # if any(write.value not in history.stored for write in history.writes):
    #     return "ack_before_sync"
    # return "none"
    # end
