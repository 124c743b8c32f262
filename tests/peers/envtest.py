"""Runs the suites of a Go module that use envtest, on Balsa and on a real kube-apiserver, and compares them spec by spec.

    python3 tests/peers/envtest.py "$(balsa envtest)" target/peers [--module MODULE@VERSION PACKAGE...]

Both folders hold etcd, kube-apiserver and kubectl. The module comes from the Go module proxy, and is not changed.
Exit status: 0 no spec fails on Balsa alone; 1 some do, or too few of the default suites' specs pass; 2 a suite could not be run.
"""

import argparse
import json
import os
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

MODULE = "sigs.k8s.io/controller-runtime@v0.25.3"
PACKAGES = [
    "pkg/client",
    "pkg/cache",
    "pkg/controller/controllerutil",
    "pkg/builder",
    "pkg/manager",
    "pkg/webhook",
    "pkg/envtest",
    "pkg/manager/internal/integration",
    "pkg/metrics/filters",
]
# The number of specs in those packages, as docs/CONFORMANCE.md gives it.
SPECS = 867


def go(folder: Path, *words: str) -> str:
    return subprocess.run(["go", *words], cwd=folder, check=True, stdout=subprocess.PIPE, text=True).stdout


def cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run(program: Path, folder: Path, assets: Path, report: Path) -> tuple[dict[str, bool], str]:
    """Whether each spec has passed, and a summary."""
    report.unlink(missing_ok=True)
    cpu, start = cpu_seconds(), time.monotonic()
    with open(report.with_suffix(".log"), "w") as log:
        command = [str(program), f"--ginkgo.json-report={report}", "--ginkgo.seed=1", "--ginkgo.no-color", "--ginkgo.timeout=10m"]
        subprocess.run(
            command, cwd=folder, env={**os.environ, "KUBEBUILDER_ASSETS": str(assets)}, stdout=log, stderr=log, check=False
        )
    if not report.exists():
        print(f"the suite wrote no report: see {log.name}", file=sys.stderr)
        sys.exit(2)
    nodes = json.loads(report.read_text())[0]["SpecReports"]
    specs = {
        f"{' '.join(node['ContainerHierarchyTexts'] or [])} {node['LeafNodeText']} ({node['LeafNodeLocation']['LineNumber']})": node[
            "State"
        ]
        == "passed"
        for node in nodes
        if node["LeafNodeType"] == "It" and node["State"] != "pending"
    }
    setup = sum(node["RunTime"] for node in nodes if node["LeafNodeType"] == "BeforeSuite") / 1e9
    took = f"set-up {setup:5.2f} s, total {time.monotonic() - start:5.1f} s, CPU {cpu_seconds() - cpu:5.1f} s"
    return specs, f"{sum(specs.values()):3} of {len(specs):3}, {took}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("balsa", type=Path)
    parser.add_argument("kubernetes", type=Path)
    parser.add_argument("packages", nargs="*", default=PACKAGES)
    parser.add_argument("--module", default=MODULE)
    parser.add_argument("--out", type=Path, default=Path("target/envtest"), help="for programs, logs and reports")
    options = parser.parse_intermixed_args()
    out = options.out.resolve() / options.module.replace("/", "-")
    source = out / "source"
    if not source.exists():
        with tempfile.TemporaryDirectory() as empty:
            found = json.loads(go(Path(empty), "mod", "download", "-json", options.module))["Dir"]
        # Go's cache is read-only, and suites write beside their sources.
        shutil.copytree(found, source, copy_function=shutil.copyfile)
        subprocess.run(["chmod", "-R", "u+w", source], check=True)
    failures = []
    passed_on_balsa = 0
    for package in options.packages:
        program = out / package.replace("/", "-")
        if not program.exists():
            go(source, "test", "-c", "-vet=off", "-o", str(program), f"./{package}")
        results = []
        for name in ("balsa", "kubernetes"):
            specs, summary = run(program, source / package, getattr(options, name).resolve(), out / f"{program.name}-{name}.json")
            print(f"{package:34}{name:12}{summary}", flush=True)
            results.append(specs)
        if not any(results[1].values()):
            print(f"no spec of {package} passes on Kubernetes, so nothing is compared: see the logs in {out}", file=sys.stderr)
            return 2
        passed_on_balsa += sum(results[0].values())
        failures += [f"{package}: {spec}" for spec, passed in results[1].items() if passed and not results[0].get(spec)]
    print(f"{len(failures)} specs fail on Balsa alone", *failures, sep="\n")
    if options.module == MODULE and options.packages == PACKAGES and passed_on_balsa < SPECS:
        print(f"only {passed_on_balsa} of {SPECS} specs pass on Balsa")
        return 1
    return int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
