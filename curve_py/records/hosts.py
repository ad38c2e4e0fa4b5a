"""The hosts of a cluster, as its chunkservers name them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass

from curve_py.records.chunkservers import ChunkserverInfo


@dataclass(frozen=True, slots=True)
class HostInfo:
    name: str  # the `server` of its chunkservers
    zone: str
    hostname: str
    store_ids: tuple[str, ...]
    stores_up: int
    used_bytes: int
    capacity_bytes: int
    versions: tuple[str, ...]


def hosts_of(chunkservers: Iterable[ChunkserverInfo]) -> list[HostInfo]:
    """In order of name, and without removed chunkservers."""
    by_server: defaultdict[str, list[ChunkserverInfo]] = defaultdict(list)
    for each in chunkservers:
        if each.life != "removed":
            by_server[each.server].append(each)
    return [
        HostInfo(
            name=name,
            zone=stores[0].zone,
            hostname=stores[0].hostname,
            store_ids=tuple(each.store_id for each in stores),
            stores_up=sum(each.state == "up" for each in stores),
            used_bytes=sum(each.used_bytes for each in stores),
            capacity_bytes=sum(each.capacity_bytes for each in stores),
            versions=tuple(sorted({each.version for each in stores if each.version})),
        )
        for name, stores in sorted(by_server.items())
    ]
