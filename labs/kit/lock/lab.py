"""Lab 2: a lock that expires. The task is in README.md.

Keep no state between calls. Debug with print().
Records are dicts that also allow a dot: x.name is x["name"]. You may change and return them.

Lock
    holder: str                A client's name, or "" if the lock is free.
    token: int                 Given to the holder, which sends it with every write.
    expires: int               In seconds on the lock server's clock.

Acquire
    lock: Lock
    client: str
    now: int                   The lock server's clock, in seconds.
    ttl: int                   A grant or renewal is valid for this many seconds from now.

Release
    lock: Lock
    client: str

Write
    token: int                 The token that came with this write.
    highest: int               The highest token of all writes accepted so far; 0 at first.
"""


def acquire(request):
    """Acquire -> Lock

    A client wants to get or renew the lock. Return the new lock; the request is granted if the client is its holder.
    """
    # solution:
    lock = request.lock
    if lock.holder == request.client:
        lock.expires = request.now + request.ttl
    elif lock.holder == "" or request.now >= lock.expires:
        lock.holder = request.client
        lock.token += 1
        lock.expires = request.now + request.ttl
    return lock
    # skeleton:
    # lock = request.lock
    # if lock.holder == "" or request.now >= lock.expires:
    #     lock.holder = request.client
    #     lock.expires = request.now + request.ttl
    # return lock
    # end


def release(request):
    """Release -> Lock

    A client that believes it holds the lock gives it back. Return the new lock.
    """
    # solution:
    if request.lock.holder == request.client:
        request.lock.holder = ""
    return request.lock
    # skeleton:
    # request.lock.holder = ""
    # return request.lock
    # end


def accept(write):
    """Write -> bool

    Runs on the storage server, which cannot see the lock. Should it accept this write?
    """
    # solution:
    return write.token >= write.highest
    # skeleton:
    # return True
    # end
