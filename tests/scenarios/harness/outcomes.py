"""Turns answers and objects into outcomes that are the same in every run."""

import json
import re

import jmespath

from .api import Answer, Json

# The messages of these reasons quote the container runtime, or name a time.
RUNTIME_REASONS = (
    "ErrImagePull",
    "ImagePullBackOff",
    "StartError",
    "RunContainerError",
    "CreateContainerError",
    "CrashLoopBackOff",
)

PLACEHOLDERS = [
    (re.compile(pattern), placeholder)
    for pattern, placeholder in [
        (r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)", "TIME"),
        (r"(?<![0-9a-f])[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b", "UID"),
        (r"\b(\w+://)?[0-9a-f]{64}\b", "ID"),
        (r"\b(10|172)\.\d+\.\d+\.\d+\b", "ADDRESS"),
        # The letters that Kubernetes uses for hashes and for generated names.
        (r"\b(?=\d*[bcdf])[4-9bcdf]{7,10}\b", "HASH"),
        (r"\b[4-9]{8,10}\b", "HASH"),
        (r"(?<=-)[bcdfghjklmnpqrstvwxz24-9]{5}\b", "XXXXX"),
        (r"(?<=-)[23]\d{7}\b", "MINUTE"),
    ]
]

CONTAINER_LISTS = ("initContainerStatuses", "containerStatuses", "ephemeralContainerStatuses")


def with_placeholders(value: Json, node: str) -> Json:
    if isinstance(value, dict):
        return {with_placeholders(key, node): with_placeholders(value[key], node) for key in sorted(value)}
    if isinstance(value, list):
        return [with_placeholders(one, node) for one in value]
    if not isinstance(value, str):
        return value
    value = value.replace(node, "NODE")
    for pattern, placeholder in PLACEHOLDERS:
        value = pattern.sub(placeholder, value)
    return value


def in_order(values: list[Json]) -> list[Json]:
    return sorted(values, key=lambda value: json.dumps(value, sort_keys=True))


def of_answer(answer: Answer) -> Json:
    """What the client of a write is told."""
    text = str(answer.code)
    if answer.code == 422:
        # Validation's words may differ; tests/peers/api_differential.py compares it in depth.
        causes = answer.body.get("details", {}).get("causes", [])
        text += " " + ", ".join(sorted({cause.get("field", "") for cause in causes}))
    elif not answer.ok:
        text += " " + answer.body.get("message", "")
    warnings = [json.loads(warning.split(" ", 2)[2]) for warning in answer.warnings]
    return {"answer": text, "warnings": warnings} if warnings else text


def of_condition(condition: Json) -> str:
    text = f"{condition['type']}={condition['status']} {condition.get('reason') or ''}".rstrip()
    return f"{text}: {condition['message']}" if condition.get("message") else text


def of_state(state: Json) -> str:
    kind, details = next(iter(state.items()))
    text = " ".join(str(word) for word in (kind, details.get("reason"), details.get("exitCode")) if word is not None)
    if details.get("message") and details.get("reason") not in RUNTIME_REASONS:
        text += f": {details['message']}"
    return text


def of_container(status: Json) -> Json:
    outcome = {key: status[key] for key in ("ready", "started", "restartCount") if key in status}
    return outcome | {key: of_state(status[key]) for key in ("state", "lastState") if status.get(key)}


def of_object(found: Json, kind: str) -> Json:
    """The default fields of `show`."""
    status = dict(found.get("status", {}))
    conditions = sorted(of_condition(condition) for condition in status.pop("conditions", None) or [])
    if kind == "Pod":
        containers = {one["name"]: of_container(one) for field in CONTAINER_LISTS for one in status.get(field, [])}
        status = {key: status[key] for key in ("phase", "reason", "message", "qosClass") if status.get(key)}
        if containers:
            status["containers"] = containers
    if conditions:
        status["conditions"] = conditions
    return status


def of_events(events: list[Json], reasons: list[str] | None) -> list[str]:
    chosen = [event for event in events if reasons is None or event.get("reason") in reasons]
    return [f"{event.get('type')} {event.get('reason')}: {event.get('message')}" for event in chosen]


def words_of(found: Json) -> set[str]:
    """The words that `until` accepts for an object in this state."""
    status = found.get("status", {})
    words = {status.get("phase"), status.get("reason")}
    for condition in status.get("conditions") or []:
        words.add(condition.get("reason"))
        if condition["status"] == "True":
            words.add(condition["type"])
    for container in (one for field in CONTAINER_LISTS for one in status.get(field, [])):
        words.update(details.get("reason") for details in container.get("state", {}).values())
    return {word for word in words if word}


def holds(until: str, found: Json) -> bool:
    """`found` is an object, a list of them, or None for one that does not exist."""
    if until == "Gone":
        return not found
    if re.fullmatch(r"[A-Z]\w*", until):
        objects = found if isinstance(found, list) else [found]
        return bool(found) and all(until in words_of(one) for one in objects)
    try:
        result = jmespath.search(until, found)
    except jmespath.exceptions.JMESPathTypeError:
        # A function was given a field that is not there yet.
        return False
    return found is not None and bool(result)
