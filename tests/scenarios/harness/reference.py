"""Kubernetes itself: its control plane on loopback, and a kubelet with containerd on an emulated machine."""

import base64
import contextlib
import json
import os
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from .api import Api
from .manifests import IMAGE
from .scenario import ScenarioError

REPOSITORY = Path(__file__).parents[3]
PEERS = REPOSITORY / "target/peers"
MACHINE = REPOSITORY / "tests/machines/machine"
PROGRAMS = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet"]
API_PORT = 31700
KUBELET_PORT = 31701
ETCD = "http://127.0.0.1:31702"
ETCD_PEER = "http://127.0.0.1:31703"
# The API server reaches the kubelet by the node's name, which leads to a forwarded port.
NODE = "127.0.0.2"
USERS = {
    "server": "/CN=kube-apiserver",
    "admin": "/O=system:masters/CN=kubernetes-admin",
    "kubelet": f"/O=system:nodes/CN=system:node:{NODE}",
}


def run(*words: str | Path) -> None:
    subprocess.run(words, check=True, stdin=subprocess.DEVNULL)


def make_certificates(folder: Path) -> None:
    def openssl(*words: str) -> None:
        subprocess.run(["openssl", *words], check=True, capture_output=True, cwd=folder)

    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
    authority = ["-addext", "keyUsage=keyCertSign"]
    openssl("req", "-x509", *key, *authority, "-keyout", "ca.key", "-out", "ca.crt", "-subj", "/CN=scenarios")
    signed = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "subjectAltName=DNS:localhost,IP:127.0.0.1"]
    for name, subject in USERS.items():
        openssl("req", "-x509", *key, *signed, "-keyout", f"{name}.key", "-out", f"{name}.crt", "-subj", subject)
    openssl("genrsa", "-out", "tokens.key", "2048")


def write_kubeconfig(folder: Path, user: str) -> Path:
    def data(name: str) -> str:
        return base64.b64encode((folder / name).read_bytes()).decode()

    cluster = {"server": f"https://127.0.0.1:{API_PORT}", "certificate-authority-data": data("ca.crt")}
    identity = {"client-certificate-data": data(f"{user}.crt"), "client-key-data": data(f"{user}.key")}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "reference",
        "contexts": [{"name": "reference", "context": {"cluster": "reference", "user": user}}],
        "clusters": [{"name": "reference", "cluster": cluster}],
        "users": [{"name": user, "user": identity}],
    }
    path = folder / f"{user}.kubeconfig"
    path.write_text(json.dumps(config))
    return path


def wait_for(api: Api, path: str, text: str, folder: Path) -> None:
    deadline = time.monotonic() + 600
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            answer = api.call("GET", path)
            if answer.ok and text in answer.text:
                return
        api.local.connection = None
        time.sleep(1)
    raise ScenarioError(f"Kubernetes did not start: {path} lacks {text!r}; its logs are in {folder}")


@contextlib.contextmanager
def started(folder: Path) -> Iterator[Path]:
    """Gives the kubeconfig. Files and logs go to `folder`, which has to be empty."""
    run(REPOSITORY / "tests/peers/build", PEERS, *PROGRAMS)
    run("docker", "save", "--output", folder / "images.tar", IMAGE, "balsa/pause:1")
    make_certificates(folder)
    kubeconfig = write_kubeconfig(folder, "admin")
    api = Api(kubeconfig)
    with contextlib.ExitStack() as stack:

        def start(name: str, *words: str | Path) -> None:
            log = stack.enter_context((folder / f"{name}.log").open("wb"))
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=folder, process_group=0)
            stack.callback(process.wait)
            stack.callback(os.killpg, process.pid, 9)

        run(MACHINE, "have", "kubelet")
        stack.callback(run, MACHINE, "stop", "kubelet")
        run(MACHINE, "boot", "kubelet")
        files = ["images.tar", "ca.crt", "kubelet.crt", "kubelet.key", write_kubeconfig(folder, "kubelet").name]
        own = REPOSITORY / "tests/scenarios/start-kubelet"
        run(MACHINE, "put", "kubelet", own, PEERS / "kubelet", *(folder / name for name in files), "/root")

        start("etcd", PEERS / "etcd", *etcd_flags())
        start("apiserver", PEERS / "kube-apiserver", *apiserver_flags())
        wait_for(api, "/readyz", "ok", folder)
        client = [f"--kubeconfig={kubeconfig}", "--leader-elect=false", "--secure-port=0", "--kube-api-qps=500"]
        accounts = ["--root-ca-file=ca.crt", "--service-account-private-key-file=tokens.key", "--use-service-account-credentials"]
        start("controllers", PEERS / "kube-controller-manager", *client, *accounts, "--node-monitor-grace-period=5m")
        start("scheduler", PEERS / "kube-scheduler", *client)
        forwards = ["-R", f"{API_PORT}:127.0.0.1:{API_PORT}", "-L", f"{NODE}:{KUBELET_PORT}:127.0.0.1:{KUBELET_PORT}"]
        start("kubelet", MACHINE, "run", "kubelet", *forwards, "/root/start-kubelet", NODE, str(KUBELET_PORT))
        wait_for(api, f"/api/v1/nodes/{NODE}", "KubeletReady", folder)
        yield kubeconfig


def etcd_flags() -> list[str]:
    return [
        "--data-dir=etcd",
        "--unsafe-no-fsync",
        f"--listen-client-urls={ETCD}",
        f"--advertise-client-urls={ETCD}",
        f"--listen-peer-urls={ETCD_PEER}",
        f"--initial-advertise-peer-urls={ETCD_PEER}",
        f"--initial-cluster=default={ETCD_PEER}",
    ]


def apiserver_flags() -> list[str]:
    return [
        f"--etcd-servers={ETCD}",
        "--bind-address=127.0.0.1",
        f"--secure-port={API_PORT}",
        # Only published, and it may not be a loopback address.
        "--advertise-address=10.0.2.2",
        "--client-ca-file=ca.crt",
        "--tls-cert-file=server.crt",
        "--tls-private-key-file=server.key",
        "--kubelet-client-certificate=admin.crt",
        "--kubelet-client-key=admin.key",
        "--kubelet-preferred-address-types=Hostname",
        "--authorization-mode=Node,RBAC",
        "--enable-admission-plugins=NodeRestriction",
        "--allow-privileged",
        "--service-cluster-ip-range=10.96.0.0/16",
        "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
        "--service-account-key-file=tokens.key",
        "--service-account-signing-key-file=tokens.key",
    ]
