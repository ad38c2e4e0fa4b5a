"""Writes a round into the standby volumes, with the reader of backups.

A standby that has round N gets the frames of later rounds, and loses the blocks that are no longer
live in a segment with a later index. That also replaces all that an interrupted round between the
two has written. Where it must read all data, it writes only the blocks that differ, because its
snapshots would otherwise hold a second copy of the volume. Calls block and raise CurveError.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing
from functools import partial
from typing import NamedTuple, Protocol

from curve_py.backup.blocks import WINDOW_BYTES
from curve_py.backup.changes import Changes, Snapshot
from curve_py.backup.documents import SEGMENT_BYTES
from curve_py.backup.parallel import in_order
from curve_py.backup.reader import BackupReader, Step, ranges_of, volume_steps
from curve_py.base.types import BLOCK_BYTES
from curve_py.errors import CurveError
from curve_py.proto.mirror_pb2 import MirrorPart, MirrorWork
from curve_py.transfers.mirror.documents import Member, RoundDocument, number_of
from curve_py.transfers.mirror.sending import Pass
from curve_py.transfers.mirror.store import MirrorStore

_THREADS = 6
_INDEX_THREADS = 3
_SAVE_SECONDS = 2.0


class Standby(Snapshot, Protocol):
    size_bytes: int

    def put(self, offset: int, data: memoryview) -> None: ...
    def erase(self, offset: int, size: int) -> None: ...


class _Step(NamedTuple):
    segment: int
    work: Callable[[], None]
    size_bytes: int = 0
    is_small: bool = False


def apply_round(
    store: MirrorStore,
    work: MirrorWork,
    document: RoundDocument,
    run: Pass,
    open_part: Callable[[MirrorPart], AbstractContextManager[Standby]],
) -> None:
    """Raises NotFoundError or CorruptError if an object of the round is damaged."""
    head = number_of(work.rounds[-1].id) if work.rounds else 0
    first_member, first_segment = map(int, (work.cursor or "0 0").split())
    done_bytes, saved_at = 0, time.monotonic()
    for at, (part, member) in enumerate(zip(work.parts, document.members, strict=True)):
        applied = head if part.base_id and member.since <= head else 0
        if at < first_member or number_of(member.manifest) <= applied:
            continue
        with open_part(part) as standby:
            volume = _Applying(store, member, standby, applied, run)
            steps = volume.steps(first_segment if at == first_member else 0)
            total_bytes = 0 if applied else done_bytes + volume.data_bytes
            taken = in_order(partial(_take, run), steps, _THREADS, is_small=lambda s: s.is_small)
            with closing(taken):
                for step in taken:
                    done_bytes += step.size_bytes
                    run.show(done_bytes, max(done_bytes, total_bytes))
                    if time.monotonic() > saved_at + _SAVE_SECONDS:
                        run.save(f"{at} {step.segment}")
                        saved_at = time.monotonic()


def _take(run: Pass, step: _Step) -> _Step:
    run.throttle.admit(step.size_bytes)
    with run.turn():
        step.work()
    return step


class _Applying:
    """One volume. `applied` is the number of the round that it has; 0: it may hold anything."""

    def __init__(
        self, store: MirrorStore, member: Member, standby: Standby, applied: int, run: Pass
    ) -> None:
        manifest = store.manifest(member)
        self.data_bytes = manifest.data_bytes
        self._reader = BackupReader(store.repository, store.place(""), manifest, store.key)
        self._standby, self._applied = standby, applied
        self._step_bytes = run.throttle.step_bytes
        self._allocated = Changes(standby, standby.size_bytes, run.throttle)

    def steps(self, first: int) -> Iterator[_Step]:
        segments, end = self._reader.segments, -(-self._standby.size_bytes // SEGMENT_BYTES)
        numbers = {n for n, each in segments.items() if number_of(each.name) > self._applied}
        if not self._applied:
            numbers.update(self._allocated.candidates(first))
        wanted = sorted(number for number in numbers if first <= number < end)
        plans = in_order(self._plan, wanted, _INDEX_THREADS, is_small=self._reader.has_small_index)
        with closing(plans):
            for steps in plans:
                yield from steps

    def _plan(self, number: int) -> list[_Step]:
        frames, dead = self._reader.frames(number), self._allocated.masks(number)
        held = {} if self._applied else dict(dead)
        for frame in frames:
            dead[frame.window] = dead.get(frame.window, 0) & ~frame.live
        steps = [_Step(number, partial(self._erase, number, dead))] if any(dead.values()) else []
        later = (each for each in frames if number_of(each.pack) > self._applied)
        for step in volume_steps(number, later, self._step_bytes):
            work = partial(self._write, step, held)
            steps.append(_Step(number, work, step.size_bytes, step.is_small()))
        return steps

    def _erase(self, number: int, masks: dict[int, int]) -> None:
        for window, mask in masks.items():
            start = number * SEGMENT_BYTES + window * WINDOW_BYTES
            for _, offset, size in ranges_of(start, mask, self._standby.size_bytes):
                self._standby.erase(offset, size)

    def _write(self, step: Step, held: dict[int, int]) -> None:
        """`held` has, by window, the blocks that may be right already."""
        for offset, data in self._reader.pieces(step, self._standby.size_bytes):
            window, inside = divmod(offset % SEGMENT_BYTES, WINDOW_BYTES)
            # From here on, a mask begins at the piece's first block.
            blocks = (1 << -(-len(data) // BLOCK_BYTES)) - 1
            doubtful = blocks & held.get(window, 0) >> inside // BLOCK_BYTES
            changed = blocks & ~self._equal(offset, data, doubtful)
            for _, at, size in ranges_of(0, changed, len(data)):
                self._standby.put(offset + at, data[at : at + size])

    def _equal(self, offset: int, data: memoryview, mask: int) -> int:
        """Those blocks of the mask that the standby has as `data` has them."""
        equal = 0
        for first, start, size in ranges_of(0, mask, len(data)):
            present, wanted = bytearray(size), data[start : start + size]
            try:
                self._standby.readinto(offset + start, memoryview(present))
            except CurveError:  # the write replaces a corrupt sector, and meets any other fault too
                continue
            for block, at in enumerate(range(0, size, BLOCK_BYTES), first):
                if present.startswith(wanted[at : at + BLOCK_BYTES], at):
                    equal |= 1 << block
        return equal
