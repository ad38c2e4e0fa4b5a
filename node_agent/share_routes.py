"""Follows the shares that are published to this node, and keeps their forwarding rules current.

The agent polls the metaservers only while it has such shares. The file `share-routes` in its
directory says so to the next worker, and holds the routes in force, so that a new worker leaves
healthy connections alone. Invariant: a route is reported as applied only after its rules are in
force, because the metaservers fence the old server on that report. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import logging
import os
import time

from google.protobuf.message import DecodeError

from curve_py.base import supervisor
from curve_py.base.backoff import jittered
from curve_py.base.host_errors import explain
from curve_py.errors import CurveError, CurveTimeoutError, NotFoundError, UnsupportedError
from curve_py.parsing.addresses import source_address
from curve_py.proto import agent_pb2
from curve_py.proto import share_pb2 as pb
from curve_py.service.meta_client import AsyncMetaClient
from node_agent import share_forwarding
from node_agent.settings import AgentSettings

_log = logging.getLogger(__name__)

_ROUTE_SECONDS = 45.0
_POLL_SECONDS = 10.0  # with all retries
_RETRY_SECONDS = 0.5
_CHECK_SECONDS = 10.0  # between checks that no other program has flushed the rules


class ShareRoutes:
    def __init__(self, client: AsyncMetaClient, settings: AgentSettings) -> None:
        self._client = client
        self._settings = settings
        self._file = settings.directory / "share-routes"
        digest = hashlib.sha256(os.fsencode(settings.directory.absolute())).hexdigest()
        self._table = f"curve_shares_{digest[:8]}"
        self._applied = pb.FollowSharesRequest(node_id=settings.node_id)
        self._following: asyncio.Task[None] | None = None
        self._polls_begun = 0
        self._poll_answered = 0  # number of the last poll whose answer is in force
        self._wanted_poll = 0  # following goes on at least until this poll is answered
        self._failure: CurveError | None = None  # of the last poll
        self._news = asyncio.Condition()

    def resume(self) -> None:
        """Continues where the previous worker stopped."""
        if self._file.exists():
            with contextlib.suppress(OSError, DecodeError):
                self._applied = pb.FollowSharesRequest.FromString(self._file.read_bytes())
            self._applied.node_id = self._settings.node_id
            self._follow()

    async def close(self) -> None:
        if self._following is not None:
            await supervisor.cancel([self._following])

    def messages(self) -> list[agent_pb2.RoutedShare]:
        return [self._message(route) for route in self._applied.applied]

    def _message(self, route: pb.ShareRoute) -> agent_pb2.RoutedShare:
        return agent_pb2.RoutedShare(
            volume_id=route.volume_id,
            address=self._applied.address,
            port=route.port,
            server_address=route.server_address,
            generation=route.generation,
        )

    async def route(self, volume_id: int) -> agent_pb2.RoutedShare:
        """Returns once the share can be mounted. Raises CurveError."""
        wanted_poll = self._follow()  # an earlier poll may not have seen the publication
        try:
            async with asyncio.timeout(_ROUTE_SECONDS), self._news:
                while True:
                    await self._news.wait()
                    if isinstance(self._failure, UnsupportedError):
                        raise self._failure
                    if self._poll_answered >= wanted_poll and (route := self._usable(volume_id)):
                        break
        except TimeoutError:
            raise self._failure or CurveTimeoutError(
                f"The server of share {volume_id} has not admitted this node yet.",
                "`curve share list` says whether the share is being served.",
            ) from None
        try:
            await asyncio.to_thread(self._file.touch)  # or the next worker would not follow it
        except OSError as error:
            raise explain(error) from None
        return self._message(route)

    def _usable(self, volume_id: int) -> pb.ShareRoute | None:
        """None if it is worth waiting for. Raises CurveError if it is not."""
        route = next((r for r in self._applied.applied if r.volume_id == volume_id), None)
        if route is None:
            raise NotFoundError(
                f"Share {volume_id} is not published to node {self._settings.node_id}.",
                "The CSI controller publishes it first.",
            )
        if not route.server_address:
            return None
        if not share_forwarding.is_reachable(self._applied.address, route):
            raise UnsupportedError(
                f"This node mounts shares from {self._applied.address}, but the share's server "
                f"has the address {route.server_address}.",
                "Give the agents' `share_address` and the servers' `address` one IP version.",
            )
        return route if route.admitted else None

    def _follow(self) -> int:
        """Makes sure that another poll begins, and returns its number."""
        self._wanted_poll = self._polls_begun + 1
        if self._following is None or self._following.done():
            self._following = supervisor.keep(self._keep_following)
        return self._wanted_poll

    async def _keep_following(self) -> None:
        address, check_at = "", 0.0
        while self._applied.applied or self._poll_answered < self._wanted_poll:
            try:
                address = address or await self._address()
                if self._applied.applied and time.monotonic() >= check_at:
                    await asyncio.to_thread(self._restore_rules)
                    check_at = time.monotonic() + _CHECK_SECONDS
                await self._poll(address)
                self._failure = None
            except CurveError as error:
                if str(error) != str(self._failure):
                    _log.warning("shares are not followed", extra={"error": str(error)})
                self._failure = error
            async with self._news:
                self._news.notify_all()
            if self._failure is not None:
                await asyncio.sleep(jittered(_RETRY_SECONDS))

    async def _address(self) -> str:
        if self._settings.share_address is not None:
            return str(self._settings.share_address)
        return await asyncio.to_thread(source_address, self._settings.metaservers)

    async def _poll(self, address: str) -> None:
        self._polls_begun += 1
        node_id, applied = self._applied.node_id, self._applied.applied
        answer = await self._client.call(
            "FollowShares",
            pb.FollowSharesRequest(node_id=node_id, address=address, applied=applied),
            _POLL_SECONDS,
        )
        wanted = pb.FollowSharesRequest(node_id=node_id, address=address, applied=answer.routes)
        if _targets(wanted) != _targets(self._applied):
            await asyncio.to_thread(self._apply, wanted)
        self._applied, self._poll_answered = wanted, self._polls_begun

    def _apply(self, wanted: pb.FollowSharesRequest) -> None:
        share_forwarding.install(self._table, wanted.address, wanted.applied)
        before, now = _targets(self._applied), _targets(wanted)
        for route in wanted.applied:
            if before.get(route.volume_id) != now[route.volume_id]:
                share_forwarding.reset_connections(wanted.address, route)
                extra = {"share": route.volume_id, "server": route.server_address}
                _log.info("share routed", extra=extra)
        try:
            if wanted.applied:
                self._file.write_bytes(wanted.SerializeToString())
            else:
                self._file.unlink(missing_ok=True)
        except OSError as error:  # the next worker then resets the connections once more
            _log.warning("share routes are not recorded", extra={"error": str(explain(error))})

    def _restore_rules(self) -> None:
        if not share_forwarding.is_installed(self._table):
            _log.warning("the rules for shares were gone, and are installed again")
            share_forwarding.install(self._table, self._applied.address, self._applied.applied)
            for route in self._applied.applied:
                share_forwarding.reset_connections(self._applied.address, route)


def _targets(routes: pb.FollowSharesRequest) -> dict[int, tuple[str, int, str, int]]:
    """By volume, everything that decides where the node's connections go."""
    return {
        route.volume_id: (routes.address, route.port, route.server_address, route.generation)
        for route in routes.applied
    }
