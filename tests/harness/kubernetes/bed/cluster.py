"""`Bed`: starts and stops the test bed, and runs kubectl, helm and commands on its nodes.

A `Bed` holds no state. Everything about the running bed is in its state directory, so any process
can use a bed that another one has started. One bed runs for each cache directory.
"""

from __future__ import annotations

import hashlib
import json
import os
import platform
import shutil
import signal
import subprocess
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from harness.kubernetes.bed import cgroups, images, loop_devices, network, oci, programs
from harness.kubernetes.bed.cache import CACHE, CHECKOUT, file_digest, locked
from harness.kubernetes.bed.commands import (
    BedError,
    HopelessError,
    Word,
    eventually_on_bed,
    note,
    run,
)
from harness.kubernetes.bed.machine import KUBECONFIG, LOGS, SETTINGS, STATE, Machine
from harness.kubernetes.bed.node import PRIVATE_DIRECTORIES

NODES_MAX = 4
NAMESPACE = "storage"
RELEASE = "curve"

_CONTROL = Machine(0)
# runc creates this mount point in the host's /dev for every container that mounts /dev.
_TERMINATION_LOG = Path("/dev/termination-log")

Manifest = Mapping[str, Any]


class Bed:
    image_repository = images.REPOSITORY
    chart = CHECKOUT / images.CHART

    @property
    def is_up(self) -> bool:
        return _CONTROL.pid is not None

    @property
    def nodes(self) -> list[str]:
        return [machine.name for machine in self._nodes()]

    @property
    def ip_family(self) -> str:
        return str(json.loads(SETTINGS.read_text())["ip_family"])

    @property
    def needed_values(self) -> list[str]:
        """Helm's options without which no version of the chart runs on this bed."""
        options = [f"--set=image.repository={self.image_repository}"]
        if "sys_resource" not in run("setpriv", "--dump"):  # runc cannot grant what it lacks
            options.append("--set=chunkserver.besideClients=false,gateways.besideClients=false")
        return options

    def up(self, nodes: int = 3, ip_family: str = "ipv4", beta_apis: Sequence[str] = ()) -> None:
        """Starts an empty cluster. On return its nodes are Ready and have the chart's images.

        The API server serves the groups in `beta_apis` in addition to its defaults.
        """
        _check_request(nodes, ip_family)
        with locked("bed"):
            if self.is_up:
                raise BedError("a test bed is already up; stop it with tools/kubernetes down")
            programs.install()
            needed = images.for_chart()
            self._clean_up()  # after a bed that died
            try:
                self._start(nodes, ip_family, beta_apis, needed)
            except BaseException:
                note(f"the test bed did not start; its logs are in {LOGS}")
                self._clean_up()
                raise

    def down(self) -> None:
        """Stops the bed and deletes its data. Volumes may still be in use."""
        with locked("bed"):
            self._clean_up()

    def command(self, *words: Word) -> list[str]:
        """Returns a command line that runs `words` in the control plane's network."""
        settings = programs.environment() | {
            "KUBECONFIG": str(KUBECONFIG),
            "KUBECACHEDIR": str(STATE / "kubectl"),
            "HELM_CACHE_HOME": str(STATE / "helm"),
            "no_proxy": "*",
            "NO_PROXY": "*",
        }
        assignments = [f"{name}={value}" for name, value in settings.items()]
        return [str(word) for word in (*_CONTROL.enter("net"), "env", *assignments, *words)]

    def kubectl(self, *arguments: Word, stdin: str = "", check: bool = True) -> str:
        """Returns the standard output. With `check`, a failure is a `BedError` with all output."""
        return run(*self.command("kubectl", *arguments), stdin=stdin, check=check)

    def helm(self, *arguments: Word, stdin: str = "", check: bool = True) -> str:
        return run(*self.command("helm", *arguments), stdin=stdin, check=check)

    def get(self, *arguments: Word) -> Any:
        """Returns the result of `kubectl get`, parsed."""
        return json.loads(self.kubectl("get", *arguments, "--output=json"))

    def apply(self, manifests: str | Manifest | Sequence[Manifest], namespace: str = "") -> None:
        """Applies YAML text, one object or a list of objects."""
        if not isinstance(manifests, str):
            items = [manifests] if isinstance(manifests, Mapping) else list(manifests)
            manifests = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
        self.kubectl("apply", f"--namespace={namespace}", "--filename=-", stdin=manifests)

    def node_command(self, node: str, *words: Word) -> list[str]:
        """Returns a command line that runs `words` as root on a node."""
        settings = [f"{name}={value}" for name, value in programs.environment().items()]
        enter = self._node(node).enter("mount", "net", "pid", "uts", "ipc", "cgroup")
        return [str(word) for word in (*enter, "env", *settings, *words)]

    def on_node(self, node: str, script: str, stdin: str = "", check: bool = True) -> str:
        """Runs a shell script on a node, even on one that is cut off, and returns its output."""
        return run(*self.node_command(node, "sh", "-ec", script), stdin=stdin, check=check)

    def network_namespace(self, node: str) -> Path:
        return Path(f"/proc/{self._node(node).pid}/ns/net")

    def delete_node(self, node: str) -> None:
        """Deletes the machine with its disks, and then its Node, as a cloud does."""
        _stop([machine := self._node(node)])
        run(*self.command("ip", "link", "delete", node), check=False)
        shutil.rmtree(machine.directory)
        self.kubectl("delete", "node", node)

    def add_node(self, node: str, *further: oci.Image) -> None:
        """Starts a new machine under the name of a deleted one."""
        machine = Machine(int(node.removeprefix("node")))
        self._start_nodes([machine], [*images.for_chart(), *further])

    def cut_off(self, node: str) -> None:
        """Silently drops all packets to and from a node. Its processes keep running."""
        run(*self.command("ip", "link", "set", self._node(node).name, "nomaster"))

    def reconnect(self, node: str) -> None:
        link = self._node(node).name
        run(*self.command("ip", "link", "set", link, "master", network.BRIDGE, "up"))

    def load(self, *wanted: oci.Image) -> None:
        """Puts images on all nodes. A Pod that starts later gets the new image of a known name."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: self._load(node, wanted), self.nodes))

    def matches_checkout(self) -> bool:
        """Returns whether the checkout has the same images and chart as when the bed started."""
        started_with = str(json.loads(SETTINGS.read_text())["checkout"])
        return started_with == _checkout_digest(images.for_chart())

    def load_checkout(self) -> None:
        """Builds Curve's image again if the checkout has changed, and loads it."""
        self.load(*images.for_chart())

    def load_released(self, version: str) -> Path:
        """Loads the image of a release, and returns the directory of its chart."""
        self.load(images.released_curve(version))
        return images.released_source(version) / images.CHART

    def install_chart(self, *options: Word) -> str:
        """Installs the checkout's chart as the manual says, and returns Helm's output."""
        place = ["-n", NAMESPACE, "--create-namespace"]
        return self.helm("install", RELEASE, self.chart, *place, *self.needed_values, *options)

    def upgrade_chart(self, *options: Word) -> None:
        """Changes values of the installed chart, and waits until its Pods are ready."""
        place = ["-n", NAMESPACE, "--reuse-values", "--wait", "--timeout=15m"]
        self.helm("upgrade", RELEASE, self.chart, *place, *options)
        self.wait_for_chart()

    def ensure_chart(self) -> None:
        """Installs the chart unless it is installed, and waits until its Pods are ready."""
        if RELEASE not in self.helm("list", "--short", "-n", NAMESPACE).split():
            self.install_chart()
        self.wait_for_chart()

    def wait_for_chart(self) -> None:
        def is_ready(workload: Manifest) -> bool:
            status = workload.get("status", {})
            if workload["kind"] == "DaemonSet":
                return bool(status["numberReady"] == status["desiredNumberScheduled"])
            return bool(status.get("readyReplicas", 0) == workload["spec"]["replicas"])

        def all_are_ready() -> bool:
            workloads = self.get("statefulsets,daemonsets,deployments", "-n", NAMESPACE)["items"]
            if not workloads or not all(map(is_ready, workloads)):
                raise BedError("\n" + self.kubectl("get", "pods", "-n", NAMESPACE, "-o", "wide"))
            return True

        eventually_on_bed(
            all_are_ready, "the chart's Pods to be ready", seconds=900, pause_seconds=5
        )

    def _nodes(self) -> list[Machine]:
        machines = map(Machine, range(1, NODES_MAX + 1))
        return [machine for machine in machines if machine.directory.exists()]

    def _node(self, name: str) -> Machine:
        for machine in self._nodes():
            if machine.name == name:
                return machine
        raise BedError(f"there is no node {name!r}; the bed has: {', '.join(self.nodes) or 'none'}")

    def _start(
        self, nodes: int, ip_family: str, beta_apis: Sequence[str], needed: Sequence[oci.Image]
    ) -> None:
        shutil.rmtree(LOGS, ignore_errors=True)
        LOGS.mkdir()
        STATE.mkdir(0o700)
        settings = {
            "ip_family": ip_family,
            "had_termination_log": _TERMINATION_LOG.exists(),
            "beta_apis": beta_apis,
            "nodes": nodes,
            "checkout": _checkout_digest(needed),
        }
        SETTINGS.write_text(json.dumps(settings))
        note("   starting the control plane")
        _CONTROL.start(nodes, ip_family)
        ready = ["get", "--raw=/readyz", "--request-timeout=10s"]
        eventually_on_bed(
            lambda: _running(_CONTROL) and self.kubectl(*ready), "the API server", seconds=300
        )
        note("   starting the nodes")
        self._start_nodes([*map(Machine, range(1, nodes + 1))], needed)
        eventually_on_bed(
            lambda: self.get("serviceaccount", "default"), "the controller manager", seconds=300
        )

    def _start_nodes(self, machines: Sequence[Machine], needed: Sequence[oci.Image]) -> None:
        for node in machines:
            (LOGS / f"{node.name}-containerd.log").unlink(missing_ok=True)
            node.start(json.loads(SETTINGS.read_text())["nodes"], self.ip_family)
            peer = ["peer", "name", "eth0", "netns", str(node.pid)]
            run(*self.command("ip", "link", "add", node.name, "type", "veth", *peer))
            self.reconnect(node.name)
        for node in machines:
            # Until a node has mounted its own /run, ctr would find a containerd of the host.
            started = LOGS / f"{node.name}-containerd.log"
            eventually_on_bed(
                lambda n=node, log=started: _running(n) and log.exists(),
                node.name,
                seconds=120,
                pause_seconds=0.5,
            )
            eventually_on_bed(
                lambda name=node.name: self.on_node(name, "ctr version"), "containerd", seconds=120
            )
        self.load(*needed)
        ready = ["wait", "--for=condition=Ready", *(f"node/{each.name}" for each in machines)]
        eventually_on_bed(lambda: self.kubectl(*ready), "the nodes to be Ready", seconds=300)

    def _load(self, node: str, wanted: Sequence[oci.Image]) -> None:
        ctr = self.node_command(node, "ctr", "--namespace=k8s.io")
        present = set(run(*ctr, "content", "list", "--quiet").split())
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.DEVNULL}
        with subprocess.Popen([*ctr, "images", "import", "-"], **pipes) as process:
            assert process.stdin
            oci.write_archive(process.stdin, wanted, present)
        if process.returncode != 0:
            raise BedError(f"containerd on {node} did not import the images")

    def _clean_up(self) -> None:
        if not STATE.exists():
            return
        _stop([*self._nodes(), _CONTROL])
        if SETTINGS.exists() and not json.loads(SETTINGS.read_text())["had_termination_log"]:
            _TERMINATION_LOG.unlink(missing_ok=True)
        shutil.rmtree(STATE)


def _checkout_digest(needed: Sequence[oci.Image]) -> str:
    manifests = [(image.name, image.manifest) for image in needed]
    files = sorted(path for path in Bed.chart.rglob("*") if path.is_file())
    chart = [(str(file), file_digest(file)) for file in files if file.suffix != ".pyc"]
    return hashlib.sha256(repr((manifests, chart)).encode()).hexdigest()


def _stop(machines: Sequence[Machine]) -> None:
    devices = loop_devices.of_nodes([machine for machine in machines if machine.number])
    for machine in machines:
        machine.signal(signal.SIGTERM)
    for machine in machines:
        machine.wait_until_stopped()
    loop_devices.detach(devices)
    for machine in machines:
        for cgroup in machine.cgroups():
            cgroups.remove(cgroup)


def _running(machine: Machine) -> bool:
    """Ends a wait at once if the machine has died."""
    if not machine.pid:
        log = (LOGS / f"{machine.name}.log").read_text()
        raise HopelessError(f"{machine.name} stopped while it was starting:\n{log}")
    return True


def _check_request(nodes: int, ip_family: str) -> None:
    if not 1 <= nodes <= NODES_MAX:
        raise BedError(f"the bed has 1 to {NODES_MAX} nodes, not {nodes}")
    if ip_family not in network.IP_FAMILIES:
        raise BedError(f"the IP family is one of {', '.join(network.IP_FAMILIES)}, not {ip_family}")
    if os.geteuid() != 0 or platform.machine() != "x86_64":
        raise BedError("the test bed needs root on an x86-64 machine")
    if any(CACHE.is_relative_to(hidden) for hidden in (*PRIVATE_DIRECTORIES, "/run", "/etc")):
        raise BedError(f"nodes cannot see {CACHE}; set CURVE_KUBERNETES_DIR to another directory")
