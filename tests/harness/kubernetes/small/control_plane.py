"""Runs etcd, the API server, the scheduler and the controllers that the chart depends on."""

from __future__ import annotations

import contextlib
import json

from harness.kubernetes.bed.commands import run
from harness.kubernetes.bed.programs import ETCD, KUBERNETES_VERSION, conda_environment
from harness.kubernetes.small.api import NAMESPACE, PORT, TOKEN, Api, ApiError
from harness.kubernetes.small.sandbox import ROUTER, SERVICES, Process
from harness.wait import eventually

NODE_GRACE_SECONDS = 15  # after so long without a heartbeat, a node is Unknown

_CONTROLLERS = """
    attachdetach daemonset deployment disruption garbagecollector job namespace nodelifecycle
    persistentvolume-binder podgc pv-protection pvc-protection replicaset resourcequota
    root-ca-cert-publisher serviceaccount statefulset taint-eviction-controller
"""
_OUTAGE = f"""
table ip outage {{
  chain input {{ type filter hook input priority 0; tcp dport {PORT} reject with tcp reset; }}
}}
"""


def install():
    """Returns the directory of the programs, which all checkouts share."""
    parts = [f"kubernetes-{part}={KUBERNETES_VERSION}" for part in ("server", "client")]
    return conda_environment("control-plane", [*parts, ETCD]) / "bin"


class ControlPlane:
    def __init__(self, sandbox):
        self.programs = install()
        self.kubeconfig = sandbox.directory / "kubeconfig"
        self._sandbox = sandbox
        self._processes = []
        self._key, self._certificate = sandbox.directory / "key", sandbox.directory / "certificate"
        self._create_credentials()
        self.api = Api(sandbox, self._certificate)

    def start(self, api_options=()):
        self._start("etcd", "--data-dir=/run/etcd", "--logger=zap", "--log-level=error")
        self._start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--advertise-address={ROUTER}",
            f"--service-cluster-ip-range={SERVICES}",
            "--allow-privileged",
            "--authorization-mode=RBAC",
            "--enable-priority-and-fairness=false",
            "--endpoint-reconciler-type=none",
            # Both need a later etcd.
            "--feature-gates=WatchList=false,SizeBasedListCostEstimate=false",
            "--token-auth-file=/run/tokens",
            f"--tls-cert-file={self._certificate}",
            f"--tls-private-key-file={self._key}",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-account-key-file={self._certificate}",
            f"--service-account-signing-key-file={self._key}",
            *api_options,
        )
        eventually(lambda: self.api.call("GET", "/readyz"), "the API server", retry_on=ApiError)
        client = [f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0"]
        self._start("kube-scheduler", *client)
        self._start(
            "kube-controller-manager",
            *client,
            f"--controllers={','.join(_CONTROLLERS.split())}",
            f"--root-ca-file={self._certificate}",
            "--flex-volume-plugin-dir=/run/flex",
            "--node-monitor-period=1s",
            f"--node-monitor-grace-period={NODE_GRACE_SECONDS}s",
            "--pvclaimbinder-sync-period=3s",
        )

    @contextlib.contextmanager
    def outage(self):
        """No client reaches the API server, not even the controllers or the test."""
        run(*self._sandbox.prefix, "nft", "-f", "-", stdin=_OUTAGE)
        try:
            yield
        finally:
            self._sandbox.shell("nft delete table ip outage")

    def close(self):
        for process in reversed(self._processes):
            process.kill()
        self.api.close()

    def _start(self, name, *options):
        command, log = [self.programs / name, *options], self._sandbox.logs / f"{name}.log"
        frugal = {"GOGC": "300", "GOMAXPROCS": "1"}
        self._processes.append(Process(self._sandbox.prefix, command, log, frugal))

    def _create_credentials(self):
        self._sandbox.shell(f"echo {TOKEN},admin,admin,system:masters >/run/tokens")
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-keyout", self._key]
        names = ["-subj", "/CN=api", "-addext", f"subjectAltName=IP:{ROUTER}"]
        run("openssl", "req", "-x509", "-nodes", *key, *names, "-out", self._certificate)
        trust = {"certificate-authority": str(self._certificate)}
        entries = {
            "cluster": {"server": f"https://{ROUTER}:{PORT}", **trust},
            "user": {"token": TOKEN},
            "context": {"cluster": "bed", "user": "bed", "namespace": NAMESPACE},
        }
        config = {f"{kind}s": [{"name": "bed", kind: entry}] for kind, entry in entries.items()}
        self.kubeconfig.touch(0o600)
        self.kubeconfig.write_text(json.dumps({"current-context": "bed", **config}))


if __name__ == "__main__":
    install()
