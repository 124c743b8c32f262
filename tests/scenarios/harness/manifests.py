"""Fills in what a scenario's manifest leaves out."""

import copy

from .api import Json

IMAGE = "balsa/busybox:1"
WAITING = ["sh", "-c", "trap 'exit 0' TERM; sleep 3600 & wait"]
WITH_SELECTOR = ("Deployment", "ReplicaSet", "StatefulSet", "DaemonSet")


def completed(manifest: Json, api_version: str) -> Json:
    manifest = copy.deepcopy(manifest)
    kind = manifest["kind"]
    manifest.setdefault("apiVersion", api_version)
    metadata = manifest.setdefault("metadata", {})
    if "generateName" not in metadata:
        metadata.setdefault("name", "p" if kind == "Pod" else "x")
    if kind == "Pod":
        complete_pod(manifest.setdefault("spec", {}))
    elif kind == "Job":
        complete_job(manifest.setdefault("spec", {}))
    elif kind == "CronJob":
        complete_job(manifest["spec"].setdefault("jobTemplate", {}).setdefault("spec", {}))
    elif kind in WITH_SELECTOR or kind == "ReplicationController":
        spec = manifest.setdefault("spec", {})
        template = spec.setdefault("template", {})
        labels = template.setdefault("metadata", {}).setdefault("labels", {})
        if "selector" not in spec:
            own = {"app": labels.setdefault("app", metadata["name"])}
            spec["selector"] = {"matchLabels": own} if kind in WITH_SELECTOR else own
        elif not labels:
            labels["app"] = metadata["name"]
        complete_pod(template.setdefault("spec", {}))
    return manifest


def complete_job(spec: Json) -> None:
    pod = spec.setdefault("template", {}).setdefault("spec", {})
    pod.setdefault("restartPolicy", "Never")
    complete_pod(pod)


def complete_pod(spec: Json) -> None:
    spec.setdefault("terminationGracePeriodSeconds", 2)
    spec.setdefault("containers", [{}])
    for field, letter in (("containers", "c"), ("initContainers", "i")):
        for number, container in enumerate(spec.get(field, []), start=1):
            container.setdefault("name", letter if number == 1 else f"{letter}{number}")
            if "run" in container:
                container["command"] = ["sh", "-c", container.pop("run")]
            elif "args" not in container and "image" not in container:
                container.setdefault("command", WAITING)
            container.setdefault("image", IMAGE)
