"""Lab 1: who may answer? The task is in README.md.

Keep no state between calls. Debug with print().
Records are dicts that also allow a dot: x.name is x["name"]. You may change and return them.

Reply
    name: str                  The replica that replied.
    term: int                  The newest term that it knows.

Replica
    leader: bool               This replica believes that it is the leader.
    term: int                  The newest term that it knows.
    members: int               The number of replicas, including this one.
    heard_recently: bool       By its own clock, a majority answered it a moment ago.
    asked: bool                It has asked the others since this read arrived.
    replies: list of Reply     The replies to that question. It does not reply to itself.
"""


def may_answer(replica):
    """Replica -> "yes" | "no" | "ask"

    A client wants to read. Answer from the local copy (yes), refuse (no), or ask the other replicas first (ask)?
    """
    # solution:
    if not replica.leader:
        return "no"
    if not replica.asked:
        return "ask"
    agree = 1 + sum(1 for reply in replica.replies if reply.term == replica.term)
    return "yes" if agree > replica.members // 2 else "no"
    # skeleton:
    # return "yes" if replica.leader else "no"
    # end
