"""A temporary cluster of three zones on the delayed network, and clients inside those zones.

A zone is one host with one chunkserver, and is known by its index. The volumes here have one
region, and so one leader. May block. Main thread.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from curve_py.bench.failover import Plan, wait_caught_up, wait_preferred_leaders
from curve_py.bench.network import CLONE_NEWNET, Host, Network
from curve_py.bench.observer import Observer
from curve_py.bench.temporary import configure, temporary_cluster
from curve_py.client import Cluster
from curve_py.errors import UnavailableError
from curve_py.local.cluster import LocalCluster

ZONE_COUNT = 3
HOME = 0  # the client's zone, where a row has only one client
MIB = 1024**2
STORE_BYTES = 2560 * MIB
FOLLOW_SECONDS_MAX = 30
RARE_SAMPLE_SECONDS = 3600  # no leader follows its clients within a run
_RETURN_SECONDS_MAX = 150  # a leader that was overloaded stays away for a minute or more
_PLACEMENT_ATTEMPTS = 30


@dataclass(frozen=True, slots=True)
class Zones:
    network: Network
    local: LocalCluster
    cluster: Cluster  # a client outside the zones
    observer: Observer

    @contextlib.contextmanager
    def inside(self, zone: int) -> Iterator[None]:
        """Clients that start meanwhile run in that zone, and name it when they attach."""
        place = {"CURVE_HOST": f"host-{zone}", "CURVE_ZONE": f"zone-{zone}"}
        before = {key: os.environ[key] for key in place if key in os.environ}
        os.environ.update(place)
        try:
            with _on_host(self.network.hosts[zone]):
                yield
        finally:
            for key in place:
                del os.environ[key]
            os.environ.update(before)

    def leader_zone(self, volume: str) -> int:
        wait_caught_up(self.cluster.client, reports=1)
        leader = Plan.of(self.cluster.client, self.cluster.volumes().get(volume).volume_id).leader
        chunkservers = self.local.directory.load().chunkservers
        return [each.data_address for each in chunkservers].index(leader)

    def wait_for_leaders(self) -> None:
        if not wait_preferred_leaders(self.cluster.client, _RETURN_SECONDS_MAX):
            raise UnavailableError("Leaders keep moving.", "Run this on a quieter machine.")

    def create_far(self, volume: str, size_bytes: int, pool: str = "") -> None:
        """Creates a volume whose leader is not in HOME."""
        self.wait_for_leaders()
        for _ in range(_PLACEMENT_ATTEMPTS):
            self.cluster.volumes().create(volume, size_bytes, pool=pool)
            if self.leader_zone(volume) != HOME:
                return
            self.cluster.volumes().delete(volume, skip_trash=True)
        raise UnavailableError("One zone has all leaders.", "Run this on a quieter machine.")

    def create_far_pair(self, size_bytes: int) -> tuple[str, str]:
        """Returns two such volumes: one with locality, and one without."""
        self.cluster.create_pool("local", locality="zone")
        wait_caught_up(self.cluster.client)
        self.create_far("on", size_bytes, "local")
        self.create_far("off", size_bytes)
        return "on", "off"

    @contextlib.contextmanager
    def staying_far(self, volume: str) -> Iterator[None]:
        """Raises UnavailableError if the leader is in HOME before or afterwards."""
        if self.leader_zone(volume) == HOME:
            self.wait_for_leaders()
        before = self.leader_zone(volume)
        yield
        if HOME in (before, self.leader_zone(volume)):
            raise UnavailableError(
                f"The leader of '{volume}' came to the client's zone, so the run is not valid.",
                "Run this on a quieter machine.",
            )

    def attract_leader(self, volume: str, load: Callable[[], object]) -> None:
        """Repeats `load` until the leader is in HOME. A leader that stays shows in the figure."""
        deadline = time.monotonic() + FOLLOW_SECONDS_MAX
        while self.leader_zone(volume) != HOME:
            if time.monotonic() > deadline:
                self.observer.note(f"The leader has not followed within {FOLLOW_SECONDS_MAX} s.")
                return
            load()


@contextlib.contextmanager
def three_zones(
    observer: Observer, network: Network, *, sample_seconds: int = 1
) -> Iterator[Zones]:
    """The default pool begins with locality off. Raises CurveError."""

    def place(local: LocalCluster) -> None:
        network.place(local)
        description, file_of = local.directory.load(), local.directory.config_file
        for zone, each in enumerate(description.chunkservers):
            configure(file_of(each.name), {"server": f'"host-{zone}"', "zone": f'"zone-{zone}"'})
        for metaserver in description.metaservers:
            configure(file_of(metaserver.name), {"locality_sample_seconds": sample_seconds})

    with (
        temporary_cluster(observer, ZONE_COUNT, STORE_BYTES, metaservers=1, place=place) as local,
        Cluster.connect(local.directory.path) as cluster,
    ):
        cluster.update_pool(locality="off")
        wait_caught_up(cluster.client)
        yield Zones(network, local, cluster, observer)


def fill(cluster: Cluster, name: str) -> None:
    """Writes the whole volume, because a read of a hole costs neither disk nor network."""
    data = os.urandom(MIB)
    with cluster.volumes().open(name) as volume:
        for offset in range(0, volume.size, MIB):
            volume.write(offset, data)


@contextlib.contextmanager
def _on_host(host: Host) -> Iterator[None]:
    """Moves the calling thread to a host. Threads and processes that it starts stay there."""
    with open("/proc/thread-self/ns/net", "rb") as home, open(host.namespace, "rb") as there:
        try:
            _enter_namespace(there.fileno())
            yield
        finally:
            _enter_namespace(home.fileno())


def _enter_namespace(descriptor: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(descriptor, CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
