"""An operator with a cache and leader election. For a ConfigMap with the label `widget` it makes a Secret and a Pod.

BUG plants one mistake.
"""

import json
import os
import secrets
import ssl
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from queue import Queue
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

BUG = os.environ["BUG"]
ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
NAMESPACE = (ACCOUNT / "namespace").read_text()
TLS = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
POD = {"containers": [{"name": "c", "image": "balsa/busybox:1", "command": ["sleep", "1d"]}]}

Object = dict[str, Any]
cache: dict[str, dict[str, Object]] = {"configmaps": {}, "pods": {}}
queue: Queue[None] = Queue()


def send(method: str, path: str, body: Object | None = None) -> Any:
    group = "apis/coordination.k8s.io/v1" if path.startswith("leases") else "api/v1"
    url = f"https://{os.environ['KUBERNETES_SERVICE_HOST']}/{group}/namespaces/{NAMESPACE}/{path}"
    headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}", "Content-Type": "application/json"}
    return urlopen(Request(url, json.dumps(body).encode() if body else None, headers, method=method), context=TLS)


def tolerate(code: int, request: Callable[[], Any]) -> Any:
    try:
        return json.load(request())
    except HTTPError as error:
        if error.code != code:
            raise
        return None


def lead() -> None:
    """Never takes a Lease that has a holder, so a restart works only if that was released."""
    while True:
        tolerate(409, lambda: send("POST", "leases", {"metadata": {"name": "leader"}}))
        lease = json.load(send("GET", "leases/leader"))
        if not lease.get("spec", {}).get("holderIdentity"):
            send("PUT", "leases/leader", lease | {"spec": {"holderIdentity": f"{os.uname().nodename}_{secrets.token_hex(4)}"}})
            return
        time.sleep(1)


def follow(resource: str, version: str) -> None:
    for line in send("GET", f"{resource}?labelSelector=widget&watch=true&resourceVersion={version}"):
        event = json.loads(line)
        cache[resource][event["object"]["metadata"]["name"]] = event["object"]
        if event["type"] == "DELETED":
            del cache[resource][event["object"]["metadata"]["name"]]
        queue.put(None)


def create_pod(name: str) -> None:
    if BUG != "trusts-cache":
        tolerate(409, lambda: send("POST", "pods", {"metadata": {"name": name, "labels": {"widget": name}}, "spec": POD}))
    elif not cache["pods"]:
        send("POST", "pods", {"metadata": {"generateName": f"{name}-", "labels": {"widget": name}}, "spec": POD})
        # Enough for the usual delay of the watch.
        time.sleep(0.5)


def reconcile(name: str, widget: Object, has_failed: bool) -> None:
    password = secrets.token_hex(8)
    is_new = tolerate(409, lambda: send("POST", "secrets", {"metadata": {"name": name}, "stringData": {"password": password}}))
    if BUG == "stops-halfway" and not is_new and not cache["pods"]:
        return
    create_pod(name)
    stored = json.load(send("GET", f"secrets/{name}"))["data"]["password"]
    data = {"state": "ready", "copy": stored}
    if BUG == "never-settles" or (BUG == "loops" and has_failed):
        time.sleep(0.2)
        data["beat"] = datetime.now(UTC).isoformat()
    if widget.get("data") != data:
        send("PUT", f"configmaps/{name}", widget | {"data": data})


def main() -> None:
    lead()
    for resource, objects in cache.items():
        listed = json.load(send("GET", f"{resource}?labelSelector=widget"))
        objects.update({item["metadata"]["name"]: item for item in listed["items"]})
        threading.Thread(target=follow, args=(resource, listed["metadata"]["resourceVersion"]), daemon=True).start()
    has_given_up = False
    has_failed = False
    while True:
        try:
            for name, widget in list(cache["configmaps"].items()):
                if not has_given_up:
                    reconcile(name, widget, has_failed)
        except HTTPError as error:
            has_failed |= error.code == 504
            has_given_up = BUG == "gives-up" and error.code == 409
            if BUG == "cleans-up" and error.code == 504:
                tolerate(404, lambda: send("DELETE", "secrets/shop"))
            time.sleep(0.2)
            continue
        queue.get()


main()
