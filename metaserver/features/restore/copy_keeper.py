"""The leader's duty that keeps a copy of the metadata on a few stores (decision 0027).

The leader holds the copy's pieces in memory, and sends each store those that it lacks. Invariants:
a store's copy is replaced only by a state that the leader has confirmed as current after it read
that store's stamp, and the store refuses the write if its stamp has changed since. A deposed
leader therefore cannot undo its successor's work. Nothing is written over a copy from after a later
restore, or while the metaservers are known to be reverted. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from curve_py.base import clock
from curve_py.base.supervisor import wait_for
from curve_py.base.types import metadata_record_bytes
from curve_py.parsing.sizes import format_size
from metaserver.domain.health_view import StoreState
from metaserver.domain.ports import UnreachableError
from metaserver.domain.state_deltas import delta, differs
from metaserver.domain.state_file import Capture
from metaserver.domain.survey import CopyGateway, HeldCopy
from metaserver.features.chunkservers.records import Chunkserver, ChunkserverLife
from metaserver.features.restore.copy_format import Stamp, began_at_ms, seal
from metaserver.service.health import Health
from metaserver.service.passes import Pace, repeat
from metaserver.service.replicator import Replicator

_log = logging.getLogger(__name__)

HOLDERS_WANTED = 5
HOLDERS_MIN = 3  # with fewer, health warns, unless fewer stores are up
PASS_SECONDS = 2.0
_PASS_SECONDS_MAX = 20.0
_RECORDS_PER_SECOND = 50_000  # a larger state is compared less often
_CHECK_SECONDS = 60.0  # between two questions to the holders of an unchanged copy
_CATCH_UP_SECONDS = 3.0
_SHUN_SECONDS = 20.0  # for which a store is passed over after a failure
_TROUBLE_SECONDS = 45.0
_DELTA_BYTES_MIN = 1 << 20  # that a store takes before the whole state is written again
_ERASED_AT_ONCE = 16


@dataclass(slots=True)
class _Series:
    """The whole state and its later deltas, encrypted with one secret."""

    secret: bytes
    capture: Capture | None = None
    pieces: list[bytes] = field(default_factory=list)
    stamps: list[bytes] = field(default_factory=list)
    size_bytes: int = 0  # at most what it takes in a store

    def is_due(self, slot_bytes: int) -> bool:
        """Whether to begin anew. That costs no more than the deltas did, or frees needed space."""
        first_bytes = metadata_record_bytes(len(self.pieces[0]))
        is_long = self.size_bytes > first_bytes + max(first_bytes, _DELTA_BYTES_MIN)
        return is_long or first_bytes <= slot_bytes < self.size_bytes


class CopyKeeper:
    """One per process."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        gateway: CopyGateway,
        secret: Callable[[], bytes],
    ) -> None:
        self._replicator, self._health, self._gateway = replicator, health, gateway
        self._secret = secret
        self._wanted = asyncio.Event()
        self._next_pass_ended = asyncio.Event()
        self._forget()

    def _forget(self) -> None:
        self._series = _Series(b"")
        self._failed_at: dict[bytes, float] = {}  # by store
        self._cause = ""  # of the last failure since a good pass
        self._erased: set[bytes] = set()
        self._holders: set[bytes] = set()
        self._settled: object = None  # what the last complete pass has seen
        self._check_at = 0.0
        self._good_at = clock.monotonic()

    def trouble(self) -> str:
        """Why the copy is not being kept; empty if it is."""
        return self._cause if clock.monotonic() > self._good_at + _TROUBLE_SECONDS else ""

    async def catch_up(self) -> None:
        """Waits until the stores have the present state, unless some are slow to take it."""
        self._wanted.set()
        await wait_for(self._next_pass_ended, _CATCH_UP_SECONDS)

    async def run(self) -> None:
        async def one_pass() -> Pace:
            ended, self._next_pass_ended = self._next_pass_ended, asyncio.Event()
            try:
                await self.keep()
            except (MemoryError, ValueError):  # a restart of the duty would hide it from health
                _log.exception("the copy of the metadata is not written")
                self._cause = "The leader's log has the cause."
            ended.set()
            seconds = len(self._replicator.state.volumes) / _RECORDS_PER_SECOND
            return Pace(0.0, min(max(PASS_SECONDS, seconds), _PASS_SECONDS_MAX))

        self._forget()
        try:
            await repeat(one_pass, contextlib.nullcontext(self._wanted))
        finally:
            self._forget()

    async def keep(self) -> None:
        """One pass. Raises CurveError if this node may no longer lead."""
        stores = self._able_stores()
        if stores and not self._replicator.is_reverted:  # which has a finding of its own
            since = clock.monotonic() - _SHUN_SECONDS
            self._failed_at = {i: at for i, at in self._failed_at.items() if at > since}
            willing = [each for each in stores if each.store_id not in self._failed_at]
            await self._update(spread(willing, HOLDERS_WANTED))
            if len(self._holders) == HOLDERS_WANTED:
                await self._erase_others(willing)
            if len(self._holders) < min(HOLDERS_MIN, len(stores)):
                return
        self._good_at, self._cause = clock.monotonic(), ""

    def _able_stores(self) -> list[Chunkserver]:
        """Those that are up, and have reported the size of their annex."""
        return [
            store
            for store_id, store in self._replicator.state.chunkservers.items()
            if not store.is_removed
            and self._slot_bytes(store)
            and self._health.state_of(store_id) is StoreState.UP
        ]

    def _slot_bytes(self, store: Chunkserver) -> int:
        heartbeat = self._health.heartbeat(store.store_id)
        return heartbeat.report.annex_bytes if heartbeat else 0

    async def _update(self, targets: list[Chunkserver]) -> None:
        processes = {each.store_id: self._health.process_of(each.store_id) for each in targets}
        seen = self._replicator.applied_index, self._secret(), processes
        if seen == self._settled and clock.monotonic() < self._check_at:
            return
        self._settled, self._holders = None, set()
        self._erased -= processes.keys()
        held = await self._ask(targets)
        if not held:
            return
        await self._extend()
        if self._series.is_due(min(self._slot_bytes(store) for store, _ in held)):
            self._series = _Series(b"")
            await self._extend()
        if not self._replicator.is_reverted:
            await asyncio.gather(*(self._send(store, copy.stamp) for store, copy in held))
        if self._holders == processes.keys():
            self._settled, self._check_at = seen, clock.monotonic() + _CHECK_SECONDS

    async def _ask(self, stores: list[Chunkserver]) -> list[tuple[Chunkserver, HeldCopy]]:
        """Returns the stores whose copies this leader may replace. Raises CurveError."""
        held: list[tuple[Chunkserver, HeldCopy]] = []

        async def ask(store: Chunkserver) -> None:
            try:
                copy = await self._gateway.read_copy(store, with_content=False)
            except UnreachableError as error:
                return self._fail(store, str(error))
            own_ms = began_at_ms(self._replicator.state)
            if copy.stamp and Stamp.parse(copy.stamp).began_at_ms > own_ms:
                return self._fail(store, "It has the copy of metaservers that were restored later.")
            return held.append((store, copy))

        await asyncio.gather(*map(ask, stores))
        await self._replicator.read_barrier()
        return held

    async def _extend(self) -> None:
        """Adds a piece if the state has changed."""
        if self._series.secret != (secret := self._secret()):
            self._series = _Series(secret)
        series, state = self._series, self._replicator.state
        capture = Capture(state)
        stamp = Stamp.of(state, self._replicator.applied_index, clock.now_ms())
        await asyncio.sleep(0)
        if series.capture and not differs(series.capture, capture):
            return
        parts = []
        for part in delta(series.capture, capture):
            parts.append(part)
            await asyncio.sleep(0)
        previous = Stamp.parse(series.stamps[-1]).tag if series.stamps else b""
        piece, tag = await asyncio.to_thread(lambda: seal(secret, previous, b"".join(parts)))
        series.capture = capture
        series.pieces.append(piece)
        series.stamps.append(stamp._replace(tag=tag).pack())
        series.size_bytes += metadata_record_bytes(len(piece))

    async def _send(self, store: Chunkserver, held: bytes) -> None:
        series = self._series
        has_count = series.stamps.index(held) + 1 if held in series.stamps else 0
        if series.size_bytes > (slot_bytes := self._slot_bytes(store)):
            needed, there = format_size(series.size_bytes), format_size(slot_bytes)
            return self._fail(store, f"The copy needs {needed}, but the store has only {there}.")
        if content := b"".join(series.pieces[has_count:]):
            copy = HeldCopy(series.stamps[-1], content)
            try:
                await self._gateway.write_copy(store, held, copy, appends=has_count > 0)
            except UnreachableError as error:
                return self._fail(store, str(error))
        return self._holders.add(store.store_id)

    async def _erase_others(self, stores: list[Chunkserver]) -> None:
        """A former holder's copy gets ever older, and a restore must not fall back on it."""
        known = self._holders | self._erased
        if others := [each for each in stores if each.store_id not in known][:_ERASED_AT_ONCE]:
            await asyncio.gather(*(self._erase(*each) for each in await self._ask(others)))

    async def _erase(self, store: Chunkserver, held: HeldCopy) -> None:
        try:
            if held.stamp:
                await self._gateway.write_copy(store, held.stamp, HeldCopy(), appends=False)
            self._erased.add(store.store_id)
        except UnreachableError as error:
            self._fail(store, str(error))

    def _fail(self, store: Chunkserver, why: str) -> None:
        _log.info("a store takes no copy", extra={"store": store.data_address, "why": why})
        self._failed_at[store.store_id] = clock.monotonic()
        self._cause = f"{store.data_address}: {why}"


def spread(stores: list[Chunkserver], count: int) -> list[Chunkserver]:
    """Chooses stores in as many zones and hosts as possible, and the same ones each time."""
    chosen: list[Chunkserver] = []
    zones: Counter[str] = Counter()
    hosts: Counter[str] = Counter()

    def rank(store: Chunkserver) -> tuple[object, ...]:
        is_leaving = store.life is not ChunkserverLife.IN_SERVICE
        return is_leaving, hosts[store.server], zones[store.zone], -store.capacity_bytes

    left = list(stores)
    while left and len(chosen) < count:
        best = left.pop(min(range(len(left)), key=lambda at: rank(left[at])))
        chosen.append(best)
        zones[best.zone] += 1
        hosts[best.server] += 1
    return chosen
