"""A cluster in which each server and each client has a network namespace of its own."""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from functools import partial
from pathlib import Path

from curve_py.local.processes import Processes
from harness.cluster import RunningCluster
from harness.faults import Host, Load, checked_load, more
from harness.networks import Networks
from harness.wait import eventually

CLIENTS = ("client-1", "client-2")


class HostProcesses(Processes):
    """Each service starts on its own host."""

    def __init__(self, servers: RunningCluster, networks: Networks) -> None:
        super().__init__(servers.local.directory)
        self._networks = networks

    def start(self, name: str, command: Sequence[str]) -> int:
        return super().start(name, self._networks.command(name, command))


class Net:
    """A cluster, and the network that it is on."""

    def __init__(self, path: Path, chunkservers: int = 3) -> None:
        self.servers = RunningCluster(path, "256MiB")
        local = self.servers.local
        description = self.servers.describe(3, chunkservers)
        names = self.servers.names
        self.networks = Networks([*names, *CLIENTS])
        self.networks.make()
        local.processes = HostProcesses(self.servers, self.networks)
        # Each service keeps its ports, on its own host.
        files = [local.directory.config_file(name) for name in names]
        for server in [*description.metaservers, *description.chunkservers]:
            addresses = [v for k, v in asdict(server).items() if k.endswith("_address")]
            for file in [*files, local.directory.description_file]:
                text = file.read_text()
                for old in addresses:
                    new = self.networks.address(server.name) + old[old.index(":") :]
                    text = text.replace(f'"{old}"', f'"{new}"')
                file.write_text(text)

    def remove(self) -> None:
        self.servers.remove()
        self.networks.remove()

    @property
    def metaservers(self) -> list[str]:
        return [server.name for server in self.servers.description.metaservers]

    @property
    def chunkservers(self) -> list[str]:
        return [server.name for server in self.servers.description.chunkservers]

    def leader(self) -> str:
        """The chunkserver that leads most copysets, once the metaservers know of all who does."""
        addresses: list[str] = []

        def known() -> bool:
            with self.servers.connect() as cluster:
                addresses[:] = [copyset.leader_address for copyset in cluster.copysets()]
            return all(addresses)

        eventually(known, "a leader of each copyset")
        address = Counter(addresses).most_common(1)[0][0]
        return next(
            s.name for s in self.servers.description.chunkservers if s.data_address == address
        )

    def others(self, *hosts: str) -> list[str]:
        return [host for host in self.networks.hosts if host not in hosts]

    def host(self, client: str) -> Host:
        return partial(self.networks.command, client)

    @contextlib.contextmanager
    def load(self, volume: str) -> Iterator[list[Load]]:
        """Both clients at work on their hosts."""
        with checked_load(self.servers, volume, [self.host(client) for client in CLIENTS]) as loads:
            more(loads, 150)
            yield loads
            self.networks.heal()
            more(loads, 200)
        self.servers.caught_up()
