"""The job that copies a moving volume's snapshots into its new pool (R27).

The leader names one snapshot after the other, and the job makes the hidden target equal to it, in
content and in what is allocated. Invariants: the job asks for work only after it has attached the
target, so a worker that was replaced cannot write an outdated snapshot. It reports an offset only
when all writes below it are acknowledged. The leader ends the task, and never this job.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any

from curve_py.backup.changes import Changes
from curve_py.backup.parallel import in_order
from curve_py.base.command_text import command_text
from curve_py.base.types import SECTOR_BYTES
from curve_py.client import Cluster, Volume
from curve_py.errors import CurveError, ErrorKind, NoSpaceError
from curve_py.programs.worker.giving_way import Pace, Resting
from curve_py.programs.worker.move_pieces import Chunk, Piece, changed_chunks, pieces_of
from curve_py.proto import transfer_pb2 as pb
from curve_py.transfers.jobs.job import Job

_REPORT_SECONDS = 2.0
_CALL_SECONDS = 10.0
_KEPT_CHUNKS_MAX = 8192  # of a KiB each; a copy with more asks the stores for them again


class MoveJob(Job):
    passing = Job.passing | {ErrorKind.NO_SPACE, ErrorKind.NOT_FOUND}

    def __init__(self, cluster: Cluster, assignment: pb.TransferAssignment) -> None:
        super().__init__(assignment)
        self._cluster = cluster
        self._attachment_id = 0  # of the target
        self._resting = Resting()
        self._later_bytes: dict[tuple[int, int], int] = {}  # by snapshot and base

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
        done_bytes = saved_bytes = total_bytes = work.copied_bytes
        chunks: Iterable[Chunk] = changed_chunks(source, changes, work.offset_bytes)
        may_rest = False
        if not work.is_last:
            kept, count, cost = [], 0, 0
            for chunk in chunks:
                count, cost = count + 1, cost + chunk.cost
                total_bytes += chunk.data_bytes
                if count <= _KEPT_CHUNKS_MAX:
                    kept.append(chunk)
            is_whole = count == len(kept)
            chunks = kept if is_whole else changed_chunks(source, changes, work.offset_bytes)
            total_bytes += self._measure_later(source, work)
            self._update(size_bytes=total_bytes, done_bytes=done_bytes)
            may_rest = self._resting.allows(work.snapshot_id, cost, is_round=work.is_round)
        pace = Pace(work.load if may_rest else 0.0)

        def report(offset_bytes: int) -> pb.MoveWork:
            return self._step(
                snapshot_id=work.snapshot_id,
                offset_bytes=offset_bytes,
                copied_bytes=done_bytes - saved_bytes,
                size_bytes=total_bytes,
                busy_ms=int(1000 * pace.busy_seconds),
            )

        if total_bytes and not done_bytes:  # a move that is cancelled at once keeps its total
            answer = report(work.offset_bytes)
            if answer.snapshot_id != work.snapshot_id:
                return answer
        pieces = pieces_of(chunks, changes.size_bytes, is_flat=work.is_flat)
        saved_at = time.monotonic()
        transfer = partial(self._transfer_piece, source, target)
        while burst := pace.burst(pieces):
            copied = in_order(transfer, burst, is_small=Piece.is_small)
            with contextlib.closing(copied):
                for piece in copied:
                    done_bytes += piece.changed_bytes
                    total_bytes = max(done_bytes, total_bytes)
                    self._advance(done_bytes=done_bytes, size_bytes=total_bytes)
                    is_due = time.monotonic() > saved_at + _REPORT_SECONDS
                    if is_due and piece.done_bytes < changes.size_bytes:
                        answer = report(piece.done_bytes)
                        if answer.snapshot_id != work.snapshot_id:
                            return answer
                        pace.load = answer.load if may_rest else 0.0
                        saved_bytes, saved_at = done_bytes, time.monotonic()
            self._throttle.stopped.wait(pace.end_burst())
        return report(changes.size_bytes)

    def _measure_later(self, source: Volume, work: pb.MoveWork) -> int:
        """The bytes of the copies that follow this one, without those that cannot be read now."""
        known, self._later_bytes = self._later_bytes, {}
        for later in work.later:
            key = later.snapshot_id, later.base_id
            with contextlib.suppress(CurveError), contextlib.ExitStack() as stack:
                if key not in known:
                    snapshot = source
                    if later.snapshot_id != work.snapshot_id:
                        snapshot = stack.enter_context(self._open(later.snapshot_name))
                    known[key] = self._measure(snapshot, later)
                self._later_bytes[key] = known[key]
        return sum(self._later_bytes.values())

    def _measure(self, snapshot: Volume, later: pb.LaterCopy) -> int:
        base = later.base_id, later.base_size_bytes
        chunks = changed_chunks(snapshot, Changes(snapshot, snapshot.size, self._throttle, *base))
        if later.is_head:  # the snapshot cannot tell the volume's writes from its discards
            return sum(each.changed.bit_count() for each in chunks) * SECTOR_BYTES
        return sum(each.data_bytes for each in chunks)

    def _transfer_piece(self, source: Volume, target: Volume, piece: Piece) -> Piece:
        self._throttle.admit()
        if not piece.writes:
            with self._writing():
                target.discard(piece.offset, piece.size)
            return piece
        data = memoryview(bytearray(piece.size))
        with self._watch.waiting_for("the old pool"):
            source.readinto(piece.offset, data)
        lacking_bytes = piece.written_bytes
        with self._writing():
            while lacking_bytes:
                lacking_bytes -= self.room.admit(lacking_bytes)
            for offset, size in piece.writes:
                target.write(offset, data[offset - piece.offset :][:size])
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
