"""A scenario's file: its steps, then the recorded outcomes, then those of a known difference."""

import hashlib
import json
import re
from collections.abc import Hashable
from dataclasses import dataclass
from pathlib import Path

import yaml

from .api import Json

# The kinds of steps, with their further keys.
STEPS = {
    "create": {"dryRun"},
    "patch": {"with", "type", "subresource"},
    "delete": {"with"},
    "evict": {"with"},
    "wait": {"until", "seconds"},
    "show": {"fields"},
    "events": {"reasons"},
    "logs": {"container", "with"},
    "exec": {"run", "container"},
    "sleep": set(),
    "node": {"labels", "taints", "allocatable"},
    "alone": set(),
}

WITHOUT_OUTCOME = ("sleep", "node", "alone")

RECORD_START = "--- # Recorded"

# A step's label and its outcome, in the order of the steps.
Outcomes = dict[str, Json]


class ScenarioError(Exception):
    """The file is wrong, or the cluster did not let the scenario run."""


@dataclass(frozen=True)
class Step:
    number: int
    verb: str
    fields: dict[str, Json]

    @property
    def subject(self) -> Json:
        return self.fields[self.verb]

    @property
    def label(self) -> str:
        subject = self.subject["kind"] if self.verb == "create" else self.subject
        return f"{self.number} {self.verb} {subject}"


@dataclass(frozen=True)
class Scenario:
    path: Path
    steps: list[Step]
    # Of the steps, to notice that they have changed since the recording.
    digest: str
    record: dict[str, Json] | None
    known: dict[str, Json] | None

    @property
    def name(self) -> str:
        return self.path.stem

    @property
    def runs_alone(self) -> bool:
        return any(step.verb in ("alone", "node") for step in self.steps)

    def expected(self, release: str, conformance: str) -> Outcomes:
        """What Balsa has to give: the outcomes on Kubernetes, but for a known difference."""
        if self.record is None:
            raise ScenarioError("it has no recorded outcomes")
        if self.record["digest"] != self.digest:
            raise ScenarioError("its steps have changed since it was recorded")
        if self.record["kubernetes"] != release:
            raise ScenarioError(f"it was recorded on {self.record['kubernetes']}, but Balsa follows {release}")
        outcomes: Outcomes = self.record["outcomes"]
        if self.known is None:
            return outcomes
        if self.known["known"] not in known_rows(conformance):
            raise ScenarioError(f"docs/CONFORMANCE.md has no row {self.known['known']!r}")
        own: Outcomes = self.known["outcomes"]
        for label in own:
            if label not in outcomes or outcomes[label] == own[label]:
                raise ScenarioError(f"{label!r} is no difference from the recorded outcomes")
        return outcomes | own

    def save(self, outcomes: Outcomes, release: str) -> None:
        documents = re.split(r"(?m)^(?=---)", self.path.read_text())
        record = {"kubernetes": release, "digest": self.digest, "outcomes": outcomes}
        documents[1:2] = [f"{RECORD_START}\n{as_text(record)}"]
        self.path.write_text(documents[0].rstrip("\n") + "\n" + "".join(documents[1:]))


def known_rows(conformance: str) -> list[str]:
    """The first cells of the known differences, without the tables' heads."""
    tables = conformance.partition("\n## Known differences\n")[2]
    return re.findall(r"(?m)^\| (.+?) \|.*$(?!\n\|--)", tables)


def is_same(one: Json, other: Json) -> bool:
    """Unlike `==`, it tells 1 from true."""
    return json.dumps(one, sort_keys=True) == json.dumps(other, sort_keys=True)


class StrictLoader(yaml.SafeLoader):
    """Refuses a key that stands twice, of which PyYAML would take the last."""

    def construct_mapping(self, node: yaml.MappingNode, deep: bool = False) -> dict[Hashable, Json]:
        keys = [key.value for key, _ in node.value]
        for key in keys:
            if keys.count(key) > 1:
                raise ScenarioError(f"the key {key!r} stands twice")
        return super().construct_mapping(node, deep)


def as_text(value: Json) -> str:
    return yaml.safe_dump(json.loads(json.dumps(value)), sort_keys=False, width=1000, allow_unicode=True)


def read_step(number: int, fields: Json) -> Step:
    verbs = [key for key in fields if key in STEPS] if isinstance(fields, dict) else []
    if len(verbs) != 1:
        raise ScenarioError(f"step {number} needs exactly one of {', '.join(STEPS)}")
    unknown = set(fields) - STEPS[verbs[0]] - {verbs[0]}
    if unknown:
        raise ScenarioError(f"step {number}: {verbs[0]} has no key {min(unknown)!r}")
    return Step(number, verbs[0], fields)


def read(path: Path) -> Scenario:
    try:
        listed, record, known, *others = [*yaml.load_all(path.read_text(), StrictLoader), None, None, None]
        digest = hashlib.sha256(json.dumps(listed, sort_keys=True).encode()).hexdigest()[:12]
    except (yaml.YAMLError, TypeError) as error:
        raise ScenarioError(str(error)) from error
    if not isinstance(listed, list) or not listed:
        raise ScenarioError("its first document is not a list of steps")
    steps = [read_step(number, fields) for number, fields in enumerate(listed, start=1)]
    if any(others):
        raise ScenarioError("it has more than three documents")
    if all(step.verb in WITHOUT_OUTCOME for step in steps):
        raise ScenarioError("none of its steps has an outcome")
    return Scenario(path, steps, digest, record, known)
