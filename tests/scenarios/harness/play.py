"""Carries out the steps of one scenario on one cluster."""

import json
import re
import threading
import time
import urllib.parse
from collections.abc import Callable
from dataclasses import dataclass

import jmespath

from . import manifests, nodes, outcomes
from .api import Answer, Api, Json, Resource
from .scenario import WITHOUT_OUTCOME, Outcomes, Scenario, ScenarioError, Step, is_same

POLL_SECONDS = 0.25
# How long an outcome may take to become the expected one, or steady.
OUTCOME_SECONDS = 40
STEADY_SECONDS = 2
OWN_LABEL = "scenarios.balsa.dev/made"
REACHED = "reached"
PATCH_TYPES = {"json": "json-patch", "merge": "merge-patch", "strategic": "strategic-merge-patch"}


@dataclass(frozen=True)
class Cluster:
    api: Api
    node: str
    # The factor for time limits.
    patience: int
    # How long an outcome has to stay the same if the real node runs a pod of the scenario.
    node_steady_seconds: float


class Play:
    def __init__(self, cluster: Cluster, scenario: Scenario, expected: Outcomes | None) -> None:
        self.cluster = cluster
        self.api = cluster.api
        self.scenario = scenario
        self.namespace = scenario.name
        self.expected = expected
        self.outcomes: Outcomes = {}
        self.is_complete = False
        self.has_settled = False
        # The paths of what it has created.
        self.made: list[str] = []
        self.ended = threading.Event()

    def run(self) -> None:
        self.make_namespace()
        try:
            for step in self.scenario.steps:
                outcome = self.carry_out(Step(step.number, step.verb, self.substituted(step.fields)), step.label)
                if step.verb not in WITHOUT_OUTCOME:
                    self.outcomes[step.label] = outcome
                if step.verb == "wait" and outcome != REACHED:
                    return
                self.has_settled = step.verb in ("show", "events", "logs")
            self.is_complete = True
        finally:
            self.ended.set()
            self.clean_up()

    def carry_out(self, step: Step, label: str) -> Json:
        match step.verb:
            case "create":
                return self.plain(outcomes.of_answer(self.create(step)))
            case "patch":
                return self.plain(outcomes.of_answer(self.patch(step)))
            case "delete":
                answer = self.api.call("DELETE", self.path_of_one(step.subject), step.fields.get("with"))
                return self.plain(outcomes.of_answer(answer))
            case "evict":
                return self.plain(outcomes.of_answer(self.evict(step)))
            case "wait":
                return self.wait(step)
            case "show":
                return self.steady(label, lambda: self.show(step.subject, step.fields.get("fields")))
            case "events":
                events = self.steady(label, lambda: self.events(step))
                if not events:
                    self.await_any_event(self.resource(step.subject).kind)
                return events
            case "logs":
                return self.steady(label, lambda: self.logs(step))
            case "exec":
                path = self.path_of_one(step.subject)
                container = step.fields.get("container") or self.first_container(path)
                return self.plain(self.api.execute(path, container, step.fields["run"]))
            case "sleep":
                time.sleep(step.subject)
            case "node":
                nodes.add(self.api, step.subject, step.fields, self.ended)
                self.made += [f"{nodes.LEASES}/{step.subject}", f"/api/v1/nodes/{step.subject}"]
        return None

    def plain(self, value: Json) -> Json:
        return outcomes.with_placeholders(value, self.cluster.node)

    def substituted(self, value: Json) -> Json:
        if isinstance(value, dict):
            return {self.substituted(key): self.substituted(one) for key, one in value.items()}
        if isinstance(value, list):
            return [self.substituted(one) for one in value]
        if not isinstance(value, str):
            return value
        value = value.replace("{{namespace}}", self.namespace).replace("{{node}}", self.cluster.node)
        return re.sub(r"\{\{(\S+) (.+?)\}\}", lambda match: str(jmespath.search(match[2], self.get(match[1]))), value)

    def resource(self, target: str) -> Resource:
        word = re.split(r"[/?]", target)[0].lower()
        if word not in self.api.resources:
            raise ScenarioError(f"the cluster has no resource {word!r}")
        return self.api.resources[word]

    def get(self, target: str) -> Json:
        """An object, None if it does not exist, or a list."""
        named, _, selector = target.partition("?")
        name = named.partition("/")[2]
        query = f"?labelSelector={urllib.parse.quote(selector)}" if selector else ""
        answer = self.api.call("GET", self.resource(target).path(self.namespace, name) + query)
        if name and answer.code == 404:
            return None
        if not answer.ok:
            raise ScenarioError(f"reading {target}: {answer.text}")
        return answer.body if name else answer.body["items"]

    def path_of_one(self, target: str) -> str:
        name = target.partition("?")[0].partition("/")[2]
        if not name:
            living = [one["metadata"] for one in self.get(target) if "deletionTimestamp" not in one["metadata"]]
            name = min(living, key=lambda one: (one["creationTimestamp"], one["name"]))["name"] if living else "none"
        return self.resource(target).path(self.namespace, name)

    def first_container(self, pod_path: str) -> str:
        answer = self.api.call("GET", pod_path)
        return str(answer.body["spec"]["containers"][0]["name"]) if answer.ok else "c"

    def create(self, step: Step) -> Answer:
        resource = self.resource(step.subject["kind"])
        manifest = manifests.completed(step.subject, resource.api_version)
        namespace = manifest["metadata"].get("namespace", self.namespace)
        if step.fields.get("dryRun"):
            return self.api.call("POST", resource.path(namespace) + "?dryRun=All", manifest)
        answer = self.api.call("POST", resource.path(namespace), manifest)
        if answer.ok:
            self.made.append(resource.path(namespace, answer.body["metadata"]["name"]))
        return answer

    def patch(self, step: Step) -> Answer:
        patch = step.fields["with"]
        kind = "json" if isinstance(patch, list) else step.fields.get("type", "strategic")
        path = f"{self.path_of_one(step.subject)}/{step.fields.get('subresource', '')}".rstrip("/")
        return self.api.call("PATCH", path, patch, f"application/{PATCH_TYPES[kind]}+json")

    def evict(self, step: Step) -> Answer:
        path = self.path_of_one(step.subject)
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": path.rsplit("/", 1)[1]}}
        return self.api.call("POST", f"{path}/eviction", eviction | {"deleteOptions": step.fields.get("with")})

    def wait(self, step: Step) -> Json:
        if self.within(step.fields.get("seconds", 60), lambda: outcomes.holds(step.fields["until"], self.get(step.subject))):
            return REACHED
        return {"not reached": step.fields["until"], "last seen": self.show(step.subject, None)}

    def within(self, seconds: float, condition: Callable[[], bool]) -> bool:
        deadline = time.monotonic() + seconds * self.cluster.patience
        while not condition():
            if time.monotonic() > deadline:
                return False
            time.sleep(POLL_SECONDS)
        return True

    def steady(self, label: str, observe: Callable[[], Json]) -> Json:
        """Observes until the outcome stays the same, and is the expected one if there is one: passing through it is not enough."""
        is_on_node = any(pod["spec"].get("nodeName") == self.cluster.node for pod in self.get("pods"))
        needed = self.cluster.node_steady_seconds if is_on_node else STEADY_SECONDS
        if self.has_settled:
            needed /= 4
        last = observe()
        since = time.monotonic()

        def is_steady() -> bool:
            nonlocal last, since
            outcome = observe()
            if outcome != last:
                last = outcome
                since = time.monotonic()
            is_expected = self.expected is None or is_same(outcome, self.expected[label])
            return is_expected and time.monotonic() - since >= needed

        if self.within(OUTCOME_SECONDS, is_steady) or time.monotonic() - since >= needed:
            return last
        if self.expected is None:
            raise ScenarioError(f"the outcome of {label!r} keeps changing; last: {last}")
        return {"keeps changing": last}

    def show(self, target: str, fields: str | None) -> Json:
        found = self.get(target)
        if found is None:
            return "not found"
        kind = self.resource(target).kind
        if fields is None:
            shown = (
                [outcomes.of_object(one, kind) for one in found] if isinstance(found, list) else outcomes.of_object(found, kind)
            )
        else:
            try:
                shown = jmespath.search(fields, found)
            except jmespath.exceptions.JMESPathTypeError:
                return "a field is missing"
        if isinstance(found, list) and (
            shown is None or (shown and isinstance(shown, list) and all(one is None for one in shown))
        ):
            raise ScenarioError(f"{fields!r} selects nothing of a list: start it with `[].`")
        shown = self.plain(shown)
        return outcomes.in_order(shown) if isinstance(found, list) and isinstance(shown, list) else shown

    def events(self, step: Step) -> Json:
        kind = self.resource(step.subject).kind
        named, _, selector = step.subject.partition("?")
        events = [event for event in self.get("events") if event["involvedObject"].get("kind") == kind]
        if selector or "/" in named:
            names = [one["metadata"]["name"] for one in self.get(step.subject)] if selector else [named.partition("/")[2]]
            events = [event for event in events if event["involvedObject"].get("name") in names]
        return sorted(set(self.plain(outcomes.of_events(events, step.fields.get("reasons")))))

    def await_any_event(self, kind: str) -> None:
        """The absence of an event means nothing unless others about that kind are written."""

        def is_witness(event: Json) -> bool:
            # The scheduler's event does not show that the node writes any.
            return bool(event["involvedObject"].get("kind") == kind and event.get("reason") != "Scheduled")

        if not self.within(OUTCOME_SECONDS, lambda: any(is_witness(event) for event in self.get("events"))):
            raise ScenarioError(f"no event about any {kind} was written, so an empty list of events shows nothing")

    def logs(self, step: Step) -> Json:
        path = self.path_of_one(step.subject)
        query = {key: json.dumps(value).strip('"') for key, value in step.fields.get("with", {}).items()}
        query["container"] = step.fields.get("container") or self.first_container(path)
        answer = self.api.call("GET", f"{path}/log?{urllib.parse.urlencode(query)}")
        return self.plain(answer.text.splitlines() if answer.ok else outcomes.of_answer(answer))

    def make_namespace(self) -> None:
        target = f"namespace/{self.namespace}"
        earlier = self.get(target)
        if earlier is not None:
            if OWN_LABEL not in earlier["metadata"].get("labels", {}):
                raise ScenarioError(f"the cluster has a namespace {self.namespace} that no scenario made")
            self.clean_up()
            self.within(120, lambda: self.get(target) is None)
        answer = self.api.call("POST", "/api/v1/namespaces", {"metadata": {"name": self.namespace, "labels": {OWN_LABEL: ""}}})
        if not answer.ok:
            raise ScenarioError(f"its namespace was refused: {answer.text}")
        self.within(60, lambda: bool(self.get("serviceaccount/default") and self.get("configmap/kube-root-ca.crt")))

    def clean_up(self) -> None:
        """Deletes what the scenario has made, and waits until its pods no longer take room on a node."""
        self.api.call("DELETE", f"/api/v1/namespaces/{self.namespace}")
        for path in reversed(self.made):
            if (
                self.api.call("DELETE", path, {"propagationPolicy": "Background", "gracePeriodSeconds": 1}).ok
                and "/pods/" not in path
            ):
                self.api.merge(path, {"metadata": {"finalizers": None}})
        self.within(60, self.delete_pods)

    def delete_pods(self) -> bool:
        pods = self.get("pods")
        for pod in pods:
            path = self.resource("pods").path(self.namespace, pod["metadata"]["name"])
            if pod["metadata"].get("finalizers"):
                self.api.merge(path, {"metadata": {"finalizers": None}})
            # No agent would confirm the end of a pod on an added node.
            seconds = 1 if pod["spec"].get("nodeName") == self.cluster.node else 0
            if pod["metadata"].get("deletionGracePeriodSeconds") != seconds:
                self.api.call("DELETE", path, {"gracePeriodSeconds": seconds})
        return not pods
