"""The job that copies a moving volume's snapshots into its new pool (R27).

The leader names one snapshot after the other, and the job makes the hidden target equal to it, in
content and in what is allocated. Invariants: the job asks for work only after it has attached the
target, so a worker that was replaced cannot write an outdated snapshot. It reports an offset only
when all writes below it are acknowledged. The leader ends the task, and never this job.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from functools import partial
from typing import Any, NamedTuple

from curve_py.backup.blocks import WINDOW_BYTES, Range
from curve_py.backup.changes import Changes
from curve_py.backup.parallel import in_order
from curve_py.client import Cluster, Volume
from curve_py.client.snapshots.diff import WINDOW_BYTES as SCAN_BYTES
from curve_py.client.snapshots.diff import bit_runs
from curve_py.command_text import command_text
from curve_py.errors import ErrorKind, NoSpaceError
from curve_py.jobs.job import Job
from curve_py.proto import transfer_pb2 as pb
from curve_py.types import CHUNK_BYTES, SECTOR_BYTES
from curve_py.worker.giving_way import Pace, Resting

_REPORT_SECONDS = 2.0
_CALL_SECONDS = 10.0
_SMALL_BYTES = 64 * 1024
_REQUEST_BYTES = 48 * 1024  # a further read and write cost about as much as so much data
_WINDOW_SECTORS = WINDOW_BYTES // SECTOR_BYTES
_UNCHANGED_CHUNK = bytes(CHUNK_BYTES // SECTOR_BYTES // 8)


class _Piece(NamedTuple):
    """A range to copy, within one window, or a range to discard."""

    offset: int
    size: int
    changed_bytes: int  # for the progress; it may stand for the other pieces of its window too
    has_data: bool

    @property
    def done_bytes(self) -> int:
        """The target is complete below it, once this piece and the earlier ones are."""
        end = self.offset + self.size * self.has_data  # a chunk's discards come before its data
        return end - end % CHUNK_BYTES

    def is_small(self) -> bool:
        return self.size <= _SMALL_BYTES


class MoveJob(Job):
    passing = Job.passing | {ErrorKind.NO_SPACE, ErrorKind.NOT_FOUND}

    def __init__(self, cluster: Cluster, assignment: pb.TransferAssignment) -> None:
        super().__init__(assignment)
        self._cluster = cluster
        self._attachment_id = 0  # of the target
        self._resting = Resting()

    def _attempt(self) -> None:
        self._attachment_id = 0
        with contextlib.ExitStack() as stack:
            work = self._step()
            while True:
                self._throttle.admit()
                if work.target_name:
                    stack.close()
                    target = stack.enter_context(self._open(work.target_name))
                    self._attachment_id = target.attachment_id
                elif work.snapshot_id:
                    with self._open(work.snapshot_name) as source:
                        work = self._copy(source, target, work)
                    continue
                else:
                    self._update(error=work.error, error_kind=work.error_kind, remedy=work.remedy)
                    if work.error:  # the next round may have the writes of a long time
                        self._resting = Resting()
                work = self._step()

    def _open(self, name: str) -> Volume:
        """Only another worker of this task can have the target, and readers share a snapshot."""
        holder = self._assignment.holder
        return self._cluster.volumes().open(name, holder=holder, steal="@" not in name, raw=True)

    def _step(self, **report: Any) -> pb.MoveWork:
        request = pb.StepMoveRequest(
            transfer_id=self._transfer.id, attachment_id=self._attachment_id, **report
        )
        work: pb.MoveWork = self._cluster.client.call("StepMove", request, _CALL_SECONDS)
        return work

    def _copy(self, source: Volume, target: Volume, work: pb.MoveWork) -> pb.MoveWork:
        """Returns the next work."""
        changes = Changes(source, source.size, self._throttle, work.base_id, work.base_size_bytes)
        done_bytes = saved_bytes = work.copied_bytes
        may_rest = False
        if not work.is_last:
            size_bytes = cost = 0
            for _, bits in _changed(changes, work.offset_bytes):
                size_bytes, cost = size_bytes + bits.bit_count() * SECTOR_BYTES, cost + _guess(bits)
            self._update(size_bytes=done_bytes + size_bytes, done_bytes=done_bytes)
            may_rest = self._resting.allows(work.snapshot_id, cost, is_round=work.is_round)
        pace = Pace(may_rest * work.load)

        def report(offset_bytes: int) -> pb.MoveWork:
            return self._step(
                snapshot_id=work.snapshot_id,
                offset_bytes=offset_bytes,
                copied_bytes=done_bytes - saved_bytes,
                busy_ms=int(1000 * pace.busy_seconds),
            )

        pieces, saved_at = _pieces(changes, work.offset_bytes), time.monotonic()
        transfer = partial(self._transfer_piece, source, target)
        while burst := pace.burst(pieces):
            copied = in_order(transfer, burst, is_small=_Piece.is_small)
            with contextlib.closing(copied):
                for piece in copied:
                    done_bytes += piece.changed_bytes
                    total_bytes = max(done_bytes, self.report().size_bytes)
                    self._advance(done_bytes=done_bytes, size_bytes=total_bytes)
                    is_due = time.monotonic() > saved_at + _REPORT_SECONDS
                    if is_due and piece.done_bytes < changes.size_bytes:
                        answer = report(piece.done_bytes)
                        if answer.snapshot_id != work.snapshot_id:
                            return answer
                        pace.load = may_rest * answer.load
                        saved_bytes, saved_at = done_bytes, time.monotonic()
            self._throttle.stopped.wait(pace.end_burst())
        return report(changes.size_bytes)

    def _transfer_piece(self, source: Volume, target: Volume, piece: _Piece) -> _Piece:
        self._throttle.admit()
        if not piece.has_data:
            with self._writing():
                target.discard(piece.offset, piece.size)
            return piece
        data = bytearray(piece.size)
        with self._watch.waiting_for("the old pool"):
            source.readinto(piece.offset, data)
        lacking_bytes = piece.size
        with self._writing():
            while lacking_bytes:
                lacking_bytes -= self.room.admit(lacking_bytes)
            target.write(piece.offset, data)
        return piece

    @contextlib.contextmanager
    def _writing(self) -> Iterator[None]:
        """Users know neither the target nor loads."""
        try:
            with self._watch.waiting_for(self._transfer.url):
                yield
        except NoSpaceError:
            raise NoSpaceError(
                f"A store of {self._transfer.url} is nearly full, and the move leaves the rest to "
                "the volumes in use.",
                command_text(
                    "Free space there, or add chunkservers. Or give the move up: curve task "
                    "cancel {}",
                    self._transfer.id,
                ),
            ) from None


def _changed(changes: Changes, offset_bytes: int) -> Iterator[tuple[int, int]]:
    """For each chunk's length with changes: its offset, and one bit for each changed sector."""

    def scan(offset: int) -> list[tuple[int, int]]:
        changes.throttle.admit()
        size = min(SCAN_BYTES - offset % SCAN_BYTES, changes.size_bytes - offset)
        bitmap, step = changes.sectors(offset, size), len(_UNCHANGED_CHUNK)
        return [
            (offset + 8 * at * SECTOR_BYTES, bits)
            for at in range(0, len(bitmap), step)
            if not bitmap.startswith(_UNCHANGED_CHUNK, at)
            and (bits := int.from_bytes(bitmap[at : at + step], "little"))
        ]

    first = offset_bytes - offset_bytes % CHUNK_BYTES
    later = range(first - first % SCAN_BYTES + SCAN_BYTES, changes.size_bytes, SCAN_BYTES)
    for found in in_order(scan, [first, *later]):
        yield from found


def _cost(ranges: list[Range]) -> int:
    return sum(size + _REQUEST_BYTES for _, size in ranges)


def _guess(changed: int) -> int:
    """About the `_cost` of a chunk with these changed sectors."""
    run_count = (changed & ~(changed << 1)).bit_count()
    return min(changed.bit_count() * SECTOR_BYTES + run_count * _REQUEST_BYTES, CHUNK_BYTES)


def _pieces(changes: Changes, offset_bytes: int) -> Iterator[_Piece]:
    def ranges(start: int, bits: int) -> list[Range]:
        runs = bit_runs(bits.to_bytes(-(-bits.bit_length() // 8), "little"))
        found = ((start + first * SECTOR_BYTES, start + end * SECTOR_BYTES) for first, end in runs)
        return [(at, min(end, changes.size_bytes) - at) for at, end in found]

    def split(part: tuple[int, int]) -> list[_Piece]:
        start, changed = part
        size, allocated = min(CHUNK_BYTES, changes.size_bytes - start), changed
        if changes.base_id:
            allocated = int.from_bytes(changes.snapshot.block_status(start, size), "little")
        pieces = [_Piece(*each, 0, False) for each in ranges(start, changed & ~allocated)]
        for window in range(start, start + size, WINDOW_BYTES):
            shift, mask = (window - start) // SECTOR_BYTES, (1 << _WINDOW_SECTORS) - 1
            if wanted := (changed & allocated) >> shift & mask:
                with_unchanged = ranges(window, allocated >> shift & mask)
                found = min(ranges(window, wanted), with_unchanged, key=_cost)
                pieces += (_Piece(*each, 0, True) for each in found[:-1])
                pieces.append(_Piece(*found[-1], wanted.bit_count() * SECTOR_BYTES, True))
        return pieces

    for pieces in in_order(split, _changed(changes, offset_bytes)):
        yield from pieces
