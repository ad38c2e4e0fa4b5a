"""What the tests of NVMe add to the bed (guest_bed.py): exports and gateways, all on the host."""

from __future__ import annotations

import contextlib
import json
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from harness.programs.pauses import paused
from vm.common import guest_bed, programs
from vm.common.guest_bed import HOST, PROGRAMS, Node, is_up
from vm.common.remote import Remote, eventually_in_guest
from vm.nvme.initiator import Target

from curve_py.records.nvme import subsystem_nqn

NVME_PORT = 4420
VOLUME_BYTES = 512 << 20


class Bed(guest_bed.Bed):
    suite = "nvme"

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self._unexports: dict[str, str] = {}  # commands, by volume

    def json(self, *words: str) -> Any:
        """The output of a `curve` command."""
        return json.loads(self.curve(*words, "--json"))

    def export(self, volume: str, *options: str, port: int = 0) -> Target:
        """Starts a single export, which admits every host unless there are options."""
        options = options or ("--allow-any-host",)
        export = self.json(f"volume export {volume} --nvme tcp:{HOST}:{port}", *options)["export"]
        self._unexports[volume] = f"volume unexport {volume} --force"
        return Target(HOST, int(export["address"].rpartition(":")[2]), export["nqn"])

    def export_by(self, gateways: list[Gateway], volume: str, *options: str) -> list[Target]:
        """Returns a path for each gateway. The first one is active."""
        names = [f"--gateway {gateway.name}" for gateway in gateways]
        self.curve("gateway export", volume, *names, *(options or ("--allow-any-host",)))
        self._unexports[volume] = f"gateway unexport {volume} --force"
        nqn = subsystem_nqn(self.cluster.volumes().get(volume).uuid)
        return [Target(gateway.address, NVME_PORT, nqn) for gateway in gateways]

    def delete_volume(self, volume: str) -> None:
        if ending := self._unexports.pop(volume, None):
            self.curve(ending)
        self.cluster.volumes().delete(volume, force=True)

    @contextlib.contextmanager
    def frozen_chunkservers(self) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for server in self.cluster.chunkservers():
                assert server.pid
                stack.enter_context(paused(server.pid))
            yield

    def busiest_chunkserver(self) -> int:
        """The process id of the chunkserver that leads the most copysets."""
        pid = max(self.cluster.chunkservers(), key=lambda server: server.leader_count).pid
        assert pid
        return pid


class Gateway(Node):
    """A node on the host that runs curve-gateway, under the node's name."""

    def __init__(self, bed: Bed, name: str) -> None:
        super().__init__(bed, name, in_guest=False)

    def start(self) -> None:
        """Returns when the gateway listens. A gateway that runs is left alone."""
        if not self.is_alive:
            self.boot()
        if self.runs("gateway"):
            return
        command = [str(PROGRAMS / "curve-gateway"), "--name", self.name]
        command += ["--metaservers", ",".join(self._bed.access["metaservers"])]
        command += ["--secret-file", self._bed.access["secret_file"]]
        command += ["--nvme-listen", f"{self.address}:{NVME_PORT}"]
        self.remote.call(programs.start, "gateway", command, str(self.log("gateway")))
        eventually_in_guest(
            lambda: is_up(self.remote, "gateway", Remote(self.address, NVME_PORT)), self.name
        )

    def unread_bytes(self) -> int:
        """What hosts have sent, and the gateway has not read from its sockets."""
        sockets = self.shell(f"ss -Htn sport = :{NVME_PORT}").splitlines()
        return sum(int(line.split()[1]) for line in sockets)

    def kill(self) -> None:
        self.end("gateway", signal.SIGKILL)

    def send_signal(self, number: int) -> None:
        self.remote.call(programs.send_signal, "gateway", number)
