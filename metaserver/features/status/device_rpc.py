"""The block devices that do not work: what agents report, and the agents that have fallen silent.

Nothing is replicated. An agent repeats its report while it has any trouble, so a new leader learns
of it, and the report of an agent that is gone expires. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import chain, islice
from typing import Any, cast

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.types import DEVICE_TROUBLES_MAX
from curve_py.errors import InvalidError
from curve_py.proto import health_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from metaserver.api.conditions import as_own_node
from metaserver.api.rpc import SERVERS, Calls, rpc, to
from metaserver.domain.snapshot_index import By
from metaserver.domain.state import MetaState
from metaserver.service.acting_key import is_visible
from metaserver.service.instances import Agent

KEPT_SECONDS = 60.0  # by then, an agent that has died with attachments counts as silent
FRESH_SECONDS = 12.0  # the operator deletes no Pod on an older report
_LOST_MOUNTS_MAX = 500  # in one answer
_TROUBLE_BYTES_MAX = 4096
_AGENTS_MAX = 8  # of one node
_SHOWN_MAX = 100  # of each kind
_REPORTED_KINDS = (
    pb.DeviceTrouble.KIND_LOST,
    pb.DeviceTrouble.KIND_MOUNT_BROKEN,
    pb.DeviceTrouble.KIND_DAMAGED,
    pb.DeviceTrouble.KIND_MISSING,
    pb.DeviceTrouble.KIND_WAITING,
)


def attached_agents(state: MetaState) -> list[Agent]:
    return cast(list[Agent], list(state.snapshots.keys_of(By.WATCHED_ON)))


@dataclass
class DeviceCalls(Calls):
    # The time and the troubles of each report, by node and agent.
    _reports: dict[str, dict[str, tuple[float, list[pb.DeviceTrouble]]]] = field(
        default_factory=dict
    )

    @rpc(to(Role.NODE, when=as_own_node))
    async def ReportDevices(self, request: pb.ReportDevicesRequest, _: Any) -> Empty:
        self._replicator.require_leader()
        troubles = list(request.troubles[:DEVICE_TROUBLES_MAX])
        for each in troubles:
            each.node_id = request.node_id
        if (
            len(request.troubles) > DEVICE_TROUBLES_MAX
            or request.ByteSize() > (1 + len(troubles)) * _TROUBLE_BYTES_MAX
            or any(each.ByteSize() > _TROUBLE_BYTES_MAX for each in troubles)
        ):
            raise InvalidError(
                f"A report has at most {DEVICE_TROUBLES_MAX} devices of {_TROUBLE_BYTES_MAX} bytes."
            )
        of_node = self._reports.setdefault(request.node_id, {})
        of_node.pop(request.agent_id, None)
        if troubles and len(of_node) < _AGENTS_MAX:
            of_node[request.agent_id] = clock.monotonic(), troubles
        return Empty()

    @rpc(SERVERS)
    async def GetLostMounts(self, request: pb.GetLostMountsRequest, _: Any) -> pb.LostMounts:
        self._replicator.require_leader()
        found = [each for each in self._reported(FRESH_SECONDS) if each.pod_uids]
        return pb.LostMounts(troubles=random.sample(found, min(len(found), _LOST_MOUNTS_MAX)))

    async def while_leading(self) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            self._reports.clear()

    def troubles(self) -> Iterator[pb.DeviceTrouble]:
        """Those that the caller's key may see."""
        reported = self._reported(KEPT_SECONDS)
        # A node plugin repeats a loss that the agent still knows.
        known = {(t.node_id, t.volume_id, t.kind) for t in reported if not t.pod_uids}
        reported = [
            t for t in reported if not (t.pod_uids and (t.node_id, t.volume_id, t.kind) in known)
        ]
        by_kind = ([each for each in reported if each.kind == kind] for kind in _REPORTED_KINDS)
        for found in (*by_kind, self._of_silent_agents()):
            visible = (each for each in found if is_visible(self._state, each.volume_id))
            for each in islice(visible, _SHOWN_MAX):
                each.on_kubernetes = each.node_id in self._state.nodes
                yield each

    def _reported(self, age_seconds_max: float) -> list[pb.DeviceTrouble]:
        since = clock.monotonic() - KEPT_SECONDS
        for node_id, of_node in list(self._reports.items()):
            recent = {agent: each for agent, each in of_node.items() if each[0] > since}
            if recent:
                self._reports[node_id] = recent
            else:
                del self._reports[node_id]
        since = clock.monotonic() - age_seconds_max
        reports = (each for of_node in self._reports.values() for each in of_node.values())
        return list(chain.from_iterable(troubles for at, troubles in reports if at > since))

    def _of_silent_agents(self) -> Iterator[pb.DeviceTrouble]:
        state = self._state
        silent = self._meta.instances.silent_agents(attached_agents(state))
        without_any = set(self._meta.instances.silent_agents((node, "") for node, _ in silent))
        for agent in silent:
            for volume_id in state.snapshots.find(By.WATCHED_ON, agent)[:DEVICE_TROUBLES_MAX]:
                volume = state.volumes[volume_id]
                for each in volume.attachments:
                    if each.agent == agent:
                        yield pb.DeviceTrouble(
                            kind=pb.DeviceTrouble.KIND_SILENT,
                            node_id=each.node_id,
                            volume_id=volume_id,
                            volume_name=volume.name,
                            attachment_id=each.attachment_id,
                            has_other_agent=(each.node_id, "") not in without_any,
                        )
