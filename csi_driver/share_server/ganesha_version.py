"""What the share server can expect of a Ganesha, and the warning for one that falls short.

The image has a current Ganesha, and hosts have their distribution's. A preloaded library
(native/ganesha) evens out the differences. Pure functions, any thread.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass

_DECLINES_DELEGATIONS = (9, 11)
_PARSES_LONG_PREFIXES = (9, 14)  # the oldest that is known to


@dataclass(frozen=True, slots=True)
class GaneshaVersion:
    numbers: tuple[int, ...]  # empty if unknown, which counts as old

    @classmethod
    def parse(cls, printed: str) -> GaneshaVersion:
        """Reads the output of `ganesha.nfsd -v`."""
        found = re.search(r"Release = V(\d+(?:\.\d+)*)", printed)
        return cls(tuple(map(int, found[1].split("."))) if found else ())

    def __str__(self) -> str:
        return f"Ganesha {'.'.join(map(str, self.numbers))}".rstrip()

    @property
    def parses_long_prefixes(self) -> bool:
        """Whether a network's prefix length may have three digits."""
        return self.numbers >= _PARSES_LONG_PREFIXES

    def warning(self, corrected: Collection[str]) -> str:
        """Empty if all is well. `corrected` has the topics that the library has announced."""
        sentences = []
        if self.numbers < _DECLINES_DELEGATIONS and "directory delegations" not in corrected:
            sentences.append(
                f'{self} gives clients with Linux 6.19 or later "Remote I/O error". Install '
                "Ganesha 9.11 or later on the share servers (see docs/guides/shares.md), or set "
                "nfsv4.directory_delegations=N on those clients."
            )
        if "recovery records" not in corrected:
            sentences.append(
                f"{self} has not loaded Curve's library, so clients can lose their locks in a "
                "takeover. Set `ganesha` to a program that honours LD_PRELOAD."
            )
        return " ".join(sentences)
