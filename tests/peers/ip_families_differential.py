#!/usr/bin/env python3
"""Sends the same random Service writes to kube-apiserver and to Balsa, and compares the IP families that result.

Runs single-stack first, then restarts Balsa's API server on the same store as dual-stack. Exit code 0: no differences.
"""

import argparse
import pathlib
import random
import sys
import tempfile

from api_differential import SERVICE_CIDR, Processes, identities, start_balsa, start_kubernetes, start_store

SERVICES = "/api/v1/namespaces/default/services"


def change(chance, number, is_new=False):
    """Some of the fields that decide the families. The addresses are in the band that is not given out unasked."""
    v4, v6 = f"10.96.0.{number}", f"fd00:10:96::{number:x}"
    choices = {
        "ipFamilyPolicy": [None, "SingleStack", "PreferDualStack", "RequireDualStack"],
        "ipFamilies": [None, ["IPv4"], ["IPv6"], ["IPv4", "IPv6"], ["IPv6", "IPv4"]],
        # Neither server lets a Service become headless, but kube-apiserver 1.36 panics on the attempt.
        "clusterIPs": [None, [v4], [v6], [v4, v6], [v6, v4]] + [["None"]] * is_new,
        "selector": [None, {"app": "a"}],
    }
    spec = {key: chance.choice(values) for key, values in choices.items() if chance.random() < 0.4}
    if spec.get("clusterIPs"):
        spec["clusterIP"] = spec["clusterIPs"][0]
    return spec


def outcome(answer):
    """What has to be equal: allocated addresses are random, so only their families count."""
    if answer.code == 0:
        return 0, answer.body
    if answer.code >= 300:
        return answer.code, sorted({cause["field"] for cause in answer.body.get("details", {}).get("causes", [])})
    spec = answer["spec"]
    addresses = [ip if ip == "None" else "IPv6" if ":" in ip else "IPv4" for ip in spec["clusterIPs"]]
    return answer.code, spec["ipFamilyPolicy"], spec["ipFamilies"], addresses


def compare(servers, chance, rounds):
    """Creates a Service, patches it five times and deletes it. Returns the number of requests and of differences."""
    requests = differences = 0
    for round_ in range(rounds):
        name, number = f"s{round_}", 20 + round_ % 200
        service = {"metadata": {"name": name}, "spec": {"ports": [{"port": 80}], **change(chance, number, is_new=True)}}
        steps = [("POST", SERVICES, service, "application/json")]
        steps += [("PATCH", f"{SERVICES}/{name}", {"spec": change(chance, number)}, "application/merge-patch+json") for _ in range(5)]
        for method, path, body, kind in steps:
            theirs, ours = (outcome(server.call(method, path, body, kind=kind)) for server in servers)
            requests += 1
            if theirs != ours:
                differences += 1
                print(f"{name}: {method} {body['spec']}\n  kubernetes {theirs}\n  balsa      {ours}")
            if theirs != ours or (method == "POST" and ours[0] != 201):
                break
        for server in servers:
            server.call("DELETE", f"{SERVICES}/{name}")
    return requests, differences


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--store", required=True, type=pathlib.Path, help="balsa-store")
    parser.add_argument("--apiserver", required=True, type=pathlib.Path, help="balsa-apiserver")
    parser.add_argument("--peers", required=True, type=pathlib.Path, help="the folder of etcd and the Kubernetes programs")
    parser.add_argument("--rounds", type=int, default=400)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    base = pathlib.Path(tempfile.mkdtemp(prefix="ip-families-"))
    identities(base)
    store = start_store(Processes(base), options.store.absolute())
    failed = False
    for service_cidr in (SERVICE_CIDR, f"{SERVICE_CIDR},fd00:10:96::/112"):
        processes = Processes(pathlib.Path(tempfile.mkdtemp(dir=base)))
        balsa = start_balsa(processes, store, options.apiserver.absolute(), base, service_cidr)
        kubernetes = start_kubernetes(processes, options.peers.resolve(), base, service_cidr)
        balsa.until("it is ready", lambda: balsa.call("GET", "/readyz").code == 200)
        requests, differences = compare([kubernetes, balsa], random.Random(options.seed), options.rounds)
        print(f"{service_cidr}: {requests} requests, {differences} differences")
        # A round goes on after its first request only if both servers have created the Service.
        if requests <= options.rounds:
            print("no Service was created on both servers")
            failed = True
        failed |= differences > 0
        processes.end()
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
