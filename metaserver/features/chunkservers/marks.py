"""Remembers how far each store has come, so that one from an old disk snapshot is noticed (R19).

A store sends a mark with its heartbeats, and gets the last one back when it registers. It judges
the mark itself. If it lacks the mark, it may serve only while the other replicas are sure to have
every acknowledged write. Otherwise it waits for its right disk, or for `curve copyset recover`.
Invariant: a mark is replaced only after the store has checked it. Thread: the asyncio loop.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Set

from curve_py.errors import ConflictError
from curve_py.proto import common_pb2
from curve_py.proto.meta_pb2 import HeartbeatRequest
from metaserver.features.chunkservers.commands.lives import NoteMarks
from metaserver.features.chunkservers.records import StoreMark
from metaserver.service.health import Health
from metaserver.service.losses import Evidence
from metaserver.service.passes import every
from metaserver.service.replicator import Replicator

COMMIT_SECONDS = 5.0
_MARKS_AT_ONCE = 4096
_MARK_BYTES_MAX = 64


class StoreMarks:
    """One per process; the replicator runs `commit` while it leads."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        fence_users: Callable[[Set[int]], Awaitable[None]],
    ) -> None:
        """`fence_users` fences the volumes in the given copysets, and marks their loss."""
        self._fence_users = fence_users
        self._replicator = replicator
        self._health = health
        self._uncommitted: dict[bytes, bytes] = {}

    def mark_of(self, store_id: bytes) -> bytes:
        committed = self._replicator.state.marks.get(store_id)
        return self._uncommitted.get(store_id, committed.mark if committed else b"")

    def hear(self, heartbeat: HeartbeatRequest) -> None:
        """Call this before the heartbeat is recorded, because it may correct the report."""
        held = self.mark_of(heartbeat.store_id)
        is_new = heartbeat.mark != held and 0 < len(heartbeat.mark) <= _MARK_BYTES_MAX
        if is_new and held in (b"", heartbeat.checked_mark):
            self._uncommitted[heartbeat.store_id] = heartbeat.mark
        if heartbeat.report.reverted_at_ms:
            self._disown_former_replicas(heartbeat)

    def _disown_former_replicas(self, heartbeat: HeartbeatRequest) -> None:
        """Replicas that moved away after the snapshot may be a majority of their old members."""
        state = self._replicator.state
        for replica in heartbeat.report.replicas:
            copyset = state.copysets.get(replica.copyset_id)
            leads = replica.role == common_pb2.REPLICA_ROLE_LEADER
            if leads and copyset and heartbeat.store_id not in state.members_of(copyset):
                replica.role = common_pb2.REPLICA_ROLE_CANDIDATE

    async def commit(self) -> None:
        self._uncommitted.clear()  # another leader has heard newer ones

        async def one_pass() -> None:
            marks = [StoreMark(*each) for each in self._uncommitted.items()][:_MARKS_AT_ONCE]
            if not marks:
                return
            await self._replicator.submit(NoteMarks(tuple(marks)))
            for each in marks:
                if self._uncommitted[each.store_id] == each.mark:
                    del self._uncommitted[each.store_id]

        await every(COMMIT_SECONDS, one_pass)

    async def admit_reverted(self, store_id: bytes, *, went_on: bool) -> None:
        """Raises ConflictError if the store must wait, or UnavailableError if that is unknown."""
        state = self._replicator.state
        self._health.reverted.setdefault(store_id, frozenset())
        evidence = Evidence.live(state, self._health)
        copysets = [each for each in state.copysets.values() if store_id in state.members_of(each)]
        endangered = frozenset(each.copyset_id for each in copysets if evidence.is_endangered(each))
        self._health.reverted[store_id] = endangered
        if waiting := endangered - {i for i, each in state.write_offs.items() if not each.lossless}:
            if went_on:
                await self._fence_misled_users(store_id, waiting)
            raise ConflictError(
                f"The store is in an earlier state, and {len(waiting)} of its copysets may have no "
                "other replica with all acknowledged writes.",
                "Start it with its current disk. If that is gone, run "
                "`curve copyset recover --accept-loss`.",
            )
        self._health.reverted[store_id] = frozenset()
        peers = {peer for copyset in copysets for peer in copyset.replicas}
        self._health.check_heard(peers - self._health.reverted.keys())

    async def _fence_misled_users(self, store_id: bytes, copyset_ids: frozenset[int]) -> None:
        """They may have read old data, and written what the current disks lack. They must not carry
        on with either history, and no command is involved if the current disks are put back.
        """
        if new := copyset_ids - self._health.went_on.get(store_id, frozenset()):
            await self._fence_users(new)
            self._health.went_on[store_id] = copyset_ids
