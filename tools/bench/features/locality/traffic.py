"""The bytes between zones per request, for many volumes with skewed load. May block.

Both sides send the same requests to the same volumes. They do not alternate, because leaders that
have moved would favour the side without locality, and bytes hardly depend on the machine's load.
"""

from __future__ import annotations

import contextlib
import random
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from curve_py.base.types import SECTOR_BYTES
from curve_py.bench.network import Network
from curve_py.bench.observer import Observer
from curve_py.client import Cluster, Volume

from bench.features.locality.runs import Runs
from bench.features.locality.zones import (
    MIB,
    ZONE_COUNT,
    Zones,
    fill,
    three_zones,
)
from bench.features.targets import Figure, Target

WEIGHTS = tuple(1 / rank for rank in range(1, 31))  # the volumes' loads, by Zipf's law
_TARGET = Target("traffic", "between zones per request, 30 volumes", must=0.9)
_NAMES = tuple(f"volume-{index}" for index in range(len(WEIGHTS)))
_VOLUME_BYTES = 4 * MIB
_READ_SHARE = 0.7
_DEPTH = 8
_REQUESTS_PER_SECOND = 1500  # converts --seconds to an amount of work
_SAMPLE_SECONDS = 3  # a shorter sample has too few writes of the quiet volumes
_WARM_SECONDS = 5 * _SAMPLE_SECONDS


def measure_traffic(observer: Observer, network: Network, runs: Runs) -> Figure:
    count = round(runs.seconds * _REQUESTS_PER_SECOND)

    def run(volumes: Sequence[Volume], seed: int) -> float:
        before = network.bytes_between_hosts
        _send(volumes, count, seed)
        return (network.bytes_between_hosts - before) / count

    with three_zones(observer, network, sample_seconds=_SAMPLE_SECONDS) as zones:
        for name in _NAMES:
            zones.cluster.volumes().create(name, _VOLUME_BYTES)
            fill(zones.cluster, name)
        zones.wait_for_leaders()
        homes = client_zones([zones.leader_zone(name) for name in _NAMES])
        with _attached(zones, homes) as volumes:
            off = [run(volumes, seed) for seed in range(runs.count)]
        zones.cluster.update_pool(locality="zone")
        with _attached(zones, homes) as volumes:
            _attract_leaders(zones, volumes, first_seed=runs.count)
            on = [run(volumes, seed) for seed in range(runs.count)]
    return _TARGET.compare("bytes", on, off)


def client_zones(leader_zones: Sequence[int]) -> list[int]:
    """Puts a third of the load beside its leader. Chance does that only on average, and the luck
    of the busiest volume would decide the baseline.
    """
    load_by_shift, homes = [0.0] * ZONE_COUNT, []
    for weight, leader_zone in zip(WEIGHTS, leader_zones, strict=True):
        shift = load_by_shift.index(min(load_by_shift))
        load_by_shift[shift] += weight
        homes.append((leader_zone + shift) % ZONE_COUNT)
    return homes


@contextlib.contextmanager
def _attached(zones: Zones, homes: Sequence[int]) -> Iterator[list[Volume]]:
    """Each zone has a client, whose I/O thread starts inside the zone with its first volume."""
    with contextlib.ExitStack() as stack:
        path, volumes = zones.local.directory.path, []
        clients = [stack.enter_context(Cluster.connect(path)) for _ in range(ZONE_COUNT)]
        for name, home in zip(_NAMES, homes, strict=True):
            with zones.inside(home):
                volumes.append(stack.enter_context(clients[home].volumes().open(name)))
        yield volumes


def _send(volumes: Sequence[Volume], count: int, seed: int) -> None:
    chance = random.Random(seed)
    data = chance.randbytes(SECTOR_BYTES)
    requests = [
        (volume, chance.randrange(0, _VOLUME_BYTES, SECTOR_BYTES), chance.random() < _READ_SHARE)
        for volume in chance.choices(volumes, WEIGHTS, k=count)
    ]

    def send(request: tuple[Volume, int, bool]) -> None:
        volume, offset, is_read = request
        if is_read:
            volume.read(offset, SECTOR_BYTES)
        else:
            volume.write(offset, data)

    with ThreadPoolExecutor(_DEPTH) as threads:
        list(threads.map(send, requests))


def _attract_leaders(zones: Zones, volumes: Sequence[Volume], first_seed: int) -> None:
    deadline, seed = time.monotonic() + _WARM_SECONDS, first_seed
    while time.monotonic() < deadline:
        _send(volumes, _REQUESTS_PER_SECOND, seed)
        seed += 1
    zones.wait_for_leaders()
