"""Copies the changed blocks of a snapshot into a backup that chains.py has begun.

Threads read, compress and upload one pack each, and the last to finish in a segment uploads its
index. The calling thread takes their results in order, so the manifest always describes stored
objects and a prefix of the volume. Saving it every so often lets another process resume. Memory is
bounded by the packs and indexes in flight.
"""

from __future__ import annotations

import secrets
import threading
import time
from collections import Counter
from collections.abc import Callable, Generator, Iterator
from contextlib import closing
from dataclasses import dataclass, field
from fractions import Fraction

from curve_py.backup import chains, documents
from curve_py.backup.blocks import WINDOW_BYTES, ZERO_BLOCK
from curve_py.backup.changes import Changes, Snapshot
from curve_py.backup.documents import (
    SEGMENT_BYTES,
    SEGMENT_WINDOWS,
    SMALL_INDEX_FRAMES,
    Frame,
    Index,
    Manifest,
    Segment,
)
from curve_py.backup.keys import Key
from curve_py.backup.layout import Backup
from curve_py.backup.parallel import Throttle, in_order
from curve_py.backup.repository import Repository
from curve_py.base.types import BLOCK_BYTES

_THREADS = 6
_SAVE_SECONDS = 1.0  # and as much again for each thousand segments in the manifest
_VERSIONED_FACTOR = 30  # where the bucket keeps each save
_SPARSE_SHARE = Fraction(1, 3)  # a pack with fewer live blocks is worth replacing


@dataclass(slots=True)
class _Change:
    """What one pack replaces in an index."""

    masks: dict[int, int] = field(default_factory=dict)  # the blocks to read, by window
    frames: list[Frame] = field(default_factory=list)  # the result


@dataclass(slots=True)
class _OpenSegment:
    """What the packs of one segment share."""

    number: int
    index: Index  # the index before their changes
    pack_count: int = 0
    lock: threading.Lock = field(default_factory=threading.Lock)
    # The lock guards these changes of the stored packs.
    changes: list[_Change] = field(default_factory=list)
    stored: Segment | None = None  # the result, unless the segment has become empty
    index_bytes: int = 0


@dataclass(slots=True)
class _Pack:
    """The work of one thread."""

    segment: _OpenSegment
    change: _Change = field(default_factory=_Change)
    changed_bytes: int = 0
    is_last: bool = False  # the last pack of its segment


def _is_small(pack: _Pack) -> bool:
    has_small_index = len(pack.segment.index.frames) <= SMALL_INDEX_FRAMES
    return has_small_index and _bytes_of(pack.change.masks) < WINDOW_BYTES


class BackupWriter:
    sparse_share = _SPARSE_SHARE
    keeps_empty_indexes = False

    def __init__(
        self,
        repository: Repository,
        backup: Backup,
        manifest: Manifest,
        snapshot: Snapshot,
        base: tuple[int, int],
        throttle: Throttle,
    ) -> None:
        """`base` is the id and the size of the snapshot of `manifest.base`, or two zeros."""
        self._repository = repository
        self._backup = backup
        self._manifest = manifest
        self._snapshot = snapshot
        self._changes = Changes(snapshot, manifest.snapshot.size_bytes, throttle, *base)
        self._throttle = throttle
        self._first_window = manifest.next_window or 0

    def run(self, progress: Callable[[int], None]) -> None:
        """Completes the backup. `progress` gets the value that `manifest.read_bytes` will reach."""
        place = self._repository, self._backup, self._manifest
        self.copy(progress, lambda: chains.save(*place))
        chains.complete(*place)

    def copy(self, progress: Callable[[int], None], save: Callable[[], None]) -> None:
        """Stores all that the manifest lacks. `save` is to keep the manifest as it is then."""
        manifest = self._manifest
        total_bytes, numbers = manifest.read_bytes, []
        for number in self._changes.candidates(self._first_window // SEGMENT_WINDOWS):
            if changed := self._changed(number):
                total_bytes += _bytes_of(changed)
                numbers.append(number)
        if manifest.open_index is not None:
            numbers = sorted({self._first_window // SEGMENT_WINDOWS, *numbers})
        progress(total_bytes)
        saved_at = time.monotonic()
        pause = _SAVE_SECONDS * (
            _VERSIONED_FACTOR if self._repository.objects.keeps_versions else 1
        )
        packs = self._plan(numbers, manifest.open_index)
        stored = in_order(self._store, packs, _THREADS, is_small=_is_small)
        with closing(packs), closing(stored):
            for pack in stored:
                self._record(pack)
                if time.monotonic() > saved_at + pause * (1 + len(manifest.segments) / 1000):
                    save()
                    saved_at = time.monotonic()
                progress(total_bytes)
        self._throttle.admit()

    # --- Planning -------------------------------------------------------------------------------

    def _changed(self, number: int) -> dict[int, int]:
        """Returns the blocks of a segment that are yet to be copied, as a mask for each window."""
        first = self._first_window - number * SEGMENT_WINDOWS
        return {w: mask for w, mask in self._changes.masks(number).items() if w >= first}

    def _plan(self, numbers: list[int], open_index: Index | None) -> Generator[_Pack]:
        if open_index is not None:
            number, *numbers = numbers
            yield from self._packs(_OpenSegment(number, open_index), Fraction(0))
        bases = self._manifest.segments

        def fetch(number: int) -> _OpenSegment:
            base = bases.get(number)
            index = self._repository.index(self._backup, base) if base else Index()
            return _OpenSegment(number, index)

        def is_small(number: int) -> bool:
            return number not in bases or bases[number].has_small_index

        with closing(in_order(fetch, numbers, is_small=is_small)) as segments:
            for segment in segments:
                yield from self._packs(segment, self.sparse_share)

    def _packs(self, segment: _OpenSegment, sparse_share: Fraction) -> list[_Pack]:
        changed = self._changed(segment.number)
        masks = with_sparse_packs(changed, segment.index, sparse_share)
        packs = [_Pack(segment)]
        for window in sorted(masks):
            if _bytes_of(packs[-1].change.masks) >= self._throttle.step_bytes:
                packs.append(_Pack(segment))
            packs[-1].change.masks[window] = masks[window]
            packs[-1].changed_bytes += changed.get(window, 0).bit_count() * BLOCK_BYTES
        packs[-1].is_last, segment.pack_count = True, len(packs)
        return packs

    # --- On the threads -------------------------------------------------------------------------

    def _store(self, pack: _Pack) -> _Pack:
        self._throttle.admit()
        name, parts, length = self._new_name("pack"), [], 0
        segment, frames = pack.segment, pack.change.frames
        buffer = bytearray(WINDOW_BYTES)
        for window, mask in pack.change.masks.items():
            start = segment.number * SEGMENT_BYTES + window * WINDOW_BYTES
            if not (stored := self._read(start, mask, buffer)):
                continue
            data = documents.compress(memoryview(buffer)[: stored.bit_count() * BLOCK_BYTES])
            if encryption := self._manifest.encryption:
                data = Key(encryption.recipient).encrypt(data)
            sha256 = documents.checksum(data)
            frames.append(Frame(window, stored, stored, name, length, len(data), sha256))
            parts.append(data)
            length += len(data)
        if parts:
            parts = [b"".join(parts)]
            self._throttle.admit(length)
            self._repository.objects.put(self._backup.data_key(name), parts[0])
        with segment.lock:
            segment.changes.append(pack.change)
            is_whole = len(segment.changes) == segment.pack_count
        if is_whole:
            self._store_index(segment)
        return pack

    def _store_index(self, segment: _OpenSegment) -> None:
        index = _changed_index(segment.index, segment.changes)
        if index.frames or self.keeps_empty_indexes:
            name, data = self._new_name("index"), index.encode()
            self._repository.objects.put(self._backup.data_key(name), data)
            blocks = sum(frame.live.bit_count() for frame in index.frames)
            segment.stored = Segment(name, documents.checksum(data), blocks)
            segment.index_bytes = len(data)

    def _read(self, start: int, mask: int, buffer: bytearray) -> int:
        """Gathers those of a window's blocks that are not zero at the start of the buffer, and
        returns their mask.
        """
        view, blocks = memoryview(buffer), documents.blocks_of(mask)
        size = min(WINDOW_BYTES, self._manifest.snapshot.size_bytes - start)
        view[size:] = bytes(WINDOW_BYTES - size)
        for first, end in documents.block_ranges(mask):
            run = view[first * BLOCK_BYTES : min(size, end * BLOCK_BYTES)]
            self._snapshot.readinto(start + first * BLOCK_BYTES, run)
        kept = [block for block in blocks if not buffer.startswith(ZERO_BLOCK, block * BLOCK_BYTES)]
        for place, block in enumerate(kept):
            if place != block:
                view[place * BLOCK_BYTES :][:BLOCK_BYTES] = view[block * BLOCK_BYTES :][
                    :BLOCK_BYTES
                ]
        return sum(1 << block for block in kept)

    def _new_name(self, kind: str) -> str:
        """Random, so that two processes that continue one backup never write the same object."""
        return f"{self._backup.backup_id}/{secrets.token_hex(8)}.{kind}"

    # --- Results --------------------------------------------------------------------------------

    def _record(self, pack: _Pack) -> None:
        """All earlier packs have ended, so the index is stored if this one is the last."""
        manifest, segment, change = self._manifest, pack.segment, pack.change
        manifest.read_bytes += pack.changed_bytes
        manifest.stored_bytes += sum(frame.length for frame in change.frames)
        done_windows = SEGMENT_WINDOWS if pack.is_last else max(change.masks) + 1
        manifest.next_window = segment.number * SEGMENT_WINDOWS + done_windows
        if not pack.is_last:
            manifest.open_index = _changed_index(manifest.open_index or segment.index, [change])
            return
        manifest.open_index = None
        manifest.stored_bytes += segment.index_bytes
        if segment.stored:
            manifest.segments[segment.number] = segment.stored
        else:
            manifest.segments.pop(segment.number, None)


def _changed_index(index: Index, changes: list[_Change]) -> Index:
    masks = {window: mask for change in changes for window, mask in change.masks.items()}
    added = sorted(frame for change in changes for frame in change.frames)
    frames = [*_without(index.frames, masks), *added]
    counts = Counter(index.pack_blocks)
    for frame in added:
        counts[frame.pack] += frame.stored.bit_count()
    return Index.model_construct(
        frames=frames, pack_blocks={frame.pack: counts[frame.pack] for frame in frames}
    )


def _bytes_of(masks: dict[int, int]) -> int:
    return sum(map(int.bit_count, masks.values())) * BLOCK_BYTES


def _without(frames: list[Frame], masks: dict[int, int]) -> Iterator[Frame]:
    """The frames as they are once these blocks are replaced."""
    for frame in frames:
        if live := frame.live & ~masks.get(frame.window, 0):
            yield frame if live == frame.live else frame._replace(live=live)


def with_sparse_packs(
    changed: dict[int, int], index: Index, share: Fraction = _SPARSE_SHARE
) -> dict[int, int]:
    """Adds the last live blocks of mostly outdated packs, which would otherwise stay for ever.

    A pack is outdated once only `share` of it is live, and the added blocks are at most that share
    of the result.
    """
    frames = list(_without(index.frames, changed))
    live: Counter[str] = Counter()
    for frame in frames:
        live[frame.pack] += frame.live.bit_count()
    budget, chosen = _bytes_of(changed) // BLOCK_BYTES * share // (1 - share), set()
    for pack, count in reversed(live.most_common()):
        if count <= budget and count <= share * index.pack_blocks[pack]:
            chosen.add(pack)
            budget -= count
    masks = dict(changed)
    for frame in frames:
        if frame.pack in chosen:
            masks[frame.window] = masks.get(frame.window, 0) | frame.live
    return masks
