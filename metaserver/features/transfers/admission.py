"""The one admission for moves, loads, clones into another pool, standbys and flattenings.

A request is refused if its data does not fit beside what accepted work has yet to write. If room
becomes scarce later, the oldest work that can finish goes on, and other work writes nothing and
says why. Work that cannot finish ends after PATIENCE_SECONDS, or at once if a store reaches the
mark and its end frees space. Users' writes wait for that space (returning.py). A standby, and a
load whose volume has been used, only wait.

The figures are in the leader's memory, and a new leader measures them again. Thread: the asyncio
loop.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass, field, replace
from typing import NamedTuple

from curve_py.base import clock
from curve_py.base.command_text import command_text
from curve_py.errors import CorruptError, CurveError, NoSpaceError, UnavailableError
from curve_py.parsing.sizes import format_size
from metaserver.domain import mirrors
from metaserver.domain.command import Command
from metaserver.domain.log_version import LOG_0_7
from metaserver.domain.results import Done
from metaserver.domain.state import Changes, MetaState
from metaserver.features.attachments.records import AttachMode
from metaserver.features.pools.records import Pool
from metaserver.features.transfers.commands import AbandonTransfer, ReportTransfer, is_disposable
from metaserver.features.transfers.needs import Needs
from metaserver.features.transfers.records import Progress, Transfer, TransferKind
from metaserver.features.transfers.returning import ReturningSpace
from metaserver.features.transfers.room import Claim, Room, Shortage, choose_to_end
from metaserver.features.transfers.workers import Turn, Workers
from metaserver.features.volumes.records import Volume
from metaserver.service.metaserver import Metaserver
from metaserver.service.passes import Pace, in_slices, on_change, repeat
from metaserver.service.unreadable import inherits_lost_sectors

PATIENCE_SECONDS = 60.0
_PLAN_PAUSE_SECONDS = 0.1
_MEASURE_SECONDS = 0.5
_MEASURED_MAX = 500  # of one pool in a pass, the oldest first
_ESTIMATES_MAX = 16  # in a pass
_FLUSH_SECONDS = 10.0  # after which the stores' figures have the writes from before a request
_RETURN_SECONDS = 15.0  # within which the space of ended work is free
_REQUEST_WAIT_SECONDS = 4.0  # for the space of a deletion; less than one try of the call
_BLIND_SECONDS = 5.0  # after which a flattening begins without figures
_SAVE_SECONDS = 5.0
_FREE_SPACE = "Free space in the pool, or add chunkservers."
_TO_FILE = "`curve backup restore --output` writes a file instead."
_NOUNS = {TransferKind.FLATTEN: "flattening", TransferKind.MIRROR: "standby"}


class _Work(NamedTuple):
    key: int  # the id of its task, or else the negative id of the clone that is flattened
    kind: TransferKind
    name: str
    pool_id: int  # that it writes into
    written_ids: tuple[int, ...]  # the data ids that it writes
    volume: Volume | None  # that is moved or flattened
    transfer: Transfer | None


@dataclass(slots=True)
class _Figures:
    total_bytes: int | None = None
    before_bytes: int = 0  # that `written_ids` held before the work began
    written_bytes: int = 0
    seen_at: float = field(default_factory=clock.monotonic)
    is_final: bool = False  # the total is not estimated again
    stuck_since: float = math.inf
    spared_until: float = -math.inf
    saved_at: float = -math.inf


class _Request(NamedTuple):
    kind: TransferKind
    name: str
    pool_id: int
    total_bytes: int
    way_out: str = "Or choose another pool."


class Admission:
    """One per process; `all` returns duties of the leader."""

    def __init__(
        self,
        metaserver: Metaserver,
        needs: Needs,
        workers: Workers,
        returning: ReturningSpace,
        abandon_move: Callable[[int, int, str, str], Command[Done]],
    ) -> None:
        """`abandon_move` makes its command from a time, a task, a cause and a remedy."""
        self._meta = metaserver
        self._replicator = metaserver.replicator
        self._needs = needs
        self._workers = workers
        self._returning = returning
        self._abandon_move = abandon_move
        self._figures: dict[int, _Figures] = {}  # by key
        self._requests: list[_Request] = []  # that are admitted, and whose call has not returned
        self._elected_at = math.inf
        self._yielding_pool_ids: set[int] = set()  # in which the end of a copy would free space
        self.flattening_ids: set[int] = set()  # the clones at which the copysets work now

    def all(self) -> list[Callable[[], Awaitable[None]]]:
        return [self._keep_planning, self._keep_measuring]

    @property
    def _state(self) -> MetaState:
        return self._replicator.state

    # --- Requests -------------------------------------------------------------------------------
    # Each returns the block within which the caller commits its command. Entering the block raises
    # NoSpaceError if the work does not fit.

    async def admit_move(
        self, volume: Volume, pool: Pool
    ) -> contextlib.AbstractContextManager[None]:
        total_bytes = await _or_zero(self._needs.of_move(volume))
        return await self._prepare(
            _Request(TransferKind.MOVE, volume.name, pool.pool_id, total_bytes)
        )

    async def admit_clone(
        self, source: Volume, name: str, pool: Pool
    ) -> contextlib.AbstractContextManager[None]:
        total_bytes = await _or_zero(self._needs.of_copy(source))
        return await self._prepare(_Request(TransferKind.LOAD, name, pool.pool_id, total_bytes))

    async def admit_load(
        self, name: str, pool: Pool, data_bytes: int
    ) -> contextlib.AbstractContextManager[None]:
        """Only a backup knows its `data_bytes`. For an image they are 0."""
        request = _Request(TransferKind.LOAD, name, pool.pool_id, data_bytes)
        if data_bytes:
            request = request._replace(way_out=f"{request.way_out} {_TO_FILE}")
        return await self._prepare(request)

    async def admit_flattening(self, clone: Volume) -> contextlib.AbstractContextManager[None]:
        figures = _Figures()
        with contextlib.suppress(UnavailableError):
            await self._estimate_flattening(clone, figures)
        left_bytes = max(0, (figures.total_bytes or 0) - figures.written_bytes)
        request = _Request(TransferKind.FLATTEN, clone.name, clone.pool_id, left_bytes, way_out="")
        return await self._prepare(request)

    async def _prepare(self, request: _Request) -> contextlib.AbstractContextManager[None]:
        """The stores report the space of a deletion as free only after a flush and a heartbeat."""
        deadline = clock.monotonic() + _REQUEST_WAIT_SECONDS
        while clock.monotonic() < deadline and self._is_freeing(request.pool_id):
            if not self._shortage_of(request):
                break
            await asyncio.sleep(_PLAN_PAUSE_SECONDS)
        return self._admit(request)

    def _is_freeing(self, pool_id: int) -> bool:
        if pool_id not in self._state.pools:
            return False
        return clock.monotonic() < self._returning.deleted_at(pool_id) + _RETURN_SECONDS

    @contextlib.contextmanager
    def _admit(self, request: _Request) -> Iterator[None]:
        """It never suspends, so of two requests that race, the second sees the first."""
        if request.pool_id in self._state.pools:
            self._check_fits(request)
        self._requests.append(request)
        try:
            yield
        finally:
            self._works()  # the new work takes the request's figures
            self._requests.remove(request)

    def _shortage_of(self, request: _Request) -> Shortage | None:
        works, own = self._works(), (request.kind, request.name)
        others = {(r.kind, r.name): r for r in self._requests if r.pool_id in self._state.pools}
        for key in (own, *((work.kind, work.name) for work in works)):
            others.pop(key, None)
        room = Room(self._state, self._meta.health)
        room.share_out(self._claim(w) for w in works if (w.kind, w.name) != own and _is_active(w))
        room.share_out(Claim(0, each.pool_id, each.total_bytes) for each in others.values())
        return room.take(Claim(0, request.pool_id, request.total_bytes))

    def _check_fits(self, request: _Request) -> None:
        if shortage := self._shortage_of(request):
            remedy = _FREE_SPACE
            if self._is_freeing(request.pool_id):
                remedy = f"Deleted data may still hold space, so try again shortly. {remedy}"
            if shortage.is_behind:
                remedy += " Or cancel another task (`curve task list`)."
            remedy = f"{remedy} {request.way_out}".strip()
            pool = self._state.pools[request.pool_id]
            raise NoSpaceError(
                _lack(request.kind, request.name, pool, request.total_bytes, shortage), remedy
            )

    # --- Flattenings ----------------------------------------------------------------------------

    def _key_of(self, clone_id: int) -> int:
        task = self._state.transfers.flattenings.get(clone_id)
        return task.transfer_id if task else -clone_id

    def may_flatten(self, clone_id: int) -> bool:
        turn = self._workers.turns.get(self._key_of(clone_id))
        return turn is not None and turn.may_write

    def check_flattening(self, clone_id: int) -> None:
        """Raises NoSpaceError if one that has no task, and so cannot end, has waited too long."""
        figures, turn = self._figures.get(-clone_id), self._workers.turns.get(-clone_id)
        is_overdue = figures and clock.monotonic() > figures.stuck_since + PATIENCE_SECONDS
        if is_overdue and turn and turn.waits_for:
            raise NoSpaceError(turn.waits_for.message, f"{_FREE_SPACE} The cluster then goes on.")

    def flattened(self, task: Transfer) -> Progress:
        """The progress of a flattening that is complete."""
        total_bytes = self._workers.view(task)[2].size_bytes
        return Progress(total_bytes, total_bytes)

    # --- The work -------------------------------------------------------------------------------

    def _works(self) -> list[_Work]:
        """Oldest first. Each has its figures afterwards."""
        works = sorted(self._find_works(), key=lambda work: (work.key > 0, work.key))
        self._figures = {w.key: self._figures.get(w.key) or self._first_figures(w) for w in works}
        return works

    def _find_works(self) -> Iterator[_Work]:
        state = self._state
        ids: tuple[int, ...]
        for task in (*state.transfers.loads.values(), *state.transfers.moves.values()):
            target = state.volumes.get(task.move.target_id if task.move else task.base_id)
            is_read = task.move or state.lineage.child_count(task.base_id)
            if target and is_read and not task.has_switched:
                volume, ids = state.volumes.get(task.volume_id), (target.data_id,)
                yield _Work(
                    task.transfer_id, task.kind, task.name, target.pool_id, ids, volume, task
                )
        for clone_id in state.snapshots.flattening:
            clone, key = state.volumes[clone_id], self._key_of(clone_id)
            kind, ids = TransferKind.FLATTEN, (clone.data_id,)
            yield _Work(key, kind, clone.name, clone.pool_id, ids, clone, state.transfers.get(key))
        for mirror in state.mirrors.values():
            # A later round does not know its size, and frees that of the round before it.
            is_first = mirror.current and not (mirror.is_sending or mirror.kept or mirror.rounds)
            if is_first and (pool := state.pool_of_name(mirror.pool_name)):
                task = state.transfers.open[mirror.transfer_id]
                ids = tuple(state.volumes[i].data_id for i in mirrors.member_ids(state, task.name))
                yield _Work(task.transfer_id, task.kind, task.name, pool.pool_id, ids, None, task)

    def _first_figures(self, work: _Work) -> _Figures:
        if work.transfer and work.transfer.data_bytes:
            return _Figures(work.transfer.data_bytes, is_final=True)
        for request in self._requests:
            if (request.kind, request.name) == (work.kind, work.name) and request.total_bytes:
                return _Figures(request.total_bytes)
        return _Figures()

    def _claim(self, work: _Work) -> Claim:
        figures, task = self._figures[work.key], work.transfer
        progress = self._workers.reported(task) if task else Progress()
        total_bytes, written_bytes = figures.total_bytes, figures.written_bytes
        if work.kind is TransferKind.MIRROR:
            total_bytes = progress.size_bytes
        left_bytes = max(0, (total_bytes or 0) - written_bytes)
        if work.kind is TransferKind.LOAD and progress.size_bytes:
            unread_bytes = max(0, progress.size_bytes - progress.done_bytes)
            if total_bytes is None:
                left_bytes = max(0, progress.extrapolate(written_bytes) - written_bytes)
            left_bytes = min(left_bytes, unread_bytes)
        if task and task.move and task.move.copied_id in self._state.snapshots.hidden:
            left_bytes = 0  # it has caught up
        release_bytes = 0
        if self._end_frees_space(work):  # the stores count a write only after their flush
            release_bytes = max(written_bytes, min(1, progress.done_bytes))
        return Claim(work.key, work.pool_id, left_bytes, total_bytes is None, release_bytes)

    def _end_frees_space(self, work: _Work) -> bool:
        return work.kind is not TransferKind.FLATTEN and self._can_end(work)

    def _yielding_pools(self, work: _Work, claim: Claim, turn: Turn) -> Iterator[int]:
        """The pools in which the work holds space, or is about to, and ends if they fill up."""
        if claim.release_bytes or (turn.may_write and self._end_frees_space(work)):
            yield work.pool_id
        moved = work.volume if work.kind is TransferKind.MOVE else None
        if moved and any(each.mode is not AttachMode.READ_ONLY for each in moved.attachments):
            yield moved.pool_id  # for the overwrites behind the move's snapshots

    def _can_end(self, work: _Work) -> bool:
        if work.transfer is None or work.kind is TransferKind.MIRROR:
            return False
        if work.kind is TransferKind.LOAD:
            return self._state.log_version >= LOG_0_7 and is_disposable(self._state, work.transfer)
        return True

    # --- Planning -------------------------------------------------------------------------------

    async def _keep_planning(self) -> None:
        async def one_pass() -> Pace:
            for command in self._plan():
                await self._replicator.submit(command)
            await self._returning.announce(self._yielding_pool_ids & self._state.pools.keys())
            return on_change(unfinished=bool(self._figures), pause_seconds=self._pause_seconds())

        self._figures.clear()
        self._elected_at = clock.monotonic()
        try:
            with self._returning.watching():
                await repeat(one_pass, self._replicator.watches.everything())
        finally:
            self._workers.turns = {}

    def _pause_seconds(self) -> float:
        return _PLAN_PAUSE_SECONDS * (1 + len(self._figures) / 100)

    def _plan(self) -> list[Command[Done]]:
        """Gives all work its turn. Returns the commands for the work that is to end."""
        works = {work.key: work for work in self._works()}
        claims = {key: self._claim(work) for key, work in works.items()}
        room = Room(self._state, self._meta.health)
        shortages = room.share_out(claims[key] for key in works if _is_active(works[key]))
        stuck: dict[int, list[Claim]] = defaultdict(list)  # by pool
        turns, self._yielding_pool_ids = {}, set()
        for key, work in works.items():
            figures = self._figures[key]
            if not _is_active(work) and room.is_at_mark(work.pool_id):
                shortages[key] = Shortage(0, is_at_mark=True, is_behind=False)
            shortage = shortages.get(key)
            if shortage is None or shortage.is_behind:
                figures.stuck_since, figures.spared_until = math.inf, -math.inf
            else:
                figures.stuck_since = min(figures.stuck_since, clock.monotonic())
                # Failed work cannot use the space of other work.
                left_bytes = claims[key].left_bytes if _is_active(work) else 2**64
                stuck[work.pool_id].append(claims[key]._replace(left_bytes=left_bytes))
            turns[key] = self._turn(work, claims[key], shortage, room.is_known(work.pool_id))
            self._yielding_pool_ids.update(self._yielding_pools(work, claims[key], turns[key]))
        before, self._workers.turns = self._workers.turns, turns
        for key, turn in turns.items():
            was_allowed = key in before and before[key].may_write
            if (
                turn.progress
                and turn.may_write
                and not was_allowed
                and (clone := works[key].volume)
            ):
                self._replicator.watches.notify(Changes(volumes={clone.volume_id}))
        return [
            self._ending(works[key], claims[key], shortages[key])
            for of_pool in stuck.values()
            for key in self._to_end(of_pool, works, shortages)
        ]

    def _turn(self, work: _Work, claim: Claim, shortage: Shortage | None, is_known: bool) -> Turn:
        figures, waits_for = self._figures[work.key], None
        if shortage:
            waits_for = NoSpaceError(self._lack_of(work, claim, shortage), self._remedy(work))
        if work.kind is not TransferKind.FLATTEN:
            return Turn(shortage is None, waits_for, total_bytes=figures.total_bytes or 0)
        assert work.volume is not None
        clone_id, total_bytes = work.volume.volume_id, figures.total_bytes or 0
        has_figures = is_known and figures.is_final
        waits_since = figures.seen_at if is_known else self._elected_at
        load = self._state.load_of(clone_id)
        may_write = shortage is None and load is None
        may_write &= has_figures or clock.monotonic() > waits_since + _BLIND_SECONDS
        obstacle: CurveError | None = waits_for
        if not obstacle and inherits_lost_sectors(self._state, self._meta.health, clone_id):
            obstacle = CorruptError(
                f"No replica has some sectors that '{work.name}' inherits.",
                "Heal them as `curve health` says.",
            )
        done_bytes = min(total_bytes, figures.written_bytes)
        progress = Progress(total_bytes, done_bytes, loaded_bytes=figures.before_bytes)
        if load:
            progress = replace(
                progress, error=f"Task {load.transfer_id} must load its source first."
            )
        return Turn(may_write, obstacle, progress, clone_id in self.flattening_ids)

    def _to_end(
        self, stuck: list[Claim], works: dict[int, _Work], shortages: dict[int, Shortage]
    ) -> list[int]:
        now = clock.monotonic()

        def is_due(claim: Claim) -> bool:
            figures = self._figures[claim.key]
            is_urgent = shortages[claim.key].is_at_mark and claim.release_bytes > 0
            is_overdue = now > figures.stuck_since + PATIENCE_SECONDS
            is_spared = now < figures.spared_until
            return (is_urgent or is_overdue) and not is_spared and self._can_end(works[claim.key])

        if not (due_keys := {claim.key for claim in stuck if is_due(claim)}):
            return []
        free_bytes = min(shortages[claim.key].free_bytes for claim in stuck)
        keys, spared_key = choose_to_end(stuck, due_keys, free_bytes)
        if spared_key is not None:
            self._figures[spared_key].spared_until = now + _RETURN_SECONDS
        return keys

    def _ending(self, work: _Work, claim: Claim, shortage: Shortage) -> Command[Done]:
        outcome = {
            TransferKind.MOVE: "The volume stays in its pool, and the copy is deleted.",
            TransferKind.LOAD: "The volume was never used, and is deleted.",
            TransferKind.FLATTEN: "The volume stays a clone, and keeps what was copied.",
        }[work.kind]
        cause = f"{self._lack_of(work, claim, shortage)} {outcome}"
        command = self._abandon_move if work.kind is TransferKind.MOVE else AbandonTransfer
        return command(clock.now_ms(), work.key, cause, f"{_FREE_SPACE} Then repeat the command.")

    def _lack_of(self, work: _Work, claim: Claim, shortage: Shortage) -> str:
        pool = self._state.pools[work.pool_id]
        return _lack(
            work.kind, work.name, pool, 0 if claim.is_guess else claim.left_bytes, shortage
        )

    def _remedy(self, work: _Work) -> str:
        if work.kind is TransferKind.LOAD:
            return "Free space in the pool, add chunkservers, or delete the volume."
        if self._can_end(work):
            return f"{_FREE_SPACE} " + command_text("Or give it up: curve task cancel {}", work.key)
        return _FREE_SPACE

    # --- Measuring ------------------------------------------------------------------------------

    async def _keep_measuring(self) -> None:
        """Apart from the planning, which a slow store must not delay."""

        async def one_pass() -> Pace:
            works = self._works()
            by_pool: dict[int, list[_Work]] = defaultdict(list)
            for work in works:
                by_pool[work.pool_id].append(work)
            await asyncio.gather(*map(self._measure, by_pool.values()))
            return Pace(_MEASURE_SECONDS) if works else on_change(pause_seconds=_PLAN_PAUSE_SECONDS)

        await repeat(one_pass, self._replicator.watches.everything())

    async def _measure(self, works: list[_Work]) -> None:
        """The work that writes into one pool."""
        pairs = [(work, f) for work in works if (f := self._figures.get(work.key))]
        unestimated = [pair for pair in pairs if self._wants_estimate(*pair)]
        for work, figures in unestimated[:_ESTIMATES_MAX]:
            with contextlib.suppress(UnavailableError):
                await self._estimate(work, figures)
                await self._save(work, figures)
        del pairs[_MEASURED_MAX:]
        with contextlib.suppress(UnavailableError):
            ids = (each for work, _ in pairs for each in work.written_ids)
            held = await self._needs.held_bytes(works[0].pool_id, ids)
            async for work, figures in in_slices(pairs):
                if work.kind is not TransferKind.FLATTEN or figures.is_final:
                    held_bytes = sum(held[each] for each in work.written_ids)
                    figures.written_bytes = max(0, held_bytes - figures.before_bytes)
                    await self._save(work, figures)

    def _wants_estimate(self, work: _Work, figures: _Figures) -> bool:
        if figures.is_final:
            return False
        if work.kind is TransferKind.FLATTEN:  # only a loaded source shows its size
            return work.volume is not None and not self._state.load_of(work.volume.volume_id)
        is_copy = work.kind is TransferKind.MOVE or bool(
            work.transfer and work.transfer.snapshot_id
        )
        is_flushed = clock.monotonic() > figures.seen_at + _FLUSH_SECONDS
        return is_copy and (figures.total_bytes is None or is_flushed)

    async def _estimate(self, work: _Work, figures: _Figures) -> None:
        if work.kind is TransferKind.FLATTEN and work.volume:
            await self._estimate_flattening(work.volume, figures)
            return
        is_flushed = clock.monotonic() > figures.seen_at + _FLUSH_SECONDS
        if work.kind is TransferKind.MOVE and work.volume:
            figures.total_bytes = await self._needs.of_move(work.volume)
        elif work.transfer and (source := self._state.volumes.get(work.transfer.snapshot_id)):
            figures.total_bytes = await self._needs.of_copy(source)
        figures.is_final = is_flushed

    async def _estimate_flattening(self, clone: Volume, figures: _Figures) -> None:
        """No store can tell the copied sectors from the clone's own. So the progress is the growth
        of the clone, and a flattening takes over the figures that an earlier one has saved.
        """
        table = self._state.transfers
        tasks = (*table.ended.values(), *table.of(clone.volume_id))
        own = (
            t for t in tasks if t.kind is TransferKind.FLATTEN and t.volume_id == clone.volume_id
        )
        saved = next((t.progress for t in reversed(list(own)) if t.progress.size_bytes), None)
        own_bytes = await self._needs.own_bytes(clone)
        if saved:
            figures.total_bytes, figures.before_bytes = saved.size_bytes, saved.loaded_bytes
        else:
            figures.total_bytes = await self._needs.of_flattening(clone)
            figures.before_bytes = own_bytes
        figures.written_bytes = max(0, own_bytes - figures.before_bytes)
        figures.is_final = True

    async def _save(self, work: _Work, figures: _Figures) -> None:
        """A flattening has no worker that would report its progress."""
        task, now = work.transfer, clock.monotonic()
        if work.kind is not TransferKind.FLATTEN or task is None or not figures.total_bytes:
            return
        progress = replace(
            task.progress,
            size_bytes=figures.total_bytes,
            done_bytes=min(figures.total_bytes, figures.written_bytes),
            loaded_bytes=figures.before_bytes,
        )
        if progress != task.progress and now > figures.saved_at + _SAVE_SECONDS:
            figures.saved_at = now
            await self._replicator.submit(
                ReportTransfer(clock.now_ms(), task.transfer_id, task.run, progress)
            )


def _is_active(work: _Work) -> bool:
    return work.transfer is None or work.transfer.is_active


async def _or_zero(estimate: Awaitable[int]) -> int:
    """Work whose source does not answer is accepted, and estimated later."""
    try:
        return await estimate
    except UnavailableError:
        return 0


def _lack(kind: TransferKind, name: str, pool: Pool, left_bytes: int, shortage: Shortage) -> str:
    work = f"{_NOUNS.get(kind, kind)} of '{name}'"
    if shortage.is_at_mark:
        return (
            f"A store of pool {pool.name} is nearly full, and the {work} leaves the rest to the "
            "volumes in use."
        )
    if not left_bytes:
        return f"Earlier tasks need the free space of pool '{pool.name}' before the {work}."
    beside = " beside what earlier tasks have yet to write" if shortage.is_behind else ""
    return (
        f"The {work} has up to {format_size(left_bytes)} to write, which do not fit into the "
        f"{format_size(shortage.free_bytes)} that pool '{pool.name}' has free for it{beside}."
    )
