"""Finds the mounts of shares that will never work again, for ../mount_check.py.

A server whose own file system has failed also answers ESTALE, until the share has moved. So that
answer counts only if it lasts while one generation of the share is being served. The metaservers
are asked only about mounts that fail or are silent. Thread: the asyncio loop.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from csi_driver.mounter.client import Mounter
from csi_driver.node.shares.mounts import Answer, answer_of
from csi_driver.request.handle import ShareHandle
from csi_driver.share_records import find_share, is_served, publication_of
from curve_py.base import clock
from curve_py.linux.mount_table import Mount
from curve_py.proto import share_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient

STALE_SECONDS = 35.0  # longer than a takeover
_FORGET_SECONDS = 300.0  # after the last look at a mount
_CALL_SECONDS = 3.0


@dataclass(slots=True)
class _Spell:
    """A time in which a mount has answered nothing but ESTALE."""

    generation: int
    began_at: float
    seen_at: float


@dataclass(eq=False)
class Staleness:
    _node_id: str
    _client: AsyncMetaClient
    _mounter: Mounter
    _spells: dict[tuple[tuple[int, int], str], _Spell] = field(default_factory=dict)

    async def reason(self, handle: ShareHandle, mount: Mount) -> str:
        """Empty unless the mount is dead for good. Raises CsiError, CurveError."""
        key = mount.device, mount.root
        answer = await answer_of(self._mounter, mount.target)
        if answer is Answer.WORKS:
            self._spells.pop(key, None)
            return ""
        share = await find_share(self._client, handle, _CALL_SECONDS)
        if (withdrawn := withdrawal(share, handle, self._node_id)) or share is None:
            return withdrawn
        now = clock.monotonic()
        self._spells = {k: s for k, s in self._spells.items() if now < s.seen_at + _FORGET_SECONDS}
        spell = self._spells.pop(key, None)
        if answer is not Answer.STALE or not is_served(share):
            return ""
        began_at = spell.began_at if spell and spell.generation == share.generation else now
        self._spells[key] = _Spell(share.generation, began_at, now)
        if now < began_at + STALE_SECONDS:
            return ""
        return "Its server no longer has the mounted directory (stale file handle)."


def withdrawal(share: pb.Share | None, handle: ShareHandle, node_id: str) -> str:
    """Why the node may not have the volume any more; empty if it may. None is a deleted volume."""
    if share is None:
        return "The volume was deleted."
    if publication_of(share, handle, node_id) is None:
        return "The volume is no longer published to this node."
    return ""
