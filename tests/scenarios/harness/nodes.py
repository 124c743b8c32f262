"""Nodes that exist only as objects, for scenarios of scheduling."""

import datetime
import threading
import time

from .api import Api, Json
from .scenario import ScenarioError

LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
ALLOCATABLE = {"cpu": "4", "memory": "8Gi", "pods": "110"}
NOT_READY = "node.kubernetes.io/not-ready"


def now(form: str) -> str:
    return datetime.datetime.now(datetime.UTC).strftime(form)


def add(api: Api, name: str, fields: Json, ended: threading.Event) -> None:
    """Creates a node, and keeps it Ready until `ended`."""
    labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux"} | fields.get("labels", {})
    amounts = ALLOCATABLE | {key: str(amount) for key, amount in fields.get("allocatable", {}).items()}
    since = now("%Y-%m-%dT%H:%M:%SZ")
    ready = {"type": "Ready", "status": "True", "reason": "KubeletReady", "lastHeartbeatTime": since, "lastTransitionTime": since}
    node = {
        "metadata": {"name": name, "labels": labels},
        "spec": {"taints": fields.get("taints", [])},
        "status": {"conditions": [ready], "allocatable": amounts, "capacity": amounts},
    }
    answer = api.call("POST", "/api/v1/nodes", node)
    if not answer.ok:
        raise ScenarioError(f"node {name} was refused: {answer.text}")
    api.call("POST", LEASES, {"metadata": {"name": name}, "spec": {"holderIdentity": name, "leaseDurationSeconds": 40}})
    threading.Thread(target=renew, args=(api, name, ended), daemon=True).start()
    # Admission taints each new node, and a controller removes that taint.
    deadline = time.monotonic() + 60
    while any(taint["key"] == NOT_READY for taint in api.call("GET", f"/api/v1/nodes/{name}").body["spec"].get("taints", [])):
        if time.monotonic() > deadline:
            raise ScenarioError(f"node {name} keeps the taint {NOT_READY}")
        time.sleep(0.1)


def renew(api: Api, name: str, ended: threading.Event) -> None:
    while not ended.is_set():
        api.merge(f"{LEASES}/{name}", {"spec": {"renewTime": now("%Y-%m-%dT%H:%M:%S.%fZ")}})
        ended.wait(8)
