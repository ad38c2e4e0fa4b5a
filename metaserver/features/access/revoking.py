"""Revokes a key, and ends the access that does not go through the key.

NFS and NVMe admit a node by its address or its NQN, so its publications of those must end too. The
leader ends them with commands of their own, which every version of the log has. Every step can be
repeated. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.types import new_uuid
from curve_py.errors import CurveTimeoutError
from metaserver.domain.key_scope import has_lost_volume
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.features.access.commands import RevokeKey
from metaserver.features.access.records import KeyRecord
from metaserver.features.attachments.commands.publications import UnpublishVolume
from metaserver.features.shares.commands.shares import UnpublishShare
from metaserver.features.shares.duties import Shares
from metaserver.service.metaserver import Metaserver


@dataclass
class Revoking:
    """Every method raises CurveError."""

    _meta: Metaserver
    _shares: Shares
    await_copy: Callable[[], Awaitable[None]]  # so that a restore knows of the revocation

    async def revoke(self, command: RevokeKey, seconds: float) -> KeyRecord:
        deadline = clock.monotonic() + seconds
        done = await self._meta.change(command)
        ending = list(_publications(self._meta.replicator.state, done.key))
        for each in ending:  # All are committed before a server that is down can hold one up.
            await self._meta.change(each)
        fenced = [each.volume_id for each in ending if isinstance(each, UnpublishVolume)]
        copied = asyncio.ensure_future(self.await_copy())
        try:
            for volume_id in (*done.fenced_volume_ids, *fenced):
                await self._meta.shut_out(volume_id, deadline - clock.monotonic())
            for each in ending:
                if isinstance(each, UnpublishShare):  # Its repetition waits for the share server.
                    await self._shares.unpublish(each, deadline - clock.monotonic())
            await copied
        except CurveTimeoutError:
            raise CurveTimeoutError(
                "The key is revoked, but not every copyset or share has shut it out yet.",
                "The metaservers keep trying. `curve health` shows what is down.",
            ) from None
        finally:
            copied.cancel()
        return done.key

    async def revoke_keys_of_missing_pool(self, name: str) -> None:
        """A key names its pool, and would otherwise fit a later pool of that name."""
        state = await self._meta.replicator.read_barrier()
        for key in [each for each in state.keys.values() if each.pool == name and each.public_keys]:
            if self._meta.replicator.state.pool_of_name(name) is None:
                await self._meta.change(RevokeKey(new_uuid(), clock.now_ms(), key.name))


def _publications(state: MetaState, key: KeyRecord) -> Iterator[UnpublishShare | UnpublishVolume]:
    """Those of NFS, NVMe and live migrations that the node loses with this key."""
    if key.role is not Role.NODE:
        return
    node = key.subject

    def is_lost(volume_id: int) -> bool:
        return has_lost_volume(state, node, state.volumes[volume_id], key)

    for share in state.shares_published_to(node):
        for client in share.clients if is_lost(share.volume_id) else ():
            if client.node_id == node:
                yield UnpublishShare(new_uuid(), share.volume_id, client.directory_id, node)
    for volume_id in sorted(state.snapshots.find(By.PUBLISHED_TO, node)):
        is_changing_nodes = state.volumes[volume_id].is_changing_nodes
        if (volume_id in state.exports or is_changing_nodes) and is_lost(volume_id):
            yield UnpublishVolume(new_uuid(), volume_id, node)
