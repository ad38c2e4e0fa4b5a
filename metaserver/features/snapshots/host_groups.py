"""Says which volumes of a policy are cut at one moment (R15).

An application may order its writes across all volumes that its host uses, so these form a group. A
volume with several hosts joins their groups. A group has a limit, because its writes pause until
all its copysets have cut. Where that limit separates volumes, those of one Kubernetes namespace or
one process stay together first, then those of one host. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from typing import NamedTuple

from curve_py.base import clock
from curve_py.base.types import CLAIM_LABEL
from metaserver.domain.reach import copyset_count, region_count
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.snapshots.commands.snapshots import POLICY_GROUP_SIZE_MAX
from metaserver.features.volumes.records import Volume
from metaserver.service.passes import in_slices

COPYSETS_PER_PLACE = 64  # a volume takes one place of its group for each so many that it reaches
_FRESH_SECONDS = 0.5
_PAUSE_PER_WORK = 20  # so that the grouping of a large policy takes 5 % of the leader's time


class _Use(NamedTuple):
    hosts: frozenset[str]
    tenant: str  # a namespace, or else the process that holds the volume
    places: int


def _use_of(state: MetaState, volume: Volume) -> _Use | None:
    """None if no application can be expected to write to the volume."""
    hosts = {each.node_id for each in volume.publications}
    if export := state.exports.get(volume.volume_id):
        # The attachment is that of a gateway, and one host may use several gateways.
        hosts.update(each.node_id or each.nqn for each in export.hosts)
        if export.any_host:
            hosts.add("any NVMe host")
    else:
        for each in volume.attachments:
            hosts.update(filter(None, (each.host or "an unknown host", each.node_id)))
    if share := state.shares.get(volume.volume_id):
        hosts.update(each.node_id for each in share.clients)
    namespace = dict(volume.labels).get(CLAIM_LABEL, "").rpartition("/")[0]
    if namespace and not hosts:  # a Pod may start between the cuts of its claims
        hosts.add(f"no host in {namespace}")
    if not hosts:
        return None
    holder = volume.attachments[0].holder if volume.attachments else ""
    reached = min(region_count(volume), copyset_count(state.pools[volume.pool_id], volume))
    return _Use(frozenset(hosts), namespace or holder, -(-reached // COPYSETS_PER_PLACE))


@dataclass(eq=False, slots=True)
class _Group:
    volume_ids: list[int]
    places: int


def _join(groups: dict[int, _Group], volume_ids: Iterable[int], places_max: int) -> None:
    """Merges the groups of these volumes, in this order, into as few as the limit allows."""
    first, *others = dict.fromkeys(groups[each] for each in volume_ids)
    for other in others:
        if first.places + other.places > places_max:
            first = min(first, other, key=lambda each: each.places)
            continue
        first.volume_ids += other.volume_ids
        first.places += other.places
        groups.update(dict.fromkeys(other.volume_ids, first))


async def _grouped(state: MetaState, policy: str) -> dict[int, _Group]:
    groups: dict[int, _Group] = {}
    # From the closest tie to the loosest: one tenant, the same hosts, and a host in common.
    ties: list[dict[Hashable, list[int]]] = [defaultdict(list) for _ in range(3)]
    async for volume_id in in_slices(state.snapshots.find(By.POLICY, policy)):
        if volume_id not in state.snapshots.scheduled:
            continue
        if use := _use_of(state, state.volumes[volume_id]):
            groups[volume_id] = _Group([volume_id], use.places)
            ties[0][use.hosts, use.tenant].append(volume_id)
            ties[1][use.hosts].append(volume_id)
            for host in sorted(use.hosts):
                ties[2][host].append(volume_id)
    async for volume_ids in in_slices(each for tie in ties for each in tie.values()):
        _join(groups, volume_ids, POLICY_GROUP_SIZE_MAX)
    return groups


class HostGroups:
    """Follows the attachments during a run, since its last volume may be cut minutes later."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._known: dict[str, tuple[float, dict[int, _Group]]] = {}  # by policy: until when

    async def around(self, state: MetaState, policy: str, volume: Volume) -> list[int]:
        """The ids of the volume's group, with its own. Some may have changed a moment ago."""
        if _use_of(state, volume) is None:
            return [volume.volume_id]
        async with self._lock:
            began = clock.monotonic()
            self._known = {name: each for name, each in self._known.items() if began < each[0]}
            if policy not in self._known or volume.volume_id not in self._known[policy][1]:
                groups = await _grouped(state, policy)
                seconds = max(_FRESH_SECONDS, _PAUSE_PER_WORK * (clock.monotonic() - began))
                self._known[policy] = clock.monotonic() + seconds, groups
            group = self._known[policy][1].get(volume.volume_id)
        return sorted(group.volume_ids) if group else [volume.volume_id]
