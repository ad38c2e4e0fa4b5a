"""Hands transfers to workers, and passes the chunkservers' misses on to them.

Which worker has a transfer is known only in the leader's memory, and a new leader learns it from
the workers' reports. That is enough because two workers on one transfer do no harm: both write the
same content, or a mirror's token shuts one out. No heartbeat or pass visits the backups that wait
for a worker, because one policy can queue thousands. Thread: the asyncio loop.
"""

from __future__ import annotations

import math
from bisect import bisect_left, insort
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from curve_py.backup.blocks import WINDOW_BYTES
from curve_py.base import clock
from curve_py.base.chart import by_place
from curve_py.base.supervisor import wait_for
from curve_py.errors import CurveError, ErrorKind
from curve_py.rules.placement import volume_ranges
from metaserver.domain import mirrors
from metaserver.domain.state import Changes, MetaState
from metaserver.features.transfers.commands import CancelTransfer, ReportTransfer
from metaserver.features.transfers.credentials import with_renewal
from metaserver.features.transfers.records import Progress, Transfer, TransferKind
from metaserver.features.transfers.room import room_bytes
from metaserver.service.health import Health
from metaserver.service.passes import Pace, on_change, repeat
from metaserver.service.replicator import Replicator
from metaserver.service.watches import Waiters

SILENT_SECONDS = 5.0  # after which a worker's transfers go to another
_UNSERVED_SECONDS = 20.0
_BUSY_POLL_SECONDS, _IDLE_POLL_SECONDS = 0.1, 1.0
_SAVE_SECONDS = 5.0
_ROOM_SECONDS = 0.5
_PASS_PAUSE_SECONDS = 0.02
_WANTED_MAX = 256  # windows of one load; the chunkservers repeat the others
_BACKUPS_HELD_MAX = 64  # by one worker, with those that wait for their repository


class Report(NamedTuple):
    transfer_id: int
    run: int
    progress: Progress
    ended: bool


class Miss(NamedTuple):
    base_id: int
    chunk: int
    offset_bytes: int
    size_bytes: int


class Turn(NamedTuple):
    """What the admission has decided about some work (admission.py)."""

    may_write: bool
    waits_for: CurveError | None = None
    progress: Progress | None = None  # of a flattening, like the next
    is_running: bool = False
    total_bytes: int = 0  # of a load: the data that it writes; 0: not known


@dataclass(slots=True)
class Worker:
    name: str
    backups_max: int
    local_transfer_id: int  # not 0: it is a client that loads a source of its own
    moves_max: int = 0
    heard_at: float = field(default_factory=clock.monotonic)


@dataclass(slots=True)
class Orders:
    start: list[Transfer] = field(default_factory=list)
    stop_ids: list[int] = field(default_factory=list)
    wanted: list[tuple[int, int]] = field(default_factory=list)  # transfer, offset of a window


@dataclass(slots=True)
class _Run:
    """What the leader knows of an active transfer beyond its record."""

    number: int
    progress: Progress
    queue: list[int]  # which lists it while it has no worker
    worker: str = ""
    is_inherited: bool = False  # an earlier leader's worker may still report it
    free_since: float = field(default_factory=clock.monotonic)
    saved_at: float = field(default_factory=clock.monotonic)
    wanted: dict[int, None] = field(default_factory=dict)


class Workers:
    """One per process; `supervise` is a duty of the leader."""

    def __init__(
        self,
        replicator: Replicator,
        health: Health,
        start_worker: Callable[[], Awaitable[None]] | None,
    ) -> None:
        self._replicator = replicator
        self._health = health
        self._start_worker = start_worker
        self._workers: dict[str, Worker] = {}
        self._runs: dict[int, _Run] = {}
        # The sorted ids of the runs without a worker, by kind. Local loads are under None.
        self._queues: dict[TransferKind | None, list[int]] = defaultdict(list)
        self._held: dict[str, set[int]] = {}  # by worker
        self._worker_left_at = self._elected_at = -math.inf
        self._first_own_id = 0  # lower ones stem from earlier leaders
        self._polls = Waiters()
        self._rooms: dict[int, int] = {}  # by load
        self._rooms_due = 0.0
        self.turns: dict[int, Turn] = {}  # by transfer; the admission sets them

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    def view(self, transfer: Transfer) -> tuple[str, str, Progress]:
        """The state that users see, the worker, and the newest progress."""
        state, worker, progress = self._view(transfer)
        turn = self.turns.get(transfer.transfer_id)
        if transfer.is_active and turn and (why := turn.waits_for):
            state = "waiting"
            progress = replace(
                progress, error=why.message, error_kind=why.kind.value, remedy=why.remedy
            )
        if transfer.kind is TransferKind.LOAD:
            total_bytes = transfer.data_bytes or (turn.total_bytes if turn else 0)
            progress = _in_data(progress, total_bytes)
        return state, worker, with_renewal(self._state, transfer, progress)

    def reported(self, transfer: Transfer) -> Progress:
        """The newest progress that a worker has reported."""
        run = self._runs.get(transfer.transfer_id)
        return run.progress if run and run.number == transfer.run else transfer.progress

    def _view(self, transfer: Transfer) -> tuple[str, str, Progress]:
        if not transfer.is_active:
            return transfer.state, "", transfer.progress
        if transfer.kind is TransferKind.FLATTEN:
            turn = self.turns.get(transfer.transfer_id, Turn(may_write=False))
            progress = turn.progress or transfer.progress
            if not progress.size_bytes:  # a new leader has yet to measure it
                progress = replace(transfer.progress, error=progress.error)
            return "running" if turn.is_running else "queued", "", progress
        run = self._run_of(transfer)
        if run.worker:
            return "waiting" if run.progress.error else "running", run.worker, run.progress
        if not self._general_workers() and self._is_unserved(run, self._worker_left_at):
            start = by_place("Start curve-worker.", "See the events of the workers' Pods.")
            remedy = "See the metaserver's log." if self._start_worker else start
            return "waiting", "", _with_error(run.progress, "No worker runs.", remedy)
        return "queued", "", run.progress

    def _run_of(self, transfer: Transfer) -> _Run:
        run = self._runs.get(transfer.transfer_id)
        if run is None or run.number != transfer.run:
            self._drop(transfer.transfer_id)
            queue = self._queues[None if transfer.is_local else transfer.kind]
            run = self._runs[transfer.transfer_id] = _Run(transfer.run, transfer.progress, queue)
            insort(queue, transfer.transfer_id)
        return run

    def _follow(self, changes: Changes) -> None:
        for number in changes.transfers:
            transfer = self._state.transfers.open.get(number)
            if transfer and _needs_worker(transfer):
                self._run_of(transfer)
            else:
                self._drop(number)

    def _drop(self, number: int) -> None:
        if (run := self._runs.pop(number, None)) and run.worker:
            self._held[run.worker].remove(number)
        elif run:
            del run.queue[bisect_left(run.queue, number)]

    def _assign(self, number: int, worker: Worker, progress: Progress) -> None:
        run = self._runs[number]
        if not run.worker:
            del run.queue[bisect_left(run.queue, number)]
            self._held.setdefault(worker.name, set()).add(number)
        run.worker, run.progress, run.is_inherited = worker.name, progress, False

    def _active(self, numbers: Iterable[int]) -> Iterator[tuple[Transfer, _Run]]:
        for number in numbers:
            transfer, run = self._state.transfers.open.get(number), self._runs[number]
            if transfer and transfer.is_active and transfer.run == run.number:
                yield transfer, run

    def _free(self, kind: TransferKind | None) -> Iterator[Transfer]:
        """The oldest first; good until the next assignment."""
        queue, first = self._queues[kind], 0
        if kind is TransferKind.BACKUP and self._awaits_reports():
            first = bisect_left(queue, self._first_own_id)
        numbers = map(queue.__getitem__, range(first, len(queue)))
        return (t for t, run in self._active(numbers) if self._is_free(t, run))

    def _awaits_reports(self) -> bool:
        """The workers of an earlier leader get time to report to this one."""
        return self._health.attention.seconds_since(self._elected_at) < SILENT_SECONDS

    def _general_workers(self) -> list[Worker]:
        return [worker for worker in self._workers.values() if not worker.local_transfer_id]

    # --- Workers --------------------------------------------------------------------------------

    async def prepare(self) -> None:
        """Starts a worker if none runs and the settings allow it."""
        if self._start_worker and not self._general_workers():
            await self._start_worker()

    async def heartbeat(self, worker: Worker, reports: Sequence[Report], leaving: bool) -> Orders:
        """Waits briefly if there is nothing to tell the worker."""
        self._replicator.require_leader()
        self._workers[worker.name] = worker
        orders = Orders()
        for report in reports:
            if not await self._take(worker, report):
                orders.stop_ids.append(report.transfer_id)
        if leaving:
            self._forget(worker)
            return orders
        reported = {report.transfer_id for report in reports}
        self._add_work(worker, reported, orders)
        if orders == Orders():
            is_busy = reported - {each.transfer_id for each in self._state.mirrors.values()}
            with self._polls.watch() as news:
                await wait_for(news, _BUSY_POLL_SECONDS if is_busy else _IDLE_POLL_SECONDS)
            self._add_work(worker, reported, orders)
        return orders

    def rooms(self, transfer_ids: Iterable[int]) -> dict[int, int]:
        """For those that write into pools, their equal shares of the room there, or 0 for those
        that the admission holds back.
        """
        state, ids = self._state, set(transfer_ids)
        held = {number for number, turn in self.turns.items() if not turn.may_write}
        if clock.monotonic() >= self._rooms_due:
            loads: dict[int, list[int]] = {}
            for load in (each for each in state.transfers.loads.values() if each.is_active):
                loads.setdefault(state.volumes[load.base_id].pool_id, []).append(load.transfer_id)
            for move, _ in self._active(i for held in self._held.values() for i in held):
                if move.move and (target := state.volumes.get(move.move.target_id)):
                    loads.setdefault(target.pool_id, []).append(move.transfer_id)
            idle: dict[int, list[int]] = {}  # a standby needs its figure before a round begins
            for mirror in (each for each in state.mirrors.values() if not each.is_sending):
                pool_ids = {
                    state.volumes[i].pool_id for i in mirrors.member_ids(state, mirror.name)
                }
                if not pool_ids and (pool := state.pool_of_name(mirror.pool_name)):
                    pool_ids = {pool.pool_id}
                for pool_id in pool_ids:
                    among = loads if mirror.current else idle
                    among.setdefault(pool_id, []).append(mirror.transfer_id)
            self._rooms_due, self._rooms = clock.monotonic() + _ROOM_SECONDS, {}
            for pool_id in loads.keys() | idle.keys():
                if (room := room_bytes(state, self._health, state.pools[pool_id])) is not None:
                    own = loads.get(pool_id, [])
                    share = room // max(1, len(set(own) - held))
                    for number in (*own, *idle.get(pool_id, ())):
                        self._rooms[number] = min(share, self._rooms.get(number, share))
        rooms = {number: self._rooms[number] for number in ids & self._rooms.keys()}
        return rooms | dict.fromkeys(ids & held, 0)

    async def fail(self, transfer: Transfer, error: CurveError) -> None:
        """Ends a run that cannot be handed to its worker."""
        progress = replace(
            transfer.progress, error=error.message, error_kind=error.kind.value, remedy=error.remedy
        )
        await self._replicator.submit(
            ReportTransfer(clock.now_ms(), transfer.transfer_id, transfer.run, progress, ended=True)
        )

    async def _take(self, worker: Worker, report: Report) -> bool:
        """Whether the worker is to go on with the transfer."""
        transfer = self._state.transfers.open.get(report.transfer_id)
        if transfer is None or not _needs_worker(transfer) or transfer.run != report.run:
            return False
        run = self._run_of(transfer)
        if run.worker not in ("", worker.name):
            return False
        self._workers.setdefault(worker.name, worker)  # a slow commit may have outlasted it
        self._assign(report.transfer_id, worker, report.progress)
        has_advanced = report.progress.loaded_bytes > transfer.progress.loaded_bytes
        if report.ended or (has_advanced and clock.monotonic() > run.saved_at + _SAVE_SECONDS):
            run.saved_at = clock.monotonic()
            await self._replicator.submit(ReportTransfer(clock.now_ms(), *report))
        return not report.ended

    def _add_work(self, worker: Worker, reported: set[int], orders: Orders) -> None:
        if worker.name not in self._workers:  # it has left during its poll
            return
        for transfer in self._choose(worker):
            self._assign(transfer.transfer_id, worker, transfer.progress)
            self._rooms_due = 0.0
        for transfer, run in self._active(sorted(self._held.get(worker.name, ()))):
            if transfer.transfer_id not in reported:  # also if an earlier answer was lost
                orders.start.append(transfer)
            orders.wanted += [(transfer.transfer_id, offset) for offset in run.wanted]
            run.wanted.clear()

    def _choose(self, worker: Worker) -> list[Transfer]:
        """The free transfers that this worker is to take now."""
        if number := worker.local_transfer_id:
            return [each for each in self._free(None) if each.transfer_id == number]
        chosen = []
        for kind in filter(self._queues.get, TransferKind):
            held, busy = self._counts(kind)
            for transfer in self._free(kind):
                able = self._able(kind, held, busy)
                if able.get(worker.name) != min(able.values(), default=0):
                    break
                chosen.append(transfer)
                held[worker.name] += 1
                busy[worker.name] += 1
        return chosen

    def _counts(self, kind: TransferKind) -> tuple[Counter[str], Counter[str]]:
        """By worker, the transfers of that kind that it holds, and those without an error."""
        runs = [r for ids in self._held.values() for t, r in self._active(ids) if t.kind is kind]
        busy = Counter(run.worker for run in runs if not run.progress.error)
        return Counter(run.worker for run in runs), busy

    def _able(self, kind: TransferKind, held: Counter[str], busy: Counter[str]) -> dict[str, int]:
        """The workers that have room for a transfer of that kind, and how many each runs."""

        def has_place(each: Worker) -> bool:
            if kind is TransferKind.MOVE:
                return busy[each.name] < each.moves_max
            if kind is not TransferKind.BACKUP:
                return True
            return busy[each.name] < each.backups_max and held[each.name] < _BACKUPS_HELD_MAX

        return {each.name: busy[each.name] for each in self._general_workers() if has_place(each)}

    def _is_free(self, transfer: Transfer, run: _Run) -> bool:
        """A base must not be written before all its copysets have created it (R17)."""
        if run.is_inherited and self._awaits_reports():
            return False
        return not self._state.is_busy(transfer.base_id)

    def _is_unserved(self, run: _Run, since: float = -math.inf) -> bool:
        seconds = self._health.attention.seconds_since(max(run.free_since, since))
        extra_seconds = SILENT_SECONDS if run.is_inherited else 0
        return not run.worker and seconds > _UNSERVED_SECONDS + extra_seconds

    def _forget(self, worker: Worker) -> None:
        self._workers.pop(worker.name, None)
        if not worker.local_transfer_id:
            self._worker_left_at = clock.monotonic()
        for number in self._held.pop(worker.name, ()):
            run = self._runs[number]
            run.worker, run.free_since = "", clock.monotonic()
            insort(run.queue, number)

    # --- Chunkservers ---------------------------------------------------------------------------

    async def note_misses(self, misses: Iterable[Miss]) -> list[int]:
        """Returns the bases that no worker is going to load."""
        self._replicator.require_leader()
        doubtful = set()
        for base_id, *place in misses:
            load = self._state.transfers.loads.get(base_id)
            if load is None or not load.is_active:
                doubtful.add(base_id)
                continue
            base, wanted = self._state.volumes[base_id], self._run_of(load).wanted
            chunk, start, length = place
            layout = base.stripe_unit_bytes, base.stripe_count
            for offset, size in volume_ranges(chunk, start, length, *layout):
                windows = range(offset - offset % WINDOW_BYTES, offset + size, WINDOW_BYTES)
                wanted.update(dict.fromkeys(windows[: _WANTED_MAX - len(wanted)]))
            self._polls.wake()
        if doubtful:
            await self._replicator.read_barrier()
        return sorted(filter(self._has_failed, doubtful))

    def _has_failed(self, base_id: int) -> bool:
        """The deletion of a finished base may still be on its way to the copysets."""
        load = self._state.transfers.loads.get(base_id)
        return not load.is_active if load else base_id not in self._state.deletions

    # --- The duty -------------------------------------------------------------------------------

    async def supervise(self) -> None:
        self._workers.clear()
        self._runs.clear()
        self._queues.clear()
        self._held.clear()
        for transfer in self._state.transfers.open.values():
            if _needs_worker(transfer):
                self._run_of(transfer).is_inherited = True
        self._elected_at, self._first_own_id = clock.monotonic(), max(self._runs, default=0) + 1
        unread: dict[int, set[int]] = {}

        async def one_pass() -> Pace:
            await self._find_workers()
            await self._end_unread_loads(unread)
            if not self._state.transfers.open:
                return on_change()
            pause = _PASS_PAUSE_SECONDS * (1 + len(self._state.transfers.loads) / 200)
            return on_change(unfinished=True, pause_seconds=pause)

        with self._replicator.watches.collecting(self._follow):
            await repeat(one_pass, self._replicator.watches.everything())

    async def _find_workers(self) -> None:
        for worker in list(self._workers.values()):
            if self._health.listening.silent_seconds(worker.heard_at) > SILENT_SECONDS:
                self._forget(worker)
        if kinds := [kind for kind in TransferKind if any(self._free(kind))]:
            if any(self._able(kind, *self._counts(kind)) for kind in kinds):
                self._polls.wake()
            await self.prepare()
        for transfer, run in list(self._active(self._queues[None])):
            if self._is_free(transfer, run) and self._is_unserved(run):
                progress = _with_error(
                    run.progress,
                    "The command that was importing it has stopped.",
                    "Repeat that `curve volume import`, or delete the volume.",
                )
                await self._replicator.submit(
                    ReportTransfer(clock.now_ms(), transfer.transfer_id, run.number, progress, True)
                )

    async def _end_unread_loads(self, unread: dict[int, set[int]]) -> None:
        """A base goes only after the deletions of its readers have reached the copysets. Until
        then a client could still read, and would get zeros for what was never loaded (R17).
        """
        state = self._state
        for base_id, load in list(state.transfers.loads.items()):
            if base_id in state.volumes and not state.lineage.child_count(base_id):
                deletions = state.deletions_by_pool().get(state.volumes[base_id].pool_id, {})
                pending = deletions.keys() - self._health.deleted_in_reach
                if not unread.setdefault(base_id, pending) & pending:
                    del unread[base_id]
                    await self._replicator.submit(
                        CancelTransfer(b"", clock.now_ms(), load.transfer_id, readers_fenced=True)
                    )


def _in_data(progress: Progress, total_bytes: int) -> Progress:
    """A load's progress without the holes of its source. Its worker reports a position."""
    written_bytes = progress.stored_bytes
    if progress.done_bytes and not written_bytes:  # only zeros so far, or a worker of version 0.6.0
        return progress
    total_bytes = total_bytes or progress.extrapolate(written_bytes)
    if not total_bytes:
        return replace(progress, stored_bytes=0)
    is_complete = 0 < progress.size_bytes <= progress.done_bytes
    done_bytes = total_bytes if is_complete else min(written_bytes, total_bytes)
    return replace(progress, size_bytes=total_bytes, done_bytes=done_bytes, stored_bytes=0)


def _needs_worker(transfer: Transfer) -> bool:
    return transfer.is_active and transfer.kind is not TransferKind.FLATTEN


def _with_error(progress: Progress, message: str, remedy: str) -> Progress:
    return replace(progress, error=message, error_kind=ErrorKind.UNAVAILABLE.value, remedy=remedy)
