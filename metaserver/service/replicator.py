"""The state machine on top of the raft node: proposals in, committed commands applied in order.

Owns: the MetaState, the tickets that wait, whether this node serves as leader, snapshots.
Invariants: a change is answered only after it is committed and applied here (R16); a node serves as
leader only once everything committed before its term is applied; a proposal of unknown fate is
answered NOT_LEADER, and its retry is recognised by its request id; a leader that awaits a restore
serves nothing and runs no duty; no command enters the log that a metaserver cannot read; a command
with premises is applied to the very state in which they were checked.
The loop is never held longer than a slice. Thread: the asyncio loop.
"""

from __future__ import annotations

import asyncio
import logging
import math
import os
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import asdict
from typing import cast

from curve_py.base import clock, supervisor
from curve_py.base.disk_faults import describe_fault
from curve_py.base.version import VERSION
from curve_py.errors import (
    BusyError,
    ConflictError,
    CorruptError,
    CurveError,
    CurveTimeoutError,
    ForbiddenError,
    InternalError,
    InvalidError,
    NoSpaceError,
    NotLeaderError,
    UnavailableError,
)
from curve_py.proto.common_pb2 import DiskFault
from curve_py.service.native_events import NativeEvents
from metaserver.domain import machine, ties
from metaserver.domain.cluster import CompleteUpgrade
from metaserver.domain.codec import CodecError, encode_command
from metaserver.domain.command import Command, Outcome
from metaserver.domain.events import Entry, Recorded
from metaserver.domain.log_version import FLOOR, NEWEST, version_of
from metaserver.domain.ports import (
    COMMAND_BYTES_MAX,
    DAMAGE_REMEDY,
    Committed,
    InstallSnapshot,
    LeaderChanged,
    ProposalFailed,
    QueueFullError,
    RaftEvent,
    RaftNode,
    ReadFailed,
    ReadReady,
    SnapshotWanted,
    Stopped,
)
from metaserver.domain.progress import is_behind
from metaserver.domain.results import Postponed, Reason, Refusal, RefusedError
from metaserver.domain.state import MetaState
from metaserver.domain.state_file import Capture, Restorer
from metaserver.features.events.records import Event
from metaserver.service import heap
from metaserver.service.acting_key import with_key
from metaserver.service.event_origin import classified, with_event
from metaserver.service.premises import Check, checks_of
from metaserver.service.watches import Watches

_log = logging.getLogger(__name__)

_TOO_OLD = f"The cluster uses a format that version {VERSION} of Curve cannot read."
_INSTALL_NEWER = (
    "A downgrade to this version is no longer possible. Install the version that the cluster ran "
    "last, or a newer one, and start the metaserver again with the same data."
)

EVENTS_PER_TURN = 32
SUBMIT_SECONDS = 10.0
_SNAPSHOT_PIECE_BYTES = 256 * 1024
_SNAPSHOT_RETRY_SECONDS = 3.0
_LEAD_RETRY_SECONDS = 0.02
_HANDING_OVER_SECONDS = 1.0  # what may pass until another leads
_HAND_OVER_AGAIN_SECONDS = 10.0
_AWAITS_RESTORE = "The metaservers wait for `curve metadata restore`."

Duty = Callable[[], Awaitable[None]]


class Replicator:
    """One per process.

    `run` drives it; everything else is called from handlers on the same loop.
    """

    def __init__(self, node: RaftNode, leader_addresses: dict[bytes, str]) -> None:
        self.state = MetaState()
        self.watches = Watches()
        self.applied_index = 0
        self.applied_term = 0
        self.snapshot_index = 0
        self.snapshot_failure = ""  # why the last one could not be written, "" if it was
        self.disk_fault: Callable[[], DiskFault | None] = lambda: None
        self.duties: Sequence[Duty] = ()
        # A new leader repeats this until it succeeds, and serves only then.
        self.prepare: Duty | None = None
        # Raises CurveError for a command that must not be proposed, by what only the leader knows.
        self.admit: Callable[[Command[object]], Awaitable[None]] | None = None
        self._unprepared: ConflictError | None = None
        # If set, an empty state is to be restored and not founded. It is called once that is done.
        self.on_restored: Callable[[], None] | None = None
        self._awaits_restore = False
        self._node = node
        self._leader_addresses = leader_addresses
        self._leader_id: bytes | None = None
        self._leaderless_since: float | None = -math.inf
        self.leaderless_seconds = math.inf  # before the latest leader; unknown after a start
        self._leader_term = 0  # term in which this node leads, 0: it does not
        self._serving = False
        self._proposals: dict[int, asyncio.Future[object]] = {}
        self._turn = asyncio.Lock()  # to propose
        self._unapplied: set[int] = set()  # tickets, also those whose callers have given up
        self._all_applied = asyncio.Event()
        self._reads: dict[int, asyncio.Future[None]] = {}
        self._events = NativeEvents(node.fileno)
        self._started = False
        self._leading: asyncio.Task[None] | None = None
        self._snapshotting: asyncio.Task[None] | None = None
        self._closing = asyncio.Event()
        self._handing_over_until = self._hand_over_after = 0.0
        self._handed_over = 0
        self._witnessed = b""  # progress that a chunkserver has seen, and that the state lacked

    # --- Asking ---------------------------------------------------------------------------------

    @property
    def is_serving(self) -> bool:
        """This node leads and has applied all that was committed before."""
        return self._serving

    @property
    def awaits_restore(self) -> bool:
        """This node leads, and serves nothing until `seed` has given it a state."""
        return self._awaits_restore and self.state.cluster is None

    @property
    def is_to_be_restored(self) -> bool:
        """Only an interrupted restore leaves a restoration without a cluster, and only metaservers
        that wait for one have a roster without a cluster. Members that have joined see those.
        """
        state = self.state
        return state.cluster is None and bool(self.on_restored or state.restoration or state.roster)

    @property
    def is_reverted(self) -> bool:
        """The state lacks committed changes, so a new one could repeat an id or an epoch (R19)."""
        return is_behind(self.state, self._witnessed)

    async def hear_witness(self, progress: bytes) -> None:
        """Raises CurveError if this node is behind only because another one leads."""
        if is_behind(self.state, progress) and is_behind(await self.read_barrier(), progress):
            if not self.is_reverted:
                _log.error("the metadata is in an earlier state, so changes are refused")
            self._witnessed = max(self._witnessed, progress)

    @property
    def leader_id(self) -> bytes | None:
        return None if self.disk_fault() else self._leader_id

    def leader_address(self) -> str:
        """gRPC address of the leader; "" when unknown."""
        return self._leader_addresses.get(self.leader_id, "") if self.leader_id else ""

    def require_disk(self) -> None:
        if fault := self.disk_fault():
            raise UnavailableError(f"This metaserver is out of service: {describe_fault(fault)}.")

    def require_leader(self) -> None:
        if self._serving:
            return
        self.require_disk()
        if self._events.stopped:
            raise UnavailableError("This metaserver is shutting down.")
        if self.awaits_restore:
            raise UnavailableError(_AWAITS_RESTORE, "Run it, as docs/guides/recovery.md describes.")
        if self._unprepared:
            raise UnavailableError(self._unprepared.message, self._unprepared.remedy)
        if self._leader_term:
            raise UnavailableError("This metaserver has just been elected and is catching up.")
        address = self.leader_address()
        if address and self.on_restored:
            raise NotLeaderError(_AWAITS_RESTORE, leader_address=address)
        where = f"{address} leads" if address else "no leader is known now"
        raise NotLeaderError(f"This metaserver does not lead: {where}.", leader_address=address)

    def require_restoring(self) -> None:
        if not self.awaits_restore:
            raise NotLeaderError("The leader changed during the restore.")

    async def seed(self, commands: Sequence[Command[object]]) -> None:
        """Commits the parts of a restored state within one term, so that the parts of another
        leader cannot come between them. Raises CurveError.
        """
        term = self._leader_term
        for command in commands:
            self.require_restoring()
            if self._leader_term != term or isinstance(await self._propose(command), Refusal):
                raise NotLeaderError("Another restore has overtaken this one.")

    async def prepare_with(self, command: Command[object]) -> None:
        """Commits a command of `prepare`. Raises CurveError."""
        await self._propose(command)

    async def submit(
        self, command: Command[Outcome], reason: str = ""
    ) -> Outcome | Refusal | Postponed:
        """Commits `command` with its event, and returns what came of it. `reason` explains a
        decision of the leader in that event. Raises CurveError.
        """
        self.require_leader()
        if self.is_reverted:
            raise ConflictError(
                "The metaservers are in an earlier state, so they refuse all changes.",
                "Start them with their current disks, or restore the metadata "
                "(docs/guides/recovery.md, Reverted metadata).",
            )
        version = max(self.state.log_version, FLOOR)
        raises_version = isinstance(command, CompleteUpgrade)
        if version < NEWEST and version_of(command) > version and not raises_version:
            raise ConflictError(
                "The cluster cannot do this before its upgrade is complete.",
                "Complete it, as docs/guides/upgrading.md describes.",
            )
        if self.admit and command.request_id not in self.state.remembered:
            await self.admit(command)
            self.require_leader()
        if command.request_id and command.request_id in self.state.remembered:
            # This changes nothing: the command is answered from memory.
            result = machine.execute(self.state, command)
        else:
            entry = with_key(command, with_event(self.state, command, reason))
            result = await self._propose(entry, command.request_id)
        if isinstance(result, Refusal) and result.reason is Reason.FORBIDDEN:
            raise ForbiddenError(result.message, result.remedy)
        return cast("Outcome | Refusal | Postponed", result)

    async def record(self, event: Event) -> None:
        """Commits an event that belongs to no command. Raises CurveError."""
        self.require_leader()
        await self._propose(Recorded(classified(self.state, event)))

    async def _propose(self, command: Entry, request_id: bytes = b"") -> object:
        data = encode_command(command)
        if len(data) > COMMAND_BYTES_MAX:
            raise InvalidError(f"The request is too large: {len(data)} bytes as a command.")
        ticket, term = 0, self._leader_term
        future: asyncio.Future[object] = asyncio.get_running_loop().create_future()
        try:
            async with asyncio.timeout(SUBMIT_SECONDS):
                if checks := checks_of(request_id):
                    await self._read_index()  # a deposed leader must not judge by its old state
                async with self._turn:
                    while checks and self._unapplied:
                        self._all_applied.clear()
                        await self._all_applied.wait()
                    if self._leader_term != term:
                        raise NotLeaderError("The leader changed meanwhile.")
                    if refusal := self._judge(request_id, checks):
                        return refusal
                    ticket = self._node.propose(data)
                    self._unapplied.add(ticket)
                    self._proposals[ticket] = future
                return await future
        except QueueFullError:
            raise BusyError("The metaserver's queue is full.", "Try again.") from None
        except TimeoutError:
            raise CurveTimeoutError(
                "No majority of the metaservers confirmed the change in time.",
                "It may still happen: ask again with the same request id.",
            ) from None
        finally:
            self._proposals.pop(ticket, None)

    def _judge(self, request_id: bytes, checks: Sequence[Check]) -> Refusal | None:
        """A repeated request passes, because its first try may itself have ended the premises."""
        try:
            for check in () if request_id in self.state.remembered else checks:
                check(self.state)
        except RefusedError as refused:
            return refused.refusal
        return None

    def _note_ended(self, *tickets: int) -> None:
        self._unapplied.difference_update(tickets)
        if not self._unapplied:
            self._all_applied.set()

    async def read_barrier(self) -> MetaState:
        """The state, at least as new as anything answered before this call. Raises CurveError."""
        self.require_leader()
        await self._read_index()
        self.require_leader()
        return self.state

    async def _read_index(self) -> None:
        try:
            ticket = self._node.read_index()
        except QueueFullError:
            raise BusyError("The metaserver's queue is full.", "Try again.") from None
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._reads[ticket] = future
        try:
            async with asyncio.timeout(SUBMIT_SECONDS):
                await future
        except TimeoutError:
            raise CurveTimeoutError("No majority of the metaservers confirmed the read.") from None
        finally:
            self._reads.pop(ticket, None)

    # --- Running --------------------------------------------------------------------------------

    def start(self) -> None:
        """The native node begins to take part. Raises CurveError."""
        self._started = True
        self._node.start()

    async def close(self) -> None:
        """Waits for the native node to end. Idempotent."""
        started, self._started = self._started, False
        self._closing.set()
        if self._snapshotting is not None:
            await self._snapshotting  # its thread uses the node
        if started:
            await asyncio.to_thread(self._node.stop)

    async def run(self, stop: asyncio.Event) -> None:
        """From `start` until `stop` is set. Raises CurveError when the node cannot go on."""
        try:
            await self._events.run(stop, self._drain)
        finally:
            await self._step_down()

    async def _drain(self) -> None:
        while not self._events.stopped and (events := self._node.poll(EVENTS_PER_TURN)):
            for event in events:
                await self._handle(event)
            if self.on_restored and self.state.cluster:
                self.on_restored()
                self.on_restored = None
            self.watches.notify(self.state.changes.take())
            await asyncio.sleep(0)

    async def _handle(self, event: RaftEvent) -> None:
        match event:
            case Committed():
                self._apply(event)
            case ProposalFailed(ticket=ticket, reason=reason):
                self._note_ended(ticket)
                future = self._proposals.pop(ticket, None)
                log_is_full = reason == "not_leader" and self._serving and self.snapshot_failure
                if log_is_full and not self.hand_over(f"the log is full: {self.snapshot_failure}"):
                    self._refuse(future)
                else:
                    # Lost or never taken: both are answered alike, since a retry is idempotent.
                    self._fail(future)
            case ReadReady(ticket=ticket):
                read = self._reads.pop(ticket, None)
                if read is not None and not read.done():
                    read.set_result(None)
            case ReadFailed(ticket=ticket):
                self._fail(self._reads.pop(ticket, None))
            case LeaderChanged():
                await self._leader_changed(event)
            case InstallSnapshot():
                await self._install(event)
            case SnapshotWanted():
                if self._snapshotting is None or self._snapshotting.done():
                    self._snapshotting = supervisor.keep(self._make_snapshot)
            case Stopped(error=error):
                self._events.stopped = True
                if error:
                    raise InternalError(f"This metaserver cannot go on: {error}.")

    def _apply(self, entry: Committed) -> None:
        if entry.index <= self.applied_index:
            raise InternalError(
                f"Log entry {entry.index} came again after {self.applied_index} was applied."
            )
        result: object = None
        last_event = self.state.events.last
        ties.note_term(self.state, self.applied_term, entry.term)
        if entry.command:
            try:
                result = machine.apply(self.state, entry.command)
            except CodecError as error:
                raise CorruptError(
                    f"{_TOO_OLD} Log entry {entry.index} cannot be applied: {error}",
                    _INSTALL_NEWER,
                ) from None
        self.applied_index, self.applied_term = entry.index, entry.term
        self._note_ended(entry.ticket)
        if self._serving and (event := self.state.events.last) and event is not last_event:
            _log.info("event", extra={key: value for key, value in asdict(event).items() if value})
        future = self._proposals.pop(entry.ticket, None) if entry.ticket else None
        if future is not None and result is not None and not future.done():
            future.set_result(result)

    def hand_over(self, why: str, *, for_long: bool = False) -> bool:
        """It leads and is of no use: its log is full and a snapshot cannot be written, or nobody
        reaches it. Another may do better. Whether one has been asked to lead.

        To the one that lags least, then the others in turn; not again at once, so that of
        metaservers that are all full each refuses, and none hands over for ever.
        """
        now = clock.monotonic()
        if now < self._handing_over_until:
            return True
        view = self._node.status()
        others = sorted(
            (lag, node_id) for node_id, lag in view.lag_entries if node_id not in view.learners
        )
        if not others or now < self._hand_over_after:
            return False
        heir = others[self._handed_over % len(others)][1]
        self._handed_over += 1
        self._handing_over_until = now + _HANDING_OVER_SECONDS
        self._hand_over_after = now + _HAND_OVER_AGAIN_SECONDS
        _log.warning("another is to lead", extra={"heir": heir, "why": why})
        self._node.transfer(heir, for_long)
        return True

    def _refuse(self, future: asyncio.Future[object] | None) -> None:
        """Nobody else is to be asked for now."""
        if future is not None and not future.done():
            future.set_exception(
                NoSpaceError(
                    f"The metaserver's log is full: {self.snapshot_failure}",
                    "Free some space there; it goes on by itself.",
                )
            )

    def _fail(self, future: asyncio.Future[object] | asyncio.Future[None] | None) -> None:
        if future is None or future.done():
            return
        address = self.leader_address() if not self._leader_term else ""
        future.set_exception(
            NotLeaderError("The leader changed meanwhile.", leader_address=address)
        )

    # --- Leading --------------------------------------------------------------------------------

    async def _leader_changed(self, event: LeaderChanged) -> None:
        self._leader_id = event.leader_id
        if event.leader_id is not None:
            since, self._leaderless_since = self._leaderless_since, None
            if since is not None:
                self.leaderless_seconds = clock.monotonic() - since
        elif self._leaderless_since is None:
            self._leaderless_since = clock.monotonic()
        if event.is_leader and self._leader_term == event.term:
            return
        await self._step_down()
        if event.leader_id is not None:
            _log.info("leader changed", extra={"term": event.term, "leader": event.leader_id})
        if event.is_leader:
            self._leader_term = event.term
            self._leading = supervisor.keep(self._lead)

    async def _step_down(self) -> None:
        self._leader_term = 0
        self._serving = self._awaits_restore = False
        self._unprepared = None
        for proposal in self._proposals.values():
            self._fail(proposal)
        for read in self._reads.values():
            self._fail(read)
        self._proposals.clear()
        self._note_ended(*self._unapplied)
        self._reads.clear()
        leading, self._leading = self._leading, None
        if leading is not None:
            leading.cancel()
            await asyncio.gather(leading, return_exceptions=True)
        self.watches.notify_all()

    async def _lead(self) -> None:
        """Serves as leader until cancelled, with the duties that only a leader has."""
        while True:
            try:
                await self._read_index()
                break
            except CurveError:
                await asyncio.sleep(_LEAD_RETRY_SECONDS)
        self._awaits_restore = self.is_to_be_restored
        await self.watches.servers_until(lambda: not self.awaits_restore)
        await supervisor.keep_up(self._prepare)
        if not self._leader_term:  # it has stepped down meanwhile
            return
        self._serving, self._unprepared = True, None
        self.watches.notify_all()
        async with asyncio.TaskGroup() as group:
            for duty in self.duties:
                group.create_task(supervisor.keep_up(duty))

    async def _prepare(self) -> None:
        try:
            if self.prepare:
                await self.prepare()
        except ConflictError as error:
            self._unprepared = error
            raise

    # --- Snapshots ------------------------------------------------------------------------------

    async def _make_snapshot(self) -> None:
        """Until one is written: the log, which cannot grow, is not asked for one again when it is
        full.
        """
        while not self._closing.is_set():
            try:
                await self._write_snapshot()
                self.snapshot_failure = ""
                return
            except CurveError as error:
                if self.snapshot_failure != error.message:
                    _log.error("the snapshot is tried again", extra={"error": error.message})
                self.snapshot_failure = error.message
            await supervisor.wait_for(self._closing, _SNAPSHOT_RETRY_SECONDS)

    async def _write_snapshot(self) -> None:
        """Serializes in slices on the loop; the disk is waited for elsewhere. Also what was written
        before: it may be wanted because that cannot be read any more.
        """
        capture = Capture(self.state)
        index = self.applied_index
        await asyncio.to_thread(self._node.snapshot_begin, index, self.applied_term)
        piece = bytearray()
        for part in capture.slices():
            piece += part
            await asyncio.sleep(0)
            if len(piece) >= _SNAPSHOT_PIECE_BYTES:
                await asyncio.to_thread(self._node.snapshot_write, bytes(piece))
                piece.clear()
        await asyncio.to_thread(self._node.snapshot_write, bytes(piece))
        await asyncio.to_thread(self._node.snapshot_commit)
        self.snapshot_index = index
        await asyncio.to_thread(heap.trim)
        _log.info("snapshot written", extra={"index": index})

    async def _install(self, event: InstallSnapshot) -> None:
        restorer = Restorer()
        try:
            with (
                await asyncio.to_thread(open, event.path, "rb") as file,
                heap.loading(os.fstat(file.fileno()).st_size),
            ):
                while data := await asyncio.to_thread(file.read, _SNAPSHOT_PIECE_BYTES):
                    for _ in restorer.feed(data):
                        await asyncio.sleep(0)
            self.state = restorer.finish()
        except OSError as error:
            raise CorruptError(
                f"The snapshot {event.path} of index {event.index} cannot be read: {error}",
                DAMAGE_REMEDY,
            ) from None
        except (CodecError, ValueError, KeyError, TypeError) as error:
            # Its size and checksum were right: nothing is damaged.
            raise CorruptError(
                f"{_TOO_OLD} The snapshot {event.path} of index {event.index} is of another "
                f"version of the metaserver: {error}",
                _INSTALL_NEWER,
            ) from None
        self.applied_index, self.applied_term = event.index, event.term
        self.snapshot_index = event.index
        self.watches.notify_all()
        _log.info("snapshot installed", extra={"index": event.index, "term": event.term})
