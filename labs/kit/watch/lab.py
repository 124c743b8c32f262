"""Lab 5: watches without gaps. The task is in README.md.

Keep no state between calls. Debug with print().
Records are dicts that also allow a dot: x.name is x["name"]. You may change and return them.

Cache
    pods: dict                 For each pod's name, the revision of its last change.
    revision: int              For you to remember how far the cache has got.

Event
    cache: Cache
    change: str                "put" | "delete"
    pod: str
    revision: int              The revision of this change.

List
    cache: Cache
    pods: dict                 All pods that exist at this revision.
    revision: int

Disconnected
    cache: Cache
    reason: str                "closed" | "gone" | "listed" (connection lost, 410 Gone, list finished)
    server_revision: int       The server's newest revision.

Next
    action: str                "watch" | "list"
    after: int                 A watch delivers the changes with a revision greater than this.
"""


def on_event(event):
    """Event -> Cache

    The watch delivers a change. Return the new cache.
    """
    # solution:
    cache = event.cache
    if event.change == "put":
        cache.pods[event.pod] = event.revision
    else:
        cache.pods.pop(event.pod, None)
    cache.revision = event.revision
    return cache
    # skeleton:
    # cache = event.cache
    # if event.change == "put":
    #     cache.pods[event.pod] = event.revision
    # else:
    #     cache.pods.pop(event.pod, None)
    # return cache
    # end


def on_list(listed):
    """List -> Cache

    The list that you asked for arrives. Return the new cache.
    """
    # solution:
    return {"pods": listed.pods, "revision": listed.revision}
    # skeleton:
    # return listed.cache
    # end


def reconnect(state):
    """Disconnected -> Next

    No watch is open. What should the client ask the server for?
    """
    # solution:
    action = "list" if state.reason == "gone" else "watch"
    return {"action": action, "after": state.cache.revision}
    # skeleton:
    # return {"action": "watch", "after": state.server_revision}
    # end
