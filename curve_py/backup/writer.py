"""Copies the changed blocks of a snapshot into a backup that chains.py has begun.

Threads read, compress and upload one pack each. The calling thread takes their results in order, so
the manifest always describes stored objects and a prefix of the volume. Saving it every so often
lets another process resume. Memory is bounded by the packs in flight.
"""

from __future__ import annotations

import secrets
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from dataclasses import dataclass, field
from fractions import Fraction

from curve_py.backup import chains, documents
from curve_py.backup.blocks import WINDOW_BYTES, ZERO_BLOCK
from curve_py.backup.changes import Changes, Snapshot
from curve_py.backup.documents import (
    SEGMENT_BYTES,
    SEGMENT_WINDOWS,
    Frame,
    Index,
    Manifest,
    Segment,
)
from curve_py.backup.keys import Key
from curve_py.backup.layout import Backup
from curve_py.backup.parallel import Throttle, in_order
from curve_py.backup.repository import Repository
from curve_py.types import BLOCK_BYTES

_THREADS = 6
_SAVE_SECONDS = 1.0  # and as much again for each thousand segments in the manifest
_VERSIONED_FACTOR = 30  # where the bucket keeps each save
_SPARSE_SHARE = Fraction(1, 3)  # a pack with fewer live blocks is worth replacing


@dataclass(slots=True)
class _Pack:
    """The work of one thread."""

    segment: int
    index: Index  # all packs of the segment share it
    masks: dict[int, int] = field(default_factory=dict)  # the blocks to read, by window
    changed_bytes: int = 0
    is_last: bool = False  # of its segment
    frames: list[Frame] = field(default_factory=list)  # the result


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
        self._key = Key(manifest.encryption.recipient) if manifest.encryption else None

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
        with closing(in_order(self._store, packs, _THREADS)) as stored:
            for pack in stored:
                self._record(pack)
                if time.monotonic() > saved_at + pause * (1 + len(manifest.segments) / 1000):
                    save()
                    saved_at = time.monotonic()
                progress(total_bytes)
        self._throttle.admit()

    # --- Planning -------------------------------------------------------------------------------

    def _changed(self, number: int) -> dict[int, int]:
        """By window, the blocks of a segment that are yet to be copied."""
        first = self._first_window - number * SEGMENT_WINDOWS
        return {w: mask for w, mask in self._changes.masks(number).items() if w >= first}

    def _plan(self, numbers: list[int], open_index: Index | None) -> Iterator[_Pack]:
        for number in numbers:
            changed = self._changed(number)
            if open_index is not None:
                index, masks, open_index = open_index, changed, None
            elif segment := self._manifest.segments.get(number):
                index = self._repository.index(self._backup, segment)
                masks = with_sparse_packs(changed, index, self.sparse_share)
            else:
                index, masks = Index(), changed
            pack = _Pack(number, index)
            for window in sorted(masks):
                if _bytes_of(pack.masks) >= self._throttle.step_bytes:
                    yield pack
                    pack = _Pack(number, index)
                pack.masks[window] = masks[window]
                pack.changed_bytes += changed.get(window, 0).bit_count() * BLOCK_BYTES
            pack.is_last = True
            yield pack

    # --- On the threads -------------------------------------------------------------------------

    def _store(self, pack: _Pack) -> _Pack:
        self._throttle.admit()
        name, parts, length = self._new_name("pack"), [], 0
        buffer = bytearray(WINDOW_BYTES)
        for window, mask in pack.masks.items():
            start = pack.segment * SEGMENT_BYTES + window * WINDOW_BYTES
            if not (stored := self._read(start, mask, buffer)):
                continue
            data = documents.compress(memoryview(buffer)[: stored.bit_count() * BLOCK_BYTES])
            if self._key is not None:
                data = self._key.encrypt(data)
            sha256 = documents.checksum(data)
            pack.frames.append(Frame(window, stored, stored, name, length, len(data), sha256))
            parts.append(data)
            length += len(data)
        if parts:
            parts = [b"".join(parts)]
            self._throttle.admit(length)
            self._repository.objects.put(self._backup.data_key(name), parts[0])
        return pack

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
        manifest, index = self._manifest, pack.index
        index.frames = [*_without(index.frames, pack.masks), *pack.frames]
        if pack.frames:
            index.pack_blocks[pack.frames[0].pack] = sum(f.stored.bit_count() for f in pack.frames)
        manifest.read_bytes += pack.changed_bytes
        manifest.stored_bytes += sum(frame.length for frame in pack.frames)
        done_windows = SEGMENT_WINDOWS if pack.is_last else max(pack.masks) + 1
        manifest.next_window = pack.segment * SEGMENT_WINDOWS + done_windows
        manifest.open_index = None if pack.is_last else index
        if pack.is_last:
            self._store_index(pack.segment, index)

    def _store_index(self, number: int, index: Index) -> None:
        if not (index.frames or self.keeps_empty_indexes):
            self._manifest.segments.pop(number, None)
            return
        index.pack_blocks = {frame.pack: index.pack_blocks[frame.pack] for frame in index.frames}
        name, data = self._new_name("index"), index.encode()
        self._repository.objects.put(self._backup.data_key(name), data)
        blocks = sum(frame.live.bit_count() for frame in index.frames)
        self._manifest.segments[number] = Segment(name, documents.checksum(data), blocks)
        self._manifest.stored_bytes += len(data)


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
