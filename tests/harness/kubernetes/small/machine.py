"""A machine with a disk and a kubelet, whose thread sends heartbeats and takes up new Pods.

Like a real kubelet, it registers its Node only when it starts.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import threading
import time
import uuid
from dataclasses import dataclass, field

from harness.kubernetes.bed.programs import KUBERNETES_VERSION
from harness.kubernetes.small.api import ApiError, is_ready, timestamp
from harness.kubernetes.small.pod import Pod

COMPONENT = "app.kubernetes.io/component"
_LEASES = "kube-node-lease"
_HEARTBEAT_SECONDS = 3


@dataclass
class Runtime:
    """What all machines of a bed share."""

    real: set[str]  # the components, or beginnings of names, of the Pods that really run
    environment: dict[str, dict[str, str]]  # further variables, by the name of a container
    # Containers run as root here, so their directories must remain root's.
    imitated_containers: set[str] = field(default_factory=lambda: {"own-directory"})
    errors: list[Exception] = field(default_factory=list)  # faults of the imitation itself

    def runs(self, pod):
        component = pod["metadata"].get("labels", {}).get(COMPONENT)
        return component in self.real or pod["metadata"]["name"].startswith(tuple(self.real))

    def runs_container(self, spec):
        return "command" in spec and spec["name"] not in self.imitated_containers


class Machine:
    def __init__(self, sandbox, api, runtime, name, labels, taints, node_info):
        self.sandbox, self.api, self.runtime, self.name = sandbox, api, runtime, name
        self.labels, self.taints = labels, taints
        self.disk = sandbox.directory / "data/machines" / name
        self.pod_directory = sandbox.directory / "data/pods" / name
        self.is_connected = True  # whether the kubelet reaches the API server
        self.kubelet_directory = "var/lib/kubelet"
        self.command_prefix = []  # of its containers, to take a system call away from them
        self.pods = {}
        self._info = {
            "architecture": "amd64",
            "operatingSystem": "linux",
            "kernelVersion": os.uname().release,
            "kubeletVersion": f"v{KUBERNETES_VERSION}",
            **node_info,
        }
        self._off, self._thread = threading.Event(), None
        self.erase()

    def erase(self):
        """Installs the operating system anew. The power must be off."""
        assert not self._thread
        shutil.rmtree(self.disk, ignore_errors=True)
        for name in ("plugins", "plugins_registry", "pods"):
            (self.disk / self.kubelet_directory / name).mkdir(parents=True)
        self._info["machineID"] = uuid.uuid4().hex

    def power_on(self):
        assert not self._thread
        self._info["bootID"] = str(uuid.uuid4())
        self.register()
        self._off.clear()
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._thread.start()

    def power_off(self):
        self._off.set()
        if self._thread:
            self._thread.join()
        for pod in self.pods.values():
            pod.lose_power()
        for pod in self.pods.values():
            pod.thread.join()
        self.pods, self._thread = {}, None
        shutil.rmtree(self.pod_directory, ignore_errors=True)

    def register(self):
        labels = {"hostname": self.name, "os": "linux", "arch": "amd64"}
        metadata = {
            "name": self.name,
            "labels": {f"kubernetes.io/{key}": value for key, value in labels.items()}
            | self.labels,
            "annotations": {"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
        }
        status = {"capacity": {"cpu": "8", "memory": "32Gi", "pods": "110"}, "nodeInfo": self._info}
        node = {"metadata": metadata, "spec": {"taints": self.taints}, "status": status}
        self.api.create("nodes", node, tolerated=[409])
        self.api.create("leases", self._lease(), _LEASES, tolerated=[409])
        self._report()

    def _run(self):
        renew_at = 0.0
        while not self._off.wait(0.5):
            if not self.is_connected:
                continue
            for pod in self.api.all_seen("pods"):
                uid = pod["metadata"]["uid"]
                if pod["spec"].get("nodeName") == self.name and uid not in self.pods:
                    self.pods = self.pods | {uid: Pod(self, pod)}
            if not (node := self.api.seen("nodes", self.name)):
                continue
            with contextlib.suppress(ApiError):
                if time.monotonic() > renew_at:
                    self.api.patch("leases", self.name, self._lease(), _LEASES)
                    renew_at = time.monotonic() + _HEARTBEAT_SECONDS
                if not is_ready(node) or node["status"].get("volumesInUse", []) != self._in_use():
                    self._report()

    def _lease(self):
        """Once Kubernetes has seen a Lease without a time, it ignores all renewals."""
        spec = {"holderIdentity": self.name, "renewTime": timestamp("microseconds")}
        return {"metadata": {"name": self.name}, "spec": spec}

    def _in_use(self):
        return sorted({name for pod in self.pods.values() for name in pod.volumes.in_use})

    def _report(self):
        ready = {"type": "Ready", "status": "True", "reason": "KubeletReady", "message": ""}
        ready["lastHeartbeatTime"] = timestamp()
        if not (node := self.api.seen("nodes", self.name)) or not is_ready(node):
            ready["lastTransitionTime"] = timestamp()
        status = {"conditions": [ready], "nodeInfo": self._info, "volumesInUse": self._in_use()}
        self.api.patch("nodes", f"{self.name}/status", {"status": status})
