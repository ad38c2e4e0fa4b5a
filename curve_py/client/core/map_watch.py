"""Follows the volume map of one attachment (docs/formats/control-plane.md).

The metaservers stream each newer map, and the loss of the attachment (R12). A broken stream is
opened again after a growing pause. Meanwhile the last map stays in use, because I/O does not need
the metaservers. `_Watch` holds this logic. `MapWatcher` runs it on a thread of its own, and
`watch_map` runs it on the caller's asyncio loop; the callbacks are called there.

The I/O of a moving volume can wait for the next map (R27), and the keepalive takes 15 s to end a
stream from a silent leader. During a move, a watch therefore probes its metaserver, and leaves it
as soon as another one serves. The metaservers end a stream after the first map of a move, so the
stream that confirms a move is always opened with probes.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import threading
from collections.abc import Callable, Iterator, Sequence

from curve_py.access.credential import Credential
from curve_py.base import clock, supervisor
from curve_py.base.backoff import Backoff
from curve_py.client.core.attachment import Attached, native_map
from curve_py.errors import (
    CurveError,
    FencedError,
    ForbiddenError,
    NotFoundError,
    UnauthenticatedError,
)
from curve_py.proto import meta_pb2 as pb
from curve_py.records.volume_map import is_moving
from curve_py.service.meta_client import AsyncMetaClient, MetaClient

_log = logging.getLogger(__name__)
_RETRY_SECONDS = 0.2
_RETRY_SECONDS_MAX = 2.0
_STABLE_SECONDS = 30.0  # a stream that has lasted so long was served, even if it had no event
_PROBE_PAUSE_SECONDS = 0.5
_PROBE_SECONDS = 1.0

OnMap = Callable[[bytes], None]  # receives an encoded map
OnLost = Callable[[str], None]  # receives the reason


class _Watch:
    """The state of one watch. It does no I/O."""

    def __init__(self, attachment: Attached, on_map: OnMap, on_lost: OnLost) -> None:
        self.is_lost = False
        self.is_moving = is_moving(attachment.encoded_map)
        self._is_refused = False
        self._attachment = attachment
        self._on_map, self._on_lost = on_map, on_lost
        self._known_version = attachment.map_version
        self._known_generation = attachment.ticket_generation
        self._backoff = Backoff(_RETRY_SECONDS, _RETRY_SECONDS_MAX)
        self._opened_at = 0.0

    def request(self) -> pb.WatchVolumeMapRequest:
        self._opened_at = clock.monotonic()
        return pb.WatchVolumeMapRequest(
            volume_id=self._attachment.volume_id,
            attachment_id=self._attachment.attachment_id,
            epoch=self._attachment.epoch,
            known_map_version=self._known_version,
            known_ticket_generation=self._known_generation,
            host=self._attachment.host,
            zone=self._attachment.zone,
            follows_moves=True,
        )

    def take_event(self, event: pb.VolumeMapEvent) -> None:
        self._is_refused = False
        offered = event.map.map_version, event.map.ticket.generation
        if event.HasField("lost"):
            self._lose(event.lost.reason)
        elif offered > (self._known_version, self._known_generation):
            self._on_map(native_map(event.map))
            self._known_version, self._known_generation = offered
            self.is_moving = event.map.moving
        self._backoff.reset()

    def take_error(self, error: CurveError) -> None:
        if isinstance(error, FencedError | NotFoundError):
            self._lose(error.message)
        elif isinstance(error, ForbiddenError | UnauthenticatedError) and not self._is_refused:
            self._is_refused = True
            _log.warning(
                "the volume gets no new maps or tickets, so its I/O may come to wait",
                extra={"volume": self._attachment.volume_id, "error": str(error)},
            )
        else:
            _log.debug("the map is watched anew", extra={"error": str(error)})

    def to_probe(self, address: str, addresses: Sequence[str]) -> list[str]:
        """The metaservers to ask until one answers as the leader, beginning with the stream's."""
        others = [each for each in addresses if each != address]
        return [address, *others] if self.is_moving and others else []

    def next_pause_seconds(self) -> float:
        if self.is_moving or clock.monotonic() > self._opened_at + _STABLE_SECONDS:
            self._backoff.reset()
        return self._backoff.next_seconds()

    def _lose(self, reason: str) -> None:
        self.is_lost = True
        self._on_lost(reason)


async def watch_map(
    client: AsyncMetaClient, attachment: Attached, on_map: OnMap, on_lost: OnLost
) -> None:
    """Follows the map until the attachment is lost or the task is cancelled."""
    watch = _Watch(attachment, on_map, on_lost)
    while True:
        if watch.is_moving:
            address = client.presumed_leader
            await supervisor.first_of(
                _follow(client, watch, address), _await_other_leader(client, watch, address)
            )
        else:
            await _follow(client, watch)
        if watch.is_lost:
            return
        await asyncio.sleep(watch.next_pause_seconds())


async def _follow(client: AsyncMetaClient, watch: _Watch, address: str = "") -> None:
    try:
        async for event in client.stream("WatchVolumeMap", watch.request(), address):
            watch.take_event(event)
            if watch.is_lost:
                return
    except CurveError as error:
        watch.take_error(error)


async def _await_other_leader(client: AsyncMetaClient, watch: _Watch, address: str) -> None:
    while True:
        await asyncio.sleep(_PROBE_PAUSE_SECONDS)
        for each in watch.to_probe(address, client.addresses):
            try:
                await client.ask(each, "GetClusterInfo", pb.GetClusterInfoRequest(), _PROBE_SECONDS)
            except CurveError:
                continue
            if each == address:
                break
            client.presume_leader(each)
            return


class MapWatcher:
    """A thread that follows the map until the attachment is lost or `close` is called."""

    def __init__(
        self,
        addresses: Sequence[str],
        credential: Credential,
        attachment: Attached,
        on_map: OnMap,
        on_lost: OnLost,
    ) -> None:
        self._watch = _Watch(attachment, on_map, on_lost)
        # The watcher has its own client, because closing that ends the thread's wait for an event.
        self._client = MetaClient(addresses, credential)
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, name="curve-map-watch", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Stops the thread and waits for it. Idempotent. A callback must not call it."""
        self._stop.set()
        self._client.close()
        if threading.current_thread() is not self._thread:
            self._thread.join(10.0)

    def _run(self) -> None:
        while not self._stop.is_set():
            try:
                self._follow_stream()
            except CurveError as error:
                self._watch.take_error(error)
            except Exception:  # `close` has closed the channel under the stream
                if not self._stop.is_set():
                    _log.exception("watching the map failed")
            if self._watch.is_lost:
                return
            self._stop.wait(self._watch.next_pause_seconds())

    def _follow_stream(self) -> None:
        address = self._client.presumed_leader
        events = self._client.stream("WatchVolumeMap", self._watch.request(), address)
        with contextlib.closing(events), self._probing(address):  # type: ignore[type-var]
            for event in events:
                if self._stop.is_set():
                    return
                self._watch.take_event(event)
                if self._watch.is_lost:
                    return

    @contextlib.contextmanager
    def _probing(self, address: str) -> Iterator[None]:
        """Surrounds a stream. It does not wait for the last probe, since I/O may be waiting."""
        ended = threading.Event()
        if self._watch.is_moving:
            supervisor.keep_in_thread("curve-map-probe", self._await_other_leader, address, ended)
        try:
            yield
        finally:
            ended.set()

    def _await_other_leader(self, address: str, ended: threading.Event) -> None:
        """It has its own client, so that it opens no connection of a watcher that is closed."""
        with MetaClient([address], self._client.credential) as client:
            while not ended.wait(_PROBE_PAUSE_SECONDS) and self._watch.is_moving:
                probed = self._watch.to_probe(address, self._client.addresses)
                leader = next((each for each in probed if _leads(client, each)), address)
                if leader != address and not ended.is_set():
                    self._client.presume_leader(leader)
                    self._client.close()  # this ends the stream, and the next one connects anew


def _leads(client: MetaClient, address: str) -> bool:
    try:
        client.ask(address, "GetClusterInfo", pb.GetClusterInfoRequest(), _PROBE_SECONDS)
    except CurveError:
        return False
    return True
