"""Reads the content of a backup. Every frame is checked before any of its bytes is used.

Restores, mirrors and verifications read pack by pack, in *steps* of one request each. Where that
would cost a volume too many small writes, a step joins what several packs have of one stretch.
`read` serves a client that waits for one place, and asks every pack that has a part of it.

Calls block. Several threads may share a reader.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Generator, Iterable, Iterator
from functools import lru_cache
from itertools import chain
from typing import NamedTuple

from curve_py.backup import documents
from curve_py.backup.blocks import WINDOW_BYTES, Range
from curve_py.backup.documents import SEGMENT_BYTES, SEGMENT_WINDOWS, Frame, Manifest
from curve_py.backup.keys import Key, decrypt, parse_key
from curve_py.backup.layout import Backup
from curve_py.backup.named import BoundName
from curve_py.backup.parallel import STEP_BYTES_MAX, Throttle, in_order
from curve_py.backup.repository import Repository
from curve_py.backup.unreadable import UnreadableError
from curve_py.base.types import BLOCK_BYTES
from curve_py.errors import CorruptError, NotFoundError, UnavailableError

_INDEXES_CACHED = 8
_INDEX_THREADS = 4
_WRITES_PER_REQUEST = 16  # So many writes to a volume cost as much as one request to a bucket.
Piece = tuple[int, memoryview]  # an offset in the volume, and the content there


class Step(NamedTuple):
    """Frames in the order in which they are stored. Only `volume_steps` mixes packs."""

    segment: int
    frames: list[Frame]
    done_bytes: int = 0  # this step and the earlier ones hold all data below this offset

    @property
    def offset(self) -> int:
        """The offset of the step's first window in the volume."""
        return self.offset_of(min(self.frames))

    @property
    def size_bytes(self) -> int:
        return sum(frame.live.bit_count() for frame in self.frames) * BLOCK_BYTES

    @property
    def is_joined(self) -> bool:
        return self.frames[0].pack != self.frames[-1].pack

    def is_small(self) -> bool:
        if self.is_joined:
            return False
        return (
            self.frames[-1].offset + self.frames[-1].length - self.frames[0].offset < WINDOW_BYTES
        )

    def offset_of(self, frame: Frame) -> int:
        return _window_offset(self.segment, frame)


def data_key_of(manifest: Manifest, key: Key | None, name: BoundName | None = None) -> Key | None:
    """Returns None if the backup is not encrypted. Raises UnauthenticatedError."""
    if manifest.encryption is None:
        return None
    if name and not key and (identity := name.unwrap(manifest.encryption.wrapped_key)):
        return parse_key(identity)
    text = decrypt(manifest.encryption.wrapped_key, key, f"Backup '{manifest.snapshot.name}'")
    return parse_key(text.decode(errors="replace"), "The data key of the backup")


class BackupReader:
    """Implements sources.source.Source. A missing or corrupt object raises CorruptError."""

    def __init__(
        self,
        repository: Repository,
        backup: Backup,
        manifest: Manifest,
        data_key: Key | None,
        check_kept: Callable[[], object] = lambda: None,
    ) -> None:
        """`check_kept` raises if the backup is deleted, so that this is not taken for damage."""
        self._check_kept = check_kept
        self.size_bytes = manifest.snapshot.size_bytes
        self.segments = manifest.segments
        self.flaws: dict[int, set[str]] = {}  # by segment, the objects that could not be used
        self._repository = repository
        self._backup = backup
        self._data_key = data_key
        # Threads that need the same index wait for one download.
        self._index_locks = [threading.Lock() for _ in range(_INDEXES_CACHED)]
        self._cached_windows = lru_cache(_INDEXES_CACHED)(self._fetch_windows)

    def steps(
        self,
        offset: int = 0,
        step_bytes: int = STEP_BYTES_MAX,
        *,
        for_volume: bool = False,
        is_needed: Callable[[int], bool] = lambda _window_offset: True,
        skip_index: Callable[[int, CorruptError], None] | None = None,
        throttle: Throttle | None = None,
    ) -> Generator[Step]:
        """Plans the reading of all data from `offset` on, and fetches the indexes ahead.

        `skip_index` gets the segment and the error of a damaged index, which otherwise raises.
        `throttle` is stopped if this ends early.
        """

        def plan(number: int) -> list[Step]:
            try:
                frames = self.frames(number)
            except CorruptError as error:
                if skip_index is None:
                    raise
                skip_index(number, error)
                return []
            starts = ((frame, _window_offset(number, frame)) for frame in frames)
            needed = (f for f, at in starts if at + WINDOW_BYTES > offset and is_needed(at))
            return (volume_steps if for_volume else steps_of)(number, needed, step_bytes)

        numbers = sorted(n for n in self.segments if n >= offset // SEGMENT_BYTES)
        plans = in_order(plan, numbers, _INDEX_THREADS, throttle, self.has_small_index)
        with contextlib.closing(plans):
            for steps in plans:
                yield from steps

    def has_small_index(self, number: int) -> bool:
        return number not in self.segments or self.segments[number].has_small_index

    def pieces(self, step: Step, end: int) -> Iterator[Piece]:
        """The runs of live blocks, each within a window, cut off at `end`."""
        return self._joined_pieces(step, end) if step.is_joined else self._pack_pieces(step, end)

    def _joined_pieces(self, step: Step, end: int) -> Iterator[Piece]:
        masks: dict[int, int] = {}
        for frame in sorted(step.frames):
            masks[step.offset_of(frame)] = masks.get(step.offset_of(frame), 0) | frame.live
        start = min(masks)
        packs = steps_of(step.segment, step.frames)
        content = memoryview(self._gather(packs, start, max(masks) + WINDOW_BYTES))
        for window_offset, mask in masks.items():
            for _, offset, size in ranges_of(window_offset, mask, end):
                yield offset, content[offset - start :][:size]

    def _gather(self, steps: list[Step], start: int, end: int) -> bytearray:
        """`start` is the offset of a window, and no frame lies before it."""
        content = bytearray(end - start)

        def fill(step: Step) -> None:
            for offset, data in self.pieces(step, end):
                memoryview(content)[offset - start :][: len(data)] = data

        list(in_order(fill, steps, 4) if len(steps) > 1 else map(fill, steps))
        return content

    def _pack_pieces(self, step: Step, end: int) -> Iterator[Piece]:
        with self.noting_flaw(step.segment, step.frames[0].pack):
            for frame, stored in self.fetch(step.frames):
                blocks = memoryview(self.decode(frame, stored))
                for first, offset, size in ranges_of(step.offset_of(frame), frame.live, end):
                    place = (frame.stored & ((1 << first) - 1)).bit_count()
                    yield offset, blocks[place * BLOCK_BYTES :][:size]

    def data_ranges(self, offset: int) -> Iterator[Range]:
        for number in sorted(n for n in self.segments if n >= offset // SEGMENT_BYTES):
            for window in sorted(self._windows(number)):
                start = number * SEGMENT_BYTES + window * WINDOW_BYTES
                if offset - WINDOW_BYTES < start < self.size_bytes:
                    yield start, min(WINDOW_BYTES, self.size_bytes - start)

    def read(self, offset: int, size: int) -> bytearray:
        first, end = offset // WINDOW_BYTES, -(-(offset + size) // WINDOW_BYTES)
        frames: dict[int, list[Frame]] = {}
        for number, window in (divmod(each, SEGMENT_WINDOWS) for each in range(first, end)):
            frames.setdefault(number, []).extend(self._windows(number).get(window, ()))
        steps = [step for number, found in frames.items() for step in steps_of(number, found)]
        content = self._gather(steps, first * WINDOW_BYTES, offset + size)
        del content[: offset % WINDOW_BYTES]
        return content

    def close(self) -> None:
        self._cached_windows.cache_clear()

    def fetch(self, run: list[Frame]) -> list[tuple[Frame, bytes]]:
        """Reads frames of one pack with one request, and checks their checksums."""
        key, first = self._backup.data_key(run[0].pack), run[0].offset

        def cut(data: bytes) -> list[tuple[Frame, bytes]]:
            parts = [(f, data[f.offset - first : f.offset - first + f.length]) for f in run]
            if any(documents.checksum(stored) != frame.sha256 for frame, stored in parts):
                raise documents.corrupt(key)
            return parts

        with self._needing(key):
            return self._repository.read(key, cut, first, run[-1].offset + run[-1].length - first)

    def decode(self, frame: Frame, stored: bytes) -> bytes:
        key = self._backup.data_key(frame.pack)
        if self._data_key is not None:
            stored = decrypt(stored, self._data_key, f"The object {key}")
        blocks = documents.decompress(stored, key, WINDOW_BYTES)
        if len(blocks) != frame.stored.bit_count() * BLOCK_BYTES:
            raise documents.corrupt(key)
        return blocks

    def frames(self, number: int) -> list[Frame]:
        if (segment := self.segments.get(number)) is None:
            return []
        key = self._backup.data_key(segment.name)
        with self.noting_flaw(number, segment.name), self._needing(key):
            return self._repository.index(self._backup, segment).frames

    @contextlib.contextmanager
    def noting_flaw(self, number: int, name: str) -> Iterator[None]:
        """Surrounds the use of an object of this segment."""
        try:
            yield
        except CorruptError:
            self._note_flaw(number, name)
            raise

    def _note_flaw(self, number: int, name: str) -> None:
        self.flaws.setdefault(number, set()).add(name)

    def _windows(self, number: int) -> dict[int, list[Frame]]:
        with self._index_locks[number % _INDEXES_CACHED]:
            return self._cached_windows(number)

    def _fetch_windows(self, number: int) -> dict[int, list[Frame]]:
        windows: dict[int, list[Frame]] = {}
        for frame in self.frames(number):
            windows.setdefault(frame.window, []).append(frame)
        return windows

    @contextlib.contextmanager
    def _needing(self, key: str) -> Iterator[None]:
        try:
            yield
        except UnreadableError:
            raise
        except CorruptError:
            raise documents.corrupt(key) from None
        except NotFoundError:
            with missing_as_away():
                self._repository.check_present()
            self._check_kept()
            raise CorruptError(f"The object {key} is missing.", documents.DAMAGE_REMEDY) from None


@contextlib.contextmanager
def missing_as_away() -> Iterator[None]:
    """A repository that has vanished as a whole may only be unmounted, so its reader waits."""
    try:
        yield
    except NotFoundError as error:
        raise UnavailableError(error.message, error.remedy) from None


def steps_of(number: int, frames: Iterable[Frame], step_bytes: int = STEP_BYTES_MAX) -> list[Step]:
    """Groups frames of one segment by pack, and orders the groups by their first windows."""
    groups: list[list[Frame]] = []
    size_bytes = 0
    for frame in sorted(frames, key=lambda frame: (frame.pack, frame.offset)):
        if not groups or groups[-1][0].pack != frame.pack or size_bytes >= step_bytes:
            groups.append([])
            size_bytes = 0
        groups[-1].append(frame)
        size_bytes += frame.live.bit_count() * BLOCK_BYTES
    return _in_sequence(number, groups)


def volume_steps(number: int, frames: Iterable[Frame], step_bytes: int) -> list[Step]:
    """Like `steps_of`, unless reading by offset saves more writes than its requests are worth."""
    stretches: dict[int, list[Frame]] = {}
    for frame in sorted(frames, key=lambda frame: (frame.pack, frame.offset)):
        stretches.setdefault(frame.window * WINDOW_BYTES // step_bytes, []).append(frame)
    masks: dict[int, int] = {}
    saved_writes = 0
    for frame in chain(*stretches.values()):
        masks[frame.window] = masks.get(frame.window, 0) | frame.live
        saved_writes += _run_count(frame.live)
    saved_writes -= sum(map(_run_count, masks.values()))
    by_pack = steps_of(number, chain(*stretches.values()), step_bytes)
    requests = sum(len({frame.pack for frame in each}) for each in stretches.values())
    if saved_writes <= _WRITES_PER_REQUEST * max(0, requests - len(by_pack)):
        return by_pack
    return _in_sequence(number, stretches.values())


def _run_count(mask: int) -> int:
    return (mask & ~(mask << 1)).bit_count()


def _in_sequence(number: int, groups: Iterable[list[Frame]]) -> list[Step]:
    groups = sorted(groups, key=min)
    ends = [_window_offset(number, min(group)) for group in groups[1:]]
    ends.append((number + 1) * SEGMENT_BYTES)
    return [Step(number, group, end) for group, end in zip(groups, ends, strict=False)]


def ranges_of(window_offset: int, mask: int, end: int) -> Iterator[tuple[int, int, int]]:
    """The first block, the offset and the size of each run of the mask, cut off at `end`."""
    for first, after in documents.block_ranges(mask):
        offset = window_offset + first * BLOCK_BYTES
        if (size := min((after - first) * BLOCK_BYTES, end - offset)) > 0:
            yield first, offset, size


def _window_offset(number: int, frame: Frame) -> int:
    return number * SEGMENT_BYTES + frame.window * WINDOW_BYTES
