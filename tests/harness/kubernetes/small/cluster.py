"""The small bed as tests use it: its nodes, what can happen to them, and the release `curve`.

Leaving the `with` block ends all processes and removes all data. The logs stay in DIRECTORY/logs.
Meanwhile, `DIRECTORY/enter kubectl get pods` and `DIRECTORY/enter curve status` work in a shell.
"""

from __future__ import annotations

import base64
import contextlib
import json
import shlex
import shutil
import signal
import threading

from harness.chart import CHART
from harness.kubernetes.bed.commands import BedError, run
from harness.kubernetes.small import storage
from harness.kubernetes.small.api import NAMESPACE, ApiError, is_ready, timestamp
from harness.kubernetes.small.control_plane import ControlPlane
from harness.kubernetes.small.machine import COMPONENT, Machine, Runtime
from harness.kubernetes.small.sandbox import PATH, Host, Sandbox
from harness.paths import BUILD
from harness.wait import SECONDS, eventually

_REAL = ("metaserver", "chunkserver", "operator", "pool")
_WATCHED = """
    configmaps nodes persistentvolumeclaims persistentvolumes pods secrets services
    volumeattachments
"""
_SMALL_VALUES = {
    "checkNodes": False,  # It needs "preflight" and "node-check" among the real Pods.
    "chunkserver": {"dataBytes": "256MiB"},
    "metaserver": {"walBytes": "64MiB"},
    "pool": {"copysets": 4},
}


class SmallBed:
    """`real` names further Pods that really run, by component or by the beginning of the name."""

    def __init__(self, directory, real=(), api_options=()):
        self.directory = directory
        self.runtime = Runtime({*_REAL, *real}, {"chunkserver": {"CURVE_WAL_BYTES": "64MiB"}})
        self.machines = {}
        self.provisioned_drivers = {storage.NETWORK_DRIVER}  # their claims get a directory
        self._api_options = api_options

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            stack.callback(shutil.rmtree, self.directory / "data", ignore_errors=True)
            self.sandbox = stack.enter_context(contextlib.closing(Sandbox(self.directory)))
            self.control_plane = stack.enter_context(contextlib.closing(ControlPlane(self.sandbox)))
            self.control_plane.start(self._api_options)
            self.api = self.control_plane.api
            for kind in _WATCHED.split():
                self.api.watch(kind)
            self.api.create("namespaces", {"metadata": {"name": NAMESPACE}})
            storage.create_network_class(self.api)
            threading.Thread(target=self._serve_storage, daemon=True).start()
            self._workstation = Host(self.sandbox)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        with self._stack:
            for machine in self.machines.values():
                self._stack.callback(machine.power_off)
            with contextlib.suppress(ApiError):
                for kind in (
                    "events",
                    "nodes",
                    "persistentvolumeclaims",
                    "persistentvolumes",
                    "pods",
                ):
                    lines = "\n".join(map(json.dumps, self.api.list(kind)))
                    (self.sandbox.logs / f"{kind}.jsonl").write_text(lines)
        if self.runtime.errors:
            raise ExceptionGroup("an imitated kubelet failed", self.runtime.errors)
        self.check_operator_log()

    def check_operator_log(self):
        """A restart would hide that the operator has crashed."""
        _, crash, rest = self.log("curve-operator").partition("Traceback")
        assert not crash, f"the operator has crashed: {crash}{rest[:4000]}"

    def _serve_storage(self):
        while not self.api.closed.wait(0.5):
            with contextlib.suppress(ApiError):
                storage.attach(self.api)
                storage.provision(self.api, self.provisioned_drivers)

    # --- Observing ------------------------------------------------------------------------------

    def pods(self, component=None, node=None):
        """The Pods of all namespaces by name, as last seen by a watch."""
        return {
            pod["metadata"]["name"]: pod
            for pod in self.api.all_seen("pods")
            if component in (None, pod["metadata"].get("labels", {}).get(COMPONENT))
            and node in (None, pod["spec"].get("nodeName"))
        }

    def servers(self, node=None):
        return self.pods("metaserver", node) | self.pods("chunkserver", node)

    def log(self, beginning):
        """The output of all Pods, past and present, whose names begin so."""
        paths = sorted(self.sandbox.logs.glob(f"{beginning}*.log"), key=lambda p: p.stat().st_mtime)
        return "".join(path.read_text(errors="replace") for path in paths)

    def note(self, text):
        print(timestamp(), text, flush=True)

    def describe(self):
        lines = [
            f"{name} on {pod['spec'].get('nodeName')}: {'ready' if is_ready(pod) else 'NOT READY'}"
            for name, pod in sorted(self.pods().items())
            if self.runtime.runs(pod) or not is_ready(pod)
        ]
        lines += self.log("curve-operator").splitlines()[-25:]
        return "\n".join([*lines, f"All logs are in {self.sandbox.logs}."])

    def wait(self, probe, what, **options):
        """`eventually`, which here reports the Pods and the operator's log."""
        __tracebackhide__ = True
        defaults = {"explain": self.describe, "retry_on": BedError, "pause_seconds": 0.5}
        return eventually(probe, what, **defaults | options)

    # --- Programs -------------------------------------------------------------------------------

    def prefix(self):
        """Runs a command on an administrator's workstation, with access to Kubernetes and Curve."""
        keyring = self.directory / "keyring"
        if secret := self.api.seen("secrets", "curve-keyring"):
            self._replace(keyring, base64.b64decode(secret["data"]["keyring"]).decode(), 0o600)
        services = (self.api.seen("services", f"curve-metaserver-{n}") for n in range(7))
        addresses = [f"{each['spec']['clusterIP']}:7101" for each in services if each]
        prefix = [
            *self._workstation.prefix,
            *("env", "-i", f"HOME={self.directory}", "AWS_EC2_METADATA_DISABLED=true", "GOGC=400"),
            f"PATH={self.control_plane.programs}:{BUILD}/bin:{PATH}",
            f"KUBECONFIG={self.control_plane.kubeconfig}",
            "CURVE_ROOT=/nonexistent",
            f"CURVE_METASERVERS={','.join(addresses)}",
            f"CURVE_SECRET_FILE={keyring}",
        ]
        self._replace(
            self.directory / "enter", f'#!/bin/sh\nexec {shlex.join(prefix)} "$@"\n', 0o700
        )
        return prefix

    def _replace(self, path, text, mode):
        new = path.with_suffix(f".{threading.get_ident()}")
        new.touch(mode)
        new.write_text(text)
        new.replace(path)

    def run(self, *command, **options):
        return run(*self.prefix(), *command, **options)

    def kubectl(self, *arguments, **options):
        return self.run("kubectl", *arguments, **options)

    def curve(self, *arguments, **options):
        return json.loads(self.run("curve", *arguments, "--json", **options))

    def container(self, pod, name=None):
        found = self.pods()[pod]
        running = self.machines[found["spec"]["nodeName"]].pods[found["metadata"]["uid"]]
        return next(each for each in running.containers if name in (None, each.name))

    def exec(self, pod, *command, container=None, stdin=""):
        """Returns a CompletedProcess."""
        return self.container(pod, container).execute(command, stdin)

    def kill(self, pod):
        """Kills the Pod's first container, if that runs. Its kubelet restarts it."""
        with contextlib.suppress(KeyError):
            if process := self.container(pod).process:
                self.note(f"killing {pod}")
                process.signal(signal.SIGKILL)

    def install(self, values=None, *flags, chart=CHART):
        """Returns Helm's output, once the pools exist."""
        small = self.directory / "small-values.json"
        small.write_text(json.dumps(_SMALL_VALUES))
        return self._helm("install", chart, values, f"--values={small}", *flags)

    def upgrade(self, values=None, *flags, chart=CHART):
        return self._helm("upgrade", chart, values, "--reuse-values", *flags)

    def _helm(self, verb, chart, values, *flags):
        self.note(f"helm {verb}")
        flags = ["--timeout=240s", "--disable-openapi-validation", *flags, "--values=-"]
        try:
            return self.run("helm", verb, "curve", chart, *flags, stdin=json.dumps(values or {}))
        except BedError as error:
            error.add_note(self.describe())
            raise

    def wait_until_ready(self):
        def are_ready():
            operators = self.pods("operator")
            return operators and all(map(is_ready, (self.servers() | operators).values()))

        self.wait(are_ready, "the servers and the operator are ready")

    # --- Nodes ----------------------------------------------------------------------------------

    def add_node(self, *names, labels=None, taints=(), node_info=None):
        """Returns when Kubernetes has found these nodes ready."""
        for name in names:
            self.note(f"adding {name}")
            traits = labels or {}, list(taints), node_info or {}
            self.machines[name] = Machine(self.sandbox, self.api, self.runtime, name, *traits)
            self.machines[name].power_on()
        self.wait(
            lambda: all("not-ready" not in str(self.api.get("nodes", n)["spec"]) for n in names),
            f"{names} are ready",
        )

    def cordon(self, node):
        self.api.patch("nodes", node, {"spec": {"unschedulable": True}})

    def uncordon(self, node):
        self.api.patch("nodes", node, {"spec": {"unschedulable": False}})

    def taint(self, node, taint):
        """Takes kubectl's notation: KEY:EFFECT adds a taint, and KEY- removes it."""
        self.kubectl("taint", "node", node, taint)

    def evict(self, pod, namespace=NAMESPACE):
        """Returns whether Kubernetes has agreed."""
        body = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
        return bool(self.api.create("pods", body, namespace, f"{pod}/eviction", [404, 429]))

    def drain(self, node, *, cordon=True, seconds=SECONDS):
        """Evicts all Pods but those of DaemonSets. Raises WaitTimeoutError, and never forces.

        Like `kubectl drain`, it does not wait for Pods that arrive later, and it repeats a refused
        eviction every 5 seconds by name, even if another Pod has that name by then.
        """

        def remaining():
            for name, namespace in sorted(refused):
                if self.evict(name, namespace) or not self.api.get("pods", name, namespace):
                    refused.remove((name, namespace))
            present = {pod["metadata"]["uid"] for pod in self.pods(node=node).values()}
            return sorted(refused) + [each["name"] for each in listed if each["uid"] in present]

        self.note(f"draining {node}")
        if cordon:
            self.cordon(node)
        listed = [pod["metadata"] for pod in self.pods(node=node).values()]
        listed = [each for each in listed if "DaemonSet" not in str(each.get("ownerReferences"))]
        refused = {(each["name"], each["namespace"]) for each in listed}
        patience = {"seconds": seconds, "pause_seconds": 5}
        self.wait(remaining, f"{node} is drained", holds=lambda pods: pods == [], **patience)

    def power_off(self, node):
        self.note(f"powering off {node}")
        self.machines[node].power_off()

    def power_on(self, node):
        """Also registers the Node if it was deleted."""
        self.note(f"powering on {node}")
        self.machines[node].power_on()

    def cut(self, *nodes):
        """Their kubelets lose the API server. Their Pods run on, and still reach it."""
        for node in nodes:
            self.machines[node].is_connected = False

    def reconnect(self, *nodes):
        for node in nodes:
            self.machines[node].is_connected = True

    def delete_node(self, node, *, keep_machine=False):
        if not keep_machine:
            self.power_off(node)
            self.machines.pop(node).erase()
        self.note(f"deleting the Node {node}")
        self.api.delete("nodes", node)

    def register(self, node):
        self.machines[node].register()

    def reimage(self, node, *, keep_node=True):
        """The machine returns under its name, with an empty disk and another machine id."""
        self.power_off(node)
        self.machines[node].erase()
        if not keep_node:
            self.delete_node(node, keep_machine=True)
        self.power_on(node)

    # --- Workloads ------------------------------------------------------------------------------

    def workload(self, name, node, **pod_spec):
        """Creates a StatefulSet in `default` with a Curve volume, and returns its ready Pod.

        The Pod, NAME-0, prefers that node and only looks as if it ran.
        """
        volume = self.curve("volume", "create", name, "16MiB")["volume"]
        handle = f"curve-{volume['volume_id']}-{volume['uuid']}"
        size, shape = (
            {"storage": "16Mi"},
            {"accessModes": ["ReadWriteOnce"], "storageClassName": ""},
        )
        csi = {"driver": "csi.curve.storage", "volumeHandle": handle}
        there = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
        wish = [{"weight": 100, "preference": there}]
        mounts = [{"name": "data", "mountPath": "/data"}]
        pod = {
            "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": wish}},
            "containers": [{"name": "main", "image": "none", "volumeMounts": mounts}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": name}}],
        }
        template = {"metadata": {"labels": {"app": name}}, "spec": pod | pod_spec}
        specs = {
            "persistentvolumes": shape | {"capacity": size, "csi": csi},
            "persistentvolumeclaims": shape | {"volumeName": name, "resources": {"requests": size}},
            "statefulsets": {"selector": {"matchLabels": {"app": name}}, "template": template},
        }
        for kind, spec in specs.items():
            self.api.create(kind, {"metadata": {"name": name}, "spec": spec}, "default")
        return self.wait(
            lambda: self.pods(node=node).get(f"{name}-0"),
            f"{name} runs on {node}",
            holds=lambda found: found and is_ready(found),
        )

    def attached_to(self, volume):
        """The nodes to which that PersistentVolume is attached."""
        return sorted(
            each["spec"]["nodeName"]
            for each in self.api.all_seen("volumeattachments")
            if each["spec"]["source"]["persistentVolumeName"] == volume
            and each["status"]["attached"]
        )
