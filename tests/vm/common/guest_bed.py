"""A cluster on the host, a guest, and nodes in either of them, all on one bridge.

Owns: the bridge, the cluster, the guest and their files. It runs as root in the network, mount and
PID namespaces that tools/vm-test has created for it, and refuses any other network. A node is a
set of namespaces with services such as a node agent and a CSI node service. The guest has the
host's file system read-only, and writes its logs into the host's log directory.
"""

from __future__ import annotations

import compileall
import contextlib
import itertools
import json
import os
import shlex
import shutil
import signal
import socket
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Self

import grpc
from harness.paths import module_command
from vm import agent_run
from vm.common import programs
from vm.common.remote import PORT, SECONDS, Remote, eventually_in_guest

import csi_driver
import curve_py
import node_agent
from csi_driver.proto import csi_pb2 as csi
from csi_driver.proto.csi_pb2_grpc import ControllerStub, IdentityStub, NodeStub
from curve_py.client import Cluster

SUBNET = "198.18.0"  # of the range for benchmarks (RFC 2544)
HOST, GUEST = f"{SUBNET}.1", f"{SUBNET}.2"
GUEST_MEMORY_MIB = 4096
HERE = Path(__file__).resolve().parent
PROGRAMS = Path(sys.executable).parent
# With random addresses, QEMU would translate Python's code again for each process.
_FASTER_EMULATION = "norandmaps mitigations=off init_on_alloc=0 tsc=reliable clocksource=tsc"
CSI_PORT = PORT + 1
# `curve up`, but on the bridge in place of the loopback interface.
_CURVE_ON_BRIDGE = (
    f"from curve_py.local import ports; ports.LOOPBACK = {HOST!r}\n"
    "from curve_py.cli.main import main; raise SystemExit(main())"
)
Settings = dict[str, Any]


class Host:
    """Makes calls like a Remote, but in this process."""

    def call(self, function: Callable[..., Any], *arguments: Any) -> Any:
        return function(*arguments)


class CsiClient:
    def __init__(self, target: str) -> None:
        options = (("grpc.enable_http_proxy", 0), ("grpc.max_reconnect_backoff_ms", 1000))
        self._channel = grpc.insecure_channel(target, options=options)
        self._stubs = [stub(self._channel) for stub in (IdentityStub, ControllerStub, NodeStub)]

    def call(self, method: str, **fields: Any) -> Any:
        """Repeats the call while an earlier one is still at work, as Kubernetes does."""
        function = next(getattr(stub, method) for stub in self._stubs if hasattr(stub, method))
        request = getattr(csi, f"{method}Request")(**fields)

        def answer() -> list[Any]:
            try:
                return [function(request, timeout=SECONDS, wait_for_ready=True)]
            except grpc.RpcError as error:
                if error.code() not in (grpc.StatusCode.ABORTED, grpc.StatusCode.DEADLINE_EXCEEDED):
                    raise
                print(f"{method} is repeated: {error.details()}")
                return []

        return eventually_in_guest(answer, method)[0]

    def close(self) -> None:
        self._channel.close()


class Bed:
    suite: str  # names the directory of the tests, their initramfs and the directory of logs
    guest_processors = 1  # on a busy host, two would wait for each other

    def __init__(self, directory: Path) -> None:
        self._vm = Path(os.environ["CURVE_VM"])
        self.directory = directory
        self.logs = self._vm / "log" / self.suite
        self.guest = Remote(GUEST)
        self.nodes: dict[str, Node] = {}

    @classmethod
    @contextlib.contextmanager
    def running(cls, metaserver_settings: Settings, metaservers: int = 1) -> Iterator[Self]:
        with tempfile.TemporaryDirectory(prefix="curve-vm-", dir="/tmp") as directory:
            bed = cls(Path(directory))
            try:
                bed.start(metaserver_settings, metaservers)
                yield bed
            finally:
                bed.stop()

    def start(self, metaserver_settings: Settings, metaservers: int) -> None:
        if [name for _, name in socket.if_nameindex() if name.startswith(("e", "w", "br"))]:
            raise RuntimeError("This is not an empty network namespace; use tools/vm-test.")
        shutil.rmtree(self.logs, ignore_errors=True)
        self.logs.mkdir(parents=True)
        programs.shell(
            f"""
            ip link set lo up
            ip link add bridge address 02:00:00:00:00:01 type bridge
            ip address add {HOST}/24 dev bridge
            ip link set bridge up
            ip tuntap add guest mode tap
            ip link set guest master bridge up
            """
        )
        # The guest cannot write bytecode, and would compile each module at each start.
        for package in (curve_py, csi_driver, node_agent):
            compileall.compile_dir(package.__path__[0], quiet=1)
        self._start_cluster(metaserver_settings, metaservers)
        self._start_guest()
        endpoint = f"unix://{self.directory}/controller.sock"
        config = self.directory / "controller.toml"
        config.write_text(toml(self.access | {"mode": "controller", "endpoint": endpoint}))
        command = [str(PROGRAMS / "curve-csi"), "--config", str(config)]
        programs.start("controller", command, str(self.logs / "controller.log"))
        self.controller = CsiClient(endpoint)
        self.controller.call("Probe")
        eventually_in_guest(lambda: is_up(Host(), "guest", self.guest), "the guest")

    def _start_cluster(self, settings: Settings, metaservers: int) -> None:
        home = self.directory / "cluster"
        self.up("--metaservers", str(metaservers))
        if settings:
            self.curve("down")
            for config in home.glob("*/metaserver*.toml"):
                config.write_text(toml(settings) + config.read_text())
            self.up()
        members = json.loads((home / "cluster.json").read_text())["metaservers"]
        self.access = {
            "secret_file": str(home / "secret"),
            "metaservers": [member["grpc_address"] for member in members],
        }
        self.cluster = Cluster.connect(home)

    def _start_guest(self) -> None:
        disk = self.directory / "disk.raw"
        with open(disk, "wb") as file:
            file.truncate(agent_run.DISK_BYTES)
        kernel, initramfs = self._vm / "vmlinuz", self._vm / f"{self.suite}-initramfs.cpio"
        command = agent_run.command(kernel, initramfs, HERE / "guest.py", disk, GUEST_MEMORY_MIB)
        parameters = f" {_FASTER_EMULATION} curve.address={GUEST} curve.logs={self.logs}"
        parameters += " damon_stat.enabled=0"  # it samples all memory, which emulation makes costly
        parameters += " log_buf_len=16M"  # tests count the lines of the kernel's log
        command[command.index("-cpu") + 1] = "Westmere"  # QEMU is slow at emulating later ones
        command[command.index("-smp") + 1] = str(self.guest_processors)
        command[command.index("-append") + 1] += parameters
        # fmt: off
        command += [
            "-netdev", "tap,id=net,ifname=guest,script=no,downscript=no",
            "-device", "virtio-net-pci,netdev=net,romfile=",
            "-fsdev", f"local,id=logs,path={self.logs},security_model=none",
            "-device", "virtio-9p-pci,fsdev=logs,mount_tag=logs",
        ]
        # fmt: on
        programs.start("guest", command, str(self.logs / "console.log"))

    def up(self, *options: str) -> None:
        """Starts the services of the cluster that are not running."""
        command = [sys.executable, "-c", _CURVE_ON_BRIDGE, "up", *options]
        programs.shell(shlex.join([*command, "--dir", str(self.directory / "cluster")]))

    def curve(self, *words: str) -> str:
        return programs.shell(
            f"{PROGRAMS / 'curve'} {' '.join(words)} --dir {self.directory / 'cluster'}"
        )

    def stop(self) -> None:
        if programs.is_running("guest"):
            with contextlib.suppress(OSError, programs.FailedError):
                self.guest.call(programs.shell, f"dmesg >{self.logs}/kernel.log")
            programs.send_signal("guest", signal.SIGKILL)
        for node in self.nodes.values():
            if isinstance(node.machine, Host) and node.is_alive:
                node.stop_services()  # the host's loop devices would outlive the namespaces
        for log in self.directory.glob("cluster/log/*.log"):
            shutil.copy(log, self.logs)
        with contextlib.suppress(programs.FailedError):
            self.curve("down")


class Node:
    """A node keeps its name and address when it is started again, but none of its files."""

    def __init__(self, bed: Bed, name: str, *, in_guest: bool) -> None:
        """Adds the node to the bed. The node is not started yet."""
        number = 11 + len(bed.nodes)
        bed.nodes[name] = self
        self.name = name
        self.address = f"{SUBNET}.{number}"
        self.machine = bed.guest if in_guest else Host()
        self.remote = Remote(self.address)
        self.is_alive = False
        self._bed = bed
        self._mac = f"02:00:00:00:00:{number:02x}"
        self._lives = itertools.count(1)

    def shell(self, script: str) -> str:
        return self.remote.call(programs.shell, script)

    def log(self, program: str) -> Path:
        return self._bed.logs / f"{self.name}-{program}.log"

    def boot(self) -> None:
        """Starts the node without any service."""
        base = self._bed.directory if isinstance(self.machine, Host) else Path("/var/tmp")
        self.directory = base / f"{self.name}.{next(self._lives)}"
        command = ["unshare", "--net", str(HERE / "node-init"), self.name, self.address, self._mac]
        command += self._remote_command(PORT)
        self.machine.call(programs.start, self.name, command, str(self.log("node")))
        eventually_in_guest(
            lambda: is_up(self.machine, self.name, self.remote), f"node {self.name}"
        )
        self.shell(f"mkdir -p {self.directory}/pod-root")
        self.is_alive = True

    def _remote_command(self, port: int) -> list[str]:
        python = module_command("vm.common.remote", "-SB")
        return ["env", f"PATH={os.environ['PATH']}", *python, self.address, str(port)]

    def _start(self, program: str, settings: Settings, ready: Path) -> None:
        """Returns when the program has created the file `ready`."""
        config = self.directory / f"{program}.toml"
        self.remote.call(Path.unlink, ready, missing_ok=True)
        self.remote.call(Path.write_text, config, toml(self._bed.access | settings))
        command = [str(PROGRAMS / f"curve-{program}"), "--config", str(config)]
        self.remote.call(programs.start, program, command, str(self.log(program)))

        def is_ready() -> bool:
            assert self.runs(program), self.log(program).read_text()[-3000:]
            return self.remote.call(Path.exists, ready)

        eventually_in_guest(is_ready, f"curve-{program} on {self.name}")

    def runs(self, program: str) -> bool:
        return self.is_alive and self.remote.call(programs.is_running, program)

    def start_agent(self) -> None:
        if not self.is_alive:
            self.boot()
        ready = self.directory / "agent.ready"
        settings = {"node_id": self.name, "directory": str(self.directory / "agent")}
        self._start("agent", settings | {"ready_file": str(ready)}, ready)

    def start_driver(self, *, with_agent: bool = True, **more_settings: Any) -> None:
        if not self.is_alive:
            self.boot()
        if with_agent and not self.runs("agent"):
            self.start_agent()
        path = self.directory / "csi.sock"
        settings = {"mode": "node", "node_id": self.name, "endpoint": f"unix://{path}"}
        self._start("csi", settings | self._agent_socket() | more_settings, path)
        self.remote.call(programs.forward, self.address, CSI_PORT, str(path))
        self.csi = CsiClient(f"{self.address}:{CSI_PORT}")
        self.csi.call("NodeGetInfo")

    def _agent_socket(self) -> Settings:
        return {"agent_socket": str(self.directory / "agent" / "agent.sock")}

    def end(self, program: str, number: int = signal.SIGTERM) -> int:
        """Signals a service, and returns its exit status."""
        self.remote.call(programs.send_signal, program, number)
        return self.remote.call(programs.wait, program)

    def stop_services(self) -> None:
        for program in ("share-server", "csi", "agent"):
            if self.runs(program):
                self.end(program)

    def set_link(self, state: str) -> None:
        """`nomaster` cuts the node off without telling it, and `master bridge` connects it."""
        self.machine.call(programs.shell, f"ip link set {self.name} {state}")

    def die(self) -> None:
        """The link goes first, so that the node neither flushes anything nor closes connections."""
        self.is_alive = False
        self.machine.call(programs.shell, f"ip link delete {self.name}")
        self.machine.call(programs.send_signal, self.name, signal.SIGKILL)


def is_up(parent: Remote | Host, name: str, remote: Remote) -> bool:
    assert parent.call(programs.is_running, name), f"{name} has exited; see the logs"
    return remote.answers()


def toml(settings: Settings) -> str:
    return "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items())
