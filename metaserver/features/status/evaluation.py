"""The leader's verdict on the cluster, for `curve health` and for the metrics.

The leader answers the survey's calls itself, for the caller's key, so a verdict shows nothing that
the key could not list.
Invariant: a request gets OK only after every store, gateway and server of a share has sent a
heartbeat since it arrived, and while the agents and exporters that have attachments are in touch.
Thread: the asyncio loop; the rules run in a worker thread.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Any

from curve_py.access.credential import Credential
from curve_py.base import clock
from curve_py.base.types import PROTOCOL_VERSION
from curve_py.client.core.calls import run_async
from curve_py.client.status import health
from curve_py.errors import CurveError, CurveTimeoutError, UnavailableError
from curve_py.proto import health_pb2 as pb
from curve_py.rules.health.diagnosis import diagnose, unknown
from curve_py.rules.health.findings import HealthReport
from curve_py.rules.health.messages import report_message
from curve_py.rules.health.platforms import Site
from curve_py.rules.health.wording import some
from curve_py.service.meta_client import DEFAULT_TIMEOUT_SECONDS, HEALTH_SECONDS, AsyncMetaClient
from metaserver.api.rpc import VIEWERS, Calls, rpc
from metaserver.api.servicer import Servicer
from metaserver.domain.health_view import StoreState
from metaserver.features.gateways.heartbeats import GatewayHeartbeats
from metaserver.features.shares.heartbeats import ShareHeartbeats
from metaserver.features.status import exporters
from metaserver.features.status.device_rpc import attached_agents
from metaserver.features.status.operator_rpc import OperatorCalls
from metaserver.features.status.roll_call import RollCall
from metaserver.service.health import DOWN_AFTER_SECONDS

_log = logging.getLogger(__name__)
# Each look visits all stores, and every open dashboard keeps asking. The pause between two looks
# therefore grows with the cluster, and with the time for which a server has not answered.
_LOOK_SECONDS_MIN, _LOOK_SECONDS_MAX = 0.003, 0.2
_LOOK_SECONDS_PER_STORE = 0.0002


class _OwnClient(AsyncMetaClient):
    """Takes calls for the leader to this process's handlers, and never to another leader."""

    def __init__(self, address: str, credential: Credential, servicer: Servicer) -> None:
        super().__init__([address], credential)
        self._servicer = servicer

    async def call(
        self,
        method: str,
        request: Any,
        timeout: float = DEFAULT_TIMEOUT_SECONDS,  # noqa: ASYNC109
    ) -> Any:
        request.header.protocol_version = PROTOCOL_VERSION
        try:
            async with asyncio.timeout(timeout):
                return await getattr(self._servicer, method)(request, None)
        except TimeoutError:
            raise CurveTimeoutError(f"{method} took more than {timeout:g} s.") from None

    def _start_refreshing(self) -> None:
        """The leader knows the list of metaservers."""


@dataclass
class HealthCalls(Calls):
    _grpc_address: str
    _operator: OperatorCalls
    _gateways: GatewayHeartbeats
    _shares: ShareHeartbeats
    _roll_call: RollCall
    _servicer: Callable[[], Servicer]  # it is composed later, and includes these calls

    @rpc(VIEWERS)
    async def GetHealth(self, request: pb.GetHealthRequest, _: Any) -> pb.HealthReport:
        try:
            report = await self.evaluate(is_requested=True)
        except CurveError:
            raise
        except Exception as error:
            _log.exception("the health of the cluster could not be evaluated")
            cause = f"The leader's evaluation ended with {type(error).__name__}."
            report = Site().report([unknown("the cluster", cause)])
        return report_message(report)

    async def evaluate(self, *, is_requested: bool = False) -> HealthReport:
        """Raises CurveError if this node does not lead, and TimeoutError. Only a request asks for
        new heartbeats and waits for elections in copysets, because alerts have their own delays.
        """
        self._replicator.require_leader()
        since = self._meta.health.live().now if is_requested else -math.inf
        async with asyncio.timeout(HEALTH_SECONDS - 1):
            if is_requested:
                self._roll_call.ask(since)
            is_heard = await self._await_evidence(since)
            unheard = [] if is_heard else list(self._awaited(since))
            async with _OwnClient(self._grpc_address, self._credential, self._servicer()) as client:
                operation = health.survey(HEALTH_SECONDS, waits_for_elections=is_requested)
                survey = await run_async(client, operation)
            if unheard:
                gap = {some(unheard): "The leader has had no recent sign of life."}
                survey = replace(survey, gaps={**survey.gaps, **gap})
            report = await asyncio.to_thread(diagnose, survey)
        self._replicator.require_leader()
        return report

    async def _await_evidence(self, since: float) -> bool:
        """Whether it came in time. Raises CurveError if the leadership ends."""
        began = clock.monotonic()
        least_seconds = _LOOK_SECONDS_MIN + _LOOK_SECONDS_PER_STORE * len(self._state.chunkservers)
        while not self._has_evidence(since):
            waited_seconds = clock.monotonic() - began
            if waited_seconds >= DOWN_AFTER_SECONDS + 1:
                return False
            await asyncio.sleep(min(least_seconds + waited_seconds / 4, _LOOK_SECONDS_MAX))
            self._replicator.require_leader()
        return True

    def _has_evidence(self, since: float) -> bool:
        """Whether all that serves I/O was heard, or a store is known not to be up."""
        if self._operator.is_report_imminent():  # else each election would cause a warning
            return False
        stores = [i for i, store in self._state.chunkservers.items() if not store.is_removed]
        try:
            self._meta.health.check_heard(stores)
        except UnavailableError:  # the silence may be due to this node's election or stall
            return False
        heard = self._meta.health.live()
        if any(heard.state_of(each) is not StoreState.UP for each in stores):
            return True
        are_heard = all(heard.heartbeats[each].received_at >= since for each in stores)
        return are_heard and not any(self._awaited(since))

    def _awaited(self, since: float) -> Iterator[str]:
        """The other processes that serve I/O, if they are neither heard nor known to be down."""
        state, instances = self._state, self._meta.instances
        for name in state.gateways:
            if self._gateways.is_awaited(name, since):
                yield f"gateway {name}"
        for node_id in sorted({share.server for share in state.shares.values()} - {""}):
            if self._shares.is_awaited(node_id, since):
                yield f"the share server on {node_id}"
        if late := instances.late_agents(attached_agents(state)):
            for node_id, _ in sorted({*late} - {*instances.silent_agents(late)}):
                yield f"the agent on {node_id}"
        for each, seconds in exporters.unwatched(self._meta):
            if seconds < exporters.RESTART_SECONDS:
                yield f"the exporter of '{state.volumes[each.volume_id].name}'"
