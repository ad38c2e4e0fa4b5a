"""Calls to the metaservers that find the leader and retry (R16: a retry keeps its request id).

Owns: who is believed to lead, when to try again, and asking for the current list of metaservers
(known_metaservers.py). Knows every method of the metaservers' services by its name, and its time
limit by its option `try_limit` (proto/try_limit.proto). `MetaClient` blocks and may be used by
several threads; `AsyncMetaClient` is of one loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import threading
from collections.abc import AsyncIterator, Iterator, Sequence
from typing import Any

import grpc

from curve_py.access.credential import Credential
from curve_py.base import clock, supervisor
from curve_py.base.backoff import Backoff
from curve_py.base.host_errors import connect_remedy
from curve_py.base.types import PROTOCOL_VERSION, new_uuid
from curve_py.errors import (
    BusyError,
    CurveError,
    CurveTimeoutError,
    HostError,
    InternalError,
    NotLeaderError,
    UnauthenticatedError,
    UnavailableError,
    UnsupportedError,
)
from curve_py.proto import (
    access_pb2,
    access_pb2_grpc,
    join_pb2,
    join_pb2_grpc,
    keys_pb2,
    keys_pb2_grpc,
    login_pb2,
    login_pb2_grpc,
    membership_pb2,
    membership_pb2_grpc,
    meta_pb2,
    meta_pb2_grpc,
)
from curve_py.proto.common_pb2 import ServiceInstance
from curve_py.proto.membership_pb2 import GetMemberViewRequest
from curve_py.proto.meta_pb2 import GetClusterInfoRequest
from curve_py.proto.try_limit_pb2 import TRY_LIMIT_HEALTH, TRY_LIMIT_LONG, TRY_LIMIT_SLOW, try_limit
from curve_py.service.channel import AsyncSignedChannel, SignedChannel
from curve_py.service.connection_options import Options
from curve_py.service.forks import check_not_forked
from curve_py.service.known_metaservers import KnownMetaservers, known_metaservers
from curve_py.service.premises import assumed
from curve_py.service.rpc_errors import from_rpc_error, is_answer

DEFAULT_TIMEOUT_SECONDS = 30.0
# One try of a call that is answered at once, so that a stopped server does not take all the time.
_TRY_SECONDS = 2.0
_SLOW_TRY_SECONDS = 5.0
# A server that was too slow gets twice the time next. Otherwise no try would outlast a long queue,
# and the retries would keep that queue long.
_GROWN_TRY_SECONDS_MAX = 16.0
HEALTH_SECONDS = 15.0  # for GetHealth, which waits for heartbeats, elections and other metaservers
_REFRESH_TRY_SECONDS = 1.0
_PAUSE_SECONDS = 0.05
_PAUSE_SECONDS_MAX = 0.5
_BUSY_PAUSE_SECONDS_MAX = 1.0
_SEARCH_SECONDS = 10.0
_LONG_TRY_SECONDS = 24 * 3600.0  # as long as the connection lives
_TRY_LIMITS = {
    method.name: method.GetOptions().Extensions[try_limit]
    for module in (access_pb2, join_pb2, keys_pb2, login_pb2, membership_pb2, meta_pb2)
    for service in module.DESCRIPTOR.services_by_name.values()
    for method in service.methods
}
# May be due to the metaserver that was asked: its clock, its version, its state, its host.
_REFUSALS = (UnauthenticatedError, UnsupportedError, InternalError, HostError)


class _Stub(
    meta_pb2_grpc.MetaServiceStub,
    access_pb2_grpc.AccessServiceStub,
    join_pb2_grpc.JoinServiceStub,
    keys_pb2_grpc.KeyServiceStub,
    login_pb2_grpc.LoginServiceStub,
    membership_pb2_grpc.MembershipServiceStub,
):
    def __init__(self, channel: SignedChannel | AsyncSignedChannel) -> None:
        meta_pb2_grpc.MetaServiceStub.__init__(self, channel)
        access_pb2_grpc.AccessServiceStub.__init__(self, channel)
        login_pb2_grpc.LoginServiceStub.__init__(self, channel)
        join_pb2_grpc.JoinServiceStub.__init__(self, channel)
        keys_pb2_grpc.KeyServiceStub.__init__(self, channel)
        membership_pb2_grpc.MembershipServiceStub.__init__(self, channel)


class _Route:
    """Chooses the metaserver to ask next.

    A hint interrupts the round of all addresses but never restarts it, because the hinted name may
    be one that this host cannot resolve.
    """

    def __init__(self, known: KnownMetaservers) -> None:
        self.known = known
        self.current = known.addresses[0]
        self._position = 0  # in the round

    def informants(self) -> list[str]:
        """The metaservers to ask for the list of metaservers, until one answers."""
        return list(dict.fromkeys([self.current, *self.known.addresses]))

    def failed(self, address: str, error: CurveError) -> bool:
        """Turns to another server. True: it is a hint worth following at once."""
        if isinstance(error, BusyError):  # no other server could help
            return False
        hint = getattr(error, "leader_address", "")
        if hint and hint != address:
            self.current = hint
            return True
        if self.current == address:
            self.known.load()
            known = self.known.addresses
            self._position = (self._position + 1) % len(known)
            if known[self._position] == address:  # by a hint it was before its turn
                self._position = (self._position + 1) % len(known)
            self.current = known[self._position]
        return False


class _Attempts:
    """The time that a call has, cut into tries."""

    def __init__(self, route: _Route, method: str, timeout: float) -> None:
        self._route = route
        self._deadline = clock.monotonic() + timeout
        self._timeout = timeout
        limit = _TRY_LIMITS.get(method)
        self._is_long = limit == TRY_LIMIT_LONG
        self._try_seconds = _SLOW_TRY_SECONDS if limit == TRY_LIMIT_SLOW else _TRY_SECONDS
        self._try_seconds_min = HEALTH_SECONDS if limit == TRY_LIMIT_HEALTH else 0.001
        self._began = 0.0
        self._grown_seconds: dict[str, float] = {}  # by address
        self._backoff = Backoff(_PAUSE_SECONDS, _PAUSE_SECONDS_MAX, factor=1.5)
        self._busy_backoff = Backoff(2 * _PAUSE_SECONDS, _BUSY_PAUSE_SECONDS_MAX)
        self._hints = 0
        self._unfinished: CurveTimeoutError | None = None
        self._obstacles: dict[str, CurveError] = {}  # what a running server waits for, by address
        self._asked: set[str] = set()
        self._refusals: dict[str, CurveError] = {}  # by who refused

    def try_seconds(self, address: str) -> float:
        self._began = clock.monotonic()
        if self._is_long:
            return _LONG_TRY_SECONDS
        seconds = self._grown_seconds.get(address, self._try_seconds)
        return max(self._try_seconds_min, min(seconds, self._deadline - clock.monotonic()))

    def pause_after(self, address: str, error: CurveError, *, answered: bool = False) -> float:
        """Seconds to wait before the next try. Raises when there is no next."""
        refused = isinstance(error, _REFUSALS)
        if not refused and not isinstance(
            error, NotLeaderError | UnavailableError | BusyError | CurveTimeoutError
        ):
            raise error
        hinted = self._route.failed(address, error)
        self._asked.add(address)
        if refused:
            self._refusals[address] = error
            if self._most_refuse():
                raise error
        elif hinted and self._route.current in self._refusals:
            raise self._refusals[self._route.current]  # the leader's
        if isinstance(error, CurveTimeoutError) and error.remedy:
            self._unfinished = error  # the leader itself said why
        now = clock.monotonic()
        given = self._grown_seconds.get(address, self._try_seconds)
        if now - self._began > given / 3 and error is not self._unfinished:
            self._grown_seconds[address] = min(2 * given, _GROWN_TRY_SECONDS_MAX)
        if self._is_long and now - self._began > self._timeout:
            self._deadline = now + self._timeout  # it was served until now
        left = self._deadline - now
        if answered and _names_obstacle(error):
            self._obstacles[address] = error
        elif left > 0:  # the deadline cuts the last try short, so its failure proves nothing
            self._obstacles.pop(address, None)
        if left <= 0:
            raise self._unfinished or self._given_up(error)
        self._hints += 1
        if hinted and self._hints <= 3:
            return 0.0
        backoff = self._busy_backoff if isinstance(error, BusyError) else self._backoff
        return min(backoff.next_seconds(), left)

    def _given_up(self, last: CurveError) -> UnavailableError:
        if obstacle := next(iter(self._obstacles.values()), None):
            return UnavailableError(obstacle.message, obstacle.remedy)
        return UnavailableError(
            f"No metaserver served the request within {self._timeout:g} s: {last.message}",
            connect_remedy(last.message) or "Check that a majority of the metaservers runs.",
        )

    def _most_refuse(self) -> bool:
        """Whether all members were asked and most have refused, so that any leader would too."""
        known = self._route.known.members
        return self._asked.issuperset(known) and 2 * len(self._refusals) > len(known)


def _names_obstacle(answer: CurveError) -> bool:
    """A metaserver that is only unfit to serve gives no remedy, since the caller asks another."""
    has_remedy = isinstance(answer, UnavailableError) and bool(answer.remedy)
    return has_remedy or isinstance(answer, BusyError)


def _with_header(request: Any) -> Any:
    """Fills in the header; an id that the caller has set stays."""
    request.header.protocol_version = PROTOCOL_VERSION
    if not request.header.request_id:
        request.header.request_id = new_uuid()
    if not request.header.premises:
        request.header.premises.extend(assumed.get())
    return request


class MetaClient:
    """Blocking calls to whichever metaserver leads."""

    def __init__(self, addresses: Sequence[str], secret: bytes | Credential) -> None:
        self.credential = Credential.of(secret)
        self._route = _Route(known_metaservers(tuple(addresses), self.credential.fingerprint))
        self._lock = threading.RLock()  # a signal handler may close it
        self._pid = os.getpid()
        self._channels: dict[str, tuple[SignedChannel, Any]] = {}
        self._refreshing: threading.Event | None = None  # setting it ends the thread

    @property
    def metaservers(self) -> Sequence[str]:
        """The addresses of the metaservers, as far as this process has learnt them."""
        return self._route.known.members

    @property
    def addresses(self) -> Sequence[str]:
        """`metaservers` and the given addresses, which may be the only reachable ones."""
        return self._route.known.addresses

    @property
    def presumed_leader(self) -> str:
        """The address that the next call or stream tries first."""
        return self._route.current

    def presume_leader(self, address: str) -> None:
        self._route.current = address

    def call(self, method: str, request: Any, timeout: float = DEFAULT_TIMEOUT_SECONDS) -> Any:
        """The answer to `method`, e.g. call("GetVolume", GetVolumeRequest(name="a")).

        Retries until `timeout` seconds are over. Raises CurveError.
        """
        _with_header(request)
        attempts = _Attempts(self._route, method, timeout)
        while True:
            address = self._route.current
            try:
                stub = self._stub(address)
                answer = getattr(stub, method)(request, timeout=attempts.try_seconds(address))
            except grpc.RpcError as error:
                failure, answered = from_rpc_error(error, address), is_answer(error)
            else:
                if self._route.known.take_turn() or method == "ChangeMetaservers":
                    self._learn_from(address)
                return answer
            # Not above: what it raises would show gRPC's traceback, too.
            clock.sleep(attempts.pause_after(address, failure, answered=answered))

    def ask(self, address: str, method: str, request: Any, timeout: float = 2.0) -> Any:
        """One try with one server, e.g. GetNodeStatus. Raises CurveError."""
        try:
            return getattr(self._stub(address), method)(_with_header(request), timeout=timeout)
        except grpc.RpcError as error:
            raise from_rpc_error(error, address) from None

    def stream(self, method: str, request: Any, address: str = "") -> Iterator[Any]:
        """The events of one stream from the leader. Raises CurveError when it breaks: start anew.

        It goes to `address`, if that is given. `close` of the iterator, or of the client, ends it.
        """
        address = address or self._route.current
        call = getattr(self._stub(address), method)(_with_header(request))
        self._start_refreshing()
        try:
            yield from call
        except grpc.RpcError as error:
            translated = from_rpc_error(error, address)
            self._route.failed(address, translated)
            raise translated from None
        finally:
            call.cancel()

    def close(self) -> None:
        if self._pid != os.getpid():
            return
        with self._lock:
            if self._refreshing is not None:
                self._refreshing.set()
                self._refreshing = None
            channels = list(self._channels.values())
            self._channels.clear()
        for channel, _ in channels:
            channel.close()

    def __enter__(self) -> MetaClient:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _start_refreshing(self) -> None:
        """Only for streams: an idle client must not use gRPC while its program forks."""

        def refresh(closed: threading.Event) -> None:
            while not closed.wait(self._route.known.seconds_to_turn()):
                for address in self._route.informants() if self._route.known.take_turn() else ():
                    if closed.is_set() or self._learn_from(address):
                        break

        with self._lock:
            if self._refreshing is None and self._channels:
                self._refreshing = threading.Event()
                supervisor.keep_in_thread("curve-members", refresh, self._refreshing)

    def _learn_from(self, address: str) -> bool:
        """Returns whether that metaserver has answered, and not with an outdated list."""
        try:
            view = self.ask(address, "GetMemberView", GetMemberViewRequest(), _REFRESH_TRY_SECONDS)
            if self._route.known.learn(view.roster_version, view.grpc_addresses):
                self._route.known.save()
        except (CurveError, ValueError):  # ValueError: the channel was closed meanwhile
            return False
        return bool(view.roster_version >= self._route.known.version)

    def _stub(self, address: str) -> Any:
        check_not_forked(self._pid)
        with self._lock:
            known = self._channels.get(address)
            if known is None:
                channel = SignedChannel(address, self.credential)
                known = self._channels[address] = (channel, _Stub(channel))
            return known[1]


class AsyncMetaClient:
    """The same for asyncio. `options` are those of its gRPC channels."""

    def __init__(
        self, addresses: Sequence[str], secret: bytes | Credential, options: Options = ()
    ) -> None:
        self._options = options
        self.credential = Credential.of(secret)
        self._route = _Route(known_metaservers(tuple(addresses), self.credential.fingerprint))
        self.instance: ServiceInstance | None = None  # of a service (instance.py)
        self._channels: dict[str, tuple[AsyncSignedChannel, Any]] = {}
        self._refreshing: asyncio.Task[None] | None = None
        self._has_lost_leader = False  # as a stream has found
        self._searching = asyncio.Lock()
        with contextlib.suppress(RuntimeError):  # without a loop, the first call starts it
            self._start_refreshing()

    @property
    def metaservers(self) -> Sequence[str]:
        """The addresses of the metaservers, as far as this process has learnt them."""
        return self._route.known.members

    @property
    def addresses(self) -> Sequence[str]:
        """`metaservers` and the given addresses, which may be the only reachable ones."""
        return self._route.known.addresses

    @property
    def presumed_leader(self) -> str:
        """The address that the next call or stream tries first."""
        return self._route.current

    def presume_leader(self, address: str) -> None:
        self._route.current = address

    async def call(
        self,
        method: str,
        request: Any,
        timeout: float = DEFAULT_TIMEOUT_SECONDS,  # noqa: ASYNC109
    ) -> Any:
        """The answer to `method`. Retries until `timeout` seconds are over. Raises CurveError."""
        _with_header(request)
        if self.instance is not None:
            request.header.instance.CopyFrom(self.instance)
        attempts = _Attempts(self._route, method, timeout)
        while True:
            address = self._route.current
            try:
                stub = self._stub(address)
                return await getattr(stub, method)(request, timeout=attempts.try_seconds(address))
            except grpc.RpcError as error:
                failure, answered = from_rpc_error(error, address), is_answer(error)
            await asyncio.sleep(attempts.pause_after(address, failure, answered=answered))

    async def ask(
        self,
        address: str,
        method: str,
        request: Any,
        timeout: float = 2.0,  # noqa: ASYNC109
    ) -> Any:
        """One try with one server. Raises CurveError."""
        try:
            stub = self._stub(address)
            return await getattr(stub, method)(_with_header(request), timeout=timeout)
        except grpc.RpcError as error:
            raise from_rpc_error(error, address) from None

    async def stream(self, method: str, request: Any, address: str = "") -> AsyncIterator[Any]:
        """The events of one stream from the leader, or from `address` without a search.

        Raises CurveError when it breaks: start anew.
        """
        if not address:
            await self._find_lost_leader()
            address = self._route.current
        call = getattr(self._stub(address), method)(_with_header(request))
        try:
            async for event in call:
                yield event
        except grpc.RpcError as error:
            translated = from_rpc_error(error, address)
            self._route.failed(address, translated)
            self._has_lost_leader |= isinstance(translated, NotLeaderError | UnavailableError)
            raise translated from None
        finally:
            call.cancel()

    async def _find_lost_leader(self) -> None:
        """One call searches for all streams, which would otherwise each try every metaserver."""
        async with self._searching:
            if self._has_lost_leader:
                with contextlib.suppress(CurveError):  # the stream will meet the same error
                    await self.call("GetClusterInfo", GetClusterInfoRequest(), _SEARCH_SECONDS)
                self._has_lost_leader = False

    async def close(self) -> None:
        refreshing, self._refreshing = self._refreshing, None
        if refreshing is not None:
            refreshing.cancel()
        channels = list(self._channels.values())
        self._channels.clear()
        for channel, _ in channels:
            await channel.close()

    async def __aenter__(self) -> AsyncMetaClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def _start_refreshing(self) -> None:
        if self._refreshing is None:
            self._refreshing = supervisor.keep(self._refresh)

    async def _refresh(self) -> None:
        known = self._route.known
        await asyncio.sleep(_REFRESH_TRY_SECONDS)  # a client for one question never gets further
        while True:
            for address in self._route.informants() if known.take_turn() else ():
                if await self._learn_from(address):
                    break
            await asyncio.sleep(known.seconds_to_turn())

    async def _learn_from(self, address: str) -> bool:
        """Returns whether that metaserver has answered, and not with an outdated list."""
        request = GetMemberViewRequest()
        try:
            view = await self.ask(address, "GetMemberView", request, _REFRESH_TRY_SECONDS)
            if self._route.known.learn(view.roster_version, view.grpc_addresses):
                await asyncio.to_thread(self._route.known.save)
        except CurveError:
            return False
        return bool(view.roster_version >= self._route.known.version)

    def _stub(self, address: str) -> Any:
        if address not in self._channels:
            self._start_refreshing()
            channel = AsyncSignedChannel(address, self.credential, self._options)
            self._channels[address] = (channel, _Stub(channel))
        return self._channels[address][1]
