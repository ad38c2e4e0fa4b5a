"""The RPC that finds names by their beginning, for the shell's completion.

Invariant: a key gets only names that its own list calls show. It gets none instead of a refusal,
so that a press of Tab leaves no event. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from curve_py.access.key import Role
from curve_py.base.features import PURPOSES
from curve_py.base.types import uuid_text
from curve_py.proto import names_pb2 as pb
from metaserver.api.rpc import ALL, VIEWERS, Calls, rpc
from metaserver.domain.repositories import may_use
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.chunkservers.records import ChunkserverLife
from metaserver.features.members.records import Member
from metaserver.features.mirrors.rpc import visible_mirrors
from metaserver.features.transfers.records import TransferKind
from metaserver.service.acting_key import (
    acting_key,
    is_limited,
    is_policy_visible,
    is_task_visible,
    is_visible,
    visible_ids,
    visible_pools,
    visible_projects,
)
from metaserver.service.passes import in_slices

NAMES_MAX = 1000


@dataclass
class NameCalls(Calls):
    _members: Sequence[Member]

    @rpc(ALL)
    async def ListNames(self, request: pb.ListNamesRequest, _: Any) -> pb.NameList:
        state, prefix = await self._replicator.read_barrier(), request.prefix
        found = await self._candidates(state, request.kind, prefix)
        names = sorted({name for name in found if name and name.startswith(prefix)})
        del names[NAMES_MAX - 1 : -1]
        return pb.NameList(names=names)

    async def _candidates(self, state: MetaState, kind: str, prefix: str) -> Iterable[str]:
        key = acting_key.get()
        if key and key.role not in VIEWERS:
            is_asked = key.role is Role.NODE and kind == "volume"
            ways = (By.PUBLISHED_TO, By.ATTACHED_TO) if is_asked else ()
            return await _of(
                state, (i for by in ways for i in state.snapshots.find(by, key.subject))
            )
        stores = (s for s in state.chunkservers.values() if s.life is not ChunkserverLife.REMOVED)
        keys = () if is_limited() else state.keys.values()
        nodes = (each.subject for each in keys if each.role is Role.NODE)
        match kind:
            case "volume":
                return await _of(state, visible_ids(state))
            case "snapshot":
                return await _snapshots(state, prefix)
            case "trash":
                return await _of(state, visible_ids(state, By.POOL_TRASH))
            case "share":
                return await _of(state, state.shares)
            case "export":
                return await _of(state, state.exports)
            case "gateway":
                return state.gateways
            case "pool":
                return (each.name for each in visible_pools(state))
            case "mirror":
                return (each.name for each in visible_mirrors(state))
            case "policy":
                return (p.name for p in state.policies.values() if is_policy_visible(p))
            case "repository":
                return (each.name for each in state.repositories.values() if may_use(key, each))
            case "task":
                return [
                    str(number)
                    async for number, task in in_slices(state.transfers.open.items())
                    if task.kind is not TransferKind.MIRROR and is_task_visible(state, number)
                ]
            case "key":
                return (each.name for each in keys)
            case "project":
                return (each.name for each in visible_projects(state))
            case "host":
                return (store.server for store in stores)
            case "node":
                return (*state.nodes, *nodes, *(store.server for store in stores))
            case "chunkserver":
                return (f"{store.server}-{uuid_text(store.store_id)[:8]}" for store in stores)
            case "metaserver":
                return (member.grpc_address for member in self._members)
            case "feature":
                return PURPOSES
        return ()


async def _of(state: MetaState, volume_ids: Iterable[int]) -> list[str]:
    return [
        volume.name
        async for volume_id in in_slices(volume_ids)
        if (volume := state.volumes.get(volume_id)) and is_visible(state, volume_id)
    ]


async def _snapshots(state: MetaState, prefix: str) -> list[str]:
    """Reads the snapshots of at most one volume, because a cluster may have millions."""
    index = state.snapshots
    volume, mark, _ = prefix.partition("@")
    if not mark:
        matching = (name for name in index.volume_names() if name.startswith(prefix))
        volumes = []
        async for name in in_slices(matching):
            ids = index.find(By.VOLUME_NAME, name)
            if ids and is_visible(state, ids[-1]):
                volumes.append(name)
        if len(volumes) != 1:
            return [f"{name}@" for name in volumes]
        [volume] = volumes
    return await _of(state, index.find(By.VOLUME_NAME, volume))
