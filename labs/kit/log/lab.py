"""Lab 4: Raft log and crashes. The task is in README.md.

Keep no state between calls. Debug with print().
Records are dicts that also allow a dot: x.name is x["name"]. You may change and return them.

Entry
    term: int                  The term of the leader that created the entry.
    value: str

Append
    log: list of Entry         The follower's log. Indexes start at 1: entry i is `log[i - 1]`.
    prev_index: int            The index of the leader's entry just before `entries`; 0 if there is none.
    prev_term: int             The term of that entry; 0 if there is none.
    entries: list of Entry     May be empty.

Appended
    ok: bool                   If false, the leader retries from one entry earlier.
    log: list of Entry         The follower's new log.
    sync: bool                 Write the log to disk before replying.

Leader
    term: int
    log: list of Entry         Already on the leader's disk.
    commit: int                The commit index so far.
    matched: list of int       For each of the two followers: the highest index that it has confirmed.

Ballot
    my_last_index: int         The length of the voter's log.
    my_last_term: int          The term of its last entry; 0 if there is none.
    last_index: int            The same two numbers for the candidate.
    last_term: int
"""


def on_append(message):
    """Append -> Appended

    A follower gets entries from the leader of its term. The message may be a late duplicate.
    """
    # solution:
    log, prev = message.log, message.prev_index
    if prev > len(log) or (prev > 0 and log[prev - 1].term != message.prev_term):
        return {"ok": False, "log": log, "sync": False}
    for at, entry in enumerate(message.entries, prev):
        if at >= len(log) or log[at].term != entry.term:
            log = log[:at] + [entry]
    return {"ok": True, "log": log, "sync": True}
    # skeleton:
    # return {"ok": True, "log": message.log + message.entries, "sync": False}
    # end


def commit_index(leader):
    """Leader -> int

    Return the leader's new commit index. The writes up to it are acknowledged to the clients.
    """
    # solution:
    index = max(leader.matched)  # The leader and one follower are a majority of three.
    if index > leader.commit and leader.log[index - 1].term == leader.term:
        return index
    return leader.commit
    # skeleton:
    # return len(leader.log)
    # end


def grant_vote(ballot):
    """Ballot -> bool

    The voter has not voted in this term. Is the candidate's log good enough to get the vote?
    """
    # solution:
    return (ballot.last_term, ballot.last_index) >= (ballot.my_last_term, ballot.my_last_index)
    # skeleton:
    # return True
    # end
