"""An operator that runs one Job for each Backup. With FIXED=yes it has no bug."""

import json
import os
import ssl
import time
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
NAMESPACE = (ACCOUNT / "namespace").read_text()
BACKUPS = f"/apis/example.com/v1/namespaces/{NAMESPACE}/backups"
JOBS = f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs"
TLS = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")
POD = {"restartPolicy": "Never", "containers": [{"name": "backup", "image": "balsa/busybox:1", "command": ["true"]}]}


def send(method: str, path: str, body: dict[str, Any] | None = None) -> Any:
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}", "Content-Type": kind}
    url = f"https://{os.environ['KUBERNETES_SERVICE_HOST']}{path}"
    return json.load(urlopen(Request(url, json.dumps(body).encode() if body else None, headers, method=method), context=TLS))


def create_job(name: str) -> None:
    # With a fixed name, a second attempt finds the Job of the first.
    metadata = {"name": name} if os.environ.get("FIXED") == "yes" else {"generateName": f"{name}-"}
    try:
        send("POST", JOBS, {"metadata": metadata, "spec": {"template": {"spec": POD}}})
    except HTTPError as error:
        if error.code != 409:
            raise


def reconcile(backup: dict[str, Any]) -> None:
    name = backup["metadata"]["name"]
    if not backup.get("status", {}).get("started"):
        create_job(name)
        send("PATCH", f"{BACKUPS}/{name}/status", {"status": {"started": True}})


while True:
    try:
        for item in send("GET", BACKUPS)["items"]:
            reconcile(item)
    except OSError as error:
        print(error, flush=True)
    time.sleep(1)
