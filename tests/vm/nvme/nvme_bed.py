"""What the tests of NVMe add to the bed (guest_bed.py): exports and gateways, all on the host."""

from __future__ import annotations

import json
import signal
from typing import Any

import guest_bed
import programs
from guest_bed import HOST, PROGRAMS, Node, is_up
from initiator import Target
from remote import Remote, until

NVME_PORT = 4420
VOLUME_BYTES = 512 << 20


class Bed(guest_bed.Bed):
    suite = "nvme"

    def json(self, *words: str) -> Any:
        """The output of a `curve` command."""
        return json.loads(self.curve(*words, "--json"))

    def export(self, volume: str, *options: str) -> Target:
        """Starts a single export, which admits every host unless there are options."""
        options = options or ("--allow-any-host",)
        export = self.json(f"volume export {volume} --nvme tcp:{HOST}:0", *options)["export"]
        return Target(HOST, int(export["address"].rpartition(":")[2]), export["nqn"])

    def delete_volume(self, volume: str) -> None:
        self.curve(f"volume delete {volume} --force")

    def busiest_chunkserver(self) -> int:
        """The process id of the chunkserver that leads the most copysets."""
        servers = self.json("chunkserver list")["chunkservers"]
        return max(servers, key=lambda server: server["leader_count"])["pid"]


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
        until(lambda: is_up(self.remote, "gateway", Remote(self.address, NVME_PORT)), self.name)

    def kill(self) -> None:
        self.end("gateway", signal.SIGKILL)

    def send_signal(self, number: int) -> None:
        self.remote.call(programs.send_signal, "gateway", number)
