"""Tells the metaservers' leader who this chunkserver is and how it does.

Owns: which report the leader is known to hold. The next one has only what differs from it (most
replicas are the same from one second to the next); it is whole when the leader holds none, or
another (docs/formats/control-plane.md), and from time to time, so that no mistake lasts. While
nothing of replicas differs, and always in a large cluster, every second report is left out, if they
come often enough.
After a start, and after copysets are formed, reports go more often for a moment, so that the
metaservers learn the outcome of the elections without waiting for a whole interval.
A report that the leader asks for is an additional one, and does not shift the regular ones.
Otherwise all stores of a cluster would report at the same moments from then on.
A chunkserver serves without any metaserver: whatever fails here is logged once and tried again.
Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import os
import socket
from collections.abc import Callable
from dataclasses import dataclass

from chunkserver.memory_gauge import MemoryGauge
from chunkserver.metadata_witness import MetadataWitness
from chunkserver.ports import NativeStatus
from chunkserver.report import store_features, store_report
from chunkserver.scrub_deadline import ScrubDeadline
from chunkserver.scrub_findings import ScrubFindings
from chunkserver.store import Store
from curve_py.base import clock, supervisor
from curve_py.base.backoff import jittered
from curve_py.base.version import VERSION
from curve_py.errors import (
    CurveError,
    CurveTimeoutError,
    ExistsError,
    FencedError,
    NotFoundError,
    UnauthenticatedError,
    UnavailableError,
)
from curve_py.proto import meta_pb2 as pb
from curve_py.proto.common_pb2 import STANDING_COPY
from curve_py.service.http import Health
from curve_py.service.meta_client import AsyncMetaClient

_log = logging.getLogger(__name__)
_CALL_SECONDS = 2.0
_ENTER_SECONDS = 1.0
# The metaservers refuse a store at a new address for 5 s after they have heard it from the old one,
# and so long after an election: after this time it is certain that it is served there, too.
_TWICE_SECONDS = 15.0
_NAMED_REPLICAS_MAX = 256  # in a registration
_WHOLE_SECONDS = 60.0
_HURRY_SECONDS = 1.5  # covers a lease and a few rounds of elections
_HURRIED_INTERVAL_SECONDS = 0.1
# With longer intervals none is left out: metaservers take 5 s without any for an outage.
_LEFT_OUT_SECONDS_MAX = 2.0
# Beyond the next heartbeat. It covers an election of the metaservers, and the steps from the end of
# a copy to the flush that frees its blocks.
_EXPECT_SPACE_SECONDS = 8.0


@dataclass(frozen=True, slots=True)
class _Held:
    """A report that the leader has."""

    number: int
    status: NativeStatus
    topology_version: int


class Heartbeats:
    """Registers, then reports at every interval."""

    def __init__(
        self,
        store: Store,
        client: AsyncMetaClient,
        registration: pb.RegisterChunkserverRequest,
        topology_version: Callable[[], int],
        interval_seconds: float,
        metaservers: int = 1,
        witness: MetadataWitness | None = None,
        memory: MemoryGauge | None = None,
        scrub_deadline: ScrubDeadline | None = None,
    ) -> None:
        self._store = store
        self._client = client
        self._registration = registration
        self._topology_version = topology_version
        self._interval_seconds = interval_seconds
        self._metaservers = metaservers
        self._witness = witness
        self._memory = memory
        self._scrub_deadline = scrub_deadline
        self.blames_disk: Callable[[], bool] = lambda: False  # for a failure of the store
        self.copy_on_write_path = self.disk = ""
        self._hostname = socket.gethostname()
        self._complaint = ""
        self._reported_refusals = 0
        self._is_registered = False  # since this process started
        self._obstacle = "no metaserver has answered yet"  # "" while heartbeats are taken
        self._findings = ScrubFindings(store.native.look().summary())
        self._number = 0  # of the last report
        self._held: _Held | None = None
        self._may_leave_out = False  # the last one was taken
        self._is_crowded = False  # the leader has asked for fewer reports
        self._whole_at = 0.0  # when the next whole one is due; monotonic seconds
        self._hurry_until = 0.0  # monotonic seconds
        self._due_at = math.inf  # of the next regular report, by the loop's clock, once it is set
        self._is_asked = False  # for a report that has not been begun yet
        self._woken = asyncio.Event()
        self._seen_mark = b""  # what the metaservers remember of the store (R19)

    def hurry(self) -> None:
        """Elections are about to happen: reports go at a short interval for a moment."""
        self._hurry_until = clock.monotonic() + _HURRY_SECONDS
        self._woken.set()

    def add_one(self) -> None:
        """The leader waits for a report that shows the store as it is now, or later."""
        self._is_asked = True
        self._woken.set()

    def readiness(self, of_store: Health) -> Health:
        """The answer of /readyz, given the readiness of the store itself.

        Until this process has registered, its peers and clients may not know its address. After
        that it stays ready without the metaservers: I/O does not need them, and their outage must
        not turn all chunkservers unready at once.
        """
        if not self._is_registered:
            return Health(False, f"not registered: {self._obstacle}")
        if of_store.ok and self._obstacle:
            return Health(True, f"{of_store.text}, but {self._obstacle}")
        return of_store

    async def enter(self, stop: asyncio.Event) -> None:
        """Registers before the store serves. As long as the metaservers hear it from another
        process it waits: two of one store would each have its vote (R1). Where none of them
        answers, asked one after the other, it serves without. Raises FencedError if the store was
        removed from the cluster.
        """
        silent = 0
        while not stop.is_set() and (silent < self._metaservers or self._is_copy()):
            try:
                await self._register(_ENTER_SECONDS)
                return
            except ExistsError as error:
                silent = 0
                self._complain("the store is not served yet", error)
            except (UnavailableError, CurveTimeoutError):
                silent += 1
                continue
            except FencedError:
                raise
            except CurveError as error:
                self._obstacle = _obstacle(error)
                return
            await supervisor.wait_for(stop, self._interval_seconds)

    def _is_copy(self) -> bool:
        """A known copy must not serve merely because the metaservers are down."""
        instance = self._client.instance
        return instance is not None and instance.standing == STANDING_COPY

    async def _seek_admission(self) -> None:
        """A store that has lost part of its past serves only once the metaservers have said that
        other replicas make up for it, or that the loss is accepted (R21). Raises CurveError.
        """
        native = self._store.native
        if not native.awaits_admission():
            return
        self._held, self._is_registered = None, False
        await self._register(_CALL_SECONDS, reverted=True)
        native.admit()

    async def run(self) -> FencedError | ExistsError:
        """Until the metaservers say that the store was removed from the cluster, or is served
        elsewhere (R1).
        """
        refused_at = 0.0  # since when it is without a break; monotonic seconds
        while True:
            try:
                await self.beat()
                if self._complaint:
                    _log.info("the metaservers answer again")
                self._complaint = self._obstacle = ""
                refused_at = 0.0
            except FencedError as removed:
                return removed
            except NotFoundError:
                self._held = None  # the next turn registers
                continue
            except ExistsError as error:
                self._complain("the store is not registered yet", error)
                refused_at = refused_at or clock.monotonic()
                if clock.monotonic() > refused_at + _TWICE_SECONDS:
                    return error
            except CurveError as error:
                refused_at = 0.0
                self._complain("no metaserver took the heartbeat", error)
            await self._pause()

    async def _pause(self) -> None:
        seconds = jittered(self._interval_seconds) if self._complaint else self._interval_seconds
        if clock.monotonic() < self._hurry_until:
            seconds = min(seconds, _HURRIED_INTERVAL_SECONDS)
        self._due_at = min(self._due_at, asyncio.get_running_loop().time() + seconds)
        if not self._is_asked:
            self._woken.clear()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout_at(self._due_at):
                await self._woken.wait()
        if not self._is_asked:
            self._due_at = math.inf

    def _complain(self, what: str, error: CurveError) -> None:
        if error.message != self._complaint:
            _log.warning(what, extra={"error": str(error)})
        self._complaint = error.message
        self._obstacle = _obstacle(error)

    async def _register(self, seconds: float, *, reverted: bool = False) -> None:
        self._registration.reverted = reverted
        self._registration.went_on = reverted and self._store.native.went_on()
        self._registration.version = VERSION
        status = self._store.native.look()
        self._registration.features.CopyFrom(store_features(status.summary()))
        named = status.copysets(None)[:_NAMED_REPLICAS_MAX]
        self._registration.copyset_ids[:] = [int(each["id"]) for each in named]
        self._registration.metadata_progress = self._witness.progress if self._witness else b""
        answer = await self._client.call("RegisterChunkserver", self._registration, seconds)
        self._seen_mark = answer.mark or self._seen_mark
        self._store.native.exchange_marks(self._seen_mark)
        self._registration.header.Clear()
        self._is_registered, self._obstacle = True, ""

    async def beat(self) -> None:
        """One heartbeat. Raises CurveError."""
        is_asked, self._is_asked = self._is_asked, False
        await self._seek_admission()
        if clock.monotonic() >= self._whole_at:
            self._held = None
        status = self._store.native.look()
        may_leave_out, self._may_leave_out = self._may_leave_out, False
        if may_leave_out and not is_asked and (self._is_crowded or self._holds(status)):
            return
        if self._held is None or not await self._report(status, self._held):
            self._held = None
            # Metaservers that came back from an older state know an older address.
            await self._register(_CALL_SECONDS)
            await self._seek_admission()
            await self._report(self._store.native.look(), None)
        is_frequent = self._interval_seconds <= _LEFT_OUT_SECONDS_MAX
        self._may_leave_out = may_leave_out if is_asked else is_frequent

    def _holds(self, status: NativeStatus) -> bool:
        """The leader knows what matters of it."""
        held = self._held
        return (
            held is not None
            and held.topology_version == self._topology_version()
            and status.is_like(held.status)
        )

    async def _report(self, status: NativeStatus, since: _Held | None) -> bool:
        """Whether the leader has it now. Numbers are never used twice: a call that fails may yet
        arrive.
        """
        native = self._store.native
        self._number += 1
        held = _Held(self._number, status, self._topology_version())
        before = since.status if since else None
        copysets = status.copysets(before)
        summary = status.summary()
        report = store_report(summary | {"copysets": copysets})
        if report.failure and self.blames_disk():
            return True  # The store will be reopened, but this report would start its rebuild.
        report.disk = self.disk
        report.copy_on_write_path = self.copy_on_write_path
        if self._memory:
            report.memory.CopyFrom(self._memory.sample(summary))
        if self._scrub_deadline and (delay := self._scrub_deadline.delay(summary)):
            report.scrub_delay.CopyFrom(delay)
        refusals = pb.DataRefusals(**native.refusals())
        refusals.count -= self._reported_refusals
        answer = await self._client.call(
            "Heartbeat",
            pb.HeartbeatRequest(
                cluster_id=native.cluster_id,
                store_id=native.store_id,
                incarnation=native.incarnation,
                topology_version=held.topology_version,
                report=report,
                pid=os.getpid(),
                hostname=self._hostname,
                report_number=held.number,
                report_since=since.number if since else 0,
                gone_copyset_ids=status.gone(before) if before else (),
                version=VERSION,
                disk_class=self._registration.disk_class,
                scrub_findings=self._findings.sample(summary),
                refusals=refusals if refusals.count else None,
                mark=native.exchange_marks(self._seen_mark),
                checked_mark=self._seen_mark,
            ),
            _CALL_SECONDS,
        )
        self._reported_refusals += refusals.count
        self._is_crowded = answer.crowded
        native.set_tie_pools(list(answer.tie_pool_ids))
        if answer.expects_space:
            native.expect_space(_EXPECT_SPACE_SECONDS + self._interval_seconds)
        self._seen_mark = answer.mark
        # A reverted store repeats an incarnation, whose reports had higher numbers.
        self._number = max(self._number, answer.report_known)
        if answer.hand_overs:
            orders = [self._store.transfer(o.copyset_id, o.to_store_id) for o in answer.hand_overs]
            await asyncio.gather(*orders, return_exceptions=True)  # tried again with the next one
        if answer.report_known != held.number:  # 0: of a metaserver that knows no differences
            return False
        if self._witness:  # a leader that holds the report has also seen a registration
            self._witness.hear(answer.metadata_progress)
        if since is None:
            self._whole_at = clock.monotonic() + _WHOLE_SECONDS
        self._held = held
        return True


def _obstacle(error: CurveError) -> str:
    """For the HTTP port, which needs no secret and therefore shows no names or addresses."""
    if isinstance(error, UnavailableError | CurveTimeoutError):
        return "no leader of the metaservers answers"
    if isinstance(error, UnauthenticatedError):
        return "the metaservers refuse its secret or its clock"
    if isinstance(error, ExistsError):
        return "the metaservers still hear this store from another process"
    return f"the metaservers refuse it ({error.kind}); its log has the reason"
