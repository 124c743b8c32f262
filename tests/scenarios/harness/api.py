"""A client for the REST API that returns refusals and warnings as data."""

import base64
import http.client
import json
import ssl
import tempfile
import threading
import urllib.parse
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import websocket
import yaml

Json = Any

TIMEOUT_SECONDS = 180


@dataclass(frozen=True)
class Answer:
    code: int
    text: str
    warnings: list[str]

    @property
    def ok(self) -> bool:
        return self.code < 300

    @property
    def body(self) -> Json:
        try:
            return json.loads(self.text)
        except ValueError:
            return {"message": self.text}


@dataclass(frozen=True)
class Resource:
    api_version: str
    kind: str
    plural: str
    namespaced: bool

    def path(self, namespace: str, name: str = "") -> str:
        root = "/apis" if "/" in self.api_version else "/api"
        scope = f"/namespaces/{namespace}" if self.namespaced else ""
        return f"{root}/{self.api_version}{scope}/{self.plural}/{name}".rstrip("/")


class Api:
    """The cluster of a kubeconfig's current context. The kubeconfig has to embed its certificates."""

    def __init__(self, kubeconfig: Path) -> None:
        config = yaml.safe_load(kubeconfig.read_text())

        def entry(kind: str, name: str) -> Json:
            return next(one[kind] for one in config[f"{kind}s"] if one["name"] == name)

        context = entry("context", config["current-context"])
        cluster = entry("cluster", context["cluster"])
        user = entry("user", context["user"])
        self.host = urllib.parse.urlsplit(cluster["server"]).netloc
        self.tls = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
        with tempfile.NamedTemporaryFile() as pair:
            pair.write(base64.b64decode(user["client-certificate-data"]) + b"\n" + base64.b64decode(user["client-key-data"]))
            pair.flush()
            self.tls.load_cert_chain(pair.name)
        self.local = threading.local()
        self.resources: dict[str, Resource] = {}

    def call(self, method: str, path: str, body: Json = None, content_type: str = "application/json") -> Answer:
        # Without spaces, as Go writes it: Kubernetes compares the data of a ControllerRevision byte by byte.
        text = None if body is None else json.dumps(body, separators=(",", ":"))
        try:
            return self.send(method, path, text, content_type)
        except (ConnectionError, ssl.SSLEOFError):
            # The server closes a connection that was idle for long.
            self.local.connection = None
            return self.send(method, path, text, content_type)

    def send(self, method: str, path: str, text: str | None, content_type: str) -> Answer:
        if getattr(self.local, "connection", None) is None:
            self.local.connection = http.client.HTTPSConnection(self.host, context=self.tls, timeout=TIMEOUT_SECONDS)
        self.local.connection.request(method, path, text, {"Content-Type": content_type, "Accept": "application/json, */*"})
        response = self.local.connection.getresponse()
        warnings = response.headers.get_all("Warning", [])
        return Answer(response.status, response.read().decode(errors="replace"), warnings)

    def merge(self, path: str, patch: Json) -> Answer:
        return self.call("PATCH", path, patch, "application/merge-patch+json")

    def discover(self) -> None:
        """Finds the resources by their plural and by their kind in lower case. The core group wins, as in kubectl."""
        groups = self.call("GET", "/apis").body["groups"]
        roots = ["/api/v1"] + [f"/apis/{group['preferredVersion']['groupVersion']}" for group in groups]
        for root in roots:
            listed = self.call("GET", root).body
            for one in listed.get("resources", []):
                if "/" not in one["name"]:
                    resource = Resource(listed["groupVersion"], one["kind"], one["name"], one["namespaced"])
                    self.resources.setdefault(resource.plural, resource)
                    self.resources.setdefault(resource.kind.lower(), resource)

    def execute(self, pod_path: str, container: str, line: str) -> Json:
        """Runs a shell line in a container."""
        query = {"container": container, "command": ["sh", "-c", line], "stdout": "true", "stderr": "true"}
        url = f"wss://{self.host}{pod_path}/exec?{urllib.parse.urlencode(query, doseq=True)}"
        try:
            socket = websocket.create_connection(
                url, TIMEOUT_SECONDS, sslopt={"context": self.tls}, subprotocols=["v4.channel.k8s.io"], http_no_proxy=["*"]
            )
        except websocket.WebSocketBadStatusException:
            return "refused"
        # The first byte of a message is its channel.
        channels = {1: b"", 2: b"", 3: b""}
        while isinstance(message := socket.recv(), bytes) and message:
            channels[message[0]] += message[1:]
        socket.close()
        status = json.loads(channels[3] or "{}")
        causes = status.get("details", {}).get("causes", [])
        codes = [int(cause["message"]) for cause in causes if cause.get("reason") == "ExitCode"]
        if status.get("status") != "Success" and not codes:
            return "refused"
        output = (channels[1] + channels[2]).decode(errors="replace")
        return {"exitCode": codes[0] if codes else 0, "output": output.splitlines()}
