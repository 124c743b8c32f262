"""An operator: each ConfigMap order-N gets one ticket with a number of its own, which is deleted with the order.

BUG plants one of three common mistakes: not-idempotent, stale-cache or lost-deletion.
"""

import json
import os
import time
from collections.abc import Callable
from urllib.error import HTTPError

from kube import Object, by_name, get, send

BUG = os.environ.get("BUG")
cache: dict[str, Object] = {}


def retry(step: Callable[[], object], done: int = 0) -> None:
    """Repeats a step until it succeeds, or fails with the status `done`."""
    while True:
        try:
            step()
            return
        except OSError as error:
            if isinstance(error, HTTPError) and error.code == done and json.load(error)["reason"] != "Conflict":
                return
            time.sleep(0.2)


def issue(order: str) -> None:
    # The cache may not have seen our own last write.
    counter = cache["counter"] if BUG == "stale-cache" else get("/counter")
    number = int(counter["data"]["next"])
    send("PATCH", "/counter", {"data": {"next": str(number + 1)}})
    # With a fixed name, a second attempt finds the first one's ticket.
    name = {"generateName": "ticket-"} if BUG == "not-idempotent" else {"name": f"ticket-for-{order}"}
    send("POST", "", {"metadata": name, "data": {"order": order, "number": str(number)}})


def tickets() -> dict[str, str]:
    return {name: item["data"]["order"] for name, item in cache.items() if name.startswith("ticket-")}


def delete(name: str) -> None:
    retry(lambda: send("DELETE", f"/{name}"), done=404)


def reconcile(order: str) -> None:
    own = [name for name, owner in tickets().items() if owner == order]
    if order not in cache:
        for name in own:
            delete(name)
    elif not own:
        retry(lambda: issue(order), done=409)


def follow() -> None:
    listed = get()
    cache.clear()
    cache.update(by_name(listed))
    orders = {name for name in cache if name.startswith("order-")}
    # An order that was deleted while no watch ran shows only by its ticket.
    for order in sorted(orders if BUG == "lost-deletion" else orders | set(tickets().values())):
        reconcile(order)
    for line in send("GET", f"?watch=true&resourceVersion={listed['metadata']['resourceVersion']}"):
        event = json.loads(line)
        if event["type"] == "ERROR":
            return
        name, item = event["object"]["metadata"]["name"], event["object"]
        cache[name] = item
        if event["type"] == "DELETED":
            del cache[name]
        if name.startswith("order-"):
            reconcile(name)
        elif name.startswith("ticket-"):
            reconcile(item["data"]["order"])


while True:
    retry(follow)
    time.sleep(0.5)
