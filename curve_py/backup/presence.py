"""Checks that the objects of a backup are there and can be read, without downloading its packs.

A listing shows missing and truncated packs. It does not show which packs are readable: each store
has its own names for storage classes, and `ARCHIVE` means offline in one and instant in another. So
one byte is read of a few packs of each class. Only a verification finds corrupt content. Calls
block and raise CurveError.
"""

from __future__ import annotations

import random
from bisect import bisect_left
from collections import defaultdict
from dataclasses import dataclass, field
from typing import NamedTuple

from curve_py.backup.damage import Flaws
from curve_py.backup.documents import Manifest, Segment
from curve_py.backup.layout import Backup
from curve_py.backup.objects import STANDARD_CLASS
from curve_py.backup.parallel import SMALL_THREADS, in_order
from curve_py.backup.repository import Repository
from curve_py.errors import CorruptError, NotFoundError

_RANDOM_PACKS = 7  # the sample size for each storage class but the standard one
_LARGE_BYTES = 128 * 1024  # Amazon archives no smaller object by default
_CLASSES_MAX = 256
_SIZES_MAX = 2**32


class _Pack(NamedTuple):
    name: str
    segment: int
    end: int  # the end of the pack's last frame that the backup needs


class _Listing:
    """One integer for each object takes a third of the memory of a dictionary of names."""

    def __init__(self, repository: Repository, backup: Backup) -> None:
        self._backup = backup
        self._classes = {STANDARD_CLASS: 0}
        self._entries = sorted(
            (hash(key) * _SIZES_MAX + min(size_bytes, _SIZES_MAX - 1)) * _CLASSES_MAX
            + self._classes.setdefault(storage_class, len(self._classes)) % _CLASSES_MAX
            for key, size_bytes, storage_class in repository.objects.entries(backup.data_key(""))
        )

    def find(self, name: str) -> tuple[int, int] | None:
        """The size of the object and the number of its class, which is 0 for the standard one."""
        first = hash(self._backup.data_key(name)) * _SIZES_MAX * _CLASSES_MAX
        at = bisect_left(self._entries, first)
        if at == len(self._entries) or self._entries[at] - first >= _SIZES_MAX * _CLASSES_MAX:
            return None
        return divmod(self._entries[at] - first, _CLASSES_MAX)


@dataclass(slots=True)
class _Sample:
    """A sample of the packs of one storage class. Rules archive by age, so it has the oldest large
    pack. Classes that archive by the time of the last read need the random ones.
    """

    oldest: _Pack | None = None
    chosen: list[_Pack] = field(default_factory=list)
    count: int = 0

    def add(self, pack: _Pack) -> None:
        self.oldest = min(pack, self.oldest or pack, key=lambda p: (p.end < _LARGE_BYTES, p.name))
        self.count += 1
        if len(self.chosen) < _RANDOM_PACKS:
            self.chosen.append(pack)
        elif (at := random.randrange(self.count)) < _RANDOM_PACKS:
            self.chosen[at] = pack


def find_flaws(repository: Repository, backup: Backup, manifest: Manifest) -> Flaws:
    """Finds missing, truncated and archived objects, and corrupt indexes."""
    listing = _Listing(repository, backup)
    flaws: dict[int, list[str]] = defaultdict(list)
    samples: dict[int, _Sample] = defaultdict(_Sample)

    def packs_of(segment: Segment) -> dict[str, int] | None:
        if listing.find(segment.name) is None:  # the repository may remember its content
            return None
        try:
            frames = repository.index(backup, segment).frames
        except (NotFoundError, CorruptError):
            return None
        return {f.pack: f.offset + f.length for f in sorted(frames, key=lambda f: f.offset)}

    def is_held(pack: _Pack) -> bool:
        return repository.holds(backup.data_key(pack.name), pack.end)

    found = in_order(packs_of, manifest.segments.values(), SMALL_THREADS)
    for (number, segment), ends in zip(manifest.segments.items(), found, strict=True):
        if ends is None:
            flaws[number].append(segment.name)
        for pack in (_Pack(name, number, end) for name, end in (ends or {}).items()):
            listed = listing.find(pack.name)
            # A directory lists the size 0 for a file that fails for a moment, so a read decides.
            if listed is None or (listed[0] < pack.end and not is_held(pack)):
                flaws[number].append(pack.name)
            else:
                samples[listed[1]].add(pack)
    tried = {each.oldest for each in samples.values() if each.oldest}
    tried.update(pack for kind, each in samples.items() if kind for pack in each.chosen)
    for pack in tried:
        if not is_held(pack):
            flaws[pack.segment].append(pack.name)
    return dict(flaws)
