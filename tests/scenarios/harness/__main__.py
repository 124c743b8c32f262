"""Compares a cluster with the outcomes recorded on Kubernetes, or records them. See tests/scenarios/README.md."""

import argparse
import difflib
import os
import re
import shutil
import signal
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from . import reference, scenario
from .api import Api
from .play import STEADY_SECONDS, Cluster, Play
from .reference import REPOSITORY
from .scenario import Scenario, ScenarioError

# Takes a scenario, and gives what is wrong with it or "".
Check = Callable[[Scenario], str]


def pinned_release() -> str:
    module = (REPOSITORY / "tests/peers/kubernetes/go.mod").read_text()
    return str(re.findall(r"k8s\.io/kubernetes (v\S+)", module)[0])


def connect(kubeconfig: Path, patience: int, node_steady_seconds: float) -> Cluster:
    api = Api(kubeconfig)
    api.discover()
    nodes = api.call("GET", "/api/v1/nodes").body["items"]
    if len(nodes) != 1:
        raise ScenarioError(f"the scenarios need a cluster with one node, not {len(nodes)}")
    return Cluster(api, nodes[0]["metadata"]["name"], patience, node_steady_seconds)


def compare(cluster: Cluster, one: Scenario) -> str:
    expected = one.expected(pinned_release(), (REPOSITORY / "docs/CONFORMANCE.md").read_text())
    play = Play(cluster, one, expected)
    play.run()
    if play.is_complete and scenario.is_same(play.outcomes, expected):
        return ""
    reached = {label: expected[label] for label in play.outcomes}
    sides = [scenario.as_text(outcomes).splitlines() for outcomes in (reached, play.outcomes)]
    return "\n".join(difflib.unified_diff(sides[0], sides[1], "expected", "found", n=5, lineterm="")) or "outcomes are missing"


def record(cluster: Cluster, one: Scenario) -> str:
    play = Play(cluster, one, None)
    play.run()
    if not play.is_complete:
        return scenario.as_text(play.outcomes)
    one.save(play.outcomes, cluster.api.call("GET", "/version").body["gitVersion"])
    return ""


def run_all(scenarios: list[Scenario], check: Check, parallel: int) -> list[Scenario]:
    """Prints a line for each scenario, and gives those that failed."""

    def fails(one: Scenario) -> bool:
        since = time.monotonic()
        try:
            problem = check(one)
        except (ScenarioError, OSError, KeyError, ValueError) as error:
            problem = f"{type(error).__name__}: {error}"
        verdict = "FAILED" if problem else "known " if one.known else "ok    "
        details = "".join(f"    {line}\n" for line in problem.splitlines())
        print(f"{verdict} {one.path.parent.name}/{one.name} ({time.monotonic() - since:.0f} s)\n{details}", end="", flush=True)
        return bool(problem)

    together = [one for one in scenarios if not one.runs_alone]
    with ThreadPoolExecutor(parallel) as pool:
        failed = [one for one, has_failed in zip(together, pool.map(fails, together)) if has_failed]
    return failed + [one for one in scenarios if one.runs_alone and fails(one)]


def chosen(folder: Path, texts: list[str]) -> list[Scenario]:
    paths = sorted([*folder.rglob("*.yaml"), *folder.rglob("*.yml")])
    for text in texts:
        if not any(text in str(path.relative_to(folder)) for path in paths):
            raise ScenarioError(f"no scenario has {text!r} in its path")
    scenarios: dict[str, Scenario] = {}
    for path in paths:
        if texts and not any(text in str(path.relative_to(folder)) for text in texts):
            continue
        if path.stem in scenarios:
            raise ScenarioError(f"two scenarios have the name {path.stem}")
        try:
            scenarios[path.stem] = scenario.read(path)
        except ScenarioError as error:
            raise ScenarioError(f"{path}: {error}") from error
    if not scenarios:
        raise ScenarioError(f"{folder} holds no scenario")
    return list(scenarios.values())


def options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/scenarios/run", description=__doc__)
    verbs = parser.add_subparsers(dest="verb", required=True)
    comparing = verbs.add_parser("compare", help="run them on a cluster, and compare with the record")
    comparing.add_argument("kubeconfig", type=Path)
    recording = verbs.add_parser("record", help="run them on Kubernetes, and rewrite the record")
    recording.add_argument("--kubeconfig", type=Path, help="of a running Kubernetes, such as that of `reference`")
    for verb, parallel in ((comparing, 12), (recording, 6)):
        verb.add_argument("texts", nargs="*", metavar="TEXT", help="only the scenarios with one of these in their path")
        verb.add_argument("--parallel", type=int, default=parallel)
        verb.add_argument("--folder", type=Path, default=REPOSITORY / "tests/scenarios", help="where the scenarios are")
    verbs.add_parser("reference", help="start Kubernetes, print its kubeconfig and wait for Ctrl-C")
    return parser.parse_args()


def reference_folder() -> Path:
    folder = REPOSITORY / "target/scenarios-reference"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    return folder


def record_all(scenarios: list[Scenario], kubeconfig: Path, parallel: int) -> list[Scenario]:
    cluster = connect(kubeconfig, patience=4, node_steady_seconds=8)
    return run_all(scenarios, lambda one: record(cluster, one), parallel)


def main() -> int:
    given = options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if given.verb == "reference":
        with reference.started(reference_folder()) as kubeconfig:
            print(kubeconfig, flush=True)
            signal.pause()
        return 0
    scenarios = chosen(given.folder, given.texts)
    if given.verb == "compare":
        cluster = connect(given.kubeconfig, int(os.environ.get("BALSA_TEST_PATIENCE", "1")), STEADY_SECONDS)
        failed = run_all(scenarios, lambda one: compare(cluster, one), given.parallel)
    elif given.kubeconfig:
        failed = record_all(scenarios, given.kubeconfig, given.parallel)
    else:
        with reference.started(reference_folder()) as kubeconfig:
            failed = record_all(scenarios, kubeconfig, given.parallel)
    known = [one for one in scenarios if one.known and one not in failed]
    print(f"{len(scenarios)} scenarios: {len(failed)} failed, {len(known)} with a known difference")
    for one in failed:
        print(f"failed: {one.path.parent.name}/{one.name}")
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (ScenarioError, OSError) as error:
        print(f"scenarios: {error}", file=sys.stderr)
        sys.exit(2)
    except KeyboardInterrupt:
        sys.exit(130)
