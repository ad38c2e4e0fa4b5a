"""What a kubelet does for one Pod, from its volumes to its deletion. Each Pod has a thread."""

from __future__ import annotations

import copy
import signal
import threading
import time

from harness.kubernetes.bed.commands import BedError
from harness.kubernetes.small.api import is_ready, timestamp
from harness.kubernetes.small.container import Container
from harness.kubernetes.small.sandbox import Host
from harness.kubernetes.small.volumes import Volumes

_FORCED_GRACE_SECONDS = 2  # what a kubelet grants a Pod whose object has vanished


class Pod:
    def __init__(self, machine, pod):
        metadata, spec = pod["metadata"], pod["spec"]
        self.machine, self.object, self.host = machine, pod, None
        self.name, self.namespace, self.uid = (
            metadata["name"],
            metadata["namespace"],
            metadata["uid"],
        )
        self.directory = machine.pod_directory / self.uid
        on_disk = machine.disk / machine.kubelet_directory / "pods" / self.uid
        on_disk.mkdir(parents=True, exist_ok=True)
        self.log = machine.sandbox.logs / f"{self.name}.log"
        self.volumes = Volumes(machine, self.namespace, self.directory / "volumes")
        self._is_real = machine.runtime.runs(pod)
        policy = spec["restartPolicy"]
        self.containers = self._containers("containers", "containerStatuses", policy)
        once = policy.replace("Always", "OnFailure")
        self._initial = self._containers("initContainers", "initContainerStatuses", once)
        self._has_volumes = self._has_vanished = False
        self._reported = self._problem = self._stopping_since = None
        self._ending = threading.Event()
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def services(self):
        found = self.machine.api.all_seen("services")
        return [each for each in found if each["spec"].get("clusterIP", "None") != "None"]

    def note(self, text):
        with self.log.open("a") as log:
            print(f"{timestamp()} kubelet of {self.machine.name}: {text}", file=log)

    def lose_power(self):
        self._ending.set()

    def _containers(self, key, status_key, policy):
        earlier = {each["name"]: each for each in self.object["status"].get(status_key, ())}
        containers = []
        for spec in self.object["spec"].get(key, ()):
            is_real = self._is_real and self.machine.runtime.runs_container(spec)
            containers.append(each := Container(self, spec, is_real=is_real, restart_policy=policy))
            status = earlier.get(each.name, each.status)
            if key == "initContainers" and not is_real:
                each.ended(0)
            elif "running" in status["state"] or status.get("lastState"):  # before a reboot
                each.ended(255)
                each.status["restartCount"] = status["restartCount"]
        return containers

    def _run(self):
        try:
            while not self._ending.wait(0.5):
                try:
                    self._step()
                except BedError as error:
                    if self._problem != str(error):
                        self._problem = str(error)
                        self.note(error)
        except Exception as error:
            self.machine.runtime.errors.append(error)
            self.note(repr(error))
        finally:
            if self.host:
                self.host.remove()  # first, because a machine without power closes no connection
            for each in self._running():
                each.process.kill()
            self.volumes.in_use = set()

    def _step(self):
        if self.machine.is_connected:
            seen = self.machine.api.seen("pods", self.name, self.namespace)
            self._has_vanished = not seen or seen["metadata"]["uid"] != self.uid
            if not self._has_vanished:
                self.object = seen
        if self._has_vanished or "deletionTimestamp" in self.object["metadata"]:
            self._stop()
        elif self._phase() in ("Succeeded", "Failed"):
            self.volumes.in_use = set()
            self._report()
        else:
            self._advance()

    def _advance(self):
        if self._is_real and not self.host:
            labels = self.object["metadata"].get("labels", {}).items()
            specs = [each["spec"] for each in self.services() if each["spec"].get("selector")]
            own = [each["clusterIP"] for each in specs if each["selector"].items() <= labels]
            self.host = Host(self.machine.sandbox, own)
        self.object = self.object | {"status": self.object["status"] | self._addresses()}
        try:
            if self.machine.is_connected:
                self.volumes.set_up(self.object, only_claims=not self._is_real)
                self._has_volumes = True
        finally:
            if self._has_volumes:
                unfinished = [each for each in self._initial if each.final_code != 0]
                for each in unfinished[:1] or self.containers:
                    each.tend()
            self._report()

    def _running(self):
        return [each for each in self._initial + self.containers if each.process]

    def _stop(self):
        if self._stopping_since is None:
            self._stopping_since = time.monotonic()
            for each in self._running():
                self.note(f"stopping {each.name}")
                each.process.signal(signal.SIGTERM)
        granted = not self._has_vanished and self.object["metadata"]["deletionGracePeriodSeconds"]
        is_late = time.monotonic() - self._stopping_since > (granted or _FORCED_GRACE_SECONDS)
        for each in self._running():
            if is_late:
                each.process.kill()
            if (code := each.process.exit_code()) is not None:
                each.ended(code, is_final=True)
        if self._running() or not self.machine.is_connected:
            return
        if not self._has_vanished:
            for each in self.containers:
                if each.final_code is None:
                    each.ended(137, is_final=True)
            self._report()
            options = {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}}
            self.machine.api.delete("pods", self.name, self.namespace, **options)
        self._ending.set()

    def _addresses(self):
        if not self.host:
            return {}
        return {"podIP": self.host.address, "hostIP": self.host.address}

    def _phase(self):
        if (phase := self.object["status"]["phase"]) in ("Succeeded", "Failed"):
            return phase
        if any(each.final_code for each in self._initial):
            return "Failed"
        if None not in (codes := [each.final_code for each in self.containers]):
            return "Failed" if any(codes) else "Succeeded"
        return (
            "Running"
            if any("running" in each.status["state"] for each in self.containers)
            else phase
        )

    def _report(self):
        if not self.machine.is_connected or self.object["status"]["phase"] in (
            "Succeeded",
            "Failed",
        ):
            return
        ready = all(each.status["ready"] for each in self.containers)
        status = {
            "phase": self._phase(),
            "containerStatuses": [each.status for each in self.containers],
            "initContainerStatuses": [each.status for each in self._initial],
        }
        if status == self._reported and ready == is_ready(self.object):
            return
        changes = {"startTime": self.object["status"].get("startTime", timestamp())}
        for key, address in self._addresses().items():
            changes |= {key: address, f"{key}s": [{"ip": address}, {"$patch": "replace"}]}
        if not self._reported or ready != is_ready(self.object):
            since = {"status": str(ready), "lastTransitionTime": timestamp()}
            changes["conditions"] = [
                {"type": each, **since} for each in ("ContainersReady", "Ready")
            ]
        body = {"metadata": {"uid": self.uid}, "status": status | changes}
        self.machine.api.patch("pods", f"{self.name}/status", body, self.namespace)
        self._reported = copy.deepcopy(status)
