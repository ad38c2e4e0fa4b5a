"""The RPCs with which an operator chooses between two histories of the metadata (R21).

They need no leader, because there may be none. The contradicted metaservers are one side, and the
others are the second. Invariant: a metaserver sets its history aside only with consent, and only
after it has heard from a metaserver of the other side. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import heapq
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from curve_py.errors import ConflictError
from curve_py.proto import membership_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.adapters.member_views import ask_members
from metaserver.api.rpc import CLUSTER_ADMINS, Calls, rpc
from metaserver.domain.ports import RaftNode
from metaserver.features.members.member_list import MemberList

OBJECTS_MAX = 5000


@dataclass
class HistoryCalls(Calls):
    _listed: MemberList
    _node: RaftNode
    _reopen: Callable[[bool], None]  # the argument: with an empty log

    @rpc(CLUSTER_ADMINS, on_followers=True)
    async def GetHistory(self, request: pb.GetHistoryRequest, _: Any) -> pb.History:
        volumes = list(self._state.volumes.values())
        named = (each for each in volumes if each.is_plain or each.is_listed_snapshot)
        newest = await asyncio.to_thread(
            lambda: heapq.nlargest(OBJECTS_MAX, named, key=lambda each: each.created_at_ms)
        )
        return pb.History(
            node_id=self._listed.node_id,
            contradicted=self._node.status().contradicted,
            objects=[
                pb.History.Object(
                    id=each.volume_id, name=each.name, created_at_ms=each.created_at_ms
                )
                for each in newest
            ],
            complete_since_ms=newest[-1].created_at_ms + 1 if len(newest) == OBJECTS_MAX else 0,
        )

    @rpc(CLUSTER_ADMINS, on_followers=True)
    async def ChooseHistory(self, request: pb.ChooseHistoryRequest, _: Any) -> Empty:
        is_contradicted = self._node.status().contradicted
        if request.keep_id == self._listed.node_id:
            if is_contradicted:
                self._reopen(False)
            return Empty()
        kept = [each for each in self._listed.members if each.node_id == request.keep_id]
        view = (await ask_members(self._credential, kept)).get(request.keep_id)
        if view is None or view.contradicted == is_contradicted:
            raise ConflictError(
                "The metaserver to keep does not answer, or is not known to have another history.",
                "Start all metaservers. See: curve metaserver recover",
            )
        if not request.accept_loss:
            raise ConflictError(
                "This gives up the changes that only this metaserver has.", "Give --accept-loss."
            )
        self._reopen(True)
        return Empty()
