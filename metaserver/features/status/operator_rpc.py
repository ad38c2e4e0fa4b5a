"""The RPCs of the Kubernetes operator: it asks which nodes run, and reports its findings.

Nothing is replicated, since the operator repeats its report every few seconds. Invariant: in a
cluster with an operator, health is OK only if this leadership has a recent report.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from curve_py.base import clock
from curve_py.errors import InvalidError
from curve_py.proto import health_pb2 as pb
from curve_py.proto.common_pb2 import Empty
from curve_py.rules.health.operator import bounded
from metaserver.api.rpc import SERVERS, Calls, rpc

REPORT_SECONDS = 120.0  # enough for Kubernetes to replace an operator whose node has died
REPORT_BYTES_MAX = 512 * 1024
PLANS_SECONDS = 20.0  # an operator that has missed several reports may not act
_FIRST_REPORT_SECONDS = 10.0


@dataclass
class OperatorCalls(Calls):
    _findings: Sequence[pb.HealthFinding] = ()
    _plans: pb.OperatorPlans = field(default_factory=pb.OperatorPlans)
    _reported_at: float = -math.inf  # monotonic seconds

    @rpc(SERVERS)
    async def GetHeardNodes(self, request: pb.GetHeardNodesRequest, _: Any) -> pb.HeardNodes:
        state = await self._replicator.read_barrier()
        stores = [
            (store.server, heartbeat.received_at)
            for store_id, store in state.chunkservers.items()
            if (heartbeat := self._meta.health.heartbeat(store_id))
        ]
        known = self._meta.instances.heard_nodes(request.nodes, stores, request.service)
        return pb.HeardNodes(
            heard=[node for node, is_heard in known.items() if is_heard],
            silent=[node for node, is_heard in known.items() if not is_heard],
        )

    @rpc(SERVERS)
    async def ReportFindings(self, request: pb.ReportFindingsRequest, _: Any) -> Empty:
        self._replicator.require_leader()
        if request.ByteSize() > REPORT_BYTES_MAX:
            raise InvalidError(f"A report of findings has at most {REPORT_BYTES_MAX} bytes.")
        self._findings, self._reported_at = list(bounded(request.findings)), clock.monotonic()
        self._plans = request.plans
        return Empty()

    async def while_leading(self) -> None:
        try:
            await asyncio.Event().wait()
        finally:
            self._findings, self._reported_at = (), -math.inf
            self._plans = pb.OperatorPlans()

    def report(self) -> pb.OperatorReport:
        """Overdue findings stay, because nothing says that they have ended."""
        plans = self._plans
        if clock.monotonic() - self._reported_at > PLANS_SECONDS:
            names = (
                pb.ServerPod(name=p.name, node=p.node, server_ids=p.server_ids) for p in plans.pods
            )
            plans = pb.OperatorPlans(pods=names)
        return pb.OperatorReport(
            findings=self._findings, is_overdue=self._is_overdue(), plans=plans
        )

    def is_report_imminent(self) -> bool:
        """Whether this leader is so new that a working operator may not have reached it yet."""
        is_new = self._meta.health.listening.silent_seconds() < _FIRST_REPORT_SECONDS
        return is_new and self._is_overdue()

    def _is_overdue(self) -> bool:
        has_operator = self._credential.keyring().managed
        return has_operator and clock.monotonic() - self._reported_at > REPORT_SECONDS
