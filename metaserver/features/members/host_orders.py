"""Passes the orders of `curve upgrade` to the node agents, and their reports back.

Nothing is replicated: the agents ask a new leader again. Invariant: an order is handed out only
while its caller waits, because the caller has judged that the restart is safe now. Thread: the
asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
from dataclasses import dataclass, field
from typing import Any

from curve_py.access.key import Role
from curve_py.base import clock
from curve_py.base.types import NODE_CHARACTERS_MAX
from curve_py.errors import InvalidError, UnavailableError
from curve_py.proto import host_pb2 as pb
from metaserver.api.conditions import as_own_node
from metaserver.api.convert import check_header
from metaserver.api.rpc import CLUSTER_ADMINS, Calls, rpc, to

_POLL_SECONDS = 30.0
_LOOK_SECONDS = 2.0  # between two checks that this metaserver still leads
_ANSWER_SECONDS = 30.0
_ABSENT_SECONDS = 40.0  # longer than an agent works on an order
_HOSTS_MAX = 100_000


@dataclass(slots=True)
class _Host:
    address: str = ""
    asked_at: float = 0.0
    waiting: asyncio.Queue[tuple[pb.HostOrder, asyncio.Future[pb.HostReport]]] = field(
        default_factory=asyncio.Queue
    )
    taken: tuple[pb.HostOrder, asyncio.Future[pb.HostReport]] | None = None


@dataclass
class HostCalls(Calls):
    _hosts: dict[str, _Host] = field(default_factory=dict, init=False)

    @rpc(to(Role.NODE, when=as_own_node))
    async def TakeHostOrder(self, request: pb.TakeHostOrderRequest, _: Any) -> pb.HostOrder:
        check_header(request.header)
        self._replicator.require_leader()
        if not request.node_id or len(request.node_id + request.address) > 2 * NODE_CHARACTERS_MAX:
            raise InvalidError("The node's id is missing, or too long.")
        if len(self._hosts) >= _HOSTS_MAX:
            self._hosts = self._present()
        host = self._hosts.setdefault(request.node_id, _Host())
        host.address = request.address
        _take_report(host, request)
        deadline = clock.monotonic() + _POLL_SECONDS
        while (now := clock.monotonic()) < deadline:
            self._replicator.require_leader()
            host.asked_at = now
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_LOOK_SECONDS):
                    order, answer = await host.waiting.get()
                if not answer.done():
                    host.taken = order, answer
                    return order
        return pb.HostOrder()

    @rpc(CLUSTER_ADMINS)
    async def OrderHost(self, request: pb.OrderHostRequest, _: Any) -> pb.HostReport:
        self._replicator.require_leader()
        silent = UnavailableError(
            f"The agent of {request.node_id!r:.80} does not answer.",
            "Check that it runs, and that its host reaches the metaservers.",
        )
        if (host := self._present().get(request.node_id)) is None:
            raise silent
        answer: asyncio.Future[pb.HostReport] = asyncio.get_running_loop().create_future()
        order = pb.HostOrder(id=1 + secrets.randbits(62), restart=request.restart)
        host.waiting.put_nowait((order, answer))
        try:
            return await asyncio.wait_for(answer, _ANSWER_SECONDS)
        except TimeoutError:
            raise silent from None

    @rpc(CLUSTER_ADMINS)
    async def ListHosts(self, request: pb.ListHostsRequest, _: Any) -> pb.HostList:
        self._replicator.require_leader()
        return pb.HostList(
            addresses={name: host.address for name, host in self._present().items()},
            last_addresses={name: host.address for name, host in self._hosts.items()},
        )

    def _present(self) -> dict[str, _Host]:
        since = clock.monotonic() - _ABSENT_SECONDS
        return {name: host for name, host in self._hosts.items() if host.asked_at > since}


def _take_report(host: _Host, request: pb.TakeHostOrderRequest) -> None:
    taken, host.taken = host.taken, None
    if taken is not None and not taken[1].done():
        lost = pb.HostReport(error="Its agent has been restarted.")
        taken[1].set_result(request.report if request.finished_id == taken[0].id else lost)
