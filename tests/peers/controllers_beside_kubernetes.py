#!/usr/bin/env python3
"""The same stories in a real Kubernetes control plane and in Balsa's, to see what the controllers do differently.

Each story has a namespace of its own and all run at once; this program plays scheduler and kubelets. In the end it prints
what the two left behind differently: statuses, conditions, annotations and events, without times, UIDs and generated names.

Usage: controllers_beside_kubernetes.py --balsa FOLDER --peers FOLDER [--only STORY,...] [--keep FOLDER]
The first folder holds balsa-store, balsa-apiserver and balsa-controllers, the second etcd, kube-apiserver and
kube-controller-manager. Needs openssl.
Everything listens on loopback, lives in a temporary folder and is ended at the end; exit code 0 means: no difference.
"""

import argparse
import concurrent.futures
import datetime
import difflib
import http.client
import json
import pathlib
import re
import ssl
import subprocess
import sys
import tempfile
import threading
import time

PORT = 31600
NODES = ("n1", "n2")
RUNNING = {"phase": "Running"}
STORIES = {}


def story(function):
    STORIES[function.__name__] = function
    return function


class Api:
    """A connection per thread to the API server."""

    def __init__(self, port, pki):
        self.port = port
        self.context = ssl.create_default_context(cafile=pki / "ca.crt")
        self.context.load_cert_chain(pki / "admin.crt", pki / "admin.key")
        self.local = threading.local()

    def call(self, method, path, body=None, kind="application/json", may_fail=False):
        for attempt in (0, 1):
            connection = getattr(self.local, "connection", None)
            if connection is None:
                connection = self.local.connection = http.client.HTTPSConnection("localhost", self.port, context=self.context, timeout=20)
            try:
                connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": kind})
                answer = connection.getresponse()
                text = answer.read()
                break
            except (http.client.HTTPException, OSError):
                self.local.connection = None
                if attempt:
                    raise
        found = json.loads(text) if text[:1] == b"{" else {}
        if answer.status >= 300 and not may_fail:
            raise RuntimeError(f"{method} {path}: {answer.status} {text[:400]}")
        return found

    def merge(self, path, body, **more):
        return self.call("PATCH", path, body, "application/merge-patch+json", **more)


class Processes:
    """What one side consists of."""

    def __init__(self, folder):
        self.folder = folder
        self.all = []

    def start(self, name, *arguments):
        log = open(self.folder / f"{name}.log", "wb")
        self.all.append(subprocess.Popen([str(word) for word in arguments], stdout=log, stderr=log))

    def end(self):
        for process in reversed(self.all):
            process.kill()
            process.wait()


def make_pki(pki):
    def openssl(*words):
        subprocess.run(["openssl", *map(str, words)], check=True, capture_output=True)

    pki.mkdir()
    curve = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes")
    openssl("req", "-x509", *curve, "-keyout", pki / "ca.key", "-out", pki / "ca.crt", "-subj", "/CN=test-ca", "-days", 2)
    (pki / "san").write_text("subjectAltName=DNS:localhost,IP:127.0.0.1\n")
    users = {"server": "/CN=system:apiserver", "admin": "/O=system:masters/CN=admin",
             "controllers": "/CN=system:kube-controller-manager", "master": "/O=system:masters/CN=system:kube-controller-manager"}
    for name, subject in users.items():
        openssl("req", "-new", *curve, "-keyout", pki / f"{name}.key", "-out", pki / f"{name}.csr", "-subj", subject)
        openssl("x509", "-req", "-in", pki / f"{name}.csr", "-CA", pki / "ca.crt", "-CAkey", pki / "ca.key", "-CAcreateserial",
                "-extfile", pki / "san", "-out", pki / f"{name}.crt", "-days", 2)
    openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", pki / "sa.key")
    openssl("pkey", "-in", pki / "sa.key", "-pubout", "-out", pki / "sa.pub")


def start_balsa(processes, options, pki, port):
    def tls(name):
        return [f"--tls-ca={pki}/ca.crt", f"--tls-cert={pki}/{name}.crt", f"--tls-key={pki}/{name}.key"]

    store, peer = f"http://127.0.0.1:{port + 2}", f"http://127.0.0.1:{port + 3}"
    processes.start("store", options.balsa / "balsa-store", "--name=s", f"--data-dir={processes.folder}/store", f"--listen-client=127.0.0.1:{port + 2}",
                    f"--listen-peer=127.0.0.1:{port + 3}", f"--listen-metrics=127.0.0.1:{port + 4}", f"--advertise-client={store}",
                    f"--advertise-peer={peer}", f"--initial-cluster=s={peer}")
    processes.start("apiserver", options.balsa / "balsa-apiserver", f"--store-endpoints={store}", f"--listen=127.0.0.1:{port}",
                    f"--listen-grpc=127.0.0.1:{port + 1}", f"--service-account-key={pki}/sa.key", *tls("server"))
    processes.start("controllers", options.balsa / "balsa-controllers", f"--listen=127.0.0.1:{port + 5}", f"--apiservers=https://localhost:{port + 1}", *tls("controllers"))


def start_kubernetes(processes, options, pki, port):
    store, peer = f"http://127.0.0.1:{port + 2}", f"http://127.0.0.1:{port + 3}"
    processes.start("store", options.peers / "etcd", f"--data-dir={processes.folder}/store", f"--listen-client-urls={store}", f"--advertise-client-urls={store}",
                    f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}", "--log-level=error")
    files = [f"--client-ca-file={pki}/ca.crt", f"--tls-cert-file={pki}/server.crt", f"--tls-private-key-file={pki}/server.key"]
    processes.start("apiserver", options.peers / "kube-apiserver", f"--etcd-servers={store}", "--bind-address=127.0.0.1", f"--secure-port={port}", *files,
                    "--authorization-mode=Node,RBAC", "--service-cluster-ip-range=10.96.0.0/16", "--service-account-issuer=https://kubernetes.default.svc",
                    f"--service-account-key-file={pki}/sa.pub", f"--service-account-signing-key-file={pki}/sa.key")
    config = {"apiVersion": "v1", "kind": "Config", "current-context": "c", "contexts": [{"name": "c", "context": {"cluster": "c", "user": "c"}}],
              "clusters": [{"name": "c", "cluster": {"server": f"https://localhost:{port}", "certificate-authority": f"{pki}/ca.crt"}}],
              "users": [{"name": "c", "user": {"client-certificate": f"{pki}/master.crt", "client-key": f"{pki}/master.key"}}]}
    (processes.folder / "kubeconfig").write_text(json.dumps(config))
    wait("the API server", 120, lambda: Api(port, pki).call("GET", "/api/v1/namespaces/default"))
    processes.start("controllers", options.peers / "kube-controller-manager", f"--kubeconfig={processes.folder}/kubeconfig", "--leader-elect=false",
                    "--bind-address=127.0.0.1", f"--secure-port={port + 5}", f"--root-ca-file={pki}/ca.crt", "--kube-api-qps=1000", "--kube-api-burst=1000")


def wait(what, seconds, ask):
    until, problem = time.monotonic() + seconds, None
    while time.monotonic() < until:
        try:
            found = ask()
            if found:
                return found
        except (RuntimeError, OSError, KeyError, IndexError, TypeError) as error:
            problem = error
        time.sleep(0.05)
    raise TimeoutError(f"{what}: {problem}")


def now():
    return datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%SZ")


class Kubelets(threading.Thread):
    """Gives every pod a node and lets it live as its label `play` says: ready, unready, succeed, fail-CODE."""

    def __init__(self, api):
        super().__init__(daemon=True)
        self.api, self.over, self.born, self.named = api, False, {}, {}
        for number, node in enumerate(NODES):
            conditions = [{"type": "Ready", "status": "True", "reason": "KubeletReady", "lastHeartbeatTime": now(), "lastTransitionTime": now()}]
            api.call("POST", "/api/v1/nodes", {"metadata": {"name": node, "labels": {"kubernetes.io/hostname": node}}})
            api.merge(f"/api/v1/nodes/{node}/status", {"status": {"conditions": conditions, "allocatable": {"cpu": "8", "memory": "8Gi", "pods": "200"}}})
        self.renew(first=True)

    def renew(self, first=False):
        at = datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        for node in NODES:
            path, spec = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases", {"renewTime": at, "holderIdentity": node, "leaseDurationSeconds": 40}
            if first:
                wait("the namespace of leases", 20, lambda: self.api.call("POST", path, {"metadata": {"name": node}, "spec": spec}))
            else:
                self.api.merge(f"{path}/{node}", {"spec": spec})

    def run(self):
        renewed = time.monotonic()
        while not self.over:
            if time.monotonic() - renewed > 8:
                self.renew()
                renewed = time.monotonic()
            for pod in self.api.call("GET", "/api/v1/pods")["items"]:
                try:
                    self.live(pod)
                except RuntimeError:
                    pass  # it changed in between
            time.sleep(0.05)

    def live(self, pod):
        meta, status = pod["metadata"], pod.get("status", {})
        path = f"/api/v1/namespaces/{meta['namespace']}/pods/{meta['name']}"
        self.named[meta["name"]] = meta.get("generateName", "")
        play = meta.get("labels", {}).get("play", "ready")
        if "deletionTimestamp" in meta:
            self.api.call("DELETE", f"{path}?gracePeriodSeconds=0", may_fail=True)
        elif "nodeName" not in pod["spec"]:
            terms = pod["spec"].get("affinity", {}).get("nodeAffinity", {}).get("requiredDuringSchedulingIgnoredDuringExecution", {})
            fields = [field for term in terms.get("nodeSelectorTerms", []) for field in term.get("matchFields", [])]
            node = fields[0]["values"][0] if fields else NODES[0]
            self.api.call("POST", f"{path}/binding", {"metadata": {"name": meta["name"]}, "target": {"kind": "Node", "name": node}})
        elif status.get("phase", "Pending") == "Pending":
            self.born[meta["uid"]] = time.monotonic()
            number = len(self.born)
            address = f"10.9.{number // 250}.{number % 250 + 1}"
            self.say(path, pod, "Running", play != "unready", {"running": {"startedAt": now()}}, {"podIP": address, "podIPs": [{"ip": address}], "startTime": now()})
        elif status["phase"] == "Running" and play.split("-")[0] in ("succeed", "fail") and time.monotonic() - self.born[meta["uid"]] > 0.5:
            code = int(play.split("-")[1]) if "-" in play else 0
            ended = {"terminated": {"exitCode": code, "reason": "Error" if code else "Completed", "startedAt": now(), "finishedAt": now()}}
            self.say(path, pod, "Failed" if code else "Succeeded", False, ended, {})

    def say(self, path, pod, phase, ready, state, more):
        word = "True" if ready else "False"
        containers = [{"name": one["name"], "image": one["image"], "imageID": "", "ready": ready, "restartCount": 0, "state": state} for one in pod["spec"]["containers"]]
        conditions = [{"type": kind, "status": word, "lastTransitionTime": now()} for kind in ("Ready", "ContainersReady")]
        self.api.merge(f"{path}/status", {"status": {"phase": phase, "conditions": conditions, "containerStatuses": containers, **more}})


class Stage:
    """A story's namespace and what one does there."""

    def __init__(self, api, name):
        self.api, self.name = api, name
        api.call("POST", "/api/v1/namespaces", {"metadata": {"name": name}})
        wait("the ServiceAccount", 30, lambda: api.call("GET", f"/api/v1/namespaces/{name}/serviceaccounts/default"))

    def path(self, resource, name=""):
        group = {"deployments": "apps/v1", "replicasets": "apps/v1", "statefulsets": "apps/v1", "daemonsets": "apps/v1", "controllerrevisions": "apps/v1",
                 "jobs": "batch/v1", "cronjobs": "batch/v1", "poddisruptionbudgets": "policy/v1", "horizontalpodautoscalers": "autoscaling/v2",
                 "endpointslices": "discovery.k8s.io/v1"}.get(resource)
        return f"/{f'apis/{group}' if group else 'api/v1'}/namespaces/{self.name}/{resource}{'/' if name else ''}{name}"

    def make(self, resource, name, spec=None, **more):
        return self.api.call("POST", self.path(resource), {"metadata": {"name": name}, **({} if spec is None else {"spec": spec}), **more})

    def change(self, resource, name, body):
        return self.api.merge(self.path(resource, name), body)

    def until(self, resource, name, holds, seconds=40):
        return wait(f"{self.name}: {resource}/{name}", seconds, lambda: holds(self.api.call("GET", self.path(resource, name))))

    def all(self, resource):
        return self.api.call("GET", self.path(resource))["items"]


def template(app="web", image="v1", play="ready", **more):
    return {"metadata": {"labels": {"app": app, "play": play}}, "spec": {"containers": [{"name": "main", "image": image}], "terminationGracePeriodSeconds": 1, **more}}


def load(replicas, **more):
    return {"replicas": replicas, "selector": {"matchLabels": {"app": "web"}}, "template": template(**more)}


def job(play, **more):
    return {"template": template("work", play=play, restartPolicy="Never"), **more}


def ended(found):
    return any(one["type"] in ("Complete", "Failed") and one["status"] == "True" for one in found["status"].get("conditions", []))


def complete(count, generation=1):
    def holds(found):
        status = found.get("status", {})
        return status.get("observedGeneration", 0) >= generation and all(status.get(key, 0) == count for key in ("replicas", "updatedReplicas", "availableReplicas"))
    return holds


def reason(kind, wanted):
    return lambda found: any(one["type"] == kind and one.get("reason") == wanted for one in found.get("status", {}).get("conditions", []))


@story
def rollout(stage):
    stage.make("deployments", "web", load(3))
    stage.until("deployments", "web", complete(3))
    stage.change("deployments", "web", {"spec": {"template": template(image="v2")}})
    stage.until("deployments", "web", complete(3, 2))
    stage.change("deployments", "web", {"spec": {"replicas": 5}})
    stage.until("deployments", "web", complete(5, 3))


@story
def paused(stage):
    stage.make("deployments", "web", load(2))
    stage.until("deployments", "web", complete(2))
    stage.change("deployments", "web", {"spec": {"paused": True, "template": template(image="v2")}})
    stage.until("deployments", "web", reason("Progressing", "DeploymentPaused"))


@story
def resumed(stage):
    stage.make("deployments", "web", {**load(2), "paused": True})
    stage.until("deployments", "web", reason("Progressing", "DeploymentPaused"))
    stage.change("deployments", "web", {"spec": {"paused": False}})
    stage.until("deployments", "web", complete(2, 2))


@story
def stuck(stage):
    stage.make("deployments", "web", {**load(2), "progressDeadlineSeconds": 4, "minReadySeconds": 1})
    stage.until("deployments", "web", complete(2))
    stage.change("deployments", "web", {"spec": {"template": template(image="v2", play="unready")}})
    stage.until("deployments", "web", reason("Progressing", "ProgressDeadlineExceeded"))


@story
def recreated(stage):
    stage.make("deployments", "web", {**load(2), "strategy": {"type": "Recreate"}})
    stage.until("deployments", "web", complete(2))
    stage.change("deployments", "web", {"spec": {"template": template(image="v2")}})
    stage.until("deployments", "web", complete(2, 2))


@story
def refused(stage):
    stage.make("resourcequotas", "few", {"hard": {"pods": "1"}})
    stage.until("resourcequotas", "few", lambda found: found["status"]["hard"])
    stage.make("deployments", "web", load(3))
    stage.until("deployments", "web", reason("ReplicaFailure", "FailedCreate"))
    stage.until("deployments", "web", lambda found: found["status"].get("availableReplicas") == 1)
    stage.until("resourcequotas", "few", lambda found: found["status"]["used"]["pods"] == "1")


@story
def controller(stage):
    stage.make("replicationcontrollers", "web", {"replicas": 2, "selector": {"app": "web"}, "template": template()})
    stage.until("replicationcontrollers", "web", lambda found: found["status"].get("availableReplicas") == 2)
    stage.change("replicationcontrollers", "web", {"spec": {"replicas": 1}})
    stage.until("replicationcontrollers", "web", lambda found: found["status"].get("replicas") == 1)


@story
def ordered(stage):
    stage.make("statefulsets", "web", {**load(3), "serviceName": "web"})
    stage.until("statefulsets", "web", lambda found: found["status"].get("availableReplicas") == 3)
    stage.change("statefulsets", "web", {"spec": {"template": template(image="v2")}})
    stage.until("statefulsets", "web", lambda found: found["status"]["currentRevision"] == found["status"]["updateRevision"]
                and found["status"]["observedGeneration"] == 2 and found["status"].get("availableReplicas") == 3)
    stage.change("statefulsets", "web", {"spec": {"replicas": 1}})
    stage.until("statefulsets", "web", lambda found: found["status"]["replicas"] == 1)


@story
def everywhere(stage):
    stage.make("daemonsets", "web", {"selector": {"matchLabels": {"app": "web"}}, "template": template()})
    stage.until("daemonsets", "web", lambda found: found["status"].get("numberAvailable") == 2)
    stage.change("daemonsets", "web", {"spec": {"template": template(image="v2")}})
    stage.until("daemonsets", "web", lambda found: found["status"].get("updatedNumberScheduled") == 2 and found["status"].get("numberAvailable") == 2)


@story
def work(stage):
    stage.make("jobs", "work", job("succeed", completions=3, parallelism=2))
    stage.until("jobs", "work", ended)


@story
def failing(stage):
    stage.make("jobs", "work", job("fail-3", backoffLimit=1))
    stage.until("jobs", "work", ended)


@story
def policy(stage):
    rules = [{"action": "FailJob", "onExitCodes": {"containerName": "main", "operator": "In", "values": [42]}}]
    stage.make("jobs", "work", job("fail-42", podFailurePolicy={"rules": rules}))
    stage.until("jobs", "work", ended)


@story
def indexed(stage):
    stage.make("jobs", "work", job("succeed", completions=4, parallelism=2, completionMode="Indexed", successPolicy={"rules": [{"succeededCount": 2}]}))
    stage.until("jobs", "work", ended)


@story
def per_index(stage):
    stage.make("jobs", "work", job("fail-1", completions=2, parallelism=2, completionMode="Indexed", backoffLimitPerIndex=0, maxFailedIndexes=2))
    stage.until("jobs", "work", ended)


@story
def late(stage):
    stage.make("jobs", "work", job("ready", activeDeadlineSeconds=3))
    stage.until("jobs", "work", ended)


@story
def suspended(stage):
    stage.make("jobs", "work", job("ready", suspend=True))
    stage.until("jobs", "work", reason("Suspended", "JobSuspended"))
    stage.change("jobs", "work", {"spec": {"suspend": False}})
    stage.until("jobs", "work", lambda found: found["status"].get("ready") == 1)
    stage.change("jobs", "work", {"spec": {"suspend": True}})
    stage.until("jobs", "work", lambda found: found["status"].get("active", 0) == 0 and found["status"].get("terminating", 0) == 0)


@story
def minutely(stage):
    stage.make("cronjobs", "tick", {"schedule": "* * * * *", "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": job("succeed")}})
    stage.until("cronjobs", "tick", lambda found: found["status"].get("lastSuccessfulTime"), 90)
    stage.change("cronjobs", "tick", {"spec": {"suspend": True}})


@story
def budgets(stage):
    stage.make("deployments", "web", load(3))
    stage.make("poddisruptionbudgets", "web", {"minAvailable": "50%", "selector": {"matchLabels": {"app": "web"}}})
    stage.make("poddisruptionbudgets", "nobody", {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "nobody"}}})
    stage.make("pods", "alone", template("alone")["spec"], metadata={"name": "alone", "labels": {"app": "alone"}})
    stage.make("poddisruptionbudgets", "alone", {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "alone"}}})
    stage.until("poddisruptionbudgets", "web", lambda found: found["status"]["disruptionsAllowed"] == 1)
    stage.until("poddisruptionbudgets", "alone", lambda found: found["status"]["observedGeneration"] == 1)


@story
def served(stage):
    stage.make("services", "web", {"selector": {"app": "web"}, "ports": [{"name": "http", "port": 80, "targetPort": 8080}]})
    stage.make("services", "bare", {"selector": {"app": "web"}, "clusterIP": "None"})
    stage.make("services", "empty", {"selector": {"app": "nobody"}, "ports": [{"port": 80}]})
    stage.make("statefulsets", "web", {**load(2), "serviceName": "bare"})
    stage.until("endpoints", "web", lambda found: len(found["subsets"][0]["addresses"]) == 2)


@story
def scaled(stage):
    stage.make("deployments", "web", load(2))
    metrics = [{"type": "Resource", "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": 50}}},
               {"type": "External", "external": {"metric": {"name": "queue"}, "target": {"type": "AverageValue", "averageValue": "5"}}}]
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    stage.make("horizontalpodautoscalers", "web", {"scaleTargetRef": target, "minReplicas": 1, "maxReplicas": 4, "metrics": metrics})
    stage.make("horizontalpodautoscalers", "lost", {"scaleTargetRef": {**target, "name": "lost"}, "maxReplicas": 4})
    stage.until("horizontalpodautoscalers", "web", reason("AbleToScale", "SucceededGetScale"), 60)
    stage.until("horizontalpodautoscalers", "lost", reason("AbleToScale", "FailedGetScale"), 60)


RESOURCES = ("deployments", "replicasets", "replicationcontrollers", "statefulsets", "daemonsets", "controllerrevisions", "jobs", "cronjobs", "pods",
             "poddisruptionbudgets", "horizontalpodautoscalers", "resourcequotas", "services", "endpoints", "endpointslices", "events")
TIMES = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")
UIDS = re.compile(r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b")
DROPPED = {"uid", "resourceVersion", "managedFields", "creationTimestamp", "selfLink", "count", "firstTimestamp", "lastTimestamp", "clusterIP", "clusterIPs"}


def plain(value):
    """Without what is never the same twice."""
    if isinstance(value, dict):
        return {key: plain(one) for key, one in value.items() if key not in DROPPED}
    if isinstance(value, list):
        return [plain(one) for one in value]
    return UIDS.sub("UID", TIMES.sub("TIME", value)) if isinstance(value, str) else value


def left_behind(stage, named):
    """Everything in the namespace as text, with names that say what something is instead of what it is called."""
    names, found = {}, {resource: stage.all(resource) for resource in RESOURCES}
    sets = sorted(found["replicasets"], key=lambda one: int(one["metadata"]["annotations"].get("deployment.kubernetes.io/revision", 0)))
    for number, one in enumerate(sets):
        names[one["metadata"]["name"].rsplit("-", 1)[1]] = f"HASH{number + 1}"
    for one in sorted(found["controllerrevisions"], key=lambda one: one["revision"]):
        names[one["metadata"]["name"].rsplit("-", 1)[1]] = f"REVISION{one['revision']}"
    for one in found["jobs"] if found["cronjobs"] else []:
        names[one["metadata"]["name"].rsplit("-", 1)[1]] = "MINUTE"
    for name, prefix in named.items():
        if prefix and name.startswith(prefix):
            names[name] = f"{prefix}POD"
    for one in found["endpointslices"]:
        names[one["metadata"]["name"]] = f"{one['metadata'].get('generateName', '')}SLICE"
    shapes = []
    for resource, items in found.items():
        for one in items:
            if resource == "events":
                one = {key: one.get(key) for key in ("type", "reason", "message", "source", "reportingComponent")} | {"about": one["involvedObject"].get("kind")}
            elif resource in ("services", "pods"):
                one = {"metadata": one["metadata"]}
            else:
                # Only Balsa's list items name their type.
                one = {key: part for key, part in one.items() if key not in ("spec", "apiVersion", "kind")}
            if resource in ("replicasets", "endpointslices"):
                # In how many steps they came to be what they are is nobody's business.
                one["metadata"].pop("generation", None)
                one.get("status", {}).pop("observedGeneration", None)
            text = json.dumps(plain({resource: one}), indent=1, sort_keys=True)
            for name, shown in sorted(names.items(), key=lambda pair: -len(pair[0])):
                text = text.replace(name, shown)
            text = re.sub(r"10\.9\.\d+\.\d+", "ADDRESS", text)
            shapes.append(re.sub(r"(HASH\d+|work)-[a-z0-9]{5}\b", r"\1-POD", text))
    # Equal pods and events are as good as one.
    return "\n".join(sorted(set(shapes))).splitlines()


def play(side, options, folder, port, chosen):
    pki, processes = folder / "pki", Processes(folder)
    make_pki(pki)
    try:
        {"balsa": start_balsa, "kubernetes": start_kubernetes}[side](processes, options, pki, port)
        api = Api(port, pki)
        wait("the API server", 60, lambda: api.call("GET", "/api/v1/namespaces/default"))
        kubelets = Kubelets(api)
        kubelets.start()

        def one(name):
            stage = Stage(api, name.replace("_", "-"))
            try:
                STORIES[name](stage)
            except (TimeoutError, RuntimeError) as error:
                print(f"{side}: {error}", flush=True)
            return stage

        with concurrent.futures.ThreadPoolExecutor(len(chosen)) as pool:
            stages = dict(zip(chosen, pool.map(one, chosen)))
        time.sleep(5)  # what comes late, such as events
        kubelets.over = True
        kubelets.join()
        return {name: left_behind(stage, kubelets.named) for name, stage in stages.items()}
    finally:
        processes.end()


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--balsa", type=pathlib.Path)
    parser.add_argument("--peers", type=pathlib.Path)
    parser.add_argument("--only", default="")
    parser.add_argument("--sides", default="kubernetes,balsa")
    parser.add_argument("--keep", type=pathlib.Path, help="for the logs and what was left behind")
    options = parser.parse_args()
    chosen = [name for name in STORIES if not options.only or name in options.only.split(",")]
    with tempfile.TemporaryDirectory() as temporary:
        folder, results = options.keep or pathlib.Path(temporary), {}
        for number, side in enumerate(options.sides.split(",")):
            own = folder / side
            own.mkdir(parents=True)
            results[side] = play(side, options, own, PORT + 10 * number, chosen)
            for name, lines in results[side].items():
                (own / f"{name}.txt").write_text("\n".join(lines))
    if len(results) < 2:
        return
    differences = 0
    for name in chosen:
        lines = list(difflib.unified_diff(results["kubernetes"][name], results["balsa"][name], "kubernetes", "balsa", lineterm="", n=4))
        differences += bool(lines)
        print(f"\n=== {name}: {'different' if lines else 'the same'}", *lines, sep="\n")
    sys.exit(1 if differences else 0)


if __name__ == "__main__":
    main()
