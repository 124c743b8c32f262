"""The ConfigMaps of this pod's namespace."""

import json
import os
import ssl
from pathlib import Path
from typing import Any
from urllib.request import Request, urlopen

ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
URL = f"https://{os.environ['KUBERNETES_SERVICE_HOST']}/api/v1/namespaces/{(ACCOUNT / 'namespace').read_text()}/configmaps"
TLS = ssl.create_default_context(cafile=ACCOUNT / "ca.crt")

Object = dict[str, Any]


def send(method: str, path: str = "", body: Object | None = None) -> Any:
    """Returns the response; raises HTTPError for an error's status."""
    kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
    headers = {"Authorization": f"Bearer {(ACCOUNT / 'token').read_text()}", "Content-Type": kind}
    request = Request(URL + path, json.dumps(body).encode() if body else None, headers, method=method)
    return urlopen(request, context=TLS, timeout=60)


def get(path: str = "") -> Object:
    found: Object = json.load(send("GET", path))
    return found


def by_name(listed: Object) -> dict[str, Object]:
    return {item["metadata"]["name"]: item for item in listed["items"]}
